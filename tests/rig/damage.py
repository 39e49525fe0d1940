"""Damages files, and fills disks."""

from __future__ import annotations

import os
from pathlib import Path


def overwrite(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b", buffering=0) as file:
        file.seek(offset)
        file.write(content)


def flip_bit(path: Path, offset: int, bit: int = 0) -> None:
    """Flip a bit. A running member may have shortened the file, in which case the byte counts as zero."""
    with path.open("rb") as file:
        byte = os.pread(file.fileno(), 1, offset) or b"\0"
    overwrite(path, offset, bytes([byte[0] ^ 1 << bit]))


def fill_disk(filler: Path) -> None:
    """Add all free space to the file ``filler``."""
    size = 1 << 30
    with filler.open("ab") as file:
        while size >= 4096:
            try:
                os.posix_fallocate(file.fileno(), filler.stat().st_size, size)
            except OSError:
                size //= 2
