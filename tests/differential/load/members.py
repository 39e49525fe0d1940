"""Runs an etcd or zetcd cluster, using the same flags for both and no tuning."""

from __future__ import annotations

import contextlib
import signal
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import psutil

from bench.peers.build import build_program
from bench.systems.member import MemberProcess, founder_flags
from tests.integration.cluster import wait_until
from tests.ports import free_ports

STORES = ("etcd", "zetcd")


class Members:
    """The processes of one cluster."""

    def __init__(self, store: str, directory: Path, count: int) -> None:
        is_etcd = store == "etcd"
        self._command = (
            [build_program("etcd")] if is_etcd else [sys.executable, "-m", "zetcd", "etcd"]
        )
        self._directory = directory
        self.urls = [f"http://127.0.0.1:{port}" for port in free_ports(count)]
        self._peer_urls = {
            f"m{each}": f"http://127.0.0.1:{port}" for each, port in enumerate(free_ports(count))
        }
        self._processes: dict[int, MemberProcess] = {}

    def start(self, number: int) -> None:
        name = f"m{number}"
        flags = founder_flags(name, self._peer_urls, self.urls[number])
        command = [*self._command, *flags, "--data-dir", self._directory / name]
        self._processes[number] = MemberProcess(command, self._directory / f"{name}.log")

    def wait_healthy(self) -> None:
        wait_until(lambda: all(map(_is_healthy, self.urls)), f"{self.urls} are healthy", 120)

    def restart_in_turn(self) -> None:
        """Perform a graceful rolling restart. At least one member is the leader when it is restarted."""
        for number, process in list(self._processes.items()):
            process.end(signal.SIGTERM)
            self.start(number)
            self.wait_healthy()

    def memory_bytes(self) -> int:
        """Return the highest memory usage of any member, counting pages shared by its processes only once."""
        return max(sum(map(_memory_bytes, each.tree())) for each in self._processes.values())

    def kill(self) -> None:
        for process in self._processes.values():
            process.end(signal.SIGKILL)


def _is_healthy(url: str) -> bool:
    try:
        with urllib.request.urlopen(f"{url}/health", timeout=5):
            return True
    except OSError:
        return False


def _memory_bytes(process: psutil.Process) -> int:
    try:
        return process.memory_full_info().pss
    except psutil.Error:
        return 0


@contextlib.contextmanager
def started(store: str, directory: Path, count: int) -> Iterator[Members]:
    """Start a new cluster and yield it once it is healthy."""
    directory.mkdir(parents=True)
    members = Members(store, directory, count)
    try:
        for number in range(count):
            members.start(number)
        members.wait_healthy()
        yield members
    finally:
        members.kill()
