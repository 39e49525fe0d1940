"""Estimates percentiles from the buckets of a histogram."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate, zip_longest
from typing import NamedTuple


class Durations(NamedTuple):
    """A histogram of durations.

    >>> calls = Durations((0.002, 0.05, 0.2), (90, 0, 10, 0), 1.34)
    >>> round(calls.percentile_ms(0.5)), round(calls.percentile_ms(0.99)), round(calls.typical_ms())
    (1, 125, 125)
    """

    #: The upper bounds of the buckets, in seconds.
    bounds: tuple[float, ...] = ()
    #: The count of each bucket, and then of the durations above all bounds.
    counts: tuple[int, ...] = ()
    seconds: float = 0.0

    @property
    def total(self) -> int:
        """The number of durations."""
        return sum(self.counts)

    def plus(self, other: Durations) -> Durations:
        counts = tuple(map(sum, zip_longest(self.counts, other.counts, fillvalue=0)))
        return Durations(self.bounds or other.bounds, counts, self.seconds + other.seconds)

    def since(self, earlier: Durations) -> Durations:
        """Return the durations that were added. There are none if a process has restarted and lost its counts."""
        if self == earlier:
            return Durations()
        counts = tuple(a - b for a, b in zip_longest(self.counts, earlier.counts, fillvalue=0))
        if not any(counts) or min(counts) < 0:
            return Durations()
        return Durations(self.bounds, counts, max(0.0, self.seconds - earlier.seconds))

    def mean_ms(self) -> float:
        return 1000 * self.seconds / max(1, self.total)

    def percentile_ms(self, share: float) -> float:
        """Return the duration that this share of all durations does not exceed, or 0 if there are none."""
        return _at_share(self._estimates_ms(), list(self.counts), share)

    def typical_ms(self) -> float:
        """Return the median of the time spent: longer durations add up to as much as shorter ones.

        Unlike the plain median, it shows stalls, and unlike the 99th percentile, it ignores those that cost little.
        """
        values = self._estimates_ms()
        return _at_share(values, [a * b for a, b in zip(values, self.counts, strict=True)], 0.5)

    def count_from(self, least_ms: float) -> int:
        """Return the number of durations of at least ``least_ms``."""
        pairs = zip(self._estimates_ms(), self.counts, strict=True)
        return sum(count for value, count in pairs if value >= least_ms)

    def _estimates_ms(self) -> list[float]:
        """Return a duration for each bucket: its middle, moved within the bucket so as to match the known sum."""
        if not self.counts:
            return []
        edges = list(zip((0.0, *self.bounds), (*self.bounds, float("inf")), strict=True))
        middles = [(low + min(high, 2 * self.bounds[-1])) / 2 for low, high in edges]
        scale = self.seconds / (sum(a * b for a, b in zip(middles, self.counts, strict=True)) or 1)
        return [
            1000 * min(high, max(low, scale * middle))
            for (low, high), middle in zip(edges, middles, strict=True)
        ]


def _at_share(values: list[float], weights: list[float], share: float) -> float:
    sums = list(accumulate(weights))
    return values[bisect_left(sums, share * sums[-1])] if sums and sums[-1] else 0.0
