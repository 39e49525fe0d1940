"""Implements sets of key ranges, which are used to detect duplicate writes within a transaction."""

from __future__ import annotations

from bisect import bisect_right

from zetcd.core.mvcc.index_key import TO_END


class IntervalSet:
    """A union of ranges ``[start, end)``, kept sorted and disjoint.

    Invariants:
        - ``_starts`` is sorted in ascending order, and range i ends at or before the start of range i + 1.
        - A range whose end is None extends to the end of the key space. Only the last range can do so.
    """

    __slots__ = ("_ends", "_starts")

    def __init__(self) -> None:
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []

    @property
    def is_empty(self) -> bool:
        """Whether the set is empty."""
        return not self._starts

    def add(self, key: bytes, range_end: bytes) -> None:
        """Add the range specified by a request's ``key`` and ``range_end``.

        An empty ``range_end`` selects only ``key``. A single zero byte selects all keys greater than or equal to
        ``key``.
        """
        if not range_end:
            self._insert(key, key + b"\0")
        elif range_end == TO_END:
            self._insert(key, None)
        elif key < range_end:
            self._insert(key, range_end)

    def update(self, other: IntervalSet) -> None:
        """Add all ranges from ``other`` to this set."""
        for start, end in zip(other._starts, other._ends, strict=True):
            self._insert(start, end)

    def ranges(self) -> list[tuple[bytes, bytes]]:
        """Return the ranges in ascending order, as the (key, ``range_end``) pairs used in requests."""
        return [(start, end or TO_END) for start, end in zip(self._starts, self._ends, strict=True)]

    def covers(self, key: bytes) -> bool:
        """Return whether ``key`` lies in one of the ranges."""
        position = bisect_right(self._starts, key) - 1
        if position < 0:
            return False
        end = self._ends[position]
        return end is None or key < end

    def _insert(self, start: bytes, end: bytes | None) -> None:
        """Add a range, merging it with any overlapping or adjacent ranges."""
        low = bisect_right(self._starts, start)
        if low > 0:
            before = self._ends[low - 1]
            if before is None or before >= start:
                low -= 1
                start = self._starts[low]
        high = low
        while high < len(self._starts) and (end is None or self._starts[high] <= end):
            other = self._ends[high]
            if end is not None and (other is None or other > end):
                end = other
            high += 1
        self._starts[low:high] = [start]
        self._ends[low:high] = [end]
