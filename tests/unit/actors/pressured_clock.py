"""Provides a clock that simulates a machine under CPU pressure."""

from __future__ import annotations

from tests.doubles.clock import ManualClock


class PressuredClock(ManualClock):
    """Reports 10 ms of CPU time and 10 ms of waiting for a CPU between any two readings."""

    def cpu_seconds(self) -> float:
        self.waited_seconds += 0.01
        return self.waited_seconds
