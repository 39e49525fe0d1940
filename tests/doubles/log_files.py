"""Implements `zetcd.runtime.files.log_files.LogFiles` on a `MemoryFileSystem`."""

from __future__ import annotations

import errno
import math
from contextlib import suppress
from threading import Event

from tests.doubles.files import MemoryFileSystem
from zetcd.runtime.files.spare_segment import SLOW_SECONDS


class MemoryLogFiles:
    """Fills a spare segment in two steps, and frees the space of a deleted file at once."""

    def __init__(self, disk: MemoryFileSystem) -> None:
        self._disk = disk
        #: The result of measuring the disk, in seconds.
        self.latency = 0.0

    def __getattr__(self, name: str) -> object:
        return getattr(self._disk, name)

    def size_of(self, path: str) -> int | None:
        with suppress(KeyError):
            return len(self._disk.content_of(path))
        return None

    def discard(self, path: str) -> None:
        with suppress(FileNotFoundError):
            self._disk.unlink(path)

    def wake_at(self) -> float:
        return math.inf

    def advance(self, now: float, pause_seconds: float) -> None:
        """Do nothing, because no space is left to free."""

    def overwrites_in_place(self, directory: str) -> bool:
        return True

    def create_spare(self, path: str, size: int, rate: float, stop: Event) -> int | None:
        self._allocate(path, size)
        is_slow = self.measure_latency(path, stop) >= SLOW_SECONDS
        return self._fill(path, size, stop) if is_slow else None

    def create_reserve(self, path: str, size: int, stop: Event) -> bool:
        self._allocate(path, size)
        if self._fill(path, size, stop) < size:
            return False
        self._disk.open(path).fdatasync()
        return True

    def measure_latency(self, path: str, stop: Event) -> float:
        return self.latency if self._fill(path, 1024, stop) else 0.0

    def free_blocks(self, path: str, start: int, end: int) -> None:
        with suppress(OSError):
            self._disk.open(path).pwrite(bytes(end - start), start)

    def _allocate(self, path: str, size: int) -> None:
        self._disk.open(path, is_new=True).preallocate(size)
        if not size:
            raise OSError(errno.EINVAL, "cannot allocate 0 bytes", path)

    def _fill(self, path: str, size: int, stop: Event) -> int:
        file, filled = self._disk.open(path), 0
        while filled < size and not stop.is_set():
            file.pwrite(bytes(size // 2), filled)
            filled += size // 2
        return filled
