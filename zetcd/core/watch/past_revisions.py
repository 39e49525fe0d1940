"""The interface that the hub uses to read past revisions. The watch actor implements it on top of LMDB.

All reads within an event loop iteration use the same snapshot. Because the apply actor commits before it sends events,
the snapshot is at least as recent as every message received in that iteration. The watch actor releases the snapshot at
the end of the iteration.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Protocol

from zetcd.common.scalars import ChangeID, Revision
from zetcd.core.watch.watcher import KeyRange
from zetcd.messages.kv import Event, KeyValue
from zetcd.messages.node import RevisionEvents


class PastRevisions(Protocol):
    """Provides read access to the store's uncompacted revisions."""

    @property
    def current_revision(self) -> Revision:
        """The store's latest revision."""
        ...

    @property
    def compact_revision(self) -> Revision:
        """The latest compaction revision, or 0 if there is none. The history is complete from this revision onward."""
        ...

    def events(
        self, from_revision: Revision, to_revision: Revision, only: Sequence[ChangeID] | None = None
    ) -> Iterator[RevisionEvents]:
        """Yield each revision in [from_revision, to_revision] with all of its events, in ascending order.

        The iterator is lazy because the hub stops once it has read enough data. ``from_revision`` must not have been
        compacted. If a revision is too large to read at once, it is yielded with no events and the iteration ends.
        If ``only`` is given, in ascending order, all other changes are left out.
        """
        ...

    def changes(
        self, key_range: KeyRange, first: Revision, last: Revision, count_max: int
    ) -> list[ChangeID] | None:
        """Return a list that includes all of a range's changes in [first, last], without reading the revisions.

        Return None if the range has more than ``count_max`` keys or changes.
        """
        ...

    def part(self, revision: Revision, first: int) -> tuple[list[Event], int | None]:
        """Return a slice of a revision's events starting at sub-revision ``first``, and the start of the next slice.

        The start of the next slice is None at the end of the revision. Calls with the same arguments always return the
        same slice.
        """
        ...

    def get_at(self, key: bytes, revision: Revision) -> KeyValue | None:
        """Return ``key`` as of ``revision``, or None if it did not exist. The revision must not be compacted."""
        ...
