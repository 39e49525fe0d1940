"""`python -m bench quick`: a benchmark of a local three-node cluster that finishes in a few minutes.

This benchmark does not require etcd or Go. It measures puts of 256-byte values with 1, 100 and 1,000 clients,
linearizable gets with 1 and 100 clients, and heartbeat delays under each load. Each actor's CPU time per operation is
summed across all nodes. To measure the impact of slow disks, use `python -m bench sweep`.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import sys
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from bench.load import LoadResult, MakeBody, put_body, run_load
from bench.systems.zetcd import ZetcdCluster, temporary_cluster
from zetcd.messages.codec import encode
from zetcd.messages.kv import RangeRequest


@dataclass(frozen=True)
class Workload:
    """A workload that produces one row of the results table."""

    name: str
    clients: int
    make_body: MakeBody
    #: If true, all clients connect to the leader. Otherwise, they are spread across all nodes.
    at_leader: bool = False


@dataclass
class Row:
    """The results of one workload."""

    workload: str
    clients: int
    rate: float
    p50_ms: float
    p99_ms: float
    p999_ms: float
    errors: dict[str, int]
    #: CPU time per operation in microseconds for each type of actor, summed across all nodes.
    cpu_us: dict[str, float] = field(default_factory=dict)
    tick_late_ms_p999: float = 0.0


def _get(_client: int, number: int) -> bytes:
    return encode(RangeRequest(b"bench/%010d" % (number % 1_000)))


WORKLOADS = (
    Workload("put-at-leader", 1, put_body, at_leader=True),
    Workload("put", 1, put_body),
    Workload("put", 100, put_body),
    Workload("put", 1000, put_body),
    Workload("get-at-leader", 1, _get, at_leader=True),
    Workload("get", 100, _get),
)


def _cpu_seconds(cluster: ZetcdCluster) -> dict[str, float]:
    """Return the CPU time in seconds that each type of actor has used so far."""
    seconds: dict[str, float] = {}
    for node in cluster.statuses():
        for actor in node.actors:
            kind = actor.actor.rpartition("-")[0]
            seconds[kind] = seconds.get(kind, 0.0) + actor.cpu_seconds
    return seconds


def measure(cluster: ZetcdCluster, workload: Workload, seconds: float) -> Row:
    """Run one workload."""
    before = _cpu_seconds(cluster)
    result: LoadResult = run_load(
        [cluster.native[cluster.leader()]] if workload.at_leader else cluster.native,
        clients=workload.clients,
        seconds=seconds,
        make_body=workload.make_body,
    )
    after = _cpu_seconds(cluster)
    # The CPU time includes the warm-up period, so count the warm-up operations as well.
    operations = max(1, result.operations)
    cpu = {kind: 1e6 * (after[kind] - before.get(kind, 0.0)) / operations for kind in after}
    return Row(
        workload.name,
        workload.clients,
        result.rate,
        result.percentile(0.5),
        result.percentile(0.99),
        result.percentile(0.999),
        result.errors,
        {kind: round(us, 1) for kind, us in sorted(cpu.items()) if us >= 0.05},
        max(float(node.fact("raft", "tick_late_ms_p999") or 0) for node in cluster.statuses()),
    )


def print_row(row: Row) -> None:
    """Print one row of the results table."""
    cpu = " ".join(f"{kind}={us:.1f}" for kind, us in row.cpu_us.items())
    errors = f"  ERRORS {row.errors}" if row.errors else ""
    print(
        f"{row.workload:<14}{row.clients:>8}{row.rate:>11,.0f}{row.p50_ms:>9.2f}{row.p99_ms:>9.2f}"
        f"{row.p999_ms:>9.2f}{row.tick_late_ms_p999:>11.1f}   {cpu}{errors}",
        flush=True,
    )


def main() -> None:
    """Run the workloads and print a table of results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5.0, help="of each workload")
    parser.add_argument("--base-port", type=int, default=23_900)
    parser.add_argument("--json", type=Path, help="also write the figures there")
    parser.add_argument("--only", default="", help="workloads, for example put-100,get-1")
    arguments = parser.parse_args()
    wanted = {each for each in arguments.only.split(",") if each}
    print(f"{platform.machine()}, {os.cpu_count()} cores, Python {platform.python_version()}")
    print(
        "3 nodes and the clients on one machine, 256-byte values; CPU in us per operation, all nodes"
    )
    print(
        f"{'workload':<14}{'clients':>8}{'per s':>11}{'p50 ms':>9}{'p99 ms':>9}{'p99.9':>9}"
        f"{'tick p99.9':>11}   CPU"
    )
    rows: list[Row] = []
    began = time.monotonic()
    with temporary_cluster(arguments.base_port) as cluster:
        start_seconds = time.monotonic() - began
        for workload in WORKLOADS:
            if not wanted or f"{workload.name}-{workload.clients}" in wanted:
                rows.append(measure(cluster, workload, arguments.seconds))
                print_row(rows[-1])
        print(f"started in {start_seconds:.2f} s")
    if arguments.json is not None:
        arguments.json.write_text(json.dumps([asdict(row) for row in rows], indent=2))
    sys.exit(1 if any(row.errors for row in rows) else 0)
