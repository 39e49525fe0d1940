"""Runs compaction, defragmentation and key counting in slices, between the apply actor's batches.

Background work normally yields to writes and is throttled under CPU pressure. If it falls too far behind, writes have
to wait for it (see `blocks_writes`). Otherwise, history would accumulate faster than it can be removed, and the
store would eventually reach its quota and reject all writes.

On disk, a slice runs only once a thread has loaded its pages (`zetcd.runtime.lmdb.preloading`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

import structlog

from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.actors.apply.pace import SlicePacer
from zetcd.actors.cpu_pressure import CpuPressure
from zetcd.config import Config
from zetcd.config.rules import duration_text
from zetcd.core.apply import Applier, ApplyCounts
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.compaction import is_compacting
from zetcd.messages.cluster import AlarmType
from zetcd.runtime.clock import Clock
from zetcd.runtime.lmdb.defragmentation import SLICE_PAIRS_MAX, DefragmentableStore
from zetcd.runtime.lmdb.preloading import POLL_SECONDS

#: A compaction slice removes at most twice as many changes as the previous slice, plus this constant. Without this cap,
#: the slice size would grow while there is nothing to remove, and a slice would then take 20 ms once it reached old
#: history.
_REMOVED_MIN: Final = 32
#: The maximum number of deletions per batch that count toward the compaction backlog. Each deleted key has already been
#: counted once, when it was written.
_DELETES_BACKLOG_MAX: Final = 4_096
#: The pause between slices while counting keys. Counting a million keys takes a few seconds.
_KEY_COUNT_INTERVAL_SECONDS: Final = 0.01
#: How often to log progress while counting the keys in a large store.
_KEY_COUNT_LOG_SECONDS: Final = 5.0
_NEVER: Final = float("inf")


class Store(Backend, Protocol):
    """A store backend whose file can be replaced while it is in use."""

    @property
    def is_defragmenting(self) -> bool:
        """Whether a defragmentation is in progress."""
        ...

    @property
    def slice_pairs(self) -> int:
        """The number of pairs that the latest `defragment_step` copied."""
        ...

    def begin_defragmentation(self) -> None:
        """Start copying the store into a new, compact file without free pages."""

    def defragment_step(self, pairs_max: int) -> str | None:
        """Copy the next slice of key-value pairs.

        Return None if there are more pairs to copy, "" once the file has been replaced, or an error message on failure.
        """

    def release_memory(self) -> None:
        """Free the memory left over from a large transaction. There must be no open transaction."""

    def reader_check(self) -> int:
        """Release the reader slots of dead processes, and return the number released."""

    def open_reads(self) -> int:
        """Return the number of open read transactions across all processes."""
        ...

    def sync(self) -> None:
        """Flush all changes to disk."""

    def observe_commits(self, observe: Callable[[float], None]) -> None:
        """Call ``observe`` with the duration of each commit, in seconds."""

    def close(self) -> None:
        """Close the store. There must be no open transaction."""


class BackgroundWork:
    """Schedules and runs the apply actor's background tasks."""

    def __init__(  # noqa: PLR0913 - what it works on, and whom it informs
        self,
        config: Config,
        clock: Clock,
        backend: Store,
        applier: Applier,
        metrics: ApplyMetrics,
        *,
        on_compacted: Callable[[], None],
        on_defragmented: Callable[[str], None],
    ) -> None:
        """``on_defragmented`` is called with an error message, or with an empty string on success."""
        self._clock = clock
        self._backend = backend
        self._file = backend if isinstance(backend, DefragmentableStore) else None
        self._applier = applier
        self._metrics = metrics
        self._on_compacted = on_compacted
        self._on_defragmented = on_defragmented
        self._records_max = config.compaction_batch_limit
        self.compaction_pace = SlicePacer(
            config.compaction_batch_limit, config.compaction_sleep_interval
        )
        self.copy_pace = SlicePacer(SLICE_PAIRS_MAX)
        self._cpu_pressure = CpuPressure(clock)
        #: The number of changes removed by the previous compaction slice.
        self._removed_last = 0
        #: The start time of the current compaction.
        self._compaction_started_at = _NEVER
        #: Defragmentation does not start copying until compaction has passed this revision.
        self._copy_after = 0
        #: The time at which to count the next slice of keys.
        self._next_key_count = 0.0
        #: The time of the next log message about key counting progress.
        self._next_key_count_log = 0.0

    @property
    def blocks_writes(self) -> bool:
        """Whether a task is so far behind that `advance` must run before the next batch."""
        return self.compaction_pace.is_behind or self.copy_pace.is_behind

    def record_batch(self, counts: ApplyCounts, size: int) -> None:
        """Add a batch's changes to the backlog of any running compaction or defragmentation.

        ``size`` is the size of the batch in bytes.
        """
        changes = counts.events - max(0, counts.deletes - _DELETES_BACKLOG_MAX)
        if self._applier.is_compacting:
            self.compaction_pace.record_batch(changes, size)
        if self._backend.is_defragmenting:
            # Each change adds two rows that must be copied: the record itself and its index entry.
            self.copy_pace.record_batch(2 * changes, size)

    def advance(self, now: float) -> None:
        """Run one slice of each task that is due."""
        if self._applier.is_history_held:
            self._maybe_release_hold(now)
        if self._applier.is_compacting and now >= self.compaction_pace.wake_at():
            self._compact(self.compaction_pace, now)
        if self._backend.is_defragmenting and now >= self.copy_pace.wake_at():
            self._defragment_step(now)
        if self._applier.key_counts.has_step and now >= self._next_key_count:
            self._count_keys(now)

    def _maybe_release_hold(self, now: float) -> None:
        """Stop retaining history for a reader if a defragmentation is running or a NOSPACE alarm is active.

        A reader whose history is no longer retained has to start over.
        """
        applier = self._applier
        if self._backend.is_defragmenting or applier.alarms.list_alarms(AlarmType.NOSPACE):
            applier.hold_history(None)
        elif applier.is_compacting:
            # The reader is waiting for the compaction to finish.
            self.compaction_pace.stop_pausing_at(now)

    def wake_at(self) -> float:
        due = self._next_key_count if self._applier.key_counts.has_step else _NEVER
        if self._applier.is_compacting:
            due = min(due, self.compaction_pace.wake_at())
        if self._backend.is_defragmenting:
            due = min(due, self.copy_pace.wake_at())
        return due

    def begin_defragmentation(self) -> None:
        """Start a defragmentation. There must not be one in progress already."""
        self._copy_after = self._applier.state.compact_revision
        self._metrics.defragmentation_began(self._clock.now())
        try:
            self._backend.begin_defragmentation()
        except OSError as error:
            self._end_defragmentation(str(error))

    def abort_defragmentation(self) -> None:
        """Clean up after the store cancels a defragmentation, without waiting for the next slice."""
        failure = self._backend.defragment_step(1)
        assert failure
        self._end_defragmentation(failure)

    def _compact(self, pace: SlicePacer, now: float) -> None:
        """Remove a slice of old history."""
        self._compaction_started_at = min(self._compaction_started_at, now)
        if self._applier.alarms.list_alarms(AlarmType.NOSPACE):
            # Writes are rejected until compaction frees up space, so do not pause between slices.
            pace.stop_pausing_at(now)
        is_loaded = self._file is None or self._file.preloading.has_history(self._applier.state)
        if not is_loaded and pace.wait_until(now + POLL_SECONDS):
            return
        began = self._clock.cpu_seconds()
        records_max = min(pace.size, self._records_max)
        step = self._applier.compact_step(records_max, 2 * self._removed_last + _REMOVED_MIN)
        self._removed_last = step.removed
        pace.size = max(1, step.records)
        self._record_slice("compaction", pace, began)
        self._metrics.removed_records += step.removed
        if step.is_finished:
            self.compaction_pace.finished()
        if not is_compacting(self._applier.state):
            self._log_compacted()
            self._on_compacted()

    def _defragment_step(self, now: float) -> None:
        """Copy the next slice of the store into the new file."""
        applier = self._applier
        if applier.is_compacting and applier.state.compact_next_main <= self._copy_after:
            # Finish the pending compaction first, so that old history does not take up space in the new file.
            # Compactions requested later do not delay the copy.
            self._compact(self.copy_pace, now)
            return
        is_loaded = self._file is None or self._file.is_slice_loaded()
        if not is_loaded and self.copy_pace.wait_until(now + POLL_SECONDS):
            return
        began = self._clock.cpu_seconds()
        failure = self._backend.defragment_step(self.copy_pace.size)
        self.copy_pace.size = max(1, self._backend.slice_pairs)
        self._record_slice("defragmentation", self.copy_pace, began)
        if failure is not None:
            self._end_defragmentation(failure)

    def _end_defragmentation(self, failure: str) -> None:
        self.copy_pace.finished()
        self._metrics.defragmentations_aborted += bool(failure)
        self._metrics.defragmentation_ended(self._clock.now(), is_success=not failure)
        size = self._backend.size()
        log = structlog.get_logger().bind(bytes=size.file_bytes, failure=failure)
        if failure:
            log.warning("defragmentation failed")
        else:
            log.info("defragmented")
        self._on_defragmented(failure)

    def _record_slice(self, task: str, pace: SlicePacer, began: float) -> None:
        """Schedule the next slice. ``began`` is the thread's CPU time when the previous slice started."""
        seconds = self._clock.cpu_seconds() - began
        pace.record_slice(self._clock.now(), seconds, self._cpu_pressure.pause_ratio())
        self._metrics.record_slice(task, seconds)

    def _count_keys(self, now: float) -> None:
        """Count the next slice of keys, either to build the initial counts or to split an oversized block."""
        self._applier.count_step()
        self._next_key_count = now + _KEY_COUNT_INTERVAL_SECONDS
        counts = self._applier.key_counts
        is_done = counts.total is not None
        if now >= self._next_key_count_log or (is_done and self._next_key_count_log < _NEVER):
            structlog.get_logger().info(
                "counting keys", counted=counts.counted_keys, is_done=is_done
            )
            self._next_key_count_log = _NEVER if is_done else now + _KEY_COUNT_LOG_SECONDS

    def _log_compacted(self) -> None:
        size = self._backend.size()
        structlog.get_logger().info(
            "finished scheduled compaction",
            compact_revision=self._applier.state.compact_revision,
            took=duration_text(max(0.0, self._clock.now() - self._compaction_started_at)),
            current_db_size_bytes=size.file_bytes,
            current_db_size_in_use_bytes=size.used_bytes,
        )
        self._compaction_started_at = _NEVER
