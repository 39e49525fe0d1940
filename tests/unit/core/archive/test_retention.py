"""Tests for deciding which archived objects can be pruned."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from zetcd.core.archive.cover import Contents, chain_to
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.retention import expired_objects

START = "0" * 16


def contents(cuts: list[int], bases: list[int]) -> Contents:
    ends = [0, *cuts]
    digests = [f"a{each:015d}" if each else START for each in ends]
    segments = [
        SegmentName(ends[at] + 1, ends[at + 1], digests[at], digests[at + 1])
        for at in range(len(cuts))
    ]
    return Contents(tuple(segments), tuple(BaseName(each, 1, START) for each in bases))


def test_two_bases_stay_from_before() -> None:
    found = contents([100, 200, 300, 400, 500], [100, 210, 390])
    assert expired_objects(found, 450) == Contents(found.segments[:2], found.bases[:1])
    assert expired_objects(found, 389) == Contents(found.segments[:1], ())
    assert expired_objects(found, 150) == Contents((), ())


CUTS = st.lists(st.integers(1, 60), min_size=1, unique=True).map(sorted)


@given(CUTS, st.lists(st.integers(1, 60), unique=True).map(sorted), st.integers(0, 60))
def test_everything_from_there_on_stays_restorable(
    cuts: list[int], bases: list[int], keep_from: int
) -> None:
    found = contents(cuts, [each for each in bases if each <= cuts[-1]])
    gone = expired_objects(found, keep_from)
    left = Contents(
        tuple(each for each in found.segments if each not in gone.segments),
        tuple(each for each in found.bases if each not in gone.bases),
    )
    for index in range(keep_from, cuts[-1] + 1):
        assert chain_to(left, index) is not None
