"""Schedules open-loop operations as a Poisson process, independently of when responses arrive.

Latency is measured from each operation's scheduled time to avoid coordinated omission. If it were measured from the
actual send time, a one-second server stall would show up as a single slow request, rather than affecting every request
that should have been sent during the stall.
"""

from __future__ import annotations

from random import Random


class OpenLoop:
    """Schedules operations at a given mean rate, with random intervals that are the same in every run."""

    def __init__(self, *, rate: float, start: float, until: float) -> None:
        """Schedule ``rate`` operations per second from ``start`` up to, but not including, ``until``."""
        if rate <= 0:
            raise ValueError(f"rate must be positive, not {rate}")
        self._rate = rate
        self._due = start
        self._until = until
        self._rng = Random(1)

    @property
    def next_due(self) -> float | None:
        """Return the time at which the next operation is due, or None if there are no more operations."""
        return self._due if self._due < self._until else None

    def take_due(self, now: float) -> list[float]:
        """Remove all operations that are due by `now` from the schedule, and return their scheduled times."""
        taken: list[float] = []
        while (due := self.next_due) is not None and due <= now:
            taken.append(due)
            self._due += self._rng.expovariate(self._rate)
        return taken
