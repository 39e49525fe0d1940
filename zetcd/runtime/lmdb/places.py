"""Tracks whether a member's store is in memory or on disk, and moves it between the two.

                    <memory directory>/db                       <data-dir>/db
    in memory       data.mdb, lock.mdb, marker                  marker pointing to the memory directory
    on disk         lock.mdb, symlink to data.mdb               data.mdb, marker
    stopped         nothing                                     data.mdb, its checksum, marker

Running processes always open ``<memory directory>/db``, so they do not need to know where the data file is and never
write to an on-disk lock file.

Invariants
    - The on-disk marker records which location is authoritative. Replacing the marker is the final step of every move.
    - An in-memory store is used only with the ``db`` directory that it was tied to. Wiping, restoring or copying the
      data directory changes the identity of ``db`` and breaks the tie. The tie is also broken if an older release
      overwrites the marker.
    - A data file never has two lock files, because the symlink and its lock file are never replaced without also
      replacing the data file.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from zetcd.common.presence import exists, is_dir, is_symlink, lexists
from zetcd.config import Config
from zetcd.errors import WalCorruption
from zetcd.runtime.files.durable import OSFileSystem, ReadFailed
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.files.synced_end import SYNCED_NAME
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.saved_file import CHECKSUM_NAME, TEMP_NAME, load_file, save_file

#: A sparse file in the memory directory. Its size is the amount of memory that snapshots for clients are using.
SNAPSHOT_USE_NAME: Final = "snapshot-use"
_LOCK_NAME: Final = "lock.mdb"
_BINDING_NAME: Final = "tie"
#: The space to preallocate for the lock file. LMDB memory-maps the lock file, so without preallocation, a full tmpfs
#: could crash a reader.
_LOCK_BYTES: Final = 36 * 1024


class _Binding(msgspec.Struct, frozen=True):
    """The identity that the data directory had when the store was moved into memory."""

    identity: str
    #: The mount id. It is recorded because a disk may have been rolled back while it was unmounted.
    mount: str
    #: The fork index of the cluster history. An older release may force a new cluster without knowing about the
    #: in-memory store, and this index is used to detect that.
    fork_index: int


class StoreDirectories(NamedTuple):
    """The memory, disk and log directories of a member that uses a tmpfs."""

    memory_dir: Path
    disk: Path
    wal_dir: Path

    @classmethod
    def of(cls, config: Config) -> StoreDirectories | None:
        """Return the directories of a running member, or None if it has no memory directory."""
        if not config.memory_dir:
            return None
        return cls(Path(config.memory_dir), Path(config.disk_store_dir()), Path(config.wal_dir))

    @classmethod
    def left_by_kill(cls, disk: Path, wal_dir: Path) -> StoreDirectories | None:
        """Return a killed member's directories if its store is still in memory and matches its log."""
        with suppress(OSError):
            if (memory_dir := lmdb_trust.memory_dir_of(disk)) is not None:
                found = cls(memory_dir, disk, wal_dir)
                if found.is_in_memory() and found._stored_binding() == found._current_binding():
                    return None if _is_log_restored(wal_dir) else found
        return None

    @property
    def memory(self) -> Path:
        """The store directory on the tmpfs. Running processes always open the store through this path."""
        return self.memory_dir / "db"

    def is_in_memory(self) -> bool:
        """Return whether the store's file and marker are in memory, without accessing the disk."""
        is_link = is_symlink(self.memory) or is_symlink(self.memory / TABLES_NAME)
        return not is_link and is_dir(self.memory)

    def active_dir(self) -> Path:
        """Return the directory that contains the store's data file and marker."""
        return self.memory if self.is_in_memory() else self.disk

    # --- tying the memory directory to the disk directory -------------------------------------------

    def is_bound(self) -> bool:
        """Return whether the disk directory is still the one that this memory directory was tied to."""
        if lmdb_trust.memory_dir_of(self.disk) != self.memory_dir:
            return False
        tie = self._stored_binding()
        return tie is not None and tie.identity == lmdb_trust.identity(self.disk)

    def bind(self) -> None:
        """Durably record that the in-memory store is authoritative."""
        lmdb_trust.make_sentinel(self.disk)
        (self.memory_dir / _BINDING_NAME).write_bytes(msgspec.json.encode(self._current_binding()))
        lmdb_trust.mark_in_memory(self.disk, self.memory_dir)

    def _current_binding(self) -> _Binding:
        try:
            fork_index = read_history(OSFileSystem(), str(self.wal_dir)).fork_index
        except WalCorruption, ReadFailed:
            fork_index = 0
        return _Binding(lmdb_trust.identity(self.disk), lmdb_trust.mount_of(self.disk), fork_index)

    def _stored_binding(self) -> _Binding | None:
        try:
            return msgspec.json.decode(
                (self.memory_dir / _BINDING_NAME).read_bytes(), type=_Binding
            )
        except OSError, msgspec.DecodeError:
            return None

    # --- moving the store (only while it has no writer) ---------------------------------------------

    def load(self, verify: Callable[[Path], None], *, is_usable: bool) -> None:
        """Move the store into memory. If the store must be rebuilt, move only its marker.

        ``verify`` is called with the copy of a file that has no checksum, such as one that was in use on disk.

        Raises:
            lmdb.CorruptedError: the on-disk store file is damaged. It is left in place.
            OSError: the disk failed, or the tmpfs is full.
        """
        draft = self._draft()
        try:
            reserve_lock(draft)
            if is_usable:
                if not load_file(self.disk / TABLES_NAME, draft / TABLES_NAME):
                    verify(draft / TABLES_NAME)
                lmdb_trust.mark_open(draft)
            else:
                lmdb_trust.require_checkpoint(draft, lmdb_trust.required_index(self.disk))
            self.put_in_memory(draft)
        finally:
            shutil.rmtree(draft, ignore_errors=True)
        self.bind()

    def save(self) -> None:
        """Durably move the store to disk. An untrusted store remains untrusted.

        Raises:
            OSError: a disk error occurred. The store remains in memory.
        """
        with lmdb_trust.marking_copy(self.memory, self.disk):
            if exists(self.memory / TABLES_NAME):
                save_file(self.memory / TABLES_NAME, self.disk / TABLES_NAME)
        self.clear_memory()

    def link_to_disk(self) -> None:
        """Link the memory directory to the store on disk, unless the link already exists."""
        if lexists(self.memory):
            return
        try:
            draft = self._draft()
            reserve_lock(draft)
            (draft / TABLES_NAME).symlink_to(self.disk / TABLES_NAME)
            draft.rename(self.memory)
        except OSError:
            # There is not even enough space on the tmpfs for the lock file, so link to the entire directory instead.
            self.memory.symlink_to(self.disk)

    def put_in_memory(self, directory: Path) -> None:
        """Make a directory on the tmpfs the active store directory by renaming it."""
        with self.replacing():
            directory.rename(self.memory)

    def clear_memory(self) -> None:
        """Remove the in-memory store or the link to the on-disk store. Readers can still use their open files."""
        with self.replacing():
            pass

    @contextmanager
    def replacing(self) -> Iterator[None]:
        """Move the active store directory aside for the duration of a ``with`` block.

        The directory is removed if the block succeeds, and is restored otherwise.
        """
        old = self.memory_dir / "db.old"
        remove(old)
        with suppress(FileNotFoundError):
            self.memory.rename(old)
        try:
            yield
        except OSError:
            old.rename(self.memory)
            raise
        remove(old)

    def clear_disk(self) -> None:
        """Remove the store's leftover files from the disk."""
        for name in (TABLES_NAME, f"{TABLES_NAME}.partial", TEMP_NAME, CHECKSUM_NAME, _LOCK_NAME):
            with suppress(OSError):
                (self.disk / name).unlink()

    def _draft(self) -> Path:
        draft = self.memory_dir / "db.new"
        shutil.rmtree(draft, ignore_errors=True)
        draft.mkdir(mode=0o700)
        return draft


def _is_log_restored(wal_dir: Path) -> bool:
    """Return whether a tool such as ``rsync -a`` has restored an older log without touching ``db``.

    When the member writes a file, the file's mtime and ctime are equal. They differ after a restore, because a restore
    tool can reset only the mtime.
    """
    try:
        found = (wal_dir / SYNCED_NAME).stat()
    except FileNotFoundError:
        return False
    return found.st_mtime_ns != found.st_ctime_ns


def active_dir_of(config: Config) -> Path:
    """Return the directory that contains a running member's store file and marker."""
    places = StoreDirectories.of(config)
    return Path(config.disk_store_dir()) if places is None else places.active_dir()


def remove(path: Path) -> None:
    """Remove a directory or a symlink to one, if it exists."""
    if is_symlink(path):
        path.unlink()
    shutil.rmtree(path, ignore_errors=True)


def reserve_lock(directory: Path) -> None:
    """Preallocate LMDB's lock file.

    The store must be closed first, because this operation would drop the process's file locks.
    """
    descriptor = os.open(directory / _LOCK_NAME, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        os.posix_fallocate(descriptor, 0, _LOCK_BYTES)
    finally:
        os.close(descriptor)
