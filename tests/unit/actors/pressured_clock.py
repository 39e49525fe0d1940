"""The clock of a machine whose cores are short."""

from __future__ import annotations

from tests.doubles.clock import ManualClock


class PressuredClock(ManualClock):
    """Between two looks, the thread works for 10 ms and waits as long."""

    def worked(self) -> float:
        self.waited_seconds += 0.01
        return self.waited_seconds
