"""Finds the ranges that contain a key without scanning every range.

`IntervalList` sorts the ranges by start key and stores them in blocks, each of which tracks its largest end key. A
lookup scans only the blocks that start at or before the key and end after it. Finding those blocks takes n / 128 cheap
comparisons, so no balanced tree is needed. Almost all watches are on prefixes, which `watcher_group` indexes
separately.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from typing import Final

#: Maximum number of ranges per block. The list is tuned for 10,000 ranges, and this is roughly the square root of that
#: number.
BLOCK_MAX: Final = 128


def prefix_end(prefix: bytes) -> bytes:
    r"""Return the range end that covers all keys starting with ``prefix``, or b"\0" if there is no upper bound.

    >>> prefix_end(b"ab"), prefix_end(b"a\xff"), prefix_end(b"\xff")
    (b'ac', b'b', b'\x00')
    """
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes((stripped[-1] + 1,)) if stripped else b"\0"


class _Block[T]:
    """A block of consecutive ranges. ``entries`` is sorted, and ``end_max`` is the largest end key in it."""

    __slots__ = ("end_max", "entries")

    def __init__(self, entries: list[tuple[bytes, bytes, T]]) -> None:
        self.entries = entries
        self.end_max = max(entry[1] for entry in entries)


class IntervalList[T]:
    """A map from distinct, non-empty ranges [start, end) to values.

    Invariants
        - The blocks are in sorted order, and each contains at least one and at most `BLOCK_MAX` ranges.
        - ``_starts[i]`` is the start key of the first range in block i.
    """

    __slots__ = ("_blocks", "_starts")

    def __init__(self) -> None:
        self._blocks: list[_Block[T]] = []
        self._starts: list[bytes] = []

    def __len__(self) -> int:
        return sum(len(block.entries) for block in self._blocks)

    def add(self, start: bytes, end: bytes, value: T) -> None:
        """Add the range [start, end), which must not already be present."""
        assert start < end
        if not self._blocks:
            self._blocks.append(_Block([(start, end, value)]))
            self._starts.append(start)
            return
        at = self._block_for(start, end)
        block = self._blocks[at]
        insort(block.entries, (start, end, value), key=_order)
        block.end_max = max(block.end_max, end)
        self._starts[at] = block.entries[0][0]
        if len(block.entries) > BLOCK_MAX:
            self._split(at)

    def remove(self, start: bytes, end: bytes) -> None:
        """Remove the range [start, end), which must be present."""
        at = self._block_for(start, end)
        entries = self._blocks[at].entries
        position = bisect_right(entries, (start, end), key=_order) - 1
        assert entries[position][:2] == (start, end)
        del entries[position]
        if entries:
            self._blocks[at] = _Block(entries)
            self._starts[at] = entries[0][0]
        else:
            del self._blocks[at]
            del self._starts[at]

    def containing(self, key: bytes) -> list[T]:
        """Return the values of all ranges that contain ``key``, ordered by start, then end."""
        found: list[T] = []
        for block in self._blocks[: bisect_right(self._starts, key)]:
            if block.end_max > key:
                found += [value for start, end, value in block.entries if start <= key < end]
        return found

    def check(self) -> None:
        """Assert the invariants."""
        flat = [_order(entry) for block in self._blocks for entry in block.entries]
        assert flat == sorted(set(flat))
        assert self._starts == [block.entries[0][0] for block in self._blocks]
        for block in self._blocks:
            assert len(block.entries) <= BLOCK_MAX
            assert block.end_max == max(end for _, end, _ in block.entries)

    def _block_for(self, start: bytes, end: bytes) -> int:
        """Return the index of the block in which [start, end) belongs."""
        at = max(0, bisect_right(self._starts, start) - 1)
        # Several blocks can have the same start key, so compare the end keys as well.
        while at > 0 and _order(self._blocks[at].entries[0]) > (start, end):
            at -= 1
        return at

    def _split(self, at: int) -> None:
        entries = self._blocks[at].entries
        middle = len(entries) // 2
        halves = [_Block(entries[:middle]), _Block(entries[middle:])]
        self._blocks[at : at + 1] = halves
        self._starts[at : at + 1] = [half.entries[0][0] for half in halves]


def _order[T](entry: tuple[bytes, bytes, T]) -> tuple[bytes, bytes]:
    return entry[0], entry[1]
