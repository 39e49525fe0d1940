"""Prepares the next segment, syncs the log's directory and deletes old segments in threads, so that no batch waits.

Invariants
    - No thread writes to the spare segment after `LogBackground.take_spare` has returned.
    - Until the active segment's name is durable, recovery finds it as ``next.tmp`` through the previous segment. Until
      then, that name is not reused and the previous segment is not deleted.
    - Segments are deleted in order, and each deletion is durable before the next begins.
"""

from __future__ import annotations

import errno
import mmap
import queue
import threading
import time
from concurrent.futures import Future, wait
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from zetcd.runtime.files.background import in_background
from zetcd.runtime.files.gradual_removal import GradualFileSystem
from zetcd.runtime.files.log_reader import Segment
from zetcd.runtime.files.log_scan import PREPARED_NAME
from zetcd.runtime.files.spare_segment import (
    SLOW_SECONDS,
    create_spare,
    free_blocks,
    overwrites_in_place,
)

#: A member writes about this many batches while it starts. They never cause a spare segment to be prepared.
_STARTUP_BATCHES: Final = 4
#: The disk is assessed each time that consecutive slow batches have taken this long in total.
_PERIOD_SECONDS: Final = 0.5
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


class LogBackground:
    """The background work of one open log. Only the thread that writes the log may call its methods."""

    def __init__(self, directory: str, segment_bytes: int) -> None:
        self._directory = directory
        self._spare_path = Path(directory, PREPARED_NAME)
        self._segment_bytes = segment_bytes
        self._files = GradualFileSystem()
        #: The minimum pause between the steps that free a deleted segment's blocks.
        self.pause_seconds = 0.0
        self._error: Exception | None = None
        self._is_closed = False
        self._name_sync: Future[None] = Future()
        self._name_sync.set_result(None)
        #: The number of zeros in the spare segment. The result is None if the attempt left no file.
        self._spare: Future[int | None] | None = None
        self._spare_bytes = 0
        self._stop_filling = threading.Event()
        self._retry_at = 0.0
        self._attempt_seconds = 0.0
        self._batches = 0
        self._period_began, self._period_seconds, self._period_bytes = time.monotonic(), 0.0, 0
        #: The names of the segments to delete. An empty name only wakes the thread.
        self._removals: queue.Queue[str] = queue.Queue()
        self._remover: Future[None] | None = None

    def check(self) -> None:
        """Raise the error of any background operation that has failed."""
        if self._error is not None:
            raise self._error
        for task in (self._name_sync, self._spare, self._remover):
            if task is not None and task.done():
                task.result()

    def record_batch(self, size: int, seconds: float, *, needs_spare: bool) -> None:
        """Record how long a batch took to write and sync, and start preparing a segment if the disk is slow."""
        now = time.monotonic()
        self._batches += 1
        if seconds >= SLOW_SECONDS and self._batches > _STARTUP_BATCHES:
            self._period_seconds += seconds
            self._period_bytes += size
            if self._period_seconds < _PERIOD_SECONDS:
                return
            is_idle = self._spare is None or (self._spare.done() and not self.has_filled_spare)
            is_due = now >= self._retry_at or seconds > _RETRY_SLOWDOWN * self._attempt_seconds
            if needs_spare and is_idle and is_due:
                self._retry_at, self._attempt_seconds = now + _RETRY_SECONDS, seconds
                self._start_spare(self._period_bytes / (now - self._period_began))
        self._period_began, self._period_seconds, self._period_bytes = now, 0.0, 0

    def _start_spare(self, rate: float) -> None:
        size = max(int(rate * _SPARE_SECONDS), self._segment_bytes // _SPARE_SHARE_MIN)
        self._spare_bytes = min(size, self._segment_bytes) // mmap.PAGESIZE * mmap.PAGESIZE
        self._stop_filling.clear()
        self._spare = in_background(lambda: self._prepare(rate))

    def _prepare(self, rate: float) -> int | None:
        self._name_sync.result()
        files, path, filled = self._files, str(self._spare_path), None
        self._spare_path.unlink(missing_ok=True)
        try:
            has_capacity = (
                files.free_bytes(self._directory) >= _FREE_SPACE_SEGMENTS * self._segment_bytes
            )
            if has_capacity and overwrites_in_place(self._directory):
                filled = create_spare(path, self._spare_bytes, rate, self._stop_filling)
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
        self._spare_path.unlink(missing_ok=True)
        return None

    @property
    def has_filled_spare(self) -> bool:
        """Whether a spare segment is ready and completely filled with zeros."""
        spare = self._spare
        return spare is not None and spare.done() and spare.result() == self._spare_bytes

    def take_spare(self) -> int | None:
        """Stop filling, and return how many zeros the durable ``next.tmp`` holds, or None if there is no such file."""
        self._stop_filling.set()
        self._name_sync.result()
        if self._spare is None:
            return None
        filled, self._spare = self._spare.result(), None
        if filled is None or not self._spare_path.exists():
            return None
        self._retry_at = 0.0
        return filled

    def sync_name(self, replaced: Segment | None) -> None:
        """Start making the active segment's name durable. ``replaced`` is the segment closed for a spare one."""
        self._name_sync = in_background(lambda: self._finish_switch(replaced))

    def _finish_switch(self, replaced: Segment | None) -> None:
        if replaced is not None:
            # The log's retention limits count only batches, so nothing else bounds the space in segments closed early.
            header, end = replaced.header, replaced.end.offset
            if header.segment_bytes - end > header.segment_bytes // _UNUSED_SHARE_MAX:
                free_blocks(f"{self._directory}/{header.name}", end, header.segment_bytes)
        self._sync_directory()

    def _sync_directory(self) -> None:
        # A missing directory is reported and repaired through `LogStorage.check_files`.
        with suppress(FileNotFoundError):
            self._files.sync_directory(self._directory)

    def remove(self, name: str) -> None:
        """Delete a segment after all that were passed earlier. If the log is closed first, the segment remains."""
        self._removals.put(name)
        self._remover = self._remover or in_background(self._run_removals)

    def _run_removals(self) -> None:
        while not self._is_closed:
            seconds = min(max(0.0, self._files.wake_at() - time.monotonic()), 3600)
            with suppress(queue.Empty):
                self._remove(self._removals.get(timeout=seconds))
            if not self._is_closed:
                with suppress(OSError):
                    self._files.advance(time.monotonic(), self.pause_seconds)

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
        wait([self._name_sync])
        self._removals.join()

    def close(self) -> None:
        """Abandon the remaining work. Operations in progress are awaited, because they need the log's lock."""
        self._is_closed = True
        self._stop_filling.set()
        self._removals.put("")
        for task in (self._name_sync, self._spare, self._remover):
            if task is not None:
                task.exception()
