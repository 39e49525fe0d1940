"""Maps ranges of index keys to items, and finds the items whose range contains a given key.

A lookup takes a single binary search, regardless of the number of items.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence

from zetcd.core.mvcc.index_key import TO_END, scan_bounds

#: A half-open range of index keys. If the end is None, the range has no upper bound.
type Span = tuple[bytes, bytes | None]


def prefix_span(prefix: bytes) -> Span:
    """Return the span that covers all keys with a prefix. The prefix must be short enough to be an index key."""
    head = prefix.rstrip(b"\xff")
    return prefix, head[:-1] + bytes([head[-1] + 1]) if head else None


def spans_of(ranges: Iterable[tuple[bytes, bytes | None]]) -> list[Span]:
    """Convert sorted key ranges to non-overlapping spans.

    If a range starts or ends at a long key, the span includes all long keys with the same prefix. See `scan_bounds`.
    """
    spans: list[Span] = []
    for key, end in ranges:
        start, stop = scan_bounds(key, end or TO_END)
        last_stop = spans[-1][1] if spans else None
        if last_stop is not None and start <= last_stop:
            start = spans.pop()[0]
        spans.append((start, stop))
    return spans


class SpanMap[Item]:
    """An immutable map from spans to items. Create a new map when the items change.

    >>> items = SpanMap([((b"a", b"c"), 1), ((b"b", None), 2)])
    >>> items.matching(b"b1")
    [1, 2]
    """

    __slots__ = ("_bounds", "_items")

    def __init__(self, items: Sequence[tuple[Span, Item]]) -> None:
        bounds = {b""}
        for (start, stop), _ in items:
            bounds.update((start, stop or b""))
        self._bounds = sorted(bounds)
        #: For each interval between two consecutive span boundaries, the items whose spans cover that interval.
        self._items: list[list[Item]] = [[] for _ in self._bounds]
        for (start, stop), item in items:
            last = len(bounds) if stop is None else bisect_left(self._bounds, stop)
            for position in range(bisect_left(self._bounds, start), last):
                self._items[position].append(item)

    def matching(self, place: bytes) -> list[Item]:
        """Return the items whose span contains the given index key, in their original order."""
        return self._items[bisect_right(self._bounds, place) - 1]
