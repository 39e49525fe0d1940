"""The format of an encrypted base backup.

    individually encrypted checkpoint slices | index (MessagePack) | trailer (24 bytes)

Slices can be decrypted one at a time, so a reader never has to hold all of them in memory or on disk. The index
contains the metadata needed to list the archive without the key. See docs/internals/formats.md for the exact layout.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Final

import google_crc32c

from zetcd.common.scalars import Revision
from zetcd.core.archive.segment import Cipher
from zetcd.errors import ArchiveMismatch, CorruptArchive
from zetcd.messages.base import Message
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode

#: The format version, which is incremented whenever the format changes. Files with any other version are rejected.
FORMAT_VERSION: Final = 1
MAGIC: Final = b"zetcdSEC"
#: Number of checkpoint bytes in each slice except the last.
SLICE_BYTES: Final = 4 * 1024 * 1024

#: Trailer fields: magic, version, index size and index checksum.
_TRAILER: Final = struct.Struct(">8sIII")
_CRC: Final = struct.Struct(">I")
TRAILER_BYTES: Final = _TRAILER.size + _CRC.size


class SealedIndex(Message, frozen=True):
    """The unencrypted metadata of an encrypted base backup."""

    cluster_id: int
    revision: Revision
    #: Size of the checkpoint.
    content_bytes: int
    slice_bytes: int
    #: The stored size of each slice.
    sizes: tuple[int, ...]


_decode_index: Final = decoder_of(SealedIndex).decode


def seal_base(
    chunks: Iterable[bytes], seal: Cipher, cluster_id: int, revision: Revision
) -> Iterator[bytes]:
    """Encrypt a checkpoint and yield the resulting base backup in chunks."""
    sizes: list[int] = []
    total, waiting = 0, bytearray()
    for chunk in chunks:
        waiting += chunk
        total += len(chunk)
        while len(waiting) >= SLICE_BYTES:
            packed = seal(bytes(waiting[:SLICE_BYTES]))
            del waiting[:SLICE_BYTES]
            sizes.append(len(packed))
            yield packed
    if waiting:
        packed = seal(bytes(waiting))
        sizes.append(len(packed))
        yield packed
    index = encode(SealedIndex(cluster_id, revision, total, SLICE_BYTES, tuple(sizes)))
    trailer = _TRAILER.pack(MAGIC, FORMAT_VERSION, len(index), google_crc32c.value(index))
    yield index + trailer + _CRC.pack(google_crc32c.value(trailer))


def index_bytes(trailer: bytes) -> int:
    """Return the size of the index that precedes a trailer.

    Raises:
        CorruptArchive: the trailer is invalid.
        ArchiveMismatch: the file was written by an incompatible version of zetcd.
    """
    if len(trailer) != TRAILER_BYTES or trailer[: len(MAGIC)] != MAGIC:
        raise CorruptArchive(
            "the file does not end with the trailer expected for an encrypted base backup"
        )
    if _CRC.unpack_from(trailer, _TRAILER.size) != (google_crc32c.value(trailer[: _TRAILER.size]),):
        raise CorruptArchive("the trailer checksum does not match")
    _, version, size, _ = _TRAILER.unpack_from(trailer)
    if version != FORMAT_VERSION:
        raise ArchiveMismatch(
            f"the encrypted base backup uses unsupported format version {version} (expected version "
            f"{FORMAT_VERSION}); use the version of zetcd that wrote the backup, or a later one"
        )
    return int(size)


def decode_index(packed: bytes, trailer: bytes, cluster_id: int) -> SealedIndex:
    """Verify and decode the index of an encrypted base backup.

    Raises:
        CorruptArchive: the index is damaged or belongs to another cluster.
    """
    _, _, _, crc = _TRAILER.unpack_from(trailer)
    if crc != google_crc32c.value(packed):
        raise CorruptArchive("the index checksum does not match")
    try:
        index = _decode_index(packed)
    except DECODE_ERRORS as error:
        raise CorruptArchive(f"cannot decode the index: {error}") from None
    if index.cluster_id != cluster_id or index.slice_bytes < 1:
        raise CorruptArchive(f"the file belongs to cluster {index.cluster_id:016x}")
    return index
