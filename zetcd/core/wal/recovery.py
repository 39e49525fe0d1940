"""Classifies an invalid batch as either a torn write, which can be truncated, or log corruption.

Only the last batch can be unsynced. Segments are zero-filled when they are created or truncated, so a sector that was
never written reads as zeros. A batch is therefore considered torn only if no valid batch follows it and one of its
sectors (or its end) is zeroed. The batch header records how many all-zero sectors the client data contains, so that
they are not mistaken for missing sectors. A damaged batch with no missing sectors must have been corrupted after it was
written. Such a batch may have been acknowledged, so it is never truncated.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

from zetcd.core.wal.batch import (
    BATCH_ALIGNMENT_BYTES,
    BATCH_MAGIC,
    ZERO_SECTORS_SHIFT,
    BatchHeader,
    Cursor,
    continuation_error,
    decode_batch_header,
    zero_sectors,
)
from zetcd.core.wal.segment import SegmentHeader


class Tail(IntEnum):
    """Classifies the data that follows the last valid batch in a segment."""

    #: The rest of the segment contains only zeros.
    CLEAN = 1
    #: A batch that was being written when the machine or the process stopped.
    TORN = 2
    #: Damage to data that may have been acknowledged.
    CORRUPT = 3


class TailVerdict(NamedTuple):
    """The result of examining the data after a segment's last valid batch."""

    tail: Tail
    #: A human-readable reason; empty if the tail is clean.
    reason: str = ""
    #: The number of bytes, starting at the cursor, that must be zeroed to erase a torn write.
    dirty_bytes: int = 0


def classify_tail(rest: bytes, cursor: Cursor, segment: SegmentHeader, seed: int) -> TailVerdict:
    """Classify the bytes after the last valid batch.

    Args:
        rest: the segment's contents from ``cursor.offset`` onward. A short file is treated as if it were padded with
            zeros.
        cursor: the end of the last valid batch.
        segment: the segment header.
        seed: the segment's `SegmentHeader.seed`.
    """
    dirty_bytes = len(rest.rstrip(b"\0"))
    if dirty_bytes == 0:
        return TailVerdict(Tail.CLEAN)
    later = find_later_batch(rest, cursor, seed)
    if later is not None:
        return TailVerdict(
            Tail.CORRUPT,
            f"a damaged batch is followed by valid batch {later.sequence} at offset {later.offset}",
        )
    header = _header_at_start(rest, seed)
    if header is None:
        return _classify_headless(rest, dirty_bytes)
    reason = continuation_error(header, cursor, segment)
    if reason:
        return TailVerdict(Tail.CORRUPT, reason)
    reach = rest[: header.length].ljust(header.length, b"\0")
    if _is_sector_missing(reach, header):
        return TailVerdict(
            Tail.TORN, f"batch {header.sequence} was only partially written", dirty_bytes
        )
    return TailVerdict(
        Tail.CORRUPT,
        f"batch {header.sequence} has an invalid checksum although none of its sectors is missing",
    )


def _header_at_start(rest: bytes, seed: int) -> BatchHeader | None:
    if len(rest) < BATCH_ALIGNMENT_BYTES:
        return None
    return decode_batch_header(rest, 0, seed)


def _classify_headless(rest: bytes, dirty_bytes: int) -> TailVerdict:
    """Classify a batch whose header is invalid, and whose length is therefore unknown."""
    head = rest[:BATCH_ALIGNMENT_BYTES]
    if not any(head):
        return TailVerdict(Tail.TORN, "the first sector of the last batch is missing", dirty_bytes)
    # Every batch has an end mark. If the header is followed only by zeros, the mark is missing regardless of the
    # batch's length, so either the write never completed or a bit flipped in free space.
    if dirty_bytes <= BATCH_ALIGNMENT_BYTES:
        return TailVerdict(Tail.TORN, "nothing follows the header of the last batch", dirty_bytes)
    return TailVerdict(
        Tail.CORRUPT, "the batch header has an invalid checksum but is followed by records"
    )


def find_later_batch(rest: bytes, cursor: Cursor, seed: int) -> BatchHeader | None:
    """Return the first valid header after a damaged batch. Finding one proves that the batch was durable.

    Checking the salted checksum, the offset and the sequence number prevents client data from being mistaken for a
    batch.
    """
    position = rest.find(BATCH_MAGIC, BATCH_ALIGNMENT_BYTES)
    while 0 <= position <= len(rest) - BATCH_ALIGNMENT_BYTES:
        if position % BATCH_ALIGNMENT_BYTES == 0:
            header = decode_batch_header(rest, position, seed)
            if header is not None and _is_later(header, cursor, position):
                return header
        position = rest.find(BATCH_MAGIC, position + 1)
    return None


def _is_later(header: BatchHeader, cursor: Cursor, position: int) -> bool:
    return header.offset == cursor.offset + position and header.sequence > cursor.sequence


def _is_sector_missing(batch: bytes, header: BatchHeader) -> bool:
    """Return whether ``batch`` ends with a zero byte or has more all-zero sectors than its header declares."""
    written = header.flags >> ZERO_SECTORS_SHIFT
    return batch[-1] == 0 or zero_sectors(batch, header.offset) > written
