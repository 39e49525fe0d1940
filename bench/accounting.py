"""Measures CPU time, memory and wake-ups per actor, as well as the CPU time used by other programs."""

from __future__ import annotations

import contextlib
import os
import resource
import time
from collections.abc import Iterable
from pathlib import Path

import psutil

from bench.counters import Counter
from bench.results import Usage

_TICK = os.sysconf("SC_CLK_TCK")
_KIB = 1024
#: The fields in the first line of /proc/stat that count as busy time: user, nice, system, irq, softirq and steal (time
#: taken by the host).
_BUSY_FIELDS = (1, 2, 3, 6, 7, 8)
#: The fields idle and iowait.
_IDLE_FIELDS = (4, 5)


def role_of(name: str) -> str:
    """Extract the actor name from a command line, for example ``raft`` from ``zetcd: node0 raft-0``."""
    if not name.startswith("zetcd: "):
        return "etcd" if "etcd" in name.partition(" ")[0] else "other"
    last = name.rsplit(maxsplit=1)[-1]
    return last.rpartition("-")[0] if "-" in last else last


class IdleMeter:
    """Measures how idle the cores that this process may use have been since the meter was created."""

    def __init__(self) -> None:
        self._began, self._idle = time.monotonic(), _idle_seconds()

    def share(self) -> float:
        """Return the idle share, from 0 to 1."""
        return min(1.0, (_idle_seconds() - self._idle) / (time.monotonic() - self._began))


class Account:
    """Measures the resources that a system's processes use between `start` and `stop`."""

    def __init__(self, pids: Iterable[int]) -> None:
        """Track the given processes and all of their descendants."""
        self._roots = tuple(pids)
        self._cpu: dict[int, float] = {}
        self._wakeups: dict[int, int] = {}
        self._counters: dict[int, Counter] = {}
        self._busy = self._ours = self._at = 0.0

    def start(self) -> None:
        """Record the initial resource usage."""
        for process in self._processes():
            self._cpu[process.pid] = _cpu_seconds(process)
            self._wakeups[process.pid] = wakeups_of(process.pid)
            self._counters[process.pid] = Counter(process.pid)
        self._busy, self._ours, self._at = _machine_busy(), _own_seconds(), time.monotonic()

    def stop(self) -> Usage:
        """Return the resources used since `start`, along with the current memory usage."""
        busy = _machine_busy() - self._busy
        wall = time.monotonic() - self._at
        cpu: dict[str, float] = {}
        memory: dict[str, int] = {}
        wakeups: dict[str, int] = {}
        instructions: dict[str, int] = {}
        for process in self._processes():
            with contextlib.suppress(psutil.NoSuchProcess):
                role = role_of(" ".join(process.cmdline()))
                spent = _cpu_seconds(process) - self._cpu.get(process.pid, 0.0)
                woken = wakeups_of(process.pid) - self._wakeups.get(process.pid, 0)
                cpu[role] = cpu.get(role, 0.0) + spent
                wakeups[role] = wakeups.get(role, 0) + woken
                memory[role] = memory.get(role, 0) + _memory_bytes(process)
                counter = self._counters.get(process.pid)
                if counter is not None and counter.is_counting:
                    instructions[role] = instructions.get(role, 0) + counter.close()
        for counter in self._counters.values():
            # Close any counters left over from processes that have exited.
            counter.close()
        ours = _own_seconds() - self._ours + sum(cpu.values())
        foreign = max(0.0, busy - ours)
        return Usage(
            *(cpu, memory, wakeups, foreign, wall, os.cpu_count() or 1), instructions=instructions
        )

    def _processes(self) -> list[psutil.Process]:
        found: list[psutil.Process] = []
        for pid in self._roots:
            with contextlib.suppress(psutil.NoSuchProcess):
                root = psutil.Process(pid)
                found += [root, *root.children(recursive=True)]
        return found


def _cpu_seconds(process: psutil.Process) -> float:
    with contextlib.suppress(psutil.NoSuchProcess):
        times = process.cpu_times()
        return times.user + times.system
    return 0.0


def wakeups_of(pid: int) -> int:
    """Return the number of voluntary context switches across all threads of a process."""
    total = 0
    for task in Path(f"/proc/{pid}/task").glob("*/status"):
        with contextlib.suppress(OSError):
            for line in task.read_text().splitlines():
                if line.startswith("voluntary_ctxt_switches:"):
                    total += int(line.split()[1])
    return total


def _memory_bytes(process: psutil.Process) -> int:
    """Return the proportional set size, so that memory shared by forked processes is not counted twice."""
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{process.pid}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                return int(line.split()[1]) * _KIB
    with contextlib.suppress(psutil.NoSuchProcess):
        return process.memory_info().rss
    return 0


def _machine_busy() -> float:
    fields = Path("/proc/stat").read_text().partition("\n")[0].split()
    return sum(int(fields[at]) for at in _BUSY_FIELDS) / _TICK


def _idle_seconds() -> float:
    """Return the mean idle time of the usable cores. A core that waits for a disk is idle."""
    cores = {f"cpu{each}" for each in os.sched_getaffinity(0)}
    rows = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
    ticks = sum(int(row[at]) for row in rows if row[0] in cores for at in _IDLE_FIELDS)
    return ticks / _TICK / len(cores)


def _own_seconds() -> float:
    """Return the CPU time used by this process and by the client processes it has reaped."""
    used = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return sum(each.ru_utime + each.ru_stime for each in used)
