"""Tells one mount of a file system from every other mount of the same boot.

Device, inode and the mount's number are the same again when a file system is unmounted and mounted once more.
What was written in between, and never synced, is lost all the same.
"""

from __future__ import annotations

import ctypes
import os
from pathlib import Path
from typing import Final

_LIBC: Final = ctypes.CDLL(None)
#: `statx`: the directory that relative paths begin in, the field asked for, bytes of the answer and its fields.
_AT_FDCWD: Final = -100
_STATX_MNT_ID_UNIQUE: Final = 0x4000
_STATX_BYTES: Final = 256
_STATX_MASK: Final = slice(0, 4)
_STATX_MNT_ID: Final = slice(144, 152)


def mount_of(path: Path) -> str:
    """Return what names the mount that ``path`` is in; a new text each time if the kernel cannot tell."""
    return _file_system(path) or _unique_mount(path) or f"unknown-{os.urandom(8).hex()}"


def _file_system(path: Path) -> str:
    """Return the kernel's object for the file system: ext4, XFS, F2FS and Btrfs make a new one for each mount.

    It stays the same when a container mounts the same volume again.
    """
    device = path.stat().st_dev
    link = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    if not link.exists():
        return ""
    found = sorted(Path("/sys/fs").glob(f"*/{link.resolve().name}"))
    return f"{found[0].parent.name}-{found[0].stat().st_ino}" if found else ""


def _unique_mount(path: Path) -> str:
    """Return the number that no other mount gets (Linux 6.8)."""
    answer = ctypes.create_string_buffer(_STATX_BYTES)
    name = os.fsencode(path)
    if not hasattr(_LIBC, "statx") or _LIBC.statx(_AT_FDCWD, name, 0, _STATX_MNT_ID_UNIQUE, answer):
        return ""
    mask = int.from_bytes(answer.raw[_STATX_MASK], "little")
    number = int.from_bytes(answer.raw[_STATX_MNT_ID], "little")
    return f"mount-{number}" if mask & _STATX_MNT_ID_UNIQUE else ""
