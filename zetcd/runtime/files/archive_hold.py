"""Reads and writes the hold file and the summary file that an archiver stores in the log directory."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

import msgspec

from zetcd.common.presence import exists
from zetcd.common.scalars import Index
from zetcd.core.archive.hold import HOLD_NAME, NOTHING_ARCHIVED, Hold, decode_hold, encode_hold
from zetcd.core.archive.memory import MEMORY_DECODER, MEMORY_NAME
from zetcd.core.archive.summary import SUMMARY_NAME, ArchiveSummary
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.durable import FILE_MODE, OSFileSystem
from zetcd.runtime.files.remembered import read_persisted

#: The number of bytes to read. This is more than enough for the single line in the hold file.
_READ_BYTES = 128
_SUMMARY_DECODER = msgspec.json.Decoder(ArchiveSummary)


def read_hold(path: str) -> Hold | None:
    """Return the archiver's retention hold on the log, or None if the log is not being archived."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return None
    except OSError:
        return NOTHING_ARCHIVED
    try:
        return decode_hold(os.read(descriptor, _READ_BYTES))
    except OSError:
        return NOTHING_ARCHIVED
    finally:
        os.close(descriptor)


def waited_seconds(wal_dir: Path, archived: Index, wall_seconds: float) -> float:
    """Return how long the oldest unarchived entry has waited, based on state saved before the member restarted."""
    memory = read_persisted(wal_dir / MEMORY_NAME, MEMORY_DECODER)
    is_known = memory.own_index == archived and memory.waits_since
    return max(0.0, wall_seconds - memory.waits_since) if is_known else 0.0


def read_summary(wal_dir: Path) -> ArchiveSummary | None:
    """Return the latest archive summary, or None if there is no archive or the summary cannot be read."""
    try:
        (wal_dir / HOLD_NAME).stat()
        return _SUMMARY_DECODER.decode((wal_dir / SUMMARY_NAME).read_bytes())
    except OSError, ValueError, msgspec.MsgspecError:
        return None


def requested_checkpoint(wal_dir: Path) -> Index:
    """Return the minimum checkpoint index that the archiver has requested, or 0 if there is no request."""
    summary = read_summary(wal_dir)
    return 0 if summary is None else summary.checkpoint_wanted


def write_summary(wal_dir: Path, summary: ArchiveSummary) -> None:
    """Rewrite the summary file if it has changed.

    The file is not synced, because it will be rewritten the next time the archive is listed.
    """
    if summary == read_summary(wal_dir):
        return
    partial = wal_dir / f"{SUMMARY_NAME}.partial"
    partial.unlink(missing_ok=True)
    with partial.open("xb") as file:
        # The archiver may run as root, and the member must be able to read the file.
        os.fchmod(file.fileno(), 0o644)
        file.write(msgspec.json.encode(summary))
    partial.replace(wal_dir / SUMMARY_NAME)


def update_summary(wal_dir: Path, **changes: object) -> None:
    """Update the given fields of the summary. Do nothing if the log is not being retained for an archive."""
    if exists(wal_dir / HOLD_NAME):
        write_summary(
            wal_dir, msgspec.structs.replace(read_summary(wal_dir) or ArchiveSummary(), **changes)
        )


class ArchiveHold:
    """The file that an archiver uses to prevent unarchived log entries from being deleted.

    Only one process may write to the file at a time.

    The file contains a single line that is overwritten in place. At worst, a torn read or write causes the log to be
    retained longer than necessary.
    """

    def __init__(self, wal_dir: Path) -> None:
        """Lock the hold file, creating it if necessary, so that the log is retained until it has been archived.

        Raises:
            DataDirMismatch: another process is already archiving this log.
            OSError: the file cannot be written.
        """
        path = self._path = wal_dir / HOLD_NAME
        is_new = not exists(path)
        self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)
        try:
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if is_new:
                self.write(NOTHING_ARCHIVED)
                OSFileSystem().sync_directory(str(wal_dir))
        except BlockingIOError:
            self.close()
            raise DataDirMismatch(
                f"another process is already archiving the log in {wal_dir}"
            ) from None
        except OSError:
            self.close()
            raise

    def is_same_file(self) -> bool:
        """Return whether the path still refers to the open file. This detects a replaced data directory."""
        try:
            return os.path.samestat(self._path.stat(), os.fstat(self._descriptor))
        except FileNotFoundError:
            return False

    def write(self, hold: Hold) -> None:
        """Durably record the archive's progress."""
        os.pwrite(self._descriptor, encode_hold(hold), 0)
        os.fdatasync(self._descriptor)

    def close(self) -> None:
        """Unlock the file but leave it in place, so that unarchived log entries are still retained."""
        os.close(self._descriptor)
