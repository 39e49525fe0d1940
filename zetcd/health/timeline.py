"""Keeps the last hour of a member as points, and the means of its last minute."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from zetcd.health.overview import TimelinePoint

POINT_SECONDS: Final = 10
_POINTS_MAX: Final = 360
_MINUTE_SAMPLES: Final = 7


class Total(NamedTuple):
    """Durations of one kind, added up."""

    seconds: float = 0.0
    observations: int = 0

    def since(self, earlier: Total) -> Total:
        """Return what was added; a total that has fallen belongs to a new process."""
        if self.observations < earlier.observations:
            return self
        return Total(self.seconds - earlier.seconds, self.observations - earlier.observations)

    @property
    def mean_ms(self) -> float | None:
        """None without observations."""
        return round(1000 * self.seconds / self.observations, 2) if self.observations else None


class Sample(NamedTuple):
    """A member's counters at one moment."""

    #: Monotonic seconds.
    at: float
    #: It serves, has a leader and keeps up. Otherwise new revisions may be old writes that it replays.
    is_current: bool
    revision: int
    reads: int
    store_bytes: int
    #: By role of the process: ticks of raft, fdatasyncs of wal, batches of apply, passwords.
    totals: dict[str, Total]


class Timeline:
    """The samples of the last minute and the points of the last hour."""

    def __init__(self) -> None:
        """Start empty."""
        self._samples: deque[Sample] = deque(maxlen=_MINUTE_SAMPLES)
        self._points: deque[TimelinePoint] = deque(maxlen=_POINTS_MAX)

    def add(self, sample: Sample, time: int) -> None:
        """Take a sample; ``time`` is in seconds since 1970."""
        before = self._samples[-1] if self._samples else None
        self._samples.append(sample)
        if before is None or not sample.revision:
            return
        seconds = sample.at - before.at
        is_current = before.is_current and sample.is_current
        fsyncs = sample.totals.get("wal", Total()).since(before.totals.get("wal", Total()))
        self._points.append(
            TimelinePoint(
                time,
                sample.revision,
                _rate(sample.revision - before.revision, seconds) if is_current else None,
                _rate(sample.reads - before.reads, seconds),
                fsyncs.mean_ms,
                sample.store_bytes,
            )
        )

    def points(self, since: int) -> tuple[TimelinePoint, ...]:
        """Return the points after a time."""
        return tuple([each for each in self._points if each.time > since])

    def last_minute(self, totals: dict[str, Total]) -> dict[str, Total]:
        """Return what was added to the present totals within about a minute."""
        before = self._samples[0].totals if self._samples else {}
        return {role: total.since(before.get(role, Total())) for role, total in totals.items()}


def _rate(growth: int, seconds: float) -> float | None:
    return round(growth / seconds, 1) if growth >= 0 and seconds > 0 else None
