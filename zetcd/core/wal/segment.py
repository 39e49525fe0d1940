"""Defines the file names and headers of log segments, independently of the batches they contain.

The segment header occupies its own sector, so that later writes cannot damage it.
"""

from __future__ import annotations

import re
import struct
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.errors import WalCorruption

#: The smallest unit that a disk writes atomically.
SECTOR_BYTES: Final = 512
#: The size of a segment header, which is also the offset of the first batch.
SEGMENT_HEADER_BYTES: Final = SECTOR_BYTES
#: The format version used for new logs. Existing logs keep their current format. zetcd 0.1.0 supports only format 1,
#: and format 2 adds `RecordType.LOG_ID` records.
FORMAT_VERSION: Final = 2
#: The format version used once the cluster version reaches 0.4.0. The contents are the same as in format 1 or 2; the
#: only purpose of the new number is to make older releases reject the log.
CLUSTER_FORMAT_VERSION: Final = 3
#: The supported format versions. A log with any other version is rejected.
FORMAT_VERSIONS: Final = (1, 2, 3)
MAGIC: Final = b"zetcdWAL"

_FIELDS: Final = struct.Struct(">8sIIQQQQQQQQI")
_CRC: Final = struct.Struct(">I")
_NAME: Final = re.compile(r"([0-9]{8})-([0-9a-f]{16})\.wal", re.ASCII)


class SegmentHeader(NamedTuple):
    """A segment's metadata, along with the state of the log at the start of the segment."""

    cluster_id: int
    member_id: NodeID
    #: The zero-based position of this segment in the log.
    number: int
    #: Total file size in bytes, including the header.
    segment_bytes: int
    #: The next log index at the time the segment was created.
    first_index: Index
    #: The term of the entry before ``first_index``, or 0 if there is none.
    previous_term: Term
    #: Sequence number of the segment's first batch.
    first_sequence: int
    #: A random salt that prevents client data from being mistaken for a batch in this segment.
    salt: int
    #: The chained checksum at the end of the previous segment, or 0 for the first segment.
    chain: int
    format_version: int = FORMAT_VERSION
    #: Whether the stored version is `CLUSTER_FORMAT_VERSION`. This does not affect `seed`, so an existing header can be
    #: upgraded in place.
    is_upgraded: bool = False

    @property
    def name(self) -> str:
        return segment_name(self.number, self.first_index)

    @property
    def seed(self) -> int:
        """The seed for all batch header checksums in this segment."""
        return int(google_crc32c.value(self._pack_fields(self.format_version)))

    def _pack_fields(self, version: int) -> bytes:
        return _FIELDS.pack(
            MAGIC,
            version,
            SEGMENT_HEADER_BYTES,
            self.cluster_id,
            self.member_id,
            self.number,
            self.segment_bytes,
            self.first_index,
            self.previous_term,
            self.first_sequence,
            self.salt,
            self.chain,
        )

    def encode(self) -> bytes:
        packed, behind = self._pack_fields(self.format_version), b""
        if self.is_upgraded:
            packed, behind = self._pack_fields(CLUSTER_FORMAT_VERSION), bytes([self.format_version])
        crc = _CRC.pack(google_crc32c.value(packed + behind))
        return (packed + crc + behind).ljust(SEGMENT_HEADER_BYTES, b"\0")


def decode_segment_header(sector: bytes, name: str) -> SegmentHeader:
    """Decode the header from the first sector of the segment file ``name``.

    Raises:
        WalCorruption: the header is damaged, has an unsupported format version, or belongs to a different file.
    """
    sector = sector.ljust(SEGMENT_HEADER_BYTES, b"\0")
    magic, version, header_bytes, *fields = _FIELDS.unpack_from(sector)
    if magic != MAGIC:
        raise WalCorruption(
            f"segment {name}, offset 0: the file does not start with a zetcd log segment header"
        )
    if version not in FORMAT_VERSIONS:
        raise WalCorruption(
            f"segment {name}, offset 8: log format version {version} is not supported (this release supports "
            f"versions 1 to {FORMAT_VERSIONS[-1]}); use the version of zetcd that wrote the log"
        )
    (crc,) = _CRC.unpack_from(sector, _FIELDS.size)
    is_upgraded, end = version == CLUSTER_FORMAT_VERSION, _FIELDS.size + _CRC.size
    behind = sector[end : end + is_upgraded]
    if (
        crc != google_crc32c.value(sector[: _FIELDS.size] + behind)
        or header_bytes != SEGMENT_HEADER_BYTES
    ):
        raise WalCorruption(f"segment {name}, offset 0: the segment header has an invalid checksum")
    if any(sector[end + len(behind) :]):
        raise WalCorruption(
            f"segment {name}, offset 0: the reserved part of the header contains nonzero bytes"
        )
    header = SegmentHeader(*fields)._replace(
        format_version=behind[0] if behind else version, is_upgraded=is_upgraded
    )
    if header.name != name:
        raise WalCorruption(f"segment {name}, offset 0: the file was renamed from {header.name}")
    return header


def is_from_newer_release(sector: bytes) -> bool:
    """Return whether this header was written by a newer release. Return False for a damaged version field."""
    sector = sector.ljust(SEGMENT_HEADER_BYTES, b"\0")
    magic, version, *fields = _FIELDS.unpack_from(sector)
    if magic != MAGIC or version <= FORMAT_VERSIONS[-1]:
        return False
    (crc,) = _CRC.unpack_from(sector, _FIELDS.size)
    end = _FIELDS.size + _CRC.size
    for known in FORMAT_VERSIONS:
        behind = sector[end : end + (known == CLUSTER_FORMAT_VERSION)]
        if crc == google_crc32c.value(_FIELDS.pack(magic, known, *fields) + behind):
            return False
    return True


def segment_name(number: int, first_index: Index) -> str:
    """Return the file name for a segment. Segment names sort in log order."""
    return f"{number:08d}-{first_index:016x}.wal"


def parse_segment_name(name: str) -> int | None:
    """Parse the segment number from a file name, or return None if ``name`` is not a valid segment name."""
    match = _NAME.fullmatch(name)
    return int(match[1]) if match else None
