"""Frees the disk blocks of deleted files gradually.

When the last descriptor for a deleted file is closed, the file system frees all of its blocks at once. This delays the
log's fdatasync, for example by 30 ms for a 64 MiB file on ext4 with ``discard``. To avoid the delay, the file is
unlinked immediately but kept open, and is then truncated in small steps. If the process exits, the kernel frees the
remaining blocks.

A file must never be truncated if it is still accessible through another link or descriptor, or if it could reappear
after a power failure.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
from collections import deque
from pathlib import Path
from typing import Final

from zetcd.runtime.files.durable import OSFileSystem, space_for_copies

STEP_BYTES: Final = 1024 * 1024
_PAUSE_SECONDS: Final = 0.02
#: The maximum number of files that can be queued for truncation. Any additional files are freed immediately.
FILES_MAX: Final = 16
#: A file is freed immediately if the available disk space is less than this value plus the file's size.
_FREE_BYTES_MIN: Final = 1024 * 1024 * 1024


class GradualFileSystem(OSFileSystem):
    """A file system that frees the space used by deleted files gradually.

    The caller must invoke `advance` once per event loop iteration.
    """

    def __init__(self, free_bytes_min: int = _FREE_BYTES_MIN) -> None:
        self._free_bytes_min = free_bytes_min
        self._descriptors: deque[int] = deque()
        self._next_step = 0.0

    def unlink(self, path: str) -> None:
        """Remove a file. If the file is large, its blocks are freed later."""
        try:
            descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
        except OSError:
            super().unlink(path)
            return
        with contextlib.ExitStack() as at_once:
            at_once.callback(os.close, descriptor)
            super().unlink(path)
            has_place = len(self._descriptors) < FILES_MAX
            if has_place and self._next_size(descriptor) and _is_last_user(descriptor):
                # Sync the directory first. Otherwise, the truncated file could reappear after a power failure.
                self.sync_directory(str(Path(path).parent))
                self._descriptors.append(descriptor)
                at_once.pop_all()

    def advance(self, now: float, pause_seconds: float = 0.0) -> None:
        """Truncate the oldest file by one step, if a step is due.

        The next step is scheduled at least ``pause_seconds`` later.
        """
        if now < self.wake_at():
            return
        self._next_step = now + max(_PAUSE_SECONDS, pause_seconds)
        descriptor = self._descriptors[0]
        with contextlib.suppress(OSError):
            # Check again, because a reader's open(2) may have been in progress when the file was unlinked.
            if (size := self._next_size(descriptor)) and _is_last_user(descriptor):
                os.ftruncate(descriptor, size)
                return
        os.close(self._descriptors.popleft())

    def wake_at(self) -> float:
        """Return the time at which `advance` is next due, or infinity if no file is being removed."""
        return self._next_step if self._descriptors else float("inf")

    def _next_size(self, descriptor: int) -> int:
        """Return the size to truncate a file to in the next step."""
        try:
            size = os.fstat(descriptor).st_size
        except FileNotFoundError:
            # A bind mount from Windows finds an open file only under the name with which it was opened.
            return 0
        has_capacity = space_for_copies(os.fstatvfs(descriptor)) >= self._free_bytes_min + size
        return max(0, size - STEP_BYTES) if has_capacity else 0


def _is_last_user(descriptor: int) -> bool:
    """Return whether a file is unlinked and not open elsewhere. The check uses a write lease; see fcntl(2)."""
    try:
        # The kernel sends a signal when a lease is broken, and the default signal would kill the process.
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except OSError:
        return False
    return os.fstat(descriptor).st_nlink == 0
