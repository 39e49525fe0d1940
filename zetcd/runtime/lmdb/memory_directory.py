"""Manages a member's private tmpfs directory, saves its store at shutdown, and removes orphaned stores.

    <tmpfs>/zetcd-store-<random>/     locked (flock) by the supervisor and all of its child processes
        owner                         a symlink to the ``db`` directory on disk
        db/, tie, snapshot-use        see `zetcd.runtime.lmdb.places`

The supervisor uses this module before starting its first actor and after its last actor has exited.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.errors import ConfigError, Problem
from zetcd.runtime.lmdb.places import SNAPSHOT_USE_NAME, StoreDirectories
from zetcd.runtime.lmdb.trust import is_tmpfs

_PREFIX: Final = "zetcd-store-"
_OWNER_NAME: Final = "owner"
_SHARED_MEMORY: Final = Path("/dev/shm")  # noqa: S108 - directories there are private, with random names
#: The highest id of a system user. systemd deletes any other user's files from /dev/shm at logout (``RemoveIPC=``).
_SYSTEM_UID_MAX: Final = 999


@contextmanager
def with_memory_directory(config: Config) -> Iterator[Config]:
    """Set up the memory directory and yield the actors' configuration. The data directory must be locked.

    Unless it is saved with `save_store`, the store remains in memory for the next startup.

    Raises:
        ConfigError: the configured store location is not a usable directory.
        OSError: a disk error occurred while moving the store off a tmpfs that is no longer in use.
    """
    base, disk = _base_of(config), Path(config.disk_store_dir())
    with ExitStack() as locks:
        directory = _take_over(config, base, locks)
        bases = default_bases() if base is None else list(dict.fromkeys((base, *default_bases())))
        remove_orphans(bases, abandoned=disk)
        if base is None:
            yield config
            return
        if directory is None:
            directory = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=base))
            locks.enter_context(_locked(directory, fcntl.LOCK_EX))
        (directory / SNAPSHOT_USE_NAME).unlink(missing_ok=True)
        (directory / _OWNER_NAME).unlink(missing_ok=True)
        (directory / _OWNER_NAME).symlink_to(disk)
        try:
            yield replace(config, memory_dir=str(directory))
        finally:
            if not StoreDirectories(directory, disk, Path(config.wal_dir)).is_in_memory():
                shutil.rmtree(directory, ignore_errors=True)


def _take_over(config: Config, base: Path | None, locks: ExitStack) -> Path | None:
    """Lock and return the memory directory left in ``base`` after the member was killed.

    If the store was left on a different tmpfs, it is saved to disk instead of being reused.
    """
    left = StoreDirectories.left_by_kill(Path(config.disk_store_dir()), Path(config.wal_dir))
    if left is None:
        return None
    with suppress(FileNotFoundError):
        locks.enter_context(_locked(left.memory_dir, fcntl.LOCK_EX))
    if not left.is_in_memory():
        # A member in another container has just removed the store. It could not see this data directory, so it
        # considered the store orphaned.
        return None
    if left.memory_dir.parent == base:
        return left.memory_dir
    left.save()
    shutil.rmtree(left.memory_dir, ignore_errors=True)
    return None


def save_store(config: Config) -> None:
    """Move a member's store to disk after its actors have exited. If this fails, leave the store in memory."""
    places, log = StoreDirectories.of(config), structlog.get_logger()
    if places is None or not places.is_in_memory():
        return
    try:
        if not places.is_bound():
            log.warning("the store is not saved: its directory was replaced", path=str(places.disk))
            places.clear_memory()
            return
        began = time.monotonic()
        log.info("saving the store", directory=str(places.disk))
        places.save()
        log.info("store saved", seconds=round(time.monotonic() - began, 2))
    except OSError as error:
        log.warning(
            "failed to save the store; the next start will reuse the in-memory copy or rebuild it",
            directory=str(places.memory_dir),
            error=str(error),
        )


def default_bases() -> list[Path]:
    """Return systemd's runtime directory and /dev/shm, the preferred one first, omitting any that is unusable."""
    given = os.environ.get("RUNTIME_DIRECTORY", "").split(":")[0]
    candidates = (Path(given), _SHARED_MEMORY)
    bases = [each for each in candidates if each.is_absolute() and _is_usable(each)]
    # A runtime directory that has a tmpfs of its own was sized deliberately. Otherwise, it shares the small /run.
    if os.geteuid() <= _SYSTEM_UID_MAX and not os.path.ismount(given):
        bases.sort(key=_room_in, reverse=True)
    return bases


def _room_in(base: Path) -> int:
    """Return the bytes that are free or hold this user's stores, so that a store does not count against its tmpfs."""
    tmpfs, held = os.statvfs(base), 0
    for directory, _ in memory_directories([base]):
        with suppress(OSError):
            held += sum(each.lstat().st_blocks * 512 for each in directory.rglob("*"))
    # A tmpfs without a limit reports no blocks.
    return tmpfs.f_bavail * tmpfs.f_frsize + held if tmpfs.f_blocks else sys.maxsize


def memory_directories(bases: Sequence[Path]) -> Iterator[tuple[Path, Path]]:
    """Yield each of this user's memory directories, together with the disk directory that it belongs to."""
    for directory in sorted(each for base in bases for each in base.glob(f"{_PREFIX}*")):
        try:
            user, owner = directory.lstat().st_uid, (directory / _OWNER_NAME).readlink()
        except OSError:
            continue
        if user == os.geteuid():
            yield directory, owner


def remove_orphans(bases: Sequence[Path] | None = None, *, abandoned: Path | None = None) -> None:
    """Remove memory directories that are neither locked by a process nor referenced by a data directory.

    Args:
        bases: The directories to search. Defaults to `default_bases`.
        abandoned: Also remove the memory directories of any members whose data is under this path.
    """
    for directory, disk in memory_directories(default_bases() if bases is None else bases):
        with suppress(OSError), _locked(directory, fcntl.LOCK_EX | fcntl.LOCK_NB):
            is_abandoned = abandoned is not None and disk.is_relative_to(abandoned)
            if is_abandoned or not StoreDirectories(directory, disk, disk).is_bound():
                shutil.rmtree(directory)


def _base_of(config: Config) -> Path | None:
    """Return the tmpfs to use, or None if none is available or the data directory itself is on a tmpfs."""
    location = config.apply.store_location
    if location in ("auto", "disk"):
        return None if is_tmpfs(Path(config.data_dir)) else next(iter(default_bases()), None)
    if not _is_usable(Path(location)):
        why = f"is not a tmpfs directory that is writable by user {os.geteuid()}"
        mend = 'mount a tmpfs at that path, or use "auto" or "disk"'
        raise ConfigError(problems=[Problem("apply.store-location", repr(location), why, mend)])
    return Path(location)


def _is_usable(base: Path) -> bool:
    return is_tmpfs(base) and base.is_dir() and os.access(base, os.W_OK | os.X_OK)


@contextmanager
def _locked(directory: Path, how: int) -> Iterator[None]:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, how)
        yield
    finally:
        os.close(descriptor)
