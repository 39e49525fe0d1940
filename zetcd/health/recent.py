"""Tracks the recent values of a counter."""

from __future__ import annotations

from collections import deque
from typing import Final

#: Number of samples retained per window.
_SAMPLES: Final = 30


class WindowedCounter:
    """Samples a counter over a sliding time window, using a bounded amount of memory.

    >>> restarts = WindowedCounter(60)
    >>> for second, total in ((0, 2), (30, 5), (80, 6), (100, 6)):
    ...     restarts.record(total, second)
    >>> restarts.oldest, restarts.growth
    (5, 1)
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._samples: deque[tuple[float, float]] = deque()
        self._newest = 0.0

    def record(self, value: float, now: float) -> None:
        """Record the counter's value. A decrease means that the process restarted, and resets the samples."""
        samples = self._samples
        if value < self._newest:
            samples.clear()
        self._newest = value
        if not samples or now >= samples[-1][0] + self._seconds / _SAMPLES:
            samples.append((now, value))
        while len(samples) > 1 and samples[1][0] <= now - self._seconds:
            samples.popleft()

    @property
    def oldest(self) -> float:
        """The counter's value at the start of the window, or its first recorded value."""
        return self._samples[0][1] if self._samples else 0

    @property
    def growth(self) -> float:
        """The counter's growth within the window."""
        return self._newest - self.oldest
