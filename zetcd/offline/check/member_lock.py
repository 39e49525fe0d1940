"""Locates a stopped member's directories and locks them to prevent the member from starting.

This module takes shared locks on the existing lock files for the supervisor and the log, without creating or writing
any files. Several checks can run concurrently, and a starting member waits until they have finished.
"""

from __future__ import annotations

import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.errors import DataDirMismatch
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.log_storage import LOCK_NAME
from zetcd.runtime.files.stamps import MemberDirectories, refuse_mixed_directories
from zetcd.runtime.lmdb.places import StoreDirectories


class MemberPaths(NamedTuple):
    """The paths of a member's directories."""

    data_dir: Path
    wal_dir: Path
    disk_store_dir: Path
    checkpoint_dir: Path

    @property
    def store_dir(self) -> Path:
        """The store's directory. It is located on disk, unless the member was killed while using an in-memory store."""
        left = StoreDirectories.left_by_kill(self.disk_store_dir, self.wal_dir)
        return self.disk_store_dir if left is None else left.memory

    def owned_file(self, otherwise: Path) -> Path:
        """Return the lock file, if it exists. Unlike an imported file, it belongs to the user who runs the member."""
        return lock if exists(lock := self.data_dir / LOCK_NAME) else otherwise

    def save_store(self) -> None:
        """Move the in-memory store left by a killed member to disk. Call this before modifying the member's files."""
        if (left := StoreDirectories.left_by_kill(self.disk_store_dir, self.wal_dir)) is not None:
            with as_owner_of(left.memory_dir):
                left.save()
                shutil.rmtree(left.memory_dir, ignore_errors=True)

    def refuse_mixed(self) -> None:
        """Raise `DataDirMismatch` if the stamp files show that the log does not belong with the other directories."""
        parts = MemberDirectories(self.data_dir, self.wal_dir)
        if contains_log(str(self.wal_dir)) and exists(parts.member_stamp):
            refuse_mixed_directories(parts)

    @classmethod
    def of_config(cls, config: Config) -> MemberPaths:
        """Return the directories specified in a configuration."""
        data_dir = Path(config.data_dir)
        return cls(
            data_dir,
            Path(config.wal_dir),
            Path(config.disk_store_dir()),
            data_dir / "member" / "snap",
        )

    @classmethod
    def of_data_dir(cls, data_dir: Path, wal_dir: Path | None = None) -> MemberPaths:
        """Return the paths for a data directory.

        If ``wal_dir`` is omitted, the log is assumed to be in ``data_dir``.
        """
        return cls(
            data_dir, wal_dir or data_dir / "wal", data_dir / "db", data_dir / "member" / "snap"
        )


class DirectoryLocked(DataDirMismatch):
    """Raised when a running member has locked its directory."""


@contextmanager
def lock_directories(paths: MemberPaths) -> Iterator[None]:
    """Lock the member's existing directories to prevent the member from starting.

    Raises:
        DataDirMismatch: the member is running, or its directories do not belong together.
        OSError: the directory cannot be read.
    """
    with ExitStack() as stack:
        for lock in (paths.data_dir / LOCK_NAME, paths.wal_dir / LOCK_NAME):
            if not exists(lock):
                continue
            descriptor = os.open(lock, os.O_RDONLY | os.O_CLOEXEC)
            stack.callback(os.close, descriptor)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                raise DirectoryLocked(
                    f"{lock.parent} is in use by a running member; stop the member first. A running member checks "
                    "its own files, and zetcdctl status reports any damage"
                ) from None
        paths.refuse_mixed()
        yield
