"""A priority queue for finding leases that are due. It is efficient if most leases are renewed in time.

The queue is a heap of (time, id) items with lazy deletion. When a lease is postponed, for example by a keep-alive, the
new time is recorded but the heap is not updated. The stale item is reinserted when it reaches the top of the heap.
"""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from typing import Final

from zetcd.common.scalars import LeaseID

#: Number of additional stale items allowed in the heap before it is rebuilt.
_STALE_ITEMS_MAX: Final = 64


class LeaseQueue:
    """A queue of leases ordered by due time, in seconds.

    Invariants:
        - Every lease in ``_due`` has a heap item that is scheduled no later than the lease's due time.
        - The heap size is at most twice the number of leases, plus a small constant.
    """

    __slots__ = ("_due", "_heap", "_queued")

    def __init__(self) -> None:
        #: The time at which each lease is due.
        self._due: dict[LeaseID, float] = {}
        #: Maps each lease to the due time of its earliest heap item.
        self._queued: dict[LeaseID, float] = {}
        self._heap: list[tuple[float, LeaseID]] = []

    def __len__(self) -> int:
        return len(self._due)

    def __contains__(self, lease: LeaseID) -> bool:
        return lease in self._due

    def push(self, lease: LeaseID, due: float) -> None:
        """Add a lease to the queue, or reschedule it if it is already queued."""
        self._due[lease] = due
        queued = self._queued.get(lease)
        if queued is None or due < queued:
            self._queued[lease] = due
            heappush(self._heap, (due, lease))
            self._rebuild_if_stale()

    def remove(self, lease: LeaseID) -> None:
        """Remove a lease, if it is queued."""
        self._due.pop(lease, None)

    def clear(self) -> None:
        self._due.clear()
        self._queued.clear()
        self._heap.clear()

    def next_due(self) -> float | None:
        """Return the earliest due time, or None if the queue is empty."""
        self._refresh_top()
        return self._heap[0][0] if self._heap else None

    def pop_due(self, now: float, limit: int) -> list[LeaseID]:
        """Remove and return up to ``limit`` leases that are due at ``now``, earliest first."""
        popped: list[LeaseID] = []
        while len(popped) < limit:
            self._refresh_top()
            if not self._heap or self._heap[0][0] > now:
                break
            _, lease = heappop(self._heap)
            del self._queued[lease]
            del self._due[lease]
            popped.append(lease)
        return popped

    def check(self) -> None:
        """Assert the invariants."""
        items = set(self._heap)
        for lease, due in sorted(self._due.items()):
            queued = self._queued[lease]
            assert queued <= due, "a heap item is scheduled later than its lease's due time"
            assert (queued, lease) in items, "a queued lease is missing from the heap"
        assert len(self._heap) <= 2 * len(self._due) + _STALE_ITEMS_MAX + 1

    def _refresh_top(self) -> None:
        """Drop or requeue stale items until the item at the top of the heap is up to date."""
        while self._heap:
            time, lease = self._heap[0]
            due = self._due.get(lease)
            is_current = self._queued.get(lease) == time
            if due == time and is_current:
                return
            heappop(self._heap)
            if not is_current:
                continue
            if due is None:
                del self._queued[lease]
            else:
                self._queued[lease] = due
                heappush(self._heap, (due, lease))

    def _rebuild_if_stale(self) -> None:
        """Rebuild the heap if it contains more stale items than leases."""
        if len(self._heap) <= 2 * len(self._due) + _STALE_ITEMS_MAX:
            return
        self._queued = dict(self._due)
        self._heap = [(due, lease) for lease, due in self._due.items()]
        heapify(self._heap)
