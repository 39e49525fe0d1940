"""Runs a member in a memory cgroup."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until


def place(node: Node) -> str:
    return node.actor("apply-0").facts.get("store", "")


class Cgroup:
    """A memory cgroup that is nested under the test process's cgroup."""

    def __init__(self) -> None:
        lines = [each.split(":", 2) for each in Path("/proc/self/cgroup").read_text().splitlines()]
        own = {controller: name for _, controller, name in lines}
        controller = "memory" if "memory" in own else ""
        self.path = Path(f"/sys/fs/cgroup/{controller}{own[controller]}/zetcd-test-{os.getpid()}")
        self._limit = self.path / ("memory.limit_in_bytes" if controller else "memory.max")
        self._events = self.path / ("memory.oom_control" if controller else "memory.events")

    def limit(self, size: int) -> None:
        self._limit.write_text(str(size))

    def add(self, pid: int) -> None:
        (self.path / "cgroup.procs").write_text(str(pid))

    def try_removal(self) -> bool:
        with contextlib.suppress(OSError):
            self.path.rmdir()
        return not self.path.exists()

    def has_killed(self) -> bool:
        return "oom_kill 0" not in self._events.read_text()


@contextlib.contextmanager
def under_limit(cluster: Cluster, limit_bytes: int) -> Iterator[tuple[Node, Cgroup]]:
    """Run a cluster whose first member is under a memory limit."""
    (node, *others), group = cluster.nodes, Cgroup()
    with contextlib.ExitStack() as stack:
        try:
            group.path.mkdir()
            stack.callback(wait_until, group.try_removal, "the cgroup is empty")
            group.limit(limit_bytes)
        except OSError:
            pytest.skip("this system delegates no memory cgroup")
        finally:
            stack.push(cluster)
        node.start()
        group.add(node.process.pid)
        for other in others:
            other.start()
        wait_until(lambda: node.is_serving() and place(node) == "memory", "it serves from memory")
        node.wait_settled()
        yield node, group
