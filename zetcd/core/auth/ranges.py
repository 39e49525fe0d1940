"""Merges the key ranges granted to a user and checks whether they cover a request."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

#: The ``range_end`` that selects the key and every key after it.
FROM_KEY: Final = b"\0"


class Ranges:
    """A union of key ranges, each specified as in a `RangeRequest`. A request may span adjacent ranges.

    Invariant: ``_starts`` is sorted, and range i ends before range i + 1 starts. Only the last range can be unbounded
    (its end is None).
    """

    __slots__ = ("_ends", "_starts")

    def __init__(self, granted: Iterable[tuple[bytes, bytes]]) -> None:
        """Merge (key, range_end) pairs, ignoring those that have an empty key or end before they begin."""
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []
        for key, range_end in sorted(granted):
            end = None if range_end == FROM_KEY else range_end or key + b"\0"
            if key and (end is None or key < end):
                self._add(key, end)

    def _add(self, key: bytes, end: bytes | None) -> None:
        """Add a range, which must not start before the previously added one."""
        last = self._ends[-1] if self._ends else b""
        if last is not None and key > last:
            self._starts.append(key)
            self._ends.append(end)
        elif last is not None and (end is None or end > last):
            self._ends[-1] = end

    def bounds(self) -> list[tuple[bytes, bytes | None]]:
        """Return the bounds of each range in ascending order. The end is None for an unbounded range."""
        return list(zip(self._starts, self._ends, strict=True))

    def covers(self, key: bytes, range_end: bytes = b"") -> bool:
        """Return whether the requested range is covered by the granted ranges.

        An empty range (one that ends before it begins) matches no keys, so only its start key is checked.
        """
        position = bisect_right(self._starts, key) - 1
        if position < 0:
            return False
        end = self._ends[position]
        if end is None:
            return True
        return key < end and range_end != FROM_KEY and range_end <= end
