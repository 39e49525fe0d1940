"""Says what each process of a member is measured by, and which one is slow."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.health.findings import SLOW_FSYNC_MS
from zetcd.health.overview import Process
from zetcd.health.timeline import Total
from zetcd.health.words import counted, milliseconds

#: One slow fdatasync or batch of an idle member makes no slow process.
_OBSERVATIONS_MIN: Final = 10
_BUSY_PERCENT: Final = 90
#: By role: the words for a mean duration, the milliseconds from which it is slow, and what follows from that.
_DURATIONS: Final = {
    "raft": ("its clock is {} late", 50, "Heartbeats are late, which can cost an election."),
    "wal": ("an fdatasync takes {}", SLOW_FSYNC_MS, "This member acknowledges writes late."),
    "apply": ("a batch takes {}", 100, "Reads and writes at this member wait for it."),
    "password": ("a password takes {}", 1_000, "Log-ins at this member wait for it."),
}


def measured(process: Process, recent: dict[str, Total], waiting: int | None) -> Process:
    """Return a process with its measure and its problem.

    Args:
        process: as the supervisor knows it.
        recent: the durations of the last minute, by role.
        waiting: the requests that wait in it, if it is a gateway.
    """
    role = process.name.rpartition("-")[0]
    measure = "" if waiting is None else counted(waiting, "request waits", "requests wait")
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
        problem = f"{process.name} is busy: it uses {process.cpu_percent:.0f} % of a core."
    return replace(process, measure=measure, problem=problem)
