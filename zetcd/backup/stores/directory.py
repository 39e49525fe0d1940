"""Stores backups as files in a local or network-mounted directory.

A file is given its final name only after it has been fully written to disk. Incomplete files left behind by a crash
have the suffix ``.partial`` and are ignored.
"""

from __future__ import annotations

import errno
import os
import secrets
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from zetcd.backup.stores.object_store import StoredObject
from zetcd.common.presence import exists, is_dir
from zetcd.runtime.files.durable import FILE_MODE, OSFileSystem

_PARTIAL_SUFFIX: Final = ".partial"
#: Number of bytes to write between syncs. If a member's log is on the same disk, each sync delays writes to that log.
_SYNC_BYTES: Final = 4 * 1024 * 1024
#: A partial file is considered abandoned if it has not been modified for this long.
_LEFTOVER_SECONDS: Final = 86_400.0
_NEXT_STEPS: Final = {
    errno.ENOSPC: "free up disk space, or run zetcd backup prune",
    errno.EDQUOT: "increase the disk quota, or run zetcd backup prune",
    errno.EROFS: "remount the file system read-write",
    errno.EACCES: "change the directory's owner to the user that runs the archiver",
}
#: The usual reason why root is denied access to a directory, and its cure.
ROOT_SQUASH_ADVICE: Final = (
    "root needs access to the archiver's files, which NFS denies by default; export the directory with "
    "no_root_squash"
)


@contextmanager
def _explaining_denial() -> Iterator[None]:
    """Add the path and the next step to a permission error from reading the archive."""
    try:
        yield
    except PermissionError as error:
        step = "run this as root or as the archiver's user" if os.geteuid() else ROOT_SQUASH_ADVICE
        text = f"{error.strerror} for {error.filename}: {step}"
        raise PermissionError(error.errno, text) from error


@_explaining_denial()
def is_directory(path: Path) -> bool:
    """Return whether ``path`` is a directory, or raise `OSError` if that cannot be told."""
    return is_dir(path)


class DirectoryStore:
    """An `ObjectStore` that stores objects as files under ``root``."""

    def __init__(self, root: Path) -> None:
        """Use ``root`` without creating it, since a missing directory usually means that a disk is not mounted."""
        self._root = root
        self._files = OSFileSystem()
        #: The directory's device number at the last check, or None before the first check.
        self._device: int | None = None

    def _require_disk(self, name: str) -> None:
        """Raise an error if the directory is missing, or if its disk has been unmounted."""
        device = self._root.stat().st_dev
        # A network file system may get a different device number when it is remounted.
        if self._device not in (None, device) and not is_directory(
            self._root / name.split("/", maxsplit=1)[0]
        ):
            raise OSError(
                f"{self._root} is now on a different file system that does not contain the archive: remount the "
                "original disk, or restart this process to start a new archive at the same path"
            )
        self._device = device

    def check(self, name: str) -> None:
        self._root.stat()
        folder = (self._root / name).parent
        folder = folder if is_directory(folder) else self._root
        if not os.access(folder, os.W_OK | os.X_OK):
            raise OSError(
                f"{folder} is not writable by the current user: change its owner, or mount it read-write"
            )

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        self._require_disk(name)
        try:
            return self._put(self._root / name, parts)
        except OSError as error:
            if error.errno not in _NEXT_STEPS:
                raise
            is_squashed = error.errno == errno.EACCES and not os.geteuid()
            step = ROOT_SQUASH_ADVICE if is_squashed else _NEXT_STEPS[error.errno]
            raise OSError(error.errno, f"{error.strerror} in {self._root}: {step}") from error

    def _put(self, path: Path, parts: Iterable[bytes]) -> bool:
        if exists(path):
            return False
        if not is_dir(path.parent):
            self._files.make_directory(str(path.parent))
            self._inherit_owner(path.parent)
        partial = path.with_name(f"{path.name}.{secrets.token_hex(8)}{_PARTIAL_SUFFIX}")
        try:
            _write(partial, parts)
            self._inherit_owner(partial)
            is_new = _publish(partial, path)
        finally:
            with suppress(OSError):
                partial.unlink(missing_ok=True)
        self._files.sync_directory(str(path.parent))
        return is_new

    def _inherit_owner(self, path: Path) -> None:
        """If running as root, give ``path`` the same owner as the cluster's folder.

        This allows the folder's owner to continue archiving.
        """
        if os.geteuid() == 0:
            owner = (self._root / path.relative_to(self._root).parts[0]).stat()
            # Some network file systems do not support file ownership.
            with suppress(OSError):
                os.lchown(path, owner.st_uid, owner.st_gid)

    @_explaining_denial()
    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        file = self._files.open(str(self._root / name), is_read_only=True)
        try:
            return file.pread(size, offset)
        finally:
            file.close()

    @_explaining_denial()
    def size(self, name: str) -> int:
        return (self._root / name).stat().st_size

    @_explaining_denial()
    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        self._require_disk(prefix)
        folder, slash, _ = prefix.rpartition("/")
        return sorted(self._objects_in(folder + slash, prefix, start))

    def _objects_in(self, folder: str, prefix: str, start: str) -> Iterator[StoredObject]:
        """Yield the matching objects below ``folder``. A missing directory is treated as empty."""
        with suppress(FileNotFoundError), os.scandir(self._root / folder) as entries:
            for entry in entries:
                name = folder + entry.name
                if not name.startswith(prefix) or name.endswith(_PARTIAL_SUFFIX):
                    continue
                if entry.is_dir(follow_symlinks=False):
                    yield from self._objects_in(f"{name}/", prefix, start)
                elif name > start and not entry.is_dir():
                    with suppress(FileNotFoundError):
                        yield StoredObject(name, entry.stat().st_size)

    @_explaining_denial()
    def folders(self) -> list[str]:
        return sorted(each.name for each in self._root.iterdir() if is_directory(each))

    def delete(self, name: str) -> None:
        path = self._root / name
        with suppress(FileNotFoundError):
            path.unlink()
            self._files.sync_directory(str(path.parent))

    def remove_leftovers(self) -> None:
        """Remove partial files left behind by crashes, once they are at least a day old."""
        for path in self._root.rglob(f"*{_PARTIAL_SUFFIX}"):
            with suppress(FileNotFoundError):
                if path.stat().st_mtime < time.time() - _LEFTOVER_SECONDS:
                    path.unlink()


def _write(path: Path, parts: Iterable[bytes]) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, FILE_MODE)
    with os.fdopen(descriptor, "wb") as file:
        waiting = 0
        for part in parts:
            file.write(part)
            waiting += len(part)
            if waiting >= _SYNC_BYTES:
                file.flush()
                os.fdatasync(descriptor)
                waiting = 0
        file.flush()
        os.fsync(descriptor)


def _publish(partial: Path, path: Path) -> bool:
    """Give a completed file its final name. Return False if that name is already taken."""
    try:
        path.hardlink_to(partial)
    except FileExistsError:
        return False
    except OSError:
        # The file system does not support hard links. The race here is harmless, because concurrent writers write
        # identical bytes.
        if exists(path):
            return False
        partial.rename(path)
    return True
