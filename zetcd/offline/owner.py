"""Ensures that files created by root in a member's directories are owned by the user that the member runs as."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_ROOT = 0


@contextmanager
def as_owner_of(path: Path) -> Iterator[None]:
    """Temporarily switch to the user and group that own ``path``. Do nothing unless running as root.

    Args:
        path: a file created by the member itself. The member's directories are not suitable because they may have a
            different owner.

    Raises:
        OSError: the path does not exist.
    """
    if os.geteuid() != _ROOT:
        yield
        return
    found, group = path.stat(), os.getegid()
    os.setegid(found.st_gid)
    os.seteuid(found.st_uid)
    try:
        yield
    finally:
        os.seteuid(_ROOT)
        os.setegid(group)
