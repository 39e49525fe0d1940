"""Tests the report of the README's benchmark, and what its command does with the tools that it finds."""

import sys

import msgspec
import pytest

from bench.__main__ import parser
from bench.fsync import WORKLOADS, comparable
from bench.guard import ROOT
from bench.machine import machine_facts
from bench.peers.build import BuildUnavailable, require_go
from bench.report import write_report
from bench.report.fsync import fsync_table
from bench.report.manual import blocks_of
from bench.results import Session
from bench.summary import missing_results
from tests.bounded import run_bounded
from tests.unit.bench.samples import measurement

RATIO = "2.5\N{MULTIPLICATION SIGN}"
#: Answers as the Go of Debian 12 does.
OLD_GO = """#!/bin/sh
[ "$1" = env ] && echo go1.19.8 && exit
echo "go.mod:3: invalid go version '1.27.0': must match format 1.23" >&2
exit 1
"""


def session_of(rates):
    runs = [
        measurement(system, 0, rate, workload=workload.name, void="void" if delay == 1 else "")
        for delay, workload in WORKLOADS.items()
        for system, rate in rates.items()
    ]
    return Session("", "", measurements=runs)


def test_the_table_has_each_delay_with_its_limit_and_ratio_and_no_invalid_result():
    assert fsync_table(session_of({"zetcd": 500, "etcd": 200})).rows == (
        ("0 ms", "200", "500", "-", RATIO),
        ("1 ms", "-", "-", "100,000", "-"),
        ("10 ms", "200", "500", "10,000", RATIO),
        ("30 ms", "200", "500", "3,333", RATIO),
        ("100 ms", "200", "500", "1,000", RATIO),
        ("300 ms", "200", "500", "333", RATIO),
        ("1,000 ms", "200", "500", "100", RATIO),
    )


@pytest.mark.parametrize(
    ("system", "usage", "cell"),
    [
        ("zetcd", {"idle_share": 0.1}, "†500"),
        ("zetcd", {"idle_share": 0.1, "foreign_cpu_seconds": 1.5}, "500"),
        ("zetcd", {"idle_share": 0.5}, "500"),
        ("zetcd", {"idle_share": 0.5, "cpu_seconds": {"apply": 2.9}}, "†500"),
        ("etcd", {"idle_share": 0.5, "cpu_seconds": {"etcd": 2.9}}, "500"),
    ],
)
def test_a_point_is_marked_if_the_machine_or_an_actor_is_busy(system, usage, cell):
    made, replace = session_of({system: 500}), msgspec.structs.replace
    first = made.measurements[0]
    made.measurements[0] = replace(first, usage=replace(first.usage, **usage))
    assert [row[1] for row in fsync_table(made).rows[:3]] == [cell, "-", "500"]


def test_a_point_without_a_valid_round_is_a_failure():
    made = session_of({"zetcd": 500})
    (missing,) = missing_results(made)
    assert WORKLOADS[1].name in missing
    made.measurements.append(measurement("zetcd", 1, 500, workload=WORKLOADS[1].name))
    assert missing_results(made) == []


def test_only_a_run_with_every_point_is_published():
    made = session_of({"zetcd": 500, "etcd": 200})
    assert blocks_of(made) == {}
    made.measurements = [msgspec.structs.replace(each, void="") for each in made.measurements]
    assert list(blocks_of(made)) == ["fsync"]


def test_a_run_spans_many_syncs():
    specs = [WORKLOADS[delay].spec([], seconds=8, warmup=1) for delay in (100, 1000)]
    assert [(each["seconds"], each["warmup_seconds"]) for each in specs] == [(8, 1), (20, 5)]


def test_the_title_counts_the_runs_that_the_machine_disturbed():
    made = session_of({"zetcd": 500})
    assert "noisy" not in fsync_table(made).title
    made.measurements[0] = msgspec.structs.replace(made.measurements[0], disturbances=("steal",))
    assert "noisy in 1 of 7 runs" in fsync_table(made).title


def test_the_title_has_the_disks_own_latency(tmp_path):
    session = session_of({"zetcd": 100})
    session.machine = machine_facts(tmp_path)
    assert f"own fsync takes {session.machine['fsync']}" in fsync_table(session).title


def test_a_missing_directory_is_refused_and_not_created(tmp_path, capsys):
    with pytest.raises(SystemExit):
        parser().parse_args(["fsync", "--dir", str(tmp_path / "missing")])
    assert "missing" in capsys.readouterr().err
    assert not (tmp_path / "missing").exists()


def test_the_native_protocol_is_labelled_and_neither_compared_nor_published():
    assert comparable(("etcd", "zetcd", "zetcd-native")) == ("etcd", "zetcd")
    alone = session_of({"zetcd-native": 500})
    assert fsync_table(alone).columns[1:] == ("zetcd (native protocol)", "limit")
    assert blocks_of(alone) == {}


def test_the_report_ends_with_one_table_and_one_plot(tmp_path, capsys):
    pytest.importorskip("matplotlib", reason="in the dependency group bench")
    write_report(session_of({"zetcd": 500, "etcd": 200}), tmp_path)
    (plot,) = tmp_path.glob("*.svg")
    assert "prefers-color-scheme" in plot.read_text()
    _, table, last = capsys.readouterr().out.rsplit("\n\n", 2)
    assert (table.startswith("Puts per second"), last) == (True, f"plot: {plot}\n")


def test_a_missing_or_old_go_is_named_with_the_version_to_install(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(BuildUnavailable, match=r"not installed; install Go 1\.\d+"):
        require_go("loadgen")
    (tmp_path / "go").touch(0o700)
    (tmp_path / "go").write_text(OLD_GO)
    with pytest.raises(BuildUnavailable, match=r"go1\.19\.8 is too old; install Go 1\.\d+"):
        require_go("loadgen")


def test_make_checks_the_tools_first_and_can_leave_the_compiled_build_alone():
    command = [sys.executable, "-m", "tools.suites.commands", "--show", "bench-sweep"]
    code, said = run_bounded(command, ROOT, 60, {"SWEEP": "fsync", "ZETCD_COMPILE": "0"})
    assert code == 0, said
    assert said.index("bench check fsync") < said.index("bench fsync")
    assert "build/release" not in said
