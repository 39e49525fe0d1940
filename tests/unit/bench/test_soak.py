"""Tests that the soak test report detects growth while ignoring warm-up, spikes and restarts."""

from __future__ import annotations

import os

import pytest

from bench.soak import samples
from bench.soak.report import growth_of, longest_life, tables


def test_a_leak_is_reported_per_hour() -> None:
    series = [(60.0 * minute, 100 + minute / 2) for minute in range(120)]
    assert growth_of(series).per_hour == pytest.approx(30)


def test_warm_up_and_spikes_are_no_growth() -> None:
    values = [*range(20), *[20] * 95, 500, 20, 20, 20, 500]
    assert growth_of(list(enumerate(values))) == (20, 20, 0)


def test_a_restart_does_not_hide_growth() -> None:
    lives = [(7, size) for size in range(40)] + [(8, size) for size in range(10)]
    found = [samples.ProcessSample("node0", "raft-0", pid, size, 1, 1, 0) for pid, size in lives]
    assert longest_life(found) == found[:40]


def test_a_run_can_be_reported_while_it_writes_its_first_samples(tmp_path) -> None:
    own = next(samples.sample_processes("test", os.getpid()))
    calls = samples.CallSample("visit", 0, {"Timeout": 2}, 0, 0)
    incident = samples.Incident("exit", "apiserver", is_planned=False)
    written = [own, calls, incident, samples.sample_directory("data", tmp_path)]
    samples.append(tmp_path, *written)
    with (tmp_path / samples.FILE_NAME).open("ab") as file:
        file.write(b'{"type":"Disk')
    assert samples.read(tmp_path) == written
    assert [each.row_count for each in tables(written)] == [1, 1, 1, 1]
