"""Tests for the open-loop schedule.

Each operation is issued exactly once and keeps its scheduled time, no matter how late the schedule is polled.
"""

from __future__ import annotations

from itertools import pairwise
from statistics import mean, stdev

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bench.schedule import OpenLoop


def test_operations_are_due_at_random_distances() -> None:
    loop = OpenLoop(rate=1000, start=10.0, until=20.0)
    assert loop.take_due(9.9) == []
    distances = [later - due for due, later in pairwise(loop.take_due(30.0))]
    assert (mean(distances), stdev(distances)) == pytest.approx((0.001, 0.001), rel=0.05)
    assert loop.next_due is None


@pytest.mark.slow
@given(
    st.floats(min_value=0.5, max_value=10_000),
    st.lists(st.floats(min_value=0, max_value=2), max_size=30),
)
def test_all_operations_are_handed_out_once_whenever_one_looks(
    rate: float, looks: list[float]
) -> None:
    loop = OpenLoop(rate=rate, start=0.0, until=1.0)
    taken = [due for look in [*sorted(looks), 5.0] for due in loop.take_due(look)]
    assert taken == OpenLoop(rate=rate, start=0.0, until=1.0).take_due(1.0)
    assert taken[-1] < 1.0


def test_a_rate_must_be_positive() -> None:
    with pytest.raises(ValueError, match="rate must be positive, not 0"):
        OpenLoop(rate=0, start=0, until=1)
