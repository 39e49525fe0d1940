"""The sweep: what slow disks cost, on both systems alike.

`SlowDisk` holds a thread before each sync, as a slow disk would: etcd's log and its bbolt file, and zetcd's log.

First, one client puts on untouched clusters, and on slowed ones with no delay.
That shows what the instrument itself costs (`instrument_costs`).

Then come the points of the plot. For each, a fresh cluster starts healthy, and the disks concerned become slow.
Two loads run: closed loops for the throughput, and an open loop, at a rate that both systems can keep when healthy,
for the latency.
"""

from __future__ import annotations

import urllib.request
from contextlib import suppress
from dataclasses import dataclass, replace

import msgspec

from bench.accounting import Account
from bench.drivers import DriverFailed, run_go
from bench.results import Session, Spec, SweepPoint
from bench.session import ETCD, NATIVE, Options, noting_failures, run_rounds, start_cluster
from bench.summary import instrument_costs
from bench.systems import Cluster
from bench.systems.cluster import MEMBERS
from bench.systems.slow_disk import require_slow_disks
from bench.systems.zetcd import ZetcdCluster
from bench.trust import doubts_of
from bench.workloads import BY_NAME, SEED, Workload, delayed_name

DELAYS_MS = (0, 10, 100, 1000)
#: Whose disks may be slow, and those of the published sweep.
WHO = ("leader", "follower", "all")
PUBLISHED_WHO = ("leader", "all")

#: A rate that the instrument changes by more than this share is reported as distorted.
_DISTORTION_MAX = 0.15
#: A load is at least so many delays long: less would show only the first of them.
_DELAYS_PER_LOAD = 4
_LEASES = 20
_LEASE_SECONDS = 5
_OBSERVE_MS = 100
#: As etcd counts them in its leader.
_LATE_HEARTBEATS = "etcd_server_heartbeat_send_failures_total"


@dataclass(frozen=True)
class SweepPlan:
    """Which points, and how long each."""

    delays_ms: tuple[int, ...] = DELAYS_MS
    who: tuple[str, ...] = PUBLISHED_WHO
    clients: int = 100
    #: Of the open loop.
    rate: float = 100.0

    def __post_init__(self) -> None:
        """Refuse what cannot be measured."""
        for who in self.who:
            if who not in WHO:
                raise ValueError(f"--who has {who!r}; choose from {', '.join(WHO)}")
        if min(self.delays_ms) < 0:
            raise ValueError(f"--delays has {min(self.delays_ms)}; the least is 0")

    def load_seconds(self, options: Options, delay_ms: int) -> float:
        """Return how long each of the two loads runs."""
        return max(options.seconds, _DELAYS_PER_LOAD * delay_ms / 1000)


def sweep_workloads() -> list[Workload]:
    """Return the same workload on an untouched cluster, and on a slowed one with no delay."""
    untouched = replace(BY_NAME["put-1"], group="put-1", is_native=False)
    name = delayed_name(untouched.name, 0)
    return [untouched, replace(untouched, name=name, group=name, sync_delay_ms=0)]


def run_sweep(session: Session, plan: SweepPlan, options: Options) -> None:
    """Check the instrument, and measure the points of the plot.

    Raises:
        Refused: disks cannot be slowed down on this machine.
    """
    require_slow_disks()
    run_rounds(session, sweep_workloads(), options)
    for note in distortions(session):
        session.notes.append(note)
        options.say(note)
    _run_points(session, plan, options)


def distortions(session: Session) -> list[str]:
    """Return a note for each rate that the instrument changed although it added no delay."""
    return [
        f"the slow disks may be distorted: with no delay, {workload} on {system} "
        f"had {cost.median:.2f} times the rate of an untouched cluster"
        for (workload, system), cost in instrument_costs(session).items()
        if abs(cost.median - 1) > _DISTORTION_MAX
    ]


def _run_points(session: Session, plan: SweepPlan, options: Options) -> None:
    """Measure every point on every system, the systems one after the other at each point."""
    systems = [name for name in options.systems if name != NATIVE]
    for who in plan.who:
        for number, delay_ms in enumerate(plan.delays_ms):
            if delay_ms == 0 and who != plan.who[0]:
                # Without a delay it does not matter whose disk it is.
                healthy = [p for p in session.sweep if (p.who, p.delay_ms) == (plan.who[0], 0)]
                session.sweep += [msgspec.structs.replace(each, who=who) for each in healthy]
                continue
            for system in systems if number % 2 == 0 else systems[::-1]:
                if options.is_late():
                    session.notes.append(f"time was up before {who} {delay_ms} ms on {system}")
                    return
                point = SweepPoint(system, who, delay_ms, failure="the cluster did not start")
                with noting_failures(session, options, f"{system}, {who}, {delay_ms} ms"):
                    point = _measure(point, plan, options)
                session.sweep.append(point)
                options.say(_told(point))


def _measure(point: SweepPoint, plan: SweepPlan, options: Options) -> SweepPoint:
    with start_cluster(point.system, options).with_slow_disks() as cluster:
        # Clients use all members, so each system is slow at the same place among their endpoints.
        cluster.let_lead(1 if point.who == "follower" else 0)
        cluster.delay_syncs(point.delay_ms, range(MEMBERS if point.who == "all" else 1))
        syncs_before = _syncs(cluster)
        before = late_heartbeats(cluster)
        account = Account(member.pid for member in cluster.members)
        try:
            account.start()
            seconds = plan.load_seconds(options, point.delay_ms)
            throughput = run_go(load_spec(cluster, options, seconds, plan.clients))
            usage = account.stop()
            latency = run_go(load_spec(cluster, options, seconds, plan.clients, plan.rate))
        except DriverFailed as error:
            return without_figures(point, str(error))
        if _syncs(cluster) == syncs_before:
            return without_figures(point, "the slow member made no fdatasync")
        after = late_heartbeats(cluster)
        doubts = doubts_of(throughput, usage, one_thread=False)
        return SweepPoint(
            point.system,
            point.who,
            point.delay_ms,
            throughput,
            latency,
            tick_lateness(cluster),
            None if before is None or after is None else after - before,
            "",
            tuple(doubt for doubt in doubts if doubt != "requests failed"),
        )


def without_figures(point: SweepPoint, failure: str) -> SweepPoint:
    """Return the point without figures, saying why."""
    return SweepPoint(point.system, point.who, point.delay_ms, failure=failure)


def _syncs(cluster: Cluster) -> int:
    """Return how often the first member, which is slow at every point, has called fdatasync."""
    disk = cluster.members[0].disk
    assert disk is not None
    return disk.calls()


def load_spec(
    cluster: Cluster, options: Options, seconds: float, clients: int, rate: float = 0.0
) -> Spec:
    """Return a load of puts that also watches over terms, leaders and leases."""
    return {
        "kind": "put",
        "endpoints": cluster.endpoints,
        "clients": clients if not rate else 10 * clients,
        "connections": min(clients, 100),
        "rate": rate,
        "seconds": seconds,
        "warmup_seconds": options.warmup_seconds,
        "timeout_seconds": 10.0,
        "seed": SEED,
        "key_bytes": 16,
        "value_bytes": 256,
        "keys": 10_000,
        "observe_milliseconds": _OBSERVE_MS,
        "kept_leases": _LEASES,
        "lease_seconds": _LEASE_SECONDS,
    }


def tick_lateness(cluster: Cluster) -> float | None:
    """Return how late zetcd's ticks were, from which heartbeats leave: p99.9 of the worst member, in ms."""
    if not isinstance(cluster, ZetcdCluster):
        return None
    texts = [status.fact("raft", "tick_late_ms_p999") for status in cluster.statuses()]
    return max((float(text) for text in texts if text), default=None)


def late_heartbeats(cluster: Cluster) -> int | None:
    """Return how many heartbeats etcd's members count as not sent in time."""
    if cluster.system != ETCD:
        return None
    return sum(metric(endpoint, _LATE_HEARTBEATS) for endpoint in cluster.endpoints)


def metric(endpoint: str, name: str) -> int:
    """Return a counter of a member; 0 if it does not say."""
    with (
        suppress(OSError),
        urllib.request.urlopen(f"http://{endpoint}/metrics", timeout=5) as answer,
    ):
        for line in answer.read().decode().splitlines():
            if line.startswith(f"{name} "):
                return int(float(line.split()[1]))
    return 0


def _told(point: SweepPoint) -> str:
    name = f"  {point.who:<9}{point.delay_ms:>5} ms {point.system:<7}"
    if point.failure:
        return f"{name} {point.failure}"
    return (
        f"{name} {point.throughput.rate:>8,.0f} puts/s, {point.elections} elections, "
        f"{point.failed} failed, {point.leases_lost} leases lost"
    )


__all__ = ["DELAYS_MS", "PUBLISHED_WHO", "WHO", "SweepPlan", "run_sweep"]
