"""Tests a rolling upgrade from an earlier release to the current version under load."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import DOWNGRADE_TARGET, OLDER_FORMATS, RELEASES
from tests.environment import CURRENT_BUILD
from tests.robustness.arena import ArenaNode, ArenaSetting
from tests.robustness.faults.fault import Stage
from tests.robustness.faults.snapshots import NeedsSnapshot, events
from tests.robustness.round import Verdict, run_round


class RollingUpgrade(NeedsSnapshot):
    """A scenario that upgrades every member, exercising leaders and snapshots from both versions."""

    name = "rolling upgrade"

    def __init__(self, release: str) -> None:
        super().__init__()
        self._release, self._revision = release, RELEASES[release]

    def missing(self) -> str:
        """Return a reason to skip the test if the released version is not available."""
        is_here = released.is_in_history(self._revision)
        return "" if is_here else f"{self._revision} is not in this clone's history"

    def setting(self, directory: Path) -> ArenaSetting:
        """Return the settings for a cluster that runs the released version."""
        setting = super().setting(directory)
        setting.environment = released.environment_of(self._release)
        setting.snapshot, setting.has_snapshot_proxies = "", False
        return setting

    def inject(self, stage: Stage) -> None:
        """Upgrade each member. The second one first rejoins on the old release, under an upgraded leader.

        A rollback requires no preparation if the last member has not been upgraded yet, or if both versions use the
        same formats.
        """
        first, second = stage.arena.arena_followers()
        third = stage.arena.arena_leader()
        self._catch_up(stage, first, CURRENT_BUILD)
        stage.arena.move_leader(first)
        self._catch_up(stage, second, [])
        steps = [(second, CURRENT_BUILD), (third, CURRENT_BUILD)]
        if self._release == DOWNGRADE_TARGET:
            steps = [(first, []), (first, CURRENT_BUILD), *steps]
        elif self._release not in OLDER_FORMATS:
            steps += [(first, []), (second, []), (third, [])]
        for node, prefix in steps:
            stage.expect(node.stop() == 0, f"{node.name} did not stop cleanly")
            node.prefix = prefix
            node.start()
            stage.arena.wait_serving()
            stage.strikes += 1

    def _catch_up(self, stage: Stage, node: ArenaNode, prefix: list[str]) -> None:
        """Keep ``node`` stopped until it needs a snapshot from the leader to catch up, and then restart it."""
        before = events(node, "snapshot fetched")
        stage.expect(node.stop() == 0, f"{node.name} did not stop cleanly")
        self.release_logs(stage, node)
        node.prefix = prefix
        node.start()
        self.wait_fetched(stage, node, before + 1)
        stage.arena.wait_serving()
        stage.strikes += 1


@pytest.mark.robustness
@pytest.mark.integration
@pytest.mark.timeout(600)
@pytest.mark.parametrize("release", RELEASES)
def test_a_rolling_upgrade_loses_nothing(release: str, tmp_path: Path) -> None:
    report = run_round(RollingUpgrade(release), seed=1, directory=tmp_path / "round")
    if report.verdict is Verdict.NOT_AVAILABLE:
        pytest.skip(report.reason)
    print(report.strikes, "strikes;", "; ".join(report.notes))
    assert report.verdict is Verdict.PASSED, "\n".join([report.reason, *report.violations])
