"""Sample benchmark sessions for testing the code that summarizes and reports results."""

from __future__ import annotations

import msgspec

from bench.histogram import Histogram
from bench.results import (
    CurvePoint,
    Measurement,
    Report,
    ScenarioRun,
    Session,
    SweepPoint,
    SweepSetup,
    Usage,
)
from bench.sweep.calls import Call, sums_of, timeline_of
from bench.sweep.cases import Case, cases_by_system


def report(rate: float, *, seconds: float = 1.0, milliseconds: float = 2.0) -> Report:
    """Return a report with the given throughput, in operations per second, and the given latency."""
    histogram = Histogram()
    count = int(rate * seconds)
    for number in range(count):
        histogram.record(int(1000 * milliseconds) + number % 7)
    return Report(count, count, seconds, 0.1, {}, {"all": histogram.buckets()})


def measurement(
    system: str, number: int, rate: float, *, workload: str = "put-100", void: str = ""
) -> Measurement:
    """Return a sample measurement for one benchmark run."""
    usage = Usage({"apply": rate * 20e-6}, {"apply": 50 << 20}, {"apply": int(rate)}, 0.0, 1.0, 2)
    if system != "etcd":
        usage = msgspec.structs.replace(usage, batches={"requests per proposal": 7.5})
    return Measurement(workload, system, number, report(rate), usage, (), void)


def sweep_point(system, case, *, fails):
    """Return a sweep point in which each client makes one put that takes 2 ms."""
    calls = [Call(n, "put", n, 0.002, "timeout" if fails and not n else "") for n in range(4)]
    timeline = timeline_of(calls, 0) if case.is_outage else ()
    return SweepPoint(system, case, sums_of(calls, 0, 4), timeline=timeline, puts_per_second=900)


def session() -> Session:
    """Return a session with two rounds, a sweep and a scenario."""
    made = Session("2026-01-02T03:04:05+00:00", "python -m bench short")
    made.machine = {"cores": "2", "processor": "<a & b>"}
    made.measurements = [
        measurement("etcd", 0, 1000),
        measurement("zetcd", 0, 2000),
        measurement("zetcd", 1, 500),
        measurement("etcd", 1, 100),
    ]
    made.sweep_setup = SweepSetup("ext4", 1000, 500, 100)
    made.sweep = [
        sweep_point(system, case, fails=system == "etcd" and case.is_outage)
        for system in ("etcd", "zetcd")
        for case in (Case(seconds=4), Case("leader", "ms", 100, 4), Case("leader", "stall", 0, 4))
    ]
    made.notes = ["could not be prepared: <no leader>"]
    made.scenarios = [ScenarioRun("large-keyspace", "etcd", 0, {"load_seconds": 2.0})]
    return made


def published(idle_share=0.5):
    """Return the published sweep with three kills. In an outage, the client of etcd's member 0 has a failed call."""
    made = Session("", "", sweep_setup=SweepSetup("ext4", 1000, 100, 100, is_light=True))
    for system, cases in cases_by_system(["published"], ["zetcd", "etcd"], 6, 6).items():
        for case in cases:
            point = sweep_point(system, case, fails=system == "etcd" and case.is_outage)
            made.sweep += [
                msgspec.structs.replace(point, idle_share=idle_share, pause_seconds=pause)
                for pause in ((0.9, 0.1, 0.2) if case.fault == "kill" else (None,))
            ]
    return made


def puts(system, number, p99s):
    """Return one round of puts on three members, with each median set to half the 99th percentile."""
    return [
        CurvePoint(system, "three", number, "put", rate, p99 / 2, p99) for rate, p99 in p99s.items()
    ]


def curve():
    return [
        CurvePoint("etcd", "three", 0, "idle", cores=0.02),
        CurvePoint("zetcd", "three", 0, "idle", cores=0.04),
        *puts("etcd", 0, {100: 2, 500: 5}),
        *puts("zetcd", 0, {100: 3, 500: 10, 1500: 20}),
        *puts("zetcd", 1, {100: 9, 500: 10, 1500: 20}),
        *puts("etcd", 1, {100: 6, 500: 5}),
    ]
