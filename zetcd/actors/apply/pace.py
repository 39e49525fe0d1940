"""Controls the size and timing of the slices in which the apply actor performs background work.

A put that arrives during a slice is blocked until the slice finishes. The cost of a slice depends on the data:
compacting a thousand changes takes 3 ms if the keys are adjacent and 20 ms if they are scattered. The slice size is
therefore adjusted based on the CPU time of recent slices. If wall-clock time were used instead, slices would keep
shrinking on a busy machine and the task would never finish.
"""

from __future__ import annotations

from typing import Final

#: The target duration of a slice. The fixed transaction overhead per slice is about a tenth of this.
SLICE_SECONDS: Final = 0.001
#: The maximum amount of lost time that a delayed task makes up for. To catch up, the task runs slices back to back and
#: checks for client batches in between. This cap keeps the task from delaying other work.
_CATCH_UP_SECONDS_MAX: Final = 0.02
#: Writes are blocked when a task's backlog exceeds this many records, which amounts to tens of milliseconds of work.
BACKLOG_MAX: Final = 4_096
#: Writes are also blocked when a task's backlog exceeds this many bytes. With large records, this limit is reached
#: first.
_BACKLOG_BYTES_MAX: Final = 4 * 1024 * 1024
#: While a task waits for the disk, its backlog may be this many times as large.
_WAITING_FACTOR: Final = 16


class SlicePacer:
    """Sizes and schedules the slices of one background task."""

    def __init__(self, size_max: int, pause_seconds: float = 0.0) -> None:
        """Start with a small slice size.

        Args:
            size_max: The maximum slice size, in whatever unit the task uses.
            pause_seconds: The pause after a full-size slice. Smaller slices get a shorter pause.
        """
        self._size_max = size_max
        self._pause_seconds = pause_seconds
        self.size = max(1, size_max // 16)
        #: The time at which the next slice is due.
        self.due = 0.0
        #: The number of records that the task must process to get ahead of incoming writes.
        self._backlog = 0
        self._backlog_max = BACKLOG_MAX
        self._pause_until = float("inf")
        self._is_waiting = False

    def record_batch(self, records: int, size: int = 0) -> None:
        """Add newly written records to the task's backlog.

        Each record is counted twice, so that the task outpaces incoming writes and eventually finishes.

        ``size`` is the total size of the new records in bytes.
        """
        self._backlog += 2 * records
        if records:
            self._backlog_max = min(BACKLOG_MAX, 2 * records * _BACKLOG_BYTES_MAX // max(size, 1))

    @property
    def is_behind(self) -> bool:
        """Whether the task has fallen so far behind that writes must be blocked."""
        return self._backlog > self._backlog_max * (_WAITING_FACTOR if self._is_waiting else 1)

    def wait_until(self, time: float) -> bool:
        """Postpone a slice whose pages are being loaded. Return False if the task is too far behind for that."""
        self._is_waiting = True
        self.due = time
        return not self.is_behind

    def wake_at(self) -> float:
        """Return the time at which the next slice is due, or 0 if the task is blocking writes."""
        return 0.0 if self.is_behind else self.due

    def stop_pausing_at(self, time: float) -> None:
        """Stop pausing between slices as of ``time``, because a client is waiting for the task."""
        self._pause_until = min(self._pause_until, time)

    def finished(self) -> None:
        self._backlog = 0
        self._pause_until = float("inf")

    def record_slice(self, now: float, seconds: float, rest: float = 0.0) -> None:
        """Schedule the next slice, given that the previous one used ``seconds`` of CPU time.

        The pause before the next slice is ``rest`` times the duration of the previous one. The pause is skipped if the
        task is not keeping up with writes.
        """
        self._is_waiting = False
        was_behind = self.is_behind
        self._backlog = max(0, self._backlog - self.size)
        pause = seconds if self._backlog or now >= self._pause_until else seconds * (1 + rest)
        pause = max(pause, self._pause_seconds * self.size / self._size_max)
        self.due = (now if was_behind else max(self.due, now - _CATCH_UP_SECONDS_MAX)) + pause
        # A slice can be slow for unrelated reasons, so limit how much a single measurement can change the slice size.
        wanted = self.size * SLICE_SECONDS / max(seconds, SLICE_SECONDS / 2)
        self.size = min(self._size_max, max(1, self.size // 2, int(wanted)))
