"""Tests that workers run concurrently and respect the CPU quota."""

from __future__ import annotations

import os
import threading
from contextlib import closing

import pytest

from zetcd.runtime.processes.workers import Workers, usable_cores


def test_jobs_run_at_the_same_time():
    barrier = threading.Barrier(3, timeout=60)
    with closing(Workers(3)) as workers:
        assert sorted(workers.run([barrier.wait] * 3)) == [0, 1, 2]


@pytest.mark.parametrize(("quota", "cores"), [("max", 8), ("400000", 3), ("50000", 1)])
def test_a_quota_of_a_parent_group_leaves_one_core_free(tmp_path, monkeypatch, quota, cores):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(64)))
    (tmp_path / "slice" / "unit").mkdir(parents=True)
    (tmp_path / "slice" / "cpu.max").write_text(f"{quota} 100000\n")
    (tmp_path / "own").write_text("0::/slice/unit\n")
    assert usable_cores(str(tmp_path), str(tmp_path / "own")) == cores
    unreserved = usable_cores(str(tmp_path), str(tmp_path / "own"), reserved=0)
    assert unreserved == (4 if cores == 3 else cores)
