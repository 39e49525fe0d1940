"""Suggests fixes for files that cannot be opened. Used by both clients and members."""

from __future__ import annotations

import errno
import os
import sys
from typing import Final

_ADVICE: Final = {
    errno.ENOENT: "correct the path or create the file",
    errno.ENOTDIR: "correct the path",
    errno.EILSEQ: "save the file as UTF-8",
    errno.EISDIR: "specify a file rather than a directory",
}


def advice_for(
    error: OSError | ValueError, otherwise: str = "fix the file or specify a different one"
) -> str:
    """Return a suggested fix for the error, falling back to ``otherwise`` if there is no specific one."""
    number = error.errno if isinstance(error, OSError) else None
    if sys.platform != "win32" and number == errno.EACCES:
        return f"use chown or chmod so that user {os.geteuid()} can read the file and access its parent directories"
    return _ADVICE.get(number or 0, otherwise)
