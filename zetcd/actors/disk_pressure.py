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


class DiskPressure:
    """Averages sync durations over periods of about a second, and derives the background I/O pause from them."""

    def __init__(self) -> None:
        self.pause_seconds = 0.0
        self._seconds = 0.0
        self._count = 0

    def record_sync(self, seconds: float) -> None:
        """Record the duration of one log sync."""
        self._seconds += seconds
        self._count += 1

    def end_period(self) -> None:
        """Finish the current measurement period and update `pause_seconds`."""
        wanted = _SYNCS_PER_PAUSE * self._seconds / max(1, self._count)
        self.pause_seconds = min(PAUSE_SECONDS_MAX, max(wanted, _DECAY * self.pause_seconds))
        self._seconds = 0.0
        self._count = 0
