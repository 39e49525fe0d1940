"""Runs rounds of workloads on both systems, reversing the order of the systems in each round."""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from itertools import groupby
from pathlib import Path

import msgspec

from bench import builds, tls
from bench.accounting import Account, IdleMeter
from bench.drivers import DriverFailed, load_keys, run_go, run_native
from bench.guard import ROOT, RUNS_DIR, Directory
from bench.machine import machine_facts, versions
from bench.noise import NoiseMeter
from bench.peers.build import BuildFailed, BuildUnavailable, build_program
from bench.repeats import Round, disturbed_rounds, repeat
from bench.results import Measurement, Report, Session, Spec
from bench.systems import Cluster, ClusterFailed, etcd_cluster, zetcd_cluster
from bench.systems.cluster import MEMBERS
from bench.systems.zetcd import ZetcdCluster, batches_between
from bench.trust import disturbances_of, doubts_of, void_of
from bench.workloads import Workload

Say = Callable[[str], None]

ZETCD, NATIVE, ETCD = "zetcd", "zetcd-native", "etcd"


@dataclass
class Options:
    """The settings for a benchmark session."""

    rounds: int = 3
    seconds: float = 4.0
    warmup_seconds: float = 1.0
    base_port: int = 25_000
    #: The directory in which members store their data. It determines which file system is benchmarked.
    runs_dir: Path = RUNS_DIR
    #: No new clusters are started once the session has run for this many minutes. 0 means no limit.
    minutes_max: float = 0.0
    systems: tuple[str, ...] = (ETCD, ZETCD, NATIVE)
    say: Say = print
    begun: float = field(default_factory=time.monotonic)
    #: Maximum number of noisy rounds to rerun.
    repeats: int = 0
    meter: NoiseMeter = field(default_factory=NoiseMeter)
    #: Whether clients and peers use mutual TLS, and native clients use CURVE.
    is_tls: bool = True
    #: The directory of each other build of zetcd, keyed by system name.
    builds: Mapping[str, Path] = field(default_factory=dict)

    def is_late(self) -> bool:
        """Return whether the session has exceeded its time limit."""
        return bool(self.minutes_max) and time.monotonic() - self.begun > 60 * self.minutes_max


def new_session(options: Options) -> Session:
    """Build the Go programs, and return an empty session that records the machine and software versions."""
    command = shlex.join(["python", "-m", "bench", *sys.argv[1:]])
    session = Session(datetime.now(UTC).isoformat(timespec="seconds"), command)
    session.is_tls = options.is_tls
    for program, needed_by in (("loadgen", (ETCD, ZETCD)), ("etcd", (ETCD,))):
        if set(needed_by) <= set(session.absent):
            continue
        try:
            build_program(program)
        except (BuildUnavailable, BuildFailed) as error:
            reason = f"{program} cannot be built: {str(error).strip().splitlines()[-1]}"
            options.say(reason)
            session.absent |= dict.fromkeys(needed_by, reason)
    options.systems = tuple(each for each in options.systems if each not in session.absent)
    session.machine, session.versions = machine_facts(options.runs_dir), versions()
    if ETCD in session.absent:
        session.versions["etcd"] = "(not measured)"
    return session


def start_cluster(system: str, options: Options, members: int = MEMBERS) -> Cluster:
    """Return a new cluster, which starts when it is entered as a context manager."""
    directory = Directory(ETCD if system == ETCD else ZETCD, options.runs_dir)
    port, is_tls = options.base_port, options.is_tls
    if system == ETCD:
        return etcd_cluster(build_program("etcd"), directory, port, members=members, is_tls=is_tls)
    cluster = zetcd_cluster(directory, port, members, is_tls=is_tls)
    if system not in options.builds:
        return cluster
    # Another build is queried only through the etcd API, because its supervisor's messages may differ.
    prefix = builds.prefix(options.builds[system])
    plans = [replace(each.plan, command=(*prefix, *each.plan.command)) for each in cluster.members]
    return Cluster(system, plans, directory)


@contextmanager
def noting_failures(session: Session, options: Options, what: str) -> Iterator[None]:
    """Suppress cluster and client failures, and record them in the session."""
    try:
        yield
    except (ClusterFailed, DriverFailed) as error:
        session.failures.append(f"{what}: {error}")
        options.say(f"  {what}: FAILED: {error}")


def run_rounds(session: Session, workloads: list[Workload], options: Options) -> None:
    """Measure the workloads for the configured number of rounds. Each round gives a complete set of results."""
    groups = [list(group) for _, group in groupby(sorted_by_group(workloads), lambda w: w.group)]
    for number in range(options.rounds):
        for group in groups:
            for system in order_of(options.systems, number):
                if options.is_late():
                    session.notes.append(
                        f"time was up in round {number + 1}, before {group[0].group}"
                    )
                    drop_unpaired(session, options)
                    return
                what = f"round {number + 1}, {group[0].group}, {system}"
                with noting_failures(session, options, what):
                    _run_group(session, group, system, number, options)
    for again in disturbed_rounds(session, groups)[: options.repeats]:
        if options.is_late():
            return
        options.say(f"  {again} was disturbed: once more")
        repeat(session, again, partial(_measure_again, options=options))


def _measure_again(session: Session, disturbed: Round, *, options: Options) -> None:
    """Rerun a round on each system in sequence."""
    for system in order_of(options.systems, disturbed.number):
        with noting_failures(session, options, f"{disturbed}, {system}, again"):
            _run_group(session, disturbed.group, system, disturbed.number, options)


def sorted_by_group(workloads: list[Workload]) -> list[Workload]:
    """Sort the workloads by group, keeping the groups in order of first appearance."""
    groups = list(dict.fromkeys(workload.group for workload in workloads))
    return sorted(workloads, key=lambda workload: groups.index(workload.group))


def order_of(systems: tuple[str, ...], number: int) -> list[str]:
    """Return the clusters to start in a round, in order. Both zetcd protocols use the same cluster."""
    clusters = list(dict.fromkeys(ZETCD if each == NATIVE else each for each in systems))
    return clusters[::-1] if number % 2 else clusters


def drop_unpaired(session: Session, options: Options) -> None:
    """Discard measurements that have no counterpart from the other system in the same round."""
    wanted = set(options.systems) - {NATIVE}
    seen: dict[tuple[str, int], set[str]] = {}
    for each in session.measurements:
        seen.setdefault((each.workload, each.round), set()).add(each.system)
    session.measurements = [
        each for each in session.measurements if wanted <= seen[each.workload, each.round]
    ]


def _run_group(
    session: Session, group: Sequence[Workload], system: str, number: int, options: Options
) -> None:
    cluster = start_cluster(system, options)
    with cluster if group[0].sync_delay_ms is None else cluster.with_slow_disks():
        # Strip the local repository path, because reports are published.
        command = shlex.join(cluster.members[0].plan.command).replace(f"{ROOT}/", "")
        session.commands.setdefault(f"{system} member 0", command)
        loaded: set[tuple[int, int]] = set()
        for workload in group:
            if system in options.systems:
                _load_keys(cluster, workload, loaded)
            cluster.delay_syncs(workload.sync_delay_ms or 0)
            if system in options.systems:
                measured = measure(cluster, workload, system, number, options)
                session.measurements.append(measured)
                options.say(_told(measured))
            # Read workloads depend on the Go client to preload their keys.
            can_read = system in options.systems or not _preload(workload)
            if system == ZETCD and NATIVE in options.systems and workload.is_native and can_read:
                measured = measure(cluster, workload, NATIVE, number, options)
                session.measurements.append(measured)
                options.say(_told(measured))


def _preload(workload: Workload) -> int:
    return int(workload.settings.get("preload", 0))


def _load_keys(cluster: Cluster, workload: Workload, loaded: set[tuple[int, int]]) -> None:
    """Preload the keys that a workload reads, once per cluster. This step is not measured."""
    spec = workload.spec(cluster.endpoints, seconds=0.0, warmup=0.0)
    what = (_preload(workload), int(spec["value_bytes"]))
    if what[0] and what not in loaded:
        load_keys(spec)
        loaded.add(what)


def measure(
    cluster: Cluster, workload: Workload, system: str, number: int, options: Options
) -> Measurement:
    """Run one workload once."""
    is_native = system == NATIVE
    spec = workload.spec(
        cluster.native if is_native else cluster.endpoints,
        seconds=options.seconds,
        warmup=options.warmup_seconds,
    )
    if not is_native:
        spec["is_loaded"] = True
    elif tls.is_secure(cluster.endpoints[0]):
        spec["key_file"] = tls.native_keys().key_file
    leader = cluster.leader()
    account = Account(member.pid for member in cluster.members)
    before = cluster.counts() if isinstance(cluster, ZetcdCluster) else {}
    with options.meter.watching():
        account.start()
        idle = IdleMeter()
        report = run_driver(spec, workload, is_native=is_native)
        idle_share, usage = idle.share(), account.stop()
    usage = msgspec.structs.replace(usage, noise=options.meter.noise, idle_share=idle_share)
    if isinstance(cluster, ZetcdCluster):
        usage = msgspec.structs.replace(usage, batches=batches_between(before, cluster.counts()))
    delay = workload.sync_delay_ms or 0
    void = void_of(report, leader_before=leader, leader_after=cluster.leader(), sync_delay_ms=delay)
    doubts = doubts_of(report, usage, one_thread=is_native, rate=workload.rate)
    disturbances = tuple(disturbances_of(usage))
    return Measurement(
        workload.name, system, number, report, usage, tuple(doubts), void, disturbances
    )


def run_driver(spec: Spec, workload: Workload, *, is_native: bool) -> Report:
    """Run the load generator for the selected protocol."""
    return (run_native if is_native else run_go)(spec, workload.seconds_max)


def _told(measured: Measurement) -> str:
    """Format the progress line for a measurement."""
    disturbed = ["(busy machine)"] if measured.disturbances else []
    # The report lists the disturbances, which would not fit on this line.
    others = (each for each in measured.doubts if each not in measured.disturbances)
    doubts = "; ".join((*disturbed, *filter(None, [measured.void]), *others))
    rate = f"{measured.report.rate:>10,.0f}/s"
    return f"  {measured.round + 1} {measured.workload:<22}{measured.system:<14}{rate}  {doubts}"
