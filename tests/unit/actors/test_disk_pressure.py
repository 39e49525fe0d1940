"""Tests that the pause between slices of background work adapts to the log's sync latency."""

import pytest

from zetcd.actors.disk_pressure import PAUSE_SECONDS_MAX, DiskPressure


def pause_after(pressure, *syncs):
    for seconds in syncs:
        pressure.record_sync(seconds)
    pressure.end_period()
    return pressure.pause_seconds


def test_the_pause_grows_at_once_has_a_limit_and_fades_on_an_idle_disk():
    pressure = DiskPressure()
    assert pause_after(pressure) == 0
    assert pause_after(pressure, 0.01, 0.03) == pytest.approx(0.1)
    assert pause_after(pressure, 60.0) == PAUSE_SECONDS_MAX
    pauses = [pause_after(pressure) for _ in range(30)]
    assert pauses[0] > PAUSE_SECONDS_MAX / 2
    assert pauses[-1] < 0.001


@pytest.mark.parametrize(
    ("seconds", "size", "is_slow"),
    [
        (0.0009, 100, False),
        (0.002, 60_000, False),
        (0.006, 600_000, False),
        (0.006, 60_000, True),
        (0.01, 600_000, True),
        (0.1, 100, True),
    ],
)
def test_a_disk_is_slow_by_its_latency_or_its_bandwidth(seconds, size, is_slow):
    pressure = DiskPressure()
    for _ in range(5):
        pressure.record_sync(seconds, size)
    pressure.end_period()
    assert (pressure.slowness > 1) is is_slow


def test_a_disk_counts_as_fast_ten_idle_periods_after_a_stall():
    pressure = DiskPressure()
    pressure.record_sync(60.0, 100)
    seen = []
    for _ in range(11):
        pressure.end_period()
        seen.append(pressure.slowness > 1)
    assert seen == [True] * 10 + [False]
