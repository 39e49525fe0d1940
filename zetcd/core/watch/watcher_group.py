"""Indexes a set of watchers so that the ones matching a given key can be found quickly.

Watchers on the same range share a `Span`, so each batch is matched and encoded once per range rather than once per
watcher. Each kind of range has its own index:

    one key        a dictionary
    a prefix       a dictionary per length of prefix: one lookup for each length in use
    from a key     a sorted list: all that start at or before the key
    other ranges   an `IntervalList`

Non-matching ranges add no lookup cost, apart from one comparison per 128 ranges in the `IntervalList`.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator
from itertools import chain
from typing import Final

from zetcd.core.watch.interval import IntervalList, prefix_end
from zetcd.core.watch.watcher import FROM_KEY, KeyRange, Watcher

#: Prefixes longer than this are stored in the interval list, so matching an event takes at most this many prefix
#: lookups.
PREFIX_BYTES_MAX: Final = 128


class Span:
    """The watchers that share a key range. A span is never empty while it belongs to a group."""

    __slots__ = ("_watchers",)

    def __init__(self, first: Watcher) -> None:
        #: A lone watcher is stored directly instead of in a dict. Most ranges have only one watcher, so this reduces
        #: memory use by a third.
        self._watchers: Watcher | dict[Watcher, None] = first

    @property
    def watchers(self) -> Collection[Watcher]:
        """The watchers, in the order in which they were added."""
        watchers = self._watchers
        return watchers if isinstance(watchers, dict) else (watchers,)

    def add(self, watcher: Watcher) -> None:
        """Add a watcher, which must not already be in the span."""
        assert watcher not in self.watchers
        if not isinstance(self._watchers, dict):
            self._watchers = {self._watchers: None}
        self._watchers[watcher] = None

    def remove(self, watcher: Watcher) -> bool:
        """Remove a watcher from the span, and return whether any watchers remain. The watcher must be present."""
        assert watcher in self.watchers
        if not isinstance(self._watchers, dict):
            return False
        del self._watchers[watcher]
        return bool(self._watchers)


class WatcherGroup:
    """A set of watchers, indexed by key range. A watcher's range never changes while it is in the set."""

    __slots__ = (
        "_count",
        "_from_keys",
        "_intervals",
        "_keys",
        "_prefix_lengths",
        "_prefixes",
        "_ranges",
    )

    def __init__(self) -> None:
        self._count = 0
        #: The spans for single-key watches.
        self._keys: dict[bytes, Span] = {}
        #: The spans for range watches. Each is also stored in one of the lookup indexes below.
        self._ranges: dict[KeyRange, Span] = {}
        #: Prefix spans, keyed by prefix length and then by prefix. The inner dictionaries are never empty.
        self._prefixes: dict[int, dict[bytes, Span]] = {}
        #: The keys of ``_prefixes``, in ascending order.
        self._prefix_lengths: list[int] = []
        #: Ranges with no upper bound, sorted by start key.
        self._from_keys: tuple[list[bytes], list[Span]] = ([], [])
        self._intervals: IntervalList[Span] = IntervalList()

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Watcher]:
        for span in chain(self._keys.values(), self._ranges.values()):
            yield from span.watchers

    def __contains__(self, watcher: Watcher) -> bool:
        span = self._span_of(watcher.key_range)
        return span is not None and watcher in span.watchers

    def add(self, watcher: Watcher) -> None:
        """Add a watcher, which must not already be in the group."""
        span = self._span_of(watcher.key_range)
        if span is None:
            self._index(watcher.key_range, Span(watcher))
        else:
            span.add(watcher)
        self._count += 1

    def remove(self, watcher: Watcher) -> None:
        """Remove a watcher, which must be in the group."""
        key_range = watcher.key_range
        span = self._ranges[key_range] if key_range.end else self._keys[key_range.key]
        if not span.remove(watcher):
            self._unindex(key_range)
        self._count -= 1

    def _span_of(self, key_range: KeyRange) -> Span | None:
        return self._ranges.get(key_range) if key_range.end else self._keys.get(key_range.key)

    def matching(self, key: bytes) -> list[Span]:
        """Return the spans that contain ``key``, without duplicates. Their order depends only on the ranges."""
        found: list[Span] = []
        exact = self._keys.get(key)
        if exact is not None:
            found.append(exact)
        length_max = len(key)
        for length in self._prefix_lengths:
            if length > length_max:
                break
            span = self._prefixes[length].get(key[:length])
            if span is not None:
                found.append(span)
        starts, spans = self._from_keys
        if starts:
            found += spans[: bisect_right(starts, key)]
        found += self._intervals.containing(key)
        return found

    def check(self) -> None:
        """Assert the invariants."""
        self._intervals.check()
        assert self._prefix_lengths == sorted(self._prefixes)
        assert all(self._prefixes.values())
        assert self._from_keys[0] == sorted(self._from_keys[0])
        indexed_count = len(self._from_keys[0]) + len(self._intervals)
        assert indexed_count + sum(map(len, self._prefixes.values())) == len(self._ranges)
        assert all(span.watchers for span in chain(self._keys.values(), self._ranges.values()))
        assert sum(watcher in self for watcher in self) == self._count

    def _index(self, key_range: KeyRange, span: Span) -> None:
        key, end = key_range
        if end == b"":
            self._keys[key] = span
            return
        self._ranges[key_range] = span
        if end == FROM_KEY:
            starts, spans = self._from_keys
            at = bisect_left(starts, key)
            starts.insert(at, key)
            spans.insert(at, span)
        elif _is_prefix(key, end):
            if len(key) not in self._prefixes:
                self._prefixes[len(key)] = {}
                self._prefix_lengths = sorted(self._prefixes)
            self._prefixes[len(key)][key] = span
        else:
            self._intervals.add(key, end, span)

    def _unindex(self, key_range: KeyRange) -> None:
        key, end = key_range
        if end == b"":
            del self._keys[key]
            return
        del self._ranges[key_range]
        if end == FROM_KEY:
            starts, spans = self._from_keys
            at = bisect_left(starts, key)
            del starts[at]
            del spans[at]
        elif _is_prefix(key, end):
            spans_of_length = self._prefixes[len(key)]
            del spans_of_length[key]
            if not spans_of_length:
                del self._prefixes[len(key)]
                self._prefix_lengths = sorted(self._prefixes)
        else:
            self._intervals.remove(key, end)


def _is_prefix(key: bytes, end: bytes) -> bool:
    return len(key) <= PREFIX_BYTES_MAX and prefix_end(key) == end
