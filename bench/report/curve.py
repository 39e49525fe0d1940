"""Analyzes the latency curve to find the latency at each rate and the highest sustainable rates."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import product
from statistics import median
from typing import NamedTuple

from bench.curve import EVERYDAY_RATES, IDLE, LIMIT_MS, SETUPS
from bench.report.tables import Table, number
from bench.results import CurvePoint

KINDS = {"put": "puts", "get": "gets", "kubernetes": "Kubernetes' mix"}
SYSTEMS = ("etcd", "zetcd")

Points = Sequence[CurvePoint]
#: A function that reduces one system's data points from one round to a single number, or returns None if the points do
#: not contain the required data.
Reading = Callable[[Points], float | None]


class Comparison(NamedTuple):
    """The median value of one metric across rounds, for each of the two systems."""

    etcd: float | None
    zetcd: float | None


def curves_of(points: Points) -> dict[tuple[str, str], list[CurvePoint]]:
    """Group the data points by setup and request type."""
    found = {
        (setup, kind): [each for each in points if (each.setup, each.kind) == (setup, kind)]
        for setup, kind in product(SETUPS, KINDS)
    }
    return {key: own for key, own in found.items() if own}


def compare(points: Points, reading: Reading) -> Comparison:
    """Apply `reading` to each round, and return the median result for each system."""
    values: dict[str, dict[int, float]] = {system: {} for system in SYSTEMS}
    for key in sorted({(each.system, each.round) for each in points}):
        value = reading([each for each in points if (each.system, each.round) == key])
        if value is not None:
            values[key[0]][key[1]] = value
    return Comparison(*(median(each.values()) if each else None for each in values.values()))


def figure_at(rate: int, field: str, points: Points) -> float | None:
    """Return a field of the data point at the given rate, or infinity if any of its requests failed."""
    found = (
        math.inf if each.failed else getattr(each, field) for each in points if each.rate == rate
    )
    return next(found, None)


def figure_cell(figure: float | None) -> str:
    """Format a result of `figure_at` for a table."""
    return "failed" if figure == math.inf else number(figure)


def highest_rate(points: Points) -> float:
    """Return the rate at which p99 latency reaches the limit, or 0 if no data point is below the limit.

    The rate is interpolated on a log-log scale between the last data point below the limit and the next one.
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
    """Return all of the curve tables that contain data."""
    made = [
        Table(
            "curve",
            "Every point of the curve",
            CurvePoint._fields,
            tuple(tuple(map(_cell, each)) for each in points),
        ),
        Table(
            "latency",
            "Latency at everyday rates, in ms",
            ("set-up", "calls", "a second", "etcd p50", "zetcd p50", "etcd p99", "zetcd p99"),
            tuple(_latency_rows(points)),
        ),
        Table(
            "rates",
            f"Calls a second with a 99th percentile below {LIMIT_MS:.0f} ms",
            ("set-up", "calls", *SYSTEMS),
            tuple(_rate_rows(points)),
        ),
        Table(
            "idle",
            "CPU of three idle members, in % of a core",
            SYSTEMS,
            tuple(_idle_rows(points)),
        ),
    ]
    return [table for table in made if table.rows]


def _cell(value: object) -> str:
    return f"{value:.3f}" if isinstance(value, float) else str(value)


def _latency_rows(points: Points) -> Iterator[tuple[str, ...]]:
    for (setup, kind), own in curves_of(points).items():
        has_all_rates = setup == "three" and kind != "kubernetes"
        for rate in EVERYDAY_RATES if has_all_rates else EVERYDAY_RATES[1:2]:
            both = [compare(own, partial(figure_at, rate, each)) for each in ("p50_ms", "p99_ms")]
            cells = (figure_cell(each) for pair in both for each in pair)
            yield (SETUPS[setup].title, KINDS[kind], f"{rate:,}", *cells)


def _rate_rows(points: Points) -> Iterator[tuple[str, ...]]:
    for (setup, kind), own in curves_of(points).items():
        if any(found := compare(own, highest_rate)):
            cells = ("none" if each == 0 else number(each and round(each, -1)) for each in found)
            yield (SETUPS[setup].title, KINDS[kind], *cells)


def _idle_rows(points: Points) -> Iterator[tuple[str, ...]]:
    if own := [each for each in points if each.kind == IDLE]:
        yield tuple(map(number, compare(own, lambda one: 100 * one[0].cores)))
