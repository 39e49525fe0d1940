"""A compact, mergeable latency histogram with bounded relative error.

Values below 256 µs are recorded exactly. Larger values use 128 buckets per power of two, which limits the error to
0.8%. The bucket layout matches ``bench/peers/loadgen/histogram.go``.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Self

import msgspec

_EXACT_BITS = 8
_PER_DOUBLED = 1 << (_EXACT_BITS - 1)


def bucket_of(value: int) -> int:
    """Return the index of the bucket that contains ``value``."""
    shift = value.bit_length() - _EXACT_BITS
    return value if shift <= 0 else shift * _PER_DOUBLED + (value >> shift)


def bounds_of(bucket: int) -> tuple[int, int]:
    """Return the inclusive lower and upper bounds of a bucket."""
    shift = max(0, bucket // _PER_DOUBLED - 1)
    low = (bucket - shift * _PER_DOUBLED) << shift
    return low, low + (1 << shift) - 1


class Buckets(msgspec.Struct, frozen=True):
    """The serialized form of a histogram, as (bucket, count) pairs in ascending order."""

    counts: tuple[tuple[int, int], ...] = ()
    max: int = 0


class Histogram:
    """A histogram of durations in microseconds."""

    def __init__(self, buckets: Buckets = Buckets()) -> None:  # noqa: B008 - frozen
        self._counts = dict(buckets.counts)
        self.max = buckets.max

    @classmethod
    def merged(cls, parts: Iterable[Buckets]) -> Self:
        """Merge several histograms into a new one."""
        whole = cls()
        for part in parts:
            whole.add(part)
        return whole

    @property
    def count(self) -> int:
        """Return how many values were recorded."""
        return sum(self._counts.values())

    def record(self, microseconds: int) -> None:
        """Record a value. Negative values are recorded as 0."""
        value = max(0, microseconds)
        bucket = bucket_of(value)
        self._counts[bucket] = self._counts.get(bucket, 0) + 1
        self.max = max(self.max, value)

    def add(self, other: Buckets) -> None:
        """Add another histogram's counts to this one."""
        for bucket, count in other.counts:
            self._counts[bucket] = self._counts.get(bucket, 0) + count
        self.max = max(self.max, other.max)

    def buckets(self) -> Buckets:
        """Return the histogram in serializable form."""
        return Buckets(tuple(sorted(self._counts.items())), self.max)

    def percentile(self, share: float) -> int | None:
        """Return the value at quantile ``share``, or None if there are too few samples.

        A percentile is only reliable if at least ten samples lie above it. The median therefore requires 20 samples,
        the 99th percentile 1,000, and the 99.9th percentile 10,000.
        """
        count = self.count
        if count * (1 - share) < 10 - 1e-6:
            return None
        return self.value_at(share)

    def value_at(self, share: float) -> int:
        """Return the value at quantile ``share`` regardless of the sample count, or 0 if the histogram is empty."""
        rank, seen = max(1, -int(-self.count * share // 1)), 0
        for bucket, count in sorted(self._counts.items()):
            seen += count
            if seen >= rank:
                return min(bounds_of(bucket)[1], self.max)
        return 0

    def mean(self) -> float:
        """Estimate the mean from the bucket midpoints."""
        total = sum(sum(bounds_of(bucket)) / 2 * count for bucket, count in self._counts.items())
        return total / self.count if self._counts else 0.0
