"""The parts of the production benchmark. Each measures one round on new clusters."""

from __future__ import annotations

import math
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from statistics import median
from typing import Final, NamedTuple

from bench import builds, tls
from bench.curve import EVERYDAY_RATES, idle_cores, measure_point
from bench.drivers import load_keys, run_go
from bench.histogram import Histogram
from bench.memory import memory_of
from bench.peers.build import build_program
from bench.results import CurvePoint, Report, Spec
from bench.session import ETCD, Options, start_cluster
from bench.sweep.calls import DEADLINE_SECONDS
from bench.sweep.rig import mount
from bench.systems import Cluster
from bench.systems.cluster import MEMBERS
from bench.systems.device import FILE_SYSTEMS, Device
from bench.systems.etcd import PORTS_PER_MEMBER
from bench.systems.member import Member, MemberPlan
from bench.workloads import BY_NAME

SUDDEN_RATE: Final = 90
SUDDEN_DELAY_SECONDS: Final = 1
LIST_VALUE_BYTES: Final = 2_000
_SMALL_STORE_KEYS: Final = 1_000
_SAMPLE_SECONDS: Final = 0.05
#: How long the clusters serve puts on fast disks before the disks become slow. On busy cores, a new member can take
#: over 5 s to create its reserve, and the failures of a member without one would outweigh all others.
_FAST_SECONDS: Final = 20.0
_LISTS: Final = {
    "list": "all values",
    "list-stream": "as a stream",
    "list-keys": "only the keys",
    "catch-up": "as the events of a watch that catches up",
}
_PAGE_KEYS: Final = 500
_COMMANDS: Final = {"put": ("put", "key", "value"), "get": ("get", "key")}
_COMMAND_RUNS: Final = 9


class Plan(NamedTuple):
    """The sizes of a run."""

    options: Options
    list_values: int
    slow_seconds: float
    slow_value_bytes: int


class Row(NamedTuple):
    """One figure that a part measures for each system."""

    label: str
    #: Counts are added up over the rounds, because a median would hide a failure in one of them.
    is_count: bool = False
    #: Whether it counts failed calls, and is therefore shown out of the part's `SENT`.
    is_of_sent: bool = False


Figures = dict[Row, float]

BUSY_PUT: Final = Row(f"median put at {EVERYDAY_RATES[0]} per second while every core is busy, ms")
PUTS: Final = {rate: Row(f"median put at {rate:,} per second, ms") for rate in EVERYDAY_RATES}
MEMORY: Final = Row(f"memory with about {_SMALL_STORE_KEYS:,} small values, MB")
COMMAND_ROWS: Final = {name: Row(f"`{name}` with etcdctl or zetcdctl, ms") for name in _COMMANDS}
SENT: Final = Row("puts sent", is_count=True)
FAILED: Final = Row(
    f"puts that failed or took over {DEADLINE_SECONDS:g} s", is_count=True, is_of_sent=True
)
FAILED_UNDER_LOAD: Final = Row("failed puts under that load", is_count=True, is_of_sent=True)


@contextmanager
def _running(cluster: Cluster) -> Iterator[Cluster]:
    """Start a cluster, and kill it at the end, because its data is discarded."""
    with cluster, ExitStack() as stack:
        for member in cluster.members:
            stack.callback(member.stop, 0)
        yield cluster


@contextmanager
def _busy_cores(cluster: Cluster) -> Iterator[None]:
    """Run one endless loop for each core."""
    plan = MemberPlan("busy", ("sh", "-c", "while :; do :; done"), "")
    with ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            loop = Member(plan, cluster.directory)
            stack.callback(loop.stop, 0)
            loop.start()
        yield


def _spec(cluster: Cluster, options: Options, **settings: object) -> Spec:
    """Return the spec of puts by 1,000 clients, changed by ``settings``."""
    times = {"seconds": options.seconds, "warmup": options.warmup_seconds}
    return BY_NAME["put-1000"].spec(cluster.endpoints, **times) | settings


def milliseconds(report: Report, share: float) -> float:
    """Return a latency percentile, for which a failed call counts as infinitely slow."""
    rank = share * (report.measured + report.failed)
    if not 0 < rank <= report.measured:
        return math.inf
    return Histogram(report.latencies["all"]).value_at(rank / report.measured) / 1000


def _median_put(cluster: Cluster, rate: int, options: Options) -> float:
    point = measure_point(cluster, CurvePoint(cluster.system, "", 0, "put", rate), options)
    return math.inf if point.failed else point.p50_ms


def _term(cluster: Cluster) -> int:
    cluster.wait_ready()
    return max(each.term for each in cluster.view())


def _saturate(cluster: Cluster, options: Options) -> Figures:
    report = run_go(_spec(cluster, options))
    return {
        Row("puts per second by 1,000 clients"): report.rate,
        SENT: report.sent,
        FAILED_UNDER_LOAD: report.failed,
    }


def _one(cluster: Cluster, plan: Plan) -> Figures:
    load_keys(_spec(cluster, plan.options, preload=_SMALL_STORE_KEYS))
    with _busy_cores(cluster):
        put = _median_put(cluster, EVERYDAY_RATES[0], plan.options)
    memory = sum(memory_of(cluster.members[0].pid)) / 1e6
    commands = {
        COMMAND_ROWS[name]: _command(cluster, plan.options, words)
        for name, words in _COMMANDS.items()
    }
    return {BUSY_PUT: put, MEMORY: memory} | commands | _saturate(cluster, plan.options)


def _command(cluster: Cluster, options: Options, words: Sequence[str]) -> float:
    """Return the median milliseconds that the system's own command-line client takes, including its start."""
    program = [sys.executable, "-c", "from zetcd.commands.zetcdctl.main import main; main()"]
    if cluster.system == ETCD:
        program = [str(build_program("etcdctl"))]
    elif cluster.system in options.builds:
        program = [*builds.prefix(options.builds[cluster.system]), *program]
    url = tls.url_of(cluster.endpoints[0])
    flags = [f"--endpoints={url}", *tls.client_flags(url, "cacert", "cert", "key")]
    seconds = []
    for _ in range(_COMMAND_RUNS):
        began = time.monotonic()
        # With a timeout, `run` would poll for the exit, which distorts the time. The clients have their own.
        if subprocess.run([*program, *flags, *words], capture_output=True, check=False).returncode:
            return math.inf
        seconds.append(time.monotonic() - began)
    return 1000 * median(seconds)


def _three(cluster: Cluster, plan: Plan) -> Figures:
    longer = replace(plan.options, seconds=2 * plan.options.seconds)
    cores = idle_cores(cluster, longer.seconds)
    figures = {Row("CPU of an idle member, % of a core"): 100 * cores / MEMBERS}
    for rate, row in PUTS.items():
        figures[row] = _median_put(cluster, rate, plan.options)
    term = _term(cluster)
    figures |= _saturate(cluster, longer)
    return figures | {Row("elections under that load", is_count=True): _term(cluster) - term}


def _load_for_lists(cluster: Cluster, plan: Plan) -> Spec:
    store = {"preload": plan.list_values, "value_bytes": LIST_VALUE_BYTES, "is_binary": True}
    spec = _spec(cluster, plan.options, clients=2, **store)
    load_keys(spec)
    return spec | {"is_loaded": True}


def _median_list(spec: Spec) -> float:
    report = run_go(spec)
    return math.inf if report.failed else milliseconds(report, 0.5)


def _pages(cluster: Cluster, plan: Plan) -> Figures:
    spec = _load_for_lists(cluster, plan) | {"kind": "list-pages", "limit": _PAGE_KEYS}
    return {Row(f"in pages of {_PAGE_KEYS} from three members in turn, ms"): _median_list(spec)}


def _whole_lists(cluster: Cluster, plan: Plan) -> Figures:
    spec = _load_for_lists(cluster, plan)
    # Sampling the memory takes CPU time, so it has a pass of its own, which also serves as a warm-up.
    peak = _peak_heap_bytes(cluster, spec | {"kind": "list", "seconds": 0.5})
    figures = {
        Row(f"{name}, ms"): _median_list(spec | {"kind": kind}) for kind, name in _LISTS.items()
    }
    return figures | {Row("peak memory without the store, MB"): peak / 1e6}


def _peak_heap_bytes(cluster: Cluster, spec: Spec) -> int:
    peak = 0
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(run_go, spec)
        while wait([load], _SAMPLE_SECONDS).not_done:
            peak = max(peak, memory_of(cluster.members[0].pid).anonymous_bytes)
    load.result()
    return peak


def _in_turn(
    members: int, measure: Callable[[Cluster, Plan], Figures], systems: Sequence[str], plan: Plan
) -> dict[str, Figures]:
    found = {}
    for system in systems:
        with _running(start_cluster(system, plan.options, members)) as cluster:
            found[system] = measure(cluster, plan)
    return found


def _lists(systems: Sequence[str], plan: Plan) -> dict[str, Figures]:
    paged = _in_turn(MEMBERS, _pages, systems, plan)
    whole = _in_turn(1, _whole_lists, systems, plan)
    return {system: paged[system] | whole[system] for system in systems}


def _sudden(systems: Sequence[str], plan: Plan) -> dict[str, Figures]:
    """Slow down disks that have never been slow. The systems mostly wait for them, so they run side by side."""
    with ExitStack() as stack:
        clusters, devices = _on_devices(systems, plan, stack)
        _put_to_all(clusters, plan, min(_FAST_SECONDS, plan.slow_seconds))
        for device in devices:
            stack.callback(device.heal)
            device.slow(SUDDEN_DELAY_SECONDS)
        reports = _put_to_all(clusters, plan, plan.slow_seconds)
    return {
        system: {
            SENT: report.sent,
            FAILED: report.failed,
            Row("median put, ms"): milliseconds(report, 0.5),
            Row("99th percentile, ms"): milliseconds(report, 0.99),
        }
        for system, report in zip(systems, reports, strict=True)
    }


def _on_devices(
    systems: Sequence[str], plan: Plan, stack: ExitStack
) -> tuple[list[Cluster], list[Device]]:
    clusters, devices = [], []
    for number, system in enumerate(systems):
        port = plan.options.base_port + number * MEMBERS * PORTS_PER_MEMBER
        cluster = start_cluster(system, replace(plan.options, base_port=port))
        stack.callback(cluster.directory.remove)
        devices += [mount(m, FILE_SYSTEMS[0], plan.slow_seconds, stack) for m in cluster.members]
        clusters.append(stack.enter_context(_running(cluster)))
    return clusters, devices


def _put_to_all(clusters: Sequence[Cluster], plan: Plan, seconds: float) -> list[Report]:
    times = {"seconds": seconds, "warmup_seconds": 0, "timeout_seconds": DEADLINE_SECONDS}
    load = {"rate": SUDDEN_RATE, "connections": MEMBERS, "value_bytes": plan.slow_value_bytes}
    specs = [_spec(each, plan.options, **times, **load) for each in clusters]
    with ThreadPoolExecutor(len(specs)) as pool:
        return list(pool.map(run_go, specs))


#: Each part returns the figures of one round, keyed by system.
PARTS: Final[dict[str, Callable[[Sequence[str], Plan], dict[str, Figures]]]] = {
    "one": partial(_in_turn, 1, _one),
    "three": partial(_in_turn, MEMBERS, _three),
    "lists": _lists,
    "sudden": _sudden,
}
