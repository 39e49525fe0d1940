"""Locks a node's directories for use by a single supervisor, and keeps the socket directory private.

    <data-dir>/lock           locked (flock) by the supervisor and all of its child processes
    <data-dir>/incarnation    the highest reserved incarnation number, as ten digits
    <runtime-dir>/<actor>-<i> an actor's inbox socket
    <runtime-dir>/control     the supervisor's control socket

Invariants
    - The socket directory is accessible only to its owner, because actors trust any process that can connect to them.
    - Child processes intentionally inherit the lock. It is not released until all of a supervisor's processes have
      exited, so a new supervisor never shares files with an old actor.
    - Incarnation numbers are never reused within a data directory, even after a power failure. The only exception is
      that numbering restarts if the counter file is lost or damaged. This is safe because the log, leases and other
      members also use `Config.start_id`.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import shlex
import socket
import stat
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from pathlib import Path
from typing import Final

import structlog

from zetcd.common.presence import exists
from zetcd.errors import DataDirMismatch, DiskFailed
from zetcd.runtime.files.background import in_background
from zetcd.runtime.files.disk_errors import describe_error
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.given_directories import prepare_directory

DIRECTORY_MODE: Final = 0o700
_FILE_MODE: Final = 0o600
_OPEN_FLAGS: Final = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC
_LOCK_NAME: Final = "lock"
#: A marker file that exists while the data directory is being restored from a snapshot.
UNFINISHED_NAME: Final = "unfinished"
#: The name of a temporary socket used to check that the directory supports sockets.
#: It is as long as the name of the supervisor's socket, so that a path that is too long for that socket fails too.
_PROBE_NAME: Final = "socket-probe"
_INCARNATION_NAME: Final = "incarnation"
_INCARNATION_DIGITS: Final = 10
#: The incarnation number is a 32-bit field in the envelope of a mailbox message.
INCARNATION_MAX: Final = (1 << 32) - 1
#: How many incarnation numbers to reserve per sync, so that restarting an actor does not block on a slow disk.
INCARNATIONS_RESERVED: Final = 256
#: How long to wait for the lock. After a supervisor is killed, the kernel takes a moment to terminate its actors.
LOCK_TIMEOUT_SECONDS: Final = 3.0
_LOCK_PAUSE_SECONDS: Final = 0.02
#: The maximum size of the lock file. The file contains the pid of the lock holder.
_PID_BYTES_MAX: Final = 32


def socket_directory(wanted: Path, spare: Path | None) -> Path:
    """Create a socket directory that only the current user can access, and return its path.

    Args:
        wanted: the preferred path.
        spare: the path to use if ``wanted`` is not private or does not support sockets, as is the case on some
            container volumes. None if the user explicitly configured the path.

    Raises:
        DataDirMismatch: neither path is usable.
    """
    try:
        if spare is not None:
            _restore_permissions(wanted)
        make_private_directory(wanted, "runtime-dir")
        _try_socket(wanted)
    except DataDirMismatch as error:
        if spare is None:
            raise
        make_private_directory(spare, "runtime-dir")
        structlog.get_logger().warning(
            "using a fallback directory for internal sockets",
            directory=str(spare),
            reason=error.detail,
        )
        return spare
    return wanted


def _restore_permissions(path: Path) -> None:
    """Restore private permissions on a directory owned by this user, in case a volume manager relaxed them."""
    with contextlib.suppress(OSError):
        if _is_own_directory(path):
            path.chmod(DIRECTORY_MODE)


def _is_own_directory(path: Path) -> bool:
    found = path.lstat()
    return stat.S_ISDIR(found.st_mode) and found.st_uid == os.geteuid()


def _try_socket(directory: Path) -> None:
    path = directory / _PROBE_NAME
    try:
        path.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX) as probe:
            probe.bind(str(path))
        path.unlink()
    except OSError as error:
        raise DataDirMismatch(
            f"cannot create sockets in runtime-dir {directory}: {error.strerror or error}"
        ) from error


def make_private_directory(path: Path, key: str) -> None:
    """Create ``path`` as a private directory, or check that it is private if it already exists.

    Missing parent directories are also created.

    Args:
        path: the directory to create or check.
        key: the name of the setting that specifies the directory, for use in error messages.

    Raises:
        DataDirMismatch: the path exists but is not a directory, is owned by another user, or is accessible to other
            users.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.mkdir(mode=DIRECTORY_MODE)
    except FileExistsError:
        _verify_private(path, key)
    except OSError as error:
        raise DataDirMismatch(f"{key} {path} cannot be created: {error.strerror}") from error


def _verify_private(path: Path, key: str) -> None:
    # Use lstat, because another user could have planted a symlink to an arbitrary location.
    found = path.lstat()
    if not stat.S_ISDIR(found.st_mode):
        raise DataDirMismatch(f"{key} {path} is not a directory")
    if found.st_uid != os.geteuid():
        raise DataDirMismatch(
            f"{key} {path} is owned by user {found.st_uid}, not user {os.geteuid()}; start zetcd as the owner, "
            f"or run: chown -R {os.geteuid()} {shlex.quote(str(path))}"
        )
    mode = stat.S_IMODE(found.st_mode)
    if mode & 0o077:
        raise DataDirMismatch(
            f"{key} {path} has mode {mode:04o} and is accessible to other users; "
            f"run: chmod 700 {shlex.quote(str(path))}"
        )


def clear_sockets(runtime_dir: Path) -> None:
    """Remove any sockets left over from a previous run. The caller must hold the lock."""
    for each in sorted(runtime_dir.iterdir()):
        if stat.S_ISSOCK(each.lstat().st_mode):
            each.unlink()


def clear_fallback_sockets(spare: Path | None) -> None:
    """Remove leftover sockets from the fallback directory, if this user owns it. The caller must hold the lock.

    The patch for kubeadm's pod mounts a directory over ``<data-dir>/run``, and makes the hidden directory available
    at this path. A socket that a killed member left there would make kubeadm's backup fail. A hook in the pod could
    remove it too, but would fail after a change back to etcd's image, which has no shell.
    """
    with contextlib.suppress(OSError):
        if spare is not None and _is_own_directory(spare):
            clear_sockets(spare)


def remove_runtime_dir(runtime_dir: Path) -> None:
    """Remove the sockets, and then the directory if it is empty. The caller must hold the lock."""
    # A leftover directory is harmless because it is cleaned up on the next startup.
    with contextlib.suppress(OSError):
        clear_sockets(runtime_dir)
        runtime_dir.rmdir()


class DataDirectory:
    """The locked data directory of a running node."""

    def __init__(self, path: Path, lock: int, counter: int) -> None:
        """Take ownership of the file descriptors for the lock file and the incarnation counter."""
        self.path = path
        self._lock = lock
        self._counter = counter
        self._incarnation = 0
        #: The highest incarnation number that this supervisor has durably reserved.
        self._reserved = 0
        #: The background task that reserves the next range of incarnation numbers. It starts once half of the current
        #: range has been used.
        self._next_reservation: Future[int] | None = None

    @classmethod
    def open(
        cls,
        path: Path,
        *,
        patience_seconds: float = LOCK_TIMEOUT_SECONDS,
        pause: Callable[[float], None] = time.sleep,
        wait_for_readers: Callable[[], None] | None = None,
    ) -> DataDirectory:
        """Create the directory if necessary, and lock it.

        Args:
            path: the data directory.
            patience_seconds: how long to wait for a previous supervisor's processes to exit.
            pause: a function that sleeps for the given number of seconds.
            wait_for_readers: a function that is called for as long as offline commands are reading the directory. It
                must sleep, or raise an exception to give up. Without it, ``patience_seconds`` also applies to them.

        Raises:
            DataDirMismatch: the directory is unusable or is in use by another supervisor.
        """
        prepare_directory(path, "data-dir")
        if exists(path / UNFINISHED_NAME):
            raise DataDirMismatch(
                f"a restore to data-dir {path} was interrupted; empty the directory and run the restore again"
            )
        lock = os.open(path / _LOCK_NAME, _OPEN_FLAGS, _FILE_MODE)
        try:
            _acquire(lock, path, patience_seconds, pause, wait_for_readers)
        except BaseException:
            os.close(lock)
            raise
        # The pid appears only in messages, so a full disk must not prevent the start.
        with contextlib.suppress(OSError):
            os.ftruncate(lock, os.pwrite(lock, f"{os.getpid()}\n".encode(), 0))
        counter = os.open(path / _INCARNATION_NAME, _OPEN_FLAGS, _FILE_MODE)
        return cls(path, lock, counter)

    def next_incarnation(self) -> int:
        """Return the next incarnation number, starting at 1.

        Raises:
            DiskFailed: the counter could not be written or synced.
        """
        if self._incarnation == self._reserved:
            try:
                last = (
                    self._reserve()
                    if self._next_reservation is None
                    else self._next_reservation.result()
                )
            except OSError as error:
                raise DiskFailed(
                    f"{self.path / _INCARNATION_NAME}: {describe_error(error)}"
                ) from error
            self._incarnation = last
            self._reserved = last + INCARNATIONS_RESERVED
        self._incarnation += 1
        if self._reserved - self._incarnation == INCARNATIONS_RESERVED // 2:
            self._next_reservation = in_background(self._reserve)
        return self._incarnation

    def _reserve(self) -> int:
        """Durably reserve the next range of incarnation numbers, and return the number just before the range.

        The ten-byte counter is overwritten in place with a single system call, so the write requires no free disk space
        and cannot be torn by a process crash.
        """
        content = os.pread(self._counter, _INCARNATION_DIGITS + 1, 0).strip(b"\0\n")
        # A power failure before the first sync can leave a file that has the right length but no data.
        last = self._reserved if not content else self._parse(content)
        reserved = last + INCARNATIONS_RESERVED
        os.pwrite(self._counter, f"{reserved:0{_INCARNATION_DIGITS}d}".encode(), 0)
        os.fdatasync(self._counter)
        if not content:
            OSFileSystem().sync_directory(str(self.path))
        return last

    def _parse(self, content: bytes) -> int:
        """Parse the counter file, falling back to a safe starting value if its contents are unusable."""
        is_number = len(content) == _INCARNATION_DIGITS and content.isdigit()
        if is_number and int(content) <= INCARNATION_MAX - INCARNATIONS_RESERVED:
            return int(content)
        structlog.get_logger().warning(
            "resetting the incarnation counter, which was corrupt or exhausted",
            file=str(self.path / _INCARNATION_NAME),
            content=repr(content),
            mend="no action is required, but check the disk if the file was damaged",
        )
        os.ftruncate(self._counter, _INCARNATION_DIGITS)
        # Skip the numbers that have already been assigned to this node's processes.
        return self._reserved

    def close(self) -> None:
        """Close the counter file and release this process's reference to the lock."""
        if self._next_reservation is not None:
            wait([self._next_reservation])
        os.close(self._counter)
        os.close(self._lock)


def _acquire(
    lock: int,
    path: Path,
    patience_seconds: float,
    pause: Callable[[float], None],
    wait_for_readers: Callable[[], None] | None,
) -> None:
    attempts = 1 + int(patience_seconds / _LOCK_PAUSE_SECONDS)
    while not _try_lock(lock, fcntl.LOCK_EX):
        # Only offline commands share the lock.
        if is_shared := _try_lock(lock, fcntl.LOCK_SH):
            fcntl.flock(lock, fcntl.LOCK_UN)
        if is_shared and wait_for_readers is not None:
            wait_for_readers()
            continue
        attempts -= 1
        if attempts <= 0:
            pid = os.pread(lock, _PID_BYTES_MAX, 0).decode(errors="replace").strip() or "unknown"
            user = (
                "a command such as zetcd check" if is_shared else f"the supervisor with pid {pid}"
            )
            raise DataDirMismatch(f"data-dir {path} is in use by {user}")
        pause(_LOCK_PAUSE_SECONDS)


def _try_lock(lock: int, kind: int) -> bool:
    try:
        fcntl.flock(lock, kind | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno not in (errno.EWOULDBLOCK, errno.EINTR):
            raise
        return False
    return True
