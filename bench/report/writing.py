"""Writes the report files (JSON, CSV, plots and HTML) and prints the main tables."""

from __future__ import annotations

import shutil
from pathlib import Path

from rich.console import Console
from rich.table import Table as ConsoleTable

from bench.report.csv_files import write_csv
from bench.report.curve import curve_tables
from bench.report.fsync import fsync_table
from bench.report.manual import blocks_of
from bench.report.page import page_of
from bench.report.plots import PlotsUnavailable, write_plots
from bench.report.publishing import write_summary
from bench.report.sweep import limit_tables, sweep_tables
from bench.report.tables import NAMES, Table, tables_of
from bench.results import Session, to_json

_WIDTH_MAX = 100
#: The tables to print and the columns to show for each, where an empty tuple means all columns. Everything else appears
#: only in the report files.
_SHOWN = {
    "workloads": ("workload", "system", "per s", "to etcd", "p50 ms", "p99 ms", "failed"),
    "fsync": (),
    "instrument": (),
    "sweep": (),
    "failures": (),
    "resources": (),
    "disk": (),
    "limits": (),
    "scenarios": (),
    "latency": (),
    "rates": (),
    "idle": (),
}
#: The text columns, which are left-aligned. All other columns are right-aligned.
_NAMES = ("workload", "system", "case", "scenario", "figure", "to etcd", "set-up", "calls")


def write_report(session: Session, directory: Path) -> None:
    """Write all report files and print the tables."""
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "results.json").write_bytes(to_json(session))
    write_summary(session, blocks_of(session), directory)
    tables = [*tables_of(session), *curve_tables(session.curve), *sweep_tables(session.sweep)]
    tables += limit_tables(session)
    if fsync := fsync_table(session):
        tables.insert(0, fsync)
    for table in tables:
        write_csv(table, directory / f"{table.name}.csv")
    plots: dict[str, str] = {}
    remark = ""
    try:
        written = write_plots(session, directory)
        plots = {title: path.read_text() for title, path in written.items()}
    except PlotsUnavailable as error:
        remark = str(error)
    (directory / "report.html").write_text(page_of(session, tables, plots))
    print(*filter(None, [remark, f"report: {directory / 'report.html'}"]), sep="\n")
    print_tables(session, [fsync] if fsync else tables)
    if fsync and plots:
        print(f"\nplot: {directory / 'fsync.svg'}")


def print_tables(session: Session, tables: list[Table]) -> None:
    """Print the machine details, the notes and the main tables, at most 100 characters wide."""
    width = min(_WIDTH_MAX, shutil.get_terminal_size((_WIDTH_MAX, 0)).columns)
    console = Console(width=width, highlight=False, markup=False, emoji=False)
    facts = [*session.machine.items(), *session.versions.items()]
    console.print("  ".join(f"{name}: {value}" for name, value in facts))
    absent = [
        f"{NAMES.get(system, system)} was not measured: {why}"
        for system, why in session.absent.items()
    ]
    for note in (*absent, *session.notes):
        console.print(f"NOTE {note}")
    for table in tables:
        if table.name in _SHOWN:
            console.print(f"\n{table.title}")
            rows = [dict(zip(table.columns, row, strict=True)) for row in table.rows]
            if any(row.get("remarks") for row in rows):
                console.print("* the report has a remark on this line")
            console.print(_narrow(_SHOWN[table.name] or table.columns, rows))


def _narrow(columns: tuple[str, ...], rows: list[dict[str, str]]) -> ConsoleTable:
    shown = ConsoleTable(box=None, pad_edge=False)
    for column in columns:
        justify = "left" if column in _NAMES else "right"
        shown.add_column(column, justify=justify, overflow="fold", no_wrap=column == "case")
    for row in rows:
        # Omit the rate's range, since the ratio column already shows the variation across rounds.
        row["per s"] = row.get("per s", "").partition(" [")[0]
        first, *others = (row[column] for column in columns)
        shown.add_row(f"{first} *" if row.get("remarks") else first, *others)
    return shown
