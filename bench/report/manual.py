"""Builds the tables in docs/performance.md and bench/results/README.md, which compare etcd and zetcd."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from bench.curve import EVERYDAY_RATES
from bench.fsync import WORKLOADS
from bench.report.curve import SYSTEMS, compare, curve_tables, curves_of, figure_at, figure_cell
from bench.report.disks import disk_blocks
from bench.report.fsync import fsync_table, ratios_of
from bench.report.markdown import Row, for_both, markdown, markdown_rows
from bench.report.tables import NAMES, NOTHING, number
from bench.results import Session
from bench.summary import lines_of
from bench.workloads import BY_NAME

_PROTOCOLS = ("etcd", "zetcd", "zetcd-native")


def blocks_of(session: Session) -> dict[str, str]:
    """Return the Markdown blocks that a session contributes to the documentation, keyed by marker name."""
    if session.failures:
        return {}
    if table := fsync_table(session):
        text = f"{table.title}:\n\n{markdown(table.columns, table.rows)}"
        is_complete = ratios_of(session).keys() == WORKLOADS.keys()
        return {"fsync": text} if is_complete else {}
    if session.sweep:
        return disk_blocks(session)
    if session.curve:
        return _curve_blocks(session) | _busy_put_blocks(session)
    columns = ("Calls per second", *(NAMES[each] for each in _PROTOCOLS))
    return {"protocols": markdown(columns, _protocol_rows(session))}


def _curve_blocks(session: Session) -> dict[str, str]:
    rows = {table.name: table.rows for table in curve_tables(session.curve)}
    labels = ("Cluster", "Calls")
    columns = ("Cluster, and calls per second", *for_both("Median", "99th percentile"))
    # The sweep's healthy disks already give the latency at the lowest rate.
    latencies = (
        (f"{cluster}, {calls} at {rate}", *cells)
        for cluster, calls, rate, *cells in rows.get("latency", ())
        if rate != f"{EVERYDAY_RATES[0]:,}"
    )
    return {
        "latency": markdown(columns, latencies),
        "throughput": markdown((*labels, *SYSTEMS), rows.get("rates", ()), len(labels)),
    }


def _busy_put_blocks(session: Session) -> dict[str, str]:
    """Return the README's row for puts at the middle rate."""
    rate, curves = EVERYDAY_RATES[1], curves_of(session.curve)
    medians = compare(curves.get(("three", "put"), ()), partial(figure_at, rate, "p50_ms"))
    if None in medians:
        return {}
    label = f"Median put on fast disks, at {rate} puts per second, ms"
    return {"overview/busy": markdown_rows([(label, *map(figure_cell, medians))])}


def _protocol_rows(session: Session) -> Iterator[Row]:
    rates = {(line.workload, line.system): line.rate for line in lines_of(session)}
    for name, workload in BY_NAME.items():
        found = [rates.get((name, system)) for system in _PROTOCOLS]
        if any(found):
            yield (workload.about, *(number(each.median) if each else NOTHING for each in found))
