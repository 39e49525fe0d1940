"""The file operations of the log and its background work, which the simulator replaces with operations in memory."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from threading import Event
from typing import Final, Protocol

from zetcd.runtime.files import spare_segment
from zetcd.runtime.files.durable import FileSystem, OSFileSystem
from zetcd.runtime.files.gradual_removal import GradualFileSystem
from zetcd.runtime.processes.shortage import NO_DESCRIPTOR, log_shortage

#: The log and repairs wait up to ten seconds for a descriptor.
_OPEN_ATTEMPTS: Final = 200
_OPEN_PAUSE_SECONDS: Final = 0.05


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


class PatientFileSystem(OSFileSystem):
    """Waits for a descriptor as for a slow disk, because an error would stop the member. No sync is repeated."""

    def _with_descriptor[T](self, call: Callable[[], T]) -> T:
        for _ in range(_OPEN_ATTEMPTS):
            try:
                return call()
            except OSError as error:
                if error.errno not in NO_DESCRIPTOR:
                    raise
                log_shortage("opening a file", error)
            time.sleep(_OPEN_PAUSE_SECONDS)
        return call()


class OSLogFiles(PatientFileSystem, GradualFileSystem):
    """The `LogFiles` implementation that uses real system calls."""

    overwrites_in_place = staticmethod(spare_segment.overwrites_in_place)
    create_spare = staticmethod(spare_segment.create_spare)
    create_reserve = staticmethod(spare_segment.create_reserve)
    measure_latency = staticmethod(spare_segment.measure_latency)
    free_blocks = staticmethod(spare_segment.free_blocks)

    def size_of(self, path: str) -> int | None:
        try:
            return Path(path).stat().st_size
        except FileNotFoundError, NotADirectoryError:
            return None

    def discard(self, path: str) -> None:
        Path(path).unlink(missing_ok=True)
