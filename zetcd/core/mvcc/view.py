"""Finds the keys in a range that are live at a given revision, and reads their values.

This module hides the details of reading the index. Keys are found using the index alone. Callers that need values fetch
the records later, after applying filters and limits.

Reading a range of n keys takes O(n) time regardless of how much history each key has, because the index stores a key's
newest entry first and any older revision can be found with a single seek. Deleted keys count toward n until they are
compacted. Counting a range only scans a few hundred keys at its ends, and once any blocks that had changed since
the requested revision (`key_blocks`).
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import ReadTable, ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.compression import with_blank_value
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX, has_plain_bounds, index_key, scan_bounds
from zetcd.core.mvcc.key_blocks import FIRST, KeyBlocks, live_count
from zetcd.core.mvcc.recent_changes import RecentChanges
from zetcd.core.mvcc.record import FLAGS_AT, HEADER_BYTES, key_of, lease_of
from zetcd.core.mvcc.revision import (
    ENTRY_BYTES,
    ENTRY_FLAGS,
    HAS_LEASE,
    MAIN_MAX,
    SUB_MAX,
    TOMBSTONE,
    entry_bound,
    pack_key,
    record_key_of,
    unpack_entry,
)
from zetcd.core.mvcc.state import StoreState, load_state
from zetcd.errors import Compacted, FutureRev
from zetcd.messages.kv import KeyValue

#: Number of index keys to count per batch. If any of them changed after the requested revision, the keys in that batch
#: are checked individually.
_COUNT_BATCH_KEYS: Final = 256
#: Offset of the create revision and version in an index entry. A record starts with the same two fields.
_ENTRY_CREATED: Final = 12

#: A live key and its index entry.
type IndexHit = tuple[bytes, bytes]


class View:
    """A transaction's view of the key space, readable at any revision that has not been compacted.

    In a write transaction, the view shares ``state`` with the writer so that it sees the writer's changes.
    """

    __slots__ = (
        "_blocks",
        "_transaction",
        "index",
        "recent",
        "rev",
        "state",
    )

    def __init__(
        self,
        transaction: ReadTransaction | WriteTransaction,
        state: StoreState | None = None,
        blocks: KeyBlocks | None = None,
        recent: RecentChanges | None = None,
    ) -> None:
        """Create a view of ``transaction``. If ``state`` is omitted, it is loaded from the transaction.

        Pass ``blocks`` to reuse the per-block key counts of another view of the store. Only the writer passes
        ``recent``.
        """
        self._transaction = transaction
        self._blocks = blocks
        self.recent = recent
        self.rev: ReadTable = transaction.table(Table.REV)
        self.index: ReadTable = transaction.table(Table.INDEX)
        self.state = load_state(transaction) if state is None else state

    def resolve_revision(self, revision: Revision) -> Revision | None:
        """Validate and return a requested revision. If it is 0 or less, return None to mean the current revision.

        Raises:
            FutureRev: the revision is newer than the current revision.
            Compacted: the revision has been compacted.
        """
        if revision <= 0:
            return None
        if revision > self.state.current_revision:
            raise FutureRev
        if revision < self.state.compact_revision:
            raise Compacted
        return revision

    def newest(self, place: bytes) -> bytes | None:
        """Return an index key's newest entry, even if that entry is a tombstone."""
        entry = self.index.get(place)
        if self.recent is not None:
            self.recent.check_entry(self.index, place, entry)
        return entry

    def entry(self, key: bytes, revision: Revision | None = None) -> bytes | None:
        """Return the index entry for ``key`` at ``revision`` (default: current), or None if the key is not live."""
        place = index_key(key)
        entry = self.newest(place)
        if revision is not None and entry is not None and entry < entry_bound(revision):
            entry = self.index.seek_value(place, entry_bound(revision))
        return None if entry is None or entry[ENTRY_FLAGS] & TOMBSTONE else entry

    def get(self, key: bytes, revision: Revision | None = None) -> KeyValue | None:
        """Return the key-value pair at ``revision`` (default: current), or None if ``key`` is not live."""
        entry = self.entry(key, revision)
        if entry is None:
            return None
        return _key_value(key, unpack_entry(entry), self.record(key, entry))

    def live(
        self, key: bytes, range_end: bytes, revision: Revision | None = None
    ) -> Iterator[IndexHit]:
        """Yield the live keys in ``[key, range_end)``, in key order.

        If ``revision`` is None, the current revision is used. A ``range_end`` of b"" selects a single key, and a zero
        byte selects all keys greater than or equal to ``key``. The index must not be modified during iteration.
        """
        if not range_end:
            entry = self.entry(key, revision)
            return iter(()) if entry is None else iter(((key, entry),))
        start, stop = scan_bounds(key, range_end)
        if stop is not None and stop <= start:
            return iter(())
        newest = self.index.scan(start, stop)
        found = _not_deleted(newest) if revision is None else self._live_at(newest, revision)
        ordered = self._sorted_full_keys(found)
        if has_plain_bounds(key, range_end):
            return ordered
        return _within(ordered, key, None if stop is None else range_end)

    def live_of(self, newest: list[IndexHit], revision: Revision | None) -> list[IndexHit]:
        """Select the index keys that were live at ``revision``, and return them with their entries at that time."""
        bound = b"" if revision is None else entry_bound(revision)
        has_deleted = False
        for _, entry in newest:
            if revision is not None and entry < bound:
                return list(self._live_at(iter(newest), revision))
            if entry[ENTRY_FLAGS] & TOMBSTONE:
                has_deleted = True
        return list(_not_deleted(iter(newest))) if has_deleted else newest

    def count(self, key: bytes, range_end: bytes, revision: Revision | None = None) -> int:
        """Return the number of keys that `live` would yield."""
        if not range_end or not has_plain_bounds(key, range_end):
            return sum(1 for _ in self.live(key, range_end, revision))
        start, stop = scan_bounds(key, range_end)
        return self.count_some(start, stop, revision)[0]

    def count_some(
        self,
        start: bytes,
        stop: bytes | None,
        revision: Revision | None,
        keys_max: int = sys.maxsize,
    ) -> tuple[int, bytes | None]:
        """Count the live keys in ``[start, stop)``, visiting at most ``keys_max`` index keys.

        Returns:
            The number of live keys counted, and the index key at which to resume (None if the count is complete).
        """
        if stop is not None and stop <= start:
            return 0, None
        start = start or FIRST
        blocks = None if self._blocks is None else self._blocks.kept(revision, start, stop)
        if blocks is None:
            blocks = self.blocks().at(revision, start, stop)
        total, place, end = blocks.sum_full_blocks(start, stop, revision)
        while place is not None and keys_max > 0:
            keys = min(_COUNT_BATCH_KEYS, keys_max)
            counted, following = self._visit(place, end, revision, keys)
            blocks.record(place, following or end, counted)
            total += counted
            keys_max -= keys
            if following is None and end != stop:
                assert end is not None
                counted, following, end = blocks.sum_full_blocks(end, stop, revision)
                total += counted
            place = following
        return total, place

    def blocks(self) -> KeyBlocks:
        """Return the per-block key counts as seen by this view."""
        blocks = self._blocks = self._blocks or KeyBlocks()
        blocks.refresh(self._transaction, self.state)
        return blocks

    def _visit(
        self, place: bytes, end: bytes | None, revision: Revision | None, keys: int
    ) -> tuple[int, bytes | None]:
        """Scan up to ``keys`` index keys in ``[place, end)``, and return the live key count and the next key."""
        entries, following = self.index.first_values(place, end, keys)
        if revision is None or not entries or min(entries) >= entry_bound(revision):
            return live_count(entries), following
        newest = iter(self.index.first_items(place, end, keys))
        return sum(1 for _ in self._live_at(newest, revision)), following

    def kvs(self, found: Sequence[IndexHit], *, keys_only: bool = False) -> tuple[KeyValue, ...]:
        """Return the key-value pairs for ``found``. If ``keys_only`` is set, the values are left empty."""
        if keys_only:
            return tuple([self.key_only(key, entry) for key, entry in found])
        heads = [unpack_entry(entry) for _, entry in found]
        records = self.records(
            found, [pack_key(MAIN_MAX - head[0], SUB_MAX - head[1]) for head in heads]
        )
        return tuple(
            [
                _key_value(key, head, record)
                for (key, _), head, record in zip(found, heads, records, strict=True)
            ]
        )

    def stored_bytes(self, entry: bytes) -> int:
        """Return the combined size of the key and value that an index entry refers to."""
        return len(self.record(b"", entry)) - HEADER_BYTES

    def full_key(self, place: bytes) -> bytes:
        """Return the full key that corresponds to an index key."""
        if len(place) <= PLAIN_BYTES_MAX:
            return place
        entry = self.index.get(place)
        if entry is None:
            raise self.index.damaged("a key is missing from the index")
        return key_of(self.record(place, entry))

    def record(self, key: bytes, entry: bytes) -> bytes:
        """Read the record that an index entry for ``key`` points to, and verify it with `_check`."""
        record = self.rev.get(record_key_of(entry))
        if record is None:
            raise self.index.damaged("an index entry refers to a missing record")
        self._check(key, entry, record)
        return record

    def records(
        self, found: Sequence[IndexHit], record_keys: Sequence[bytes], *, is_sizing: bool = False
    ) -> list[bytes]:
        """Read the records at ``record_keys`` and verify them against the index entries in ``found``.

        With ``is_sizing``, nothing is decompressed, and only the lengths of the values are right.
        """
        if is_sizing:
            stored = self.rev.left_compressed().get_many(record_keys)
            records = [with_blank_value(each) for each in stored]
        else:
            records = self.rev.get_many(record_keys)
        for at, (key, entry) in enumerate(found):
            self._check(key, entry, records[at])
        return records

    def _check(self, key: bytes, entry: bytes, record: bytes) -> None:
        """Raise `ReadTable.damaged` if a record does not match its index entry. The index has no checksums.

        ``key`` may be the full key or the index key, or empty if it is unknown. ``entry`` may be truncated to just its
        revision fields.
        """
        is_same = len(entry) < ENTRY_BYTES or (
            record.startswith(entry[_ENTRY_CREATED:ENTRY_FLAGS])
            and record[FLAGS_AT] == entry[ENTRY_FLAGS]
        )
        if is_same and key:
            whole = key_of(record)
            is_same = whole == key or index_key(whole) == key
        if not is_same:
            raise self.index.damaged("an index entry points to the wrong record")

    def key_only(self, key: bytes, entry: bytes) -> KeyValue:
        """Build a `KeyValue` with an empty value. The record is read only if the key has a lease."""
        main, _, create_revision, version, flags = unpack_entry(entry)
        lease = lease_of(self.record(key, entry)) if flags & HAS_LEASE else 0
        return KeyValue(key, create_revision, MAIN_MAX - main, version, b"", lease)

    def _live_at(self, newest: Iterator[IndexHit], revision: Revision) -> Iterator[IndexHit]:
        """Yield the index keys that were live at ``revision``, with their entries at that revision."""
        bound = entry_bound(revision)
        for place, entry in newest:
            then: bytes | None = entry
            if entry < bound:
                then = self.index.seek_value(place, bound)
            if then is not None and not then[ENTRY_FLAGS] & TOMBSTONE:
                yield place, then

    def _sorted_full_keys(self, found: Iterator[IndexHit]) -> Iterator[IndexHit]:
        """Convert index keys to full keys, and sort each group of long keys that share a prefix."""
        group: list[IndexHit] = []
        for item in found:
            place = item[0]
            if group and place[:PLAIN_BYTES_MAX] != group[0][0][:PLAIN_BYTES_MAX]:
                yield from sorted(group)
                group.clear()
            if len(place) <= PLAIN_BYTES_MAX:
                yield item
            else:
                group.append((key_of(self.record(place, item[1])), item[1]))
        yield from sorted(group)


def _key_value(key: bytes, head: tuple[int, ...], record: bytes) -> KeyValue:
    """Build a `KeyValue` from an index entry and its record."""
    main, _, create_revision, version, flags = head
    lease = lease_of(record) if flags & HAS_LEASE else 0
    value = record[HEADER_BYTES + len(key) :]
    return KeyValue(key, create_revision, MAIN_MAX - main, version, value, lease)


def _not_deleted(newest: Iterator[IndexHit]) -> Iterator[IndexHit]:
    """Yield the index keys whose newest entry is not a tombstone.

    This function and `_within` avoid generator expressions, because mypyc would evaluate them eagerly into a list of
    all keys.
    """
    for item in newest:
        if not item[1][ENTRY_FLAGS] & TOMBSTONE:
            yield item


def _within(found: Iterator[IndexHit], key: bytes, range_end: bytes | None) -> Iterator[IndexHit]:
    """Yield the keys that are in ``[key, range_end)``. If ``range_end`` is None, there is no upper bound."""
    for item in found:
        if item[0] >= key and (range_end is None or item[0] < range_end):
            yield item


__all__ = ["IndexHit", "View"]
