"""Decides when an on-disk store returns to memory, without doing any I/O.

Moving a store out of memory can block writes, so a store must not keep moving back and forth. After an eviction, it has
to fit with room to grow for some minutes, and each further eviction doubles that time. A store that was never evicted
returns as soon as it fits, just as it would at startup.
"""

from __future__ import annotations

from typing import Final

from zetcd.runtime.memory_budget import MemoryBudget, with_growth

#: How long a store must fit after its first eviction.
WAIT_SECONDS_MIN: Final = 120.0
WAIT_SECONDS_MAX: Final = 3600.0
_NEVER: Final = float("inf")


class ReturnRule:
    """Tracks how long an on-disk store has fitted within its memory budget."""

    def __init__(self) -> None:
        self._is_evicted = False
        self._wait_seconds = WAIT_SECONDS_MIN / 2
        self._fits_since = _NEVER

    def evicted(self) -> None:
        """Record that the store was forced out of memory, or that an attempt to bring it back failed."""
        self._is_evicted = True
        self._wait_seconds = min(2 * self._wait_seconds, WAIT_SECONDS_MAX)
        self._fits_since = _NEVER

    def end_wait(self) -> None:
        """Let the store return as soon as it fits, until its next eviction. A requested defragmentation does this."""
        self._is_evicted = False

    def needed_bytes(self, store_bytes: int) -> int:
        """Return the budget that a store of the given size needs in order to return."""
        return with_growth(store_bytes) if self._is_evicted else store_bytes

    def is_due(self, store_bytes: int, budget: MemoryBudget, now: float) -> bool:
        """Record whether the store fits at the moment, and return whether it has fitted for long enough."""
        if self.needed_bytes(store_bytes) > budget.soft_bytes:
            self._fits_since = _NEVER
            return False
        self._fits_since = min(self._fits_since, now)
        return not self._is_evicted or now >= self._fits_since + self._wait_seconds
