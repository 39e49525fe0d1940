"""Encodes and decodes a checkpoint's description and trailer. This module performs no file I/O.

    tables | description (MessagePack) | trailer (64 bytes)

The tables are stored as `blocks` in format 2 and as an LMDB file in format 1. The trailer is at a fixed offset from the
end of the file and gives the locations of the other sections. The digest in the trailer covers every byte before the
trailer, so it identifies the file. See docs/internals/formats.md for the exact layout.
"""

from __future__ import annotations

import re
import struct
from dataclasses import dataclass
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index, Revision, Term
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.base import Message
from zetcd.messages.codec import INVALID_INPUT, decode_stored, decoder_of, encode
from zetcd.messages.raft import SnapshotMetadata

#: The format version, which is incremented whenever the format changes. Files with a newer version are rejected.
FORMAT_VERSION: Final = 2
#: The format version that stores the tables as a raw copy of the LMDB pages.
PAGES_VERSION: Final = 1
MAGIC: Final = b"zetcdCKP"
#: Size in bytes of the trailer at the end of the file.
TRAILER_BYTES: Final = 64
#: Size in bytes of a SHA-256 digest.
DIGEST_BYTES: Final = 32
#: Maximum size of a checkpoint description. Each member adds only about 16 bytes, so no cluster will reach this limit.
DESCRIPTION_BYTES_MAX: Final = 64 * 1024
#: File name suffix for an incomplete checkpoint.
PARTIAL_SUFFIX: Final = ".partial"
#: File name prefix for a checkpoint that is being received from a peer. These files are preserved across restarts.
INCOMING_PREFIX: Final = "incoming-"

_TRAILER: Final = struct.Struct(">8sIIQ32sI")
_CRC: Final = struct.Struct(">I")
_NAME: Final = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.checkpoint", re.ASCII)


class Content(Message, frozen=True):
    """Metadata about the blocks in a format 2 checkpoint."""

    #: The id of the key used to encrypt the blocks, or 0 if they are not encrypted.
    key_id: int
    #: Digest of the content. At a given index, it is the same on all members, regardless of their encryption keys or
    #: compaction progress.
    digest: bytes
    #: Size in bytes of all keys and values, before compression.
    content_bytes: int
    #: Number of bytes in use in the source store. A restore requires roughly this much space.
    store_bytes: int


class CheckpointDescription(Message, frozen=True):
    """Metadata that describes a checkpoint."""

    cluster_id: int
    #: The last applied entry and the membership as of that entry.
    snapshot: SnapshotMetadata
    #: Current revision of the store.
    revision: Revision
    #: The oldest readable revision, or 0 if the store has never been compacted.
    compact_revision: Revision
    #: The history id (`zetcd.messages.raft.History.id`), or 0 if no id had been assigned yet or the file was written by
    #: an earlier version.
    history_id: int = 0
    #: The block metadata, or None in format 1.
    content: Content | None = None


_decode_description: Final = decoder_of(CheckpointDescription).decode


@dataclass(frozen=True, slots=True, order=True)
class CheckpointName:
    """The parsed name of a checkpoint file. Names sort by index."""

    index: Index
    term: Term

    def __str__(self) -> str:
        return f"{self.index:016x}-{self.term:016x}.checkpoint"


class Trailer(NamedTuple):
    """The trailer, which occupies the last `TRAILER_BYTES` bytes of a checkpoint."""

    description_bytes: int
    #: Size of the tables at the start of the checkpoint.
    tables_bytes: int
    #: SHA-256 of everything before the trailer.
    digest: bytes
    version: int = PAGES_VERSION

    @property
    def file_bytes(self) -> int:
        """Size in bytes of the whole file."""
        return self.tables_bytes + self.description_bytes + TRAILER_BYTES


class CheckpointInfo(NamedTuple):
    """A checkpoint's description and trailer. The file's contents have not necessarily been verified."""

    name: CheckpointName
    description: CheckpointDescription
    trailer: Trailer

    @property
    def snapshot(self) -> SnapshotMetadata:
        """The checkpoint's position in the log, and the membership at that position."""
        return self.description.snapshot

    @property
    def digest(self) -> bytes:
        """The SHA-256 digest that identifies the file."""
        return self.trailer.digest

    @property
    def store_bytes(self) -> int:
        """The approximate size of a store restored from this checkpoint."""
        content = self.description.content
        return self.trailer.tables_bytes if content is None else content.store_bytes


def parse_name(name: str) -> CheckpointName | None:
    """Parse ``name`` as a checkpoint file name, or return None if it does not match."""
    match = _NAME.fullmatch(name)
    return CheckpointName(int(match[1], 16), int(match[2], 16)) if match else None


def name_of(snapshot: SnapshotMetadata) -> CheckpointName:
    """Return the checkpoint name for the given log position."""
    return CheckpointName(snapshot.index, snapshot.term)


def encode_description(description: CheckpointDescription) -> bytes:
    """Encode the description, which follows the tables in the file."""
    return encode(description)


def encode_trailer(trailer: Trailer) -> bytes:
    """Encode the trailer, which occupies the last `TRAILER_BYTES` bytes of the file."""
    fields = _TRAILER.pack(
        MAGIC,
        trailer.version,
        trailer.description_bytes,
        trailer.tables_bytes,
        trailer.digest,
        0,
    )
    return fields + _CRC.pack(google_crc32c.value(fields))


def decode_trailer(packed: bytes, file_bytes: int) -> Trailer:
    """Decode the trailer in ``packed`` and check it against the file size, ``file_bytes``.

    Raises:
        CorruptCheckpoint: the trailer is invalid, or the checkpoint is incomplete.
    """
    if len(packed) != TRAILER_BYTES or packed[: len(MAGIC)] != MAGIC:
        raise CorruptCheckpoint("the file does not end with a checkpoint trailer")
    _, version, description_bytes, tables_bytes, digest, reserved = _TRAILER.unpack_from(packed)
    (crc,) = _CRC.unpack_from(packed, _TRAILER.size)
    if crc != google_crc32c.value(packed[: _TRAILER.size]):
        raise CorruptCheckpoint("the trailer checksum does not match")
    if not PAGES_VERSION <= version <= FORMAT_VERSION or reserved:
        raise CorruptCheckpoint(
            f"checkpoint format version {version} is not supported; this release supports versions up to "
            f"{FORMAT_VERSION}"
        )
    trailer = Trailer(description_bytes, tables_bytes, digest, version)
    if trailer.file_bytes != file_bytes or description_bytes > DESCRIPTION_BYTES_MAX:
        raise CorruptCheckpoint(
            f"the file is {file_bytes} bytes long, but its trailer specifies {trailer.file_bytes} bytes"
        )
    return trailer


def decode_description(
    packed: bytes, name: CheckpointName, cluster_id: int
) -> CheckpointDescription:
    """Decode and validate the description from the checkpoint file ``name``.

    Raises:
        CorruptCheckpoint: the description is invalid or does not match the file name.
    """
    try:
        description = decode_stored(_decode_description, packed)
    except INVALID_INPUT as error:
        raise CorruptCheckpoint(f"cannot decode the description: {error}") from None
    if name_of(description.snapshot) != name:
        raise CorruptCheckpoint(
            f"the file was renamed: its contents identify it as {name_of(description.snapshot)}"
        )
    if description.cluster_id != cluster_id:
        raise CorruptCheckpoint(
            f"the checkpoint belongs to cluster {description.cluster_id:x}, but this is cluster {cluster_id:x}"
        )
    return description
