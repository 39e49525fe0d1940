"""An in-memory file that discards its content before the kernel has to kill a process for memory."""

from __future__ import annotations

import errno
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from zetcd.common.threads import NoThread, start_thread
from zetcd.runtime.files.durable import OSFile
from zetcd.runtime.files.memory_file import create_memory_file

_CHECK_SECONDS: Final = 0.05
_REASON: Final = "memory ran out before the file could move to the disk"


class ExpendableFile:
    """A file that a thread empties when ``must_discard`` returns true, even if its owner is waiting for a disk."""

    def __init__(self, must_discard: Callable[[], bool]) -> None:
        self._file = OSFile(create_memory_file(b""))
        self._lock = threading.Lock()
        self._closed = threading.Event()
        #: The error that every access raises once the content has been discarded.
        self.failure: OSError | None = None
        try:
            start_thread(lambda: self._watch(must_discard))
        except NoThread:
            self._file.close()
            raise

    def _watch(self, must_discard: Callable[[], bool]) -> None:
        while not self._closed.wait(_CHECK_SECONDS):
            with self._lock:
                if not self._closed.is_set() and self._file.size() and must_discard():
                    self.failure = OSError(errno.ENOMEM, _REASON)
                    self._file.truncate(0)

    @contextmanager
    def _intact(self) -> Iterator[OSFile]:
        with self._lock:
            if self.failure:
                raise self.failure
            yield self._file

    def pwrite(self, content: bytes, offset: int) -> None:
        with self._intact() as file:
            file.pwrite(content, offset)

    def pread(self, size: int, offset: int) -> bytes:
        with self._intact() as file:
            return file.pread(size, offset)

    def truncate(self, size: int) -> None:
        with self._intact() as file:
            file.truncate(size)

    def close(self) -> None:
        with self._lock:
            self._closed.set()
            self._file.close()
