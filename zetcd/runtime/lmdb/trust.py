"""Determines whether the on-disk LMDB file can be trusted after a restart.

LMDB runs with syncing disabled because the store is only a cache of the log. The file is intact after a clean shutdown,
and also after a process crash, because the kernel still has every page. It may be damaged if the operating system
crashed, if it comes from a copy of the disk, or if the disk was unmounted before all data was written. A marker file
records whether the LMDB file can be trusted:

    "clean"                The file was synced and closed, and is always trusted.
    a `trust_token`        The file was left open. It is trusted in the same boot, directory and mount, provided
                           that it can still be synced.
    "restore <index>"      The file is damaged, or lacks entries that the log no longer holds. It must be rebuilt
                           from a checkpoint at that index or above.
    "memory <directory>"   The store is in memory, not in this directory (`zetcd.runtime.lmdb.places`).
    no marker              The file is not trusted.

A crash never leaves an incorrect marker. The marker is written only after any checkpoint restore has finished, and is
synced before any page can be modified.

A copy taken while the store was open has torn pages even though its marker looks valid. To detect such a copy, the
token in the marker includes the ctime of an empty sentinel file. Restoring the copy overwrites the sentinel, so the
marker no longer matches.
"""

from __future__ import annotations

import ctypes
import errno
import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from zetcd.common.presence import exists
from zetcd.common.scalars import Index
from zetcd.runtime.files.durable import File, FileSystem, OSFileSystem
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.processes.shortage import is_shortage

_MARKER: Final = "trust"
_SENTINEL: Final = "sentinel"
_CLEAN: Final = "clean"
_RESTORE: Final = "restore"
_MEMORY: Final = "memory"
#: The temporary file name that the apply actor uses when writing the marker.
_TEMP_NAME: Final = f"{_MARKER}.new"
#: The temporary file name that a process uses when writing the marker after detecting damage.
_DISTRUST_TEMP_NAME: Final = f"{_MARKER}.distrust"
_BOOT_ID_FILE: Final = "/proc/sys/kernel/random/boot_id"
#: A random id that is generated each time the member starts. The actors inherit it from the supervisor.
_START_ID: Final = f"start-{os.urandom(16).hex()}"
#: An upper bound on the size of a marker.
_MARKER_BYTES_MAX: Final = 16_384
_OS_FILES: Final = OSFileSystem()
_LIBC: Final = ctypes.CDLL(None)
#: Constants for calling `statx` and parsing its result.
_AT_FDCWD: Final = -100
_STATX_MNT_ID_UNIQUE: Final = 0x4000
_STATX_BYTES: Final = 256
_STATX_MASK: Final = slice(0, 4)
_STATX_MNT_ID: Final = slice(144, 152)
#: A buffer size that is large enough for the result of `statfs`.
_STATFS_BYTES: Final = 256
#: The file system type that `statfs` reports for a tmpfs.
_TMPFS_MAGIC: Final = 0x01021994


def trust_token(directory: Path) -> str:
    """Return a token that identifies this process's view of ``directory``.

    Processes that get the same token can see every page written to the store since it was opened.

    The token changes after a reboot or if the disk, directory or mount changes. If the directory does not exist, the
    token is empty and does not match any marker.
    """
    boot = _boot_id()
    try:
        found = directory.stat()
    except FileNotFoundError:
        return ""
    place = f"{boot} {found.st_dev} {found.st_ino} {mount_of(directory)}"
    try:
        return f"{place} {(directory / _SENTINEL).stat().st_ctime_ns}"
    except FileNotFoundError:
        return place


def _boot_id() -> str:
    """Return the kernel's boot id.

    If a hardened systemd unit hides the boot id, every member restart is treated as a reboot.
    """
    try:
        return Path(_BOOT_ID_FILE).read_text(encoding="ascii").strip()
    except FileNotFoundError, PermissionError:
        return _START_ID


def identity(directory: Path) -> str:
    """Return a string that changes whenever ``directory`` is replaced or overwritten.

    The string is empty if the directory has no sentinel file.
    """
    try:
        found = (directory / _SENTINEL).stat()
    except FileNotFoundError:
        return ""
    return f"{found.st_dev} {found.st_ino} {found.st_ctime_ns}"


def make_sentinel(directory: Path) -> None:
    """Create the sentinel file that `identity` relies on, if it does not already exist."""
    if not exists(directory / _SENTINEL):
        (directory / _SENTINEL).touch(0o600)


def mark_in_memory(directory: Path, memory_dir: Path) -> None:
    """Durably record that the store is in ``memory_dir``.

    This prevents any release from trusting a store file in ``directory``.
    """
    _write(directory, f"{_MEMORY} {quote(str(memory_dir))}", _OS_FILES)


def memory_dir_of(directory: Path) -> Path | None:
    """Return the directory recorded by `mark_in_memory`, unless it is now owned by another user."""
    kind, _, name = (_read(directory, _OS_FILES) or "").partition(" ")
    if kind != _MEMORY:
        return None
    found = Path(unquote(name))
    try:
        return found if found.lstat().st_uid == (directory / _MARKER).stat().st_uid else None
    except OSError, ValueError:
        return None


def add_sentinel(directory: Path) -> None:
    """Add the sentinel file used to detect an overwritten directory. Call this after `open_directory`."""
    if not exists(directory / _SENTINEL) and not is_distrusted(directory):
        (directory / _SENTINEL).touch(0o600)
        _write(directory, trust_token(directory), _OS_FILES)


def open_directory(
    directory: Path,
    here: str,
    restore: Callable[[Path, Index], None] | None = None,
    files: FileSystem = _OS_FILES,
) -> bool:
    """Prepare ``directory`` for LMDB and mark it as open.

    Args:
        directory: The directory that contains the LMDB file.
        here: The current `trust_token` token.
        restore: A function that restores a checkpoint, if one exists, to the emptied directory. It is passed the
            minimum checkpoint index, or 0 if there is no minimum.
        files: The file system that contains the directory.

    Returns:
        Whether the existing file is trusted. If not, the file has been discarded, and the log must be replayed from the
        restored checkpoint, or from the beginning if there is none.
    """
    trusted = is_usable(directory, here, files)
    if not trusted:
        index = required_index(directory, files)
        # Keep the marker, because it may specify a minimum checkpoint index that must not be lost in a crash.
        _clear(directory, files)
        if restore is not None:
            restore(directory, index)
    if _read(directory, files) != here:
        # Write the marker only if it has changed, so that a member can restart even when the disk is full.
        _write(directory, here, files)
    return trusted


def require_checkpoint(directory: Path, index: Index, files: FileSystem = _OS_FILES) -> None:
    """Durably record that the next startup must rebuild the store from a checkpoint at ``index`` or later."""
    _write(directory, f"{_RESTORE} {index}", files)


def distrust(directory: Path, files: FileSystem = _OS_FILES) -> None:
    """Mark the store file as possibly damaged, so that it is discarded on the next startup.

    Any minimum checkpoint index that is already recorded is preserved.
    """
    text = f"{_RESTORE} {required_index(directory, files)}"
    _write(directory, text, files, _DISTRUST_TEMP_NAME)


def is_distrusted(directory: Path, files: FileSystem = _OS_FILES) -> bool:
    """Return whether the next startup will reject the store file because of damage or removal."""
    marker = _read(directory, files)
    return marker is None or marker.startswith(_RESTORE)


def required_index(directory: Path, files: FileSystem = _OS_FILES) -> Index:
    """Return the minimum checkpoint index for rebuilding the store, or 0 if any checkpoint can be used."""
    words = (_read(directory, files) or "").split()
    return int(words[-1]) if words[:1] == [_RESTORE] and words[-1].isdecimal() else 0


def is_trusted(directory: Path, here: str, files: FileSystem = _OS_FILES) -> bool:
    """Return whether a process whose witness token is ``here`` can trust the store in ``directory``.

    This check does not modify any files.
    """
    return _read(directory, files) in (_CLEAN, here)


def is_usable(directory: Path, here: str, files: FileSystem = _OS_FILES) -> bool:
    """Return whether the file exists, is trusted, and can be synced."""
    return is_trusted(directory, here, files) and _is_on_disk(directory, files)


def mark_clean(directory: Path, files: FileSystem = _OS_FILES) -> None:
    """Mark the store file as clean, unless it is untrusted. The file must be synced and have no writer."""
    if not is_distrusted(directory, files):
        _write(directory, _CLEAN, files)


@contextmanager
def marking_copy(source: Path, directory: Path) -> Iterator[None]:
    """Mark ``directory`` after a ``with`` block has durably copied the store from ``source`` into it.

    The copy of an untrusted store remains untrusted.
    """
    is_clean = is_usable(source, trust_token(source)) and not is_distrusted(directory)
    index = max(required_index(source), required_index(directory))
    text = _CLEAN if is_clean else f"{_RESTORE} {index}"
    with _replace_marker(directory, text, _OS_FILES, _TEMP_NAME) as marker:
        # Start the writeback now, so that the marker shares a journal commit with the copy.
        marker.drop_cache()
        yield


def mark_open(directory: Path) -> None:
    """Mark a copy of a trusted store as open, so that it is trusted in the same way as the original.

    The marker is not synced, because the store file is not trusted after an operating system crash anyway.
    """
    (directory / _SENTINEL).touch(0o600)
    (directory / _MARKER).write_text(trust_token(directory), encoding="ascii")


def _is_on_disk(directory: Path, files: FileSystem) -> bool:
    """Return whether the store file exists and can be synced. The sync detects earlier writeback failures."""
    if TABLES_NAME not in files.list_names(str(directory)):
        return False
    try:
        file = files.open(str(directory / TABLES_NAME))
    except OSError as error:
        if is_shortage(error):
            raise
        return False
    try:
        with closing(file):
            file.fdatasync()
    except OSError:
        return False
    return True


def _clear(directory: Path, files: FileSystem) -> None:
    """Remove every file except the marker, or create the directory if it does not exist."""
    try:
        names = files.list_names(str(directory))
    except FileNotFoundError:
        files.make_directory(str(directory))
        return
    for name in names:
        if name != _MARKER:
            files.unlink(str(directory / name))


def _read(directory: Path, files: FileSystem) -> str | None:
    """Return the marker's content, or None if there is no marker."""
    try:
        file = files.open(str(directory / _MARKER), is_read_only=True)
    except FileNotFoundError:
        return None
    try:
        return file.pread(_MARKER_BYTES_MAX, 0).decode("ascii", errors="replace")
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        # If the marker is unreadable, treat the store file as untrusted. The marker will be replaced.
        return ""
    finally:
        file.close()


def _write(directory: Path, text: str, files: FileSystem, name: str = _TEMP_NAME) -> None:
    with _replace_marker(directory, text, files, name):
        pass


@contextmanager
def _replace_marker(directory: Path, text: str, files: FileSystem, name: str) -> Iterator[File]:
    """Write a new marker and yield it. If the ``with`` block succeeds, durably replace the old marker."""
    if name in files.list_names(str(directory)):
        # Remove the temporary file left behind by an interrupted process.
        files.unlink(str(directory / name))
    file = files.open(str(directory / name), is_new=True)
    try:
        file.pwrite(text.encode("ascii"), 0)
        yield file
        file.fdatasync()
    finally:
        file.close()
    files.rename(str(directory / name), str(directory / _MARKER))
    files.sync_directory(str(directory))


def mount_of(path: Path) -> str:
    """Return an id for the mount that contains ``path``, or a random string if the kernel provides no id.

    The device, inode and mount numbers are not sufficient, because they can remain the same across a remount that lost
    unsynced writes.
    """
    if is_tmpfs(path):
        # Identify a tmpfs by its file system id. This is safe because files cannot outlive their tmpfs, and the id
        # remains the same when a restarted container remounts the tmpfs.
        return f"tmpfs-{os.statvfs(path).f_fsid}"
    return _file_system(path) or _unique_mount(path) or f"unknown-{os.urandom(8).hex()}"


def is_tmpfs(path: Path) -> bool:
    """Return whether ``path`` exists on a tmpfs."""
    return file_system_type(path) == _TMPFS_MAGIC


def file_system_type(path: Path) -> int:
    """Return the statfs(2) type of the file system of ``path``, or 0 if it cannot be examined."""
    response = ctypes.create_string_buffer(_STATFS_BYTES)
    has_failed = _LIBC.statfs(os.fsencode(path), response)
    return 0 if has_failed else ctypes.c_long.from_buffer(response).value


def _file_system(path: Path) -> str:
    """Return an id for the file system's kernel object. ext4, XFS, F2FS and Btrfs create one per mount.

    The id does not change when a container mounts the same volume again.
    """
    device = path.stat().st_dev
    link = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    try:
        found = sorted(Path("/sys/fs").glob(f"*/{link.resolve(strict=True).name}"))
        return f"{found[0].parent.name}-{found[0].stat().st_ino}" if found else ""
    except FileNotFoundError, NotADirectoryError, PermissionError:
        # The file system has no block device, or a container hides that part of sysfs.
        return ""


def _unique_mount(path: Path) -> str:
    """Return the unique mount id. This requires Linux 6.8 or later."""
    response = ctypes.create_string_buffer(_STATX_BYTES)
    name = os.fsencode(path)
    if not hasattr(_LIBC, "statx") or _LIBC.statx(
        _AT_FDCWD, name, 0, _STATX_MNT_ID_UNIQUE, response
    ):
        return ""
    mask = int.from_bytes(response.raw[_STATX_MASK], "little")
    number = int.from_bytes(response.raw[_STATX_MNT_ID], "little")
    return f"mount-{number}" if mask & _STATX_MNT_ID_UNIQUE else ""
