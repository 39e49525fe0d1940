"""Imports a snapshot file into a temporary store, so that ``get``, ``log`` and ``revert`` can read its history."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import takewhile
from pathlib import Path

from zetcd.backup.inspect import Change, KeyRange, PastStore, stored_changes
from zetcd.common.scalars import Revision
from zetcd.core.apply import Identity
from zetcd.core.etcd_snapshot import Import
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.mvcc.view import View
from zetcd.errors import NotArchived
from zetcd.offline.scratch import scratch_directory
from zetcd.offline.temporary_store import NO_MEMBER_ID, open_store


@contextmanager
def snapshot_at(
    reader: BoltReader,
    revision: Revision | None,
    progress: Callable[[str], None],
    scratch: Path | None = None,
) -> Iterator[PastStore]:
    """Yield the snapshot's store at ``revision``, or else at its last revision.

    Raises:
        CorruptSnapshot: the file is damaged.
        NotArchived: the snapshot's history does not include the revision.
    """
    # A snapshot does not record its cluster's id.
    identity = Identity(0, NO_MEMBER_ID)
    with (
        scratch_directory("look", scratch) as directory,
        closing(open_store(directory, identity, None, is_restored=False)) as backend,
    ):
        importing = Import(reader, backend)
        while (state := importing.step()) is None:
            progress(f"reading the snapshot: {importing.done_bytes >> 20:,} MiB")
        first, last = max(1, state.compact_revision), state.current_revision
        if revision is not None and not first <= revision <= last:
            raise NotArchived(
                f"revision {revision} is not in the snapshot: pass --to-revision from {first} to {last}"
            )
        with backend.read() as transaction:
            yield PastStore(View(transaction, state), revision or last)


def snapshot_changes(
    store: PastStore, since: Revision | None, wanted: KeyRange, note: Callable[[str], None]
) -> Iterator[Change]:
    """Yield the changes from ``since`` up to the store's revision. A snapshot does not record their times."""
    compacted = store.view.state.compact_revision
    if compacted > 1 and (since or 1) <= compacted:
        note(f"changes before revision {compacted + 1} are not listed, because they were compacted")
    found = stored_changes(store.view, max(since or 1, compacted + 1), wanted, "")
    return takewhile(lambda each: each.revision <= store.revision, found)
