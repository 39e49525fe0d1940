"""Incrementally copies a member's log to an archive.

    log on disk ──► committed entries ──► segments ──► a file beside the log: how much of the log may be deleted
                                     checkpoints ──► base backups

The archiver reads its resume position from the archive, so nothing is lost if it crashes. `continuity` and `forks`
verify that the archive belongs to this log.
"""

from __future__ import annotations

import errno
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.backup.base_schedule import BaseSchedule
from zetcd.backup.choice import take_over
from zetcd.backup.continuity import (
    ArchiveAhead,
    HistoryDiverged,
    LogInfo,
    MemberNotReady,
    claim,
    compare,
    digest_of,
    divergence_error,
    history_of,
    repair,
)
from zetcd.backup.forks import dispute_if_not_current, folder_for, has_forked
from zetcd.backup.join import SegmentMerger
from zetcd.backup.listing import ArchiveListing, list_ranges
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.polls import Polls
from zetcd.backup.repository import StoredArchive
from zetcd.backup.survey import Survey, survey
from zetcd.common.presence import matching
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.committed import committed_index
from zetcd.core.archive.cover import Contents, restore_chains
from zetcd.core.archive.hold import HOLD_NAME, Hold
from zetcd.core.archive.joining import SEGMENTS_KEPT
from zetcd.core.archive.object_names import SegmentName, exact_name_of, short_digest
from zetcd.core.archive.schedule import SEGMENT_BYTES, PendingEntries, is_segment_due
from zetcd.core.archive.segment import DIGEST_AT_START, SegmentDescription, Timestamp
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.core.archive.timestamps import PendingTimestamps
from zetcd.errors import (
    ArchiveMismatch,
    CorruptArchive,
    DataDirMismatch,
    NothingToRestore,
    WalCorruption,
)
from zetcd.messages.raft import LogEntry
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.archive_hold import ArchiveHold, read_hold, read_summary, update_summary
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_tail import LogTailer

#: How often an archiver looks for others' segments. After a simultaneous write, both archive every entry until then.
_SHARING_SECONDS: Final = 60.0


class LogReplaced(MemberNotReady):
    """Raised when the member's log or history has been replaced and a new archiver must take over."""


class Archiver:
    """Copies one member's log into an archive as the log grows.

    Invariant: all entries up to ``index`` are durably archived.
    """

    def __init__(  # noqa: PLR0913 - what it reads and writes, and its limits
        self,
        paths: MemberPaths,
        archive: StoredArchive,
        poll: Polls | Callable[[], MemberObservation],
        *,
        seconds_max: float,
        segments_kept: int = SEGMENTS_KEPT,
        waits_for_bases: bool = True,
        base_seconds: float = 0.0,
        is_extra: bool = False,
    ) -> None:
        """Determine where to resume archiving. From then on, the member retains log entries until they are archived.

        Args:
            paths: the member's paths.
            archive: the archive folder for the member's cluster id. Later histories get their own folders.
            poll: queries the member's progress. Polls made between steps are also used for timestamps.
            seconds_max: the maximum time that an entry may wait before it is archived.
            segments_kept: the number of most recent segments to leave unmerged.
            waits_for_bases: if False, a step returns without waiting for a base backup to finish uploading.
            base_seconds: the interval between scheduled base backups, or 0 to disable the schedule.
            is_extra: if True, never release log entries, because the member is retaining them for another archive.

        Raises:
            DataDirMismatch: another process is archiving this log, or the log directory is read-only.
            ArchiveMismatch: the archive belongs to a different history or uses a different format.
            NothingToRestore: the member does not yet have a checkpoint that is contiguous with its log.
            OSError: the log or the archive is inaccessible, or archiving cannot start yet (`MemberNotReady`).
        """
        self.paths = paths
        self._polls = poll if isinstance(poll, Polls) else None
        self._poll = poll.poll if isinstance(poll, Polls) else poll
        #: The sequence number of the last poll that was converted to a timestamp.
        self._recorded_poll = 0
        self._is_extra = is_extra
        self._seconds_max = seconds_max
        self._waits_for_bases = waits_for_bases
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self.checkpoints = CheckpointFiles(
            OSFileSystem(), str(paths.checkpoint_dir), archive.cluster_id
        )
        self.index: Index = 0
        #: The latest revision known to be archived, or 0 if unknown.
        self.revision: Revision = 0
        #: The index of the last entry known to be committed.
        self.committed: Index = 0
        self.observation = MemberObservation()
        #: The number of times this archiver has found that none of the previously archived data can be restored.
        self.losses = 0
        #: Whether the last archive check found two divergent clones of this cluster running at the same time.
        self._is_disputed = False
        self._has_reported_denial = False
        #: The last index and final digest of each segment that no longer needs to be checked against the log.
        self._compared: set[tuple[Index, str]] = set()
        self._digest = DIGEST_AT_START
        self._timestamps = PendingTimestamps()
        #: Whether to check for another member that is archiving with a different running digest. The check runs before
        #: the next segment is written.
        self._checks_for_others = False
        self._checked_at = 0.0
        #: The time at which the oldest unarchived entry was first seen, or None if there is no such entry.
        self._waits_since: float | None = None
        #: The number of log bytes that had been read when the archive was last up to date.
        self._done_bytes = 0
        self._open(archive, segments_kept, base_seconds)

    def _open(self, archive: StoredArchive, segments_kept: int, base_seconds: float) -> None:
        with ExitStack() as opened:
            self._hold = opened.enter_context(closing(_acquire_hold(self.paths)))
            # Open the log's newest segment for now. `_begin` reopens the log at the right position.
            self._tail = self._open_tail(2**64)
            opened.callback(self._close_tail)
            self._history = history_of(self.paths.wal_dir)
            self.archive = self._choose_archive(archive)
            self._joiner = SegmentMerger(self.archive, segments_kept)
            self.bases = BaseSchedule(self.archive, self.checkpoints, base_seconds)
            opened.callback(self.bases.close)
            with self._switch_on_divergence():
                self._begin()
            self._closing = opened.pop_all()

    def close(self) -> None:
        """Close all files. The member continues to retain log entries that have not been archived."""
        self._closing.close()

    def _close_tail(self) -> None:
        self._tail.close()

    @property
    def log_end(self) -> Index:
        """The index of the last log entry, whether or not it is committed."""
        return self._tail.index.last_index

    # --- finding the resume position -----------------------------------------------------------------

    def _open_tail(self, low: Index) -> LogTailer:
        with ExitStack() as opened:
            tail = LogTailer(OSFileSystem(), str(self.paths.wal_dir), low)
            opened.callback(tail.close)
            tail.advance()
            opened.pop_all()
        return tail

    def _reopen(self, low: Index) -> None:
        tail = self._open_tail(low)
        self._tail.close()
        self._tail = tail

    def _log_info(self) -> LogInfo:
        self._record_progress(self._poll())
        hold = read_hold(str(self.paths.wal_dir / HOLD_NAME))
        facts = LogInfo(
            self.paths.wal_dir, self.committed, self._history, was_archived=False, poll=self._poll
        )
        if hold is None or self._is_extra:
            return facts
        folder = (read_summary(self.paths.wal_dir) or ArchiveSummary()).folder
        return facts._replace(was_archived=hold.archived > 0, folder=folder, compared=hold.released)

    def _choose_archive(self, first: StoredArchive) -> StoredArchive:
        facts, log = self._log_info(), self._tail.index
        is_unstarted = log.log_identity.restored_revision and self.committed < log.first_index
        if is_unstarted and log.hard_state.term <= 1:
            raise MemberNotReady(
                "archiving cannot begin until the restored cluster has elected a leader: start this member"
            )
        first.check_store()
        folder = folder_for(first, facts)
        if self._polls is not None and folder.name != facts.folder and folder.ranked().fork_index:
            self._polls.clear()
        self._report(folder=folder.name)
        return folder

    def _report(self, **changes: object) -> None:
        if not self._is_extra:
            update_summary(self.paths.wal_dir, **changes)

    @contextmanager
    def _switch_on_divergence(self) -> Iterator[None]:
        """Switch to another folder if a clone of this cluster has written to the current folder."""
        try:
            yield
        except HistoryDiverged as error:
            if not self._history:
                raise
            # If a restore has just replaced the log, the new log must not be mistaken for a competing clone.
            self._check_history()
            folder = folder_for(self.archive, self._log_info(), without=self.archive.name)
            self._report(folder=folder.name)
            self._report(
                is_disputed=dispute_if_not_current(self.archive) or dispute_if_not_current(folder)
            )
            raise LogReplaced(
                f"a clone of this cluster is writing to {self.archive.name}"
            ) from error

    def _compare_new_segments(self, contents: Contents) -> None:
        """Raise `HistoryDiverged` if segments written by other archivers diverge from this log."""
        ends = self._comparable(contents)
        unseen = ends - self._compared
        new = tuple(each for each in contents.segments if (each.last, each.after) in unseen)
        with suppress(ArchiveAhead):
            if new:
                compare(self.archive, Contents(new, ()), self._log_info()._replace(compared=0))
            self._compared |= unseen

    def _comparable(self, contents: Contents) -> set[tuple[Index, str]]:
        """Return the last index and final digest of each segment that does not end before the log begins."""
        low = 0
        # The archiver's own reader forgets the archived entries, which the member may still have.
        with (
            suppress(FileNotFoundError, DataDirMismatch, WalCorruption),
            closing(LogTailer(OSFileSystem(), str(self.paths.wal_dir), 0)) as whole,
        ):
            low = whole.index.first_index
        return {(each.last, each.after) for each in contents.segments if each.last >= low}

    def _begin(self) -> None:
        """Resume from the end of the archive, or start over with a base backup."""
        if self._history and not claim(self.archive, self._history):
            raise LogReplaced("the archive folder has been claimed by a different cluster history")
        sizes = self.archive.sizes()
        contents, facts = Contents.of(sizes), self._log_info()
        may_have_moved = self.index and has_forked(self.archive.ranking(), self._history)
        if may_have_moved and self._choose_archive(self.archive).name != self.archive.name:
            raise LogReplaced("this member's data is being archived in a different folder")
        compare(self.archive, contents, facts)
        self._compared = self._comparable(contents)
        self._joiner.record_listing(contents.segments, sizes)
        # A forcibly recreated cluster gets a new folder, but still has the log from its previous history.
        is_expected = self.archive.is_later_history and not self.index
        if facts.was_archived and not is_expected and not any(restore_chains(contents)):
            self.losses += 1
            self._log.error(
                "this log was archived before, but nothing of that can be restored from the archive; beginning "
                "again. If the archive is not meant to be new, check its URL and its mount, and who removes its files"
            )
        repair(self.archive, self.paths.wal_dir)
        last = self._end_of(self.archive.recent_contents())
        if last is not None and last.parts and self.archive.keys.seal is None:
            raise ArchiveMismatch(
                "the archive is encrypted: specify its public key with --recipient KEY"
            )
        self._done_bytes = 0
        self.bases.refresh(self.archive.recent_sizes())
        if self.bases.is_broken:
            self._log.error("a segment is missing in the archive; a new base backup follows")
        if last is not None and last.last + 1 >= self._tail.index.first_index:
            self._continue(last.last, last.after, last.marks[-1], held_from=last.first - 1)
        else:
            self._restart_from_base(last)

    def _end_of(self, contents: Contents) -> SegmentDescription | None:
        """Return the newest archive segment and seek to it in the log.

        Return None if there is no segment to resume from.

        Damaged segments are removed and rewritten if their entries are still in the log.
        """
        for segment in sorted(
            contents.segments, key=lambda each: (each.last, each.first), reverse=True
        ):
            self._reopen(segment.first)
            try:
                return self.archive.verify_segment(segment)
            except CorruptArchive as error:
                self._log.error("the archive is damaged at its end", error=str(error))
            if segment.first < self._tail.index.first_index:
                return None
            self.archive.remove(segment)
        self._reopen(1)
        return None

    def _restart_from_base(self, before: SegmentDescription | None) -> None:
        """Write a base backup that is contiguous with the log, unless the log still goes back to the first entry."""
        first = self._tail.index.first_index
        if before is not None:
            self._log.error("the archive has a gap", first_entry=before.last + 1)
        timestamp = None if before is None else before.marks[-1]
        if first == 1:
            self._continue(0, DIGEST_AT_START, timestamp, held_from=0)
            return
        names = self.checkpoints.names()
        fitting = [each for each in names if first - 1 <= each.index <= self.committed]
        if not fitting:
            raise NothingToRestore(
                f"no checkpoint in {self.checkpoints.directory} covers the log up to entry {first}"
            )
        self.bases.record_written(fitting[0], self.archive.put_base(self.checkpoints, fitting[0]))
        index = fitting[0].index
        self._continue(index, DIGEST_AT_START, timestamp, held_from=index)

    def _continue(
        self, index: Index, digest: bytes, last: Timestamp | None, *, held_from: Index
    ) -> None:
        self.index = index
        self._digest = digest
        self._timestamps = PendingTimestamps(None if last is None else replace(last, index=index))
        self._recorded_poll = 0
        self.revision = 0 if last is None else last.revision
        self._release(Hold(held_from, index))
        self._log.info("archiving", folder=self.archive.name, from_entry=index + 1)

    def _release(self, hold: Hold) -> None:
        if not self._is_extra:
            self._hold.write(hold)

    # --- tailing the log -----------------------------------------------------------------------------

    def step(self, now: float, wall_ms: int | None = None, *, is_last: bool = False) -> None:
        """Read the new log entries, and write any segments and base backups that are due.

        Args:
            now: monotonic time in seconds.
            wall_ms: Unix time in milliseconds, or None to use the current time.
            is_last: if True, archive all committed entries immediately.

        Raises:
            LogReplaced: the caller must close this archiver and create a new one.
            OSError: the log or the archive is inaccessible. The next step will retry.
            ArchiveMismatch, NothingToRestore: see the constructor.
        """
        with self._switch_on_divergence():
            self._step(now, wall_ms, is_last=is_last)

    def _step(self, now: float, wall_ms: int | None, *, is_last: bool) -> None:
        seen = self._poll()
        self._follow()
        self._record_progress(seen)
        self._record_earlier_polls()
        if wall_ms is None:
            # Read the clock after the poll, which may be slow, so that no timestamp predates its entries.
            wall_ms = time.time_ns() // 1_000_000
        is_in_term = seen.reported is None or self._tail.index.last_term >= seen.reported.term
        self._timestamps.record(
            wall_ms, self.committed, seen.applied, has_leader=seen.has_leader and is_in_term
        )
        self._write_due(now, is_last=is_last)
        if reason := self.bases.due(now, wall_ms, seen, waits=self._waits_for_bases):
            self._write_due(now, is_last=True)
            self.bases.request_checkpoint(reason, self.index, now, seen)
        self.bases.step(now, self.index, seen, waits=self._waits_for_bases)
        if is_last:
            self._compare_new_segments(self.archive.recent_contents(self.index))
        else:
            self.join()

    def _record_earlier_polls(self) -> None:
        """Create timestamps from polls made before this archiver was created or while it was waiting."""
        polls = [] if self._polls is None else self._polls.after(self._recorded_poll)
        # Skip the last poll, which belongs to the current step.
        for each in polls[:-1]:
            seen, committed = each.observation, min(each.committed, self.committed)
            if seen.history == self._history:
                is_current = seen.has_leader and committed == each.committed
                self._timestamps.record(
                    each.wall_ms, committed, seen.applied, has_leader=is_current
                )
            elif self.index:
                # The member was down or starting up, possibly with a different log.
                self._timestamps.record(each.wall_ms, 0, has_leader=False)
        if polls:
            self._recorded_poll = polls[-1].number

    def check_archive(self, listed: Survey | None = None) -> ArchiveListing:
        """List the archive, unless it is already ``listed``, and repair it if files are missing.

        Raises the same errors as `step`.
        """
        with self._switch_on_divergence():
            found = self._reconcile_with(listed or survey(self.archive, self.index))
        is_alive = self.observation.has_leader and self.observation.history == self._history
        disputed = dispute_if_not_current(self.archive) if is_alive else found.summary.is_disputed
        if disputed and not self._is_disputed:
            self._log.error(
                "two copies of this cluster use the archive; stop one, and run zetcd backup choose",
                own_folder=exact_name_of(self.archive.name),
            )
        self._is_disputed = disputed
        self._report(folder=self.archive.name, is_disputed=disputed)
        self._report_denial()
        return found

    def take_over(self) -> None:
        """Choose this folder if a recovery has replaced the default one. Any thread may call this."""
        # The request may be for the history that has just replaced this archiver's.
        if not self._is_extra and history_of(self.paths.wal_dir) == self._history:
            take_over(self.archive, self.paths.wal_dir)

    def _report_denial(self) -> None:
        if self.archive.denial and not self._has_reported_denial:
            self._log.warning(
                "permission to list all archive folders was denied; archiving continues, but a second cluster with "
                "this id may go undetected",
                denied=self.archive.denial,
                mend="allow the archiver to list and read the whole folder at the archive's URL",
            )
        self._has_reported_denial = bool(self.archive.denial)

    def _reconcile_with(self, listed: Survey) -> ArchiveListing:
        """Bring this archiver's state in line with a listing, which shows what others have written or deleted.

        New segments are compared with the log. If entries are missing, archiving resumes from the archive's end or
        from a new base backup. Otherwise, the listing refreshes what is known about segments and base backups.
        """
        if self._history and not self.archive.is_later_history:
            later = self.archive.of_history(self._history)
            if later.records.history() is not None:
                raise LogReplaced(
                    f"another member is archiving the same history to folder {later.name}"
                )
        self._compared &= self._comparable(listed.contents)
        self._compare_new_segments(listed.contents)
        found = listed.listing
        if listed.lacks_entries and not self.bases.is_broken:
            self._begin()
            found = list_ranges(self.archive)
        else:
            self._joiner.record_listing(listed.contents.segments, listed.sizes)
            self.bases.refresh(self.archive.recent_sizes())
        # Another member may have started archiving, so look for its digest before writing the next segment.
        self._checks_for_others = True
        return found

    def join(self) -> bool:
        """Merge small segments if enough have accumulated, and return whether more work remains."""
        return self._joiner.step()

    def _record_progress(self, seen: MemberObservation) -> None:
        """Record the member's reported progress.

        Committed entries stay committed even if the member stops responding.
        """
        log = self._tail.index
        found = committed_index(log, seen.reported, seen.applied)
        self.observation = seen
        self.committed = min(max(self.committed, found), log.last_index)

    def _follow(self) -> None:
        """Read new log entries, and start over if the next entry to archive is no longer in the log."""
        if not self._hold.is_same_file():
            raise LogReplaced(f"the log in {self.paths.wal_dir} has been replaced or removed")
        try:
            self._tail.advance()
        except FileNotFoundError, WalCorruption:
            # The member has deleted the file that was being read, or has truncated its log after a crash.
            self._reopen(2**64)
            self._check_history()
            self._begin()
        self._check_history()
        if self._tail.index.first_index > self.index + 1:
            self._begin()

    def _check_history(self) -> None:
        if self._tail.is_replaced():
            raise LogReplaced(f"the log in {self.paths.wal_dir} has been replaced")
        history = history_of(self.paths.wal_dir)
        if history != self._history:
            if self._history or not claim(self.archive, history):
                raise LogReplaced("the member has started a new cluster history")
            self._history = history

    def _write_due(self, now: float, *, is_last: bool) -> None:
        # A poll in the middle of a step can reveal further commits, which get their timestamps in the next step.
        committed = min(self.committed, self._timestamps.last_index)
        applied = self.observation.applied
        if now >= self._checked_at + _SHARING_SECONDS:
            self._checks_for_others = True
            self._checked_at = now
        if committed > self.index:
            if self._waits_since is None:
                self._waits_since = now
            log_bytes = self._tail.read_bytes - self._done_bytes
            waiting = PendingEntries(committed - self.index, log_bytes, now - self._waits_since)
            if is_segment_due(waiting, 0.0 if is_last else self._seconds_max):
                # End the segment at an entry whose revision is known, unless the store is stalled.
                is_known = not is_last and applied is not None and applied.index > self.index
                self._write_up_to(
                    min(committed, applied.index) if applied and is_known else committed
                )
                self._waits_since = now
                self._done_bytes = self._tail.read_bytes
        if committed <= self.index:
            self._waits_since = None
            self._done_bytes = self._tail.read_bytes

    def _write_up_to(self, committed: Index) -> None:
        try:
            if self._checks_for_others:
                self._checks_for_others = False
                self._share_digest(committed)
            while self.index < committed:
                # Another member may also be archiving. Skip any entries that it has already written.
                written = self.archive.next_segment(self.index, self._digest)
                if written is None:
                    self._write(self._tail.entries(self.index + 1, committed + 1, SEGMENT_BYTES))
                elif written.last <= committed:
                    self._adopt(written)
                else:
                    if written.last > self.log_end:
                        self._compare_new_segments(self.archive.recent_contents(self.index))
                    return
        except FileNotFoundError:
            # The member has already released these entries from its log.
            self._begin()
        except OSError:
            # Other archivers may write to the archive while this archiver cannot reach it.
            self._checks_for_others = True
            raise

    def _share_digest(self, committed: Index) -> None:
        """Resume after another member's segment if its entries match this log, regardless of its running digest.

        Members that started archiving from different checkpoints have different digests. Without this step, each of
        them would archive every entry.
        """
        low, contents = self._tail.index.first_index, self.archive.recent_contents(self.index)
        self._compare_new_segments(contents)
        for segment in contents.segments:
            if low <= segment.first <= self.index + 1 <= segment.last <= committed:
                with suppress(CorruptArchive):
                    found = self.archive.verify_segment(segment)
                    if (
                        digest_of(self._tail, segment.first, segment.last, found.before)
                        == found.after
                    ):
                        self._advance(segment, found.after, self.archive.size(segment))

    def _write(self, entries: tuple[LogEntry, ...]) -> None:
        timestamps = self._timestamps.up_to(entries[-1].index)
        self.bases.record_keys(entries, self.revision)
        description, size = self.archive.put_segment(entries, self._digest, timestamps)
        self._advance(description.name, description.after, size)

    def _adopt(self, segment: SegmentName) -> None:
        """Resume after a segment written by another member.

        If the segment is damaged, remove it so that it is rewritten.

        Raises:
            HistoryDiverged: the segment's entries do not match this log.
        """
        try:
            self.archive.verify_segment(segment)
        except CorruptArchive as error:
            self._log.error("repairing the damaged archive from the log", error=str(error))
            self.archive.remove(segment)
            return
        digest = digest_of(self._tail, segment.first, segment.last, self._digest)
        if short_digest(digest) != segment.after:
            raise divergence_error(self.archive, segment.first)
        self._advance(segment, digest, self.archive.size(segment))

    def _advance(self, segment: SegmentName, digest: bytes, size: int) -> None:
        """Record that a segment has been archived."""
        self._compared.add((segment.last, segment.after))
        self._joiner.record_segment()
        self.bases.record_segment(segment, size)
        timestamps = self._timestamps.up_to(segment.last)
        self._timestamps.forget(segment.last)
        if self._polls is not None:
            self._polls.forget(segment.last)
        self.index = segment.last
        self._digest = digest
        self.revision = max(self.revision, *(each.revision for each in timestamps))
        # Retain the newest segment's entries in the log, so that we can verify later that the log and the archive share
        # the same history.
        self._release(Hold(segment.first - 1, segment.last))
        self._tail.forget(segment.first - 1)


def _acquire_hold(paths: MemberPaths) -> ArchiveHold:
    """Acquire the hold file that makes the member retain its log. Raises the same errors as `Archiver`."""
    wal_file = min(matching(paths.wal_dir, "*.wal"), default=None)
    if wal_file is None:
        raise MemberNotReady(f"no write-ahead log found in {paths.wal_dir}")
    try:
        with as_owner_of(paths.owned_file(wal_file)):
            return ArchiveHold(paths.wal_dir)
    except OSError as error:
        if error.errno not in (errno.EROFS, errno.EACCES, errno.EPERM):
            raise
        raise DataDirMismatch(
            f"cannot write {paths.wal_dir / HOLD_NAME} ({error.strerror}). This file makes the member retain log "
            "entries until they have been archived. Mount the data directory read-write, and run this command "
            "as the member's user or as root"
        ) from None
