"""Decides which small segments to join, and which segments become redundant as a result.

    1…9 │ 10…12 │ 13…40 │ 41…44 │ 45…   ──►   1…44 │ 45…

Segments are never modified. A joined segment is written alongside the originals, which are removed later. In the
meantime, a restore prefers the longest segment. The newest segments are not joined, because concurrent archivers still
use them for comparison.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.common.scalars import Index
from zetcd.core.archive.manifests import periods_among
from zetcd.core.archive.object_names import SegmentName, short_digest
from zetcd.core.archive.segment import (
    ArchiveSegment,
    SegmentDescription,
    Timestamp,
    assemble_segment,
    extend_digest,
)

#: Number of recent segments to exclude from joining. This is also the maximum number of segments to join at once.
SEGMENTS_KEPT: Final = 64
#: Maximum stored size of a joined segment. Segments that are at least half this size are not joined.
_JOINED_BYTES: Final = 1024 * 1024


class CoveringSegment(NamedTuple):
    """A segment together with the smaller segments that it makes redundant."""

    outer: SegmentName
    inner: tuple[SegmentName, ...]


class JoinPlan(NamedTuple):
    """A set of segment joins and removals that shrink an archive without losing data."""

    covered: tuple[CoveringSegment, ...]
    #: Groups of consecutive segments, each of which can be joined into one segment.
    groups: tuple[tuple[SegmentName, ...], ...]


def plan(
    segments: Iterable[SegmentName], sizes: Mapping[str, int], kept: int = SEGMENTS_KEPT
) -> JoinPlan:
    """Plan which segments to join and remove, based on the object sizes."""
    outer: list[SegmentName] = []
    inner: dict[SegmentName, list[SegmentName]] = {}
    for segment in sorted(segments, key=lambda each: (each.first, -each.last)):
        if not outer or segment.last > outer[-1].last:
            outer.append(segment)
        elif segment[:2] != outer[-1][:2]:
            inner.setdefault(outer[-1], []).append(segment)
    old = outer[:-kept]
    return JoinPlan(
        tuple(CoveringSegment(each, tuple(inner[each])) for each in old if each in inner),
        _groups(old, sizes, kept),
    )


def _groups(
    segments: Sequence[SegmentName], sizes: Mapping[str, int], count_max: int
) -> tuple[tuple[SegmentName, ...], ...]:
    groups: list[list[SegmentName]] = [[]]
    total = 0
    # Never join segments across an encryption key change, because a restore would then also require the earlier keys.
    key_changes = sorted(periods_among(sizes).values())
    for segment in segments:
        size, group = sizes[str(segment)], groups[-1]
        if size >= _JOINED_BYTES // 2:
            groups.append([])
        elif (
            group
            and total + size <= _JOINED_BYTES
            and len(group) < count_max
            and _is_next(group[-1], segment)
            and bisect_right(key_changes, group[0].first) == bisect_right(key_changes, segment.last)
        ):
            group.append(segment)
            total += size
        else:
            groups.append([segment])
            total = size
    return tuple(tuple(each) for each in groups if len(each) > 1)


def _is_next(before: SegmentName, segment: SegmentName) -> bool:
    """Return whether one segment follows another without a gap.

    Overlapping segments are verified by comparing their entries.
    """
    if segment.is_sealed != before.is_sealed:
        return False
    if segment.first == before.last + 1:
        return segment.before == before.after
    return segment.first <= before.last and not segment.is_sealed


def joined_timestamps(descriptions: Iterable[SegmentDescription]) -> tuple[Timestamp, ...]:
    """Merge the timestamps of consecutive segments.

    The result is in ascending order even if there is clock skew between members.
    """
    timestamps: list[Timestamp] = []
    for timestamp in (each for description in descriptions for each in description.marks):
        if not timestamps:
            timestamps.append(timestamp)
        elif timestamp.index > timestamps[-1].index:
            timestamps.append(
                replace(timestamp, wall_ms=max(timestamp.wall_ms, timestamps[-1].wall_ms))
            )
    return tuple(timestamps)


def joined_parts(
    segments: Sequence[tuple[SegmentDescription, bytes]],
) -> tuple[SegmentDescription, bytes]:
    """Join consecutive encrypted segments without decrypting them."""
    described = [each for each, _ in segments]
    first, last = described[0], described[-1]
    description = replace(
        first,
        last=last.last,
        after=last.after,
        marks=joined_timestamps(described),
        content_bytes=sum(each.content_bytes for each in described),
        parts=tuple(part for each in described for part in each.parts),
    )
    return description, assemble_segment(description, b"".join(body for _, body in segments))


def parts_of(segment: ArchiveSegment, others: Iterable[SegmentName]) -> tuple[SegmentName, ...]:
    """Return the segments in ``others`` that lie within ``segment``, based on their start and end digests."""
    description, digest = segment.description, segment.description.before
    digests = {description.first - 1: short_digest(digest)}
    for entry in segment.entries:
        digest = extend_digest(digest, (entry,))
        digests[entry.index] = short_digest(digest)
    return _matching_segments(digests, others)


def sealed_parts_of(
    segment: SegmentDescription, others: Iterable[SegmentName]
) -> tuple[SegmentName, ...]:
    """Like `parts_of`, but for an encrypted segment, using the digests in its description."""
    digests = {segment.first - 1: short_digest(segment.before)}
    return _matching_segments(
        digests | {each.last: short_digest(each.after) for each in segment.parts}, others
    )


def _matching_segments(
    digests: Mapping[Index, str], others: Iterable[SegmentName]
) -> tuple[SegmentName, ...]:
    return tuple(
        each
        for each in others
        if (digests.get(each.first - 1), digests.get(each.last)) == (each.before, each.after)
    )
