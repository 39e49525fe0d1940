"""Determines where a store and its copies are located, and replaces the store with a completed copy.

`Placement` uses a single directory, and is intended for offline tools and for members without a tmpfs.
`MemoryPlacement` prefers memory, and avoids disk access as long as the store and its copy fit within the memory budget.
"""

from __future__ import annotations

import errno
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import structlog

from zetcd.common.presence import exists, matching
from zetcd.config import Config
from zetcd.errors import DiskFailed
from zetcd.messages.health import Shortage
from zetcd.runtime.files.runtime_directory import make_private_directory
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.places import (
    SNAPSHOT_USE_NAME,
    StoreDirectories,
    remove,
    reserve_lock,
)
from zetcd.runtime.lmdb.saved_file import CHECKSUM_NAME
from zetcd.runtime.memory_budget import (
    MemoryBudget,
    budget_of,
    reserve_bytes,
    snapshot_budget_of,
    usable_space,
)
from zetcd.runtime.processes.memory import Memory

#: The part of a directory name that marks it as a copy of the store.
_COPY_INFIX: Final = ".defragmented-"
#: The part of a directory name that marks it as a replaced store.
_OLD_INFIX: Final = ".replaced-"
#: A marker file that is created in the memory directory after a tmpfs write fails. It causes the next apply process to
#: put the store on disk, and is removed when the store returns.
_REFUSED_NAME: Final = "refused"
#: The approximate size of an empty store and its lock file.
STORE_BYTES_MIN: Final = 256 * 1024
#: The default size of /dev/shm in container runtimes.
_CONTAINER_DEFAULT_BYTES: Final = 64 * 1024 * 1024


def replaced_stores(directory: Path) -> list[Path]:
    """Return the obsolete store directories that defragmentation has left next to ``directory``."""
    return _siblings(directory, _OLD_INFIX)


def _siblings(directory: Path, infix: str) -> list[Path]:
    return matching(directory.parent, f"{directory.name}{infix}*")


class Placement:
    """A placement policy that always keeps the store in the same directory."""

    def __init__(self, disk: Path) -> None:
        self._disk = disk
        self._copies_count = 0

    def remove_leftovers(self) -> None:
        """Remove any copies of the store that were left behind by a crash."""
        for left in (*_siblings(self._disk, _COPY_INFIX), *replaced_stores(self._disk)):
            shutil.rmtree(left)

    def copy_directory(self, copy_bytes: int) -> Path:
        """Return an unused directory path for a new copy of the store."""
        self._copies_count += 1
        return self._sibling_path(_COPY_INFIX)

    def exchange(self, copy: Path) -> Path | None:
        """Replace the store with a copy, and return the old on-disk directory for the caller to remove.

        Raises:
            OSError: the replacement failed, and the store is unchanged.
        """
        old = self._sibling_path(_OLD_INFIX)
        self._disk.rename(old)
        try:
            copy.rename(self._disk)
        except OSError:
            old.rename(self._disk)
            raise
        return old

    def prepare_opening(self) -> None:
        """Prepare the store to be opened. It must not already be open in this process."""

    def _sibling_path(self, infix: str) -> Path:
        return self._disk.with_name(f"{self._disk.name}{infix}{os.getpid()}-{self._copies_count}")


class MemoryPlacement(Placement):
    """A placement policy that keeps the store in memory as long as it fits."""

    def __init__(
        self, config: Config, directories: StoreDirectories, memory: Memory | None = None
    ) -> None:
        """Create the policy without accessing the store. ``memory`` provides this process's memory limits."""
        super().__init__(directories.disk)
        self.directories = directories
        self.prefers_memory = config.apply.store_location != "disk"
        self._reserved_bytes = reserve_bytes(config)
        self._memory = memory or Memory()
        self._copy = directories.memory_dir / "db.copy"
        #: The size of the store's index, or 0 until the store has been opened.
        self.index_bytes = 0
        self._refused = directories.memory_dir / _REFUSED_NAME
        self._tables = str(directories.memory / TABLES_NAME)

    def was_refused(self) -> bool:
        """Return whether the store left memory because a write to the tmpfs failed."""
        return exists(self._refused)

    def file_bytes(self) -> int:
        """Return the size of the in-memory store's file. This is cheap enough to call after every transaction."""
        try:
            return os.lstat(self._tables).st_size
        except FileNotFoundError:
            return 0

    def held_bytes(self) -> int:
        """Return the amount of memory used by the store and its copy."""
        own = _file_bytes(self.directories.memory) if self.directories.is_in_memory() else 0
        return own + _file_bytes(self._copy)

    def budget(self, held_bytes: int) -> MemoryBudget:
        """Return the current memory budget."""
        if not self.prefers_memory:
            return MemoryBudget(0, 0)
        return self._budget(self._free_bytes(held_bytes), self._tmpfs(held_bytes)[1])

    def _free_bytes(self, held_bytes: int) -> int:
        """Return the free memory, including that of snapshots, because they give way to the store."""
        snapshots = _file_bytes(self.directories.memory_dir, SNAPSHOT_USE_NAME)
        return self._memory.free_bytes(held_bytes + snapshots)

    def snapshot_budget(self, store_bytes: int) -> int:
        """Return how much memory the clients' snapshots may use beside a store of at least ``store_bytes``."""
        if not self.prefers_memory:
            return 0
        return snapshot_budget_of(
            free_bytes=self._free_bytes(self.held_bytes()),
            reserved_bytes=self._reserved_bytes,
            store_bytes=max(store_bytes, self.file_bytes()),
        )

    def is_memory_exhausted(self) -> bool:
        """Return whether half of the reserve is gone, so that the kernel may soon kill an actor."""
        return self._memory.free_bytes(0) < self._reserved_bytes // 2

    def record_snapshot_bytes(self, used_bytes: int) -> None:
        """Tell all of the member's processes how much memory the clients' snapshots are using."""
        path = self.directories.memory_dir / SNAPSHOT_USE_NAME
        with suppress(OSError):
            path.touch(0o600)
            os.truncate(path, used_bytes)

    def _budget(self, free: int = sys.maxsize, room: int = sys.maxsize) -> MemoryBudget:
        room = usable_space(room, self.index_bytes)
        return budget_of(free_bytes=free, reserved_bytes=self._reserved_bytes, tmpfs_bytes=room)

    def _tmpfs(self, held_bytes: int) -> tuple[int, int]:
        """Return the size of the tmpfs, and how much of it is available to the store."""
        try:
            tmpfs = os.statvfs(self.directories.memory_dir)
        except FileNotFoundError:
            return 0, 0
        if not tmpfs.f_blocks:
            return sys.maxsize, sys.maxsize
        return tmpfs.f_blocks * tmpfs.f_frsize, tmpfs.f_bavail * tmpfs.f_frsize + held_bytes

    def shortages(self, needed_bytes: int) -> tuple[str, ...]:
        """Return each `Shortage` that keeps the budget of an on-disk store below ``needed_bytes``."""
        size, capacity = self._tmpfs(0)
        found = []
        if self._budget(room=capacity).soft_bytes < needed_bytes:
            is_default = size == _CONTAINER_DEFAULT_BYTES
            found.append(Shortage.CONTAINER_TMPFS if is_default else Shortage.TMPFS)
        if self._budget(free=self._memory.machine_free_bytes()).soft_bytes < needed_bytes:
            found.append(Shortage.MACHINE)
        elif self._budget(free=self._memory.free_bytes(0)).soft_bytes < needed_bytes:
            found.append(Shortage.LIMIT)
        return tuple(each.value for each in found)

    def sync_seconds(self) -> float:
        """Measure how long the disk takes to sync a new file. This blocks for as long as the disk is stalled.

        Raises:
            OSError: the disk is full or has failed.
        """
        began = time.monotonic()
        with tempfile.TemporaryFile(dir=self._disk, buffering=0) as file:
            file.write(b"\0")
            os.fsync(file.fileno())
        return time.monotonic() - began

    def fits_copy(self, copy_bytes: int) -> bool:
        """Return whether a copy of the given size would be created in memory."""
        held = self.held_bytes()
        return self.budget(held).fits_copy(max(copy_bytes, STORE_BYTES_MIN), held)

    def choose_location(
        self, rebuilt_bytes: Callable[[], int], verify: Callable[[Path], None]
    ) -> None:
        """Before the apply actor opens the store, move the store to memory if it fits, or to disk if not.

        Args:
            rebuilt_bytes: A function that returns the size that the store would have after being rebuilt.
            verify: A function that raises an error if a store's file is damaged.

        Raises:
            lmdb.CorruptedError: the saved file is damaged.
            OSError: a disk operation failed.
        """
        places = self.directories
        make_private_directory(places.memory_dir, "apply.store-location")
        for left in matching(places.memory_dir, "db.*"):
            remove(left)
        self._drop_unbound()
        home = places.active_dir()
        is_usable = lmdb_trust.is_usable(home, lmdb_trust.trust_token(home))
        if not is_usable:
            (home / TABLES_NAME).unlink(missing_ok=True)
        size = max(_file_bytes(home) if is_usable else rebuilt_bytes(), STORE_BYTES_MIN)
        fits = not self.was_refused() and size <= self.budget(self.held_bytes()).soft_bytes
        if home == places.memory and not fits:
            places.save()
        elif home == places.disk and fits:
            self._load(verify, is_usable=is_usable)
        if places.is_in_memory():
            places.clear_disk()
        else:
            (places.disk / CHECKSUM_NAME).unlink(missing_ok=True)
            if not is_usable:
                places.clear_memory()

    def _load(self, verify: Callable[[Path], None], *, is_usable: bool) -> None:
        try:
            self.directories.load(verify, is_usable=is_usable)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            structlog.get_logger().warning("keeping the store on disk", reason=str(error))
            self._drop_unbound()

    def _drop_unbound(self) -> None:
        if self.directories.is_in_memory() and not self.directories.is_bound():
            self.directories.clear_memory()

    def move_to_disk(self) -> None:
        """Move the store to disk in a single step. The store must be closed."""
        if not self.directories.is_bound():
            raise DiskFailed(f"{self._disk} was removed or replaced while the member was running")
        self.directories.save()
        # Create the link before any other disk operation. Otherwise, a disk stall would make the supervisor assume that
        # the store had been removed.
        self.directories.link_to_disk()
        (self._disk / CHECKSUM_NAME).unlink(missing_ok=True)
        if not lmdb_trust.is_distrusted(self._disk):
            lmdb_trust.open_directory(self._disk, lmdb_trust.trust_token(self._disk))

    def copy_directory(self, copy_bytes: int) -> Path:
        # A copy that failed for lack of descriptors could not be removed at the time.
        remove(self._copy)
        on_disk = super().copy_directory(copy_bytes)
        return self._copy if self.fits_copy(copy_bytes) else on_disk

    def exchange(self, copy: Path) -> Path | None:
        places = self.directories
        if copy == self._copy:
            leaves_disk = not places.is_in_memory()
            if leaves_disk:
                self._refused.unlink(missing_ok=True)
                places.bind()
            places.put_in_memory(copy)
            return self._set_file_aside() if leaves_disk else None
        if places.is_in_memory():
            # The disk may be slow, so let readers continue to use the in-memory store until the swap is complete.
            old = super().exchange(copy)
            places.clear_memory()
            return old
        # Readers must never use the old lock file with the new data file.
        with places.replacing():
            return super().exchange(copy)

    def _set_file_aside(self) -> Path:
        old = self._sibling_path(_OLD_INFIX)
        with suppress(OSError):
            old.mkdir(mode=0o700)
            (self._disk / TABLES_NAME).rename(old / TABLES_NAME)
        self.directories.clear_disk()
        return old

    def prepare_opening(self) -> None:
        if self.directories.is_in_memory():
            reserve_lock(self.directories.memory)
        else:
            self.directories.link_to_disk()


def placement_of(config: Config) -> Placement:
    """Return the placement policy for a running member's store."""
    places = StoreDirectories.of(config)
    return (
        Placement(Path(config.store_dir())) if places is None else MemoryPlacement(config, places)
    )


def record_tmpfs_failure(config: Config) -> bool:
    """Make the next apply process put the store on disk.

    Return False if this would not help or has already been tried.
    """
    places = StoreDirectories.of(config)
    if places is None or not places.is_in_memory():
        return False
    try:
        (places.memory_dir / _REFUSED_NAME).touch(0o600, exist_ok=False)
    except OSError:
        return False
    return True


def _file_bytes(directory: Path, name: str = TABLES_NAME) -> int:
    try:
        return (directory / name).stat().st_size
    except FileNotFoundError:
        return 0
