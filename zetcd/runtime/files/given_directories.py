"""Checks that the configured data directories are usable.

A missing directory is created with owner-only permissions. An existing directory may be a symlink or a group-owned
volume, or may belong to another user, as long as the member can write to it. If the directory is used only by the
member, access for other users is revoked automatically. Otherwise, a warning shows the command to revoke it.
"""

from __future__ import annotations

import os
import shlex
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import structlog

from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.durable import OSFileSystem

_GROUP_OTHER_BITS: Final = 0o077
#: The files and subdirectories that a member creates in its directories.
_OWN_NAMES: Final = ("incarnation", "lock", "wal", "db", "member")
#: Additional file names that are ignored when checking whether another program uses the directory.
_IGNORED_NAMES: Final = ("history", "run", "fixtures", "authorities.json", "lost+found")


def prepare_directory(path: Path, key: str) -> None:
    """Create ``path`` and its parents. If it already exists, check that the current user can store data there.

    Args:
        path: the directory to create or check.
        key: the name of the setting that specifies the directory.

    Raises:
        DataDirMismatch: the directory cannot be created or used. The message suggests a command to fix the problem.
    """
    if os.path.lexists(path):
        _check_kind(path, key)
        _check_access(path, key)
        _restrict_permissions(path, key)
        return
    try:
        OSFileSystem().make_directory(str(path))
    except OSError as error:
        raise DataDirMismatch(
            f"{key} {path} cannot be created: {error.strerror}; specify a different directory, or run: mkdir -p "
            f"{shlex.quote(str(path))} && chown {os.geteuid()} {shlex.quote(str(path))}"
        ) from error


def _check_kind(path: Path, key: str) -> None:
    if path.is_dir():
        return
    if path.is_symlink() and not path.exists():
        if path.readlink().suffix in (".etcd", ".zetcd") and len(path.readlink().parts) == 1:
            raise DataDirMismatch(
                f"{key} {path} is a symlink to {path.readlink()}, which does not exist; etcdutl makes such a link "
                f"beside the data that it restores, so replace the link with the directory {path.readlink()}"
            )
        raise DataDirMismatch(
            f"{key} {path} is a symlink to {path.readlink()}, which does not exist; mount the target disk, or "
            f"replace the link with the member's data. To start without data, run: "
            f"mkdir -p {shlex.quote(str(path.resolve()))}"
        )
    raise DataDirMismatch(f"{key} {path} is not a directory; specify a different path")


def _check_access(path: Path, key: str) -> None:
    """Reject a directory that the current user cannot write to, rather than letting an actor fail later."""
    for each in _own_files(path):
        if os.access(each, os.R_OK | os.W_OK, effective_ids=True):
            continue
        found = each.stat()
        user = os.geteuid()
        raise DataDirMismatch(
            f"{key} {path}: user {user} cannot write to {each}, which is owned by user {found.st_uid} and has "
            f"mode {stat.S_IMODE(found.st_mode):04o}; start zetcd as the owner, or run: chown -R {user} "
            f"{shlex.quote(str(path.resolve()))}"
        )


def _own_files(path: Path) -> Iterator[Path]:
    """Yield the directory and everything that a member has created in it, parents first."""
    yield path
    yield from path.glob("*.wal")
    for name in _OWN_NAMES:
        if (path / name).exists():
            yield path / name
            yield from (path / name).rglob("*")


def _restrict_permissions(path: Path, key: str) -> None:
    found = path.stat()
    mode = stat.S_IMODE(found.st_mode)
    if not mode & _GROUP_OTHER_BITS:
        return
    log = structlog.get_logger()
    if found.st_uid == os.geteuid() and not mode & stat.S_ISVTX and _is_member_directory(path):
        # Some network volumes do not allow permissions to be changed.
        with suppress(OSError):
            path.chmod(mode & ~_GROUP_OTHER_BITS)
            log.warning(
                "removed other users' access to a directory",
                setting=key,
                directory=str(path),
                mode=f"{mode:04o}",
            )
            return
    log.warning(
        "directory is accessible to other users; the files that the member creates in it are private",
        setting=key,
        directory=str(path),
        mode=f"{mode:04o}",
        owner=found.st_uid,
        mend=f"chmod 700 {shlex.quote(str(path.resolve()))}",
    )


def _is_member_directory(path: Path) -> bool:
    """Return whether a directory is empty or contains only a member's files."""
    known = (*_OWN_NAMES, *_IGNORED_NAMES)
    return all(each.name in known or each.suffix == ".wal" for each in path.iterdir())
