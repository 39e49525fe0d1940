"""Defines the archive segment format (`ArchiveSegment`) and the running digest over all entries.

    header (32 bytes) | description (MessagePack) | entries (MessagePack, deflated, optionally encrypted)

All metadata is stored at the start of the segment, before the entries. Readers can detect whether a segment has been
truncated or altered. Encrypted entries are stored in *parts*, so that segments can be joined without the key. See
docs/internals/formats.md for the exact layout.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.object_names import SegmentName, short_digest
from zetcd.errors import ArchiveMismatch, CorruptArchive
from zetcd.messages.base import Message
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.raft import LogEntry

#: The format version, which is incremented whenever the format changes. Unknown versions are rejected.
FORMAT_VERSION: Final = 1
#: Format version of a segment with encrypted entries.
SEALED_VERSION: Final = 2
MAGIC: Final = b"zetcdARC"
#: The initial value of the running digest, before the first segment in a chain.
DIGEST_AT_START: Final = bytes(32)
#: Reading this many bytes is almost always enough to get a segment's header and description.
DESCRIPTION_READ_BYTES: Final = 4096

#: Header fields: magic, version, description size, and the size and checksum of the entries.
_HEAD: Final = struct.Struct(">8sIIQI")
_CRC: Final = struct.Struct(">I")
HEAD_BYTES: Final = _HEAD.size + _CRC.size
#: The encoding of an entry's type, term and index. These are hashed into the running digest before the entry's data.
_ENTRY: Final = struct.Struct(">BQQ")
#: The error message for an attempt to read encrypted data without a key.
NEEDS_KEY: Final = "the archive is encrypted; specify the secret key file with --identity FILE"
#: The deflate compression level, chosen for speed. The output is a third larger than at the highest level.
_LEVEL: Final = 1


class Timestamp(Message, frozen=True):
    """Records the log position at a point in time."""

    #: The time of the last poll that found no new entries since the previous timestamp, or 0 if the log had not been
    #: polled yet.
    since_ms: int
    #: The time by which all entries up to ``index`` had been committed, in milliseconds since 1970.
    wall_ms: int
    index: Index
    #: The store revision at ``index``, or 0 if unknown.
    revision: Revision = 0


class SealedPart(Message, frozen=True):
    """A group of entries that were compressed and encrypted together."""

    last: Index
    #: Running digest after the last entry.
    after: bytes
    #: Stored size of the entries.
    stored_bytes: int
    #: Size of the entries before compression.
    content_bytes: int


class SegmentDescription(Message, frozen=True):
    """Metadata for an archive segment."""

    cluster_id: int
    first: Index
    last: Index
    #: Running digests before the first entry and after the last one.
    before: bytes
    after: bytes
    #: The entry timestamps, in ascending order. Despite the field name, these are unrelated to user-created marks.
    marks: tuple[Timestamp, ...]
    #: Size of the entries before compression, in bytes.
    content_bytes: int
    #: The encrypted parts, in order. Empty if the entries are not encrypted.
    parts: tuple[SealedPart, ...] = ()

    @property
    def name(self) -> SegmentName:
        """The expected object name for this segment."""
        return SegmentName(
            self.first,
            self.last,
            short_digest(self.before),
            short_digest(self.after),
            bool(self.parts),
        )


class ArchiveSegment(NamedTuple):
    """A segment that has been read and verified."""

    description: SegmentDescription
    entries: tuple[LogEntry, ...]


#: A function that encrypts or decrypts bytes.
Cipher = Callable[[bytes], bytes]

_decode_description: Final = decoder_of(SegmentDescription).decode
_decode_entries: Final = decoder_of(tuple[LogEntry, ...]).decode


def extend_digest(digest: bytes, entries: Iterable[LogEntry]) -> bytes:
    """Return the running digest after ``entries``. The result does not depend on segment boundaries."""
    for entry in entries:
        head = _ENTRY.pack(entry.type, entry.term, entry.index)
        digest = hashlib.sha256(digest + head + entry.data).digest()
    return digest


def encode_segment(
    cluster_id: int,
    entries: Sequence[LogEntry],
    before: bytes,
    timestamps: tuple[Timestamp, ...],
    seal: Cipher | None = None,
) -> tuple[SegmentDescription, bytes]:
    """Encode consecutive ``entries`` as a segment, and return its description and contents.

    Args:
        cluster_id: the cluster that the log belongs to.
        entries: the entries to encode. Must not be empty.
        before: the running digest before the first entry.
        timestamps: the entry timestamps. The last one must refer to the last entry.
        seal: a function that encrypts the entries, or None to leave them unencrypted.
    """
    content = encode(entries)
    after, size = extend_digest(before, entries), len(content)
    first, last = entries[0].index, entries[-1].index
    body = zlib.compress(content, _LEVEL)
    parts: tuple[SealedPart, ...] = ()
    if seal is not None:
        body = seal(body)
        parts = (SealedPart(last, after, len(body), size),)
    description = SegmentDescription(
        cluster_id=cluster_id,
        first=first,
        last=last,
        before=before,
        after=after,
        marks=timestamps,
        content_bytes=size,
        parts=parts,
    )
    return description, assemble_segment(description, body)


def assemble_segment(description: SegmentDescription, body: bytes) -> bytes:
    """Build a complete segment from its description and its encoded entries."""
    packed = encode(description)
    version = SEALED_VERSION if description.parts else FORMAT_VERSION
    head = _HEAD.pack(MAGIC, version, len(packed), len(body), google_crc32c.value(body))
    crc = _CRC.pack(google_crc32c.value(head + packed))
    return b"".join((head, crc, packed, body))


def description_end(beginning: bytes, name: SegmentName) -> int:
    """Return the combined size of a segment's header and description.

    ``beginning`` must contain at least the first `HEAD_BYTES` bytes of the segment.

    Raises:
        CorruptArchive: the data does not start with a segment header.
        ArchiveMismatch: the segment was written by an incompatible version of zetcd.
    """
    if len(beginning) < HEAD_BYTES or beginning[: len(MAGIC)] != MAGIC:
        raise CorruptArchive(f"{name} does not start with an archive segment header")
    _, version, description_bytes, _, _ = _HEAD.unpack_from(beginning)
    if version not in {FORMAT_VERSION, SEALED_VERSION}:
        raise ArchiveMismatch(
            f"{name}: archive format version {version} is not supported (expected version {FORMAT_VERSION} or "
            f"{SEALED_VERSION}); use the version of zetcd that wrote the segment, or a later one"
        )
    return HEAD_BYTES + int(description_bytes)


def decode_description(beginning: bytes, name: SegmentName, cluster_id: int) -> SegmentDescription:
    """Decode a segment's description from its first `description_end` bytes.

    Raises:
        CorruptArchive: the segment is damaged or does not match its name.
        ArchiveMismatch: the segment was written by an incompatible version of zetcd.
    """
    end = description_end(beginning, name)
    packed = beginning[HEAD_BYTES:end]
    (crc,) = _CRC.unpack_from(beginning, _HEAD.size)
    if crc != google_crc32c.value(beginning[: _HEAD.size] + packed):
        raise CorruptArchive(f"{name}: the segment metadata does not match its checksum")
    try:
        description = _decode_description(packed)
    except DECODE_ERRORS as error:
        raise CorruptArchive(f"{name}: cannot decode the segment metadata: {error}") from None
    if description.name != name or description.cluster_id != cluster_id:
        raise CorruptArchive(
            f"{name} was renamed: its contents identify it as {description.name} from cluster "
            f"{description.cluster_id:016x}"
        )
    return description


def decode_body(
    content: bytes, name: SegmentName, cluster_id: int
) -> tuple[SegmentDescription, bytes]:
    """Return a segment's description and its raw, undecoded entries.

    Raises:
        CorruptArchive: the segment is damaged or truncated.
        ArchiveMismatch: the segment was written by an incompatible version of zetcd.
    """
    description = decode_description(content, name, cluster_id)
    _, _, _, body_bytes, crc = _HEAD.unpack_from(content)
    body = content[description_end(content, name) :]
    if len(body) != body_bytes:
        raise CorruptArchive(f"{name}: expected {body_bytes} bytes of entries, found {len(body)}")
    if google_crc32c.value(body) != crc:
        raise CorruptArchive(f"{name}: the entries do not match their checksum")
    return description, body


def decode_segment(
    content: bytes, name: SegmentName, cluster_id: int, unseal: Cipher | None = None
) -> ArchiveSegment:
    """Decode a segment and verify its checksums and digest.

    Args:
        content: the whole segment.
        name: the segment's object name.
        cluster_id: the expected cluster id.
        unseal: a function that decrypts the entries, or None if no key is available.

    Raises:
        CorruptArchive: the segment is damaged or truncated.
        ArchiveMismatch: the segment was written by an incompatible version of zetcd, or its decryption key is missing.
    """
    description, body = decode_body(content, name, cluster_id)
    if description.parts:
        entries = tuple(_unseal(body, description, name, unseal))
    else:
        entries = _decompress(body, description.content_bytes, name)
    are_consecutive = all(
        entry.index == index for index, entry in enumerate(entries, description.first)
    )
    if not are_consecutive or len(entries) != description.last - description.first + 1:
        raise CorruptArchive(f"{name}: the entries do not match the file name")
    if extend_digest(description.before, entries) != description.after:
        raise CorruptArchive(f"{name}: the entries do not match their digest")
    return ArchiveSegment(description, entries)


def _unseal(
    body: bytes, description: SegmentDescription, name: SegmentName, unseal: Cipher | None
) -> Iterator[LogEntry]:
    if unseal is None:
        raise ArchiveMismatch(NEEDS_KEY)
    at = 0
    for part in description.parts:
        packed = unseal(body[at : at + part.stored_bytes])
        yield from _decompress(packed, part.content_bytes, name)
        at += part.stored_bytes


def _decompress(body: bytes, content_bytes: int, name: SegmentName) -> tuple[LogEntry, ...]:
    """Decompress the entries, limiting the output to the size given in the description."""
    inflater = zlib.decompressobj()
    try:
        content = inflater.decompress(body, content_bytes + 1)
        if len(content) != content_bytes:
            raise CorruptArchive(f"{name}: the entries have the wrong size")
        return _decode_entries(content)
    except (zlib.error, *DECODE_ERRORS) as error:
        raise CorruptArchive(f"{name}: cannot decode the entries: {error}") from None
