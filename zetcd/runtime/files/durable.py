"""File and directory operations. The log accesses the operating system only through this module.

This module must never retry an operation. Every failure raises `OSError`, and the caller terminates the process. After
a failed fdatasync, Linux may mark the unwritten pages as clean, so a retry would report success even though data was
lost.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final, Protocol

from zetcd.common.presence import exists

#: The permissions for data directories and files. Only the owner has access.
DIRECTORY_MODE: Final = 0o700
FILE_MODE: Final = 0o600
#: Copies of the store must leave 1/20 of the disk free, so that the log and the store can grow.
_RESERVE_SHARE: Final = 20
#: The maximum amount of disk space to reserve for the log and the store.
_RESERVE_BYTES_MAX: Final = 64 * 1024 * 1024
#: How many zeros `OSFile.preallocate` writes at a time.
_ZEROS_BYTES: Final = 1024 * 1024
#: The most that `OSFile.prefetch` reads, which is a log segment of the default size.
_PREFETCH_BYTES_MAX: Final = 64 * 1024 * 1024

#: The sync_file_range system call, which the ``os`` module lacks.
SYNC_FILE_RANGE: Final = ctypes.CDLL(None, use_errno=True).sync_file_range
SYNC_FILE_RANGE.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
#: The SYNC_FILE_RANGE_WAIT_BEFORE flag.
_WAIT_FOR_WRITEBACK: Final = 1
#: The errors with which a sandbox refuses that system call.
_UNSUPPORTED: Final = (errno.ENOSYS, errno.EPERM, errno.EOPNOTSUPP)


class ReadFailed(OSError):
    """Raised when a read fails with EIO.

    Unlike a failed write, a failed read has no side effects and may succeed if it is retried later.
    """


class ReadableFile(Protocol):
    """A file that is open for reading."""

    def pread(self, size: int, offset: int) -> bytes:
        """Read ``size`` bytes at ``offset``. The result is shorter only if the end of the file is reached."""
        ...

    def size(self) -> int:
        """Return the size of the file in bytes."""
        ...

    def close(self) -> None:
        """Close the file. It must not be used afterward."""
        ...


class File(ReadableFile, Protocol):
    """An open file."""

    def pwrite(self, content: bytes, offset: int) -> None:
        """Write all of ``content`` at ``offset``. The data is not durable until `fdatasync` is called."""
        ...

    def fdatasync(self) -> None:
        """Make the file's contents and size durable."""
        ...

    def preallocate(self, size: int) -> None:
        """Allocate disk space for ``size`` bytes, extending the file with zeros if necessary."""
        ...

    def drop_cache(self, offset: int = 0, size: int = 0) -> None:
        """Try to evict a range from the page cache. A size of 0 means the rest of the file.

        This starts writeback of any dirty pages in the range, but does not wait for it to complete.
        """
        ...

    def wait_for_writeback(self, end: int) -> None:
        """Wait for the writeback that has been started before offset ``end``. This makes nothing durable.

        Raises:
            OSError: a write failed. Discard the file, because `fdatasync` will not report the failure again.
        """
        ...


class FileSystem(Protocol):
    """The interface for accessing files and directories by path."""

    def make_directory(self, path: str) -> None:
        """Create ``path`` and any missing parent directories with owner-only permissions."""
        ...

    def open(self, path: str, *, is_new: bool = False, is_read_only: bool = False) -> File:
        """Open an existing file. If ``is_new`` is set, create the file instead; it must not already exist."""
        ...

    def list_names(self, directory: str) -> list[str]:
        """Return the names in ``directory``, sorted."""
        ...

    def rename(self, old_path: str, new_path: str) -> None:
        """Rename a file. The change is not durable until `sync_directory` is called."""
        ...

    def unlink(self, path: str) -> None:
        """Remove a file. The change is not durable until `sync_directory` is called."""
        ...

    def sync_directory(self, path: str) -> None:
        """Make the directory entries in ``path`` durable."""
        ...

    def free_bytes(self, path: str) -> int:
        """Return the number of bytes available for copies on the disk that contains ``path``.

        The result is negative if some of the reserved space is already in use.
        """
        ...

    def lock(self, path: str) -> File:
        """Lock ``path`` exclusively, creating it if necessary. Closing the returned file releases the lock.

        Raises:
            BlockingIOError: another process holds the lock.
        """
        ...


def space_for_copies(disk: os.statvfs_result) -> int:
    """Return how much disk space is available for checkpoints, snapshots and defragmentation.

    Some space is reserved for the next log segment and for new store pages, because the member stops if it cannot
    allocate them.
    """
    if not disk.f_blocks:
        # The file system does not report its size.
        return sys.maxsize
    reserve = min(disk.f_blocks * disk.f_frsize // _RESERVE_SHARE, _RESERVE_BYTES_MAX)
    return disk.f_bavail * disk.f_frsize - reserve


class OSFile:
    """A file backed by an operating system file descriptor."""

    __slots__ = ("_descriptor", "_path")

    def __init__(self, descriptor: int, path: str = "") -> None:
        """Take ownership of ``descriptor``. ``path`` is used in error messages."""
        self._path = path
        self._descriptor = descriptor

    def _call[T](self, function: Callable[..., T], *arguments: object) -> T:
        """Make a system call on the descriptor, and add the file's path to its error."""
        try:
            return function(self._descriptor, *arguments)
        except OSError as error:
            if self._path:
                error.filename = self._path
            raise

    def pwrite(self, content: bytes, offset: int) -> None:
        written = self._call(os.pwrite, content, offset)
        if written != len(content):
            # A short write means that the disk is full or failing, so do not try to write the rest.
            reason = f"wrote only {written} of {len(content)} bytes"
            raise OSError(errno.ENOSPC, reason, self._path or None)

    def pread(self, size: int, offset: int) -> bytes:
        try:
            return self._read_fully(size, offset)
        except OSError as error:
            if error.errno == errno.EIO:
                raise ReadFailed(error.errno, error.strerror, self._path) from None
            raise

    def _read_fully(self, size: int, offset: int) -> bytes:
        content = self._call(os.pread, size, offset)
        if len(content) == size or not content:
            return content
        parts = [content]
        position = offset + len(content)
        while position < offset + size:
            content = self._call(os.pread, offset + size - position, position)
            if not content:
                break
            parts.append(content)
            position += len(content)
        return b"".join(parts)

    def fdatasync(self) -> None:
        self._call(os.fdatasync)

    def preallocate(self, size: int) -> None:
        try:
            self._call(os.posix_fallocate, 0, size)
        except OSError as error:
            if error.errno != errno.EOPNOTSUPP:
                raise
            # On a file system without fallocate, glibc writes zeros, but musl leaves that to the caller.
            for offset in range(self.size(), size, _ZEROS_BYTES):
                self.pwrite(bytes(min(_ZEROS_BYTES, size - offset)), offset)

    def drop_cache(self, offset: int = 0, size: int = 0) -> None:
        """Try to evict a range from the page cache. A size of 0 means the rest of the file.

        This starts writeback of any dirty pages in the range, but does not wait for it to complete.
        """
        os.posix_fadvise(self._descriptor, offset, size, os.POSIX_FADV_DONTNEED)

    def wait_for_writeback(self, end: int) -> None:
        has_failed = end > 0 and SYNC_FILE_RANGE(self._descriptor, 0, end, _WAIT_FOR_WRITEBACK)
        if has_failed and (number := ctypes.get_errno()) not in _UNSUPPORTED:
            raise OSError(number, os.strerror(number), self._path or None)

    def truncate(self, size: int) -> None:
        self._call(os.ftruncate, size)

    def written_end(self) -> int:
        """Return an offset after which the file has only holes and unwritten blocks, which read as zeros.

        Cached pages count as written, so call this before reading the file. If the file system cannot tell, the result
        is the file's size.
        """
        end, size = 0, self.size()
        try:
            while end < size:
                start = os.lseek(self._descriptor, end, os.SEEK_DATA)
                if (hole := os.lseek(self._descriptor, start, os.SEEK_HOLE)) <= end:
                    break
                end = hole
        except OSError as error:
            if error.errno == errno.ENXIO:
                return end
        return size

    def prefetch(self, end: int = _PREFETCH_BYTES_MAX) -> None:
        """Start reading the file up to ``end`` with concurrent requests, so that their latencies overlap."""
        # The kernel shortens each range to the device's request size, so a second pass asks for what was left out.
        for step in (1024 * 1024, 128 * 1024):
            for offset in range(0, min(self.size(), end, _PREFETCH_BYTES_MAX), step):
                os.posix_fadvise(self._descriptor, offset, step, os.POSIX_FADV_WILLNEED)

    def size(self) -> int:
        return self._call(os.fstat).st_size

    def close(self) -> None:
        os.close(self._descriptor)


class OSFileSystem:
    """The `FileSystem` implementation that uses real system calls."""

    def _with_descriptor[T](self, call: Callable[[], T]) -> T:
        """Make a call that needs a new descriptor, and has no effect without one."""
        return call()

    def make_directory(self, path: str) -> None:
        directory = Path(path)
        missing = [each for each in (directory, *directory.parents) if not exists(each)]
        for each in reversed(missing):
            # At a member's first start, several actors create the same directories.
            each.mkdir(mode=DIRECTORY_MODE, exist_ok=True)
            self.sync_directory(str(each.parent))

    def open(self, path: str, *, is_new: bool = False, is_read_only: bool = False) -> OSFile:
        flags = os.O_CLOEXEC | (os.O_RDONLY if is_read_only else os.O_RDWR)
        if is_new:
            flags |= os.O_CREAT | os.O_EXCL
        try:
            return OSFile(self._with_descriptor(lambda: os.open(path, flags, FILE_MODE)), path)
        except OSError as error:
            if error.errno == errno.EIO and not is_new:
                raise ReadFailed(error.errno, error.strerror, path) from None
            raise

    def list_names(self, directory: str) -> list[str]:
        return self._with_descriptor(lambda: sorted(e.name for e in Path(directory).iterdir()))

    def rename(self, old_path: str, new_path: str) -> None:
        Path(old_path).rename(new_path)

    def unlink(self, path: str) -> None:
        Path(path).unlink()

    def sync_directory(self, path: str) -> None:
        flags = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
        descriptor = self._with_descriptor(lambda: os.open(path, flags))
        try:
            os.fsync(descriptor)
        except OSError as error:
            error.filename = path
            raise
        finally:
            os.close(descriptor)

    def free_bytes(self, path: str) -> int:
        return space_for_copies(os.statvfs(path))

    def lock(self, path: str) -> OSFile:
        """Lock ``path`` exclusively, creating it if necessary. Closing the returned file releases the lock.

        Raises:
            BlockingIOError: another process holds the lock.
        """
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(descriptor)
            raise
        return OSFile(descriptor, path)
