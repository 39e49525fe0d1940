"""Classifies LMDB errors and identifies those that are caused by a full disk.

- If a disk write failed, the member stops and reports the file name and the cause.
- If the store file is damaged, it is marked as untrusted and rebuilt from a checkpoint and the log.
- Any other error leaves the file intact, so a process can recover by reopening it.

This module never terminates the process. The caller decides how to handle each error.
"""

from __future__ import annotations

import errno
import os
from pathlib import Path
from typing import Final

import lmdb

from zetcd.errors import DiskFailed
from zetcd.runtime.files.disk_errors import describe_error

#: LMDB errors that do not indicate a damaged file. MDB_BAD_TXN is excluded, because LMDB returns it after finding a
#: damaged page while opening a cursor.
_NON_DAMAGE_ERRORS: Final = (
    lmdb.MapFullError,
    lmdb.MapResizedError,
    lmdb.ReadersFullError,
    lmdb.TlsFullError,
    lmdb.DbsFullError,
    lmdb.TxnFullError,
    lmdb.BadRslotError,
    lmdb.PanicError,
)

#: The value of LMDB's MDB_CORRUPTED error code.
_CORRUPTED: Final = -30796
#: Operating system errors that indicate a problem with this process rather than with the disk.
_PROCESS_ERRORS: Final = frozenset(
    {errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.EAGAIN, errno.EINVAL}
)


def damage(reason: str) -> lmdb.Error:
    """Return an exception for damage that LMDB itself does not detect.

    Raising the exception causes the member to rebuild its store.
    """
    error = lmdb.CorruptedError(reason)
    error.code = _CORRUPTED  # type: ignore[misc]  # LMDB sets it where it raises one
    return error


def is_damage(error: lmdb.Error) -> bool:
    """Return whether an LMDB error indicates a damaged file."""
    return error.code < 0 and not isinstance(error, _NON_DAMAGE_ERRORS)


def disk_failure(error: lmdb.Error, file: Path) -> DiskFailed | None:
    """Return a `DiskFailed` exception if the error was a failed disk write to ``file``, and None otherwise."""
    if error.code <= 0 or error.code in _PROCESS_ERRORS:
        return None
    number = (_test_write_errno(file) if error.code == errno.EIO else 0) or error.code
    cause = OSError(number, os.strerror(number), str(file))
    failure = DiskFailed(describe_error(cause))
    failure.__cause__ = cause
    return failure


def _test_write_errno(file: Path) -> int:
    """Attempt a test write at the end of ``file``. Return the errno, or 0 on success.

    LMDB reports any short write as EIO, so another write is needed to get the real error from the operating system.
    """
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CLOEXEC)
    except OSError as error:
        return error.errno or 0
    try:
        size = os.fstat(descriptor).st_size
        # This write is harmless, because LMDB ignores any data after its last page.
        os.pwrite(descriptor, bytes(os.sysconf("SC_PAGE_SIZE")), size)
        os.ftruncate(descriptor, size)
    except OSError as error:
        return error.errno or 0
    finally:
        os.close(descriptor)
    return 0
