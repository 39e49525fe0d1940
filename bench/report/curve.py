"""What the points of the curve say: latency by rate, the highest rates, and the targets."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import product
from statistics import median
from typing import NamedTuple

from bench.curve import EVERYDAY_RATES, IDLE, LIMIT_MS, SETUPS
from bench.report.tables import NOTHING, Table, number, ratio
from bench.results import CurvePoint
from bench.summary import Spread

KINDS = {"put": "puts", "get": "gets", "kubernetes": "Kubernetes' mix"}
SYSTEMS = ("etcd", "zetcd")
#: Set-up and kind: how many times etcd's latency zetcd may have, and how many times its highest rate it must.
_LATENCY_TARGETS = {
    ("three", "put"): 1.5,
    ("1ms", "put"): 1.2,
    ("5ms", "put"): 1.0,
    ("three", "get"): 1.1,
}
_RATE_TARGETS = {("three", "put"): 1.5, ("three", "get"): 1.5, ("three", "kubernetes"): 1.25}
_IDLE_TARGET = 1.5

Points = Sequence[CurvePoint]
#: Makes one number of the points that one system has in one round; None: they do not give it.
Reading = Callable[[Points], float | None]


class Comparison(NamedTuple):
    """One figure of both systems: medians of the rounds, and the ratios within rounds."""

    etcd: float | None
    zetcd: float | None
    ratios: Spread | None

    def outcome(self, target: float, *, is_least: bool = False) -> str:
        """Say whether the median ratio is at most ``target``, or at least."""
        if self.ratios is None:
            return NOTHING
        is_met = self.ratios.median >= target if is_least else self.ratios.median <= target
        return "met" if is_met else "missed"


def curves_of(points: Points) -> dict[tuple[str, str], list[CurvePoint]]:
    """Return the points by set-up and kind."""
    found = {
        (setup, kind): [each for each in points if (each.setup, each.kind) == (setup, kind)]
        for setup, kind in product(SETUPS, KINDS)
    }
    return {key: own for key, own in found.items() if own}


def compare(points: Points, reading: Reading) -> Comparison:
    """Read each round of each system."""
    values: dict[str, dict[int, float]] = {system: {} for system in SYSTEMS}
    for key in sorted({(each.system, each.round) for each in points}):
        value = reading([each for each in points if (each.system, each.round) == key])
        if value is not None:
            values[key[0]][key[1]] = value
    theirs, ours = values.values()
    ratios = Spread.of([value / theirs[at] for at, value in ours.items() if theirs.get(at)])
    return Comparison(*(median(each.values()) if each else None for each in (theirs, ours)), ratios)


def figure_at(rate: int, field: str, points: Points) -> float | None:
    """Return a field of the point with this rate. If calls have failed, its latency is infinite."""
    found = (
        math.inf if each.failed else getattr(each, field) for each in points if each.rate == rate
    )
    return next(found, None)


def highest_rate(points: Points) -> float:
    """Return the rate at which the 99th percentile reaches the limit; 0 if no point is below it.

    It lies between the highest point below the limit and the next one, on logarithmic scales.
    """
    below = [each for each in points if each.p99_ms < LIMIT_MS and not each.failed]
    if not below:
        return 0.0
    low = below[-1]
    high = next((each for each in points if each.rate > low.rate), None)
    if high is None or high.failed:
        return low.rate
    share = math.log(LIMIT_MS / low.p99_ms) / math.log(high.p99_ms / low.p99_ms)
    return low.rate * (high.rate / low.rate) ** share


def curve_tables(points: Points) -> list[Table]:
    """Return all tables for which there are figures."""
    made = [
        Table(
            "curve",
            "Every point of the curve",
            CurvePoint._fields,
            tuple(tuple(map(_cell, each)) for each in points),
        ),
        Table(
            "latency",
            "Latency at everyday rates, in ms: median, 99th percentile",
            ("set-up", "calls", "a second", *SYSTEMS, "times etcd's", "at most", "target"),
            tuple(_latency_rows(points)),
        ),
        Table(
            "rates",
            f"Calls a second with a 99th percentile below {LIMIT_MS:.0f} ms",
            ("set-up", "calls", *SYSTEMS, "to etcd", "at least", "target"),
            tuple(_rate_rows(points)),
        ),
        Table(
            "idle",
            "CPU of three idle members, in % of a core",
            (*SYSTEMS, "to etcd", "at most", "target"),
            tuple(_idle_rows(points)),
        ),
    ]
    return [table for table in made if table.rows]


def _cell(value: object) -> str:
    return f"{value:.3f}" if isinstance(value, float) else str(value)


def _latency_rows(points: Points) -> Iterator[tuple[str, ...]]:
    for (setup, kind), own in curves_of(points).items():
        target = _LATENCY_TARGETS.get((setup, kind))
        for rate in EVERYDAY_RATES if target else EVERYDAY_RATES[1:2]:
            both = [compare(own, partial(figure_at, rate, each)) for each in ("p50_ms", "p99_ms")]
            yield (
                *(SETUPS[setup].title, KINDS[kind], f"{rate:,}"),
                ", ".join(number(each.etcd) for each in both),
                ", ".join(number(each.zetcd) for each in both),
                ", ".join(number(each.ratios and each.ratios.median) for each in both),
                str(target or ""),
                ", ".join(each.outcome(target) for each in both) if target else "",
            )


def _rate_rows(points: Points) -> Iterator[tuple[str, ...]]:
    for (setup, kind), own in curves_of(points).items():
        found, target = compare(own, highest_rate), _RATE_TARGETS.get((setup, kind))
        yield (
            *(SETUPS[setup].title, KINDS[kind]),
            *("none" if each == 0 else number(each and round(each, -1)) for each in found[:2]),
            ratio(found.ratios),
            *((str(target), found.outcome(target, is_least=True)) if target else ("", "")),
        )


def _idle_rows(points: Points) -> Iterator[tuple[str, ...]]:
    if own := [each for each in points if each.kind == IDLE]:
        found = compare(own, lambda one: 100 * one[0].cores)
        cells = (number(found.etcd), number(found.zetcd), ratio(found.ratios))
        yield (*cells, str(_IDLE_TARGET), found.outcome(_IDLE_TARGET))
