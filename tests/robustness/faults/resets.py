"""Resets links and kills leaders in a cluster of two releases (row 23 of the fault table)."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from tests.compatibility import released
from tests.compatibility.record import RELEASES
from tests.environment import CURRENT_BUILD
from tests.integration.cluster import Node
from tests.robustness.arena import ArenaSetting
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.stores import all_vote
from tests.waiting import wait_until

#: The last release whose followers ignore a closed connection.
_WAITING_RELEASE: Final = "0.9.0"


class MixedResets(Fault):
    """Lets each member lead in turn, resets the links of every member, and then kills the leader."""

    row = 23
    name = f"links are reset and leaders killed among {_WAITING_RELEASE} and this release"
    slowdown = 3

    def missing(self) -> str:
        revision = RELEASES[_WAITING_RELEASE]
        return (
            "" if released.is_in_history(revision) else f"{revision} is not in this clone's history"
        )

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(
            is_proxied=True,
            environment=released.environment_of(_WAITING_RELEASE),
            prefixes={1: CURRENT_BUILD, 2: CURRENT_BUILD},
        )

    def inject(self, stage: Stage) -> None:
        for node in stage.arena.nodes:
            self._strike(stage, node)

    def _strike(self, stage: Stage, leader: Node) -> None:
        arena = stage.arena
        wait_until(lambda: all_vote(leader), "the cluster can lose a member")
        for node, seconds in zip(arena.nodes, (0.3, 0.8, 0.5), strict=True):
            arena.move_leader(leader)
            for link in arena.network.around(node.name):
                link.close = 1.0
            stage.hold(seconds)
            arena.network.heal()
            stage.wait_writes(1, "after the reset")
        arena.move_leader(leader)
        leader.kill()
        stage.wait_writes(1, "without the leader")
        leader.start_serving()
        stage.strikes += 1
