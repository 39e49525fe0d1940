"""Summarizes a workload's results across rounds as medians, ranges and per-round ratios."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from bench.histogram import Histogram
from bench.results import Measurement, Session
from bench.workloads import delayed_name


@dataclass(frozen=True)
class Spread:
    """The median, minimum and maximum of a value across rounds."""

    median: float
    least: float
    greatest: float
    rounds: int

    @classmethod
    def of(cls, values: Sequence[float]) -> Spread | None:
        """Summarize the values, or return None if there are none."""
        if not values:
            return None
        return cls(statistics.median(values), min(values), max(values), len(values))


@dataclass(frozen=True)
class Line:
    """The results of one workload on one system, across all rounds."""

    workload: str
    system: str
    rate: Spread | None
    #: Latency percentiles in milliseconds for all rounds combined, keyed by name. A value is None if there were too few
    #: operations.
    latency_ms: dict[str, float | None]
    #: Throughput and median latency relative to etcd, computed separately for each round.
    rate_ratio: Spread | None
    p50_ratio: Spread | None
    #: The members' CPU time and instructions per operation relative to etcd, computed separately for each round.
    cpu_ratio: Spread | None
    instructions_ratio: Spread | None
    #: Each actor's CPU time per operation in microseconds, summed across all members.
    cpu_us: dict[str, float]
    #: The highest combined memory usage of all members, in bytes.
    rss_bytes: int
    failed: int
    figures: dict[str, Spread]
    #: Latency percentiles for each part of the workload, keyed by the part's name.
    parts: dict[str, dict[str, float | None]] = field(default_factory=dict)
    void_rounds: int = 0
    #: The rounds that were affected by other activity on the machine, numbered from 1.
    disturbed_rounds: tuple[int, ...] = ()
    doubts: tuple[str, ...] = ()


PERCENTILES = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}


def percentiles(histogram: Histogram) -> dict[str, float | None]:
    """Return the percentiles in milliseconds."""
    found = {name: histogram.percentile(share) for name, share in PERCENTILES.items()}
    return {name: None if value is None else value / 1000 for name, value in found.items()}


def lines_of(session: Session, *, reference: str = "etcd") -> list[Line]:
    """Return a summary line for each workload and system, in the order in which they were first measured."""
    pairs = dict.fromkeys((each.workload, each.system) for each in session.measurements)
    order = {workload: at for at, workload in enumerate(dict.fromkeys(w for w, _ in pairs))}
    return [
        line_of(session.measurements, workload, system, reference)
        for workload, system in sorted(pairs, key=lambda pair: (order[pair[0]], pair[1]))
    ]


def missing_results(session: Session) -> list[str]:
    """Describe each workload for which a system had no valid round."""
    return [
        f"{line.workload}, {line.system}: no valid result ({'; '.join(line.doubts)})"
        for line in lines_of(session)
        if line.rate is None
    ]


def line_of(
    measurements: Sequence[Measurement], workload: str, system: str, reference: str
) -> Line:
    """Summarize the results of one workload on one system."""
    every = [each for each in measurements if each.workload == workload]
    own = [each for each in every if each.system == system]
    used = [each for each in own if not each.void]
    theirs = {each.round: each for each in every if each.system == reference and not each.void}
    both = [(each, theirs[each.round]) for each in used if each.round in theirs]
    names = dict.fromkeys(name for each in used for name in each.report.latencies if name != "all")
    figures = dict.fromkeys(name for each in used for name in each.report.figures)

    def ratio_of(figure: Callable[[Measurement], float]) -> Spread | None:
        if system == reference:
            return None
        return Spread.of([figure(a) / figure(b) for a, b in both if figure(b)])

    return Line(
        workload,
        system,
        Spread.of([each.report.rate for each in used]),
        percentiles(_latencies(used, "all")),
        ratio_of(lambda each: each.report.rate),
        ratio_of(_median),
        ratio_of(lambda each: _for_one(each, each.usage.cpu_seconds)),
        ratio_of(lambda each: _for_one(each, each.usage.instructions)),
        _cpu_us(used),
        max((sum(each.usage.rss_bytes.values()) for each in used), default=0),
        sum(each.report.failed for each in used),
        {
            name: spread
            for name in figures
            if (
                spread := Spread.of(
                    [e.report.figures[name] for e in used if name in e.report.figures]
                )
            )
        },
        {name: percentiles(_latencies(used, name)) for name in names},
        len(own) - len(used),
        tuple(sorted({each.round + 1 for each in own if each.disturbances})),
        tuple(
            dict.fromkeys(
                doubt for each in own for doubt in (*each.doubts, *filter(None, [each.void]))
            )
        ),
    )


def instrument_costs(session: Session) -> dict[tuple[str, str], Spread]:
    """Return the overhead of the disk delay mechanism for each workload and system.

    The overhead is expressed as the ratio of the throughput with a delay of zero to the throughput without the
    mechanism.
    """
    rates = {
        (each.workload, each.system, each.round): each.report.rate
        for each in session.measurements
        if not each.void
    }
    ratios: dict[tuple[str, str], list[float]] = {}
    for (workload, system, number), untouched in rates.items():
        slowed = rates.get((delayed_name(workload, 0), system, number))
        if slowed is not None:
            ratios.setdefault((workload, system), []).append(slowed / untouched)
    return {key: spread for key in sorted(ratios) if (spread := Spread.of(ratios[key]))}


def _latencies(measurements: Sequence[Measurement], name: str) -> Histogram:
    return Histogram.merged(
        e.report.latencies[name] for e in measurements if name in e.report.latencies
    )


def _median(measurement: Measurement) -> float:
    return (
        Histogram(measurement.report.latencies["all"]).value_at(0.5)
        if "all" in measurement.report.latencies
        else 0.0
    )


def _for_one(measurement: Measurement, spent: Mapping[str, float]) -> float:
    """Return the cost per operation, summed across all actors."""
    return sum(spent.values()) / max(1, measurement.report.operations)


def _cpu_us(measurements: Sequence[Measurement]) -> dict[str, float]:
    """Return each actor's median CPU time per operation across rounds.

    Warm-up operations are counted, because the CPU time includes them.
    """
    by_actor: dict[str, list[float]] = {}
    for each in measurements:
        for actor, seconds in each.usage.cpu_seconds.items():
            by_actor.setdefault(actor, []).append(1e6 * seconds / max(1, each.report.operations))
    return {actor: statistics.median(values) for actor, values in by_actor.items()}
