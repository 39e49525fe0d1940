"""Uses stamp files to prevent a member from starting with a mismatched log, store and checkpoints.

etcd stores everything in ``member/``, so etcd runbooks copy, replace and remove only that directory. zetcd stores only
its checkpoints there, and has separate directories for the log and the store. To detect a mismatch, each directory
contains a stamp with a shared random id and a counter that is incremented on every startup and shutdown. Older releases
ignore these files.

The stamp in ``member/`` is written first, so its counter is always equal to the log's counter or one ahead of it, even
after a crash. The store is a cache. It is stamped only at shutdown, because a copy of the store is trusted only after a
clean shutdown.

Copying an older backup over the directories overwrites every stamp but does not delete any files. To detect this, the
log's stamp is also encoded in the *name* of an empty marker file that survives the copy. ``member/`` has a marker file
as well. If a stamp has an invalid checksum, or is missing even though its marker file exists, it is considered damaged
and is rewritten.

A start or a stop costs three disk writes and no journal commit: both stamps are overwritten in place, and the marker
files and the store's stamp are not synced. A power loss can leave those files older or empty, which every check allows.
The wal actor syncs the log's directory, and with it the marker file, before it acknowledges anything.
"""

from __future__ import annotations

import os
import secrets
import shlex
import zlib
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import structlog

from zetcd.common.presence import exists, is_dir, matching
from zetcd.config.loading import contains_log
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, decode_segment_header
from zetcd.errors import DataDirMismatch, WalCorruption
from zetcd.runtime.files.damaged_files import BEFORE_RECOVERY_NAME
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.etcd_files import block_etcd, has_etcd_store
from zetcd.runtime.files.history_file import HISTORY_NAME
from zetcd.runtime.lmdb.file_names import TABLES_NAME


class Stamp(msgspec.Struct, frozen=True):
    """The JSON contents of a stamp file."""

    id: str
    #: The stamp's counter. A value of 0 in the log's stamp means that ``member/`` may not have been stamped yet.
    number: int
    #: A human-readable description of when and how this data was created.
    origin: str
    #: A checksum of the other fields, or 0 if the stamp was written by an older release.
    checksum: int = 0

    def with_checksum(self) -> Stamp:
        """Return the stamp with its checksum filled in."""
        text = f"{self.id} {self.number} {self.origin}"
        return msgspec.structs.replace(self, checksum=zlib.crc32(text.encode()))

    def __str__(self) -> str:
        """Return a description of the stamped data for use in error messages."""
        text = f"data {self.id[:8]} ({self.origin[:80]})"
        return "".join(each if each.isprintable() else "?" for each in text)


#: A placeholder for an unreadable stamp. Such stamps are ignored and then rewritten.
_DAMAGED: Final = Stamp("", 0, "")
_STAMP_BYTES_MAX: Final = 1_024
#: Stamps are padded to this size, so that an update changes one sector and leaves the file's size as it is.
_STAMP_BYTES: Final = 256
#: The glob pattern for the marker files, whose names contain a stamp's id and counter.
_NAMED_STAMPS: Final = "stamp-*-*"


class MemberDirectories(NamedTuple):
    """The directories that contain a member's data."""

    data_dir: Path
    wal_dir: Path

    @property
    def member_dir(self) -> Path:
        """The directory that contains the checkpoints."""
        return self.data_dir / "member"

    @property
    def store_dir(self) -> Path:
        """The directory that contains the LMDB file."""
        return self.data_dir / "db"

    @property
    def log_stamp(self) -> Path:
        """The path of the log's stamp file.

        The file has a distinct name because it may share a directory with one of the other stamps.
        """
        return self.wal_dir / "log-stamp"

    @property
    def member_stamp(self) -> Path:
        """The path of the stamp file for the checkpoints."""
        return self.member_dir / "stamp"

    @property
    def store_stamp(self) -> Path:
        """The path of the stamp file for the store."""
        return self.store_dir / "stamp"


# --- checking ---------------------------------------------------------------------------------------


def refuse_mixed_directories(parts: MemberDirectories) -> None:
    """Check that the log, the store and ``member/`` belong together. No files are modified.

    Raises:
        DataDirMismatch: the directories do not belong together. The message describes the mismatch and how to resolve
            it.
    """
    log, member = _read(parts.log_stamp), _read(parts.member_stamp)
    if _DAMAGED in (log, member) or _is_stamp_missing(parts, log, member):
        return
    check = _problem_with_log if contains_log(str(parts.wal_dir)) else _problem_without_log
    if problem := check(parts, log, member):
        raise DataDirMismatch(
            f"{problem}. Nothing was changed. Unlike etcd, zetcd stores its data in three directories that must "
            f"be copied, replaced or removed together: {parts.member_dir}, {parts.wal_dir}, {parts.store_dir}"
        )


def _is_stamp_missing(parts: MemberDirectories, log: Stamp | None, member: Stamp | None) -> bool:
    """Return whether a stamp file is missing even though its marker file matches the other directory's stamp."""
    if log is None and member is not None:
        return exists(_marker_path(parts.wal_dir, member))
    return (
        log is not None
        and member is None
        and not has_etcd_store(parts.data_dir)
        and exists(_marker_path(parts.member_dir, log))
    )


def _marker_path(directory: Path, stamp: Stamp) -> Path:
    return directory / f"stamp-{stamp.id}-{stamp.number}"


def is_overwritten(parts: MemberDirectories) -> bool:
    """Return whether the log's directory was overwritten with an older copy of itself."""
    log = _read(parts.log_stamp)
    if log is None:
        return False
    markers = matching(parts.wal_dir, _NAMED_STAMPS)
    if any(log.id not in each.name for each in markers):
        # `zetcd recover` has moved the copy's original aside, and the copy has overwritten the successor's files.
        aside = f"{BEFORE_RECOVERY_NAME}-*"
        for each in (*matching(parts.data_dir, f"{aside}/wal"), *matching(parts.wal_dir, aside)):
            if _owner(each) == _owner(parts.wal_dir):
                markers += matching(each, _NAMED_STAMPS)
    names = (each.name.split("-") for each in markers)
    return any(
        name[1] == log.id and name[2].isdecimal() and int(name[2]) > log.number for name in names
    )


def _owner(wal_dir: Path) -> int:
    """Return the id of the member that wrote a log's first segment, or 0 if it cannot be read."""
    for first in matching(wal_dir, "*.wal")[:1]:
        with suppress(WalCorruption, OSError), first.open("rb") as file:
            return decode_segment_header(file.read(SEGMENT_HEADER_BYTES), first.name).member_id
    return 0


def _problem_without_log(parts: MemberDirectories, log: Stamp | None, member: Stamp | None) -> str:
    """Describe any mismatch between the directories when the log has no segments.

    A stamp with no accompanying data is accepted, because it can be left behind if the first startup is interrupted.
    """
    if log is not None and log == member and exists(parts.wal_dir / HISTORY_NAME):
        # This is the correct directory, but its segments are missing. Log recovery will report this as damage.
        return ""
    is_foreign = member is not None and (log is None or log.id != member.id)
    if is_foreign or matching(parts.member_dir, "snap/*.checkpoint"):
        left = f"{parts.member_dir} belongs to {member or 'a member that has run'}"
    elif member is None and exists(parts.store_dir / TABLES_NAME):
        left = f"{parts.store_dir} contains a store from a previous run"
    else:
        return ""
    return (
        f"{left}, but the log for that data is not in {parts.wal_dir}. Put the wal directory for that data at "
        "that path, or correct the wal-dir setting. If the log has been lost, move the member/ and db "
        "directories aside. The member will then start empty and get its data from the other members or from a "
        "restored backup"
    )


def _problem_with_log(parts: MemberDirectories, log: Stamp | None, member: Stamp | None) -> str:
    if member is None:
        is_expected = not is_dir(parts.member_dir) or (log is not None and log.number > 0)
        return _missing_member(parts, log) if is_expected else ""
    if log is None or log.id != member.id:
        return (
            f"{parts.member_dir} belongs to {member}, but the log in {parts.wal_dir} belongs to "
            f"{log or 'other data'}. To use the data in member/, move the wal and db directories aside and put "
            "back the wal directory that matches member/. To use the data in the log, put back the member/ "
            "directory that matches the log"
        )
    if not log.number <= member.number <= log.number + 1:
        older = parts.member_dir if member.number < log.number else parts.wal_dir
        return (
            f"{older} is from an older copy than the rest of {log}: the counter in the stamp file is "
            f"{member.number} for member/ but {log.number} for the log. To roll back, put back all three "
            "directories from the same copy, or restore a snapshot. To use the data in the log, run: "
            f"{_rm(parts.log_stamp, parts.member_stamp)}"
        )
    store = _read(parts.store_stamp)
    if store is not None and store != _DAMAGED and store.id != log.id:
        return (
            f"{parts.store_dir} belongs to {store}, but the log in {parts.wal_dir} belongs to {log}. To use the "
            "data in the store, also put back the wal and member directories that match the store. To use the "
            "data in the log, move the db directory aside; the store will be rebuilt"
        )
    return ""


def _missing_member(parts: MemberDirectories, log: Stamp | None) -> str:
    still = f"the log in {parts.wal_dir} belongs to {log or 'a member that has run'}"
    if has_etcd_store(parts.data_dir):
        source = shlex.quote(str(parts.data_dir))
        return (
            f"{parts.member_dir} contains etcd data, but {still}. To use the etcd data, import it into a new "
            f"directory: zetcdutl import {source} --data-dir DIRECTORY. To use the data in the log, put back the "
            "member/ directory that matches the log"
        )
    if matching(parts.member_dir, "snap/*.checkpoint"):
        return (
            f"{parts.member_dir} contains checkpoints but no stamp file to identify them, and {still}. To use "
            "the checkpoints, move the wal and db directories aside and put back the wal directory that matches "
            "the checkpoints. To use the data in the log, put back the member/ directory that matches the log"
        )
    keep = f"mkdir -p {shlex.quote(str(parts.member_dir))} && {_rm(parts.log_stamp)}"
    return (
        f"{parts.member_dir} was removed or replaced, but {still}. To start this member with no data, move the "
        "wal and db directories aside as well. To keep the data, put the member/ directory back. If "
        f"member/ has been lost and you want to keep the data, run: {keep}"
    )


def _rm(*paths: Path) -> str:
    return shlex.join(["rm", "-f", *map(str, paths)])


def _read(path: Path) -> Stamp | None:
    try:
        with path.open("rb") as file:
            stamp = msgspec.json.decode(file.read(_STAMP_BYTES_MAX), type=Stamp)
    except FileNotFoundError:
        return None
    except OSError, msgspec.DecodeError, UnicodeDecodeError:
        return _DAMAGED
    return (
        stamp.with_checksum() if stamp.checksum in (0, stamp.with_checksum().checksum) else _DAMAGED
    )


# --- stamping ---------------------------------------------------------------------------------------


def stamp_new(parts: MemberDirectories, how: str) -> None:
    """Stamp the directories with a new id. ``how`` describes the data's origin, such as "restored".

    Raises:
        OSError: a disk operation failed.
    """
    files = OSFileSystem()
    files.make_directory(str(parts.member_dir))
    for stale in (parts.member_stamp, parts.store_stamp):
        if exists(stale):
            stale.unlink()
            files.sync_directory(str(stale.parent))
    first = Stamp(secrets.token_hex(16), 0, f"{how} {datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}")
    _advance(parts, first)


def stamp_start(parts: MemberDirectories) -> None:
    """Update the stamps at startup, after `refuse_mixed_directories`. A full disk does not prevent startup."""
    log, member = _read(parts.log_stamp), _read(parts.member_stamp)
    has_log = contains_log(str(parts.wal_dir))
    try:
        if log is None or _DAMAGED in (log, member) or not has_log:
            stamp_new(parts, "upgraded" if has_log else "first started")
        else:
            _advance(parts, log)
    except OSError as error:
        _warn(error)


def stamp_stop(parts: MemberDirectories) -> None:
    """Update the stamps at shutdown, so that a copy taken from the running member is recognized as older."""
    log, member = _read(parts.log_stamp), _read(parts.member_stamp)
    if log is None or log == _DAMAGED or log != member or is_overwritten(parts):
        # A directory was replaced while the member was running. Leave the stamps unchanged so that the mismatch is
        # detected on the next startup.
        return
    try:
        # The store comes first, so that its stamp shares a journal commit with the saved store.
        if is_dir(parts.store_dir) and _read(parts.store_stamp) in (None, _DAMAGED):
            with suppress(OSError):
                parts.store_stamp.touch(0o600)
                parts.store_stamp.write_bytes(_encode(log))
        _advance(parts, log)
    except OSError as error:
        _warn(error)


def _advance(parts: MemberDirectories, log: Stamp) -> None:
    # After a kill or a failed sync, ``log`` may exist only in the page cache, and another sync would prove nothing.
    # Write it again, because ``member/`` must never get two steps ahead of the log's stamp on disk.
    _write(parts.log_stamp, log)
    stamp = msgspec.structs.replace(log, number=log.number + 1)
    _write(parts.member_stamp, stamp)
    _write(parts.log_stamp, stamp)
    for directory in (parts.member_dir, parts.wal_dir):
        earlier, named = set(matching(directory, _NAMED_STAMPS)), _marker_path(directory, stamp)
        named.touch(0o600)
        for each in earlier - {named}:
            each.unlink()
    block_etcd(parts.data_dir, parts.wal_dir)


def _encode(stamp: Stamp) -> bytes:
    return msgspec.json.encode(stamp.with_checksum()).ljust(_STAMP_BYTES - 1) + b"\n"


def _write(path: Path, stamp: Stamp) -> None:
    """Write a stamp durably, in place if possible."""
    files, content = OSFileSystem(), _encode(stamp)
    is_new = not _can_overwrite(path, len(content))
    written = path.with_name(f"{path.name}.new") if is_new else path
    if is_new:
        written.unlink(missing_ok=True)
    with closing(files.open(str(written), is_new=is_new)) as file:
        file.pwrite(content, 0)
        file.fdatasync()
    if is_new:
        files.rename(str(written), str(path))
        files.sync_directory(str(path.parent))


def _can_overwrite(path: Path, size: int) -> bool:
    """Return whether ``path`` is an intact stamp of this size that no backup shares through a hard link."""
    if _read(path) in (None, _DAMAGED):
        return False
    found = path.stat()
    return found.st_size == size and found.st_nlink == 1 and os.access(path, os.W_OK)


def _warn(error: OSError) -> None:
    structlog.get_logger().warning("cannot write the data directory's stamp file", error=str(error))
