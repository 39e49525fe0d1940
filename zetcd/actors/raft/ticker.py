"""When raft's logical clock ticks.

An idle member sleeps through the ticks at which nothing is due, and does them when it wakes up, before any input.
Beyond those, a late process gets one tick for its whole delay: it must not count its own pause as silence of others.
"""

from __future__ import annotations


class Ticker:
    """The times of the next ticks, in monotonic seconds."""

    def __init__(self, seconds: float, now: float) -> None:
        """Tick every ``seconds`` from ``now`` on."""
        self.seconds = seconds
        self.due_at = now + seconds
        #: This many of the next ticks need no wake-up.
        self.idle_ticks = 0

    def wake_at(self) -> float:
        """Return the time of the first tick that needs a wake-up."""
        return self.due_at + self.idle_ticks * self.seconds

    def take_slept(self, now: float) -> int:
        """Return how many idle ticks have passed; they count as done."""
        if now < self.due_at:
            return 0
        count = min(self.idle_ticks, 1 + int((now - self.due_at) / self.seconds))
        self.due_at += count * self.seconds
        self.idle_ticks -= count
        return count

    def take_due(self, now: float) -> float:
        """Count the tick of `due_at` as done; return how late it is."""
        late = now - self.due_at
        self.due_at = max(self.due_at + self.seconds, now)
        return late
