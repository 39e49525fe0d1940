"""Verifies a write-ahead log and reads its entries without modifying it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from zetcd.common.presence import exists
from zetcd.common.scalars import Index, NodeID
from zetcd.core.raft.lone_member import has_lost_applied_entries
from zetcd.core.wal.batch import start_of
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.recovery import Tail, TailVerdict
from zetcd.core.wal.segment import SegmentHeader
from zetcd.errors import WalCorruption
from zetcd.messages.raft import ConfState, LogEntry
from zetcd.offline.check.report import CheckedPart, CheckResult
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.history_file import read_history_file
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_reader import LogReader, Segment
from zetcd.runtime.files.log_recovery import refuse_lost_end
from zetcd.runtime.files.log_scan import (
    BatchFound,
    LogScan,
    SegmentBegin,
    SegmentEnd,
    segment_names,
)
from zetcd.runtime.files.log_storage import LOCK_NAME
from zetcd.runtime.files.stamps import MemberDirectories, is_overwritten

#: The number of bytes of log entries to read at a time.
READ_BYTES: Final = 1024 * 1024

#: A progress callback. Its arguments are the name of the current activity, the amount of work completed, and the total
#: amount of work.
Progress = Callable[[str, int, int], None]


def no_progress(_what: str, _done: int, _total: int) -> None:
    """A progress callback that does nothing."""


@dataclass(slots=True)
class LogContent:
    """A log that has been fully read and verified to be intact."""

    index: LogIndex
    cluster_id: int
    member_id: NodeID
    _reader: LogReader
    segments_count: int = 0
    batches_count: int = 0
    entries_count: int = 0
    log_bytes: int = 0
    tail: TailVerdict = field(default_factory=lambda: TailVerdict(Tail.CLEAN))
    #: See `HistoryState.is_outdated`.
    is_outdated: bool = False

    def why_incomplete(self) -> str:
        """Return the reason why the log may be missing acknowledged entries, or an empty string if it is complete."""
        if self.is_outdated:
            return (
                "the log has not yet caught up with a leader, and is either an old copy or a replacement for a "
                "damaged log"
            )
        if self.index.log_identity.is_recovering and not self.index.log_identity.restored_revision:
            return "the log is new, and the other members have not yet admitted this member to the quorum"
        return ""

    def own_checkpoints_end(self, indexes: Collection[Index]) -> Index:
        """Return the highest checkpoint index to trust after this log was copied over another state's files.

        A checkpoint beyond the one that the log names may be a leftover with other writes at the same indexes. It is
        trusted only if the log cannot do without it, as in a live copy that missed the named one.
        """
        named = self.index.snapshot.index
        return named if named in indexes or self.index.first_index == 1 else self.index.last_index

    def is_too_short_for(self, conf: ConfState, applied_index: Index) -> bool:
        """Return whether the member would refuse this log beside a store with that membership and index."""
        if self.index.log_identity.is_recovering or self.is_outdated:
            return False
        return has_lost_applied_entries(
            conf, self.member_id, applied_index=applied_index, last_index=self.index.last_index
        )

    def entries(self, low: Index, high: Index) -> Iterator[tuple[LogEntry, ...]]:
        """Yield the entries in ``[low, high)`` in size-limited slices. The entire range must be present in the log.

        Raises:
            WalCorruption: the data on disk has changed since the log was verified.
        """
        while low < high:
            entries = self._reader.read(self.index, low, high, READ_BYTES)
            assert entries, f"entry {low} is missing from the log"
            yield entries
            low = entries[-1].index + 1

    def close(self) -> None:
        self._reader.close()


class _Verification:
    """Verifies a log by scanning and replaying its records in the same way as startup recovery."""

    def __init__(self, filesystem: FileSystem, directory: str, progress: Progress) -> None:
        self._scan = LogScan(filesystem, directory)
        self._names_count = len(segment_names(filesystem, directory))
        self._progress = progress
        self._segments: dict[int, Segment] = {}
        self._reader = LogReader(filesystem, directory, self._segments)
        self._content: LogContent | None = None
        self._synced_offset = 0

    def run(self) -> LogContent | None:
        for event in self._scan.events():
            if isinstance(event, SegmentBegin):
                self._begin(event.header)
                continue
            assert self._content is not None, "a batch must be inside a segment"
            if isinstance(event, BatchFound):
                self._take(self._content, event)
            elif isinstance(event, SegmentEnd):
                self._end(self._content, event)
        content = self._content
        if content is not None:
            try:
                content.index.check_recovered()
            except WalCorruption as error:
                raise self._scan.error(error.detail) from None
        return content

    def _begin(self, header: SegmentHeader) -> None:
        if self._content is None:
            index = LogIndex(first_index=header.first_index, previous_term=header.previous_term)
            self._content = LogContent(index, header.cluster_id, header.member_id, self._reader)
        self._segments[header.number] = Segment(header, header.seed, start_of(header))
        # Read the offset before the batches, because a running member may still be appending to the segment.
        self._synced_offset = synced_offset(self._scan, header)
        self._content.segments_count += 1
        self._progress("log segments", self._content.segments_count, self._names_count)

    def _take(self, content: LogContent, found: BatchFound) -> None:
        header = found.batch.header
        location = Location(max(self._segments), header.offset)
        try:
            content.entries_count += content.index.replay(
                found.records, location, ends_at=header.last_index
            )
        except WalCorruption as error:
            raise self._scan.error(error.detail) from None
        content.batches_count += 1

    def _end(self, content: LogContent, end: SegmentEnd) -> None:
        refuse_lost_end(self._scan, end, self._synced_offset)
        self._segments[end.header.number].end = end.cursor
        content.log_bytes += end.cursor.offset
        content.tail = end.verdict


def synced_offset(scan: LogScan, header: SegmentHeader) -> int:
    """Return the offset up to which the member has recorded a segment as durable, or 0 if it is unknown."""
    wal_dir = Path(scan.directory)
    lock = wal_dir / LOCK_NAME
    # A member whose directory was overwritten discards the record when it starts (`zetcd.offline.overwritten`).
    if not exists(lock) or is_overwritten(MemberDirectories(wal_dir.parent, wal_dir)):
        return 0
    options = LogOptions(header.cluster_id, header.member_id).identified_by(lock)
    synced = options.synced_end(scan.filesystem, scan.directory)
    return 0 if synced is None else synced.read(header.seed, is_read_only=True)


def read_log(
    filesystem: FileSystem, directory: str, progress: Progress = no_progress
) -> LogContent | None:
    """Verify every segment, batch and record in a log. Return None if there are no segments.

    Raises:
        WalCorruption: the log is damaged. The error message gives the location.
        OSError: the log cannot be read.
    """
    content = _Verification(filesystem, directory, progress).run()
    if content is not None:
        # Ignore damage to the history file, since the entries can be read without it.
        with suppress(WalCorruption):
            content.is_outdated = read_history_file(filesystem, directory)[1].is_outdated
    return content


def cluster_of(filesystem: FileSystem, directory: str) -> int | None:
    """Read the cluster id from the first log segment. Return None if that segment is damaged or missing."""
    try:
        for event in LogScan(filesystem, directory).events():
            if isinstance(event, SegmentBegin):
                return event.header.cluster_id
    except WalCorruption:
        return None
    return None


def log_part(content: LogContent) -> CheckedPart:
    """Build the check result for an intact log."""
    index, tail = content.index, content.tail
    summary = f"entries {index.first_index} to {index.last_index}, all checksums and links verified"
    if tail.tail is Tail.TORN:
        summary += f"; the last batch is a torn write and will be truncated on the next startup: {tail.reason}"
    if reason := content.why_incomplete():
        summary += f"; {reason}"
    return CheckedPart(
        "log",
        CheckResult.SKIPPED if content.is_outdated else CheckResult.OK,
        summary,
        {
            "segments": content.segments_count,
            "batches": content.batches_count,
            "bytes": content.log_bytes,
            "first_index": index.first_index,
            "last_index": index.last_index,
            "term": index.hard_state.term,
            "commit": index.hard_state.commit,
            "checkpoint_mark": index.snapshot.index,
            "torn_bytes": tail.dirty_bytes,
        },
    )
