"""Tests that the throttling pause adapts to the time that a thread spends waiting for a CPU core."""

from __future__ import annotations

import pytest

from tests.doubles.clock import ManualClock
from zetcd.actors.cpu_pressure import PAUSE_MAX, CpuPressure


def test_it_begins_with_the_waits_has_a_limit_and_ends_slowly() -> None:
    clock = ManualClock()
    pressure, shares = CpuPressure(clock), []
    for waited in (0.0, 0.1, 50.0, 0.0, 0.0):
        clock.worked_seconds += 1.0
        clock.waited_seconds += waited
        shares.append(pressure.pause_ratio() / PAUSE_MAX)
    assert shares == pytest.approx([0.0, 0.25, 1.0, 0.5, 0.25])
