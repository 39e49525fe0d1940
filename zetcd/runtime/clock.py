"""The clock that actors use to measure time.

All decisions are based on monotonic time, so a jump in the system clock cannot expire a lease or trigger an election.
Wall-clock time is used only for display.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from time import monotonic, thread_time
from typing import Protocol


class Clock(Protocol):
    """A source of time."""

    def now(self) -> float:
        """Return the monotonic time in seconds. Values are not comparable across machines or reboots."""
        ...

    def cpu_seconds(self) -> float:
        """Return the CPU time used by this thread, in seconds."""
        ...

    def run_queue_seconds(self) -> float:
        """Return the time that this thread has spent waiting for a CPU, in seconds."""
        ...


class SystemClock:
    """The operating system's monotonic clock."""

    def __init__(self) -> None:
        # Every step of a request reads the clock, so no method stands in between.
        self.now: Callable[[], float] = monotonic

    def cpu_seconds(self) -> float:
        """Return CLOCK_THREAD_CPUTIME_ID in seconds."""
        return thread_time()

    def run_queue_seconds(self) -> float:
        """Return this thread's run queue wait time in seconds, or 0 if the kernel does not report it."""
        try:
            return int(Path("/proc/thread-self/schedstat").read_bytes().split()[1]) / 1e9
        except OSError, IndexError, ValueError:
            return 0.0
