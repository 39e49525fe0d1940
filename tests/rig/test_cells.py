"""Runs a few short scenarios: cells against the previous release, and layouts against etcd."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from bench.systems.network import network_missing
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.rig import layouts, report, systems, table
from tests.rig.bystanders import bystanders_missing
from tests.rig.clients import PROTOCOLS
from tests.rig.comparison import compare
from tests.rig.judge import Judge, has_crashed, is_incomplete
from tests.rig.layouts import Layout
from tests.rig.run import Scenario

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

#: The cells that take only seconds, even uncompiled.
QUICK = [
    f"{event}/{condition}"
    for event in ("leader-killed", "leader-frozen", "link-reset", "snapshot-saved")
    for condition in ("healthy", "distance")
]
SHORT = {
    "hiccup": Layout("one", "disk", "all", "hiccups", seconds=4),
    "stalled-follower": Layout("three", "memory", "follower", "stalled", seconds=5),
}


def assert_no_worse(scenario: Scenario, names: list[str], judge: Judge, logs: Path) -> None:
    if reason := network_missing() or bystanders_missing() or scenario.missing():
        pytest.skip(reason)
    # These cells share the machine with other tests, which can cause one long strike or one missed deadline.
    judge = replace(judge, margins={}, forgives_once=True)
    # Compiling the previous release would take minutes, so this tree meets it uncompiled too.
    runs = compare(scenario, systems.named(names, is_compiled="etcd" in names), judge, logs)
    told = f"{report.conclusion(runs, judge)}\n{report.details(runs)}"
    assert not any((is_incomplete(runs), has_crashed(runs), judge.worse(runs, names[1]))), told
    # Clients that worked on neither system would not differ either.
    ours = next(run["tree"] for run in runs if run["tree"].strikes)
    for name in (*(f"{each}-one" for each in PROTOCOLS), "probes"):
        assert ours.total("failed_calls", name) < ours.total("calls", name), told


@pytest.mark.parametrize("number", range(2))
def test_a_seeded_cell_is_no_worse_than_before(
    number: int, seed: int | None, tmp_path: Path
) -> None:
    if reason := systems.release_missing(PREVIOUS_RELEASE):
        pytest.skip(reason)
    cell = table.CELLS[table.draw(QUICK, seed or 1, 2)[number]]
    assert_no_worse(replace(cell, strikes=2), ["tree", PREVIOUS_RELEASE], table.JUDGE, tmp_path)


@pytest.mark.parametrize("name", SHORT)
def test_a_layout_is_no_worse_than_on_etcd(name: str, tmp_path: Path) -> None:
    assert_no_worse(SHORT[name].scenario(), ["tree", "etcd"], layouts.JUDGE, tmp_path)
