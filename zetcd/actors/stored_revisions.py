"""Reads past revisions for the watch hub, using one read transaction per event loop iteration."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.common.scalars import ChangeID, Revision
from zetcd.core.mvcc.backend import Backend, ReadTransaction
from zetcd.core.mvcc.past_changes import find_changes, read_part, read_past_changes
from zetcd.core.mvcc.view import View
from zetcd.core.watch.watcher import KeyRange
from zetcd.messages.kv import Event, KeyValue
from zetcd.messages.node import RevisionEvents

#: The maximum number of events read from the store at a time. The hub may stop before reaching this limit.
_SLICE_EVENTS_MAX: Final = 1_000
#: The maximum number of bytes read from the store at a time.
_SLICE_BYTES_MAX: Final = 1024 * 1024
#: A revision that exceeds either of these limits is read in parts.
_LARGE_EVENTS: Final = 4_096
_LARGE_BYTES: Final = 4 * 1024 * 1024


class StoredRevisions:
    """Implements `zetcd.core.watch.past_revisions.PastRevisions` on top of the store's tables.

    Invariant: a read transaction is only open from the first read in an event loop iteration until `release` is called.
    """

    def __init__(self) -> None:
        self.backend: Backend | None = None
        self._transaction: ReadTransaction | None = None
        self._open_view: View | None = None

    @property
    def current_revision(self) -> Revision:
        """The store's latest revision."""
        return self._view().state.current_revision

    @property
    def compact_revision(self) -> Revision:
        """The revision of the most recent compaction. Zero or negative if the store has never been compacted."""
        return self._view().state.compact_revision

    def events(
        self, from_revision: Revision, to_revision: Revision, only: Sequence[ChangeID] | None = None
    ) -> Iterator[RevisionEvents]:
        """Yield each revision in [from_revision, to_revision] that contains changes, in ascending order."""
        position, last = from_revision, min(to_revision, self.current_revision)
        while position <= last:
            revisions, position = read_past_changes(
                self._view(),
                position,
                events_max=_SLICE_EVENTS_MAX,
                bytes_max=_SLICE_BYTES_MAX,
                large_events=_LARGE_EVENTS,
                large_bytes=_LARGE_BYTES,
                only=only,
            )
            for item in revisions:
                if item.revision > last:
                    return
                yield item
                if not item.events:
                    return

    def changes(
        self, key_range: KeyRange, first: Revision, last: Revision, count_max: int
    ) -> list[ChangeID] | None:
        """Look up a range's changes in the index."""
        key, end = key_range
        return find_changes(self._view(), key, end, first, last, count_max=count_max)

    def part(self, revision: Revision, first: int) -> tuple[list[Event], int | None]:
        """Return a slice of the events in a large revision, along with the position to resume from."""
        return read_part(
            self._view(), revision, first, events_max=_LARGE_EVENTS, bytes_max=_SLICE_BYTES_MAX
        )

    def get_at(self, key: bytes, revision: Revision) -> KeyValue | None:
        """Look up ``key`` as of ``revision``."""
        return self._view().get(key, revision)

    def release(self) -> None:
        """Close the read transaction, if one is open."""
        self._open_view = None
        if self._transaction is not None:
            self._transaction.__exit__(None, None, None)
            self._transaction = None

    def _view(self) -> View:
        if self._open_view is None:
            assert self.backend is not None
            self._transaction = self.backend.read()
            self._open_view = View(self._transaction)
        return self._open_view
