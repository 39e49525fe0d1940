"""Simulates a rolling upgrade to the current code, one node at a time, while all other activity continues."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.simulation.node import SimulatedNode
from tests.simulation.world import World

_LOOK_SECONDS: Final = 0.05
#: The range of the pause between upgrading one node and the next.
_PAUSE_SECONDS: Final = (0.1, 1.5)
#: The possible downtimes for a node. After the longest one, the node may need a snapshot from the leader.
_DOWN_SECONDS: Final = (0.0, 0.3, 2.0)
#: The fraction of nodes that crash instead of shutting down gracefully.
_CRASH_CHANCE: Final = 0.2
#: The fraction of nodes that are rolled back immediately after their upgrade and then upgraded again.
_ROLL_BACK_CHANCE: Final = 0.25
#: The fraction of runs in which the whole upgrade is rolled back after it has finished.
_UNDO_CHANCE: Final = 0.3


class Upgrades:
    """Upgrades all nodes that run the previous release, in random order."""

    def __init__(self, world: World, nodes: Sequence[SimulatedNode]) -> None:
        """Prepare to upgrade ``nodes``, whether or not they are members."""
        self._world = world
        self._rng = world.rng("upgrades")
        self._nodes = nodes
        #: The node that was just upgraded, if it is rolled back in the next step.
        self._again: SimulatedNode | None = None
        rng = world.rng("roll-backs")
        self._to_roll_back = [
            e for e in nodes if e.is_released and rng.random() < _ROLL_BACK_CHANCE
        ]
        #: Whether all nodes go back once all have been upgraded, and are then upgraded again.
        self._is_undone = world.is_upgraded and rng.random() < _UNDO_CHANCE
        self._going_back: list[SimulatedNode] = []

    @property
    def is_over(self) -> bool:
        """Whether all nodes have been upgraded and no rollbacks are pending."""
        is_pending = self._is_undone or self._going_back or self._to_roll_back
        return not is_pending and not any(node.is_released for node in self._nodes)

    def start(self) -> None:
        """Schedule the first upgrade for shortly after the cluster is bootstrapped."""
        if not self.is_over:
            self._world.after(self._rng.uniform(1.0, 3.0), self._next)

    def _next(self) -> None:
        left = [node for node in self._nodes if node.is_released]
        if not left and self._again is None and self._is_undone:
            self._world.note("undone", "all members")
            self._is_undone, self._going_back = False, list(self._nodes)
        if self.is_over:
            return
        node = self._again or next(iter(self._going_back), None) or self._rng.choice(left)
        if node.is_held:
            self._world.after(_LOOK_SECONDS, self._next)
            return
        node.is_held = True
        if self._rng.random() < _CRASH_CHANCE:
            node.crash(is_power_loss=self._rng.random() < 0.5)
        else:
            node.stop()
        self._upgrade(node)

    def _upgrade(self, node: SimulatedNode) -> None:
        """Wait until the machine is down, and install the other version."""
        if node.is_up:
            self._world.after(_LOOK_SECONDS, lambda: self._upgrade(node))
            return
        if node.is_released:
            node.upgrade()
            self._again = node if node in self._to_roll_back else None
        else:
            node.roll_back()
            (self._going_back or self._to_roll_back).remove(node)
            self._again = None
        self._world.after(self._rng.choice(_DOWN_SECONDS), lambda: self._start(node))

    def _start(self, node: SimulatedNode) -> None:
        node.is_held = False
        if node.is_wanted:
            node.start()
        self._world.after(self._rng.uniform(*_PAUSE_SECONDS), self._next)
