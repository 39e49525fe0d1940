"""A temporary file that stays in memory as far as there is room, and continues on disk."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import File
from zetcd.runtime.files.expendable_file import ExpendableFile
from zetcd.runtime.files.write_behind import QUEUED_BYTES_MAX, WriteBehind


class SpillFile:
    """A new file whose first `memory_bytes` are in memory. The other bytes have the same offsets in a file on disk.

    The memory has no name, so the kernel frees it if the process dies.
    """

    def __init__(
        self,
        files: CheckpointFiles,
        name: str,
        write_bytes_per_second: int,
        must_discard: Callable[[], bool],
    ) -> None:
        """The disk is not accessed until the first byte spills into the file ``name``.

        See `ExpendableFile` for ``must_discard``.
        """
        self._files = files
        self._path = files.path(name)
        self._write_bytes_per_second = write_bytes_per_second
        self._memory: ExpendableFile | None = None
        with suppress(OSError):
            self._memory = ExpendableFile(must_discard)
        self._disk: File | None = None
        self.memory_bytes = 0
        #: The size up to which the file may grow in memory. The owner can change it at any time.
        self.memory_bytes_max = 0
        #: Flushes the part on disk, if there is one.
        self.writes: WriteBehind | None = None

    @property
    def failure(self) -> OSError | None:
        """The error that reports the loss of the part in memory, or None while the file is intact."""
        return None if self._memory is None else self._memory.failure

    def pwrite(self, content: bytes, offset: int) -> None:
        end = offset + len(content)
        if self._memory is not None and self._disk is None and end <= self.memory_bytes_max:
            self.memory_bytes = max(self.memory_bytes, end)
        head = content[: max(0, self.memory_bytes - offset)]
        if head and self._memory is not None:
            self._memory.pwrite(head, offset)
        if end > self.memory_bytes:
            self._writable_disk().pwrite(content[len(head) :], offset + len(head))

    def pread(self, size: int, offset: int) -> bytes:
        head = b"" if self._memory is None else self._memory.pread(size, offset)
        if self._disk is None:
            return head
        return head + self._disk.pread(size - len(head), offset + len(head))

    def spill(self) -> None:
        """Move the last slice that is in memory to the disk, and wait until it has been written."""
        assert self._memory is not None, "nothing is in memory"
        size = min(QUEUED_BYTES_MAX, self.memory_bytes)
        disk, offset = self._writable_disk(), self.memory_bytes - size
        disk.pwrite(self._memory.pread(size, offset), offset)
        self._memory.truncate(offset)
        self.memory_bytes = offset
        disk.drop_cache(offset, size)
        disk.wait_for_writeback(offset + size)

    def _writable_disk(self) -> File:
        self._files.require_space()
        if self._disk is None:
            self._disk = self._files.filesystem.open(self._path, is_new=True)
            self.writes = WriteBehind(self._disk, self._write_bytes_per_second, 0.0)
            self.writes.submitted_bytes = self.memory_bytes
        return self._disk

    def close(self) -> None:
        """Free the memory, and remove the part on disk."""
        if self._memory is not None:
            self._memory.close()
        if self._disk is not None:
            self._disk.close()
            with suppress(FileNotFoundError):
                self._files.filesystem.unlink(self._path)
