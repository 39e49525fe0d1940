"""Remembers when the store had which revision. The store itself has no times."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from typing import Final

from zetcd.scalars import Revision

_SAMPLES_MAX: Final = 4_096
#: A member that has just found a leader may still be catching up.
_SETTLE_SECONDS: Final = 5


class RevisionTimes:
    """Samples of the revision in bounded memory: the older they are, the further apart.

    >>> times = RevisionTimes()
    >>> for second, revision in ((100, 7), (110, 7), (112, 9)):
    ...     times.note(revision, second, has_leader=True)
    >>> times.between(7), times.between(8), times.between(10)
    ((0, 101), (110, 113), (112, 0))
    """

    def __init__(self) -> None:
        """Start without samples."""
        self._revisions = array("q")
        #: When each revision was first seen, and until when it was the newest; 0 = not known.
        self._firsts = array("q")
        self._lasts = array("q")
        self._settled_at = 0

    def note(self, revision: Revision, second: int, *, has_leader: bool) -> None:
        """Take the store's revision at this second since 1970."""
        revisions = self._revisions
        if not has_leader or not revisions:
            self._settled_at = second + _SETTLE_SECONDS
        if not revisions or revision > revisions[-1]:
            if len(revisions) >= _SAMPLES_MAX:
                for samples in (revisions, self._firsts, self._lasts):
                    del samples[1 : _SAMPLES_MAX // 2 : 2]
            self._lasts.append(self._lasts[-1] if revisions else 0)
            # Seconds are rounded down.
            self._firsts.append(second + 1)
            revisions.append(revision)
        if revision == revisions[-1] and second >= self._settled_at:
            self._lasts[-1] = second

    def between(self, revision: Revision) -> tuple[int, int]:
        """Return the earliest and the latest time at which a revision can have been applied; 0 = not known."""
        place = bisect_left(self._revisions, revision)
        earliest = self._lasts[place - 1] if place else 0
        return earliest, self._firsts[place] if place < len(self._firsts) else 0
