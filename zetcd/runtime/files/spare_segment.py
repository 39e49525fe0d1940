"""Fills the file for the log's next segment with zeros, and measures whether the disk is slow enough to need it.

The first write to an allocated block changes the file's metadata, so its sync waits for the file system's journal.
Overwriting zeros takes a single request. This module blocks on the disk, and runs in a thread of `log_background`.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from zetcd.runtime.files.durable import FILE_MODE

#: A disk is slow if a synced write takes at least this long.
SLOW_SECONDS: Final = 0.002
#: The limits of one write of zeros. Every write is a multiple of the minimum, except at the end of the file.
STEP_BYTES_MIN: Final = 128 * 1024
STEP_BYTES_MAX: Final = 8 * 1024 * 1024
#: The bandwidth that is assumed for the first write.
_INITIAL_BYTES_PER_SECOND: Final = 4 * 1024 * 1024
#: Filling is abandoned after this many consecutive writes that were not twice as fast as the log grows.
_LAGGING_STEPS_MAX: Final = 4
#: The latency is measured again after steps that do not fit it have taken this long in total.
_UNEXPECTED_SECONDS_MAX: Final = 0.5
#: A latency that differs by less than this factor counts as unchanged.
_LATENCY_TOLERANCE: Final = 1.5
#: The statfs(2) types of ext4, XFS and overlayfs. Copy-on-write file systems gain nothing from zeros.
_OVERWRITING_TYPES: Final = (0xEF53, 0x58465342, 0x794C7630)
#: The fallocate(2) flags FALLOC_FL_KEEP_SIZE and FALLOC_FL_PUNCH_HOLE.
_PUNCH_HOLE: Final = 0x01 | 0x02


class FillPacer:
    """Sizes the writes of zeros so that a sync of the log waits behind one for about one request's latency at most."""

    def __init__(self, latency: float, log_bytes_per_second: float) -> None:
        self._latency = latency
        self._log_bytes_per_second = log_bytes_per_second
        self._lagging_steps = 0
        self._unexpected_seconds = 0.0
        self.step_bytes = _step_near(latency * _INITIAL_BYTES_PER_SECOND)

    @property
    def is_bandwidth_low(self) -> bool:
        """Whether the zeros would take bandwidth that the log needs."""
        return self._lagging_steps >= _LAGGING_STEPS_MAX

    @property
    def needs_latency(self) -> bool:
        """Whether to call `record_latency`. The steps alone cannot tell a higher latency from a lower bandwidth."""
        return self._unexpected_seconds >= _UNEXPECTED_SECONDS_MAX

    def record_latency(self, latency: float) -> None:
        """Record a new measurement, and start over if the disk has changed."""
        self._unexpected_seconds = 0.0
        latency = max(latency, SLOW_SECONDS)
        if not 1 / _LATENCY_TOLERANCE < latency / self._latency < _LATENCY_TOLERANCE:
            self._latency = latency
            self._lagging_steps = 0
            self.step_bytes = _step_near(latency * _INITIAL_BYTES_PER_SECOND)

    def record_write(self, seconds: float) -> float:
        """Record the duration of one step, and return how long to leave the disk to the log."""
        size, transfer_seconds = self.step_bytes, max(0.0, seconds - self._latency)
        if transfer_seconds < self._latency / 4:
            self.step_bytes = _step_near(size * 2)
        elif transfer_seconds > self._latency:
            self.step_bytes = _step_near(size / 2)
        if not self._latency / 2 <= seconds <= 2 * self._latency:
            self._unexpected_seconds += seconds
        is_lagging = self.step_bytes <= size < 2 * self._log_bytes_per_second * seconds
        self._lagging_steps = self._lagging_steps + 1 if is_lagging else 0
        return min(transfer_seconds, 4 * self._latency)


def _step_near(size: float) -> int:
    return min(max(1, int(size // STEP_BYTES_MIN)) * STEP_BYTES_MIN, STEP_BYTES_MAX)


def overwrites_in_place(directory: str) -> bool:
    """Return whether the file system is known to overwrite a block without changing metadata."""
    status = (ctypes.c_long * 32)()
    has_failed = ctypes.CDLL(None).statfs(os.fsencode(directory), status)
    return not has_failed and status[0] in _OVERWRITING_TYPES


def free_blocks(path: str, start: int, end: int) -> None:
    """Try to free the whole pages in a range of zeros. The file keeps its size and contents."""
    start += -start % mmap.PAGESIZE
    with suppress(OSError), Path(path).open("r+b", buffering=0) as file:
        span = ctypes.c_long(start), ctypes.c_long(end - start)
        ctypes.CDLL(None).fallocate(file.fileno(), _PUNCH_HOLE, *span)


def create_spare(
    path: str, size: int, log_bytes_per_second: float, stop: threading.Event
) -> int | None:
    """Create a file of ``size`` bytes, and write zeros until it is full, bandwidth is short or ``stop`` is set.

    Return the number of bytes filled, or None if the disk is not slow. The caller must sync or remove the file.
    """
    with _open_direct(path, os.O_CREAT | os.O_EXCL) as descriptor:
        os.posix_fallocate(descriptor, 0, size)
        latency = measure_latency(path, stop)
        if latency < SLOW_SECONDS:
            return None
        return _fill(descriptor, size, FillPacer(latency, log_bytes_per_second), stop)


def create_reserve(path: str, size: int, stop: threading.Event) -> bool:
    """Create and sync a file of ``size`` zeros on a fast disk. Return False if ``stop`` left it incomplete."""
    with _open_direct(path, os.O_CREAT | os.O_EXCL) as descriptor:
        os.posix_fallocate(descriptor, 0, size)
        if _fill(descriptor, size, FillPacer(SLOW_SECONDS, 0), stop) < size:
            return False
        os.fdatasync(descriptor)
        return True


def measure_latency(path: str, stop: threading.Event) -> float:
    """Return the disk's latency, measured by overwriting the first page of a file of zeros."""
    with _open_direct(path) as descriptor:
        return _measure(descriptor, stop)


def _measure(descriptor: int, stop: threading.Event) -> float:
    latency = _latency(descriptor, stop, is_synced=False)
    # A disk with a write cache is slow only when the cache is flushed.
    return latency if latency >= SLOW_SECONDS else _latency(descriptor, stop, is_synced=True)


@contextmanager
def _open_direct(path: str, flags: int = 0) -> Iterator[int]:
    # Direct writes leave no dirty pages behind, and their duration is that of the disk.
    descriptor = os.open(path, os.O_WRONLY | os.O_DIRECT | flags, FILE_MODE)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _fill(descriptor: int, size: int, pace: FillPacer, stop: threading.Event) -> int:
    filled, pause = 0, 0.0
    while filled < size and not pace.is_bandwidth_low and not stop.wait(pause):
        began = time.monotonic()
        filled += _write_zeros(descriptor, min(pace.step_bytes, size - filled), filled)
        pause = pace.record_write(time.monotonic() - began)
        if filled < size and pace.needs_latency:
            pace.record_latency(_measure(descriptor, stop))
            pause = 0.0  # The measurement has left the disk to the log.
    return filled


def _latency(descriptor: int, stop: threading.Event, *, is_synced: bool) -> float:
    """Return the shortest time that writing a page takes in up to 16 attempts, or 0 if ``stop`` is already set."""
    times: list[float] = []
    for _ in range(16):
        # The first attempt also changes metadata, so it does not count toward the time limit.
        if stop.is_set() or sum(times[1:]) > 100 * SLOW_SECONDS:
            break
        began = time.monotonic()
        _write_zeros(descriptor, mmap.PAGESIZE, 0)
        if is_synced:
            os.fdatasync(descriptor)
        times.append(time.monotonic() - began)
    return min(times, default=0.0)


def _write_zeros(descriptor: int, size: int, offset: int) -> int:
    # A private mapping is aligned for direct I/O, and takes no memory as long as it is only read.
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE) as zeros:
        return os.pwrite(descriptor, zeros, offset)
