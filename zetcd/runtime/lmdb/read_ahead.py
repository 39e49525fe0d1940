"""Enables kernel read-ahead on the store file only while a transaction is performing a scan.

With read-ahead enabled, a single-key lookup in an uncached store reads hundreds of pages for every page that it needs.
With read-ahead disabled, a scan blocks on the disk for every page. LMDB has just one setting for the entire map, so
this module toggles read-ahead with madvise.
"""

from __future__ import annotations

import ctypes
import mmap
import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

#: A transaction is treated as a scan once it has read this many rows or bytes.
_SCAN_ROWS_MIN: Final = 32
_SCAN_BYTES_MIN: Final = 64 * 1024

_madvise: Final = ctypes.CDLL(None).madvise
_madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
_mincore: Final = ctypes.CDLL(None).mincore
_mincore.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_void_p)


def has_call_filter() -> bool:
    """Return whether seccomp restricts this process. systemd's ``@system-service`` kills a caller of mincore."""
    return b"\nSeccomp:\t2" in Path("/proc/self/status").read_bytes()


class ReadAhead:
    """Controls read-ahead for this process's memory map of a file. Read-ahead is initially disabled."""

    def __init__(self, descriptor: int) -> None:
        """Find the memory map for ``descriptor``. If the file is not mapped, this object has no effect."""
        self.is_on = False
        self._descriptor = descriptor
        self._rows_count = self._bytes = 0
        self._maps: list[tuple[int, int]] = []
        with suppress(OSError):
            path = os.fsencode(Path(f"/proc/self/fd/{descriptor}").readlink())
            for line in Path("/proc/self/maps").read_bytes().splitlines():
                if line.endswith(b" " + path):
                    start, end = (int(each, 16) for each in line.split()[0].split(b"-"))
                    self._maps.append((start, end - start))

    def is_all_cached(self) -> bool:
        """Return whether every page of the file is known to be in memory. This takes milliseconds per gigabyte."""
        size = os.fstat(self._descriptor).st_size
        if not self._maps or size > self._maps[0][1] or has_call_filter():
            return False
        flags = ctypes.create_string_buffer(-(-size // mmap.PAGESIZE))
        failed: int = _mincore(self._maps[0][0], size, flags)
        return not failed and 0 not in flags.raw

    def reset(self) -> None:
        """Disable read-ahead at the start of a new transaction."""
        self._rows_count = self._bytes = 0
        if self.is_on:
            self._set_enabled(is_on=False)

    def begin_scan(self) -> None:
        """Turn read-ahead on."""
        if not self.is_on:
            self._set_enabled(is_on=True)

    def record_read(self, rows_count: int, size: int = 0) -> None:
        """Count the rows and bytes read, and enable read-ahead once either reaches the scan threshold."""
        self._rows_count += rows_count
        self._bytes += size
        if self._rows_count >= _SCAN_ROWS_MIN or self._bytes >= _SCAN_BYTES_MIN:
            self.begin_scan()

    def track(self, rows: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
        """Return an iterator over ``rows`` that counts the rows as they are read."""
        return rows if self.is_on else chain(self._count_rows(rows), rows)

    def _count_rows(self, rows: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
        for row in rows:
            self.record_read(1, len(row[1]))
            yield row
            if self.is_on:
                return

    def _set_enabled(self, *, is_on: bool) -> None:
        """Switch read-ahead on or off. A failure affects only performance."""
        self.is_on = is_on
        for start, size in self._maps:
            _madvise(start, size, mmap.MADV_NORMAL if is_on else mmap.MADV_RANDOM)
