"""Stores a member's measurements for the last hour, and identifies processes that were slow in the last minute."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.health.overview import ProcessInfo, TimelinePoint
from zetcd.health.verdict.findings import SLOW_FSYNC_MS
from zetcd.health.words import milliseconds, pluralize

POINT_SECONDS: Final = 10
_POINTS_MAX: Final = 360
_MINUTE_SAMPLES: Final = 7
#: Minimum number of observations before a process is reported as slow. A single slow fdatasync or batch on an idle
#: member is not significant.
_OBSERVATIONS_MIN: Final = 10
_BUSY_PERCENT: Final = 90
#: Maps each role to three values: a template for reporting the mean duration, the threshold for slowness in
#: milliseconds, and a description of the impact.
_DURATIONS: Final = {
    "raft": (
        "Raft ticks are running {} late",
        50,
        "Heartbeats are being delayed, which can trigger an election.",
    ),
    "wal": ("an fdatasync takes {}", SLOW_FSYNC_MS, "This member is slow to acknowledge writes."),
    "apply": ("a batch takes {}", 100, "This delays reads and writes on this member."),
    "password": ("a password check takes {}", 1_000, "This delays logins on this member."),
}


class Total(NamedTuple):
    """The total time spent on an operation, and the number of times it was measured."""

    seconds: float = 0.0
    observations: int = 0

    def since(self, earlier: Total) -> Total:
        """Return the increase since an earlier total. A decrease means that the process has restarted."""
        if self.observations < earlier.observations:
            return self
        return Total(self.seconds - earlier.seconds, self.observations - earlier.observations)

    @property
    def mean_ms(self) -> float | None:
        """The mean duration in milliseconds; None if there are no observations."""
        return round(1000 * self.seconds / self.observations, 2) if self.observations else None


class Sample(NamedTuple):
    """A member's counter values at one point in time."""

    #: The monotonic time of the sample, in seconds.
    at: float
    #: Whether the member is serving, has a leader and is keeping up. If not, new revisions may come from replaying old
    #: writes.
    is_current: bool
    revision: int
    reads: int
    store_bytes: int
    #: Total durations by process role: Raft ticks, WAL fdatasyncs, apply batches and password checks.
    totals: dict[str, Total]


class Timeline:
    """Stores a member's raw samples for the last minute and its chart points for the last hour."""

    def __init__(self) -> None:
        self._samples: deque[Sample] = deque(maxlen=_MINUTE_SAMPLES)
        self._points: deque[TimelinePoint] = deque(maxlen=_POINTS_MAX)

    def add(self, sample: Sample, time: int) -> None:
        """Record a sample. ``time`` is the Unix time in seconds."""
        before = self._samples[-1] if self._samples else None
        self._samples.append(sample)
        if before is None or not sample.revision:
            return
        seconds = sample.at - before.at
        is_current = before.is_current and sample.is_current
        fsyncs = sample.totals.get("wal", Total()).since(before.totals.get("wal", Total()))
        self._points.append(
            TimelinePoint(
                time=time,
                revision=sample.revision,
                writes=_rate(sample.revision - before.revision, seconds) if is_current else None,
                reads=_rate(sample.reads - before.reads, seconds),
                fsync_ms=fsyncs.mean_ms,
                store_bytes=sample.store_bytes,
            )
        )

    def points(self, since: int) -> tuple[TimelinePoint, ...]:
        """Return the chart points recorded after ``since``."""
        return tuple([each for each in self._points if each.time > since])

    def last_minute(self, totals: dict[str, Total]) -> dict[str, Total]:
        """Return the increase in each total over roughly the last minute."""
        before = self._samples[0].totals if self._samples else {}
        return {role: total.since(before.get(role, Total())) for role, total in totals.items()}


def _rate(growth: int, seconds: float) -> float | None:
    return round(growth / seconds, 1) if growth >= 0 and seconds > 0 else None


def with_metrics(
    process: ProcessInfo, recent: dict[str, Total], waiting: int | None
) -> ProcessInfo:
    """Return a copy of the process with its key metric and any detected problem filled in.

    Args:
        process: the process as reported by the supervisor.
        recent: the durations measured in the last minute, keyed by role.
        waiting: the number of queued requests, if the process is a gateway.
    """
    role = process.name.rpartition("-")[0]
    measure = "" if waiting is None else pluralize(waiting, "request queued", "requests queued")
    problem = ""
    total = recent.get(role, Total())
    if role in _DURATIONS and total.mean_ms is not None:
        words, slow_ms, effect = _DURATIONS[role]
        measure = words.format(milliseconds(total.mean_ms))
        if total.mean_ms > slow_ms and total.observations >= _OBSERVATIONS_MIN:
            problem = f"{process.name} is slow: {measure}. {effect}"
    if process.state != "ready":
        problem = f"{process.name} is not ready."
    elif not problem and process.cpu_percent >= _BUSY_PERCENT:
        problem = f"{process.name} is busy: it is using {process.cpu_percent:.0f} % of a CPU core."
    return replace(process, measure=measure, problem=problem)
