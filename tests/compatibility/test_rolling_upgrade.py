"""Tests a rolling upgrade from an earlier release to the current version under load."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compatibility.record import DOWNGRADE_TARGET, OLDER_FORMATS, RELEASES
from tests.rig.events import absent
from tests.rig.node import Node
from tests.rig.systems import TREE, System
from tests.robustness.faults.fault import Stage
from tests.robustness.faults.snapshots import NeedsSnapshot, events
from tests.robustness.round import run_round


class RollingUpgrade(NeedsSnapshot):
    """A scenario that upgrades every member, exercising leaders and snapshots from both versions."""

    name = "rolling upgrade"

    def __init__(self, release: str) -> None:
        self.release = release

    def inject(self, stage: Stage) -> None:
        """Upgrade each member. The second one first rejoins on the old release, under an upgraded leader.

        A rollback requires no preparation if the last member has not been upgraded yet, or if both versions use the
        same formats.
        """
        first, second = stage.cluster.followers()
        third = stage.cluster.leader()
        old = first.system
        self._catch_up(stage, first, TREE)
        stage.cluster.move_leader(first)
        self._catch_up(stage, second, old)
        steps = [(second, TREE), (third, TREE)]
        if self.release == DOWNGRADE_TARGET:
            steps = [(first, old), (first, TREE), *steps]
        elif self.release not in OLDER_FORMATS:
            steps += [(first, old), (second, old), (third, old)]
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
@pytest.mark.parametrize("release", RELEASES)
def test_a_rolling_upgrade_loses_nothing(release: str, tmp_path: Path) -> None:
    run_round(RollingUpgrade(release), seed=1, directory=tmp_path / "round").assert_passed()
