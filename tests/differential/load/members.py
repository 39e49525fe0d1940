"""Runs an etcd or zetcd cluster, using the same flags for both and no tuning."""

from __future__ import annotations

import contextlib
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import psutil

from bench.peers.build import build_program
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
        self._peer_urls = [f"http://127.0.0.1:{port}" for port in free_ports(count)]
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, number: int) -> None:
        url, peer_url = self.urls[number], self._peer_urls[number]
        cluster = ",".join(f"m{each}={url}" for each, url in enumerate(self._peer_urls))
        with (self._directory / f"m{number}.log").open("ab") as log:
            self._processes[number] = subprocess.Popen(
                [
                    *self._command,
                    *("--name", f"m{number}", "--data-dir", self._directory / f"m{number}"),
                    *("--listen-client-urls", url, "--advertise-client-urls", url),
                    *("--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url),
                    *("--initial-cluster", cluster),
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def wait_healthy(self) -> None:
        wait_until(lambda: all(map(_is_healthy, self.urls)), f"{self.urls} are healthy", 120)

    def restart_in_turn(self) -> None:
        """Perform a graceful rolling restart. At least one member is the leader when it is restarted."""
        for number, process in list(self._processes.items()):
            process.terminate()
            process.wait()
            self.start(number)
            self.wait_healthy()

    def memory_bytes(self) -> int:
        """Return the highest memory usage of any member, counting pages shared by its processes only once."""
        return max(sum(map(_memory_bytes, _family(each.pid))) for each in self._processes.values())

    def kill(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()


def _is_healthy(url: str) -> bool:
    try:
        with urllib.request.urlopen(f"{url}/health", timeout=5):
            return True
    except OSError:
        return False


def _family(pid: int) -> list[psutil.Process]:
    try:
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    except psutil.Error:
        return []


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
