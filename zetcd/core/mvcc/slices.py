"""Splits operations on large numbers of keys into slices within a single transaction.

A large deletion must be atomic, so it cannot be split across transactions. Instead, every loop over keys reports its
work to a `Slicer`, which invokes a callback after each slice so that its owner can handle urgent requests. The timing
of these pauses never affects the result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.budget import response_bytes
from zetcd.core.mvcc.index_key import has_plain_bounds, scan_bounds
from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.reading import ReadContext
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.messages.kv import KeyValue

#: Amount of work to do between pauses, measured in keys. A slice takes a few tens of milliseconds.
SLICE_KEYS: Final = 8_192
#: Reading this many bytes counts as the same amount of work as processing one key.
BYTES_PER_KEY: Final = 16 * 1024
#: Number of index keys to read per batch. The batch size starts small because most ranges are short.
_FIRST_KEYS: Final = 16
STEP_KEYS_MAX: Final = 1_024
#: Number of values to read at a time. This amounts to 48 MiB if every value is at the request size limit.
_VALUE_BATCH_KEYS: Final = 32


class Slicer:
    """Tracks the work done by a long operation and pauses the operation at regular intervals."""

    __slots__ = ("_left", "_pause", "_slice_keys", "pauses")

    def __init__(
        self, pause: Callable[[], None] | None = None, slice_keys: int = SLICE_KEYS
    ) -> None:
        """Create a slicer that calls ``pause`` after each slice.

        The callback must not modify the store. If it raises an exception, the operation is aborted.
        """
        self._pause = pause
        self._slice_keys = slice_keys
        self._left = slice_keys
        #: Number of slices completed so far.
        self.pauses = 0

    def record_work(self, keys: int) -> None:
        """Record that ``keys`` keys were processed, and pause if the current slice is complete."""
        self._left -= keys
        if self._left <= 0:
            self._left = self._slice_keys
            self.pauses += 1
            if self._pause is not None:
                self._pause()


def live_slices(
    view: View, key: bytes, range_end: bytes, slicer: Slicer, revision: Revision | None = None
) -> Iterator[list[IndexHit]]:
    """Like `View.live`, but yield the keys in batches. The caller may delete keys that were already yielded."""
    if not range_end:
        entry = view.entry(key, revision)
        slicer.record_work(1)
        if entry is not None:
            yield [(key, entry)]
        return
    reading = ReadContext()
    reading.view = view
    reading.revision = revision
    scan, keys_max = KeyScan(reading, key, range_end), _FIRST_KEYS
    while not scan.is_done:
        reading.work = 0
        found = scan.take(keys_max)
        slicer.record_work(reading.work + len(found))
        if found:
            yield found
        keys_max = min(4 * keys_max, STEP_KEYS_MAX)


def count_live(
    view: View, key: bytes, range_end: bytes, slicer: Slicer, revision: Revision | None = None
) -> int:
    """Count live keys like `View.count`, but pause between slices."""
    total = 0
    if not range_end or not has_plain_bounds(key, range_end):
        for found in live_slices(view, key, range_end, slicer, revision):
            total += len(found)
        return total
    start, stop = scan_bounds(key, range_end)
    place: bytes | None = start
    while place is not None:
        counted, place = view.count_some(place, stop, revision, 4 * STEP_KEYS_MAX)
        total += counted
        slicer.record_work(_VALUE_BATCH_KEYS if place is None else STEP_KEYS_MAX)
    return total


def value_batches(
    view: View, found: list[IndexHit], slicer: Slicer
) -> Iterator[tuple[KeyValue, ...]]:
    """Yield the key-value pairs for ``found``, using small batches because the values may be large."""
    for low in range(0, len(found), _VALUE_BATCH_KEYS):
        kvs = view.kvs(found[low : low + _VALUE_BATCH_KEYS])
        slicer.record_work(len(kvs) + response_bytes(kvs) // BYTES_PER_KEY)
        yield kvs
