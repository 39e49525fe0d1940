"""Reads a member's log while the member is writing to it.

The reader never modifies the log, takes a lock or waits for the member. If a batch is only partially written, it is
read again on the next call. The entries may not have been synced yet, so the caller must determine separately whether
they are committed.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from zetcd.common.scalars import Index
from zetcd.core.wal.batch import BATCH_ALIGNMENT_BYTES, Batch, Stop, next_batch, start_of
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.record import TrailerRecord, decode_records
from zetcd.core.wal.segment import (
    SEGMENT_HEADER_BYTES,
    SegmentHeader,
    decode_segment_header,
    segment_name,
)
from zetcd.errors import DataDirMismatch, WalCorruption
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.durable import File, FileSystem
from zetcd.runtime.files.log_reader import LogReader, Segment
from zetcd.runtime.files.log_scan import open_segment, read_padded, segment_names


class LogTailer:
    """Tails a log as it grows, starting from a given segment.

    Unless `forget` is called, memory usage grows at the same rate as the member's own in-memory index of the log.
    """

    def __init__(self, filesystem: FileSystem, directory: str, low: Index) -> None:
        """Start reading at the segment that contains entry ``low``, or at the oldest segment if none does.

        Raises:
            DataDirMismatch: the directory does not contain a log.
            WalCorruption: a segment is damaged or has an unsupported format version.
            OSError: the log cannot be read, or the segment has just been removed.
        """
        self._filesystem = filesystem
        self._directory = directory
        self._segments: dict[int, Segment] = {}
        self._reader = LogReader(filesystem, directory, self._segments)
        #: The total size of the batches read so far.
        self.read_bytes = 0
        self._file, header = self._first(segment_names(filesystem, directory), low)
        self._segment = self._add(header)
        self.cluster_id = header.cluster_id
        #: The log index built from the batches read so far.
        self.index = LogIndex(first_index=header.first_index, previous_term=header.previous_term)
        #: The name of the next segment, or an empty string until the current segment has been fully read.
        self._next_name = ""

    def _first(self, names: Sequence[str], low: Index) -> tuple[File, SegmentHeader]:
        for name in reversed(names):
            file, header = self._open_segment(name)
            if header.first_index <= low or name == names[0]:
                return file, header
            file.close()
        raise DataDirMismatch(f"no write-ahead log was found in {self._directory}")

    def _open_segment(self, name: str) -> tuple[File, SegmentHeader]:
        file = open_segment(self._filesystem, self._directory, name)
        try:
            return file, decode_segment_header(read_padded(file, SEGMENT_HEADER_BYTES, 0), name)
        except BaseException:
            file.close()
            raise

    def _add(self, header: SegmentHeader) -> Segment:
        segment = Segment(header, header.seed, start_of(header))
        self._segments[header.number] = segment
        return segment

    def advance(self) -> None:
        """Read any batches that have been written since the previous call.

        Raises:
            WalCorruption: the log contains intact batches that are inconsistent with each other.
            OSError: the log cannot be read.
        """
        while self._advance_segment():
            pass

    def _advance_segment(self) -> bool:
        """Read all available batches in the current segment. Return whether the next segment was opened."""
        segment = self._segment
        window, base = b"", segment.end.offset
        while not self._next_name:
            scan = next_batch(window, base, segment.end, segment.header, segment.seed)
            if scan.stop is Stop.MORE:
                # Read one batch and the next header, but no further. The pages after the end of the log may not be
                # cached, and the member's next write would wait while they are read from disk.
                capacity = segment.header.segment_bytes - segment.end.offset
                size = min(scan.needed_bytes + (BATCH_ALIGNMENT_BYTES if window else 0), capacity)
                window, base = read_padded(self._file, size, segment.end.offset), segment.end.offset
                continue
            if scan.batch is None:
                return False
            self._add_batch(segment, scan.batch)
        with suppress(FileNotFoundError):
            file, header = self._open_segment(self._next_name)
            self._file.close()
            self._file = file
            self._segment = self._add(header)
            self._next_name = ""
            return True
        return False

    def _add_batch(self, segment: Segment, batch: Batch) -> None:
        header = batch.header
        records = tuple(decode_records(batch.body, header.record_count))
        location = Location(segment.header.number, header.offset)
        self.index.replay(records, location, ends_at=header.last_index)
        segment.end = batch.end
        self.read_bytes += header.length
        trailer = records[-1]
        if type(trailer) is TrailerRecord:
            self._next_name = segment_name(trailer.next_number, trailer.next_index)

    def is_replaced(self) -> bool:
        """Return whether the current segment was removed or replaced before it was fully read."""
        header = self._segment.header
        try:
            file, found = self._open_segment(segment_name(header.number, header.first_index))
        except FileNotFoundError:
            return not self._next_name
        file.close()
        return found != header

    def entries(self, low: Index, high: Index, bytes_max: int) -> tuple[LogEntry, ...]:
        """Return the entries in ``[low, high)``, stopping early at ``bytes_max``.

        The entries must already have been scanned.

        Raises:
            WalCorruption: the entries have been damaged since they were scanned.
            OSError: the log cannot be read, or the member has removed the entries.
        """
        try:
            return self._reader.read(self.index, low, high, bytes_max)
        except WalCorruption, OSError:
            # Close the file so that this reader notices if a repair deletes the segment.
            self._reader.close()
            raise

    def forget(self, index: Index) -> None:
        """Stop tracking segments that are not needed to read the entries after ``index``."""
        if index >= self.index.last_index:
            return
        needed = self.index.locate(max(index + 1, self.index.first_index)).segment
        if needed > min(self._segments):
            self.index.release(needed)
            for number in [each for each in self._segments if each < needed]:
                del self._segments[number]

    def close(self) -> None:
        self._reader.close()
        self._file.close()
