"""Creates files that never reach a disk, for snapshots and for secrets that a library accepts only as files."""

from __future__ import annotations

import ctypes
import errno
import os
from typing import Final

_LIBC: Final = ctypes.CDLL(None, use_errno=True)
_MFD_CLOEXEC: Final = 1


def create_memory_file(content: bytes) -> int:
    """Return the descriptor of a new in-memory file, which this process can open in ``/proc/self/fd``.

    Pythons that were built for an old C library, such as conda-forge's, lack ``memfd_create``, so this function calls
    the C library of the running system.
    """
    if not hasattr(_LIBC, "memfd_create"):
        raise OSError(errno.ENOSYS, "keeping keys in memory requires glibc 2.27 or musl 1.1.20")
    descriptor: int = _LIBC.memfd_create(b"zetcd", _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "memfd_create")
    with os.fdopen(descriptor, "wb", closefd=False) as file:
        file.write(content)
    return descriptor
