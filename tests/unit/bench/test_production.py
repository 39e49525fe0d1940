"""Tests how the production and control-plane benchmarks report their results."""

import math

import msgspec
import pytest

from bench import experiments
from bench.guard import ROOT
from bench.production.parts import (
    BUSY_PUT,
    FAILED,
    FAILED_UNDER_LOAD,
    PARTS,
    SENT,
    Plan,
    milliseconds,
)
from bench.production.report import blocks_of, comparison
from bench.report.publishing import documents
from bench.session import Options
from tests.unit.bench.samples import report

PLAN = Plan(Options(), 100, 40, 500)


def rounds_of(row, *pairs):
    return [
        {"etcd": {row: theirs, SENT: 10}, "zetcd": {row: ours, SENT: 10}} for theirs, ours in pairs
    ]


def test_ratios_are_formed_within_each_round():
    _, row = comparison("one", rounds_of(BUSY_PUT, (1, 3), (2, 2), (4, 8)), PLAN)
    assert row[1:] == ("2.00", "3.00", "2.00x [1.00 to 3.00]")


def test_a_percentile_that_failed_has_no_ratio():
    _, row = comparison("one", rounds_of(BUSY_PUT, (1, math.inf)), PLAN)
    assert row[1:] == ("1.00", "failed", "-")


def test_a_failure_in_one_round_reaches_the_manual():
    blocks = blocks_of("sudden", rounds_of(FAILED, (9, 0), (9, 2), (9, 0)), PLAN)
    assert f"| {FAILED.label} | 27 of 30 | 2 of 30 |" in blocks["sudden"]


def test_each_system_fails_out_of_its_own_puts():
    etcd = msgspec.structs.replace(report(90), operations=1200, errors={"timeout": 7, "refused": 3})
    zetcd = msgspec.structs.replace(report(90), operations=5000)
    reports = {"etcd": etcd, "zetcd": zetcd}
    rounds = [{name: {SENT: x.sent, FAILED_UNDER_LOAD: x.failed} for name, x in reports.items()}]
    assert blocks_of("three", rounds, PLAN)["production/three"].splitlines()[2:] == [
        "| failed puts under that load | 10 of 1,210 | 0 of 5,000 |"
    ]


def test_a_failed_call_counts_as_the_slowest():
    some_failed = msgspec.structs.replace(report(90, milliseconds=2), errors={"timeout": 10})
    assert milliseconds(some_failed, 0.5) == pytest.approx(2, rel=0.02)
    assert milliseconds(some_failed, 0.99) == math.inf


def test_a_run_without_etcd_is_not_published():
    assert blocks_of("one", [{"zetcd": {BUSY_PUT: 1}, "old": {BUSY_PUT: 2}}], PLAN) == {}


@pytest.mark.parametrize("part", PARTS)
def test_the_documents_have_a_marker_for_each_block(part):
    text = "".join(documents(ROOT).values())
    for name in blocks_of(part, rounds_of(BUSY_PUT, (1, 1)), PLAN):
        marker = "overview" if name.startswith("overview/") else name
        assert f"<!-- bench: {marker} -->" in text


@pytest.mark.parametrize(
    ("argument", "error"),
    [
        ("two", "no such part: 'two'"),
        ("--systems=old", "no such system: 'old'"),
        ("--rounds=0", "--rounds is 0"),
        ("--build=old", "--build is 'old'"),
    ],
)
def test_a_wrong_argument_is_named(argument, error, capsys, monkeypatch):
    monkeypatch.setattr("sys.argv", [])
    with pytest.raises(SystemExit, match="2"):
        experiments.run("production", [argument])
    assert error in capsys.readouterr().err
