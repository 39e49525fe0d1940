"""Tests for merging many archive segments into a few without losing any entries."""

from __future__ import annotations

import random

import pytest

from zetcd.core.archive.joining import (
    CoveringSegment,
    joined_parts,
    joined_timestamps,
    parts_of,
    plan,
    sealed_parts_of,
)
from zetcd.core.archive.object_names import SegmentName
from zetcd.core.archive.segment import (
    DIGEST_AT_START,
    ArchiveSegment,
    Timestamp,
    decode_body,
    decode_segment,
    encode_segment,
)
from zetcd.messages.raft import EntryType, LogEntry

LARGE = 600 * 1024


def name(first: int, last: int) -> SegmentName:
    """Return a segment name that uses log indexes in place of running digests."""
    return SegmentName(first, last, f"{first - 1:016x}", f"{last:016x}")


def segment(first: int, last: int, before: bytes, *marks: Timestamp) -> ArchiveSegment:
    entries = [LogEntry(EntryType.NORMAL, 1, index, b"x") for index in range(first, last + 1)]
    description, content = encode_segment(1, entries, before, marks or (Timestamp(0, 0, last),))
    return decode_segment(content, description.name, 1)


def test_what_is_small_and_old_is_joined() -> None:
    segments = [name(1, 5), name(6, 9), name(10, 10), name(11, 20), name(21, 22)]
    sizes = {str(each): 100 for each in segments}
    assert plan(segments, sizes, 2).groups == ((name(1, 5), name(6, 9)),)
    assert plan(segments[:3], sizes, 2).groups == ()


def test_large_segments_and_gaps_stay() -> None:
    segments = [name(1, 5), name(6, 9), name(10, 10), name(12, 20), name(21, 21), name(22, 24)]
    newest = [name(25, 25), name(26, 26)]
    sizes = {str(each): 100 for each in (*segments, *newest)} | {str(name(6, 9)): LARGE}
    assert plan([*segments, *newest], sizes, 2).groups == ((name(12, 20), name(21, 21)),)
    segments[4] = SegmentName(21, 21, "0" * 16, segments[4].after)
    sizes[str(segments[4])] = 100
    found = plan([*segments, *newest], sizes, 2).groups
    assert found == ((segments[4], name(22, 24)),), "digests begin anew"


def test_what_others_have_too_can_go_when_it_is_old() -> None:
    segments = [name(1, 9), name(1, 5), name(3, 9), name(8, 12), name(13, 20), name(14, 15)]
    found = plan(segments, {str(each): LARGE for each in segments}, 1)
    assert found.covered == (CoveringSegment(name(1, 9), (name(1, 5), name(3, 9))),)


def test_only_the_same_entries_are_parts() -> None:
    first = segment(1, 4, DIGEST_AT_START)
    second = segment(5, 9, first.description.after)
    whole = segment(1, 9, DIGEST_AT_START)
    foreign = segment(5, 9, bytes(32))
    names = [each.description.name for each in (first, second, foreign)]
    assert parts_of(whole, names) == (*names[:2],)


def test_times_ascend_in_a_joined_segment() -> None:
    first = segment(1, 4, DIGEST_AT_START, Timestamp(0, 10, 2), Timestamp(10, 50, 4, 7))
    second = segment(
        3, 9, DIGEST_AT_START, Timestamp(0, 20, 4), Timestamp(20, 30, 6), Timestamp(30, 60, 9)
    )
    marks = joined_timestamps([first.description, second.description])
    assert [(each.wall_ms, each.index) for each in marks] == [(10, 2), (50, 4), (50, 6), (60, 9)]
    assert marks[1].revision == 7


def test_encrypted_segments_are_joined_without_the_key() -> None:
    def seal(content: bytes) -> bytes:
        return content[::-1]

    segments, digest = [], DIGEST_AT_START
    for first in (1, 4, 7):
        entries = [LogEntry(EntryType.NORMAL, 1, each, b"x") for each in range(first, first + 3)]
        description, content = encode_segment(
            1, entries, digest, (Timestamp(0, 0, first + 2),), seal
        )
        segments.append(decode_body(content, description.name, 1))
        digest = description.after
    joined, content = joined_parts(segments)
    assert [each.index for each in decode_segment(content, joined.name, 1, seal).entries] == [
        *range(1, 10)
    ]
    names = [each.name for each, _ in segments]
    assert sealed_parts_of(joined, [*names, name(4, 6)]) == tuple(names)


def test_what_is_encrypted_is_not_joined_with_what_is_in_clear() -> None:
    segments = [
        name(1, 5),
        name(6, 9),
        *(name(i, i)._replace(is_sealed=True) for i in (10, 11, 12)),
    ]
    sizes = {str(each): 100 for each in segments}
    assert plan(segments, sizes, 2).groups == (tuple(segments[:2]),)
    assert plan(segments[1:], sizes, 2).groups == ()


@pytest.mark.parametrize("typical", [500, 20_000, 100_000])
def test_a_day_of_constant_writes_leaves_few_files(typical: int) -> None:
    """Simulate writing a segment every ten seconds, and periodically planning and executing the merges."""
    rng = random.Random(typical)
    sizes: dict[SegmentName, int] = {}
    written = joined = 0
    for index in range(1, 64 * 135 + 1):
        sizes[name(index, index)] = size = int(typical * rng.uniform(0.5, 1.5))
        written += size
        if index % 64:
            continue
        found = plan(sizes, {str(each): bytes_ for each, bytes_ in sizes.items()})
        for covered in found.covered:
            for each in covered.inner:
                del sizes[each]
        for group in found.groups:
            sizes[name(group[0].first, group[-1].last)] = total = sum(sizes[e] for e in group)
            joined += total
    assert len(sizes) < 250 + written / 500_000
    assert joined < 64 * 1024 * 1024 + 3 * written
