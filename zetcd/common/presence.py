"""Tells whether a file is there, or raises `OSError` if that cannot be told.

Since Python 3.14, `Path.exists` and its kin hide every error, so unreadable data passes for missing data. Use these
functions wherever a missing file would lead to founding a member, or to overwriting or deleting something.
"""

from __future__ import annotations

import stat
from pathlib import Path


def _mode(path: Path) -> int | None:
    try:
        return path.stat().st_mode
    except FileNotFoundError, NotADirectoryError:
        return None


def exists(path: Path) -> bool:
    """Return whether ``path`` leads to a file of any kind."""
    return _mode(path) is not None


def is_dir(path: Path) -> bool:
    """Return whether ``path`` leads to a directory."""
    return stat.S_ISDIR(_mode(path) or 0)


def is_file(path: Path) -> bool:
    """Return whether ``path`` leads to a regular file."""
    return stat.S_ISREG(_mode(path) or 0)
