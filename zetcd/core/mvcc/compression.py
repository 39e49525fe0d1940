"""Defines the format of records with compressed values.

    0xC2 | CRC32C of the uncompressed record (4 bytes) | header | key | value as a zstd frame

The header and key are not compressed, so checkpoints and compaction can process a record without decompressing it.
Every function in this module accepts both compressed and uncompressed records.

Invariant: a value is at most `RATIO_MAX` times the size of its compressed frame.
"""

from __future__ import annotations

import struct
from typing import Final

import google_crc32c
import zstandard

from zetcd.common.zstd import compress, raise_if_out_of_memory
from zetcd.core.mvcc.record import HEADER_BYTES, unpack_header

#: The first byte of a compressed record. An uncompressed record starts with a revision, which is never large enough to
#: begin with this byte.
COMPRESSED: Final = 0xC2
#: Maximum compression ratio. It limits how much uncompressed data can fit within the quota, and therefore the size of a
#: snapshot or a downgraded store. For comparison, Kubernetes pods compress by a factor of four.
RATIO_MAX: Final = 16

_PREFIX: Final = struct.Struct(">BI")
_PREFIX_BYTES: Final = _PREFIX.size
_LEVEL: Final = 1
_COMPRESSOR: Final = zstandard.ZstdCompressor(level=_LEVEL)
_DECOMPRESSOR: Final = zstandard.ZstdDecompressor()


def is_compressed(record: bytes) -> bool:
    """Return whether a record is stored in compressed form."""
    return len(record) > 0 and record[0] == COMPRESSED


def compress_record(record: bytes) -> bytes:
    """Compress a record if compression is worthwhile.

    The record is returned unchanged if compression would save less than an eighth of its size, or if the compression
    ratio would exceed `RATIO_MAX`.
    """
    if is_compressed(record):
        return record
    at: int = HEADER_BYTES + unpack_header(record)[4]
    return _with_frame(record, at, compress(_COMPRESSOR, record[at:]))


def compress_records(rows: list[tuple[bytes, bytes]], small_max: int) -> list[tuple[bytes, bytes]]:
    """Like `compress_record` for each record over ``small_max`` bytes, but thread-safe and mostly without the GIL."""
    large = [at for at, row in enumerate(rows) if len(row[1]) > small_max]
    starts: list[int] = [HEADER_BYTES + unpack_header(rows[at][1])[4] for at in large]
    values = [rows[at][1][starts[n] :] for n, at in enumerate(large)]
    if not any(values) or "multi_compress_to_buffer" not in zstandard.backend_features:
        return rows
    try:
        frames = zstandard.ZstdCompressor(level=_LEVEL).multi_compress_to_buffer([*values])
    except zstandard.ZstdError as error:
        raise_if_out_of_memory(error)
        raise
    for n, at in enumerate(large):
        rows[at] = rows[at][0], _with_frame(rows[at][1], starts[n], frames[n].tobytes())
    return rows


def _with_frame(record: bytes, at: int, frame: bytes) -> bytes:
    if 8 * (at + len(frame)) > 7 * len(record) or len(record) - at > RATIO_MAX * len(frame):
        return record
    return _PREFIX.pack(COMPRESSED, google_crc32c.value(record)) + record[:at] + frame


def decompress_record(record: bytes) -> bytes | None:
    """Return the uncompressed record, or None if the record is damaged."""
    if not is_compressed(record):
        return record
    try:
        head = head_of(record)
        frame = record[_PREFIX_BYTES + len(head) :]
        if not 0 < zstandard.frame_content_size(frame) <= RATIO_MAX * len(frame):
            return None
        plain = head + _DECOMPRESSOR.decompress(frame)
    except (struct.error, zstandard.ZstdError) as error:
        raise_if_out_of_memory(error)
        return None
    return plain if google_crc32c.value(plain) == plain_checksum(record) else None


def head_of(record: bytes) -> bytes:
    """Return a byte string that starts with the record's header and key, without decompressing the value."""
    if not is_compressed(record):
        return record
    key_length: int = unpack_header(record, _PREFIX_BYTES)[4]
    return record[_PREFIX_BYTES : _PREFIX_BYTES + HEADER_BYTES + key_length]


def with_blank_value(record: bytes) -> bytes:
    """Return an uncompressed record with the same head and size. Its value is arbitrary."""
    return head_of(record).ljust(plain_size(record), b"\0")


def plain_checksum(record: bytes) -> int:
    """Return the CRC32C of the uncompressed record."""
    if is_compressed(record):
        return int(_PREFIX.unpack_from(record)[1])
    return int(google_crc32c.value(record))


def plain_size(record: bytes) -> int:
    """Return the uncompressed size of a record."""
    if not is_compressed(record):
        return len(record)
    head_bytes = len(head_of(record))
    return head_bytes + zstandard.frame_content_size(record[_PREFIX_BYTES + head_bytes :])
