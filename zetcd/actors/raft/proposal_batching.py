"""Decides when the leader lets proposals wait for each other, so that they share one round.

A round (entries to the followers, an fdatasync and a transaction at each member) costs much more than a request in it.
So under CPU pressure the next round waits until the last one is committed and its proposers have come back:

    A is under way, B and C arrive ──► A is committed: expect 3 ──► A's next proposal arrives: all three leave

A proposal waits for two rounds at most. The only client is never held up: it is all that is expected.
With free cores nothing waits, because rounds that overlap are then the faster way.
"""

from __future__ import annotations

from typing import Final

from zetcd.actors.cpu_pressure import PAUSE_MAX, CpuPressure
from zetcd.runtime.clock import Clock
from zetcd.scalars import Index

#: Longest wait of a proposal: in rounds, and in seconds for rounds that slow disks or networks make long.
_WAIT_ROUNDS_MAX: Final = 2
WAIT_SECONDS_MAX: Final = 0.015
#: Weight of the newest round in the time that a round usually takes.
_NEWEST_WEIGHT: Final = 0.25
_NEVER: Final = float("inf")


class ProposalBatching:
    """The rounds of one leader."""

    def __init__(self, clock: Clock) -> None:
        """Start without CPU pressure."""
        self._cpu_pressure = CpuPressure(clock)
        #: How long a proposal may wait; 0 = none does.
        self.wait_seconds = 0.0
        #: When the waiting proposals leave at the latest.
        self.leave_at = _NEVER
        #: Last index of the newest round, 0 = it is committed; and its number of proposals.
        self._last_index: Index = 0
        self._size = 0
        self._expected = 0
        #: One round at a time is timed: its last index (0 = none) and its start.
        self._timed_index: Index = 0
        self._timed_from = 0.0
        self._round_seconds = 0.0

    def tick(self) -> None:
        """Check the CPU pressure. The lower half of its scale does not count: waking an idle core takes time too."""
        pressure = max(0.0, 2 * self._cpu_pressure.pause_ratio() / PAUSE_MAX - 1)
        self.wait_seconds = pressure * min(WAIT_SECONDS_MAX, _WAIT_ROUNDS_MAX * self._round_seconds)

    def reset(self) -> None:
        """Forget the rounds under way: the leader has changed."""
        self.wait_seconds = 0.0
        self.leave_at = _NEVER
        self._last_index = self._timed_index = self._expected = 0

    def committed(self, index: Index, waiting: int, now: float) -> None:
        """Note the commit index, and how many proposals wait."""
        if 0 < self._timed_index <= index:
            self._timed_index = 0
            seconds = min(now - self._timed_from, WAIT_SECONDS_MAX)
            self._round_seconds += (seconds - self._round_seconds) * _NEWEST_WEIGHT
        if 0 < self._last_index <= index:
            self._last_index = 0
            self._expected = waiting + self._size

    def is_due(self, waiting: int, now: float) -> bool:
        """Return whether ``waiting`` proposals leave now; if not, they do at ``leave_at``."""
        self.leave_at = min(self.leave_at, now + self.wait_seconds)
        return now >= self.leave_at or (not self._last_index and waiting >= self._expected)

    def began(self, size: int, last_index: Index, now: float) -> None:
        """Note that ``size`` proposals have left, and that the log ends at ``last_index``."""
        self.leave_at = _NEVER
        self._last_index, self._size = last_index, size
        if not self._timed_index:
            self._timed_index, self._timed_from = last_index, now
