"""Sorts any number of byte strings incrementally, using a limited amount of memory.

Records are sorted in runs of a few thousand and packed into pages. The runs are merged as the caller consumes the
output. Whenever the memory limit is exceeded, the last quarter of the records in sort order is dropped, to be collected
again by another pass over the source. If the caller requests only a few records, only that many are retained.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator
from heapq import merge
from itertools import islice
from typing import Final

import msgspec

from zetcd.core.mvcc.reading import BYTES_PER_WORK, ReadContext

#: Maximum number of records in a run. Sorting one run takes about a millisecond.
RUN_RECORDS: Final = 4_096
#: Maximum size of a sorted run, in bytes.
_RUN_BYTES: Final = 1024 * 1024
#: Page size in bytes. During the merge, one page per run is unpacked at a time.
_PAGE_BYTES: Final = 4_096
#: Python's memory overhead for a page.
_PAGE_COST_BYTES: Final = 160
#: Python's memory overhead for an unpacked record.
_RECORD_COST_BYTES: Final = 48
#: Number of pages to sample when choosing which records to drop at the memory limit.
_SAMPLE_PAGES: Final = 1_024

_INVERTED: Final = bytes(range(255, -1, -1))
_pack: Final = msgspec.msgpack.Encoder().encode
_unpack: Final = msgspec.msgpack.Decoder(list[bytes]).decode

#: A page of records, stored as the first record plus the remaining records in packed form.
type _Page = tuple[bytes, bytes]
#: A function that starts a new pass over the input. Every pass must yield the same records, in small batches and
#: without duplicates.
type Source = Callable[[], Iterator[list[bytes]]]


def inverted(field: bytes) -> bytes:
    """Encode a field so that it sorts in reverse order. The field must be fixed-size or `terminated`."""
    return field.translate(_INVERTED)


def terminated(text: bytes) -> bytes:
    """Escape and terminate ``text``, so that appending other fields does not change its sort order."""
    return text.replace(b"\0", b"\0\1") + b"\0\0"


def unterminated(field: bytes) -> bytes:
    """Decode a field that was encoded by `terminated`."""
    return field[:-2].replace(b"\0\1", b"\0")


class Sorter:
    """Reads records from a source and returns them in ascending order.

    Invariant: each pass retains every record it has seen that is greater than ``_floor`` and no greater than
    ``_ceiling``.
    """

    def __init__(
        self, source: Source, reading: ReadContext, bytes_max: int, limit: int = 0
    ) -> None:
        """Create a sorter that returns the first ``limit`` records, or all records if ``limit`` is 0.

        Memory usage is limited to ``bytes_max`` plus the size of one run.
        """
        self._source = source
        self._reading = reading
        self._bytes_max = bytes_max
        self._has_limit = limit > 0
        self._left = limit
        self._floor: bytes | None = None
        self._ceiling: bytes | None = None
        self._batches = source()
        self._merged: Iterator[bytes] | None = None
        self._unpacked: list[bytes] = []
        self._unpacked_bytes = 0
        self._runs: list[list[_Page]] = []
        self._runs_bytes = 0
        self._reported_bytes = 0
        self._longest = 1
        self.is_done = False

    def take(self, records_max: int) -> list[bytes]:
        """Advance the sort and return the next records, or an empty list if the input is still being read."""
        records: list[bytes] = []
        if self._merged is None:
            batch = next(self._batches, None)
            if batch is not None:
                self._add(batch)
            else:
                self._merge()
        if self._merged is not None:
            records = self._take_merged(self._merged, records_max)
        held = self._runs_bytes + self._unpacked_bytes
        self._reading.held_bytes += held - self._reported_bytes
        self._reported_bytes = held
        return records

    def _add(self, records: list[bytes]) -> None:
        floor, ceiling = self._floor, self._ceiling
        if floor is not None:
            records = [each for each in records if each > floor]
        if ceiling is not None:
            records = [each for each in records if each <= ceiling]
        if not records:
            return
        self._longest = max(self._longest, max(map(len, records)))  # noqa: PLW3301
        self._unpacked += records
        self._unpacked_bytes += _unpacked_size(records)
        if self._has_limit and len(self._unpacked) >= 2 * self._left:
            self._unpacked.sort()
            self._reading.work += len(self._unpacked) // 8
            del self._unpacked[self._left :]
            self._ceiling = self._unpacked[-1]
            self._unpacked_bytes = _unpacked_size(self._unpacked)
        if len(self._unpacked) >= RUN_RECORDS or self._unpacked_bytes >= _RUN_BYTES:
            self._pack_run()

    def _pack_run(self) -> None:
        records = sorted(self._unpacked)
        self._reading.work += len(records) // 4 + self._unpacked_bytes // BYTES_PER_WORK
        self._unpacked = []
        self._unpacked_bytes = 0
        step = max(1, _PAGE_BYTES // max(map(len, records)))
        starts = range(0, len(records), step)
        run = [(records[at], _pack(records[at + 1 : at + step])) for at in starts]
        self._runs.append(run)
        self._runs_bytes += _packed_size(run)
        if self._runs_bytes > self._bytes_max:
            self._drop_greatest()

    def _drop_greatest(self) -> None:
        """Free memory by dropping the last quarter of the pages in sort order. A later pass collects them again."""
        firsts = [page[0] for run in self._runs for page in run]
        sample = sorted(firsts[:: len(firsts) // _SAMPLE_PAGES + 1])
        ceiling = sample[(len(sample) - 1) * 3 // 4]
        self._ceiling = ceiling if self._ceiling is None else min(ceiling, self._ceiling)
        for run in self._runs:
            kept = bisect_right(run, ceiling, key=_first_of)
            self._runs_bytes -= _packed_size(run[kept:])
            del run[kept:]
        self._runs = [run for run in self._runs if run]
        self._reading.work += len(firsts) // 8

    def _merge(self) -> None:
        self._unpacked.sort()
        self._reading.work += len(self._runs) + len(self._unpacked) // 8
        runs = [_records_of(run) for run in self._runs]
        self._merged = iter(merge(self._unpacked, *runs)) if runs else iter(self._unpacked)

    def _take_merged(self, merged: Iterator[bytes], records_max: int) -> list[bytes]:
        wanted = min(records_max, max(1, _RUN_BYTES // self._longest))
        if self._has_limit:
            wanted = min(wanted, self._left)
        records = list(islice(merged, wanted))
        self._reading.work += 1 + len(records) + sum(map(len, records)) // BYTES_PER_WORK
        if self._ceiling is not None:
            del records[bisect_right(records, self._ceiling) :]
        self._left -= len(records)
        is_enough = self._has_limit and not self._left
        if is_enough or len(records) < wanted:
            self._end_pass(is_last=is_enough or self._ceiling is None)
        return records

    def _end_pass(self, *, is_last: bool) -> None:
        self._unpacked = []
        self._unpacked_bytes = 0
        self._runs = []
        self._runs_bytes = 0
        self._floor, self._ceiling = self._ceiling, None
        self.is_done = is_last
        if is_last:
            self._merged = iter(self._unpacked)
        else:
            self._merged = None
            self._batches = self._source()


def _first_of(page: _Page) -> bytes:
    return page[0]


def _unpacked_size(records: list[bytes]) -> int:
    return sum(map(len, records)) + _RECORD_COST_BYTES * len(records)


def _packed_size(pages: list[_Page]) -> int:
    return sum([len(first) + len(rest) + _PAGE_COST_BYTES for first, rest in pages])


def _records_of(run: list[_Page]) -> Iterator[bytes]:
    for first, rest in run:
        yield first
        yield from _unpack(rest)
