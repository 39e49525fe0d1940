"""Rebuilds a store while its gateways are running, as happens after a reader crashes on a damaged page."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from tests.simulation.node import SimulatedNode
from tests.simulation.world import World
from zetcd.actors.actor import APPLY, WATCH
from zetcd.runtime.lmdb import trust
from zetcd.runtime.mailbox import Address

#: How long to wait for a gateway to block on the apply actor, in seconds.
_SNARE_SECONDS: Final = 0.5


class Rebuilds:
    """Triggers a few store rebuilds in half of the runs.

    The log replay may be slow, and a gateway may be busy while it runs.
    """

    def __init__(
        self, world: World, nodes: Sequence[SimulatedNode], is_over: Callable[[], bool]
    ) -> None:
        self._world = world
        self._rng = world.rng("rebuilds")
        self._nodes = nodes
        self._is_over = is_over

    def start(self) -> None:
        """Schedule the rebuilds at random times."""
        for _ in range(self._rng.choice((0, 0, 2, 3))):
            self._world.after(self._rng.uniform(1.5, 5.0), self._set_snare)

    def _set_snare(self) -> None:
        """Stall every apply actor, and target the first member on which a read blocks, or else a random one."""
        if self._is_over():
            return
        nodes = [each for each in self._nodes if each.is_wanted]
        is_sprung = False

        def spring(node: SimulatedNode, gateway: Address | None) -> None:
            nonlocal is_sprung
            if is_sprung or self._is_over():
                return
            is_sprung = True
            for each in nodes:
                if APPLY in each.processes:
                    each.processes[APPLY].resume()
            if gateway is not None:
                node.pause(gateway, self._rng.uniform(0.15, 0.4))
            self._world.after(self._rng.uniform(0.005, 0.05), lambda: self._rebuild(node))

        for node in nodes:
            node.on_apply_wait = spring
            node.pause(APPLY, _SNARE_SECONDS)
        if nodes:
            self._world.after(_SNARE_SECONDS, lambda: spring(self._rng.choice(nodes), None))

    def _rebuild(self, node: SimulatedNode) -> None:
        if WATCH not in node.processes:
            return
        self._world.note("rebuild", node.name)
        # Suspend any pending disk fault so that it hits the actors instead of this call.
        before_call, node.disk.before_call = node.disk.before_call, None
        trust.distrust(Path(node.config.store_dir()), node.disk)
        node.disk.before_call = before_call
        node.crash_actor(WATCH)
        node.slow_replay_seconds = self._rng.choice((0.0, 1.0, 1.5))
