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
