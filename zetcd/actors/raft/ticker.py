"""Schedules the ticks of Raft's logical clock.

An idle member sleeps through ticks that have no work scheduled, and catches up on them when it wakes, before handling
any input. An unplanned delay of any length counts as a single tick, so that a process that was paused does not conclude
that its peers have stopped responding.
"""

from __future__ import annotations


class Ticker:
    """Tracks when upcoming ticks are due, in seconds on the monotonic clock."""

    def __init__(self, seconds: float, now: float) -> None:
        """Schedule ticks at intervals of ``seconds``, counting from ``now``."""
        self.seconds = seconds
        self.due_at = now + seconds
        #: The number of upcoming ticks that the actor may sleep through.
        self.idle_ticks = 0

    def wake_at(self) -> float:
        """Return the time of the next tick that the actor must wake up for."""
        return self.due_at + self.idle_ticks * self.seconds

    def take_idle_ticks(self, now: float) -> int:
        """Consume the idle ticks that have elapsed, and return how many there were."""
        if now < self.due_at:
            return 0
        count = min(self.idle_ticks, 1 + int((now - self.due_at) / self.seconds))
        self.due_at += count * self.seconds
        self.idle_ticks -= count
        return count

    def take_due(self, now: float) -> float:
        """Consume the tick scheduled for `due_at`, and return how many seconds late it is."""
        late = now - self.due_at
        self.due_at = max(self.due_at + self.seconds, now)
        return late
