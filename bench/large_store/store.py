"""A zetcd or etcd store under measurement: its member's flags, when it serves, and the resources that it uses."""

from __future__ import annotations

import http.client
import json
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import psutil

from bench import tls
from bench.guard import Directory
from bench.memory import memory_of, tmpfs_bytes_of
from bench.systems import ClusterFailed
from bench.systems.member import Member, MemberPlan, dead_actors
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: Timeout for each step of a run.
STEP_SECONDS_MAX: Final = 7_200.0
_SAMPLE_SECONDS: Final = 1.0
_POLL_SECONDS: Final = 0.05
#: Interval between samples of the heap. Each sample makes the kernel walk all mapped pages.
_MEMORY_SECONDS: Final = 5.0


class System(NamedTuple):
    """The commands that run a system's server and its offline utility."""

    name: str
    server: Sequence[str]
    utl: Sequence[str]
    is_tls: bool = False


def _free_urls(scheme: str) -> list[str]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        return [f"{scheme}://127.0.0.1:{each.getsockname()[1]}" for each in sockets]


class Store:
    """A data directory whose memory and disk usage are sampled while a member serves it."""

    def __init__(self, system: System, data_dir: Path, logs: Directory, quota_bytes: int) -> None:
        """Choose the member's ports without starting it."""
        self.system, self.name, self.quota_bytes = system, data_dir.name, quota_bytes
        self.data_dir, self._logs = data_dir, logs
        self.client_url, self.peer_url = _free_urls("https" if system.is_tls else "http")
        #: The peak total file size, and the peak memory usage excluding the page cache.
        self.file_bytes_max = self.memory_bytes_max = 0
        #: The peak memory usage excluding the page cache, and a store or a snapshot in memory.
        self.heap_bytes_max = 0
        self._member: Member | None = None

    def identity(self, *others: Store) -> list[str]:
        """Return the flags that are used both to start and to restore this member."""
        cluster = ",".join(f"{each.name}={each.peer_url}" for each in (self, *others))
        return [
            f"--name={self.name}",
            f"--data-dir={self.data_dir}",
            f"--initial-advertise-peer-urls={self.peer_url}",
            f"--initial-cluster={cluster}",
        ]

    def start(self, *others: Store) -> None:
        """Start the member as a new single-member cluster, or join ``others`` if any are given."""
        flags = [
            f"--listen-client-urls={self.client_url}",
            f"--advertise-client-urls={self.client_url}",
            f"--listen-peer-urls={self.peer_url}",
            f"--initial-cluster-state={'existing' if others else 'new'}",
            f"--quota-backend-bytes={self.quota_bytes}",
            *tls.member_flags(self.client_url),
        ]
        command = (*self.system.server, *self.identity(*others), *flags)
        self._member = member = Member(MemberPlan(self.name, command, self.client_url), self._logs)
        member.start()
        threading.Thread(target=self._keep_sampling, args=(member, member.pid), daemon=True).start()

    def client(self, timeout: float = 600.0) -> Client:
        """Return a client for this member's etcd API."""
        return Client(self.client_url, timeout=timeout, options=tls.client_options(self.client_url))

    def _attempts(self, pause_seconds: float) -> Iterator[None]:
        """Yield for each attempt to reach the member, until it exits or the step times out."""
        deadline = time.monotonic() + STEP_SECONDS_MAX
        while not self._member.has_ended() and time.monotonic() < deadline:
            yield
            time.sleep(pause_seconds)
        raise RuntimeError(f"{self.name} does not serve:\n{self._member.log_tail()}")

    def wait(self, condition: Callable[[Client], object]) -> None:
        """Poll the member until ``condition`` is true."""
        for _ in self._attempts(_SAMPLE_SECONDS):
            with suppress(ZetcdError), self.client(5.0) as client:
                if condition(client):
                    return

    def wait_for_read(self, revision: int, *, is_linearizable: bool = True) -> None:
        """Poll until a read returns at least ``revision``. A bare request keeps client backoff out of the timing."""
        body = json.dumps({"key": "AA==", "serializable": not is_linearizable})
        for _ in self._attempts(_POLL_SECONDS):
            connection = tls.http_connection(self.client_url, timeout=5)
            with closing(connection), suppress(OSError, http.client.HTTPException, ValueError):
                connection.request("POST", "/v3/kv/range", body)
                header = json.load(connection.getresponse()).get("header", {})
                if int(header.get("revision", 0)) >= revision:
                    return

    def kill(self) -> None:
        """Simulate a machine crash by killing all of the member's processes and discarding any in-memory store.

        Raises:
            ClusterFailed: the member or one of its actors had already exited.
        """
        member, self._member = self._member, None
        if member is not None:
            has_failed, processes = (
                member.has_ended() or dead_actors(member.log),
                member.processes(),
            )
            member.kill()
            psutil.wait_procs(processes, timeout=5)
            remove_orphans(abandoned=self.data_dir.resolve())
            if has_failed:
                raise ClusterFailed(f"{self.name} lost a process:\n{member.log_tail()}")

    def file_bytes(self) -> int:
        """Return the disk space used by the member's files."""
        total = 0
        for folder, _, names in os.walk(self.data_dir):
            for name in names:
                with suppress(FileNotFoundError):
                    total += 512 * Path(folder, name).stat().st_blocks
        return total

    def _keep_sampling(self, member: Member, pid: int) -> None:
        measure_at, heap = 0.0, 0
        while self._member is member:
            if time.monotonic() >= measure_at:
                heap = memory_of(pid).anonymous_bytes
                self.heap_bytes_max = max(self.heap_bytes_max, heap)
                measure_at = time.monotonic() + _MEMORY_SECONDS
            self.memory_bytes_max = max(self.memory_bytes_max, heap + tmpfs_bytes_of(pid))
            self.file_bytes_max = max(self.file_bytes_max, self.file_bytes())
            time.sleep(_SAMPLE_SECONDS)
