"""Reads the log at startup to determine how much of it is valid, before `LogStorage` appends to it.

When the scan skips damaged data, it leaves a *gap*. All entries before the last gap are discarded and must be replaced
by a checkpoint (see `RecoveredLog.needed_index`). Recovery rejects the log unless it can still establish all of the
following:

- The term and vote, which are read from a hard state record after the last gap.
- The end of the log. To establish this, all batches must be intact from the last gap up to the offset recorded in the
  ``synced`` file.
- Evidence that the log counts toward the quorum, either from a record in the log or from the history file.

This module never modifies a segment.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.core.wal.batch import start_of
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.record import EntriesRecord, HardStateRecord
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, SegmentHeader
from zetcd.errors import DataDirMismatch, WalCorruption
from zetcd.messages.raft import HistoryState, LogIdentity
from zetcd.runtime.files.history_file import read_history_file
from zetcd.runtime.files.log_reader import Segment
from zetcd.runtime.files.log_scan import BatchFound, Gap, LogScan, SegmentBegin, SegmentEnd
from zetcd.runtime.files.synced_end import SyncedEnd


@dataclass(slots=True)
class RecoveredLog:
    """The intact portion at the end of a log. Normally, this is the entire log."""

    index: LogIndex = field(default_factory=LogIndex)
    segments: dict[int, Segment] = field(default_factory=dict)
    #: The end of the last segment, or None if there are no segments.
    end: SegmentEnd | None = None
    history: HistoryState = field(default_factory=HistoryState)
    #: The total size of the batches written since the newest checkpoint mark first appeared in the log.
    bytes_after_mark: int = 0
    #: A description of the damage at the last gap, or an empty string if there is no gap.
    damage: str = ""
    #: The number of the segment in which the last gap ends.
    damaged_segment: int = -1

    @property
    def needed_index(self) -> Index:
        """The lowest checkpoint index that would cover the gap, or 0 if a marked checkpoint already covers it."""
        index = self.index
        lost = index.first_index - 1
        if lost <= index.snapshot.index:
            return 0
        # If the last lost entry is uncommitted, the entries after it and the checkpoint's last entry may come from
        # different leaders. This can be detected only if the checkpoint and the log overlap.
        return lost if lost <= index.hard_state.commit or lost == index.last_index else lost + 1


def recover_log(
    scan: LogScan, cluster_id: int, member_id: NodeID, synced: SyncedEnd | None = None
) -> RecoveredLog:
    """Scan the entire log and return its recovered state.

    Raises:
        WalCorruption: data that may have been acknowledged is damaged or missing.
        DataDirMismatch: the log belongs to a different member.
        OSError: the disk failed.
    """
    recovery = _Recovery(scan)
    for event in scan.events():
        if type(event) is BatchFound:
            recovery.replay(event)
        elif type(event) is SegmentBegin:
            _refuse_foreign(scan.directory, event.header, cluster_id, member_id)
            recovery.adopt(event.header)
        elif type(event) is SegmentEnd:
            recovery.log.end = event
            recovery.log.segments[event.header.number].end = event.cursor
        elif type(event) is Gap:
            recovery.skip(event)
    if recovery.log.end is not None:
        recovery.check_end(recovery.log.end, synced)
        recovery.read_history(recovery.log.end.header)
    return recovery.log


def refuse_lost_end(scan: LogScan, end: SegmentEnd, synced_offset: int) -> None:
    """Raise `WalCorruption` if a segment ends before the offset up to which it was once durable."""
    if synced_offset > end.cursor.offset:
        raise scan.error(
            f"the log ends here, but it was previously synced up to offset {synced_offset}"
        )


def _refuse_foreign(
    directory: str, header: SegmentHeader, cluster_id: int, member_id: NodeID
) -> None:
    if (header.cluster_id, header.member_id) != (cluster_id, member_id):
        raise DataDirMismatch(
            f"{directory} belongs to member {header.member_id:x} of cluster {header.cluster_id:x}, but this is "
            f"member {member_id:x} of cluster {cluster_id:x}; fix: correct the name, initial-cluster or "
            "initial-cluster-token setting, or use a different data-dir for this member"
        )


class _Recovery:
    """Builds a `RecoveredLog` from the events of a scan."""

    def __init__(self, scan: LogScan) -> None:
        self._scan = scan
        self.log = RecoveredLog()
        self._is_in_gap = False
        self._knows_vote = True

    def adopt(self, header: SegmentHeader) -> None:
        if not self.log.segments:
            self._begin_index(header.first_index, header.previous_term)
        self.log.segments[header.number] = Segment(header, header.seed, start_of(header))

    def skip(self, gap: Gap) -> None:
        self.log.damage = gap.reason
        self._is_in_gap = True
        self._knows_vote = False

    def replay(self, found: BatchFound) -> None:
        if self._is_in_gap:
            self._resume(found)
        log, header = self.log, found.batch.header
        marked_index = log.index.snapshot.index
        location = Location(max(log.segments), header.offset)
        try:
            log.index.replay(found.records, location, ends_at=header.last_index)
        except WalCorruption as error:
            raise self._scan.error(error.detail) from None
        if log.index.snapshot.index != marked_index:
            log.bytes_after_mark = 0
        log.bytes_after_mark += header.length
        if not self._knows_vote:
            self._knows_vote = any(type(each) is HardStateRecord for each in found.records)

    def _resume(self, found: BatchFound) -> None:
        """Treat the first batch after a gap as the start of the log, as if all earlier data had been released."""
        log, number = self.log, max(self.log.segments)
        segment, header = log.segments[number], found.batch.header
        log.segments = {number: segment}
        self._is_in_gap = False
        if header.offset == SEGMENT_HEADER_BYTES:
            log.damaged_segment = number - 1
            self._begin_index(segment.header.first_index, segment.header.previous_term)
        else:
            log.damaged_segment = number
            firsts = (each.first_index for each in found.records if type(each) is EntriesRecord)
            self._begin_index(next(firsts, header.last_index + 1), 0)

    def _begin_index(self, first_index: Index, previous_term: Term) -> None:
        before = self.log.index
        index = self.log.index = LogIndex(first_index=first_index, previous_term=previous_term)
        index.hard_state = before.hard_state
        index.log_identity = before.log_identity
        index.snapshot = before.snapshot

    def check_end(self, end: SegmentEnd, synced: SyncedEnd | None) -> None:
        """Reject a log that is known to be missing data at its end."""
        log, scan = self.log, self._scan
        if not self._knows_vote:
            raise WalCorruption(
                f"{log.damage}; the term and vote are not recorded in any later batch"
            )
        try:
            log.index.check_recovered(allows_gap=scan.skips_damage)
        except WalCorruption as error:
            raise scan.error(error.detail) from None
        if synced is not None:
            refuse_lost_end(scan, end, synced.read(end.header.seed))
        if log.needed_index and not log.damage:
            log.damage = (
                f"the segments before {log.segments[min(log.segments)].header.name} are missing"
            )

    def read_history(self, last: SegmentHeader) -> None:
        log, log_identity = self.log, self.log.index.log_identity
        log_id, state = read_history_file(self._scan.filesystem, self._scan.directory)
        # A format 1 log has no id and always counts toward the quorum.
        if (
            log.damage
            and last.format_version > 1
            and (log_identity.is_recovering or not log_identity.id)
        ):
            if not state.counts_since:
                raise WalCorruption(
                    f"{log.damage}; there is no record that the member counted toward the quorum while using this log"
                )
            log_identity = log.index.log_identity = LogIdentity(log_identity.id or log_id)
        # The log id is missing if the history file was already damaged when `set_log_aside` ran.
        if log_id == log_identity.id or (state.is_outdated and not log_id):
            log.history = state
        elif log.damage and log_id:
            raise WalCorruption(
                f"{log.damage}; the data after the damage belongs to a different log"
            )
