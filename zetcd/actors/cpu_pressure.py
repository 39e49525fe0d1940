"""Measures CPU pressure, and calculates how much to throttle background work.

A thread that has to wait for a CPU core is competing with the threads that serve clients. Background work therefore
pauses between slices under CPU pressure, and runs at full speed when a core is free.
"""

from __future__ import annotations

from typing import Final

from zetcd.runtime.clock import Clock

#: The maximum pause, as a multiple of a slice's duration. The cap ensures that background work never stops completely.
PAUSE_MAX: Final = 39.0
#: The pause reaches its maximum when the time spent waiting for a CPU is this fraction of the time spent running.
_FULL_PRESSURE_SHARE: Final = 0.4
#: How often to measure the CPU wait time, in seconds of CPU time used.
_CHECK_SECONDS: Final = 0.01


class CpuPressure:
    """Tracks how much time this thread has recently spent waiting for a CPU core."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._cpu_seconds = clock.cpu_seconds()
        self._run_queue_seconds = clock.run_queue_seconds()
        self._pause_ratio = 0.0

    def pause_ratio(self) -> float:
        """Return the number of seconds to pause per second of work."""
        worked = self._clock.cpu_seconds()
        if worked >= self._cpu_seconds + _CHECK_SECONDS:
            waited = max(self._run_queue_seconds, self._clock.run_queue_seconds())
            share = (waited - self._run_queue_seconds) / (worked - self._cpu_seconds)
            self._cpu_seconds = worked
            self._run_queue_seconds = waited
            # Reduce the pause slowly, because throttling itself reduces the measured pressure.
            self._pause_ratio = max(
                self._pause_ratio / 2, PAUSE_MAX * min(1.0, share / _FULL_PRESSURE_SHARE)
            )
        return self._pause_ratio
