"""Ensures that files created by root in a member's directories are owned by the user that the member runs as."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from zetcd.common.presence import exists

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


def outermost_new(*directories: Path) -> list[Path]:
    """Return the roots of the trees that filling ``directories`` will write, including any missing parents."""
    roots = {
        next((parent for parent in reversed(each.parents) if not exists(parent)), each)
        for each in map(Path.absolute, directories)
    }
    return sorted(each for each in roots if roots.isdisjoint(each.parents))


def give_to_owner_of(paths: list[Path], trees: list[Path], report: Callable[[str], None]) -> None:
    """If running as root, give each tree to the first other user who owns one of ``paths``, and report its owner.

    No symbolic link is followed, because that user may have placed it there.
    """
    owner = next((each for each in map(Path.stat, paths) if each.st_uid != _ROOT), None)
    for tree in trees if os.geteuid() == _ROOT else ():
        user = "root"
        try:
            if owner:
                _chown_tree(tree, owner.st_uid, owner.st_gid)
                user = f"user {owner.st_uid}"
        except OSError as error:
            user += f" ({'it is a symbolic link' if tree.is_symlink() else error.strerror})"
        report(f"the files in {tree} belong to {user}; use chown -R if another user runs zetcd")


def _chown_tree(tree: Path, user: int, group: int) -> None:
    top = os.open(tree, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        # A directory changes its owner after its contents, so that the new owner cannot exchange them meanwhile.
        for _, _, names, directory in os.fwalk(dir_fd=top, topdown=False):
            for name in (*names, "."):
                os.chown(name, user, group, dir_fd=directory, follow_symlinks=False)
    finally:
        os.close(top)
