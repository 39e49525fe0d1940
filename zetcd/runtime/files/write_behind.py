"""Flushes dirty pages from the store and from large temporary files at a steady rate.

By default, the kernel waits about 30 seconds and then writes hundreds of megabytes at once, which blocks the log's
fdatasync.
"""

from __future__ import annotations

import contextlib
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Final

from zetcd.runtime.files.durable import SYNC_FILE_RANGE, File

#: The minimum and maximum number of bytes to submit for writeback in one step.
STEP_BYTES_MIN: Final = 512 * 1024
STEP_BYTES_MAX: Final = 8 * STEP_BYTES_MIN
#: The interval between `Sweep` passes over the file.
SWEEP_SECONDS: Final = 4.0
#: The maximum number of steps in one pass.
SWEEP_STEPS: Final = 160
#: How much of a large file may be in the disk's queue, where the log's next sync has to wait behind it.
QUEUED_BYTES_MAX: Final = 2 * 1024 * 1024
#: How much more may be in transit on a disk with high latency. The log waits behind it only if the bandwidth drops.
TRANSIT_BYTES_MAX: Final = 16 * 1024 * 1024
#: The largest range that `WriteWindow` submits or waits for at a time.
_RANGE_BYTES_MAX: Final = QUEUED_BYTES_MAX // 2
#: The latency is measured each time that the writer has waited for this long, plus this many latencies.
_MEASURE_SECONDS: Final = 0.4
_MEASURE_LATENCIES: Final = 30
#: A measurement takes the fastest of this many writes, so that a stall is not mistaken for latency.
_PROBES_COUNT: Final = 2
#: The SYNC_FILE_RANGE_WRITE flag. It does not wait for the disk or hide errors from a later fsync.
_START_WRITING: Final = 2


class WriteWindow:
    """Submits the ranges of a large file for writeback, and waits while too many of them are outstanding.

    The bytes that the disk completes within one latency are in transit, and delay nobody. The window has room for
    those, and for `QUEUED_BYTES_MAX` more. It therefore grows until the disk's bandwidth is used.
    """

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        #: The end offset and size of each outstanding range.
        self._outstanding: deque[tuple[int, int]] = deque()
        #: The completion time and size of the most recent ranges.
        self._completed: deque[tuple[float, int]] = deque(maxlen=64)
        #: The duration and size of each range that was written alone during the current measurement.
        self._probes: list[tuple[float, int]] = []
        self._latency = 0.0
        self._probe_bytes = 0
        self._waited_seconds = 0.0

    def flush(self, file: File, offset: int, size: int) -> None:
        """Start writing the next ``size`` bytes of the file, as soon as the window has room for them."""
        count = -(-size // _RANGE_BYTES_MAX)
        for part in range(count):
            self._submit(file, offset + size * part // count, offset + size * (part + 1) // count)

    def _submit(self, file: File, start: int, end: int) -> None:
        is_probe = self._waited_seconds > _MEASURE_SECONDS + _MEASURE_LATENCIES * self._latency
        while self._outstanding and (is_probe or self._is_full()):
            self._await_oldest(file)
        file.drop_cache(start, end - start)
        self._outstanding.append((end, end - start))
        if is_probe:
            self._probes.append((self._await_oldest(file), end - start))
        if len(self._probes) == _PROBES_COUNT:
            self._latency, self._probe_bytes = min(self._probes)
            self._probes = []
            self._waited_seconds = 0.0

    def _is_full(self) -> bool:
        since = self._now() - self._latency
        # The measured latency includes the time to transfer the probe itself.
        transit = sum(size for at, size in self._completed if at > since) - self._probe_bytes
        queued = sum(size for _, size in self._outstanding) - min(
            max(0, transit), TRANSIT_BYTES_MAX
        )
        return queued > QUEUED_BYTES_MAX

    def _await_oldest(self, file: File) -> float:
        (end, size), began = self._outstanding.popleft(), self._now()
        file.wait_for_writeback(end)
        ended = self._now()
        self._completed.append((ended, size))
        self._waited_seconds += ended - began
        return ended - began


class WriteBehind:
    """Gradually submits a file for writeback as data is appended to it."""

    def __init__(self, file: File, bytes_per_second: int, now: float) -> None:
        self._file = file
        self._window = WriteWindow()
        self._bytes_per_second = bytes_per_second
        #: The number of bytes submitted for writeback so far.
        self.submitted_bytes = 0
        #: The time of the most recent writeback step.
        self._submitted_at = now

    def advance(self, now: float, *, is_urgent: bool = False) -> None:
        """Submit as many bytes for writeback as the rate limit allows. An urgent file does not wait for the disk."""
        allowed = int((now - self._submitted_at) * self._bytes_per_second)
        size = min(allowed, STEP_BYTES_MAX, self._file.size() - self.submitted_bytes)
        if size >= STEP_BYTES_MIN:
            if is_urgent:
                self._file.drop_cache(self.submitted_bytes, size)
            else:
                self._window.flush(self._file, self.submitted_bytes, size)
            self.submitted_bytes += size
            self._submitted_at = now


class Sweep:
    """Makes a pass over a random-access file every few seconds to start writeback of its dirty pages.

    This is only an optimization, so errors are ignored. The pages remain in the page cache.
    """

    def __init__(self, path: Path) -> None:
        """Sweep the file at ``path``, or any file that later replaces it."""
        self._path = path
        #: The byte range that remains to be processed in the current pass.
        self.offset = self._end = 0
        self._changed_ns = 0
        self._next_pass = self._next_step = 0.0

    def advance(self, now: float) -> None:
        """Perform the next writeback step if it is due. A new pass starts only if the file has changed."""
        with contextlib.suppress(OSError):
            if self.offset >= self._end and now >= self._next_pass:
                self._begin(now)
            if now >= self.wake_at():
                self._step(now)

    def wake_at(self) -> float:
        """Return the time at which the next step is due, or infinity between passes.

        No timer is needed to start a pass.
        """
        return self._next_step if self.offset < self._end else float("inf")

    def _begin(self, now: float) -> None:
        self._next_pass = now + SWEEP_SECONDS
        status = self._path.stat()
        if status.st_mtime_ns != self._changed_ns:
            self._changed_ns = status.st_mtime_ns
            self.offset = 0
            self._end = status.st_size

    def _step(self, now: float) -> None:
        start, size = self.offset, max(2 * STEP_BYTES_MIN, self._end // SWEEP_STEPS + 1)
        self.offset += size
        self._next_step = now + SWEEP_SECONDS / SWEEP_STEPS
        # Reopen the file each time. Keeping it open would prevent a replaced store from being freed gradually.
        with self._path.open("rb", buffering=0) as file:
            SYNC_FILE_RANGE(file.fileno(), start, size, _START_WRITING)
