"""Scans the readable index entries under a prefix to produce one page of sizes or search results.

Invariants
    - Visitors receive full keys, and only keys that the caller is allowed to read. ``next`` consists of the last
      visited index key and entry, so it never refers to a key that the caller may not read.
    - A walk is not pinned to a revision, so compaction cannot interrupt it. Each key is seen in whatever state it has
      when the walk reaches it.
    - Keys are visited in index order. Keys that share their first 470 bytes are adjacent, but their relative order is
      unspecified.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from zetcd.core.auth.ranges import FROM_KEY, Ranges
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX, TO_END, scan_bounds
from zetcd.core.mvcc.reading import BYTES_PER_WORK
from zetcd.core.mvcc.record import key_of
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.core.mvcc.view import IndexHit
from zetcd.core.watch.interval import prefix_end
from zetcd.gateway.reads.pages import Readable
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices

#: Work budget per step, in the units defined by `zetcd.core.mvcc.reading`.
STEP_WORK: Final = 200
#: Work budget for an entire page.
PAGE_WORK: Final = 50_000
#: The cost reported for each step. This is half the budget of an event loop iteration, so writes never wait for more
#: than two steps.
_STEP_COST: Final = 2_000
_BATCH_ENTRIES: Final = 200
_SEEK_WORK: Final = 4
#: Number of ranges to sample when estimating how many keys remain.
_ESTIMATED_RANGES: Final = 8
#: Number of keys to sample at the edges of each range.
_ESTIMATED_KEYS: Final = 2_048

#: A callback that processes a batch of (key, index entry) pairs. The second argument is true if the batch starts with
#: the key on which the previous batch ended. The callback returns the number of entries it accepted and the amount of
#: work it did. Accepting no entries ends the page.
type Visitor = Callable[[list[IndexHit], bool], tuple[int, int]]


class IndexScan:
    """Scans the index to produce a single page."""

    def __init__(
        self, context: ReadIteration, prefix: bytes, start: bytes, meter: Meter, readable: Readable
    ) -> None:
        """Start the scan after ``start``, which is the previous page's ``next`` value."""
        self._context = context
        self._meter = meter
        self._prefix = prefix
        self._allowed = Ranges((low, high or FROM_KEY) for low, high in readable)
        #: The walk's current position: the last index key and entry that were visited or skipped.
        self._position = start[:-ENTRY_BYTES]
        self._entry = start[-ENTRY_BYTES:]
        spans = _index_spans(prefix, readable)
        self._spans = deque(each for each in spans if each[1] is None or self._position < each[1])
        self._visited = b""
        self._batch_size = _BATCH_ENTRIES
        self._work = 0
        #: Where the next page starts, or empty if this is the last page.
        self.next = b""

    def steps(self, visit: Visitor, *, has_history: bool) -> Slices:
        """Visit the newest index entry for each key. If ``has_history`` is set, visit all entries, newest first."""
        step_end = STEP_WORK
        while self._spans and not self.next:
            if self._work >= step_end:
                yield Slice(_STEP_COST)
                step_end = self._work + STEP_WORK
            self._work += _SEEK_WORK
            if entries := self._next_batch(has_history=has_history):
                self._advance(entries, visit)
            else:
                self._spans.popleft()

    def keys_left(self) -> int:
        """Estimate the number of live keys that remain after this page."""
        total = 0
        for low, high in list(self._spans)[:_ESTIMATED_RANGES]:
            # Skip ranges with long boundary keys, because their counts could include keys that the caller may not read.
            if max(len(low), len(high or b"")) < PLAIN_BYTES_MAX:
                first = max(low, self._position + b"\0")
                total += self._context.view.count_some(first, high, None, _ESTIMATED_KEYS)[0]
        return total

    def _next_batch(self, *, has_history: bool) -> list[IndexHit]:
        index = self._context.view.index
        low, high = self._spans[0]
        if not has_history:
            return index.first_items(max(low, self._position + b"\0"), high, self._batch_size)
        return index.pairs_from(
            max((low, b""), (self._position, self._entry + b"\0")), high, self._batch_size
        )

    def _advance(self, entries: list[IndexHit], visit: Visitor) -> None:
        """Visit or skip the entries at the start of a batch, or stop before them if the page is complete."""
        found = self._readable(entries)
        taken = 1
        if found:
            meter = self._meter
            if meter.budget.keys:
                found = found[: meter.budget.keys - meter.keys]
            taken = work = 0
            if found and not (self._visited and self._work >= PAGE_WORK):
                taken, work = visit(found, entries[0][0] == self._position)
            if not taken:
                self.next = self._visited
                return
            meter.charge_keys(taken)
            self._work += work
            self._visited = b"".join(entries[taken - 1])
        self._position, self._entry = entries[taken - 1]
        self._batch_size = min(_BATCH_ENTRIES, 2 * taken)

    def _readable(self, entries: list[IndexHit]) -> list[IndexHit]:
        """Return the entries that precede the first long key.

        If the first entry has a long key, return only that entry with its full key, provided that the caller may
        read it.
        """
        lengths = [len(place) for place, _ in entries]
        if max(lengths) < PLAIN_BYTES_MAX:
            return entries
        if lengths[0] < PLAIN_BYTES_MAX:
            return entries[: [each >= PLAIN_BYTES_MAX for each in lengths].index(True)]
        entry = entries[0][1]
        record = self._context.view.record(entries[0][0], entry)
        self._work += len(record) // BYTES_PER_WORK
        key = key_of(record)
        return [(key, entry)] if key.startswith(self._prefix) and self._allowed.covers(key) else []


def _index_spans(prefix: bytes, readable: Readable) -> Readable:
    """Return the index ranges that contain the readable keys under ``prefix``."""
    end = prefix_end(prefix)
    spans: Readable = []
    for low, high in readable:
        first = max(low, prefix)
        ends = [each for each in (high, end) if each is not None and each != TO_END]
        if not ends or first < min(ends):
            spans.append(scan_bounds(first, min(ends, default=TO_END)))
    return spans
