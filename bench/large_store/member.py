"""Runs a zetcd or etcd member on loopback using etcd's flags, and tracks its resource usage."""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import psutil

from bench import tls
from bench.memory import memory_of, tmpfs_bytes_of
from bench.systems import ClusterFailed
from bench.systems.member import MemberProcess, dead_actors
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


class Member:
    """A cluster member whose resource and disk usage are sampled while it runs."""

    def __init__(self, system: System, data_dir: Path, log: Path, quota_bytes: int) -> None:
        """Choose the member's ports without starting it."""
        self.system, self.name, self.quota_bytes = system, data_dir.name, quota_bytes
        self.data_dir, self._log = data_dir, log
        self.client_url, self.peer_url = _free_urls("https" if system.is_tls else "http")
        #: The peak total file size, and the peak memory usage excluding the page cache.
        self.file_bytes_max = self.memory_bytes_max = 0
        #: The peak memory usage excluding the page cache, and a store or a snapshot in memory.
        self.heap_bytes_max = 0
        self._process: MemberProcess | None = None

    def identity(self, *others: Member) -> list[str]:
        """Return the flags that are used both to start and to restore this member."""
        cluster = ",".join(f"{each.name}={each.peer_url}" for each in (self, *others))
        return [
            f"--name={self.name}",
            f"--data-dir={self.data_dir}",
            f"--initial-advertise-peer-urls={self.peer_url}",
            f"--initial-cluster={cluster}",
        ]

    def start(self, *others: Member) -> None:
        """Start the member as a new single-member cluster, or join ``others`` if any are given."""
        flags = [
            f"--listen-client-urls={self.client_url}",
            f"--advertise-client-urls={self.client_url}",
            f"--listen-peer-urls={self.peer_url}",
            f"--initial-cluster-state={'existing' if others else 'new'}",
            f"--quota-backend-bytes={self.quota_bytes}",
            *tls.member_flags(self.client_url),
        ]
        command = [*self.system.server, *self.identity(*others), *flags]
        self._process = MemberProcess(command, self._log, has_own_session=True)
        threading.Thread(target=self._keep_sampling, args=(self._process,), daemon=True).start()

    def client(self, timeout: float = 600.0) -> Client:
        """Return a client for this member's etcd API."""
        return Client(self.client_url, timeout=timeout, options=tls.client_options(self.client_url))

    def wait(self, condition: Callable[[Client], object]) -> None:
        """Poll the member until ``condition`` is true."""
        deadline = time.monotonic() + STEP_SECONDS_MAX
        while self._process and self._process.poll() is None and time.monotonic() < deadline:
            with suppress(ZetcdError), self.client(5.0) as client:
                if condition(client):
                    return
            time.sleep(_SAMPLE_SECONDS)
        raise RuntimeError(f"{self.name} does not serve:\n{self._log.read_text()[-2000:]}")

    def wait_for_read(self, revision: int, *, is_linearizable: bool = True) -> None:
        """Poll until a read returns at least ``revision``. A bare request keeps client backoff out of the timing."""
        body = json.dumps({"key": "AA==", "serializable": not is_linearizable})
        deadline = time.monotonic() + STEP_SECONDS_MAX
        while self._process and self._process.poll() is None and time.monotonic() < deadline:
            connection = tls.http_connection(self.client_url, timeout=5)
            with closing(connection), suppress(OSError, http.client.HTTPException, ValueError):
                connection.request("POST", "/v3/kv/range", body)
                header = json.load(connection.getresponse()).get("header", {})
                if int(header.get("revision", 0)) >= revision:
                    return
            time.sleep(_POLL_SECONDS)
        raise RuntimeError(f"{self.name} does not serve:\n{self._log.read_text()[-2000:]}")

    def kill(self) -> None:
        """Simulate a machine crash by killing all of the member's processes and discarding any in-memory store.

        Raises:
            ClusterFailed: the member or one of its actors had already exited.
        """
        if self._process is not None:
            has_failed = self._process.poll() is not None or dead_actors(self._log)
            processes = self._process.tree()
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
            self._process = None
            psutil.wait_procs(processes, timeout=5)
            remove_orphans(abandoned=self.data_dir.resolve())
            if has_failed:
                raise ClusterFailed(f"{self.name} lost a process:\n{self._log.read_text()[-2000:]}")

    def file_bytes(self) -> int:
        """Return the disk space used by the member's files."""
        total = 0
        for folder, _, names in os.walk(self.data_dir):
            for name in names:
                with suppress(FileNotFoundError):
                    total += 512 * Path(folder, name).stat().st_blocks
        return total

    def _keep_sampling(self, process: MemberProcess) -> None:
        measure_at, heap = 0.0, 0
        while self._process is process:
            if time.monotonic() >= measure_at:
                heap = memory_of(process.pid).anonymous_bytes
                self.heap_bytes_max = max(self.heap_bytes_max, heap)
                measure_at = time.monotonic() + _MEMORY_SECONDS
            self.memory_bytes_max = max(self.memory_bytes_max, heap + tmpfs_bytes_of(process.pid))
            self.file_bytes_max = max(self.file_bytes_max, self.file_bytes())
            time.sleep(_SAMPLE_SECONDS)
