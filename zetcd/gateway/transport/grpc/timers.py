"""A timer wheel for large numbers of deadlines that rarely expire. Each deadline uses two dictionary entries.

Deadlines are rounded up to 50 ms slots, with progressively coarser slots for deadlines that are more than a minute or
an hour away. This is precise enough, because clients enforce their own deadlines and the server only has to clean up
abandoned calls.
"""

from __future__ import annotations

import heapq
from typing import Final

_SLOTS_PER_SECOND: Final = 20
_MINUTE: Final = 60 * _SLOTS_PER_SECOND
_HOUR: Final = 60 * _MINUTE
#: Deadlines further in the future than this are effectively infinite.
_HORIZON: Final = 30 * 24 * _HOUR


class TimerWheel[T]:
    """Groups items by the time slot in which they are due.

    Invariants:
        - `_heap` contains each slot number in `_slots` exactly once.
        - An item remains in the slot returned by `add` until it is removed or its timer fires.
    """

    def __init__(self) -> None:
        self._slots: dict[int, dict[int, T]] = {}
        self._heap: list[int] = []

    def add(self, key: int, item: T, at: float, now: float) -> int:
        """Schedule ``item`` for time ``at``, and return the slot number to pass to `remove`."""
        slot = int(at * _SLOTS_PER_SECOND) + 1
        distance = slot - int(now * _SLOTS_PER_SECOND)
        if distance > _MINUTE:
            distance = min(distance, _HORIZON)
            grain = _SLOTS_PER_SECOND if distance <= _HOUR else _MINUTE
            slot = -(-(int(now * _SLOTS_PER_SECOND) + distance) // grain) * grain
        items = self._slots.get(slot)
        if items is None:
            items = self._slots[slot] = {}
            heapq.heappush(self._heap, slot)
        items[key] = item
        return slot

    def remove(self, key: int, slot: int) -> None:
        """Cancel an item's timer. This does nothing if the timer has already fired."""
        items = self._slots.get(slot)
        if items is not None:
            items.pop(key, None)

    def take_due(self, now: float) -> list[T]:
        """Remove and return the items that are due, in slot order."""
        due: list[T] = []
        current = int(now * _SLOTS_PER_SECOND)
        while self._heap and self._heap[0] <= current:
            due.extend(self._slots.pop(heapq.heappop(self._heap)).values())
        return due

    def next_due(self) -> float | None:
        """Return the earliest time at which an item may be due, or None if nothing is scheduled."""
        while self._heap and not self._slots[self._heap[0]]:
            del self._slots[heapq.heappop(self._heap)]
        return self._heap[0] / _SLOTS_PER_SECOND if self._heap else None
