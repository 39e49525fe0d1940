"""Copies a store file between memory and disk, using a checksum to detect damage to the on-disk copy.

Offline tools and older releases may modify the saved file without updating the checksum. Any such write changes the
first LMDB pages and the file's modification time. If both have changed, the checksum is ignored.
"""

from __future__ import annotations

import errno
import mmap
import os
import time
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

import google_crc32c
import msgspec

from zetcd.runtime.files.durable import OSFile, OSFileSystem
from zetcd.runtime.lmdb.failures import damage

CHECKSUM_NAME: Final = "checksum"
TEMP_NAME: Final = "data.mdb.saving"
_CHUNK_BYTES: Final = 256 * 1024
#: The number of bytes to copy between syncs. Regular syncs are needed because dirty pages count against the memory
#: limit.
_UNSYNCED_BYTES_MAX: Final = 64 * 1024 * 1024
#: The delays between retries when a read fails with EIO. The file is considered damaged only if every retry fails.
_RETRY_SECONDS: Final = (0.5, 1.0, 3.0)


class _Checksum(msgspec.Struct, frozen=True):
    """The JSON contents of the checksum file."""

    crc32c: int
    head_crc32c: int
    modified_ns: int


def save_file(source: Path, target: Path) -> None:
    """Durably copy a store to disk, together with its checksum. The store must have no writer.

    All changes are made before the first sync, so that one journal commit covers them. A power loss can therefore leave
    ``target`` incomplete, and the caller must not mark it as trusted until this function returns.

    Raises:
        OSError: a disk error occurred. The copy has been removed.
    """
    copy = target.with_name(TEMP_NAME)
    try:
        with _create(copy) as tables, _create(target.with_name(CHECKSUM_NAME)) as checksum:
            checksum.write(msgspec.json.encode(_checksum_of(copy, _copy(source, tables))))
            checksum.flush()
            # This starts the writeback without waiting for it.
            OSFile(checksum.fileno()).drop_cache()
            copy = copy.rename(target)
            _sync(tables)
            _sync(checksum)
    except BaseException:
        copy.unlink(missing_ok=True)
        raise
    OSFileSystem().sync_directory(str(target.parent))


def load_file(source: Path, target: Path) -> bool:
    """Copy a store into memory, and return whether a checksum has confirmed the copy. It must have no writer.

    Raises:
        lmdb.CorruptedError: the file does not match its saved checksum or has a bad sector.
        OSError: the disk failed, or the tmpfs is full.
    """
    with _create(target) as tables:
        found = _checksum_of(source, _copy(source, tables))
    with suppress(OSError, msgspec.DecodeError, UnicodeDecodeError):
        saved = msgspec.json.decode(source.with_name(CHECKSUM_NAME).read_bytes(), type=_Checksum)
        holds = saved.head_crc32c == found.head_crc32c or saved.modified_ns == found.modified_ns
        if holds and saved.crc32c != found.crc32c:
            raise damage(
                f"{source} does not match the checksum that was recorded when it was saved"
            )
        return holds
    return False


def _copy(source: Path, writer: BinaryIO) -> int:
    """Copy a file, and return its CRC-32C. The end of the copy is not synced."""
    crc = size = 0
    with source.open("rb") as reader:
        os.posix_fadvise(reader.fileno(), 0, 0, os.POSIX_FADV_SEQUENTIAL)
        while chunk := _read_chunk(reader, size):
            crc = google_crc32c.extend(crc, chunk)
            size += writer.write(chunk)
            if size % _UNSYNCED_BYTES_MAX == 0:
                _sync(writer)
    writer.flush()
    return crc


def _read_chunk(file: BinaryIO, offset: int) -> bytes:
    for pause in (*_RETRY_SECONDS, 0.0):
        try:
            return os.pread(file.fileno(), _CHUNK_BYTES, offset)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
        time.sleep(pause)
    raise damage(f"{file.name} cannot be read from offset {offset}: {os.strerror(errno.EIO)}")


def _checksum_of(path: Path, crc: int) -> _Checksum:
    with path.open("rb") as file:
        head = file.read(2 * mmap.PAGESIZE)
    return _Checksum(crc, google_crc32c.value(head), path.stat().st_mtime_ns)


def _create(path: Path) -> BinaryIO:
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb")


def _sync(file: BinaryIO) -> None:
    file.flush()
    os.fdatasync(file.fileno())
