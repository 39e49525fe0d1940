"""Creates this member's checkpoints, and asks the wal actor to mark them in the log.

    LogSize ──► due? ──► copy of the store ──► flush, slice by slice ───────────► name ──► CheckpointMark
                                                                                              │
    CheckpointsKept ◄── old checkpoints removed ◄── CheckpointMarked ◄── wal: mark durable ◄──┘
           └──► wal deletes the segments that no retained checkpoint needs

This module is part of the snapshot actor. If a previous process finished a checkpoint without marking it, the
checkpoint is verified and then marked. A checkpoint must never be deleted while it might be needed to restart the
member.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

import structlog
from msgspec.structs import replace

from zetcd.common.scalars import Index
from zetcd.config import Config
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName, parse_name
from zetcd.core.checkpoint.policy import (
    LogGrowth,
    PolicyOptions,
    is_due,
    kept_count,
    replaces_log,
    worthwhile_wait,
)
from zetcd.core.mvcc.history import HistoryReader
from zetcd.core.mvcc.state import load_state
from zetcd.errors import Compacted, CorruptCheckpoint
from zetcd.messages.damage import CheckpointVerified, DamageFound, Part
from zetcd.messages.snapshot import (
    CatchUpAdvice,
    CheckpointMark,
    CheckpointMarked,
    CheckpointsKept,
    LogSize,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.archive_hold import requested_checkpoint
from zetcd.runtime.files.checkpoint_tables import CheckpointSource
from zetcd.runtime.files.checkpoints import CheckpointDraft, CheckpointFiles, Verification
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.processes.shortage import NO_DESCRIPTOR, log_shortage
from zetcd.telemetry.metrics import Histogram


class CheckpointPauses(NamedTuple):
    """The checkpointer's polling and retry intervals, in seconds."""

    #: The minimum interval between checks of the store's applied index.
    poll: float = 1.0
    #: The minimum delay before retrying a failed checkpoint.
    after_failure: float = 30.0
    #: How long to wait before resending an unacknowledged mark request. The first request may have arrived before the
    #: log reached the checkpoint's index.
    mark_retry: float = 5.0


#: The default intervals.
PAUSES = CheckpointPauses()
#: How often a reader polls while waiting for a compaction to finish.
WAITING_SECONDS: Final = 0.01
#: A disk is slow if the log asks for longer pauses than this, which it does when its syncs take more than 8 ms.
_SLOW_DISK_PAUSE_SECONDS: Final = 0.04


def _policy_options(config: Config) -> PolicyOptions:
    """Return the policy's thresholds. A user who has raised one of the two triggers gets no early checkpoints."""
    own, default = config.snapshot, Config()
    is_deferred = (
        config.snapshot_count > default.snapshot_count
        or own.log_bytes_max > default.snapshot.log_bytes_max
    )
    return PolicyOptions(
        entries_min=config.snapshot_count,
        log_bytes_min=own.log_bytes_min,
        log_bytes_max=own.log_bytes_max,
        early_bytes_min=None if is_deferred else default.snapshot.log_bytes_min,
        checkpoints_kept=own.checkpoints_kept,
        catchup_entries=config.snapshot_catchup_entries,
        write_bytes_per_second=own.write_bytes_per_second,
        send_bytes_per_second=own.send_bytes_per_second,
    )


class Checkpointer:
    """Creates checkpoints one at a time, splitting the work into small slices.

    The owning actor passes in the wal actor's reports, and calls `advance` once per event loop iteration.
    """

    def __init__(  # noqa: PLR0913 - what it works with, and whom it informs
        self,
        config: Config,
        files: CheckpointFiles,
        *,
        clock: Clock,
        send_to_wal: Callable[[CheckpointMark | CheckpointsKept | CheckpointVerified], bool],
        send_to_raft: Callable[[CatchUpAdvice], bool],
        report_damage: Callable[[DamageFound], None],
        pauses: CheckpointPauses = PAUSES,
    ) -> None:
        """`CheckpointFiles.prepare` must have been called first."""
        self._files = files
        self._clock = clock
        self._send = send_to_wal
        self._send_to_raft = send_to_raft
        self._tick_seconds = config.raft_tick_seconds()
        self._report_damage = report_damage
        self._pauses = pauses
        self._wal_dir = Path(config.wal_dir)
        self._options = _policy_options(config)
        self._pause_seconds = files.slice_bytes / config.snapshot.write_bytes_per_second
        #: The log size that the wal actor last reported, or None before its first report.
        self._log_size: LogSize | None = None
        #: The latest reported `LogSize.checkpoint_floor`.
        self._floor: Index = 0
        #: The latest reported `LogSize.repair_index`.
        self._repair_index: Index = 0
        #: The checkpoint that has been verified since the repair index was set, if any.
        self._verified: CheckpointName | None = None
        #: The minimum checkpoint index that a peer needs; see `CheckpointNeeded.index`.
        self.peer_needed_index: Index = 0
        #: The advice that the raft actor has.
        self._advice = CatchUpAdvice()
        #: Whether a peer has asked for the advised checkpoint since the last poll.
        self._is_advice_taken = False
        #: The size of the store at the last poll, in slices.
        self._slices_count = 0
        self._applied_index: Index = 0
        self._draft: CheckpointDraft | None = None
        self._draft_started_at = 0.0
        #: The value of `LogSize.bytes_since_mark` when the current checkpoint was started.
        self._log_bytes_before = 0
        self._verification: Verification | None = None
        #: A checkpoint that is durable, but not yet marked in the log.
        self._unmarked: CheckpointInfo | None = None
        #: The index of the latest known checkpoint mark. The mark may be for a snapshot received from a peer, which can
        #: be newer than any checkpoint created locally.
        self._marked_index: Index = 0
        #: The index of the latest mark for which `CheckpointsKept` was sent to the wal actor, or None if none has been
        #: sent yet.
        self._reported_mark: Index | None = None
        #: Checkpoints that were found to be damaged. They are treated as missing.
        self._damaged: list[CheckpointName] = []
        self._newest: CheckpointInfo | None = None
        self._next_poll = 0.0
        self._next_step = 0.0
        #: The time at which the pause after the latest flush ended.
        self._flush_ended = 0.0
        self._next_mark = 0.0
        self._created_count = 0
        self.failed_count = 0
        self._bytes_written = 0
        self._seconds_last = 0.0
        #: How long each checkpoint takes to create and make durable.
        self.seconds = Histogram.of("etcd_debugging_snap_save_total_duration_seconds")
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def history(self) -> HistoryReader | None:
        """The active history reader, if any. The revisions that it is reading must not be compacted yet."""
        return None if self._draft is None else self._draft.history

    # --- input -----------------------------------------------------------------------------------

    def wal_started(self) -> None:
        """Discard the state reported by the previous incarnation of the wal actor."""
        self._log_size = None
        self._reported_mark = None
        self._repair_index = 0
        self._next_mark = 0.0

    def raft_started(self) -> None:
        """Forget the advice that was sent to the previous incarnation of the raft actor."""
        self._advice = CatchUpAdvice()

    def follow_advice(self, index: Index) -> None:
        """Begin a checkpoint at or after ``index`` for a waiting peer, if there is none and it is still advisable."""
        if self._advice.wait_ticks and self._marked_index < index and self._is_idle():
            self._is_advice_taken = True
            self._next_poll = 0.0

    def _advise(self, advice: CatchUpAdvice) -> None:
        if advice != self._advice and self._send_to_raft(advice):
            self._advice = advice

    def _withdraw_advice(self) -> None:
        self._advise(replace(self._advice, wait_ticks=0))

    def before_store_close(self) -> None:
        """Abort any copy in progress, because the store is about to be closed."""
        if self._draft is not None and self._draft.is_copying:
            self._draft.close()
            self._draft = None

    def log_size(self, size: LogSize) -> None:
        """Record how much the log has grown since the newest checkpoint mark."""
        self._log_size = size
        if size.pause_seconds * self._slices_count > self._advice.wait_ticks * self._tick_seconds:
            # The disk has become so slow that the pauses would make the checkpoint late.
            self._withdraw_advice()
        if size.repair_index != self._repair_index:
            self._repair_index = size.repair_index
            self._verified = None
            self._unmarked = None
            self._next_poll = 0.0
        floor, self._floor = self._floor, size.checkpoint_floor
        if size.marked_index != self._reported_mark or floor != self._floor:
            # The wal actor may have marked a checkpoint and crashed before it could confirm the mark.
            self._record_mark(size.marked_index)

    def marked(self, marked: CheckpointMarked) -> None:
        """Record that a checkpoint has been marked, and release the checkpoints and log entries it supersedes."""
        self._record_mark(marked.snapshot.index)

    def _record_mark(self, index: Index) -> None:
        self._marked_index = max(self._marked_index, index)
        if self._unmarked is not None and self._unmarked.snapshot.index <= index:
            self._unmarked = None
        try:
            keep, damaged = self._kept_count(self._newest_info()), self._damaged
        except OSError as error:
            _raise_unless_passing(error)
            self._reported_mark = None
            return
        oldest = self._files.oldest_kept(marked_index=index, keep=keep, damaged=damaged)
        if self._floor and (oldest is None or oldest.index < self._floor):
            whole = (each for each in self._files.names() if each not in damaged)
            oldest = next((each for each in whole if self._floor <= each.index <= index), oldest)
        if oldest is not None:
            self._files.prune(oldest)
        if self._send(CheckpointsKept(0 if oldest is None else oldest.index)):
            self._reported_mark = index

    def _kept_count(self, newest: CheckpointInfo | None) -> int:
        store_bytes = 0 if newest is None else newest.store_bytes
        return kept_count(self._options.checkpoints_kept, store_bytes)

    def mark_missing(self, file_name: str) -> None:
        """Treat a checkpoint as missing, without reporting its damage again."""
        name = parse_name(file_name)
        if name is not None and name not in self._damaged:
            self._damaged.append(name)

    def record_damaged(self, name: CheckpointName, error: CorruptCheckpoint) -> None:
        """Treat a damaged checkpoint as missing. If it was the newest one, a replacement will be created."""
        if name not in self._damaged:
            self._damaged.append(name)
            self._log.error("a checkpoint is damaged", checkpoint=str(name), error=str(error))
            self._report_damage(DamageFound(Part.CHECKPOINT, error.detail, str(name)))

    # --- event loop ------------------------------------------------------------------------------

    def advance(self, store: CheckpointSource | None, now: float) -> None:
        """Run the next slice of the work in progress, or start any work that is due."""
        if now < self._next_step:
            return
        try:
            self._step(store, now)
        except OSError as error:
            _raise_unless_passing(error)
            # Retry at the next poll. The scrubber determines whether the read error is permanent.
            if self._verification is not None:
                self._verification.close()
                self._verification = None

    def _step(self, store: CheckpointSource | None, now: float) -> None:
        if self._draft is not None:
            self._step_draft(self._draft, now)
        elif self._verification is not None:
            self._step_verification(self._verification, now)
        elif self._unmarked is not None:
            self._mark(self._unmarked, now)
        if self._is_idle() and now >= self._next_poll:
            self._poll(store, now)

    def _is_idle(self) -> bool:
        return self._draft is None and self._verification is None and self._unmarked is None

    def _poll(self, store: CheckpointSource | None, now: float) -> None:
        """Start a checkpoint if one is due, or verify an existing checkpoint that is not marked yet."""
        self._next_poll = now + self._pauses.poll
        is_advice_taken, self._is_advice_taken = self._is_advice_taken, False
        size = self._log_size
        if size is None or store is None:
            return
        with store.read() as transaction:
            state = load_state(transaction)
            self._applied_index = state.consistent_index
        newest = self._newest = self._newest_info()
        index = 0 if newest is None else newest.snapshot.index
        if index < self._repair_index:
            if self._repair_index <= self._applied_index:
                self._begin(store, now)
            return
        if newest is not None and self._repair_index:
            if newest.name != self._verified:
                self._read_back(newest)
                return
            self._send(CheckpointVerified(newest.snapshot))
        if newest is not None and size.marked_index < index <= self._applied_index:
            self._read_back(newest)
            return
        content = None if newest is None else newest.description.content
        used_bytes = store.size().used_bytes
        self._slices_count = used_bytes // self._files.slice_bytes
        growth = LogGrowth(
            applied_index=self._applied_index,
            marked_index=size.marked_index,
            bytes_since_mark=size.bytes_since_mark,
            checkpoint_index=index,
            copy_bytes=max(used_bytes, 0 if content is None else content.content_bytes),
            last_index=size.last_index,
            file_bytes=0 if newest is None else newest.trailer.file_bytes,
            is_disk_slow=size.pause_seconds > _SLOW_DISK_PAUSE_SECONDS,
            first_index=size.first_index,
            free_bytes=self._free_bytes(),
            used_bytes=used_bytes,
            log_bytes=sum(end for _, end in size.segments),
            revision=state.current_revision,
            checkpoint_revision=0 if newest is None else newest.description.revision,
        )
        wait_ticks = math.ceil(worthwhile_wait(growth, self._options) / self._tick_seconds)
        self._advise(CatchUpAdvice(index, wait_ticks, replaces_log(growth, self._options)))
        is_wanted = any(
            index < each <= self._applied_index
            for each in (requested_checkpoint(self._wal_dir), self._floor, self.peer_needed_index)
        )
        if is_wanted or (is_advice_taken and wait_ticks) or is_due(growth, self._options):
            self._begin(store, now)

    def _free_bytes(self) -> int:
        try:
            return self._files.filesystem.free_bytes(self._files.directory)
        except FileNotFoundError:
            # The next checkpoint creates the directory again.
            return sys.maxsize

    def _newest_info(self) -> CheckpointInfo | None:
        """Return the newest checkpoint that has a readable description."""
        for name in reversed(self._files.names()):
            if name in self._damaged:
                continue
            try:
                return self._files.info(name)
            except CorruptCheckpoint as error:
                self.record_damaged(name, error)
            except FileNotFoundError:
                continue
        return None

    def _read_back(self, info: CheckpointInfo) -> None:
        """Verify the newest checkpoint before it is marked."""
        try:
            if self._repair_index:
                with closing(self._files.open_for_reading(info.name)) as file:
                    file.drop_cache()
            self._verification = self._files.verification(info.name)
        except CorruptCheckpoint as error:
            self.record_damaged(info.name, error)
        except FileNotFoundError:
            self._newest = None

    def _begin(self, store: CheckpointSource, now: float) -> None:
        assert self._log_size is not None
        self._log_bytes_before = self._log_size.bytes_since_mark
        self._draft_started_at = now
        try:
            self._draft = self._files.begin(store)
        except OSError as error:
            self._abort(error, now)

    def _step_draft(self, draft: CheckpointDraft, now: float) -> None:
        waited = self._clock.run_queue_seconds()
        try:
            if draft.has_slice_to_flush:
                # Flush before copying more data. Otherwise, the kernel would write out all dirty pages in one burst
                # after 30 seconds.
                draft.flush_slice()
                pause = self._pause_for_log(draft)
                # Reading the slice counts toward the rate limit, but not toward a pause for the log.
                since = now if pause > self._pause_seconds else self._flush_ended
                self._next_step = self._flush_ended = max(now, since + pause)
                return
            info = draft.step()
        except Compacted:
            self._drop_draft()
            self._next_poll = now
        except OSError as error:
            self._abort(error, now)
        else:
            if info is None:
                # A wait for a core is not work, whereas a wait for the disk is.
                waited = max(0.0, self._clock.run_queue_seconds() - waited)
                self._next_step = now + self._pause_after(draft, self._clock.now() - now - waited)
            else:
                self._on_created(info)

    def _pause_for_log(self, draft: CheckpointDraft) -> float:
        """Return how long to pause after a slice so that log writes get priority on a slow disk.

        Only the rate limit applies if the disk is fast or another member is waiting for this checkpoint, and there is
        no pause if a compaction is waiting. See `zetcd.actors.disk_pressure`.
        """
        size, history = self._log_size, draft.history
        if history is not None and history.delays_compaction:
            return 0.0
        is_awaited = self.peer_needed_index > self._marked_index
        if size is None or size.pause_seconds <= self._pause_seconds or is_awaited:
            return self._pause_seconds
        # Write the checkpoint at least as fast as the log is growing, so that the log grows by no more than the size of
        # the checkpoint in the meantime.
        is_outgrown = size.bytes_since_mark - self._log_bytes_before > draft.flushed_bytes
        return self._pause_seconds if is_outgrown else size.pause_seconds

    def _pause_after(self, draft: CheckpointDraft, took: float) -> float:
        """Return the time from the start of this step to the start of the next one."""
        history = draft.history
        if history is not None and history.is_waiting:
            return WAITING_SECONDS
        if history is not None and history.delays_compaction:
            return 0.0
        # Use only half a CPU core, because all members create their checkpoints at the same index and often share a
        # machine.
        return 2 * took if draft.is_copying else self._pause_seconds

    def _on_created(self, info: CheckpointInfo) -> None:
        self._draft = None
        self._damaged = [name for name in self._damaged if name != info.name]
        self._created_count += 1
        self._bytes_written += info.trailer.file_bytes
        self._seconds_last = self._clock.now() - self._draft_started_at
        self.seconds.observe(self._seconds_last)
        self._log.info(
            "checkpoint created",
            index=info.snapshot.index,
            term=info.snapshot.term,
            bytes=info.trailer.file_bytes,
            seconds=round(self._seconds_last, 3),
        )
        self._newest = info
        self._next_mark = 0.0
        is_only_one = self._kept_count(info) == 1 or self._marked_index < self._floor
        if not is_only_one and not self._repair_index:
            self._queue_mark(info)
        else:
            # Verify this checkpoint first. Once it is marked, the only other checkpoint or part of the log will be
            # deleted.
            self._read_back(info)

    def _drop_draft(self) -> None:
        if self._draft is not None:
            self._draft.close()
            self._draft = None
        self._files.discard_draft()

    def _abort(self, error: OSError, now: float) -> None:
        """Abandon the checkpoint after an error such as a full disk. The data is still safe in the log."""
        self._drop_draft()
        self._withdraw_advice()
        self.failed_count += 1
        # Retry sooner if the directory was deleted, because the member then has no checkpoint at all.
        is_removed = isinstance(error, FileNotFoundError)
        self._next_poll = now + (self._pauses.poll if is_removed else self._pauses.after_failure)
        self._log.error("failed to create a checkpoint", error=str(error), errno=error.errno)

    def _step_verification(self, verification: Verification, now: float) -> None:
        self._next_step = now + self._pause_seconds
        assert self._newest is not None, (
            "the newest checkpoint must be known while a verification is running"
        )
        try:
            if verification.step():
                return
        except CorruptCheckpoint as error:
            self.record_damaged(self._newest.name, error)
        else:
            self._queue_mark(self._newest)
            if 0 < self._repair_index <= self._newest.snapshot.index:
                self._verified = self._newest.name
                self._send(CheckpointVerified(self._newest.snapshot))
        verification.close()
        self._verification = None

    def _queue_mark(self, info: CheckpointInfo) -> None:
        """Queue a checkpoint to be marked in the log.

        If a newer checkpoint has already been marked, this checkpoint may have been deleted, so it is skipped.
        """
        if info.snapshot.index < self._repair_index:
            # This checkpoint is too old to cover the gap in the log, so it can never be marked. Waiting for the mark
            # would only delay the next checkpoint.
            return
        self._unmarked = info if info.snapshot.index > self._marked_index else None

    def _mark(self, info: CheckpointInfo, now: float) -> None:
        """Ask the wal actor to mark the checkpoint, retrying periodically in case the log has not caught up yet."""
        if now >= self._next_mark:
            self._next_mark = now + self._pauses.mark_retry
            self._send(CheckpointMark(info.snapshot))

    def wake_at(self) -> float:
        if self._draft is not None or self._verification is not None:
            return self._next_step
        due = self._next_mark if self._unmarked is not None else self._next_poll
        return max(due, self._next_step)

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the sorted checkpoint statistics for `zetcd status`."""
        newest, size = self._newest, self._log_size
        return (
            ("checkpoint_bytes", "0" if newest is None else str(newest.trailer.file_bytes)),
            ("checkpoint_index", "0" if newest is None else str(newest.snapshot.index)),
            ("checkpoint_seconds_last", f"{self._seconds_last:.1f}"),
            ("checkpoints_bytes_written", str(self._bytes_written)),
            ("checkpoints_failed", str(self.failed_count)),
            ("checkpoints_made", str(self._created_count)),
            ("is_checkpointing", str(self._draft is not None).lower()),
            ("log_bytes_since_mark", str(0 if size is None else size.bytes_since_mark)),
        )

    def close(self) -> None:
        if self._draft is not None:
            self._draft.close()
        if self._verification is not None:
            self._verification.close()


def _raise_unless_passing(error: OSError) -> None:
    if error.errno in NO_DESCRIPTOR:
        log_shortage("maintaining checkpoints", error)
    elif not isinstance(error, ReadFailed):
        raise error
