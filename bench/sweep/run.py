"""Runs the sweep cases against one cluster per system and cluster size."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace

import msgspec

from bench.accounting import IdleMeter
from bench.drivers import run_go
from bench.guard import Refused
from bench.memory import memory_of
from bench.results import Session, SweepPoint, SweepSetup
from bench.session import ETCD, ZETCD, Options, noting_failures, run_rounds
from bench.summary import instrument_costs
from bench.sweep.calls import DEADLINE_SECONDS, first_put_after, load, sums_of, timeline_of
from bench.sweep.cases import HEALTHY, KILL, SATURATED, SATURATION_FACTOR, Case
from bench.sweep.rig import Rig, Setup, started
from bench.systems.device import device_missing
from bench.systems.slow_disk import require_slow_disks
from bench.workloads import BY_NAME, SEED, delayed_name

#: Results are flagged as distorted if the sync delay mechanism, with a delay of zero, changes throughput by more than
#: this fraction.
_DISTORTION_MAX = 0.15
#: How long the load runs before and after an outage, capped at the length of the outage.
_MARGIN_SECONDS = 5.0
#: Minimum duration of a closed-loop run, as a multiple of the disk delay.
_DELAYS_PER_LOAD = 10
#: How long an idle case waits for the leases and the background work of the previous load to end.
_QUIET_SECONDS = 15.0
_LIGHT_IDLE_MIN = 1 / 3
#: How often a light sweep repeats a kill, because election timeouts are random.
_KILLS = 5


@dataclass(frozen=True)
class SweepPlan:
    """The cases and load settings for a sweep."""

    cases: Mapping[str, Sequence[Case]]
    setup: Setup
    #: Open-loop requests per second.
    rate: float
    #: Number of closed-loop clients used to measure throughput.
    clients: int
    #: Whether the load must leave a third of the CPU idle, as it must for published results.
    is_light: bool = False


def run_sweep(session: Session, plan: SweepPlan, options: Options) -> None:
    """Measure every case.

    Raises:
        Refused: disks cannot be slowed down on this machine.
    """
    if missing := device_missing():
        if plan.is_light:
            raise Refused(f"this sweep stalls a block device, but {missing}")
        plan = _with_delayed_syncs(session, plan, options, missing)
    session.sweep_setup = SweepSetup(
        plan.setup.file_system, plan.setup.keys, plan.rate, plan.clients, plan.is_light
    )
    for system, cases in plan.cases.items():
        if system in session.absent:
            continue
        for members in dict.fromkeys(each.members for each in cases):
            sized = replace(plan, setup=replace(plan.setup, members=members))
            with noting_failures(session, options, system):
                _run_system(session, system, sized, options)
    if plan.is_light:
        session.failures += overloads(session.sweep)


def overloads(points: Sequence[SweepPoint]) -> list[str]:
    """Describe each point whose latency would show the queue for the CPU rather than the disks."""
    return [
        f"{point.case}, {point.system}: {point.idle_share:.0%} of the CPU was idle, but this sweep needs a third"
        for point in points
        if not point.case.is_outage
        and point.case.variant != SATURATED
        and point.idle_share < _LIGHT_IDLE_MIN
    ]


def _with_delayed_syncs(session: Session, plan: SweepPlan, options: Options, why: str) -> SweepPlan:
    """Restrict the plan to cases that work without a device, and measure the sync delay mechanism's overhead."""
    require_slow_disks()
    session.notes.append(f"{why}, so only syncs are delayed; other faults are left out")
    options.say(session.notes[-1])
    untouched = replace(BY_NAME["put-1"], group="put-1", is_native=False)
    name = delayed_name(untouched.name, 0)
    workloads = [untouched, replace(untouched, name=name, group=name, sync_delay_ms=0)]
    systems = tuple(each for each in options.systems if each in (ETCD, ZETCD))
    run_rounds(session, workloads, replace(options, seconds=2.0, systems=systems))
    session.notes += distortions(session)
    cases = {
        system: [each for each in own if each.is_delay and not each.variant]
        for system, own in plan.cases.items()
    }
    return replace(plan, cases=cases, setup=replace(plan.setup, file_system=""))


def distortions(session: Session) -> list[str]:
    """Return a note for each throughput result that the delay mechanism distorted even with a delay of zero."""
    return [
        f"the slow disks may be distorted: with no delay, {workload} on {system} "
        f"had {cost.median:.2f} times the rate of an untouched cluster"
        for (workload, system), cost in instrument_costs(session).items()
        if abs(cost.median - 1) > _DISTORTION_MAX
    ]


def _run_system(session: Session, system: str, plan: SweepPlan, options: Options) -> None:
    cases = [each for each in plan.cases[system] if each.members == plan.setup.members]
    if plan.is_light:
        cases = [each for each in cases for _ in range(_KILLS if each.fault == KILL else 1)]
    if _is_late(session, options, system):
        return
    with started(system, plan.setup, options, max(each.seconds for each in cases)) as rig:
        # Warm up so that startup costs do not affect the first case.
        rig.settle(0)
        with load(rig.cluster.endpoints, plan.setup.keys, plan.rate, len(cases)):
            time.sleep(min(options.seconds, cases[0].seconds))
        for number, case in enumerate(cases):
            if _is_late(session, options, f"{case} on {system}"):
                return
            point = _run_case(rig, case, number, plan, options)
            if plan.is_light and (busy := overloads([point])):
                session.notes.append(f"measured a second time: {busy[0]}")
                point = _run_case(rig, case, number, plan, options)
            session.sweep.append(point)
            options.say(_told(point, time.monotonic() - options.begun))


def _run_case(rig: Rig, case: Case, number: int, plan: SweepPlan, options: Options) -> SweepPoint:
    # The fault always affects member 0, so choose the leader accordingly.
    leader = 1 if case.who == "follower" else 0
    rig.settle(leader)
    if case.variant == "idle":
        return _measure_idle(rig, case)
    point = _measure(rig, case, number, plan, options)
    if plan.is_light:
        # The remaining measurements would leave background work for the next case.
        return point
    if not case.is_outage:
        rig.settle(leader)
        rate = _throughput(rig, case, plan, min(case.seconds, options.seconds) / 3)
        point = msgspec.structs.replace(point, puts_per_second=rate)
    if case.fault == HEALTHY or case.variant == "restart":
        rig.settle(leader)
        with rig.fault(case._replace(variant="")):
            point = msgspec.structs.replace(point, restart_seconds=rig.restart())
    return point


def _is_late(session: Session, options: Options, what: str) -> bool:
    if is_late := options.is_late():
        session.notes.append(f"time was up before {what}")
    return is_late


def _measure(rig: Rig, case: Case, number: int, plan: SweepPlan, options: Options) -> SweepPoint:
    cluster, old_files = rig.cluster, rig.files()
    margin = min(_MARGIN_SECONDS, case.seconds) if case.is_outage else options.warmup_seconds
    rate = plan.rate * (SATURATION_FACTOR if case.variant == SATURATED else 1)
    # A slow disk remains slow until the last request has finished. An outage ends while the load is still running, so
    # that the recovery is measured too.
    with ExitStack() as fault, load(cluster.endpoints, plan.setup.keys, rate, number) as seen:
        time.sleep(margin)
        struck = time.time()
        fault.enter_context(rig.fault(case))
        began, before, idle = time.time(), rig.usage(), IdleMeter()
        time.sleep(case.seconds)
        after, idle_share = rig.usage(), idle.share()
        if case.is_outage:
            fault.close()
            memory = memory_of(cluster.members[0].pid)
            time.sleep(margin)
    if not case.is_outage:
        memory = memory_of(cluster.members[0].pid)
    new_files = Counter(each.suffix for each in rig.files() - old_files)
    return SweepPoint(
        cluster.system,
        case,
        sums_of(seen.calls, began, case.seconds),
        observed=seen.report.figures,
        exits=sum(member.has_ended() for member in cluster.members),
        memory=memory,
        requests_per_second=(after.requests - before.requests) / case.seconds,
        written_bytes_per_second=(after.written_bytes - before.written_bytes) / case.seconds,
        new_segments=new_files[".wal"],
        new_checkpoints=new_files[".snap"] + new_files[".checkpoint"],
        timeline=timeline_of(seen.calls, began) if case.is_outage else (),
        idle_share=idle_share,
        pause_seconds=first_put_after(seen.calls, began) - struck if case.fault == KILL else None,
    )


def _measure_idle(rig: Rig, case: Case) -> SweepPoint:
    """Count what a member without clients writes, including what it leaves in the page cache."""
    with rig.fault(case):
        time.sleep(_QUIET_SECONDS)
        rig.write_back()
        before = rig.usage()
        time.sleep(case.seconds)
        rig.write_back()
        after = rig.usage()
    return SweepPoint(
        rig.cluster.system,
        case,
        sums_of((), 0, case.seconds),
        memory=memory_of(rig.cluster.members[0].pid),
        requests_per_second=(after.requests - before.requests) / case.seconds,
        written_bytes_per_second=(after.written_bytes - before.written_bytes) / case.seconds,
    )


def _throughput(rig: Rig, case: Case, plan: SweepPlan, seconds: float) -> float:
    """Measure the closed-loop throughput of small puts sent to all members."""
    spec = {
        "kind": "put",
        "endpoints": rig.cluster.endpoints,
        "clients": plan.clients,
        "connections": min(plan.clients, 100),
        "seconds": max(seconds, _DELAYS_PER_LOAD * case.amount / 1000 if case.is_delay else 0),
        "warmup_seconds": 0.5,
        "timeout_seconds": DEADLINE_SECONDS,
        "seed": SEED,
        "key_bytes": 16,
        "value_bytes": 256,
        "keys": 10_000,
    }
    with rig.fault(case):
        return run_go(spec).rate


def _told(point: SweepPoint, elapsed: float) -> str:
    return (
        f"{elapsed:5.0f} s  {point.case!s:<24}p99 {point.calls.latency_ms['p99'] or 0:7.1f} ms, "
        f"{point.failed_calls} calls failed, {point.elections} elections, {point.leases_lost} leases lost"
        + ("" if point.idle_share is None else f", {point.idle_share:.0%} idle")
    )
