"""Runs the log's background work on a simulated disk, interleaved with the wal actor at every disk call."""

from __future__ import annotations

import mmap
import random
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from tests.doubles.log_files import MemoryLogFiles
from tests.doubles.tasks import SeededTasks
from tests.simulation.invariants.durable_member import LOG_DIRECTORY
from zetcd.actors.actor import Actor
from zetcd.runtime.files.log_background import LogBackground

if TYPE_CHECKING:
    from tests.simulation.node import SimulatedNode

#: The durations of a batch on a fast, a slow and a very slow disk, and the chance that a batch draws a new one.
_BATCH_SECONDS: Final = (0.0, 0.0, 0.2, 0.6)
_CHANGE_CHANCE: Final = 0.1
#: From this time on, tasks no longer fall behind. A slow task would otherwise need minutes to delete the old segments.
_FAIR_FROM_SECONDS: Final = 45.0


class SimulatedBackground(LogBackground):
    """The production code with drawn batch durations, because a simulated sync takes no time."""

    def __init__(self, node: SimulatedNode, rng: random.Random) -> None:
        self._node, self._disk, self._rng = node, node.disk, rng
        self._drawn_seconds = 0.0

        def now() -> float:
            return node.clock.now() + self._drawn_seconds

        # Spare segments consist of whole pages, so only the larger size leaves room for a reserve.
        size = rng.choice((1, 8)) * mmap.PAGESIZE
        files, tasks = MemoryLogFiles(node.disk), SeededTasks(rng, now)
        super().__init__(LOG_DIRECTORY, size, files=files, now=now, tasks=tasks)
        node.world.callback(tasks.kill)

    def run_beside(self, actor: Actor) -> None:
        """Let the tasks run during the actor's iterations, so that a fault in a task ends the actor's process."""
        actor.run_once = partial(self._interleave, actor.run_once)

    def _interleave(self, run_once: Callable[[], None]) -> None:
        self._disk.preempt = self.tasks.preempt
        try:
            self.tasks.preempt()
            if self._node.world.now >= _FAIR_FROM_SECONDS:
                self.tasks.settle()
            run_once()
        finally:
            self._disk.preempt = None

    def record_batch(self, size: int, seconds: float, *, needs_spare: bool) -> None:
        if self._rng.random() < _CHANGE_CHANCE:
            self._files.latency = self._rng.choice(_BATCH_SECONDS)
        seconds = self._files.latency
        self._drawn_seconds += seconds
        # A run is short, so a fast batch counts several times toward the reserve.
        for _ in range(1 if seconds else 8):
            super().record_batch(size, seconds, needs_spare=needs_spare)

    def take_spare(self) -> int | None:
        if self.has_reserve:
            self._node.world.note("reserve", self._node.name)
        zeros = super().take_spare()
        if zeros is not None:
            self._node.world.note("spare", f"{self._node.name} {zeros}")
        return zeros

    def close(self) -> None:
        # The simulator handles a fault only during an iteration, so a pending one is left for the next process.
        before_call, self._disk.before_call = self._disk.before_call, None
        super().close()
        self._disk.before_call = before_call
