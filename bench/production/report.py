"""Combines the rounds of the production benchmark into tables and into rows for the README."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from statistics import median

from bench.production import parts
from bench.production.parts import Figures, Plan, Row
from bench.report.curve import SYSTEMS
from bench.report.markdown import markdown, markdown_rows
from bench.report.tables import NOTHING, number, out_of, ratio
from bench.session import ETCD, ZETCD
from bench.summary import Spread

#: The figures of each round, keyed by system.
Rounds = Sequence[Mapping[str, Figures]]


def _title(part: str, plan: Plan) -> str:
    return {
        "one": "One member",
        "three": "Three members",
        "lists": f"Two clients list {plan.list_values:,} values of {parts.LIST_VALUE_BYTES:,} random bytes",
        "sudden": f"The first {plan.slow_seconds:g} s of slow disks, with values of {plan.slow_value_bytes:,} bytes",
    }[part]


def _rows(figures: Figures) -> list[Row]:
    """Return the rows to show. The number of calls sent appears in the row of the failures."""
    return [row for row in figures if row != parts.SENT]


def _cell(rounds: Rounds, row: Row, system: str) -> str:
    values = [each[system][row] for each in rounds]
    if row.is_of_sent:
        return out_of(sum(values), sum(each[system][parts.SENT] for each in rounds))
    if row.is_count:
        return f"{sum(values):,.0f}"
    return "failed" if median(values) == math.inf else number(median(values))


def _ratio(rounds: Rounds, row: Row, other: str) -> str:
    pairs = [] if row.is_count else [(each[ZETCD][row], each[other][row]) for each in rounds]
    ratios = [ours / theirs for ours, theirs in pairs if 0 < theirs < math.inf]
    return NOTHING if math.inf in ratios else ratio(Spread.of(ratios))


def comparison(part: str, rounds: Rounds, plan: Plan) -> Iterator[tuple[str, ...]]:
    """Yield a header and the rows for all systems, with zetcd's ratios, which are formed within each round."""
    systems = list(rounds[0])
    others = [each for each in systems if each != ZETCD and ZETCD in systems]
    yield (_title(part, plan), *systems, *(f"to {each}" for each in others))
    for row in _rows(rounds[0][systems[0]]):
        cells = (_cell(rounds, row, each) for each in systems)
        yield (row.label, *cells, *(_ratio(rounds, row, each) for each in others))


def blocks_of(part: str, rounds: Rounds, plan: Plan) -> dict[str, str]:
    """Return what a part contributes to the documentation, which is nothing unless both etcd and zetcd ran."""
    if not set(SYSTEMS) <= set(rounds[0]):
        return {}
    cells = {row: [_cell(rounds, row, each) for each in SYSTEMS] for row in _rows(rounds[0][ETCD])}
    # The manual takes the latency of puts on fast disks from the curve alone.
    rows = ((row.label, *pair) for row, pair in cells.items() if row not in parts.PUTS.values())
    block = {"lists": "lists", "sudden": "sudden"}.get(part, f"production/{part}")
    return {
        block: markdown((_title(part, plan), *SYSTEMS), rows),
        f"overview/{part}": markdown_rows(_overview_rows(cells)),
    }


def _overview_rows(cells: Mapping[Row, Sequence[str]]) -> Iterator[tuple[str, ...]]:
    if parts.MEMORY in cells:
        yield ("Memory of a single member with few keys, MB", *cells[parts.MEMORY])
    if (command := parts.COMMAND_ROWS["put"]) in cells:
        yield ("One `put` to an idle member with etcdctl or zetcdctl, ms", *cells[command])
