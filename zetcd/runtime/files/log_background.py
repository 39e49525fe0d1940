"""Prepares the next segment, syncs the log's directory and deletes old segments in threads, so that no batch waits.

A fast disk has a *reserve*: a small spare segment that is held back until the disk becomes slow. It waits as
``next.tmp``, because giving it that name durably would take too long by then.

Invariants
    - ``reserve.tmp`` holds nothing but zeros, and is never used by a process that did not fill it.
    - No thread writes to the spare segment after `LogBackground.take_spare` has returned.
    - Until the active segment's name is durable, recovery finds it as ``next.tmp`` through the previous segment. Until
      then, that name is not reused and the previous segment is not deleted.
    - Segments are deleted in order, and each deletion is durable before the next begins.
"""

from __future__ import annotations

import errno
import mmap
import queue
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from typing import Final

from zetcd.runtime.files.background import THREADS, TaskRunner
from zetcd.runtime.files.log_files import LogFiles, OSLogFiles
from zetcd.runtime.files.log_reader import Segment
from zetcd.runtime.files.log_scan import PREPARED_NAME
from zetcd.runtime.files.spare_segment import SLOW_SECONDS, STEP_BYTES_MIN

#: The name of the reserve while it is filled, and while an ordinary segment is prepared as ``next.tmp``.
RESERVE_NAME: Final = "reserve.tmp"
#: The reserve is created after this many fast batches, so that a start or an idle member does not pay for it.
_RESERVE_BATCHES: Final = 64
#: A member writes about this many batches while it starts. They never cause a spare segment to be prepared.
_STARTUP_BATCHES: Final = 4
#: The disk is assessed each time that consecutive slow batches have taken this long in total.
_PERIOD_SECONDS: Final = 0.5
#: The interval between checks of whether a filled reserve has been used.
_RESERVE_CHECK_SECONDS: Final = 0.5
#: A spare segment is sized for this much time at the current write rate, because recovery has to read unused zeros.
_SPARE_SECONDS: Final = 60
#: A spare segment has at least 1/8 of the configured segment size.
_SPARE_SHARE_MIN: Final = 8
#: A spare segment is prepared only if the disk has room for this many segments of the configured size.
_FREE_SPACE_SEGMENTS: Final = 4
#: The unused space in a closed segment is freed if it exceeds 1/4 of the segment.
_UNUSED_SHARE_MAX: Final = 4
#: The interval between attempts that do not produce a filled segment.
_RETRY_SECONDS: Final = 30.0
#: The next attempt is made sooner if a batch takes this many times as long as the one that caused the last attempt.
_RETRY_SLOWDOWN: Final = 4
#: On a very slow disk, the directory is synced this long after a switch, unless something waits for that. The sync can
#: delay a batch, and the puts in the next batch have already waited for the switch.
_NAME_DELAY_SECONDS: Final = 3.0


class LogBackground:
    """The background work of one open log. Only the thread that writes the log may call its methods."""

    def __init__(
        self,
        directory: str,
        segment_bytes: int,
        *,
        files: LogFiles | None = None,
        now: Callable[[], float] = time.monotonic,
        tasks: TaskRunner = THREADS,
    ) -> None:
        self._directory = directory
        self._spare_path = f"{directory}/{PREPARED_NAME}"
        self._reserve_path = f"{directory}/{RESERVE_NAME}"
        self._segment_bytes = segment_bytes
        self._files: LogFiles = files or OSLogFiles()
        self._now = now
        self.tasks = tasks
        #: The minimum pause between the steps that free a deleted segment's blocks.
        self.pause_seconds = 0.0
        self._error: BaseException | None = None
        self._is_closed = False
        self._name_sync: Future[None] = Future()
        self._name_sync.set_result(None)
        self._name_wanted = tasks.event()
        self._is_very_slow = False
        #: The number of zeros in the spare segment. The result is None if the attempt left no file.
        self._spare: Future[int | None] | None = None
        self._spare_bytes = 0
        #: Whether the spare segment is held back as the reserve.
        self._is_reserve = False
        self._reserve_at = 0.0
        self._fast_batches = 0
        self._is_measured_fast = False
        self._stop_filling = tasks.event()
        self._retry_at = 0.0
        self._attempt_seconds = 0.0
        self._batches = 0
        self._period_began = self._now()
        self._period_seconds = 0.0
        self._period_bytes = 0
        #: The names of the segments to delete. An empty name only wakes the thread.
        self._removals = tasks.queue()
        self._remover: Future[None] | None = None
        with suppress(OSError):
            self._files.discard(self._reserve_path)

    def check(self) -> None:
        """Raise the error of any background operation that has failed."""
        if self._error is not None:
            raise self._error

    def _run[T](self, task: Callable[[], T]) -> Future[T]:
        """Start a task whose error `check` can see without taking the lock of its future."""

        def run() -> T:
            try:
                return task()
            except Exception as error:
                self._error = self._error or error
                raise

        future = self.tasks.start(run)
        if future.done():
            self._error = self._error or future.exception()  # No thread could be started.
        return future

    def record_batch(self, size: int, seconds: float, *, needs_spare: bool) -> None:
        """Record how long a batch took to write and sync, and prepare the spare segment that suits the disk."""
        now = self._now()
        self._batches += 1
        self._is_very_slow = seconds >= _PERIOD_SECONDS
        if seconds >= SLOW_SECONDS and self._batches > _STARTUP_BATCHES:
            self._period_seconds += seconds
            self._period_bytes += size
            if self._period_seconds < _PERIOD_SECONDS:
                return
            self._fast_batches = 0
            if needs_spare:
                self._on_slow_period(size, seconds, now)
        else:
            self._fast_batches += 1
        self._period_began = now
        self._period_seconds = 0.0
        self._period_bytes = 0
        is_fast = self._fast_batches >= _RESERVE_BATCHES or self._is_measured_fast
        if not is_fast or now < self._reserve_at:
            return
        if self._is_filled:
            self._reserve_at = now + _RESERVE_CHECK_SECONDS
        elif self._is_idle:
            self._reserve_at = now + _RETRY_SECONDS
            self._is_measured_fast = False
            self._spare_bytes = self._size_for(0)
            self._is_reserve = True
            self._start(lambda: self._place_reserve(is_new=True))

    def _on_slow_period(self, size: int, seconds: float, now: float) -> None:
        if self._is_reserve and self._is_very_slow and size <= STEP_BYTES_MIN:
            # The batch was too small to be slow on a fast disk, and puts would time out during a measurement.
            self._is_reserve = False
            self._stop_filling.set()
        is_due = now >= self._retry_at or seconds > _RETRY_SLOWDOWN * self._attempt_seconds
        if not is_due or not self._is_idle or self.has_filled_spare:
            return
        self._retry_at = now + _RETRY_SECONDS
        self._attempt_seconds = seconds
        if self.has_reserve:
            self._start(self._release_reserve_if_slow)
        else:
            rate = self._period_bytes / (now - self._period_began)
            self._spare_bytes = self._size_for(rate)
            self._is_reserve = False
            self._start(lambda: self._prepare(rate))

    def _size_for(self, rate: float) -> int:
        size = max(int(rate * _SPARE_SECONDS), self._segment_bytes // _SPARE_SHARE_MIN)
        return min(size, self._segment_bytes) // mmap.PAGESIZE * mmap.PAGESIZE

    def _start(self, task: Callable[[], int | None]) -> None:
        self._stop_filling.clear()
        self._name_wanted.set()
        self._spare = self._run(task)

    def _has_capacity(self, extra_bytes: int = 0) -> bool:
        needed = _FREE_SPACE_SEGMENTS * self._segment_bytes + extra_bytes
        return self._files.free_bytes(self._directory) >= needed

    def _prepare(self, rate: float) -> int | None:
        self._name_sync.result()
        files = self._files
        path = self._spare_path
        filled = None
        self._files.discard(self._spare_path)
        try:
            if self._has_capacity() and files.overwrites_in_place(self._directory):
                filled = files.create_spare(path, self._spare_bytes, rate, self._stop_filling)
                self._is_measured_fast = filled is None and not self._stop_filling.is_set()
        except OSError as error:
            # The log works without a spare segment, for example if the disk is full or does not support direct I/O.
            if error.errno == errno.EIO:
                raise
        if self._is_closed:
            return None
        if filled is not None:
            with suppress(FileNotFoundError), closing(files.open(path)) as file:
                file.fdatasync()
                files.sync_directory(self._directory)
                return filled
        self._files.discard(self._spare_path)
        return None

    def _place_reserve(self, *, is_new: bool) -> int | None:
        """Durably rename the reserve to ``next.tmp``. Only a failed sync of the log's directory is an error."""
        self._name_sync.result()
        self._files.discard(self._spare_path)
        is_placed = False
        with suppress(OSError):
            if not is_new or self._create_reserve():
                self._files.rename(self._reserve_path, self._spare_path)
                is_placed = True
        if is_placed:
            self._sync_directory()
            return self._spare_bytes
        with suppress(OSError):
            self._files.discard(self._reserve_path)
        return None

    def _create_reserve(self) -> bool:
        size = self._spare_bytes
        is_useful = self._has_capacity(size) and self._files.overwrites_in_place(self._directory)
        return is_useful and self._files.create_reserve(
            self._reserve_path, size, self._stop_filling
        )

    def _release_reserve_if_slow(self) -> int | None:
        with suppress(OSError):
            if self._files.measure_latency(self._spare_path, self._stop_filling) >= SLOW_SECONDS:
                self._is_reserve = False
            return self._spare_bytes
        self._files.discard(self._spare_path)
        return None

    def check_reserve(self) -> None:
        """Give up the reserve if it was removed or resized, or the disk is nearly full. This keeps its inode cached."""
        path, size = self._spare_path, self._spare_bytes
        with suppress(OSError):
            if not self.has_reserve:
                return
            if self._files.size_of(path) != size or not self._has_capacity():
                self._files.discard(path)
                self._spare = None
                self._is_reserve = False

    @property
    def _is_idle(self) -> bool:
        return self._spare is None or self._spare.done()

    @property
    def _is_filled(self) -> bool:
        spare = self._spare
        return spare is not None and spare.done() and spare.result() == self._spare_bytes

    @property
    def has_reserve(self) -> bool:
        """Whether a filled spare segment is held back until the disk becomes slow."""
        return self._is_filled and self._is_reserve

    @property
    def has_filled_spare(self) -> bool:
        """Whether a spare segment is ready and completely filled with zeros."""
        return not self._is_reserve and self._is_filled

    def take_spare(self) -> int | None:
        """Stop filling, and return how many zeros the durable ``next.tmp`` holds, or None if there is no such file."""
        self._stop_filling.set()
        self._name_wanted.set()
        self._name_sync.result()
        if self._spare is None:
            return None
        filled = self._spare.result()
        self.check_reserve()
        self._spare = None
        self._reserve_at = 0.0
        if filled is None or self._files.size_of(self._spare_path) is None:
            self._is_reserve = False
            return None
        if self._is_reserve:
            self._files.rename(self._spare_path, self._reserve_path)
            return None
        self._retry_at = 0.0
        return filled

    def sync_name(self, replaced: Segment | None) -> None:
        """Start making the active segment's name durable. ``replaced`` is the segment closed for a spare one."""
        if self._is_very_slow:
            self._name_wanted.clear()
        self._name_sync = self._run(lambda: self._finish_switch(replaced))
        if self._is_reserve:
            self._start(lambda: self._place_reserve(is_new=False))

    def _finish_switch(self, replaced: Segment | None) -> None:
        if replaced is not None:
            self._name_wanted.wait(_NAME_DELAY_SECONDS)
            # The log's retention limits count only batches, so nothing else bounds the space in segments closed early.
            header, end = replaced.header, replaced.end.offset
            if header.segment_bytes - end > header.segment_bytes // _UNUSED_SHARE_MAX:
                self._files.free_blocks(
                    f"{self._directory}/{header.name}", end, header.segment_bytes
                )
        self._sync_directory()

    def _sync_directory(self) -> None:
        # A missing directory is reported and repaired through `LogStorage.check_files`.
        with suppress(FileNotFoundError):
            self._files.sync_directory(self._directory)

    def remove(self, name: str) -> None:
        """Delete a segment after all that were passed earlier. If the log is closed first, the segment remains."""
        self._removals.put(name)
        self._remover = self._remover or self._run(self._run_removals)

    @property
    def is_removing(self) -> bool:
        """Whether a segment that was passed to `remove` may still exist."""
        return self._removals.unfinished_tasks > 0 or self._error is not None

    def _run_removals(self) -> None:
        while not self._is_closed:
            seconds = min(max(0.0, self._files.wake_at() - self._now()), 3600)
            with suppress(queue.Empty):
                self._remove(self._removals.get(timeout=seconds))
            if not self._is_closed:
                with suppress(OSError):
                    self._files.advance(self._now(), self.pause_seconds)

    def _remove(self, name: str) -> None:
        try:
            if name and self._error is None:
                self._name_sync.result()
                with suppress(FileNotFoundError):
                    self._files.unlink(f"{self._directory}/{name}")
                self._sync_directory()
        except Exception as error:  # noqa: BLE001 - raised again by `check`
            self._error = error
        finally:
            self._removals.task_done()

    def wait(self) -> None:
        """Wait until all renames and deletions are durable or have failed; see `check`."""
        self._name_wanted.set()
        self._name_sync.exception()
        self._removals.join()

    def close(self) -> None:
        """Abandon the remaining work. Operations in progress are awaited, because they need the log's lock."""
        self._is_closed = True
        self._stop_filling.set()
        self._name_wanted.set()
        self._removals.put("")
        for task in (self._name_sync, self._spare, self._remover):
            if task is not None:
                task.exception()
