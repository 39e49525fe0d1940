"""Tests the reading of the scheduler's and both cgroup versions' counters."""

from __future__ import annotations

import pytest

from zetcd.runtime.processes.cpu_waits import scheduling_of, throttled_seconds

V1 = "nr_periods 9\nnr_throttled 4\nthrottled_time 2000000000\n"
V2 = "usage_usec 7\nnr_throttled 4\nthrottled_usec 2000000\nnr_bursts 0\n"


@pytest.mark.parametrize(
    ("groups", "files", "expected"),
    [
        ("0::/pod/box\n", {"pod/box": V2, "pod": V2, ".": "usage_usec 9\n"}, 4),
        ("0::/\n", {".": V2}, 2),
        ("3:cpuset:/other\n2:cpu,cpuacct:/box\n0::/\n", {"cpu/box": V1, ".": V2}, 2),
        ("2:cpu:/docker/outside\n", {"cpu": V1}, 2),
        ("", {}, 0),
    ],
)
def test_throttling_is_found_in_the_cgroup_and_its_ancestors(tmp_path, groups, files, expected):
    (tmp_path / "self").mkdir()
    (tmp_path / "self/cgroup").write_text(groups)
    for name, text in files.items():
        (tmp_path / name).mkdir(parents=True, exist_ok=True)
        (tmp_path / name / "cpu.stat").write_text(text)
    assert throttled_seconds(str(tmp_path), str(tmp_path)) == pytest.approx(expected)


def test_the_schedulers_counters_are_in_seconds_or_unknown(tmp_path):
    (tmp_path / "7").mkdir()
    (tmp_path / "7/schedstat").write_text("1500000000 250000000 12\n")
    assert scheduling_of(7, str(tmp_path)) == (1.5, 0.25, 12)
    assert scheduling_of(8, str(tmp_path)) is None
