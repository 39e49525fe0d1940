"""Reads a range of entries from the log segments, one buffer at a time.

The reader never modifies the log. The amount of extra data that it reads is limited to the distance between two
adjacent `LogIndex` positions, plus one batch.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import Index
from zetcd.core.wal.batch import (
    BATCH_ALIGNMENT_BYTES,
    Batch,
    BatchHeader,
    Cursor,
    decode_batch_header,
    next_batch,
)
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.record import EntriesRecord, decode_records
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, SegmentHeader
from zetcd.errors import InvariantViolation, WalCorruption
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.durable import File, FileSystem
from zetcd.runtime.files.log_scan import open_segment, read_padded

#: The number of bytes to read from disk at a time when searching for entries.
READ_BYTES: Final = 128 * 1024
#: A batch of at least this size is cached, so that consecutive reads decode it only once.
_LARGE_BATCH_BYTES: Final = 2 * 1024 * 1024


@dataclass(slots=True)
class Segment:
    """A log segment that has not been released yet."""

    header: SegmentHeader
    #: The cached value of `SegmentHeader.seed`.
    seed: int
    #: The position after the segment's last batch.
    end: Cursor


class LogReader:
    """Reads log entries, keeping at most one segment file open at a time."""

    __slots__ = ("_directory", "_file", "_filesystem", "_number", "_segments", "large_batch")

    def __init__(
        self, filesystem: FileSystem, directory: str, segments: Mapping[int, Segment]
    ) -> None:
        """Create a reader. The caller must keep ``segments``, which is keyed by segment number, up to date."""
        self._filesystem = filesystem
        self._directory = directory
        self._segments = segments
        self._file: File | None = None
        #: The number of the segment that is open in ``_file``.
        self._number = -1
        #: The location and entries of the most recently read batch, cached only if the batch is large. Large batches
        #: build up during disk stalls, and each takes many reads to consume.
        self.large_batch: tuple[Location, tuple[LogEntry, ...]] | None = None

    def read(
        self, index: LogIndex, low: Index, high: Index, bytes_max: int
    ) -> tuple[LogEntry, ...]:
        """Return the entries in ``[low, high)``, stopping early at ``bytes_max``. The entries must exist."""
        collected: list[LogEntry] = []
        size = 0
        walk = _Walk(self, index.locate(low))
        while low < high:
            # Skip batches whose entries have since been overwritten.
            walk.skip_to(index.locate(low))
            for entry in walk.next_entries(low):
                # Skip overwritten entries, which have the same index but a different term.
                if entry.index != low or entry.term != index.term_of(low) or low == high:
                    continue
                size += len(entry.data)
                if collected and size > bytes_max:
                    return tuple(collected)
                collected.append(entry)
                low += 1
        return tuple(collected)

    @property
    def last_segment(self) -> int:
        """The number of the segment in which the most recent read finished or failed."""
        return self._number

    def segment(self, number: int) -> Segment:
        segment = self._segments.get(number)
        if segment is None:
            raise InvariantViolation(
                f"a log entry was not found in any segment up to segment {number}"
            )
        return segment

    def pread(self, number: int, size: int, offset: int) -> bytes:
        """Read ``size`` bytes at ``offset`` from the given segment."""
        if self._file is None or self._number != number:
            self.close()
            name = self._segments[number].header.name
            self._number = number
            self._file = open_segment(self._filesystem, self._directory, name)
        return read_padded(self._file, size, offset)

    def close(self) -> None:
        """Close the current segment file. The next read reopens it if necessary."""
        self.large_batch = None
        if self._file is not None:
            self._file.close()
            self._file = None


class _Walk:
    """Iterates over the log's batches in order."""

    __slots__ = ("_base", "_location", "_reader", "_window")

    def __init__(self, reader: LogReader, location: Location) -> None:
        self._reader = reader
        self._location = location
        #: The buffered bytes of the current segment, starting at offset ``_base``.
        self._window = b""
        self._base = 0

    def skip_to(self, location: Location) -> None:
        """Skip forward to ``location``, unless the iterator has already passed it."""
        if location > self._location:
            self._move(location)

    def _move(self, location: Location) -> None:
        if location.segment != self._location.segment:
            self._window = b""
        self._location = location

    def next_entries(self, index: Index) -> tuple[LogEntry, ...]:
        """Consume the next batch, and return any entries that it contains from ``index`` onward."""
        number, offset = self._location
        segment = self._reader.segment(number)
        if offset >= segment.end.offset:
            self._move(Location(number + 1, SEGMENT_HEADER_BYTES))
            return ()
        self._fill(BATCH_ALIGNMENT_BYTES, segment)
        header = decode_batch_header(self._window, offset - self._base, segment.seed)
        if header is None:
            raise self._error(segment, "the batch header has an invalid checksum")
        entries: tuple[LogEntry, ...] = ()
        if header.first_index and header.first_index <= index <= header.last_index:
            entries = self._batch_entries(header, segment, index)
        self._location = Location(number, offset + header.length)
        return entries

    def _batch_entries(
        self, header: BatchHeader, segment: Segment, index: Index
    ) -> tuple[LogEntry, ...]:
        """Return the current batch's entries from ``index`` onward. Earlier entries may also be included."""
        kept, self._reader.large_batch = self._reader.large_batch, None
        if header.length < _LARGE_BATCH_BYTES:
            return self._entries(self._batch(header, segment), index)
        if kept is None or kept[0] != self._location:
            kept = (self._location, self._entries(self._batch(header, segment), 0))
        self._reader.large_batch = kept
        return kept[1]

    def _batch(self, header: BatchHeader, segment: Segment) -> Batch:
        self._fill(header.length, segment)
        cursor = Cursor(self._location.offset, header.sequence, header.previous_chain)
        scan = next_batch(self._window, self._base, cursor, segment.header, segment.seed)
        if scan.batch is None:
            raise self._error(segment, scan.reason)
        return scan.batch

    def _entries(self, batch: Batch, index: Index) -> tuple[LogEntry, ...]:
        return tuple(
            entry
            for record in decode_records(batch.body, batch.header.record_count)
            if type(record) is EntriesRecord and record.first_index + record.entries_count > index
            for entry in record.entries()
        )

    def _fill(self, needed_bytes: int, segment: Segment) -> None:
        """Ensure that the buffer contains ``needed_bytes`` bytes, starting at the current location."""
        number, offset = self._location
        start = offset - self._base
        if start >= 0 and start + needed_bytes <= len(self._window):
            return
        size = min(max(READ_BYTES, needed_bytes), segment.end.offset - offset)
        self._window = self._reader.pread(number, size, offset)
        self._base = offset

    def _error(self, segment: Segment, reason: str) -> WalCorruption:
        where = f"segment {segment.header.name}, offset {self._location.offset}"
        return WalCorruption(f"{where}, while reading: {reason}")
