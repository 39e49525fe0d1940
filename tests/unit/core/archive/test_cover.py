"""Tests for determining which points can be restored, and from which base backups and segments."""

from __future__ import annotations

from zetcd.core.archive.cover import (
    Contents,
    RestorableRange,
    chain_to,
    contiguous_from,
    is_broken,
    path_from,
    spans,
)
from zetcd.core.archive.object_names import BaseName, SegmentName

START = "0" * 16


def digest(index: int, line: str = "a") -> str:
    return f"{line}{index:015d}" if index else START


def segment(first: int, last: int, line: str = "a") -> SegmentName:
    return SegmentName(first, last, digest(first - 1, line), digest(last, line))


def contents(*names: SegmentName | BaseName) -> Contents:
    return Contents.of(["rubbish", *map(str, names)])


def test_segments_follow_each_other() -> None:
    found = contents(segment(6, 9), segment(1, 5), segment(10, 12))
    assert path_from(found.segments, 0) == (segment(1, 5), segment(6, 9), segment(10, 12))
    assert path_from(found.segments, 7) == (segment(6, 9), segment(10, 12))
    assert path_from(found.segments, 12) == ()


def test_a_member_that_stopped_is_followed_by_one_that_overlaps() -> None:
    names = (segment(1, 5), segment(6, 9), segment(1, 7), segment(8, 12))
    path = path_from(contents(*names).segments, 0)
    assert path == (segment(1, 7), segment(8, 12))
    assert path_from(contents(segment(1, 5), segment(6, 9), segment(8, 12)).segments, 0)[
        -1
    ] == segment(8, 12)


def test_nothing_proves_that_segments_of_another_line_follow() -> None:
    other = SegmentName(6, 9, START, digest(9, "b"))
    assert path_from(contents(segment(1, 5), other).segments, 0) == (segment(1, 5),)


def test_the_newest_base_that_leads_there_is_taken() -> None:
    bases = BaseName(4, 1, "c" * 16), BaseName(8, 1, "d" * 16)
    found = contents(segment(1, 5), segment(6, 9), *bases)
    for index, base in ((3, None), (4, bases[0]), (7, bases[0]), (8, bases[1]), (9, bases[1])):
        route = chain_to(found, index)
        assert route is not None
        assert route.base == base
    assert chain_to(found, 10) is None


def test_without_the_first_entry_a_base_is_needed() -> None:
    assert spans(contents(segment(6, 9))) == ()
    assert spans(contents(segment(6, 9), BaseName(7, 1, "c" * 16))) == (RestorableRange(7, 9),)


def test_a_gap_is_between_spans() -> None:
    later = SegmentName(21, 30, START, digest(30, "b"))
    names = (
        segment(1, 5),
        segment(6, 9),
        BaseName(8, 1, "c" * 16),
        BaseName(20, 2, "d" * 16),
        later,
    )
    assert spans(contents(*names)) == (RestorableRange(0, 9), RestorableRange(20, 30))
    assert contents(*names).newest == later


def test_an_empty_archive_restores_nothing() -> None:
    assert spans(contents()) == ()
    assert contents().newest is None


def test_a_missing_segment_is_noticed_and_a_base_behind_it_mends_it() -> None:
    segments = [segment(1, 5), segment(9, 12), segment(20, 25), segment(26, 30)]
    assert is_broken(contents(*segments))
    assert contiguous_from(contents(*segments)) == 19
    for index, helps in ((4, False), (18, False), (19, True), (28, True)):
        assert is_broken(contents(*segments, BaseName(index, 1, "c" * 16))) is not helps
    assert not is_broken(contents(segment(1, 5), segment(6, 9)))
    assert not is_broken(contents())
