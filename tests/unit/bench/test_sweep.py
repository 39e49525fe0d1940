"""Tests for the cases in a benchmark sweep and for aggregating the recorded calls."""

from __future__ import annotations

import os
import tempfile

import pytest

from bench.__main__ import parser
from bench.drivers import DriverFailed
from bench.memory import memory_of
from bench.report.sweep import limit_tables
from bench.results import Second, Session, SweepPoint, SweepSetup
from bench.sweep.calls import Call, first_put_after, sums_of, timeline_of
from bench.sweep.cases import GROUPS, Case, cases_by_system
from bench.sweep.command import work_of


def test_a_case_runs_once_on_the_systems_that_it_names():
    names = ["healthy", "majority@zetcd", "all:stall@zetcd", "leader:100ms:3@old"]
    assert cases_by_system(names, ["etcd", "zetcd"], 10, 60) == {
        "etcd": [Case(seconds=10)],
        "zetcd": [Case(seconds=10), Case("two", "stall", 0, 60), Case("all", "stall", 0, 60)],
        "old": [Case("leader", "ms", 100, 3)],
    }


def test_the_name_of_every_case_selects_it():
    cases = cases_by_system(list(GROUPS), ["etcd"], 10, 60)["etcd"]
    for case in cases:
        assert cases_by_system([str(case)], ["etcd"], case.seconds, 1) == {"etcd": [case]}


def test_puts_are_compared_with_the_limit_with_etcd_and_with_a_healthy_cluster_of_the_same_size():
    def point(system, name, seconds):
        (case,) = cases_by_system([name], [system], 10, 60)[system]
        return SweepPoint(system, case, sums_of([Call(0, "put", 1, seconds)], 0, 10))

    points = [
        point("zetcd", "healthy", 0.05),
        point("zetcd", "single:healthy", 0.01),
        point("zetcd", "leader:100ms", 0.05),
        point("zetcd", "single:100ms+flush", 0.31),
        point("etcd", "single:100ms+flush", 1.24),
        point("etcd", "all:1000ms", 5.0),
    ]
    (table,) = limit_tables(Session("", "", sweep=points, sweep_setup=SweepSetup(clients=100)))
    assert table.rows == (
        ("single:100ms+flush", "zetcd", "310", "300", "3.00", "3.00", "0.25", "-", "500"),
        ("single:100ms+flush", "etcd", "1,240", "300", "-", "-", "1.00", "-", "500"),
        ("all:1000ms", "etcd", "failed", "1,500", "-", "-", "-", "-", "100"),
    )


@pytest.mark.parametrize(
    ("argument", "error"),
    [
        ("nobody:stall", "no such case: 'nobody:stall'"),
        ("all:0iops", "no such case"),
        ("all:stall+neighbour", "has no variants"),
        ("all:10MBps+flush", "needs a delay"),
        ("healthy@old", "no such system: 'old'"),
        ("--keys=0", "--keys is 0"),
        ("--build=old", "--build is 'old'"),
    ],
)
def test_a_wrong_argument_is_named(argument, error):
    with pytest.raises(ValueError, match=error):
        work_of(parser().parse_args(["sweep", argument]))


def test_a_quick_failure_is_no_quick_call_and_counts_after_the_fault_too():
    calls = [
        Call(0, "put", 99.5, 0.5),
        Call(0, "put", 100.5, 0.002),
        Call(3, "get", 101.5, 0.001, "refused"),
        Call(3, "put", 111.0, 0.001, "refused"),
    ]
    sums = sums_of(calls, began=100, seconds=10)
    assert (sums.count, sums.failed, sums.failed_late, sums.failed_gets) == (2, (0, 0, 0, 2), 1, 1)
    assert sums.sent == (2, 0, 0, 2)
    assert (sums.latency_ms["put p99"], sums.latency_ms["get p50"]) == (2, 5000)
    assert timeline_of(calls, began=100) == (Second(0, 1, 0, 2), Second(1, 1, 1, 5000))


def test_only_a_successful_put_from_after_the_kill_ends_the_pause():
    others = [Call(1, "put", 99, 1.25), Call(1, "get", 100, 0.5), Call(1, "put", 100, 0.5, "lost")]
    assert (
        first_put_after([*others, Call(1, "put", 100, 4), Call(2, "put", 101, 0.5)], 100) == 101.5
    )
    with pytest.raises(DriverFailed, match="no put"):
        first_put_after(others, 100)


def test_a_file_on_a_tmpfs_counts_as_memory_although_it_is_not_mapped():
    with tempfile.TemporaryFile(dir="/dev/shm", buffering=0) as file:
        file.write(bytes(1 << 20))
        assert memory_of(os.getpid()).tmpfs_bytes >= 1 << 20
