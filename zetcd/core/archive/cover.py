"""Uses object names alone to find the base backup and segments needed to restore to a given index."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.core.archive.object_names import (
    BaseName,
    SegmentName,
    parse_base,
    parse_segment_name,
    short_digest,
)
from zetcd.core.archive.paths import SegmentLinks
from zetcd.core.archive.segment import DIGEST_AT_START

_START: Final = short_digest(DIGEST_AT_START)


class Contents(NamedTuple):
    """A cluster's base backups and segments, each sorted in ascending order."""

    segments: tuple[SegmentName, ...]
    bases: tuple[BaseName, ...]

    @staticmethod
    def of(names: Iterable[str]) -> Contents:
        """Parse the base backup and segment names in ``names``, ignoring all other objects."""
        given = list(names)
        segments = (parse_segment_name(each) for each in given)
        bases = (parse_base(each) for each in given)
        return Contents(
            tuple(sorted(each for each in segments if each is not None)),
            tuple(sorted(each for each in bases if each is not None)),
        )

    @property
    def newest(self) -> SegmentName | None:
        """The segment with the highest last index, or None if there are no segments."""
        return max(self.segments, key=lambda each: (each.last, each.first), default=None)


class RestoreChain(NamedTuple):
    """A base backup and the segments to replay on top of it."""

    #: The base backup, or None to start from an empty store.
    base: BaseName | None
    segments: Sequence[SegmentName]

    @property
    def first(self) -> Index:
        """The index of the base backup."""
        return 0 if self.base is None else self.base.index

    @property
    def last(self) -> Index:
        """The last index covered by this route."""
        return self.segments[-1].last if self.segments else self.first


class RestorableRange(NamedTuple):
    """A range of log indexes, each of which is a valid restore point."""

    first: Index
    last: Index


def path_from(segments: Sequence[SegmentName], index: Index) -> tuple[SegmentName, ...]:
    """Return the chain of segments that continues from ``index`` and extends furthest into the log."""
    return tuple(SegmentLinks(segments).path_from(index))


def restore_chains(contents: Contents) -> Iterator[RestoreChain]:
    """Yield a route from each base backup, newest first."""
    links = SegmentLinks(contents.segments)
    for base in reversed(contents.bases):
        yield RestoreChain(base, links.path_from(base.index))
    if any(each.first == 1 and each.before == _START for each in contents.segments):
        yield RestoreChain(None, links.path_from(0))


def chain_to(contents: Contents, index: Index) -> RestoreChain | None:
    """Return the shortest route to ``index``, or None if the archive cannot be restored to that index."""
    fitting = (each for each in restore_chains(contents) if each.first <= index <= each.last)
    return next(fitting, None)


def spans(contents: Contents) -> tuple[RestorableRange, ...]:
    """Return the restorable log ranges in ascending order, with adjacent ranges merged."""
    merged: list[RestorableRange] = []
    for route in sorted(restore_chains(contents), key=lambda each: each.first):
        if merged and route.first <= merged[-1].last + 1:
            merged[-1] = RestorableRange(merged[-1].first, max(merged[-1].last, route.last))
        else:
            merged.append(RestorableRange(route.first, route.last))
    return tuple(merged)


def is_broken(contents: Contents) -> bool:
    """Return whether missing data prevents the newest segment from being restored."""
    newest = contents.newest
    return newest is not None and all(each.last < newest.last for each in restore_chains(contents))


def contiguous_from(contents: Contents) -> Index:
    """Return the index after which the archive has no gaps, up to and including its newest segment."""
    links = SegmentLinks(contents.segments)
    start = 0
    reached = 0
    for segment in contents.segments:
        if segment.last > reached:
            start = max(reached, segment.first - 1)
            reached = links.path_from(start)[-1].last
    return start
