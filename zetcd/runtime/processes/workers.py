"""Runs jobs in parallel threads and waits for all of them to finish. The jobs should release the GIL."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from zetcd.common.threads import NoThread
from zetcd.runtime.files.background import in_background

#: The maximum number of workers, unless a higher number is configured explicitly.
_WORKERS_MAX: Final = 8


def usable_cores(
    cgroups: str = "/sys/fs/cgroup", own: str = "/proc/self/cgroup", *, reserved: int = 1
) -> int:
    """Return the number of CPU cores that worker threads may use.

    If there is a CPU quota, ``reserved`` cores are left unused, because exhausting the quota would throttle the raft
    actor as well.
    """
    cores = min(len(os.sched_getaffinity(0)), _WORKERS_MAX)
    lines = _text(Path(own)).splitlines()
    group = Path(next((each[4:] for each in lines if each.startswith("0::/")), ""))
    quotas = [_text(Path(cgroups, each, "cpu.max")).split() for each in (group, *group.parents)]
    quotas.append([_text(Path(cgroups, f"cpu/cpu.cfs_{each}_us")) for each in ("quota", "period")])
    for quota in quotas:
        if len(quota) == 2 and all(each.isdigit() for each in quota):
            cores = min(cores, int(quota[0]) // int(quota[1]) - reserved)
    return max(1, cores)


def _text(path: Path) -> str:
    try:
        return path.read_text().strip()
    except OSError:
        return ""


class Workers:
    """Threads that share no state with their caller."""

    def __init__(self, count: int) -> None:
        """Run up to ``count`` jobs at a time."""
        self.count = count

    def run[T](self, jobs: Sequence[Callable[[], T]]) -> list[T]:
        """Run the jobs and return their results in the same order. The caller runs any job that gets no thread."""
        results: list[T] = []
        for start in range(0, len(jobs), self.count):
            others = [(job, in_background(job)) for job in jobs[start + 1 : start + self.count]]
            results.append(jobs[start]())
            for job, call in others:
                results.append(job() if isinstance(call.exception(), NoThread) else call.result())
        return results

    def close(self) -> None:
        """Do nothing, because each thread ends with its job."""
