"""Tests for linking segments, against the exhaustive search of release 0.7.0."""

from __future__ import annotations

import cProfile
import random

from zetcd.core.archive.cover import Contents, chain_to, contiguous_from, spans
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.paths import SegmentLinks


def searched(segments: list[SegmentName], at: int) -> tuple[SegmentName, ...]:
    def longest(found):
        return max(found, key=lambda each: each.last, default=None)

    def follower(before):
        return longest(
            e for e in segments if (e.first - 1, e.before) == (before.last, before.after)
        )

    path, step = [], longest(each for each in segments if each.first <= at + 1 <= each.last)
    while step:
        path.append(step)
        step = (
            follower(step)
            or longest(each for each in segments if each.first <= step.last < each.last)
            or next((each for each in segments if each.last == step.last and follower(each)), None)
        )
    return tuple(path)


def test_overlaps_gaps_and_other_digests_give_the_paths_of_an_exhaustive_search() -> None:
    for chance in map(random.Random, range(300)):
        firsts = chance.choices(range(1, 25), k=chance.randrange(30))
        segments = sorted(
            {SegmentName(e, e + chance.randrange(4), *chance.choices("ab", k=2)) for e in firsts}
        )
        links = SegmentLinks(segments)
        for index in chance.sample(range(30), 30):
            path, expected = links.path_from(index), searched(segments, index)
            assert path == expected
            assert not expected or path[-1] == expected[-1]


def test_ten_times_the_files_take_about_ten_times_the_calls() -> None:
    def calls(count: int, gap_every: int) -> int:
        contents = Contents(
            tuple(SegmentName(e, e, "a", "a") for e in range(1, count) if e % gap_every),
            tuple(BaseName(each, 1, "b") for each in range(5, count, 10)),
        )
        with cProfile.Profile() as profile:
            spans(contents), chain_to(contents, 6), contiguous_from(contents)
        return sum(each.callcount for each in profile.getstats())

    for gap_every in (7, 10**9):
        assert calls(3000, gap_every) < 12 * calls(300, gap_every)
