"""Implements a histogram that counts observations in buckets."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence

from zetcd.telemetry.metrics.definitions import DEFINITIONS


class Histogram:
    """A histogram, implemented as a plain class with slots because it is updated on every fdatasync or tick."""

    __slots__ = ("_bounds", "counts", "sum")

    def __init__(self, bounds: Sequence[float]) -> None:
        """Create an empty histogram. ``bounds`` must be in ascending order."""
        self._bounds = tuple(bounds)
        #: The non-cumulative count of each bucket. The last bucket holds the values above all bounds.
        self.counts = [0] * (len(self._bounds) + 1)
        self.sum = 0.0

    @classmethod
    def of(cls, name: str) -> Histogram:
        """Create an empty histogram with the buckets defined for the named metric."""
        return cls(DEFINITIONS[name].buckets)

    def observe(self, value: float) -> None:
        """Record a value. A bucket's upper bound is inclusive."""
        self.counts[bisect_left(self._bounds, value)] += 1
        self.sum += value

    def observe_many(self, value: float, times: int) -> None:
        """Record the same value several times."""
        self.counts[bisect_left(self._bounds, value)] += times
        self.sum += value * times
