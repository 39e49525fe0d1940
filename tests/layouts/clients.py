"""Runs each client in a process of its own, and counts what it reports.

A client receives a `Spec` as its argument, and prints one `Event` per line. It watches the key ``quiet``, attaches the
key ``lease/NAME`` to a lease, and reports "ready". After a line on its input, it alternates between "put" and "get" on
a fixed schedule, without waiting for earlier calls. It reports "lease" if it loses the lease, and "watch" when the
watch delivers an event or fails. It exits when its input closes.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from bench.peers.build import build_program
from bench.systems.cluster import Cluster, ClusterFailed
from tests.layouts.layout import Layout
from tests.layouts.verdict import Counts

PROTOCOLS = ("clientv3", "JSON", "ZeroMQ")
_CALLS_PER_SECOND = 2


class Spec(msgspec.Struct):
    """A client's workload. Times are in seconds, and ``size`` is the number of bytes in a value."""

    name: str
    protocol: str
    endpoints: list[str]
    calls: int
    interval: float = 1 / _CALLS_PER_SECOND
    deadline: float = 10.0
    ttl: int = 15
    size: int = 1000


class Event(msgspec.Struct):
    kind: str
    seconds: float
    error: str = ""


def specs_of(layout: Layout, cluster: Cluster) -> Iterator[Spec]:
    """Yield a client with one endpoint and a client with all endpoints for each protocol."""
    calls = layout.seconds * _CALLS_PER_SECOND
    http = [f"http://{each}" for each in cluster.endpoints]
    for protocol in PROTOCOLS:
        urls = cluster.native if protocol == "ZeroMQ" and cluster.native else http
        for suffix, endpoints in layout.endpoint_choices(urls).items():
            yield Spec(f"{protocol}-{suffix}", protocol, endpoints, calls)


class ClientProcess:
    def __init__(self, spec: Spec, logs: Path) -> None:
        self.spec = spec
        self._output, self._log = logs / f"{spec.name}.jsonl", logs / f"{spec.name}.log"

    @contextmanager
    def running(self) -> Iterator[ClientProcess]:
        python = [sys.executable, "-m", "tests.layouts.python_client"]
        program = python if self.spec.protocol == "ZeroMQ" else [build_program("layouts")]
        command = [*program, msgspec.json.encode(self.spec)]
        with self._output.open("ab") as output, self._log.open("ab") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=output, stderr=log, bufsize=0
            )
        with self._process:
            try:
                yield self
            finally:
                self._process.kill()

    def begin_calls(self) -> None:
        self._process.stdin.write(b"\n")

    def events(self, *kinds: str) -> list[Event]:
        if self._process.poll() is not None:
            raise ClusterFailed(f"{self.spec.name} exited: {self._log.read_text()[-300:]}")
        lines = self._output.read_bytes().split(b"\n")[:-1]
        events = (msgspec.json.decode(line, type=Event) for line in lines)
        return [each for each in events if each.kind in kinds]

    def has_finished_calls(self) -> bool:
        return len(self.events("put", "get")) == self.spec.calls

    def counts(self, *, has_leased_key: bool) -> Counts:
        calls = self.events("put", "get")
        return Counts(
            calls=len(calls),
            failed_calls=sum(bool(each.error) for each in calls),
            lost_leases=int(bool(self.events("lease")) or not has_leased_key),
            ended_watches=int(all(each.error for each in self.events("watch"))),
            slowest_seconds=max(each.seconds for each in calls),
        )
