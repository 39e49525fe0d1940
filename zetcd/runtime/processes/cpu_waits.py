"""Reads from the kernel for how long a process has waited for a core, and for how long a CPU quota has paused it."""

from __future__ import annotations

import os
from typing import Final

#: The field of ``cpu.stat`` that has the throttled time, and its unit in seconds.
_V1: Final = (b"\nthrottled_time ", 1e-9)
_V2: Final = (b"\nthrottled_usec ", 1e-6)


def scheduling_of(pid: int, proc: str = "/proc") -> tuple[float, float, int] | None:
    """Return the seconds that a main thread has run and waited to run, and its number of turns. None means unknown."""
    words = _content(f"{proc}/{pid}/schedstat").split()
    return (int(words[0]) / 1e9, int(words[1]) / 1e9, int(words[2])) if len(words) > 2 else None


def throttled_seconds(cgroups: str = "/sys/fs/cgroup", proc: str = "/proc") -> float:
    """Return for how long this process's cgroup and its ancestors have been throttled, summed over the cores.

    The cgroup is looked up each time, because a process can be moved. In a container, its cgroup is the root.
    """
    root, group, (field, unit) = "", "", _V2
    for line in os.fsdecode(_content(f"{proc}/self/cgroup")).splitlines():
        controllers, _, name = line.partition(":")[2].partition(":")
        if "cpu" in controllers.split(","):
            root, group, (field, unit) = f"{cgroups}/cpu", name, _V1
            break
        if not controllers:
            root, group = cgroups, name
    levels = group.rstrip("/").split("/") if root else []
    total = 0
    for depth in range(len(levels)):
        stat = _content(f"{root}{'/'.join(levels[: depth + 1])}/cpu.stat")
        total += int(stat.partition(field)[2].partition(b"\n")[0] or 0)
    return total * unit


def _content(path: str) -> bytes:
    """Return a small file of the kernel, or nothing. A file object would cost an idle member several times as much."""
    try:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            return os.read(descriptor, 8192)
        finally:
            os.close(descriptor)
    except OSError:
        return b""
