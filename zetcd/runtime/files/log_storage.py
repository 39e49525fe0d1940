"""Appends batches to the log on disk, reads entries and releases segments. See `log_recovery` for startup.

This module performs the I/O, and the logic is in `zetcd.core.wal`. A failed write or sync is never retried, because it
leaves the disk in an unknown state. After the first failure, all operations raise `DiskFailed`.

Invariants
    - There is never more than one unsynced batch.
    - When `append` returns, its batch is durable.
    - The active segment always has room for its trailer.
"""

from __future__ import annotations

import mmap
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise, takewhile
from typing import Final, NoReturn

from zetcd.common.scalars import Index, Term
from zetcd.core.wal.batch import (
    BATCH_BYTES_MAX,
    TRAILER_BATCH_BYTES,
    Batch,
    BatchDraft,
    BatchFlag,
    Cursor,
    batch_bytes,
    draft_batch,
    encode_batch,
    start_of,
)
from zetcd.core.wal.log_index import Location
from zetcd.core.wal.record import (
    CheckpointRecord,
    HardStateRecord,
    LogIdRecord,
    Record,
    TrailerRecord,
    append_records,
)
from zetcd.core.wal.recovery import Tail
from zetcd.core.wal.segment import FORMAT_VERSION, SEGMENT_HEADER_BYTES, SegmentHeader, segment_name
from zetcd.errors import DataDirMismatch, DiskFailed, InvariantViolation, WalCorruption
from zetcd.messages.raft import HardState, HistoryState, LogEntry, LogIdentity, SnapshotMetadata
from zetcd.messages.storage import StorageAppend, WalState
from zetcd.runtime.files.background import THREADS
from zetcd.runtime.files.disk_errors import describe_error
from zetcd.runtime.files.durable import File, FileSystem, ReadFailed
from zetcd.runtime.files.history_file import (
    has_equal_copies,
    read_history_file,
    remove_history,
    write_history_state,
)
from zetcd.runtime.files.history_writer import HistoryWriter
from zetcd.runtime.files.log_background import LogBackground
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_reader import LogReader, Segment
from zetcd.runtime.files.log_recovery import recover_log
from zetcd.runtime.files.log_scan import (
    PREPARED_NAME,
    WINDOW_BYTES,
    LogScan,
    SegmentEnd,
    corruption,
    segment_names,
)
from zetcd.runtime.files.synced_end import SyncedEnd

#: The number of bytes to zero at a time past the end of the log. See `LogStorage._zero_ahead`.
ZEROED_BYTES: Final = 128 * 1024
#: The name of the lock file in the log's directory.
LOCK_NAME: Final = "lock"


class LogStorage:
    """A member's log, stored on a `FileSystem`. Create it with `open_log` and use it from only one process."""

    def __init__(
        self, scan: LogScan, options: LogOptions, lock: File, synced: SyncedEnd | None
    ) -> None:
        """Read the log. Call `resume` before writing to it."""
        self._filesystem = scan.filesystem
        self._directory = scan.directory
        self._options = options
        #: The result of recovery. Its index and segments are kept up to date.
        self.recovered = found = recover_log(scan, options.cluster_id, options.member_id, synced)
        #: The read error that recovery treated as damage, if any.
        self.read_error = scan.read_error
        self._index = found.index
        #: The segments, keyed by number in ascending order. The last one is the active segment.
        self._segments = found.segments
        headers = [each.header for each in found.segments.values()]
        #: All segments use the same format as the first, so that a log created by version 0.1.0 remains usable by that
        #: version.
        self._format_version = headers[0].format_version if headers else FORMAT_VERSION
        #: The value of `SegmentHeader.is_upgraded` for new segments.
        self._is_upgraded = bool(headers) and headers[-1].is_upgraded
        self._reader = LogReader(scan.filesystem, scan.directory, self._segments)
        self._file: File | None = None
        self._lock: File | None = lock
        self._synced = synced
        #: The end offset of the region that is known to be zeroed in advance in the current segment.
        self._zeroed_end = 0
        self._batch_bytes = 0
        self._is_sync_due = False
        #: Whether the newest batch began a segment, which has already made it durable.
        self._has_cut = False
        self._has_failed = False
        #: The total size of the batches written since the newest checkpoint mark first appeared in the log.
        self._bytes_after_mark = found.bytes_after_mark
        #: The number of bytes written since this process started.
        self.written_bytes = 0
        #: The size of the torn batch that recovery removed, or 0 if the log ended cleanly.
        self.cut_bytes = 0
        #: The cluster history that this log belongs to.
        self.history = found.history
        is_synced = not options.unsafe_no_fsync
        self._history_writer = HistoryWriter(scan.filesystem, scan.directory, is_synced=is_synced)
        #: If set, it prepares, names and deletes segments. Otherwise, the caller waits for these operations.
        self.background: LogBackground | None = None

    # --- state ---------------------------------------------------------------------------------

    @property
    def is_pristine(self) -> bool:
        """Whether the log has never been written to, as is the case when a member first starts."""
        index = self._index
        is_empty = index.last_index == 0 and index.snapshot.index == 0
        return is_empty and index.hard_state == HardState() and not self.history.is_outdated

    @property
    def last_index(self) -> Index:
        return self._index.last_index

    @property
    def first_index(self) -> Index:
        """The lowest index that can still be read, or ``last_index + 1`` if there are no entries."""
        return self._index.first_index

    @property
    def start_index(self) -> Index:
        """The first index that the raft actor may rely on; see `LogIndex.start`."""
        return self._index.start()[0]

    @property
    def snapshot(self) -> SnapshotMetadata:
        """The newest checkpoint mark. Its index is 0 if there is none."""
        return self._index.snapshot

    def term_of(self, index: Index) -> Term | None:
        """Return the term of the entry at ``index``, or None if it is unknown."""
        return self._index.term_of(index)

    @property
    def hard_state(self) -> HardState:
        """The newest hard state."""
        return self._index.hard_state

    @property
    def log_identity(self) -> LogIdentity:
        """The log's id and whether the log may count toward the quorum."""
        return self._index.log_identity

    @property
    def segments_count(self) -> int:
        return len(self._segments)

    @property
    def segment_numbers(self) -> list[int]:
        """The segments' numbers in ascending order. The last one is the active segment."""
        return list(self._segments)

    @property
    def is_deleting(self) -> bool:
        """Whether a released segment may still be on disk."""
        return self.background is not None and self.background.is_removing

    @property
    def log_bytes(self) -> int:
        """The total size of all batches on disk, in bytes."""
        return sum(segment.end.offset for segment in self._segments.values())

    @property
    def bytes_since_mark(self) -> int:
        """The number of log bytes after the entry that the latest checkpoint mark refers to.

        The mark itself may have been written long after that entry.
        """
        first = self._index.position_above(self._index.snapshot.index)
        if first is None:
            return self._bytes_after_mark
        ends = [each.end.offset for at, each in self._segments.items() if at >= first.segment]
        return max(self._bytes_after_mark, sum(ends) - first.offset)

    def segment_ends(self) -> tuple[tuple[str, int], ...]:
        """Return the name of each segment, and the offset after its last batch."""
        return tuple([(each.header.name, each.end.offset) for each in self._segments.values()])

    def state(self) -> WalState:
        """Return the log's state for the raft actor, reading the newest entries from disk."""
        index = self._index
        first_index, previous_term = index.start()
        return WalState(
            hard_state=index.hard_state,
            snapshot=index.snapshot,
            last_index=index.last_index,
            term_runs=index.term_runs(),
            tail=self._tail(),
            first_index=first_index,
            previous_term=previous_term,
            log_identity=index.log_identity,
            history=self.history,
        )

    def _tail(self) -> tuple[LogEntry, ...]:
        """Return the most recent entries up to the configured tail size, plus any that may be uncommitted.

        The raft core may need to check the uncommitted entries for membership changes (`zetcd.core.raft.recovery`).
        """
        index, bytes_max = self._index, self._options.tail_bytes
        low, _ = index.start()
        if low > index.last_index:
            return ()
        ends = {number: segment.end.offset for number, segment in self._segments.items()}
        open_index = index.hard_state.commit + 1
        low = max(low, min(open_index, index.tail_index(bytes_max, ends)))
        entries = self.read(low, index.last_index + 1, bytes_max=BATCH_BYTES_MAX)
        size, start = 0, len(entries)
        for entry in reversed(entries):
            size += len(entry.data)
            if size > bytes_max and start < len(entries) and entry.index < open_index:
                break
            start -= 1
        return entries[start:]

    # --- append --------------------------------------------------------------------------------

    def append(self, appends: Sequence[StorageAppend]) -> bool:
        """Write and sync ``appends`` as one batch."""
        if not self.write(appends):
            return False
        self.sync()
        return True

    def write(self, appends: Sequence[StorageAppend]) -> bool:
        """Write ``appends`` as a single batch, using one pwrite call.

        Returns:
            True if a batch was written, or False if there was nothing to write. The caller must call `sync` before
            sending any response that depends on the batch.

        Raises:
            DiskFailed: this write or an earlier one failed.
        """
        self._refuse_after_failure()
        assert not self._is_sync_due, "the previous batch has not been synced"
        newest, is_needed = self._index.hard_state, False
        for append in appends:
            if append.history is not None:
                self._write_history(append.history)
            is_needed = is_needed or bool(append.entries) or append.snapshot is not None
            is_needed = is_needed or append.log_identity is not None
            if append.hard_state is not None:
                newest = append.hard_state
        is_changed = newest != self._index.hard_state
        if not is_needed and not is_changed:
            return False
        self._write(draft_batch(append_records(appends, newest if is_changed else None)))
        return True

    def sync(self) -> None:
        """Make the most recently written batch durable.

        Raises:
            DiskFailed: fdatasync failed, so the data on disk is in an unknown state.
        """
        self._refuse_after_failure()
        assert self._is_sync_due, "there is no batch to sync"
        if not self._has_cut:
            self._sync(self._current_file())
            self._record_synced()
        self._is_sync_due = False
        self._check_background()

    def record_duration(self, seconds: float) -> None:
        """Record how long the last batch took to write and sync, which decides whether a spare segment is prepared."""
        if self.background is not None:
            segment = self._segments[max(self._segments)]
            size = segment.header.segment_bytes
            is_needed = self._zeroed_end < size or segment.end.offset > size // 4
            try:
                self.background.record_batch(self._batch_bytes, seconds, needs_spare=is_needed)
            except OSError as error:
                self._fail(error)

    def _record_synced(self) -> None:
        if self._synced is not None and not self._options.unsafe_no_fsync:
            segment = self._segments[max(self._segments)]
            try:
                self._synced.write(segment.seed, segment.end.offset)
            except OSError as error:
                self._fail(error)

    def _write_history(self, state: HistoryState) -> None:
        previous = None if self.background is None else self.history
        tasks = THREADS if self.background is None else self.background.tasks
        try:
            self._history_writer.write(self.log_identity.id, state, previous, tasks)
        except OSError as error:
            self._fail(error)
        self.history = state

    def _write(self, draft: BatchDraft) -> None:
        if draft.length > BATCH_BYTES_MAX:
            raise InvariantViolation(
                f"a batch of {draft.length} bytes exceeds the limit of {BATCH_BYTES_MAX} bytes"
            )
        segment = self._segments[max(self._segments)]
        try:
            self._has_cut = self._is_cut_due(segment, draft.length)
            if self._has_cut:
                segment = self._cut(segment, draft)
            else:
                self._write_batch(segment, draft)
        except OSError as error:
            self._fail(error)
        self._is_sync_due = True
        self._batch_bytes = draft.length
        if segment.end.offset > self._zeroed_end and draft.length < self._options.zeroed_bytes // 4:
            self._zero_ahead(segment)

    def _zero_ahead(self, segment: Segment) -> None:
        """Write zeros after the end of the log, so that later syncs need not update file metadata.

        Preallocated blocks are flagged as unwritten by the file system, and the first sync of each block must clear
        that flag.
        """
        start = segment.end.offset
        self._zeroed_end = min(start + self._options.zeroed_bytes, segment.header.segment_bytes)
        try:
            self._zero(start, self._zeroed_end - start)
        except OSError as error:
            self._fail(error)

    def _write_batch(self, segment: Segment, draft: BatchDraft) -> None:
        """Write one batch at the end of a segment and replay it in memory."""
        # Replay the batch first, so that a batch that recovery would reject is never written to disk.
        marked_index = self._index.snapshot.index
        try:
            self._index.replay(draft.records, Location(segment.header.number, segment.end.offset))
        except WalCorruption as error:
            raise InvariantViolation(
                f"refusing to write an invalid batch: {error.detail}"
            ) from None
        if self._index.snapshot.index != marked_index:
            self._bytes_after_mark = 0
        self._bytes_after_mark += draft.length
        batch = encode_batch(draft, segment.end, last_index=self._index.last_index)
        self._extend(self._current_file(), segment, batch)

    def _extend(self, file: File, segment: Segment, batch: Batch) -> None:
        padding = self._padding(segment.header, segment.end.offset + batch.header.length)
        self._pwrite(file, batch_bytes(batch, segment.seed, padding), segment.end.offset)
        segment.end = batch.end
        self.written_bytes += batch.header.length

    def _padding(self, header: SegmentHeader, end: int) -> bytes:
        # A spare segment is not cached, and the kernel would read a page from disk before writing a part of it.
        size = min(-end % mmap.PAGESIZE, header.segment_bytes - end)
        return b"" if self.background is None else bytes(size)

    def _pwrite(self, file: File, content: bytes, offset: int) -> None:
        try:
            file.pwrite(content, offset)
        except OSError as error:
            self._fail(error)

    # --- segments ------------------------------------------------------------------------------

    def _is_cut_due(self, segment: Segment, batch_bytes_next: int) -> bool:
        """Return whether ``segment`` is full, or lacks the zeros that a spare segment has."""
        size, options = segment.header.segment_bytes, self._options
        stagger = segment.header.salt % (options.stagger_bytes * size // options.segment_bytes + 1)
        if batch_bytes_next > size - TRAILER_BATCH_BYTES - segment.end.offset - stagger:
            return True
        background = self.background
        return background is not None and self._zeroed_end < size and background.has_filled_spare

    def _cut(self, segment: Segment, draft: BatchDraft | None) -> Segment:
        """Close ``segment`` with a trailer, and start a new segment that contains ``draft``.

        The new segment is made durable before the trailer that refers to it is written. If a trailer refers to a
        missing segment, recovery can therefore be sure that the segment was created and then lost.
        """
        number, last_index = segment.header.number + 1, self._index.last_index
        closing = draft_batch([TrailerRecord(number, last_index + 1)])
        flags = BatchFlag.NEXT_IS_PREPARED
        trailer = encode_batch(closing, segment.end, last_index=last_index, flags=flags)
        self._bytes_after_mark += closing.length
        full = self._current_file()
        self._filesystem.make_directory(self._directory)
        zeroed = None if self.background is None else self.background.take_spare()
        following = self._prepare(number, trailer.end, draft, has_spare=zeroed is not None)
        if zeroed is None:
            self._sync_directory()
        self._extend(full, segment, trailer)
        self._sync(full)
        full.close()
        if draft is not None:
            self._record_synced()  # After the rename, this would wait behind the directory's sync.
        self._rename_prepared(following.header, segment if zeroed else None)
        self._zeroed_end = zeroed or 0
        return following

    def _begin(self, number: int, cursor: Cursor) -> None:
        """Create segment ``number`` without linking to it from an earlier segment's trailer."""
        self._rename_prepared(self._prepare(number, cursor, None, has_spare=False).header)

    def _prepare(
        self, number: int, cursor: Cursor, draft: BatchDraft | None, *, has_spare: bool
    ) -> Segment:
        """Write segment ``number`` under a temporary name: a header, a batch with the log's state, and ``draft``.

        Both batches can share a sync, because the file is not part of the log yet.
        """
        index = self._index
        drafts = [draft_batch(self._opening_records()), *([] if draft is None else [draft])]
        least = SEGMENT_HEADER_BYTES + sum([each.length for each in drafts]) + TRAILER_BATCH_BYTES
        path = f"{self._directory}/{PREPARED_NAME}"
        self._file = self._filesystem.open(path, is_new=not has_spare)
        size = self._file.size()
        header = SegmentHeader(
            cluster_id=self._options.cluster_id,
            member_id=self._options.member_id,
            number=number,
            # Enlarge the segment if the batch would not fit into a normal one.
            segment_bytes=max(size or self._options.segment_bytes, least),
            first_index=index.last_index + 1,
            previous_term=index.last_term,
            first_sequence=cursor.sequence,
            salt=self._options.salt(),
            chain=cursor.chain,
            format_version=self._format_version,
            is_upgraded=self._is_upgraded,
        )
        if size < header.segment_bytes:
            self._file.preallocate(header.segment_bytes)
        self._pwrite(self._file, header.encode() + self._padding(header, SEGMENT_HEADER_BYTES), 0)
        segment = Segment(header, header.seed, start_of(header))
        for each in drafts:
            self._write_batch(segment, each)
        self._sync(self._file)
        self._segments[number] = segment
        return segment

    def _rename_prepared(self, header: SegmentHeader, replaced: Segment | None = None) -> None:
        """Give the prepared segment its final name. Until that is durable, recovery finds it through the trailer."""
        path = f"{self._directory}/{header.name}"
        prepared = self._file
        self._file = None
        if prepared is not None:
            # On a bind mount from Windows, fstat fails for a file that was renamed while it was open.
            prepared.close()
        self._filesystem.rename(f"{self._directory}/{PREPARED_NAME}", path)
        self._file = None if prepared is None else self._filesystem.open(path)
        # Version 0.1.0 can open a log in format 1, but would discard a segment that lacks its final name.
        if self.background is None or (header.format_version == 1 and not header.is_upgraded):
            self._sync_directory()
        if self.background is not None:
            self.background.sync_name(replaced)

    def _opening_records(self) -> list[Record]:
        records: list[Record] = []
        if self._index.snapshot.index:
            records.append(CheckpointRecord(self._index.snapshot))
        records.append(HardStateRecord(self._index.hard_state))
        if self._index.log_identity.id:
            records.append(LogIdRecord(self._index.log_identity))
        return records

    def release(self, index: Index, *, segments_max: int | None = None) -> int:
        """Delete the segments that have no entries after ``index``, oldest first, and return the number deleted.

        ``segments_max`` limits the number of deletions per call. ``index`` must be covered by a checkpoint mark,
        because released entries can no longer be replayed.
        """
        assert index <= self._index.snapshot.index, (
            "only entries covered by a checkpoint can be released"
        )
        self._refuse_after_failure()
        dispensable = self._releasable_segments(index)[:segments_max]
        for number in dispensable:
            self._delete(self._segments[number].header.name)
            del self._segments[number]
            self._index.release(number + 1)
        return len(dispensable)

    def _delete(self, name: str) -> None:
        self._reader.close()
        if self.background is not None:
            self.background.remove(name)
            return
        try:
            with suppress(FileNotFoundError):
                self._filesystem.unlink(f"{self._directory}/{name}")
                # Sync after each deletion. If the deletions reached the disk out of order, a crash could leave a gap in
                # the log.
                self._sync_directory()
        except OSError as error:
            self._fail(error)

    def index_to_release(self, number: int) -> Index:
        """Return an index for which `release` deletes sealed segment ``number``."""
        headers = [each.header for each in self._segments.values()]
        return max([each.first_index - 1 for each in headers if each.number <= number + 1])

    def bytes_between(self, low: Index, high: Index) -> int:
        """Return the total size of the segments that `release` would delete for ``high`` but not for ``low``."""
        held = self._releasable_segments(high)[len(self._releasable_segments(low)) :]
        return sum(self._segments[number].end.offset for number in held)

    def _releasable_segments(self, index: Index) -> list[int]:
        """Return the oldest segments that have no entries after ``index``, excluding the active segment.

        If a segment must be retained, so must all later segments. A later segment can contain lower indexes if entries
        were overwritten, but deleting it would leave a gap and corrupt the log.
        """
        segments = self._segments
        pairs = takewhile(
            lambda pair: segments[pair[1]].header.first_index - 1 <= index,
            pairwise(sorted(segments)),
        )
        return [number for number, _ in pairs]

    # --- versions ------------------------------------------------------------------------------

    def upgrade(self) -> None:
        """Mark the log as upgraded so that older releases refuse to open it. This writes a single sector."""
        self._refuse_after_failure()
        segment = self._segments[max(self._segments)]
        self._is_upgraded = True
        if not segment.header.is_upgraded:
            segment.header = segment.header._replace(is_upgraded=True)
            try:
                self._current_file().pwrite(segment.header.encode(), 0)
            except OSError as error:
                self._fail(error)
            self._sync(self._current_file())

    # --- read ----------------------------------------------------------------------------------

    def read(self, low: Index, high: Index, bytes_max: int) -> tuple[LogEntry, ...]:
        """Return the entries in ``[low, high)``, stopping early at ``bytes_max`` but returning at least one.

        The result is empty if ``low`` is not in the log. The amount read from disk can exceed ``bytes_max`` by up to
        about 64 KiB plus one batch.

        Raises:
            WalCorruption: the data is missing or has an invalid checksum. The log remains writable.
            ReadFailed: the data cannot currently be read from disk.
        """
        high = min(high, self._index.last_index + 1)
        if not self._index.first_index <= low < high:
            return ()
        try:
            return self._reader.read(self._index, low, high, bytes_max)
        except ReadFailed:
            raise
        except FileNotFoundError as error:
            raise self._corruption(f"{error.filename} was removed") from error
        except OSError as error:
            self._fail(error)

    # --- damage --------------------------------------------------------------------------------

    @property
    def last_read_segment(self) -> int:
        """The number of the segment in which the most recent `read` finished or failed."""
        return self._reader.last_segment

    def check_files(self) -> SegmentHeader | None:
        """Return the newest segment that has been removed or truncated, if any.

        Also rewrite the history file if it is damaged.

        If the active segment has been removed or truncated, switch to a new segment, because writes to the old one
        would not be durable.
        """
        if self._synced is None:
            return None
        self._check_background()
        names: set[str] = set()
        with suppress(FileNotFoundError):
            names = set(self._filesystem.list_names(self._directory))
        headers = [each.header for each in reversed(self._segments.values())]
        lost = next((each for each in headers if each.name not in names), None)
        if lost is headers[0] or self._current_file().size() < headers[0].segment_bytes:
            lost = headers[0]
            self._synced.close()
            self._cut_now()
        self._history_writer.rewrite_if_damaged(self.log_identity.id, self.history)
        return lost

    def seal(self, number: int) -> Index | None:
        """Seal segment ``number`` and switch to a new segment.

        The term, vote and log id are copied from memory into the new segment.

        Returns:
            The index of the last entry that exists only in sealed segments, or None if there is not enough disk space
            for a new segment.
        """
        if number >= max(self._segments):
            if self._filesystem.free_bytes(self._directory) < self._options.segment_bytes:
                return None
            self._cut_now()
        return self._index.last_index_through(number)

    def _cut_now(self) -> None:
        self._refuse_after_failure()
        try:
            self._cut(self._segments[max(self._segments)], None)
        except OSError as error:
            self._fail(error)
        # The previous segment may be damaged, so recovery must not depend on its trailer.
        self._await_background()

    def drop_through(self, number: int) -> None:
        """Delete sealed segment ``number`` and all earlier segments, including any that recovery skipped."""
        assert number < max(self._segments), "the active segment cannot be deleted"
        assert self._index.last_index_through(number) <= self.snapshot.index, (
            "the segment is not covered by a recorded checkpoint"
        )
        self._refuse_after_failure()
        for name in segment_names(self._filesystem, self._directory):
            if name < segment_name(number + 1, 0):
                self._delete(name)
        self._await_background()
        for each in [each for each in self._segments if each <= number]:
            del self._segments[each]
        self._index.release(number + 1)

    def _corruption(self, reason: str) -> WalCorruption:
        return corruption(self._directory, reason, self._options.member_id)

    # --- startup -------------------------------------------------------------------------------

    def resume(self) -> None:
        """Prepare the log for appending. If necessary, create the log or remove a torn final batch."""
        end = self.recovered.end
        self._recover_prepared(end)
        if end is None:
            self._begin_log()
            return
        self._reopen_last_segment(end)
        self._record_synced()
        if self._synced is not None and not has_equal_copies(self._filesystem, self._directory):
            # The member must start even if the disk is too full for this write.
            with suppress(OSError):
                write_history_state(
                    self._filesystem, self._directory, self.log_identity.id, self.history
                )

    def _begin_log(self) -> None:
        """Create a new log in the recovering state.

        The member may have cast votes or acknowledged entries using an earlier log that has been lost.
        """
        self._index.log_identity = LogIdentity(self._options.salt() or 1, is_recovering=True)
        before = HistoryState()
        if self._synced is not None:
            _, before = read_history_file(self._filesystem, self._directory)
        if before.is_outdated:
            # This log replaces a damaged one (see `set_log_aside`). The existing store and checkpoints are retained.
            self._write_history(before)
        elif before != HistoryState():
            raise self._corruption("all segments are missing")
        else:
            remove_history(self._filesystem, self._directory)
        self._begin(0, Cursor(0, 1, 0))

    def _recover_prepared(self, end: SegmentEnd | None) -> None:
        """Finish an interrupted switch to a new segment, or remove a prepared segment that was never used."""
        names = self._filesystem.list_names(self._directory)
        if end is not None and end.header.name not in names:
            self._rename_prepared(end.header)
            return
        if end is not None:
            # The previous process may have left a rename unsynced. The removal below does not have to be durable.
            self._sync_directory()
        if PREPARED_NAME in names:
            self._filesystem.unlink(f"{self._directory}/{PREPARED_NAME}")

    def _reopen_last_segment(self, end: SegmentEnd) -> None:
        """Open the last segment for writing, truncate a torn batch, and finish an interrupted segment switch."""
        if end.trailer is not None:
            self._begin(end.trailer.next_number, end.cursor)
            return
        self._file = self._filesystem.open(f"{self._directory}/{end.header.name}")
        is_short = self._file.size() < end.header.segment_bytes
        if is_short:
            self._file.preallocate(end.header.segment_bytes)
        if end.verdict.tail is Tail.TORN:
            self.cut_bytes = end.verdict.dirty_bytes
            self._zero(end.cursor.offset, end.verdict.dirty_bytes)
        # The scan has already synced everything that it read.
        if is_short or end.verdict.tail is Tail.TORN:
            self._sync(self._file)
        if end.header.segment_bytes < self._options.segment_bytes:
            # A small segment was a spare one. Leaving it early would waste a segment at every restart.
            self._zeroed_end = end.header.segment_bytes

    def _zero(self, offset: int, size: int) -> None:
        end = offset + size
        for start in range(offset, end, WINDOW_BYTES):
            self._current_file().pwrite(bytes(min(WINDOW_BYTES, end - start)), start)

    # --- helpers -------------------------------------------------------------------------------

    def _current_file(self) -> File:
        assert self._file is not None, "the log is not open"
        return self._file

    def _sync(self, file: File) -> None:
        if self._options.unsafe_no_fsync:
            return
        try:
            file.fdatasync()
        except OSError as error:
            self._fail(error)

    def _sync_directory(self) -> None:
        if not self._options.unsafe_no_fsync:
            self._filesystem.sync_directory(self._directory)

    def _await_background(self) -> None:
        if self.background is not None:
            self.background.wait()
            self._check_background()

    def _check_background(self) -> None:
        try:
            if self.background is not None:
                self.background.check()
                self._history_writer.check()
        except OSError as error:
            self._fail(error)

    def _refuse_after_failure(self) -> None:
        if self._has_failed:
            raise DiskFailed(
                f"the log in {self._directory} is no longer writable because of an earlier failure"
            )

    def _fail(self, error: OSError) -> NoReturn:
        self._has_failed = True
        if isinstance(error, FileNotFoundError):
            raise self._corruption(f"{error.filename} was removed") from error
        raise DiskFailed(
            f"disk operation failed on the log in {self._directory}: {describe_error(error)}"
        ) from error

    def close(self) -> None:
        """Close all files, releasing the lock last."""
        self._reader.close()
        for file in (self.background, self._history_writer, self._synced, self._file, self._lock):
            if file is not None:
                file.close()
        self._file = self._lock = None


def open_log(filesystem: FileSystem, directory: str, options: LogOptions) -> LogStorage:
    """Recover the log in ``directory``, or create one if none exists.

    Raises:
        WalCorruption: data that may have been acknowledged is damaged or missing.
        DataDirMismatch: the log belongs to a different member or is in use by another process.
        ReadFailed: a required part of the log cannot be read from disk.
        OSError: the disk failed.
    """
    filesystem.make_directory(directory)
    try:
        lock = filesystem.lock(f"{directory}/{LOCK_NAME}")
    except BlockingIOError:
        raise DataDirMismatch(f"{directory} is in use by another process") from None
    scan = LogScan(filesystem, directory, not options.unsafe_no_fsync, options.skips_damage)
    opened: File | LogStorage = lock
    try:
        synced = options.synced_end(filesystem, directory)
        opened = storage = LogStorage(scan, options, lock, synced)
        storage.resume()
    except BaseException as error:
        opened.close()
        if isinstance(error, WalCorruption) and scan.read_error is not None:
            raise scan.read_error from error
        raise
    return storage
