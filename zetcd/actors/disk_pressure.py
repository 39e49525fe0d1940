"""Calculates how long to pause between background disk operations, based on the log's sync latency.

On a disk with low IOPS, log writes queue up behind checkpointing, file deletion and scrubbing. These tasks therefore
pause after each step. The pause is a multiple of the log's sync latency, so it grows when the log slows down. On a fast
or idle disk, it is shorter than the tasks' normal pauses.
"""

from __future__ import annotations

from typing import Final

#: The length of a pause, as a multiple of the duration of one log sync.
_SYNCS_PER_PAUSE: Final = 5
#: The maximum pause. The cap ensures that background work keeps making progress.
PAUSE_SECONDS_MAX: Final = 0.5
#: Limits how fast the pause shrinks from one period to the next, because the pause itself makes syncs faster.
_DECAY: Final = 0.8
#: A disk is slow if its syncs take longer than this latency plus their bytes at this rate, or longer than the maximum.
_FAST_SECONDS: Final = 0.001
_FAST_BYTES_PER_SECOND: Final = 20_000_000
_FAST_SECONDS_MAX: Final = 0.008
#: Limits `DiskPressure.slowness`, so that a disk counts as fast ten periods after a stall.
_SLOWNESS_MAX: Final = 8.0


class DiskPressure:
    """Averages sync durations over periods of about a second, and derives the background I/O pause from them."""

    def __init__(self) -> None:
        self.pause_seconds = 0.0
        #: The duration of recent syncs, relative to the longest that a fast disk would take for them.
        self.slowness = 0.0
        self._seconds = self._fast_seconds = 0.0
        self._count = 0

    def record_sync(self, seconds: float, size: int = 0) -> None:
        """Record the duration of one log sync of ``size`` bytes."""
        self._fast_seconds += min(_FAST_SECONDS_MAX, _FAST_SECONDS + size / _FAST_BYTES_PER_SECOND)
        self._seconds += seconds
        self._count += 1

    def end_period(self) -> None:
        """Finish the current measurement period and update `pause_seconds` and `slowness`."""
        wanted = _SYNCS_PER_PAUSE * self._seconds / max(1, self._count)
        self.pause_seconds = min(PAUSE_SECONDS_MAX, max(wanted, _DECAY * self.pause_seconds))
        slowness = self._seconds / max(_FAST_SECONDS, self._fast_seconds)
        self.slowness = min(_SLOWNESS_MAX, max(slowness, _DECAY * self.slowness))
        self._seconds = self._fast_seconds = 0.0
        self._count = 0
