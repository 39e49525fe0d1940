"""Opens snapshot files and verifies their digests."""

from __future__ import annotations

import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from zetcd.common.go_text import os_error_text
from zetcd.common.presence import exists, is_dir
from zetcd.config.loading import contains_log
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.buckets import DIGEST_BYTES, SECTOR_BYTES
from zetcd.errors import CorruptSnapshot
from zetcd.offline.job_thread import JobThread
from zetcd.runtime.files.etcd_files import has_etcd_store
from zetcd.telemetry.progress import Progress, no_progress

_CHUNK_BYTES: Final = 1024 * 1024
_EXPORT: Final = "to create a snapshot file from a stopped member, run: zetcdutl export --data-dir DIRECTORY FILE"
_RESTORE: Final = "to restore from an archive, run: zetcd backup restore --from ARCHIVE"
#: zetcd file types that users may mistake for snapshots. Each entry contains the offset of the magic number (negative
#: if relative to the end of the file), the magic number itself, a description, and advice for the user.
_OWN_FILES: Final = (
    (-64, b"zetcdCKP", "a checkpoint or a base backup", f"{_EXPORT}; or {_RESTORE}"),
    (0, b"zetcdARC", "an archive segment", _RESTORE),
    (16, b"\xde\xc0\xef\xbe", "a zetcd store file", _EXPORT),
)


class UnreadableFile(Exception):
    """Raised when a file cannot be opened. The error message matches etcdutl's."""


@contextmanager
def open_snapshot(
    path: Path,
    *,
    verifies: bool,
    needs_digest: bool = False,
    is_looked_up: bool = False,
    progress: Progress = no_progress,
) -> Iterator[BoltReader]:
    """Open a snapshot file for reading.

    Args:
        path: The path of the snapshot file.
        verifies: Whether to read the entire file and verify its digest, if present. This may run beside the ``with``
            block, which must call `BoltReader.confirm` before it makes anything final.
        needs_digest: Whether to reject a file that has no digest.
        is_looked_up: Whether to stat the file before opening it, as some etcdutl commands do. If true, a missing file
            is reported as a ``stat`` error rather than an ``open`` error.
        progress: Receives the progress of the verification.

    Raises:
        CorruptSnapshot: the file has been truncated or modified.
        UnreadableFile: the file is missing, unreadable, or in use by a running etcd process.
        OSError: an I/O error occurred while reading the file.
    """
    descriptor = _open(path, is_looked_up=is_looked_up)
    try:
        _refuse_in_use(descriptor, path)
        size = os.fstat(descriptor).st_size
        _refuse_own_file(descriptor, path, size)
        has_digest = size % SECTOR_BYTES == DIGEST_BYTES
        if needs_digest and not has_digest:
            raise CorruptSnapshot(
                f"{path} has no trailing digest. Either the file was copied from a data directory, or it is "
                "truncated (use --skip-hash-check if it was copied)"
            )
        if verifies and 0 < size % SECTOR_BYTES < DIGEST_BYTES and size > SECTOR_BYTES:
            raise CorruptSnapshot(f"{path} is truncated: it has only a part of its trailing digest")
        data_bytes = size - DIGEST_BYTES if has_digest else size
        with closing(JobThread[None]()) as thread:
            if verifies and has_digest:
                thread.give(partial(_verify, descriptor, path, data_bytes, progress))
            try:
                reader = BoltReader(partial(os.pread, descriptor), data_bytes)
                reader.confirm = thread.collect
                yield reader
            except Exception:
                thread.collect()  # A wrong digest explains any other error.
                raise
            thread.collect()
    finally:
        os.close(descriptor)


def store_in(directory: Path) -> Path:
    """Return the path of the store file in an etcd data directory.

    Raises:
        UnreadableFile: the directory belongs to zetcd rather than etcd.
    """
    file = directory / "member" / "snap" / "db"
    if has_etcd_store(directory):
        return file
    if contains_log(str(directory / "wal")) and is_dir(directory / "member"):
        raise UnreadableFile(
            f"{directory} is a zetcd data directory, not an etcd data directory; {_EXPORT}"
        )
    if any(directory.glob("*/log/*.zlog*")):
        raise UnreadableFile(f"{directory} is an archive, not an etcd data directory; {_RESTORE}")
    if exists(file):
        raise UnreadableFile(f"{file} is blank, because etcd has never served from {directory}")
    return file


def _refuse_own_file(descriptor: int, path: Path, size: int) -> None:
    for offset, magic, kind, advice in _OWN_FILES:
        if size >= abs(offset) and os.pread(descriptor, len(magic), offset % max(size, 1)) == magic:
            raise CorruptSnapshot(f"{path} is {kind}, not a snapshot file; {advice}")


def _open(path: Path, *, is_looked_up: bool) -> int:
    call = "stat"
    try:
        if is_looked_up:
            path.stat()
        call = "open"
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise UnreadableFile(os_error_text(error, call)) from error


def _refuse_in_use(descriptor: int, path: Path) -> None:
    """Reject a file that etcd is currently using, because the file could change while being read."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        raise UnreadableFile(
            f"{path} is in use by a running etcd process; stop etcd first, or take a snapshot with: etcdctl "
            "snapshot save"
        ) from None
    except OSError:
        # Some file systems do not support locking, and snapshot files can be read without a lock.
        return


def _verify(descriptor: int, path: Path, data_bytes: int, progress: Progress) -> None:
    digest = hashlib.sha256()
    offset = 0
    while offset < data_bytes:
        chunk = os.pread(descriptor, min(_CHUNK_BYTES, data_bytes - offset), offset)
        if not chunk:
            raise CorruptSnapshot(f"{path} was truncated while it was being read")
        digest.update(chunk)
        offset += len(chunk)
        progress("verifying the snapshot", offset, data_bytes)
    expected = os.pread(descriptor, DIGEST_BYTES, data_bytes)
    if digest.digest() != expected:
        raise CorruptSnapshot(f"{path}: expected sha256 {expected.hex()}, got {digest.hexdigest()}")
