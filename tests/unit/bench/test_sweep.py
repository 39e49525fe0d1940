"""Tests for the cases in a benchmark sweep and for aggregating the recorded calls."""

from __future__ import annotations

import os
import tempfile

import pytest

from bench.__main__ import parser
from bench.memory import memory_of
from bench.results import Second
from bench.sweep.calls import Call, sums_of, timeline_of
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
    assert cases_by_system(list(map(str, cases)), ["etcd"], 10, 1) == {"etcd": cases}


@pytest.mark.parametrize(
    ("argument", "error"),
    [
        ("nobody:stall", "no such case: 'nobody:stall'"),
        ("all:0iops", "no such case"),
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
    assert (sums.latency_ms["put p99"], sums.latency_ms["get p50"]) == (2, 5000)
    assert timeline_of(calls, began=100) == (Second(0, 1, 0, 2), Second(1, 1, 1, 5000))


def test_a_file_on_a_tmpfs_counts_as_memory_although_it_is_not_mapped():
    with tempfile.TemporaryFile(dir="/dev/shm", buffering=0) as file:
        file.write(bytes(1 << 20))
        assert memory_of(os.getpid()).tmpfs_bytes >= 1 << 20
