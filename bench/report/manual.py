"""Builds the tables in docs/performance.md, which compare etcd and zetcd using one number per cell."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from bench.report.curve import SYSTEMS, curve_tables
from bench.report.sweep import case_in_words, latency_cell, result_in_words, setup_in_words
from bench.report.tables import NAMES, NOTHING, number
from bench.results import Session, SweepPoint
from bench.summary import lines_of
from bench.workloads import BY_NAME

Row = Sequence[str]

_SWEEP_COLUMNS = {
    "Median put": latency_cell("put p50"),
    "Median get": latency_cell("get p50"),
    "99th percentile": latency_cell("p99"),
    "Failed calls": lambda point: f"{sum(point.calls.failed):,}",
}
_PROTOCOLS = ("etcd", "zetcd", "zetcd-native")


def markdown(columns: Row, rows: Iterable[Row], labels: int = 1) -> str:
    """Return a Markdown table with ``labels`` leading text columns, or an empty string if there are no rows."""
    body = list(rows)
    rules = ["---"] * labels + ["--:"] * (len(columns) - labels)
    return "\n".join(f"| {' | '.join(row)} |" for row in (columns, rules, *body)) if body else ""


def for_both(*headings: str) -> list[str]:
    """Expand each heading into one for etcd and one for zetcd."""
    return [f"{heading}, {system}" for heading in headings for system in SYSTEMS]


def blocks_of(session: Session) -> dict[str, str]:
    """Return the Markdown blocks that a session contributes to the documentation, keyed by marker name."""
    if session.sweep:
        return _sweep_blocks(session)
    if session.curve:
        return _curve_blocks(session)
    columns = ("Calls per second", *(NAMES[each] for each in _PROTOCOLS))
    return {"protocols": markdown(columns, _protocol_rows(session))}


def _sweep_blocks(session: Session) -> dict[str, str]:
    columns = ("Disks", *for_both(*_SWEEP_COLUMNS))
    limited = [each for each in session.sweep if each.case.fault == "iops"]
    slow = [each for each in session.sweep if each.case.fault != "iops"]
    return {
        "headline": result_in_words(session),
        "disk-setup": setup_in_words(session),
        "slow-disks": markdown(columns, _sweep_rows(slow)),
        "cloud-disks": markdown(columns, _sweep_rows(limited)),
    }


def _sweep_rows(points: Sequence[SweepPoint]) -> Iterator[Row]:
    found = {(each.case, each.system): each for each in points}
    for case in dict.fromkeys(each.case for each in points):
        pair = [found.get((case, system)) for system in SYSTEMS]
        if all(pair):
            cells = (cell(point) for cell in _SWEEP_COLUMNS.values() for point in pair)
            yield (case_in_words(case), *cells)


def _curve_blocks(session: Session) -> dict[str, str]:
    rows = {table.name: table.rows for table in curve_tables(session.curve)}
    labels = ("Cluster", "Calls")
    latency = (*labels, "Calls per second", *for_both("Median", "99th percentile"))
    return {
        "latency": markdown(latency, rows.get("latency", ()), len(labels)),
        "throughput": markdown((*labels, *SYSTEMS), rows.get("rates", ()), len(labels)),
        "idle": "".join(
            f"Three idle members use {theirs}% of a core with etcd, and {ours}% with zetcd."
            for theirs, ours in rows.get("idle", ())
        ),
    }


def _protocol_rows(session: Session) -> Iterator[Row]:
    rates = {(line.workload, line.system): line.rate for line in lines_of(session)}
    for name, workload in BY_NAME.items():
        found = [rates.get((name, system)) for system in _PROTOCOLS]
        if any(found):
            yield (workload.about, *(number(each.median) if each else NOTHING for each in found))
