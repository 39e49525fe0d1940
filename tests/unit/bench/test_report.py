"""Tests for the tables, CSV files and HTML page of a benchmark report.

The results must be properly escaped and include all the context needed to compare them.
"""

from __future__ import annotations

import csv
from pathlib import Path

import pytest
from msgspec.structs import replace

from bench.guard import ROOT
from bench.report.page import page_of
from bench.report.publishing import RESULTS_DIR
from bench.report.sweep import sweep_tables
from bench.report.tables import number, ratio, spread, tables_of
from bench.report.writing import print_tables, write_report
from bench.results import Session, from_json, to_json
from bench.summary import Spread
from bench.workloads import WORKLOADS
from tests.unit.bench.samples import measurement, session


def test_figures_have_three_digits_that_mean_something() -> None:
    shown = [number(each) for each in (None, 0.1234, 12.34, 1234.5)]
    assert shown == ["-", "0.12", "12.3", "1,234"]


def test_a_spread_shows_its_range_if_there_is_one() -> None:
    assert spread(None) == "-"
    assert spread(Spread(5, 5, 5, 1)) == "5.00"
    assert spread(Spread(5, 4, 6, 3)) == "5.00 [4.00 to 6.00]"
    assert ratio(Spread(2, 1, 3, 3)) == "2.00x [1.00 to 3.00]"
    assert ratio(Spread(2, 2, 2, 1)) == "2.00x"


def test_every_row_has_a_cell_for_every_column() -> None:
    tables = tables_of(session())
    names = ["workloads", "cpu", "wakeups", "batches", "scenarios"]
    assert [table.name for table in tables] == names
    for table in tables:
        assert all(len(row) == len(table.columns) for row in table.rows), table.name


def test_an_absent_system_has_rows_that_say_so() -> None:
    made = session()
    made.measurements = [each for each in made.measurements if each.system == "zetcd"]
    made.absent = {"etcd": "go is not installed"}
    rows = tables_of(made)[0].rows
    assert [row[-1] for row in rows if row[1] == "etcd (gRPC)"] == ["go is not installed"]
    assert all(row[3] == "-" for row in rows)


def test_the_page_has_facts_tables_and_plots_and_trusts_no_text() -> None:
    made = session()
    page = page_of(made, tables_of(made), {"Throughput": "<?xml?>\n<svg>picture</svg>"})
    assert "&lt;a &amp; b&gt;" in page
    assert "&lt;no leader&gt;" in page
    assert "<svg>picture</svg>" in page
    assert "<?xml?>" not in page
    assert "python -m bench short" in page


def test_a_session_survives_its_file() -> None:
    made = session()
    assert from_json(to_json(made)) == made


def test_a_report_is_a_directory_of_files(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write_report(session(), tmp_path)
    names = {path.name for path in tmp_path.iterdir()}
    assert {"results.json", "report.html", "workloads.csv", "sweep.csv", "cpu.csv"} <= names
    with (tmp_path / "workloads.csv").open() as file:
        rows = list(csv.DictReader(file))
    ratios = [[row[f"to etcd{part}"] for part in ("", " least", " greatest")] for row in rows]
    assert ratios == [["", "", ""], ["3.50", "2.00", "5.00"]]
    assert "put-100" in capsys.readouterr().out


def test_the_output_ends_with_a_table_whose_lines_fit_100_columns_unbroken(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    longest = max((each.name for each in WORKLOADS), key=len)
    made = session()
    made.scenarios = []
    made.measurements = [
        replace(measurement(system, number, rate + number, workload=longest), doubts=("x" * 200,))
        for number in range(2)
        for system, rate in (("etcd", 1000), ("zetcd-native", 100_000))
    ]
    print_tables(made, [*tables_of(made), *sweep_tables(made.sweep)])
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 100
    row = next(line for line in lines if "ZeroMQ" in line).split()
    assert row[:6] == [longest, "*", "zetcd", "(ZeroMQ)", "100,000", "100.0x"]
    assert len(row) == 12
    assert lines[-1].split()[:2] == ["leader:stall:4", "zetcd"]


def test_results_go_where_git_ignores_them() -> None:
    assert f"/{RESULTS_DIR.relative_to(ROOT)}/" in (ROOT / ".gitignore").read_text().splitlines()


def test_an_empty_session_makes_an_empty_report(tmp_path: Path) -> None:
    write_report(Session("", ""), tmp_path)
    assert (tmp_path / "report.html").exists()
