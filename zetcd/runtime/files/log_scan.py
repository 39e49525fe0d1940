"""Reads and verifies every segment in a log directory.

The scan never modifies the log. Recovery and `zetcd wal dump` both use it, so they see the same events. The scan
buffers only one read window at a time, or one batch if the batch is larger.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.core.wal.batch import Batch, BatchFlag, Cursor, Stop, next_batch, start_of
from zetcd.core.wal.record import Record, TrailerRecord, decode_records
from zetcd.core.wal.recovery import Tail, TailVerdict, classify_tail, find_later_batch
from zetcd.core.wal.segment import (
    SEGMENT_HEADER_BYTES,
    SegmentHeader,
    decode_segment_header,
    parse_segment_name,
    segment_name,
)
from zetcd.errors import WalCorruption
from zetcd.runtime.files.durable import File, FileSystem, OSFile, ReadableFile, ReadFailed
from zetcd.runtime.files.spare_segment import overwrites_in_place

#: The number of bytes that a scan reads at a time.
WINDOW_BYTES: Final = 1024 * 1024
#: The number of bytes that `verify_segment` reads at a time. Verifying this much data takes a few milliseconds if the
#: batches are small.
_VERIFIED_BYTES: Final = 128 * 1024
#: The granularity at which the kernel reports read errors.
_PAGE_BYTES: Final = 4096
#: The temporary name of a newly prepared segment. The segment becomes part of the log once the previous segment's
#: trailer refers to it.
PREPARED_NAME: Final = "next.tmp"


class SegmentBegin(NamedTuple):
    """Marks the start of a segment that is a valid continuation of the previous one."""

    header: SegmentHeader
    is_last: bool


class BatchFound(NamedTuple):
    """Reports that the scan has found a valid batch."""

    batch: Batch
    records: tuple[Record, ...]


class SegmentEnd(NamedTuple):
    """Reports that the scan has reached the end of the valid batches in a segment."""

    header: SegmentHeader
    cursor: Cursor
    #: The trailer, which is present if the segment is full. In that case, the next segment either exists or was about
    #: to be created.
    trailer: TrailerRecord | None
    #: The condition of the data after the last valid batch. Corruption is never reported here, because it raises an
    #: exception instead.
    verdict: TailVerdict
    #: Whether the next segment was created before this segment's trailer was written. If so, the next segment must
    #: exist.
    is_next_prepared: bool = False


class Gap(NamedTuple):
    """A range of damaged or missing batches that the scan skipped; see `LogScan.skips_damage`."""

    reason: str


ScanEvent = SegmentBegin | BatchFound | SegmentEnd | Gap


def segment_names(filesystem: FileSystem, directory: str) -> list[str]:
    """Return the names of the segments in ``directory`` in log order."""
    return [
        name for name in filesystem.list_names(directory) if parse_segment_name(name) is not None
    ]


def open_segment(filesystem: FileSystem, directory: str, name: str) -> File:
    """Open a segment of the log for reading. After a crash, the last one may still have its temporary name."""
    with suppress(FileNotFoundError):
        return filesystem.open(f"{directory}/{name}", is_read_only=True)
    with suppress(FileNotFoundError, WalCorruption), ExitStack() as on_failure:
        file = filesystem.open(f"{directory}/{PREPARED_NAME}", is_read_only=True)
        on_failure.callback(file.close)
        decode_segment_header(file.pread(SEGMENT_HEADER_BYTES, 0), name)
        on_failure.pop_all()
        return file
    # A running member may have renamed the segment in the meantime.
    return filesystem.open(f"{directory}/{name}", is_read_only=True)


def corruption(where: str, reason: str, member_id: NodeID) -> WalCorruption:
    """Return an error that describes where the log is damaged."""
    return WalCorruption(f"{where}: {reason}" + (f" (member {member_id:x})" if member_id else ""))


def read_padded(file: ReadableFile, size: int, offset: int) -> bytes:
    """Read ``size`` bytes, padding the result with zeros if the file is too short."""
    return file.pread(size, offset).ljust(size, b"\0")


def verify_segment(filesystem: FileSystem, directory: str, name: str, end: int) -> Generator[None]:
    """Verify the batches that a running member has written up to offset ``end``, yielding before each read.

    Raises:
        WalCorruption: a batch is damaged or missing.
        OSError: the file cannot be read.
    """
    with closing(filesystem.open(f"{directory}/{name}", is_read_only=True)) as file:
        header = decode_segment_header(read_padded(file, SEGMENT_HEADER_BYTES, 0), name)
        seed, cursor = header.seed, start_of(header)
        window, base = b"", cursor.offset
        while cursor.offset < end:
            scan = next_batch(window, base, cursor, header, seed)
            if scan.stop is Stop.MORE:
                yield
                size = max(_VERIFIED_BYTES, scan.needed_bytes)
                window, base = read_padded(file, size, cursor.offset), cursor.offset
            elif scan.batch is None:
                reason = scan.reason or f"batch {cursor.sequence} is missing"
                raise WalCorruption(f"segment {name}, offset {cursor.offset}: {reason}")
            else:
                cursor = scan.batch.end


def _has_batch(file: ReadableFile, header: SegmentHeader, cursor: Cursor) -> bool:
    """Return whether a new read finds a valid batch at ``cursor``."""
    rest = read_padded(file, header.segment_bytes - cursor.offset, cursor.offset)
    return next_batch(rest, cursor.offset, cursor, header, header.seed).batch is not None


@dataclass(slots=True)
class _Position:
    """The current position of a scan, for error messages."""

    name: str = ""
    offset: int = 0
    member_id: NodeID = 0
    #: The index expected for the next entry.
    next_index: int = 1

    def error(self, reason: str) -> WalCorruption:
        where = f"segment {self.name}, offset {self.offset}, index {self.next_index}"
        return corruption(where, reason, self.member_id)


class _MaskedFile:
    """A file wrapper that fills unreadable pages with 0xFF, so that they look damaged rather than unwritten."""

    def __init__(self, file: ReadableFile, scan: LogScan) -> None:
        self._file = file
        self._scan = scan

    def pread(self, size: int, offset: int) -> bytes:
        try:
            return self._file.pread(size, offset)
        except ReadFailed:
            end = min(offset + size, self.size())
        pages = range(offset - offset % _PAGE_BYTES, end, _PAGE_BYTES)
        return b"".join(self._page(max(at, offset), min(at + _PAGE_BYTES, end)) for at in pages)

    def _page(self, start: int, end: int) -> bytes:
        try:
            return self._file.pread(end - start, start)
        except ReadFailed as error:
            self._scan.read_error = error
            return b"\xff" * (end - start)

    def size(self) -> int:
        return self._file.size()

    def close(self) -> None:
        self._file.close()


@dataclass(slots=True)
class LogScan:
    """One pass over a log directory.

    Attributes:
        filesystem: the file system that contains the log.
        directory: the log's directory.
        is_durable: whether to sync the last segment and then read it from disk. After a process is killed or an
            fdatasync fails, the page cache may contain data that is not on disk.
        skips_damage: whether to yield a `Gap` instead of raising an error. This applies only if an intact batch or
            segment follows the damage.
        may_grow: whether a member may be appending to the log. The scan then ends where it overtakes the member.
        read_error: the most recent read error that the scan treated as damage.
    """

    filesystem: FileSystem
    directory: str
    is_durable: bool = False
    skips_damage: bool = False
    may_grow: bool = False
    read_error: ReadFailed | None = None
    _position: _Position = field(default_factory=_Position)
    #: The `OSFile.written_end` of the current segment, or 0 if it is unknown.
    _written_end: int = 0

    def events(self) -> Iterator[ScanEvent]:
        """Scan the log and yield events that describe its contents, in order.

        Raises:
            WalCorruption: data that may have been acknowledged is damaged or missing.
            OSError: a read failed.
        """
        names = segment_names(self.filesystem, self.directory)
        end: SegmentEnd | None = None
        for name in names:
            try:
                for event in self._file(name, name, end, is_last=name == names[-1]):
                    if type(event) is SegmentEnd:
                        end = event
                    yield event
            except (WalCorruption, ReadFailed) as error:
                if not self.skips_damage or name == names[-1]:
                    raise
                end = None
                if isinstance(error, ReadFailed):
                    self.read_error = error
                yield Gap(error.detail if isinstance(error, WalCorruption) else str(error))
        if end is not None and end.trailer is not None and end.is_next_prepared:
            # Either the switch to a new segment was interrupted before the rename, or the new segment has been lost.
            name = segment_name(end.trailer.next_number, end.trailer.next_index)
            if not self._has_prepared_segment():
                if self.may_grow and name in segment_names(self.filesystem, self.directory):
                    return
                raise self.error(f"the next segment, {name}, is missing")
            yield from self._file(PREPARED_NAME, name, end, is_last=True)

    def _has_prepared_segment(self) -> bool:
        """Return whether ``next.tmp`` exists and is more than a spare file of zeros."""
        if PREPARED_NAME not in self.filesystem.list_names(self.directory):
            return False
        path = f"{self.directory}/{PREPARED_NAME}"
        with closing(self.filesystem.open(path, is_read_only=True)) as file:
            return any(file.pread(SEGMENT_HEADER_BYTES, 0))

    def _file(
        self, file_name: str, name: str, previous: SegmentEnd | None, *, is_last: bool
    ) -> Iterator[ScanEvent]:
        """Yield the events for segment ``name``, reading it from ``file_name``."""
        self._position.name = name
        self._position.offset = 0
        is_read_only = not (is_last and self.is_durable)
        file = self.filesystem.open(f"{self.directory}/{file_name}", is_read_only=is_read_only)
        try:
            self._written_end = 0
            if not is_read_only:
                file.fdatasync()
                file.drop_cache()
                if isinstance(file, OSFile):
                    # Other file systems may have to flush all their data to find the holes.
                    is_known = overwrites_in_place(self.directory)
                    self._written_end = file.written_end() if is_known else file.size()
                    file.prefetch(self._written_end)
            readable: ReadableFile = file
            if self.skips_damage:
                readable = _MaskedFile(file, self)
                if previous and previous.header.number + 1 < (parse_segment_name(name) or 0):
                    yield Gap(f"the segment before {name} is missing")
                    previous = None
            header = self._header(readable, previous)
            yield SegmentBegin(header, is_last)
            yield from self._segment(readable, header, is_last=is_last)
        finally:
            file.close()

    def error(self, reason: str) -> WalCorruption:
        """Return a corruption error for the scan's current position."""
        return self._position.error(reason)

    def _header(self, file: ReadableFile, previous: SegmentEnd | None) -> SegmentHeader:
        """Read a segment's header and check that it follows ``previous``."""
        sector = read_padded(file, SEGMENT_HEADER_BYTES, 0)
        try:
            header = decode_segment_header(sector, self._position.name)
        except WalCorruption as error:
            raise self.error(error.detail) from None
        self._position.member_id = header.member_id
        self._position.next_index = header.first_index
        if previous is None:
            return header
        trailer = previous.trailer
        assert trailer is not None, "every segment except the last must have a trailer"
        if (header.number, header.first_index) != (trailer.next_number, trailer.next_index):
            raise self.error(f"segment {trailer.next_number} is missing")
        if (header.first_sequence, header.chain) != previous.cursor[1:]:
            raise self.error("the segment is not a continuation of the previous segment")
        if (header.cluster_id, header.member_id) != previous.header[:2]:
            raise self.error("this segment and the previous segment belong to different members")
        return header

    def _segment(
        self, file: ReadableFile, header: SegmentHeader, *, is_last: bool
    ) -> Iterator[ScanEvent]:
        seed = header.seed
        cursor = start_of(header)
        window, base = b"", cursor.offset
        position = self._position
        while True:
            position.offset = cursor.offset
            scan = next_batch(window, base, cursor, header, seed)
            if scan.stop is Stop.MORE:
                size = max(WINDOW_BYTES, scan.needed_bytes)
                size = min(size, header.segment_bytes - cursor.offset)
                window, base = read_padded(file, size, cursor.offset), cursor.offset
                continue
            if scan.batch is None:
                try:
                    verdict = self._classify(file, header, cursor)
                    break
                except WalCorruption as error:
                    if self.may_grow and _has_batch(file, header, cursor):
                        verdict = TailVerdict(Tail.CLEAN)
                        break
                    cursor = self._after_damage(file, header, cursor, error)
                    yield Gap(error.detail)
                    continue
            records = self._records(scan.batch)
            yield BatchFound(scan.batch, records)
            cursor = scan.batch.end
            position.next_index = scan.batch.header.last_index + 1
            if type(records[-1]) is TrailerRecord:
                is_prepared = bool(scan.batch.header.flags & BatchFlag.NEXT_IS_PREPARED)
                clean = TailVerdict(Tail.CLEAN)
                yield SegmentEnd(header, cursor, records[-1], clean, is_prepared)
                return
        if not is_last:
            raise self.error(scan.reason or "the segment ends here, but later segments exist")
        if cursor == start_of(header):
            # A segment's first batch must exist, because it is synced before the segment is renamed.
            raise self.error("the segment's first batch is missing")
        yield SegmentEnd(header, cursor, None, verdict)

    def _after_damage(
        self, file: ReadableFile, header: SegmentHeader, cursor: Cursor, error: WalCorruption
    ) -> Cursor:
        """Return the position of the next batch that has an intact header, or raise ``error``."""
        if self.skips_damage:
            rest = file.pread(header.segment_bytes - cursor.offset, cursor.offset)
            if (later := find_later_batch(rest, cursor, header.seed)) is not None:
                return Cursor(later.offset, later.sequence, later.previous_chain)
        raise error

    def _records(self, batch: Batch) -> tuple[Record, ...]:
        try:
            return tuple(decode_records(batch.body, batch.header.record_count))
        except WalCorruption as error:
            raise self.error(error.detail) from None

    def _classify(self, file: ReadableFile, header: SegmentHeader, cursor: Cursor) -> TailVerdict:
        """Classify the bytes that follow a segment's last valid batch."""
        end = header.segment_bytes
        # Unwritten blocks cannot hold damage. Trust the file system's report only if it covers the valid batches, and
        # read one more window in any case.
        if cursor.offset <= self._written_end:
            end = min(end, self._written_end + WINDOW_BYTES)
        if self._is_zero_from(file, cursor.offset, end):
            return TailVerdict(Tail.CLEAN)
        rest = file.pread(header.segment_bytes - cursor.offset, cursor.offset)
        verdict = classify_tail(rest, cursor, header, header.seed)
        if verdict.tail is Tail.CORRUPT:
            raise self.error(verdict.reason)
        return verdict

    def _is_zero_from(self, file: ReadableFile, offset: int, end: int) -> bool:
        zeros = bytes(WINDOW_BYTES)
        while offset < end:
            chunk = file.pread(min(WINDOW_BYTES, end - offset), offset)
            if not chunk:
                return True
            if chunk != zeros[: len(chunk)]:
                return False
            offset += len(chunk)
        return True
