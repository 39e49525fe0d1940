"""Builds the tables in docs/performance.md, which compare etcd and zetcd using one number per cell."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from bench.fsync import WORKLOADS
from bench.report.curve import SYSTEMS, curve_tables
from bench.report.fsync import fsync_table, ratios_of
from bench.report.sweep import case_in_words, idle_cell, latency_cell, setup_in_words
from bench.report.tables import NAMES, NOTHING, number
from bench.results import Session, SweepPoint
from bench.summary import lines_of
from bench.sweep.cases import OVERVIEW, cases_by_system
from bench.workloads import BY_NAME

Row = Sequence[str]

_SWEEP_COLUMNS = {
    "Median put": latency_cell("put p50"),
    "Median get": latency_cell("get p50"),
    "99th percentile": latency_cell("p99"),
    "Failed calls": lambda point: f"{point.failed_calls:,}",
}
_PROTOCOLS = ("etcd", "zetcd", "zetcd-native")


def markdown(columns: Row, rows: Iterable[Row], labels: int = 1) -> str:
    """Return a Markdown table with ``labels`` leading text columns, or an empty string if there are no rows."""
    body = list(rows)
    rules = ["---"] * labels + ["--:"] * (len(columns) - labels)
    return markdown_rows([columns, rules, *body]) if body else ""


def markdown_rows(rows: Iterable[Row]) -> str:
    """Return the rows of a Markdown table without a header."""
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def for_both(*headings: str) -> list[str]:
    """Expand each heading into one for etcd and one for zetcd."""
    return [f"{heading}, {system}" for heading in headings for system in SYSTEMS]


def blocks_of(session: Session) -> dict[str, str]:
    """Return the Markdown blocks that a session contributes to the documentation, keyed by marker name."""
    if session.failures:
        return {}
    if table := fsync_table(session):
        text = f"{table.title}:\n\n{markdown(table.columns, table.rows)}"
        is_complete = ratios_of(session).keys() == WORKLOADS.keys()
        return {"fsync": text} if is_complete else {}
    if session.sweep_setup.is_overview:
        return _overview_blocks(session)
    if session.sweep:
        return _sweep_blocks(session)
    if session.curve:
        return _curve_blocks(session)
    columns = ("Calls per second", *(NAMES[each] for each in _PROTOCOLS))
    return {"protocols": markdown(columns, _protocol_rows(session))}


def _sweep_blocks(session: Session) -> dict[str, str]:
    columns = ("Disks", "Seconds", *for_both(*_SWEEP_COLUMNS))
    limited = [each for each in session.sweep if each.case.fault == "iops"]
    slow = [each for each in session.sweep if each.case.fault != "iops"]
    return {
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
            yield (case_in_words(case), f"{case.seconds:g}", *cells)


def _overview_blocks(session: Session) -> dict[str, str]:
    """Return the README's rows and their conditions, or nothing unless both systems ran every case."""
    found = {(each.case, each.system): each for each in session.sweep}
    cases = cases_by_system([OVERVIEW], SYSTEMS, 0, 0)[SYSTEMS[0]]
    pairs = [[found.get((case, system)) for system in SYSTEMS] for case in reversed(cases)]
    if not all(map(all, pairs)):
        return {}
    rate = f"{session.sweep_setup.rate:,.0f}"
    timed = zip(*(pair for pair in pairs if pair[0].case.is_delay), strict=True)
    theirs, ours = (idle_cell(min(own, key=lambda point: point.idle_share)) for own in timed)
    return {
        "overview": markdown_rows(_overview_row(p, f"3 members, {rate} calls/s") for p in pairs),
        "light-load": f"The README's latencies come from {rate} calls per second, which left at least {theirs} "
        f"of the CPU idle with etcd and {ours} with zetcd.",
    }


def _overview_row(pair: Sequence[SweepPoint], load: str) -> Row:
    case = pair[0].case
    column, unit = ("Failed calls", "") if case.is_outage else ("Median put", ", ms")
    fault = case_in_words(case) if case.who else "healthy disks"
    return (f"{column} with {fault}{unit}", load, *map(_SWEEP_COLUMNS[column], pair))


def _curve_blocks(session: Session) -> dict[str, str]:
    rows = {table.name: table.rows for table in curve_tables(session.curve)}
    labels = ("Cluster", "Calls")
    latency = (*labels, "Calls per second", *for_both("Median", "99th percentile"))
    return {
        "latency": markdown(latency, rows.get("latency", ()), len(labels)),
        "throughput": markdown((*labels, *SYSTEMS), rows.get("rates", ()), len(labels)),
    }


def _protocol_rows(session: Session) -> Iterator[Row]:
    rates = {(line.workload, line.system): line.rate for line in lines_of(session)}
    for name, workload in BY_NAME.items():
        found = [rates.get((name, system)) for system in _PROTOCOLS]
        if any(found):
            yield (workload.about, *(number(each.median) if each else NOTHING for each in found))
