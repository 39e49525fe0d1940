"""Tells whether a file is there, or raises `OSError` if that cannot be told.

`Path.exists`, `Path.glob` and their kin hide every error, so unreadable data passes for missing data. Use these
functions instead. tests/tidy/test_presence.py lists the code that decides nothing about data, and may use the former.
"""

from __future__ import annotations

import stat
from fnmatch import fnmatchcase
from pathlib import Path


def _mode(path: Path, *, follows_links: bool = True) -> int | None:
    try:
        return path.stat(follow_symlinks=follows_links).st_mode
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


def lexists(path: Path) -> bool:
    """Return whether ``path`` is a file of any kind, or a symbolic link that leads nowhere."""
    return _mode(path, follows_links=False) is not None


def is_symlink(path: Path) -> bool:
    """Return whether ``path`` is a symbolic link."""
    return stat.S_ISLNK(_mode(path, follows_links=False) or 0)


def matching(directory: Path, pattern: str) -> list[Path]:
    """Return the sorted paths below ``directory`` that match a pattern of `Path.glob` without ``**``."""
    first, _, rest = pattern.partition("/")
    try:
        found = sorted(each for each in directory.iterdir() if fnmatchcase(each.name, first))
    except FileNotFoundError, NotADirectoryError:
        return []
    return [below for each in found for below in matching(each, rest)] if rest else found
