"""Decides how long the wal actor waits between two syncs on a slow disk, without doing any I/O.

A client that has just been answered often writes again at once. If the next sync has already started by then, the write
waits for two syncs, and throughput is half of what the disk allows. A short delay lets it join the next batch instead.
See "Batching" in docs/internals/slow-disks.md.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final

from zetcd.common.scalars import Index
from zetcd.messages.raft import HardState
from zetcd.messages.storage import LogRead, StorageAppend

#: The number of recent syncs that the rule considers.
SYNCS_COUNT: Final = 4
#: After a faster sync, the delay would be too short for a client to receive its answer and write again.
_SLOW_SECONDS: Final = 0.02
#: The longest delay, as a fraction of a sync.
_SHARE: Final = 0.2
_DELAY_SECONDS_MAX: Final = 0.05
#: The clients are back once they have written this much of what was answered. The sizes of their writes vary a little.
_RETURNED_SHARE: Final = 0.95
#: A larger batch counts as full. Its sync is probably limited by bandwidth, which an idle disk would waste.
_FULL_BYTES: Final = 256 * 1024


class CommitDelay:
    """Delays a sync until the clients are back, if all recent syncs were slow and writes overlapped in one of them."""

    def __init__(self, batch_bytes_max: int) -> None:
        #: The time at which the delay ends even if the clients are not back.
        self.until = 0.0
        self._full_bytes = min(batch_bytes_max, _FULL_BYTES)
        self._seconds = deque([0.0], maxlen=SYNCS_COUNT)
        self._syncs_since_overlap = SYNCS_COUNT
        self._state = HardState(0, 0, 0)
        #: The last index and the size of the most recent batch.
        self._synced_index: Index = 0
        self._synced_bytes = 0

    def record_sync(self, batch: Iterable[StorageAppend], seconds: float, now: float) -> None:
        """Record that writing and syncing ``batch`` took ``seconds`` and has just ended."""
        self._seconds.append(seconds)
        self._syncs_since_overlap += 1
        self._synced_bytes = 0
        for append in batch:
            self._state = append.hard_state or self._state
            for entry in append.entries if seconds >= _SLOW_SECONDS else ():
                self._synced_index = entry.index
                self._synced_bytes += len(entry.data)
                # A lone writer's entry directly follows the commit index, even on a member whose disk lags behind.
                if entry.index > self._state.commit + 1:
                    self._syncs_since_overlap = 0
        is_useful = min(self._seconds) >= _SLOW_SECONDS and self._syncs_since_overlap < SYNCS_COUNT
        self.until = now + min(_SHARE * seconds, _DELAY_SECONDS_MAX) if is_useful else 0.0

    def can_wait(self, pending: Iterable[StorageAppend | LogRead]) -> bool:
        """Return whether the clients are still missing, and there is no full batch, read, term, vote or snapshot.

        All members see the clients return at the same moment, which keeps their syncs in step.
        """
        state = self._state
        total = 0
        returned = 0
        for request in pending:
            if isinstance(request, LogRead) or request.snapshot is not None:
                return False
            state = request.hard_state or state
            size = sum([len(entry.data) for entry in request.entries])
            total += size
            if state.commit >= self._synced_index:
                returned += size
        if state.term != self._state.term or state.vote != self._state.vote:
            return False
        return 0 < total < self._full_bytes and returned < _RETURNED_SHARE * self._synced_bytes
