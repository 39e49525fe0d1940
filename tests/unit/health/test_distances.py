"""Tests for measuring the round-trip time and clock offset between two members."""

from __future__ import annotations

import pytest

from zetcd.health.distances import PeerTimings
from zetcd.messages.health import Distance


def measured(delays: list[tuple[float, float]], ahead: float) -> Distance:
    """Exchange reports using the given outbound and return delays. The other machine has a longer uptime."""
    own, other, now = PeerTimings(1), PeerTimings(2), 5.0
    for there, back in delays:
        other.received(1, own.times(now, now), now + there + 900, now + there + ahead)
        now += there + 0.4
        own.received(2, other.times(now + 900, now + ahead), now + back, now + back)
        now += back
    (distance,) = own.measurements()
    return distance


@pytest.mark.parametrize("ahead", [600, -600])
def test_both_are_measured(ahead: int) -> None:
    distance = measured([(0.1, 0.2)] * 8, ahead)
    assert distance.round_trip_ms == 300
    assert distance.clock_ahead_ms == pytest.approx(ahead * 1000, abs=300)


@pytest.mark.parametrize("late", [(30, 0), (0, 30)])
def test_a_late_report_is_neither_a_wrong_clock_nor_a_long_round_trip(
    late: tuple[int, int],
) -> None:
    assert measured([(0.001, 0.001)] * 8 + [late], 0) == Distance(2, 2, 0)
    assert measured([late], 0) == Distance(2, 0, 0)
