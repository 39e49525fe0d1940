"""Computes a fingerprint that distinguishes an original file from any copy of it."""

from __future__ import annotations

import ctypes
import os
import struct
from pathlib import Path
from typing import Final

_LIBC: Final = ctypes.CDLL(None)
_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
#: The layout of the ``statx`` result: the mask of valid fields, and the creation time in seconds and nanoseconds.
_STATX: Final = struct.Struct("=I76xqI164x")


def file_fingerprint(path: Path) -> int:
    """Return a 64-bit value that distinguishes a file from its copies.

    Changing the file's owner, mode or timestamps does not affect the value.

    Inode numbers are reused, so the creation time is included if the file system records it.
    """
    inode, result = path.stat().st_ino, ctypes.create_string_buffer(_STATX.size)
    if hasattr(_LIBC, "statx"):
        _LIBC.statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, result)
    mask, seconds, nanoseconds = _STATX.unpack(result.raw)
    born: int = seconds * 10**9 + nanoseconds if mask & _STATX_BTIME else 0
    return (inode + born) % 2**64
