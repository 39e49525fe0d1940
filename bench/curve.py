"""Measures latency versus offered load, using requests that arrive at random times.

For each setup, system and request type, the request rate is increased until the system is overloaded.
`bench.report.curve` analyzes the results.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from itertools import chain, product
from typing import NamedTuple

from bench.accounting import Account
from bench.drivers import load_keys, run_go
from bench.histogram import Histogram
from bench.results import CurvePoint, Session, Spec
from bench.session import NATIVE, Options, noting_failures, order_of, start_cluster
from bench.systems import Cluster, ClusterFailed
from bench.systems.slow_disk import require_slow_disks
from bench.trust import disturbances_of
from bench.workloads import BY_NAME, SEED

#: Throughput is defined as the highest rate at which the 99th percentile latency is below this limit.
LIMIT_MS = 25.0
#: The request rates, per second, at which the tables compare latencies.
EVERYDAY_RATES = (100, 500, 1500)
#: The `kind` of a data point that is measured on an idle cluster.
IDLE = "idle"
_HIGH_RATES = (3000, 4500, 6500, 9000, 13_000, 18_000, 26_000, 36_000, 50_000, 70_000, 100_000)
RATES = {
    "get": (*EVERYDAY_RATES, *_HIGH_RATES[1:]),
    "kubernetes": (100, 250, 500, 700, 1000, 1500, 2100, *_HIGH_RATES),
    "put": (*EVERYDAY_RATES, *_HIGH_RATES),
}
#: Each data point is measured for long enough to include about this many requests.
_CALLS_MIN = 350
_IDLE_SECONDS = 8.0
#: The maximum number of requests in flight, and the number of connections. Both are divided equally among the members.
_WORKERS, _CONNECTIONS = 900, 6


class Setup(NamedTuple):
    """The size and disk latency of a cluster to benchmark."""

    title: str
    members: int = 3
    #: Delay added to every disk sync on the first `slow_members` members. The first member is the leader.
    delay_ms: int = 0
    slow_members: int = 0


SETUPS = {
    "three": Setup("three members"),
    "1ms": Setup("1 ms on all disks", delay_ms=1, slow_members=3),
    "5ms": Setup("5 ms on all disks", delay_ms=5, slow_members=3),
    "leader": Setup("20 ms on the leader's disk", delay_ms=20, slow_members=1),
    "one": Setup("one member", members=1),
}


def run_curve(session: Session, setups: Sequence[str], options: Options) -> None:
    """Measure each of the named setups once per round.

    Raises:
        Refused: disks cannot be slowed down on this machine.
    """
    if any(SETUPS[each].delay_ms for each in setups):
        require_slow_disks()
    systems = tuple(each for each in options.systems if each != NATIVE)
    for number, name in product(range(options.rounds), setups):
        if options.is_late():
            session.notes.append(f"time was up in round {number + 1}, before {SETUPS[name].title}")
            return
        for system in order_of(systems, number):
            with noting_failures(session, options, f"round {number + 1}, {name}, {system}"):
                # Record all of the points or none, because a truncated curve would appear to end at the system's limit.
                session.curve += _points(CurvePoint(system, name, number), options)


def _points(blank: CurvePoint, options: Options) -> list[CurvePoint]:
    setup = SETUPS[blank.setup]
    # Skip the get workload on slow disks, since it never syncs. The Kubernetes workload covers gets mixed with writes.
    curves: dict[str, list[CurvePoint]] = {k: [] for k in RATES if k != "get" or not setup.delay_ms}
    cluster = start_cluster(blank.system, options, setup.members)
    with cluster.with_slow_disks() if setup.delay_ms else cluster:
        cluster.let_lead(0)
        idle = [_idle(cluster, blank)] if blank.setup == "three" else []
        load_keys(_spec(cluster, "kubernetes", 1, options))
        cluster.delay_syncs(setup.delay_ms, range(setup.slow_members))
        # Measure the low rates of every request type first, so that they are not affected by an earlier overload.
        for is_low, (kind, points) in product((True, False), curves.items()):
            for rate in RATES[kind][len(points) : len(EVERYDAY_RATES) if is_low else None]:
                if not is_low and is_overloaded(points):
                    break
                points.append(measure_point(cluster, blank._replace(kind=kind, rate=rate), options))
                options.say(_told(points[-1], options.rounds))
        cluster.wait_ready()
        if cluster.leader() != 0:
            raise ClusterFailed("the leader changed")
    return [*idle, *chain(*curves.values())]


def is_overloaded(points: Sequence[CurvePoint]) -> bool:
    """Return whether the system is overloaded, so that there is no need to try higher rates.

    A single slow data point may only mean that the machine paused briefly.
    """
    last = points[-1]
    is_slow = all(each.p99_ms >= LIMIT_MS for each in points[-2:])
    return is_slow or last.p50_ms >= LIMIT_MS or last.failed > 0


def _idle(cluster: Cluster, blank: CurvePoint) -> CurvePoint:
    return blank._replace(kind=IDLE, cores=idle_cores(cluster, _IDLE_SECONDS))


def idle_cores(cluster: Cluster, seconds: float) -> float:
    """Return how many cores the members of a newly started cluster use without clients."""
    account = Account(member.pid for member in cluster.members)
    # Let startup work finish so that it is not counted as idle CPU usage.
    time.sleep(2.0)
    account.start()
    time.sleep(seconds)
    usage = account.stop()
    return sum(usage.cpu_seconds.values()) / usage.wall_seconds


def _spec(cluster: Cluster, kind: str, rate: int, options: Options) -> Spec:
    workload = BY_NAME["put-100" if kind == "put" else "kubernetes-20"]
    seconds = max(options.seconds, _CALLS_MIN / rate)
    spec = workload.spec(cluster.endpoints, seconds=seconds, warmup=options.warmup_seconds)
    # Vary the seed, or later data points would create the same keys as earlier ones.
    own = {"kind": kind, "rate": float(rate), "seed": SEED + rate}
    return spec | own | {"clients": _WORKERS, "connections": _CONNECTIONS}


def measure_point(cluster: Cluster, point: CurvePoint, options: Options) -> CurvePoint:
    """Run a data point's workload against a preloaded cluster, and return the point with its results."""
    account = Account(member.pid for member in cluster.members)
    account.start()
    report = run_go(_spec(cluster, point.kind, point.rate, options) | {"is_loaded": True})
    usage = account.stop()
    latencies = Histogram(report.latencies["all"])
    return point._replace(
        p50_ms=latencies.value_at(0.5) / 1000,
        p99_ms=latencies.value_at(0.99) / 1000,
        failed=report.failed,
        cores=sum(usage.cpu_seconds.values()) / usage.wall_seconds,
        is_disturbed=bool(disturbances_of(usage)),
    )


def _told(point: CurvePoint, rounds: int) -> str:
    name = f"  {point.round + 1}/{rounds} {point.setup:<7}{point.system:<6}{point.kind:<11}"
    failed = f", {point.failed} failed" if point.failed else ""
    return (
        f"{name}{point.rate:>7,}/s  median {point.p50_ms:.2f} ms, p99 {point.p99_ms:.1f} ms{failed}"
    )
