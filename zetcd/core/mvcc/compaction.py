"""Compacts the key history. This is unrelated to Raft log compaction.

`schedule_compaction` immediately makes the history before a given revision unreadable. `compact_step` then removes that
history in slices of limited size. Each slice runs in a write transaction that it may share with other work.

Compacting at revision R keeps the latest change to each key at or before R, and removes all older changes. If that
latest change is a tombstone older than R, it is removed as well. A tombstone exactly at R is retained, because a watch
that starts at R must still see it.

Compaction does not have to visit every live key, because each key has at most one change left from before the previous
compact revision. It only scans the records between the previous and the new compact revision, and removes the change
that each one supersedes. The work is therefore proportional to the number of new changes.

After a restart, compaction resumes from the last saved position. It is safe to process a record twice.
"""

from __future__ import annotations

import sys
from itertools import islice
from typing import NamedTuple

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import ReadTable, Table, WriteTable, WriteTransaction
from zetcd.core.mvcc.compression import head_of
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.record import key_of, unpack_header
from zetcd.core.mvcc.revision import (
    TOMBSTONE,
    entry_of,
    older_bound,
    pack_key,
    record_key_of,
    unpack_key,
)
from zetcd.core.mvcc.state import StoreState
from zetcd.errors import Compacted, FutureRev

#: Number of bytes of record data to read before ending a compaction step.
STEP_BYTES_MAX = 4 * 1024 * 1024


class CompactionStep(NamedTuple):
    """The result of one compaction step."""

    #: Whether the compaction is complete.
    is_finished: bool
    #: Number of changes that were removed.
    removed: int
    #: Number of records that were read.
    records: int = 0


def check_compaction(state: StoreState, revision: Revision) -> None:
    """Check that the store can be compacted at ``revision``.

    Raises:
        Compacted: the revision has already been compacted.
        FutureRev: the revision is newer than the current revision.
    """
    if revision <= state.compact_revision:
        raise Compacted
    if revision > state.current_revision:
        raise FutureRev


def schedule_compaction(state: StoreState, revision: Revision) -> None:
    """Make the history before ``revision`` unreadable. The caller must save the state.

    Raises:
        Compacted, FutureRev: see `check_compaction`.
    """
    check_compaction(state, revision)
    # If an earlier compaction is unfinished, it continues up to the new revision. It must revisit the old compact
    # revision, because the tombstones there have now become removable.
    if state.compact_next_main == state.compact_revision:
        state.compact_next_sub = 0
    state.compact_revision = revision


def bump_revision(state: StoreState, amount: int) -> None:
    """Skip ``amount`` revisions and compact at the new revision, so that watchers detect the gap."""
    state.current_revision += amount
    schedule_compaction(state, state.current_revision)


def is_compacting(state: StoreState) -> bool:
    """Return whether a scheduled compaction still has history to remove."""
    return state.compact_finished_revision < state.compact_revision


def compact_step(
    transaction: WriteTransaction,
    state: StoreState,
    *,
    records_max: int,
    removed_max: int = sys.maxsize,
    revision_max: Revision = sys.maxsize,
) -> CompactionStep:
    """Compact the next batch of records. The caller must save the state in the same transaction.

    Args:
        transaction: The transaction in which to remove records.
        state: The store's state, which is updated in place.
        records_max: The maximum number of records to examine.
        removed_max: The number of removals after which to stop. This is a separate limit because removals cost more
            than reads.
        revision_max: The highest revision to compact up to. It must not decrease from one step to the next.
    """
    revision = min(state.compact_revision, revision_max)
    if state.compact_finished_revision >= revision:
        return CompactionStep(is_finished=True, removed=0)
    rev = transaction.table(Table.REV)
    index = transaction.table(Table.INDEX)
    start = pack_key(state.compact_next_main, state.compact_next_sub)
    slice_ = _slice(rev, start, pack_key(revision + 1, 0), records_max)
    removed = records = 0
    for item in slice_.items:
        removed += _remove_superseded(rev, index, item, revision)
        records += 1
        if removed >= removed_max:
            break
    is_finished = slice_.is_last and records == len(slice_.items)
    if is_finished:
        state.compact_finished_revision = revision
        # The next compaction starts with the tombstones that were kept at this revision.
        state.compact_next_main = revision
        state.compact_next_sub = 0
    else:
        main, sub = unpack_key(slice_.items[records - 1][0])
        state.compact_next_main = main
        state.compact_next_sub = sub + 1
    return CompactionStep(is_finished, removed, records)


class _Slice(NamedTuple):
    """A batch of records that is read up front, because the table must not be modified during a scan."""

    items: list[tuple[bytes, bytes]]
    is_last: bool


def _slice(rev: WriteTable, start: bytes, stop: bytes, records_max: int) -> _Slice:
    """Read the next batch of records, limited by both count and total size."""
    items: list[tuple[bytes, bytes]] = []
    total = 0
    for item in islice(rev.left_compressed().scan(start, stop), records_max):
        items.append(item)
        total += len(item[1])
        if total >= STEP_BYTES_MAX:
            return _Slice(items, is_last=False)
    return _Slice(items, is_last=len(items) < records_max)


def superseded_by(index: ReadTable, item: tuple[bytes, bytes]) -> tuple[bytes, bytes | None]:
    """Return a record's key in the index, and the entry of the change that it supersedes, if there is one."""
    main, sub = unpack_key(item[0])
    place = index_key(key_of(head_of(item[1])))
    return place, index.seek_value(place, older_bound(main, sub))


def _remove_superseded(
    rev: WriteTable, index: WriteTable, item: tuple[bytes, bytes], revision: Revision
) -> int:
    """Remove the change that a record supersedes. Also remove the record itself if it is an old tombstone."""
    record_key, record = item[0], head_of(item[1])
    main, sub = unpack_key(record_key)
    place, older = superseded_by(index, (record_key, record))
    removed = 0
    if older is not None:
        rev.delete(record_key_of(older))
        index.discard(place, older)
        removed += 1
    create_revision, version, _, flags, _ = unpack_header(record)
    if flags & TOMBSTONE and main < revision:
        rev.delete(record_key)
        index.discard(place, entry_of(main, sub, create_revision, version, flags))
        removed += 1
    return removed
