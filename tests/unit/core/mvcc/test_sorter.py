"""Tests for incrementally sorting more records than fit within the memory limit."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from zetcd.core.mvcc.reading import ReadContext
from zetcd.core.mvcc.sorter import Sorter, inverted, terminated, unterminated


def sorted_in_steps(records, bytes_max, limit=0, batch=500):
    """Return the sorted records, the number of passes, and the peak memory use."""
    passes, reading = [], ReadContext()

    def source():
        passes.append(1)
        for at in range(0, len(records), batch):
            yield records[at : at + batch]

    sorter, result, held = Sorter(source, reading, bytes_max, limit), [], 0
    while not sorter.is_done:
        result += sorter.take(700)
        held = max(held, reading.held_bytes)
    assert reading.held_bytes == 0
    return result, len(passes), held


@pytest.mark.parametrize("arrange", [Random(1).shuffle, list.sort, list.reverse])
@pytest.mark.parametrize("limit", [0, 1, 3_000, 25_000])
def test_records_that_do_not_fit_take_several_passes(arrange, limit):
    expected = [b"%024d" % number for number in range(40_000)]
    records = list(expected)
    arrange(records)
    result, passes, held = sorted_in_steps(records, 300_000, limit)
    assert result == expected[: limit or None]
    assert (passes == 1) == (0 < limit <= 3_000)
    assert passes < 8
    assert held < (2_000 if limit == 1 else 700_000)


def test_records_larger_than_the_memory_are_sorted_too():
    records = [bytes([number]) * 1_200_000 for number in (3, 1, 4, 2)]
    assert sorted_in_steps(records, 1_000, batch=1)[0] == sorted(records)


TEXTS = st.lists(st.sampled_from([0, 1, 2, 255]), max_size=4).map(bytes)


@given(TEXTS, TEXTS)
def test_a_terminated_field_sorts_as_its_text_whatever_follows(one, other):
    assert unterminated(terminated(one)) == one
    if one < other:
        assert terminated(one) + b"\xff" < terminated(other)
        assert inverted(terminated(one)) > inverted(terminated(other)) + b"\xff"
