"""Reads the interpreter and its libraries into memory before they are needed.

The kernel reads machine code from disk when it first runs. If that disk is stalled, the first request of a new kind
blocks its whole process. The supervisor maps the same files as the actors, so it loads every page on their behalf.
Mapped pages stay in the page cache unless memory runs short. They are not locked, because they exceed the usual limit
on locked memory.
"""

from __future__ import annotations

import ctypes
import mmap
from pathlib import Path
from typing import Final

#: Reads pages and maps them. Kernels before 5.14 reject this advice.
_MADV_POPULATE_READ: Final = 22
#: The kernel limits each read-ahead request to the device's window, which is this large by default.
_READ_AHEAD_BYTES: Final = 128 * 1024
_LIBC: Final = ctypes.CDLL(None)


def load_mapped_code() -> None:
    """Load every page of this process's programs and libraries, as far as the kernel allows. This may block."""
    for start, end in _code_ranges():
        if not _advise(start, end, _MADV_POPULATE_READ):
            for each in range(start, end, _READ_AHEAD_BYTES):
                _advise(each, min(each + _READ_AHEAD_BYTES, end), mmap.MADV_WILLNEED)


def _code_ranges() -> list[tuple[int, int]]:
    """Return the readable address ranges of all files that contain code, including their constants."""
    lines = (each.split() for each in Path("/proc/self/maps").read_bytes().splitlines())
    mapped = [
        (span, mode, (device, inode)) for span, mode, _, device, inode, *_ in lines if int(inode)
    ]
    programs = {file for _, mode, file in mapped if b"x" in mode}
    spans = (span.split(b"-") for span, mode, file in mapped if file in programs and b"r" in mode)
    return [(int(start, 16), int(end, 16)) for start, end in spans]


def _advise(start: int, end: int, advice: int) -> bool:
    return not _LIBC.madvise(ctypes.c_void_p(start), ctypes.c_size_t(end - start), advice)
