"""Lets a busy gateway accept pending connections before it continues with background work.

The event loop accepts only one connection per iteration. If the actor did a full batch of work in every iteration, the
hundredth connection in a burst would have to wait for a hundred batches.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

#: The accept queue is assumed to be empty after this many event loop iterations without a new connection.
_IDLE_ITERATIONS: Final = 2
#: The maximum number of event loop iterations for which the actor's work is suspended.
ITERATIONS_MAX: Final = 64


class AcceptPacer:
    """Suspends the actor's work for a few event loop iterations after each new connection."""

    def __init__(self, suspend: Callable[[bool], None]) -> None:
        """``suspend`` is called with True to suspend the actor's work, and with False to resume it."""
        self._suspend = suspend
        self._iterations = 0
        self._idle_iterations = 0

    def accepted(self, *, is_busy: bool) -> None:
        """Record a new connection. ``is_busy`` means that work is scheduled for the next event loop iteration."""
        self._idle_iterations = 0
        if is_busy and not self._iterations:
            self._suspend(True)  # noqa: FBT003
            self._next_iteration()

    def _next_iteration(self) -> None:
        if self._iterations >= ITERATIONS_MAX or self._idle_iterations > _IDLE_ITERATIONS:
            self._iterations = 0
            self._suspend(False)  # noqa: FBT003
            return
        self._iterations += 1
        self._idle_iterations += 1
        asyncio.get_running_loop().call_soon(self._next_iteration)
