"""Links segments into paths by their names.

Segments written by different members may overlap and may end at any entry. A path prefers a segment whose start digest
matches its end, and falls back to an overlapping segment. The reader verifies the digest wherever two segments meet.

The paths from all base backups share their ends, so each link is followed once, and a path is listed only on demand.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate
from operator import attrgetter
from typing import Final, overload

from zetcd.common.scalars import Index
from zetcd.core.archive.object_names import SegmentName

_LAST: Final = attrgetter("last")


def _further(one: SegmentName, other: SegmentName) -> SegmentName:
    return other if other.last > one.last else one


class SegmentLinks:
    """Finds the segment that follows another one, in logarithmic time."""

    def __init__(self, segments: Iterable[SegmentName]) -> None:
        self._segments = sorted(segments)
        self._firsts = [each.first for each in self._segments]
        self._by_last = sorted(self._segments, key=_LAST)
        #: For each position, the segment up to there that extends furthest into the log.
        self._furthest = list(accumulate(self._segments, _further))
        self._ends: dict[SegmentName, SegmentName] = {}

    def path_from(self, index: Index) -> Sequence[SegmentName]:
        """Return the segments that continue from ``index`` and extend furthest into the log."""
        first = self._containing(index + 1, index + 1)
        return () if first is None else _Path(self, first)

    def walk(self, segment: SegmentName | None) -> Iterator[SegmentName]:
        """Yield the path that begins with ``segment``."""
        while segment is not None:
            yield segment
            at = segment.last
            segment = self._follower(segment) or self._containing(at, at + 1) or self._twin(at)

    def end_of(self, first: SegmentName) -> SegmentName:
        """Return the last segment of the path that begins with ``first``."""
        walked = []
        for segment in self.walk(first):
            walked.append(segment)
            if segment in self._ends:
                break
        end = self._ends.get(walked[-1], walked[-1])
        self._ends.update(dict.fromkeys(walked, end))
        return end

    def _follower(self, before: SegmentName) -> SegmentName | None:
        firsts = self._firsts
        first = before.last + 1
        found = None
        for each in self._segments[bisect_left(firsts, first) : bisect_right(firsts, first)]:
            if each.before == before.after and (found is None or found.last < each.last):
                found = each
        return found

    def _containing(self, first: Index, last: Index) -> SegmentName | None:
        at = bisect_right(self._firsts, first) - 1
        return self._furthest[at] if at >= 0 and self._furthest[at].last >= last else None

    def _twin(self, last: Index) -> SegmentName | None:
        """Return another member's segment that ends at ``last`` and is continued, possibly with another digest."""
        ends = self._by_last
        twins = ends[bisect_left(ends, last, key=_LAST) : bisect_right(ends, last, key=_LAST)]
        return next(filter(self._follower, twins), None)


class _Path(Sequence[SegmentName]):
    """A nonempty path that behaves like a tuple. Iterating over it or asking for its end stores no copy."""

    def __init__(self, links: SegmentLinks, first: SegmentName) -> None:
        self._links = links
        self._first = first

    @cached_property
    def _whole(self) -> tuple[SegmentName, ...]:
        return tuple(iter(self))

    def __iter__(self) -> Iterator[SegmentName]:
        return self._links.walk(self._first)

    def __bool__(self) -> bool:
        return True

    def __len__(self) -> int:
        return len(self._whole)

    @overload
    def __getitem__(self, at: int) -> SegmentName: ...
    @overload
    def __getitem__(self, at: slice) -> Sequence[SegmentName]: ...
    def __getitem__(self, at: int | slice) -> SegmentName | Sequence[SegmentName]:
        return self._links.end_of(self._first) if at == -1 else self._whole[at]

    def __eq__(self, other: object) -> bool:
        return self._whole == other

    def __hash__(self) -> int:
        return hash(self._whole)
