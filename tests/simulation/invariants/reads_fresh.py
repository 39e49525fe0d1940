"""Checks that a read index covers every write that was acknowledged before the read was requested.

Checking responses alone could miss a stale read index, because the store may already be far ahead of that index.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable

from tests.simulation.invariants.committed_immutable import CommittedImmutable
from tests.simulation.invariants.invariant import Invariant, require
from zetcd.common.scalars import Index


class ReadsFresh(Invariant):
    """Records the step at which each new highest index was acknowledged."""

    def __init__(self, committed: CommittedImmutable, step: Callable[[], int]) -> None:
        """Use ``step`` as the clock, as the simulated gateways do."""
        self._committed = committed
        self._step = step
        self._steps: list[int] = []
        self._indexes: list[Index] = [0]

    def acknowledged(self, batch: bytes) -> None:
        index = self._committed.index_of[batch]
        if index > self._indexes[-1]:
            self._steps.append(self._step())
            self._indexes.append(index)

    def read_confirmed(self, asked_at: int, index: Index) -> None:
        acknowledged = self._indexes[bisect_left(self._steps, asked_at)]
        require(
            index >= acknowledged,
            "reads fresh",
            f"a read asked for at step {asked_at} may begin at index {index}, "
            f"though {acknowledged} was acknowledged before",
        )
