"""Reads process status fields, and changes how the current process appears in the process list.

Linux only.
"""

from __future__ import annotations

import contextlib
import ctypes
from pathlib import Path
from typing import Final

#: The positions of arg_start and arg_end in the list returned by `stat_fields`.
_ARGUMENT_FIELDS: Final = slice(45, 47)


def stat_fields(pid: int | str = "self") -> list[bytes]:
    """Return the fields of ``/proc/<pid>/stat`` that follow the parenthesized command name."""
    return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()


def show_command_line(text: str) -> None:
    """Replace the command line shown in the process list with ``text``.

    The text is truncated to the length of the original command line. Errors are ignored.

    This function overwrites the memory that the kernel exposes as ``/proc/<pid>/cmdline``. ``sys.argv`` is a copy and
    is not affected.
    """
    with contextlib.suppress(OSError, ValueError):
        start, end = map(int, stat_fields()[_ARGUMENT_FIELDS])
        if 0 < start < end:
            size = end - start
            ctypes.memmove(start, text.encode()[: size - 1].ljust(size, b"\0"), size)
