"""Memory and CPU cgroups, which are nested under the cgroup of the test's process."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Iterator
from pathlib import Path

from tests.waiting import wait_until

_NUMBERS = itertools.count()


class Cgroup:
    def __init__(self, resource: str = "memory") -> None:
        lines = [each.split(":", 2) for each in Path("/proc/self/cgroup").read_text().splitlines()]
        own = {each: name for _, controllers, name in lines for each in controllers.split(",")}
        self._controller = controller = resource if resource in own else ""
        name = f"zetcd-test-{os.getpid()}-{next(_NUMBERS)}"
        self.path = Path(f"/sys/fs/cgroup/{controller}{own[controller]}/{name}")
        self._limit = self.path / ("memory.limit_in_bytes" if controller else "memory.max")
        self._events = self.path / ("memory.oom_control" if controller else "memory.events")

    def limit(self, size: int) -> None:
        self._limit.write_text(str(size))

    def limit_cpu(self, cores: float | None) -> None:
        """Set the quota of a CPU cgroup, or remove it."""
        name, unlimited = ("cpu.cfs_quota_us", "-1") if self._controller else ("cpu.max", "max")
        (self.path / name).write_text(unlimited if cores is None else str(int(cores * 100_000)))

    def add(self, pid: int) -> None:
        (self.path / "cgroup.procs").write_text(str(pid))

    def try_removal(self) -> bool:
        with contextlib.suppress(OSError):
            self.path.rmdir()
        return not self.path.exists()

    def kills(self) -> int:
        """Return how many processes the kernel has killed for exceeding the limit."""
        return int(re.findall(r"oom_kill (\d+)", self._events.read_text())[0])


@contextlib.contextmanager
def memory_cgroup(limit_bytes: int) -> Iterator[Cgroup]:
    group = Cgroup()
    group.path.mkdir()
    try:
        group.limit(limit_bytes)
        yield group
    finally:
        wait_until(group.try_removal, "the cgroup is empty")


@contextlib.contextmanager
def cpu_cgroup() -> Iterator[Cgroup]:
    """Yield a cgroup without a quota. Raise `OSError` if this system delegates no CPU cgroup."""
    group = Cgroup("cpu")
    group.path.mkdir()
    try:
        group.limit_cpu(None)
        yield group
    finally:
        wait_until(group.try_removal, "the cgroup is empty")


def cgroup_missing() -> str:
    """Return why memory cannot be limited on this machine, or "" if it can."""
    with contextlib.suppress(OSError), memory_cgroup(1 << 30):
        return ""
    return "this system delegates no memory cgroup"
