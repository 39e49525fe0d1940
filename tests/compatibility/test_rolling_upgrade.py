"""Tests a rolling upgrade from the previous release to the current version, and back, under load."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.rig.events import absent
from tests.rig.node import Node
from tests.rig.systems import TREE, System
from tests.robustness.faults.fault import Stage
from tests.robustness.faults.snapshots import NeedsSnapshot, events
from tests.robustness.round import run_round


class RollingUpgrade(NeedsSnapshot):
    """A scenario that upgrades every member, exercising leaders and snapshots from both versions."""

    name = "rolling upgrade"
    release = PREVIOUS_RELEASE

    def inject(self, stage: Stage) -> None:
        """Upgrade each member, and roll all back. The second first rejoins on the old release, under a new leader."""
        first, second = stage.cluster.followers()
        third = stage.cluster.leader()
        old = first.system
        self._catch_up(stage, first, TREE)
        stage.cluster.move_leader(first)
        self._catch_up(stage, second, old)
        steps = [(second, TREE), (third, TREE), (first, old), (second, old), (third, old)]
        for node, system in steps:
            with absent(node, "stopped"):
                node.system = system
            stage.cluster.wait_serving()
            stage.strikes += 1

    def _catch_up(self, stage: Stage, node: Node, system: System) -> None:
        """Keep ``node`` stopped until it needs a snapshot from the leader to catch up, and then restart it."""
        before = events(node, "snapshot fetched")
        with absent(node, "stopped"):
            self.release_logs(stage, node)
            node.system = system
        self.wait_fetched(stage, node, before + 1)
        stage.cluster.wait_serving()
        stage.strikes += 1


@pytest.mark.robustness
@pytest.mark.integration
@pytest.mark.timeout(600)
def test_a_rolling_upgrade_loses_nothing(tmp_path: Path) -> None:
    run_round(RollingUpgrade(), seed=1, directory=tmp_path / "round").assert_passed()
