"""Measures how much memory the clients' snapshots may use, and tells the apply actor how much they do use."""

from __future__ import annotations

from typing import Final

from zetcd.runtime.lmdb.placement import MemoryPlacement, Placement

#: How often the budget is measured while snapshots use it.
_MEASURE_SECONDS: Final = 0.05


class SnapshotMemory:
    """The memory budget that all snapshots share. It is 0 on a member that never keeps its store in memory."""

    def __init__(self, placement: Placement | None) -> None:
        self._placement = placement if isinstance(placement, MemoryPlacement) else None
        self._budget_bytes = 0
        self._store_bytes = 0
        self.next_measure = 0.0
        self.record_use(0)

    def set_store_bytes(self, store_bytes: int) -> None:
        """Record the size of the store, which needs memory even if it is on disk."""
        self._store_bytes = store_bytes
        self.next_measure = 0.0

    def record_use(self, used_bytes: int) -> None:
        if self._placement is not None:
            self._placement.record_snapshot_bytes(used_bytes)

    def must_discard(self) -> bool:
        """Return whether no time is left to move a snapshot to the disk. Any thread may call this."""
        if self._placement is None or not self._placement.is_memory_exhausted():
            return False
        # The store's budget would otherwise count the freed memory twice until the actor's loop runs again.
        self.record_use(0)
        return True

    def room_bytes(self, used_bytes: int, now: float) -> int:
        """Return how much more memory the snapshots may use. The result is negative if they must give some back."""
        if self._placement is not None and now >= self.next_measure:
            self.next_measure = now + _MEASURE_SECONDS
            self.record_use(used_bytes)
            self._budget_bytes = self._placement.snapshot_budget(self._store_bytes)
        return self._budget_bytes - used_bytes
