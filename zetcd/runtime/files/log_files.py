"""The file operations of the log's background work, which the simulator replaces with operations in memory."""

from __future__ import annotations

from pathlib import Path
from threading import Event
from typing import Protocol

from zetcd.runtime.files import spare_segment
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.gradual_removal import GradualFileSystem


class LogFiles(FileSystem, Protocol):
    """A file system that also has the operations of `GradualFileSystem` and `spare_segment`."""

    def size_of(self, path: str) -> int | None:
        """Return the size of a file, or None if it does not exist."""

    def discard(self, path: str) -> None:
        """Remove a file if it exists, and free its space at once."""

    def wake_at(self) -> float: ...
    def advance(self, now: float, pause_seconds: float) -> None: ...
    def overwrites_in_place(self, directory: str) -> bool: ...
    def create_spare(self, path: str, size: int, rate: float, stop: Event, /) -> int | None: ...
    def create_reserve(self, path: str, size: int, stop: Event) -> bool: ...
    def measure_latency(self, path: str, stop: Event) -> float: ...
    def free_blocks(self, path: str, start: int, end: int) -> None: ...


class OSLogFiles(GradualFileSystem):
    """The `LogFiles` implementation that uses real system calls."""

    overwrites_in_place = staticmethod(spare_segment.overwrites_in_place)
    create_spare = staticmethod(spare_segment.create_spare)
    create_reserve = staticmethod(spare_segment.create_reserve)
    measure_latency = staticmethod(spare_segment.measure_latency)
    free_blocks = staticmethod(spare_segment.free_blocks)

    def size_of(self, path: str) -> int | None:
        try:
            return Path(path).stat().st_size
        except (FileNotFoundError, NotADirectoryError):
            return None

    def discard(self, path: str) -> None:
        Path(path).unlink(missing_ok=True)
