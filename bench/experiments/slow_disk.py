"""`python -m bench slow_disk`: the performance of a cluster with slow disks, relative to healthy disks.

Three nodes and their clients run on this machine, and the clients put 256-byte values. Each row shows which disks are
slow and how much delay is added to every fdatasync call. Because a shared machine's performance varies from minute to
minute, slow and healthy runs alternate on the same cluster and are compared as a ratio.

Delays below ``unstable-seconds-max`` (10 s) must not cause an election, and longer delays must cause exactly one
orderly leadership transfer. With one slow disk, throughput must be at least 90% of the healthy throughput. Heartbeats
must be sent on time, and memory usage must remain bounded.

This command remains for existing scripts. `python -m bench sweep` slows down real devices and also measures etcd.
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

from rich.console import Console
from rich.table import Table

from bench.load import LoadResult, put_body, run_load
from bench.systems.zetcd import ZetcdCluster, temporary_cluster

_MEMBERS = 3
#: The minimum duration of a slow run, as a multiple of the disk delay, and the maximum duration of a healthy run.
_DELAYS_PER_STRETCH = 4
_HEALTHY_SECONDS_MAX = 10.0


@dataclass(frozen=True)
class Case:
    """A slow-disk scenario and its pass criteria, reported as one table row."""

    #: Which nodes have a slow disk: "leader", "follower" or "all".
    who: str
    delay_ms: int
    clients: int = 100
    #: Minimum acceptable fraction of the healthy throughput, or 0 to use ``rate_min`` instead.
    ratio_min: float = 0.9
    rate_min: float = 0.0
    p50_ms_max: float = 0.0
    #: Expected number of leader changes.
    elections: int = 0

    @property
    def name(self) -> str:
        """Return the name of this case, for example ``leader-1000``."""
        suffix = f"-{self.clients}" if self.clients != 100 else ""
        return f"{self.who}-{self.delay_ms}{suffix}"


CASES = (
    Case("leader", 10),
    Case("leader", 100),
    Case("leader", 1_000),
    Case("leader", 10_000, elections=1),
    Case("follower", 100),
    Case("follower", 1_000),
    Case("all", 100, ratio_min=0.0, rate_min=400, p50_ms_max=250),
    Case("all", 100, clients=1_000, ratio_min=0.0, rate_min=4_000),
)


@dataclass
class Row:
    """The results of one case."""

    name: str
    clients: int
    rate: float
    healthy_rate: float
    p50_ms: float
    p99_ms: float
    healthy_p50_ms: float
    #: The ratio of slow to healthy throughput for each pair of runs.
    ratios: list[float]
    elections: int
    #: The p99.9 delay of the ticks that trigger heartbeats, on the worst member, across both slow and healthy runs.
    tick_late_ms_p999: float
    #: The p99.9 tick delay on the worst member, measured right after the first healthy run.
    healthy_tick_late_ms_p999: float
    #: Resident memory of the largest raft actor and the largest wal actor at the end of the run.
    raft_mb: float
    wal_mb: float
    errors: dict[str, int]
    problems: list[str] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """Return the throughput as a fraction of the healthy throughput."""
        return self.rate / self.healthy_rate if self.healthy_rate else 0.0


def _tick_late_ms(cluster: ZetcdCluster) -> float:
    """Return the highest p99.9 heartbeat delay of any member."""
    return max(float(each.fact("raft", "tick_late_ms_p999") or 0) for each in cluster.statuses())


def _slow_nodes(who: str) -> range:
    """Return the nodes whose disks should be slow, given that node 0 is the leader."""
    return {"leader": range(1), "follower": range(1, 2), "all": range(_MEMBERS)}[who]


def _load(cluster: ZetcdCluster, case: Case, seconds: float) -> LoadResult:
    return run_load(
        cluster.native,
        clients=case.clients,
        seconds=seconds,
        make_body=put_body,
        warmup_seconds=0.3,
    )


def measure(case: Case, *, base_port: int, seconds: float, rounds: int) -> Row:
    """Run one case on a new cluster."""
    slow, healthy = LoadResult(), LoadResult()
    nodes, ratios = _slow_nodes(case.who), []
    slow_seconds = max(seconds, _DELAYS_PER_STRETCH * case.delay_ms / 1000)
    elections, healthy_late = 0, 0.0
    with temporary_cluster(base_port).with_slow_disks() as cluster:
        for _ in range(1 if slow_seconds > 4 * seconds else rounds):
            cluster.let_lead(0)
            healthy_seconds = min(slow_seconds, _HEALTHY_SECONDS_MAX)
            one = _load(cluster, case, healthy_seconds)
            term = max(node.term for node in cluster.statuses())
            healthy_late = healthy_late or _tick_late_ms(cluster)
            cluster.delay_syncs(case.delay_ms, nodes)
            other = _load(cluster, case, slow_seconds)
            elections += max(node.term for node in cluster.statuses()) - term
            cluster.delay_syncs(0, nodes)
            # Let the last slow fdatasync finish so that it does not affect the next healthy run.
            time.sleep(2 * case.delay_ms / 1000)
            _add(one, _load(cluster, case, healthy_seconds))
            ratios.append(other.rate / one.rate if one.rate else 0.0)
            _add(healthy, one)
            _add(slow, other)
        status, late = cluster.statuses(), _tick_late_ms(cluster)
    sizes = {
        kind: max(a.rss_bytes for n in status for a in n.actors if a.actor == f"{kind}-0") / 1e6
        for kind in ("raft", "wal")
    }
    row = Row(
        case.name,
        case.clients,
        slow.rate,
        healthy.rate,
        slow.percentile(0.5),
        slow.percentile(0.99),
        healthy.percentile(0.5),
        [round(ratio, 3) for ratio in ratios],
        elections,
        late,
        healthy_late,
        sizes["raft"],
        sizes["wal"],
        slow.errors,
    )
    row.problems = _problems(case, row)
    return row


def _add(total: LoadResult, one: LoadResult) -> None:
    total.seconds += one.seconds
    total.latencies_ms += one.latencies_ms
    for text, count in one.errors.items():
        total.errors[text] = total.errors.get(text, 0) + count


def _problems(case: Case, row: Row) -> list[str]:
    """Return a description of each pass criterion that was not met."""
    found: list[str] = []
    if row.elections != case.elections:
        found.append(f"{row.elections} elections, not {case.elections}")
    if row.ratio < case.ratio_min:
        found.append(f"{row.ratio:.0%} of healthy, not {case.ratio_min:.0%}")
    if row.rate < case.rate_min:
        found.append(f"{row.rate:.0f} puts/s, not {case.rate_min:.0f}")
    if case.p50_ms_max and row.p50_ms > case.p50_ms_max:
        found.append(f"p50 {row.p50_ms:.0f} ms, not {case.p50_ms_max:.0f} ms")
    return found


def print_table(rows: list[Row]) -> None:
    """Print the results as a human-readable table."""
    table = Table(title="puts with slow disks, against the healthy cluster in the same session")
    for column in (
        *("slow disk, ms", "clients", "puts/s", "healthy", "ratio", "of each pair"),
        *("p50 ms", "healthy p50", "p99 ms", "elections", "tick p99.9 ms", "healthy"),
        *("raft MB", "wal MB", ""),
    ):
        table.add_column(column, justify="left" if not column or "," in column else "right")
    for row in rows:
        verdict = "; ".join(row.problems) or "ok"
        errors = f" {row.errors}" if row.errors else ""
        table.add_row(
            *(row.name, f"{row.clients:,}", f"{row.rate:,.0f}", f"{row.healthy_rate:,.0f}"),
            *(f"{row.ratio:.0%}", " ".join(f"{ratio:.0%}" for ratio in row.ratios)),
            *(f"{row.p50_ms:.1f}", f"{row.healthy_p50_ms:.1f}", f"{row.p99_ms:.1f}"),
            *(str(row.elections), f"{row.tick_late_ms_p999:.1f}"),
            f"{row.healthy_tick_late_ms_p999:.1f}",
            *(f"{row.raft_mb:.0f}", f"{row.wal_mb:.0f}", verdict + errors),
        )
    Console(width=None if sys.stdout.isatty() else 200).print(table)


def main() -> None:
    """Run the selected cases and report the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=4.0, help="of each stretch")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of stretches")
    parser.add_argument("--base-port", type=int, default=24_100)
    parser.add_argument("--only", default="", help="cases, for example leader-1000,all-100-1000")
    parser.add_argument(
        "--json", type=Path, help="also write the figures there; - = standard output"
    )
    arguments = parser.parse_args()
    wanted = {each for each in arguments.only.split(",") if each}
    unknown = wanted - {case.name for case in CASES}
    if unknown:
        parser.error(f"no such case: {', '.join(sorted(unknown))}")
    rows: list[Row] = []
    load = os.getloadavg()[0]
    said = sys.stderr if arguments.json == Path("-") else sys.stdout
    python = platform.python_version()
    print(f"{os.cpu_count()} cores, load {load:.1f} before, Python {python}", file=said, flush=True)
    for case in CASES:
        if not wanted or case.name in wanted:
            print(f"{case.name} ...", file=said, flush=True)
            row = measure(
                case,
                base_port=arguments.base_port,
                seconds=arguments.seconds,
                rounds=arguments.rounds,
            )
            rows.append(row)
    text = json.dumps([asdict(row) | {"ratio": round(row.ratio, 3)} for row in rows], indent=2)
    if arguments.json == Path("-"):
        print(text)
    else:
        print_table(rows)
        if arguments.json is not None:
            arguments.json.write_text(text)
    sys.exit(1 if any(row.problems for row in rows) else 0)
