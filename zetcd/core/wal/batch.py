"""Implements batch framing and sequential scanning of batches.

A batch is the atomic unit of the log. It is written by a single pwrite call and made durable by a single fdatasync
call. The on-disk layout guarantees that:
    - a batch starts at a multiple of 64 bytes, so its header never crosses a sector boundary;
    - the first and last bytes of a batch are never zero, so a missing first or last sector is always detectable;
    - a batch header can be verified without the rest of the log, the body can be verified using only the header, and
      the checksum chain and sequence number link both to the preceding batches.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from enum import IntEnum, IntFlag
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index
from zetcd.core.wal.record import EntriesRecord, Record, record_parts
from zetcd.core.wal.segment import SECTOR_BYTES, SEGMENT_HEADER_BYTES, SegmentHeader

#: Batch offsets and lengths are multiples of this value, which is also the size of a batch header.
BATCH_ALIGNMENT_BYTES: Final = 64
#: The magic bytes at the start of every batch.
BATCH_MAGIC: Final = b"zWB1"
#: The marker at the end of every batch header.
HEADER_MARK: Final = b"\xa5ZW\xa5"
#: The marker at the end of every batch.
END_MARK: Final = b"zetcdEND"
#: Size of a batch that holds only a segment trailer. This much space is reserved at the end of every segment.
TRAILER_BATCH_BYTES: Final = 128
#: Maximum batch size. This limits the size of reads during recovery and keeps the length well within 32 bits.
BATCH_BYTES_MAX: Final = 1 << 30
#: The bit position in the flags field at which the count of all-zero sectors is stored.
ZERO_SECTORS_SHIFT: Final = 8

_ZERO_SECTOR: Final = bytes(SECTOR_BYTES)
_HEADER: Final = struct.Struct(">4sIQQQQIIII")
_HEADER_END: Final = struct.Struct(">I4s")
_PADDING: Final = tuple(bytes(count) for count in range(BATCH_ALIGNMENT_BYTES))


class BatchFlag(IntFlag):
    """Flags stored in a batch header."""

    #: Set on a trailer batch if the next segment was already durable, either under its final name or as ``next.tmp``.
    NEXT_IS_PREPARED = 1


class Cursor(NamedTuple):
    """The offset of the next batch in the log, along with its expected sequence number and chained checksum."""

    #: Byte offset in the segment.
    offset: int
    #: Sequence number of the next batch.
    sequence: int
    #: The running checksum over the bodies of all earlier batches.
    chain: int


class BatchHeader(NamedTuple):
    """The fixed-size header at the start of each batch."""

    #: Total size of the batch, in bytes.
    length: int
    #: The batch's sequence number in the log, starting at 1.
    sequence: int
    #: Byte offset in the segment.
    offset: int
    #: The lowest entry index in the batch, or 0 if the batch contains no entries.
    first_index: Index
    #: The last index in the log after this batch has been written.
    last_index: Index
    record_count: int
    #: The `BatchFlag` values in the low bits, and the number of all-zero sectors in the high bits (see
    #: `ZERO_SECTORS_SHIFT`). Version 0.1.0 writes 0 and ignores this field.
    flags: int
    #: The values of the chained checksum before and after this batch.
    previous_chain: int
    chain: int


class Batch(NamedTuple):
    """A verified batch."""

    header: BatchHeader
    #: The batch body, consisting of the records, padding and end mark.
    body: bytes

    @property
    def end(self) -> Cursor:
        """A cursor that points to the next batch."""
        header = self.header
        return Cursor(header.offset + header.length, header.sequence + 1, header.chain)


class BatchDraft:
    """The encoded records of a batch that has not been written yet."""

    def __init__(self, records: Sequence[Record], body: bytes) -> None:
        """Create a draft from a ``body`` that consists of the encoded records, padding and end mark."""
        self.records = records
        self.body = body
        #: Total size of the batch once it is written, in bytes.
        self.length = BATCH_ALIGNMENT_BYTES + len(body)


class Stop(IntEnum):
    """The reason why a scan did not return a batch."""

    #: The batch extends past the end of the buffer, so more data must be read.
    MORE = 1
    #: The header is all zeros, because it was never written or its sector was lost.
    ZERO = 2
    #: There is data at the cursor, but it is not the expected next batch.
    BAD = 3


class Scan(NamedTuple):
    """The result of scanning for the next batch."""

    batch: Batch | None
    stop: Stop | None = None
    #: The number of bytes that must be read, starting at the cursor. Set only for `Stop.MORE`.
    needed_bytes: int = 0
    #: The reason why the batch is invalid. Set only for `Stop.BAD`.
    reason: str = ""


def start_of(segment: SegmentHeader) -> Cursor:
    """Return a cursor that points to the first batch in a segment."""
    return Cursor(SEGMENT_HEADER_BYTES, segment.first_sequence, segment.chain)


def draft_batch(records: Sequence[Record]) -> BatchDraft:
    """Encode ``records`` into the body of a batch. The draft's records omit their entries, which the body holds."""
    parts = [part for record in records for part in record_parts(record)]
    used = sum(len(part) for part in parts) + len(END_MARK)
    parts.append(_PADDING[-used % BATCH_ALIGNMENT_BYTES])
    parts.append(END_MARK)
    return BatchDraft([_without_payload(record) for record in records], b"".join(parts))


def _without_payload(record: Record) -> Record:
    if type(record) is EntriesRecord:
        return EntriesRecord(record.first_index, record.term, record.entries_count, b"")
    return record


def encode_batch(draft: BatchDraft, cursor: Cursor, *, last_index: Index, flags: int = 0) -> Batch:
    """Build a batch from ``draft`` to be written at ``cursor``. Use `batch_bytes` to serialize the result.

    ``last_index`` is the log's last index after this batch.
    """
    first_index = 0
    for record in draft.records:
        if type(record) is EntriesRecord:
            first_index = min(first_index or record.first_index, record.first_index)
    if _ZERO_SECTOR in draft.body:
        flags |= (
            zero_sectors(draft.body, cursor.offset + BATCH_ALIGNMENT_BYTES) << ZERO_SECTORS_SHIFT
        )
    header = BatchHeader(
        length=draft.length,
        sequence=cursor.sequence,
        offset=cursor.offset,
        first_index=first_index,
        last_index=last_index,
        record_count=len(draft.records),
        flags=flags,
        previous_chain=cursor.chain,
        chain=google_crc32c.extend(cursor.chain, draft.body),
    )
    return Batch(header, draft.body)


def zero_sectors(content: bytes, offset: int) -> int:
    """Count the complete all-zero sectors in ``content``, which starts at file offset ``offset``."""
    starts = range(-offset % SECTOR_BYTES, len(content), SECTOR_BYTES)
    return sum([content.startswith(_ZERO_SECTOR, start) for start in starts])


def batch_bytes(batch: Batch, seed: int, padding: bytes = b"") -> bytes:
    """Serialize ``batch``, followed by ``padding``. ``seed`` is the `SegmentHeader.seed` of its segment."""
    fields = _HEADER.pack(BATCH_MAGIC, *batch.header)
    end = _HEADER_END.pack(google_crc32c.extend(seed, fields), HEADER_MARK)
    return b"".join((fields, end, batch.body, padding))


def decode_batch_header(window: bytes, position: int, seed: int) -> BatchHeader | None:
    """Decode the batch header at ``position``, or return None if its checksum is invalid."""
    fields = window[position : position + _HEADER.size]
    crc, mark = _HEADER_END.unpack_from(window, position + _HEADER.size)
    if mark != HEADER_MARK or fields[:4] != BATCH_MAGIC:
        return None
    if crc != google_crc32c.extend(seed, fields):
        return None
    return BatchHeader(*_HEADER.unpack(fields)[1:])


def next_batch(window: bytes, base: int, cursor: Cursor, segment: SegmentHeader, seed: int) -> Scan:
    """Try to read and verify the batch at ``cursor``.

    Args:
        window: the segment's contents, starting at offset ``base``.
        base: the segment offset at which ``window`` starts. It must not exceed ``cursor.offset``.
        cursor: the end of the previous batch.
        segment: the segment's header.
        seed: the segment's precomputed `SegmentHeader.seed`.
    """
    position = cursor.offset - base
    if cursor.offset + BATCH_ALIGNMENT_BYTES > segment.segment_bytes:
        return Scan(None, Stop.BAD, reason="the segment ends without a trailer")
    if position + BATCH_ALIGNMENT_BYTES > len(window):
        return Scan(None, Stop.MORE, BATCH_ALIGNMENT_BYTES)
    header = decode_batch_header(window, position, seed)
    if header is None:
        if window[position : position + BATCH_ALIGNMENT_BYTES] == _ZERO_HEADER:
            return Scan(None, Stop.ZERO)
        return Scan(None, Stop.BAD, reason="the batch header has an invalid checksum")
    reason = continuation_error(header, cursor, segment)
    if reason:
        return Scan(None, Stop.BAD, reason=reason)
    if position + header.length > len(window):
        return Scan(None, Stop.MORE, header.length)
    body = window[position + BATCH_ALIGNMENT_BYTES : position + header.length]
    if google_crc32c.extend(cursor.chain, body) != header.chain or body[-8:] != END_MARK:
        return Scan(
            None, Stop.BAD, reason=f"the body of batch {header.sequence} has an invalid checksum"
        )
    return Scan(Batch(header, body))


_ZERO_HEADER: Final = bytes(BATCH_ALIGNMENT_BYTES)


def continuation_error(header: BatchHeader, cursor: Cursor, segment: SegmentHeader) -> str:
    """Return an error message if an intact ``header`` does not belong at ``cursor``, or "" if it does."""
    if header.offset != cursor.offset:
        return f"according to its header, the batch should be at offset {header.offset}"
    if header.sequence != cursor.sequence:
        return f"batch {cursor.sequence} is missing; found batch {header.sequence} instead"
    if header.previous_chain != cursor.chain:
        return f"batch {header.sequence} does not continue the log's checksum chain"
    capacity = segment.segment_bytes - header.offset
    is_length_sane = BATCH_ALIGNMENT_BYTES < header.length <= min(capacity, BATCH_BYTES_MAX)
    if not is_length_sane or header.length % BATCH_ALIGNMENT_BYTES:
        return f"batch {header.sequence} has an invalid length of {header.length} bytes"
    return ""
