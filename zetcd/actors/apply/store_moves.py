"""Moves a store to disk when it outgrows its memory budget, and back into memory when it fits again.

The store is moved by defragmenting it, so the member continues to serve requests. If memory runs out before the copy is
complete, the apply actor stops applying entries and copies the whole file at once.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

import structlog

from zetcd.actors.apply.background_work import BackgroundWork, Store
from zetcd.actors.apply.pending_responses import PendingResponses
from zetcd.actors.apply.store_return import ReturnRule
from zetcd.core.mvcc.backend import Table
from zetcd.messages.node import MetricSample
from zetcd.runtime.files.background import in_background
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.placement import STORE_BYTES_MIN, MemoryPlacement
from zetcd.runtime.memory_budget import with_growth
from zetcd.telemetry.metrics import sample

#: How often to check the memory budget while the apply actor is busy. When idle, it checks once per status report.
_CHECK_SECONDS: Final = 0.2
#: How often to check the budget, even when idle, while the store uses memory that the member's processes may need.
_RESERVE_CHECK_SECONDS: Final = 0.05
#: The budget is also checked whenever the file has grown by this much. A small tmpfs can fill up between timed checks.
_CHECK_BYTES: Final = 1024 * 1024
#: How long to wait before retrying a failed move. The usual cause of failure is a full disk.
_RETRY_SECONDS: Final = 10.0
#: How often to measure an on-disk store. Measuring walks the free page list.
_MEASURE_SECONDS: Final = 5.0
#: A store does not return while a sync takes longer than this, because the move ends with syncs that block writes.
_SYNC_SECONDS_MAX: Final = 1.0


def moves_of(
    store: Store, background: BackgroundWork, responses: PendingResponses
) -> StoreMoves | None:
    """Create the `StoreMoves` for a store, or return None if the member has no memory directory."""
    if isinstance(store, DefragmentableStore) and isinstance(store.placement, MemoryPlacement):
        return StoreMoves(store, store.placement, background, lambda: responses.defragmented(""))
    return None


def memory_samples(moves: StoreMoves | None) -> tuple[MetricSample, ...]:
    """Return the store's location and memory budget, for /metrics."""
    return (
        sample("zetcd_store_in_memory", moves is not None and moves.is_in_memory),
        sample("zetcd_store_memory_budget_bytes", reported_budget(moves)),
    )


def reported_budget(moves: StoreMoves | None) -> int:
    """Return the store's rounded memory budget, in bytes."""
    return 0 if moves is None else _round_down(moves.budget.soft_bytes)


def _round_down(size: int) -> int:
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
        self.is_in_memory = placement.directories.is_in_memory()
        self.budget = placement.budget(placement.held_bytes())
        self._next_copy = 0.0
        self._next_check = 0.0
        self._checked_bytes = 0
        #: The shortages that keep the store on disk.
        self.shortages: tuple[str, ...] = ()
        self._rule = ReturnRule()
        if placement.was_refused():
            self._rule.evicted()
        #: Whether it counts as an eviction if the store is on disk when the running copy ends. It does not count if the
        #: store leaves memory only because there is no room for two copies.
        self._counts_as_eviction = False
        self._used_bytes = 0
        self._next_measure = 0.0
        #: The test of the disk that precedes a return.
        self._probe: Future[float] | None = None
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def advance(self, now: float) -> None:
        """Check the budget if a check is due. Call this only between transactions."""
        size = self._placement.file_bytes() if self.is_in_memory else 0
        if now >= self._next_check or size >= self._checked_bytes + _CHECK_BYTES:
            self._checked_bytes = size
            self._next_check = self.check(now)

    def wake_at(self) -> float:
        return self._next_check if self._uses_reserve() else float("inf")

    def _uses_reserve(self) -> bool:
        return self.is_in_memory and self.budget.uses_reserve

    def check(self, now: float) -> float:
        """Start moving the store if necessary, and return the time of the next check."""
        if self.is_in_memory:
            self._measure_index()
        held = self._placement.held_bytes()
        self.budget = self._placement.budget(held)
        if held > self.budget.hard_bytes:
            self._evict_now()
        elif self._store.is_defragmenting:
            if held > self.budget.soft_bytes:
                self._background.copy_pace.stop_pausing_at(now)
        elif not self.is_in_memory and self._placement.prefers_memory:
            self._consider_return(now)
        elif held > self.budget.soft_bytes and now >= self._next_copy:
            self._log.info(
                "the store exceeds its memory budget", bytes=held, budget=self.budget.soft_bytes
            )
            self._counts_as_eviction = with_growth(self._measure()) > self.budget.soft_bytes
            self._background.begin_defragmentation()
        return now + (_RESERVE_CHECK_SECONDS if self._uses_reserve() else _CHECK_SECONDS)

    def _measure_index(self) -> None:
        with self._store.read() as transaction:
            self._placement.index_bytes = transaction.leaf_bytes(Table.INDEX)

    def _measure(self) -> int:
        self._measure_index()
        return max(self._store.size().used_bytes, STORE_BYTES_MIN)

    def _consider_return(self, now: float) -> None:
        """Start moving the store into memory once it has fitted for long enough and the disk responds."""
        if now >= self._next_measure:
            self._used_bytes = self._measure()
            self._next_measure = now + _MEASURE_SECONDS
            self.shortages = self._placement.shortages(self._rule.needed_bytes(self._used_bytes))
        is_due = self._rule.is_due(self._used_bytes, self.budget, now)
        probe = self._probe
        if probe is None:
            if is_due and now >= self._next_copy:
                self._probe = in_background(self._placement.sync_seconds)
        elif probe.done():
            self._probe = None
            if probe.exception() is not None or probe.result() > _SYNC_SECONDS_MAX:
                self._next_copy = now + _RETRY_SECONDS
            elif is_due and self._placement.fits_copy(self._measure()):
                self._counts_as_eviction = True
                self._background.begin_defragmentation()

    def defragmentation_ended(self, failure: str, now: float) -> None:
        """Handle the end of a defragmentation. ``failure`` is the error text, or empty on success."""
        if failure:
            self._next_copy = now + _RETRY_SECONDS
        self._record_location()

    def _evict_now(self) -> None:
        if self._store.is_defragmenting:
            self._store.cancel_defragmentation("memory is running low")
            self._background.abort_defragmentation()
        held = self._placement.held_bytes()
        if held <= self.budget.hard_bytes:
            # Discarding the copy has freed enough memory.
            self._next_copy = 0.0
            return
        self._log.warning(
            "low memory; pausing writes while the store moves to disk",
            bytes=held,
            budget=self.budget.soft_bytes,
        )
        self._store.reopen_after(self._placement.move_to_disk)
        self._on_replaced()
        self._counts_as_eviction = True
        self._record_location()

    def _record_location(self) -> None:
        was_in_memory, self.is_in_memory = (
            self.is_in_memory,
            self._placement.directories.is_in_memory(),
        )
        if self._counts_as_eviction and not self.is_in_memory:
            self._rule.evicted()
        else:
            self._rule.end_wait()
        self._counts_as_eviction = False
        self._probe = None
        self._next_measure = 0.0
        self.shortages = ()
        if was_in_memory and not self.is_in_memory:
            self._log.warning("moved the store to disk; disk latency now affects requests")
        elif self.is_in_memory and not was_in_memory:
            self._log.info("the store has moved into memory")
