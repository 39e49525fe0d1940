"""Monitors an in-memory store, and moves it to disk when it outgrows its memory budget.

The store is moved by defragmenting it, so the member continues to serve requests. If memory runs out before the copy is
complete, the apply actor stops applying entries and copies the whole file at once.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

from zetcd.actors.apply.answers import Answers
from zetcd.actors.apply.background_work import BackgroundWork, Store
from zetcd.messages.node import Figure
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.placement import MemoryPlacement
from zetcd.telemetry.metrics import sample

#: How often to check the memory budget while the apply actor is busy. When idle, it checks once per status report.
_CHECK_SECONDS: Final = 0.2
#: How long to wait before retrying a failed move. The usual cause of failure is a full disk.
_RETRY_SECONDS: Final = 10.0


def moves_of(store: Store, background: BackgroundWork, answers: Answers) -> StoreMoves | None:
    """Create the `StoreMoves` for a store, or return None if the member has no memory directory."""
    if isinstance(store, DefragmentableStore) and isinstance(store.placement, MemoryPlacement):
        return StoreMoves(store, store.placement, background, lambda: answers.defragmented(""))
    return None


def memory_samples(moves: StoreMoves | None) -> tuple[Figure, ...]:
    """Return the store's location and memory budget, for /metrics."""
    return (
        sample("zetcd_store_in_memory", moves is not None and moves.is_in_memory),
        sample("zetcd_store_memory_budget_bytes", reported_budget(moves)),
    )


def reported_budget(moves: StoreMoves | None) -> int:
    """Return the store's rounded memory budget, in bytes."""
    return 0 if moves is None else _rounded(moves.budget.soft_bytes)


def _rounded(size: int) -> int:
    """Round down to five significant bits, so that small changes in free memory do not trigger new reports."""
    shift = max(0, size.bit_length() - 5)
    return size >> shift << shift


class StoreMoves:
    """Keeps a store within its memory budget."""

    def __init__(
        self,
        store: DefragmentableStore,
        placement: MemoryPlacement,
        background: BackgroundWork,
        on_replaced: Callable[[], None],
    ) -> None:
        """``on_replaced`` is called to notify the readers if the whole file is copied in a single step."""
        self._store = store
        self._placement = placement
        self._background = background
        self._on_replaced = on_replaced
        self.is_in_memory = placement.places.is_in_memory()
        self.budget = placement.budget(placement.held_bytes())
        self._next_copy = 0.0
        #: Whether to try moving the store back into memory. It might have been moved to disk just because there was not
        #: enough memory for both the store and a copy.
        self._may_return = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def check(self, now: float) -> float:
        """Start moving the store if necessary, and return the time of the next check.

        Call this only between transactions.
        """
        held = self._placement.held_bytes()
        self.budget = self._placement.budget(held)
        if held > self.budget.hard_bytes:
            self._leave_at_once(held)
        elif self._store.is_defragmenting:
            if held > self.budget.soft_bytes:
                self._background.copy_pace.hurry_from(now)
        elif held > self.budget.soft_bytes and now >= self._next_copy:
            self._log.info(
                "the store exceeds its memory budget", bytes=held, budget=self.budget.soft_bytes
            )
            self._background.begin_defragmentation()
        elif self._may_return:
            self._may_return = False
            if self._placement.admits_copy(self._store.size().used_bytes):
                self._background.begin_defragmentation()
        return now + _CHECK_SECONDS

    def file_ended(self, failure: str, now: float) -> None:
        """Handle the end of a defragmentation. ``failure`` is the error text, or empty on success."""
        if failure:
            self._next_copy = now + _RETRY_SECONDS
        else:
            self._note_place()
            self._may_return = not self.is_in_memory

    def _leave_at_once(self, held: int) -> None:
        if self._store.is_defragmenting:
            self._store.cancel_defragmentation("memory is running low")
            self._background.abort_defragmentation()
        if not self._placement.places.is_in_memory():
            return
        self._log.warning(
            "memory is short: writes wait while the store moves to the disk",
            bytes=held,
            budget=self.budget.soft_bytes,
        )
        self._store.reopen_after(self._placement.move_to_disk)
        self._on_replaced()
        self._note_place()

    def _note_place(self) -> None:
        was_in_memory, self.is_in_memory = self.is_in_memory, self._placement.places.is_in_memory()
        if was_in_memory and not self.is_in_memory:
            self._log.warning("the store has moved to the disk: a slow disk now delays calls")
        elif self.is_in_memory and not was_in_memory:
            self._log.info("the store has moved into memory")
