"""Defines how values are encoded in a store with checksums. This module performs no I/O.

    value ──► compress (large records only) ──► encrypt (if enabled) ──► add checksum ──► split into parts

The checksum is added after encryption, so it can be verified without the encryption key. Only the records that hold
MVCC key history are compressed (see `zetcd.core.mvcc.compression`) and split.

Invariant: a checksum is valid only for the table and key that it was computed for.
"""

from __future__ import annotations

import mmap
import struct
from typing import Final

from google_crc32c import extend

#: The size of the checksum that follows each value.
CHECKSUM_BYTES: Final = 4
#: The maximum number of continuation parts in a split value.
PARTS_MAX: Final = 3

_pack_checksum: Final = struct.Struct("<I").pack
#: The constant that results from computing the CRC32C of any data followed by its own CRC32C.
_RESIDUE: Final = 0x48674BC7
_PAGE_BYTES: Final = mmap.PAGESIZE
_PAGE_HEADER_BYTES: Final = 16
#: The size of the largest value that can share a page. LMDB uses overflow pages unless two values and their keys fit on
#: a single page.
SHARED_BYTES_MAX: Final = (_PAGE_BYTES - _PAGE_HEADER_BYTES) // 2 - 28
#: The value of `SHARED_BYTES_MAX` on a machine with the smallest pages.
SHARED_BYTES_MIN: Final = (4096 - _PAGE_HEADER_BYTES) // 2 - 28
#: The size of a continuation part, chosen so that four parts fill a page.
_PART_BYTES: Final = (_PAGE_BYTES - _PAGE_HEADER_BYTES) // 4 - 28
#: A value is not split if it uses more than this many bytes of its last page, because splitting would save too little
#: space.
_LAST_PAGE_BYTES_MAX: Final = 3 * _PART_BYTES


def with_checksum(table: int, key: bytes, content: bytes) -> bytes:
    """Return ``content`` with its checksum appended."""
    return content + _pack_checksum(extend(table, key + content))


def is_intact(table: int, key: bytes, stored: bytes) -> bool:
    """Return whether ``stored`` has a valid checksum for this table and key."""
    checksum: int = extend(table, key + stored)
    return checksum == _RESIDUE


def parts_of(table: int, key: bytes, stored: bytes) -> list[bytes]:
    """Split a large value into a main part that fills whole pages and smaller parts that can share pages.

    Readers look for continuation parts if the first part does not have a valid checksum on its own.
    """
    rest = (len(stored) + _PAGE_HEADER_BYTES) % _PAGE_BYTES
    if not 0 < rest <= _LAST_PAGE_BYTES_MAX:
        return [stored]
    first = max(len(stored) - rest, _PART_BYTES)
    parts = [stored[:first]]
    if is_intact(table, key, parts[0]):
        # Do not split the value if its first part would be mistaken for a complete value. This can happen by chance, or
        # because a client crafted the value that way.
        return [stored]
    return parts + [stored[at : at + _PART_BYTES] for at in range(first, len(stored), _PART_BYTES)]
