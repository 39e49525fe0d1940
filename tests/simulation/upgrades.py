"""A rolling upgrade: one machine after the other gets today's version, and everything else goes on."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.simulation.node import SimulatedNode
from tests.simulation.world import World

_LOOK_SECONDS: Final = 0.05
#: From one machine to the next.
_PAUSE_SECONDS: Final = (0.1, 1.5)
#: How long a machine is down. After the longest, its leader may have to send it a snapshot.
_DOWN_SECONDS: Final = (0.0, 0.3, 2.0)
#: Share of the machines that are not stopped in good order.
_CRASH_CHANCE: Final = 0.2
#: Share of the machines that are rolled back right after their upgrade, and then upgraded again.
_ROLL_BACK_CHANCE: Final = 0.25


class Upgrades:
    """Upgrades all machines that have the released version, in any order."""

    def __init__(self, world: World, nodes: Sequence[SimulatedNode]) -> None:
        """Upgrade ``nodes``, members or not."""
        self._world = world
        self._rng = world.rng("upgrades")
        self._nodes = nodes
        #: It was upgraded or rolled back last, and is the next one too.
        self._again: SimulatedNode | None = None
        rng = world.rng("roll-backs")
        for node in nodes:
            node.will_roll_back = node.is_released and rng.random() < _ROLL_BACK_CHANCE

    @property
    def is_over(self) -> bool:
        """Whether nobody has the released version any more, or will have it again."""
        return not any(node.needs_old_rules for node in self._nodes)

    def start(self) -> None:
        """Begin soon after the cluster was founded."""
        if not self.is_over:
            self._world.after(self._rng.uniform(1.0, 3.0), self._next)

    def _next(self) -> None:
        left = [node for node in self._nodes if node.is_released]
        if not left and self._again is None:
            return
        node = self._again or self._rng.choice(left)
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
            self._again = node if node.will_roll_back else None
        else:
            if self._is_incomplete(node):
                node.roll_back()
            node.will_roll_back = False
            self._again = node if node.is_released else None
        self._world.after(self._rng.choice(_DOWN_SECONDS), lambda: self._start(node))

    def _is_incomplete(self, node: SimulatedNode) -> bool:
        """Return whether the upgrade stays incomplete even if a member is removed: only then may ``node`` go back."""
        members = {each.id for each in node.last_table.members}
        return sum(each.is_released and each.node_id in members for each in self._nodes) >= 2

    def _start(self, node: SimulatedNode) -> None:
        node.is_held = False
        if node.is_wanted:
            node.start()
        self._world.after(self._rng.uniform(*_PAUSE_SECONDS), self._next)
