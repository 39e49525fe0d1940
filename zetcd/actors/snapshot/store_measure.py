"""Incrementally computes the total size of a store's live keys and history, like ``zetcdctl du``."""

from __future__ import annotations

import sys
from typing import Final

from zetcd.config.sections import GatewayConfig
from zetcd.core.mvcc.backend import ReadTransaction
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.view import View
from zetcd.gateway.reads.sizes import measure_children
from zetcd.gateway.reads.turn import ReadIteration, Slices
from zetcd.messages.browse import SizesRequest, SizesResponse
from zetcd.messages.limits import Budget

#: The approximate storage overhead of each change to a key, covering its headers and its index entry.
_CHANGE_BYTES: Final = 100


class StoreMeasure:
    """Measures the size of a store's live keys and history in a single pass."""

    def __init__(self) -> None:
        self.live_bytes = 0
        self.history_bytes = 0
        self._iteration = ReadIteration(GatewayConfig())
        self._start = b""
        self._slices: Slices | None = None

    def step(self, transaction: ReadTransaction) -> bool:
        """Do about a millisecond of work, and return whether the measurement is complete."""
        self._iteration.transaction = transaction
        self._iteration.view = View(transaction)
        if self._slices is None:
            request = SizesRequest(separator=b"/", start=self._start, larger_than=sys.maxsize)
            self._slices = measure_children(
                self._iteration, request, Meter(Budget()), [(b"\0", None)]
            )
        page = next(self._slices).response
        if not isinstance(page, SizesResponse):
            return False
        self.live_bytes += page.total.live_bytes + _CHANGE_BYTES * page.total.keys
        self.history_bytes += page.total.history_bytes + _CHANGE_BYTES * page.total.old_revisions
        self._start = page.next
        self._slices = None
        return not page.next
