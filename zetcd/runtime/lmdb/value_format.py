"""The bytes of a value in a store with checksums; pure.

    value ──► compressed, if it is a large record ──► encrypted, if there is a key ──► checksum ──► cut into parts

The checksum is outermost, so it is verified without a key. Only records of the history are compressed and cut.

Invariants
    - A checksum matches only in the table and under the key that it was made for.
    - No value is more than `RATIO_MAX` times as large as what is stored of it.
"""

from __future__ import annotations

import mmap
import struct
from typing import Final

import zstandard
from google_crc32c import extend

#: Bytes of the checksum behind a value.
CHECKSUM_BYTES: Final = 4
#: First byte of a compressed record. A revision that begins with it is out of reach.
COMPRESSED: Final = 0xC2
#: Bounds what a quota can hold, and so a snapshot and the store after a downgrade. Pods shrink four times.
RATIO_MAX: Final = 16
#: Parts behind the first one, at most.
PARTS_MAX: Final = 3

_pack_checksum: Final = struct.Struct("<I").pack
#: The CRC32C of any bytes that end with their own CRC32C.
_RESIDUE: Final = 0x48674BC7
_PAGE_BYTES: Final = mmap.PAGESIZE
_PAGE_HEADER_BYTES: Final = 16
#: LMDB gives a value pages of its own unless two fit into a page, with their keys.
SHARED_BYTES_MAX: Final = (_PAGE_BYTES - _PAGE_HEADER_BYTES) // 2 - 28
#: Four of them fill a page.
_PART_BYTES: Final = (_PAGE_BYTES - _PAGE_HEADER_BYTES) // 4 - 28
#: A last page that is fuller than this is not worth replacing by parts.
_REST_BYTES_MAX: Final = 3 * _PART_BYTES
_COMPRESSOR: Final = zstandard.ZstdCompressor(level=1)
_DECOMPRESSOR: Final = zstandard.ZstdDecompressor()
_MARK: Final = bytes([COMPRESSED])


def with_checksum(table: int, key: bytes, content: bytes) -> bytes:
    """Return ``content`` with its checksum."""
    return content + _pack_checksum(extend(table, key + content))


def is_intact(table: int, key: bytes, stored: bytes) -> bool:
    """Return whether `with_checksum` has made ``stored`` for this place."""
    checksum: int = extend(table, key + stored)
    return checksum == _RESIDUE


def compressed(record: bytes) -> bytes:
    """Return a record in fewer bytes; itself if that saves less than an eighth, or exceeds `RATIO_MAX`."""
    frame = _COMPRESSOR.compress(record)
    is_worth = 8 * len(frame) <= 7 * len(record) and len(record) <= RATIO_MAX * len(frame)
    return _MARK + frame if is_worth else record


def decompressed(content: bytes) -> bytes | None:
    """Return the record that `compressed` has changed; None: it has not made ``content``."""
    frame = content[1:]
    try:
        if 0 < zstandard.frame_content_size(frame) <= RATIO_MAX * len(frame):
            return _DECOMPRESSOR.decompress(frame)
    except zstandard.ZstdError:
        pass
    return None


def parts_of(table: int, key: bytes, stored: bytes) -> list[bytes]:
    """Cut a large value into what fills whole pages, and small parts that share pages with other values.

    Readers look for further parts when the first one does not match its checksum.
    """
    rest = (len(stored) + _PAGE_HEADER_BYTES) % _PAGE_BYTES
    if not 0 < rest <= _REST_BYTES_MAX:
        return [stored]
    first = max(len(stored) - rest, _PART_BYTES)
    parts = [stored[:first]]
    if is_intact(table, key, parts[0]):
        # By chance, or because a client has chosen its value so.
        return [stored]
    return parts + [stored[at : at + _PART_BYTES] for at in range(first, len(stored), _PART_BYTES)]
