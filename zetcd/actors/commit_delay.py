"""Decides how long the wal actor waits between two syncs on a slow disk, without doing any I/O.

A client that has just been answered often writes again at once. If the next sync has already started by then, the write
waits for two syncs, and throughput is half of what the disk allows. A short delay lets it join the next batch instead.
See docs/decisions/0131.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final

from zetcd.common.scalars import Index
from zetcd.core.raft.log_tail import entries_bytes
from zetcd.messages.raft import HardState
from zetcd.messages.storage import LogRead, StorageAppend

#: The number of recent syncs that the rule considers.
SYNCS_COUNT: Final = 4
#: After a faster sync, the delay would be too short for a client to receive its answer and write again.
_SLOW_SECONDS: Final = 0.02
#: The delay as a fraction of a sync. It makes the puts of independent clients slower by a third of this fraction.
_SHARE: Final = 0.15
_DELAY_SECONDS_MAX: Final = 0.05
#: A larger batch counts as full. Its sync is probably limited by bandwidth, which an idle disk would waste.
_FULL_BYTES: Final = 256 * 1024


class CommitDelay:
    """Delays a sync if all recent syncs were slow, and several writes were in flight during one of them."""

    def __init__(self) -> None:
        #: The time before which the next sync should not start.
        self.until = 0.0
        self._seconds = deque([0.0], maxlen=SYNCS_COUNT)
        self._commit: Index = 0
        self._syncs_since_overlap = SYNCS_COUNT

    def record_sync(self, batch: Iterable[StorageAppend], seconds: float, now: float) -> None:
        """Record that writing and syncing ``batch`` took ``seconds`` and has just ended."""
        self._seconds.append(seconds)
        self._syncs_since_overlap += 1
        for append in batch:
            if append.hard_state is not None:
                self._commit = append.hard_state.commit
            # A lone writer's entry directly follows the commit index, even on a member whose disk lags behind.
            if append.entries and append.entries[-1].index > self._commit + 1:
                self._syncs_since_overlap = 0
        is_useful = min(self._seconds) >= _SLOW_SECONDS and self._syncs_since_overlap < SYNCS_COUNT
        # A member whose sync took twice as long also waits twice as long, which keeps it in step with the others.
        self.until = now + min(_SHARE * seconds, _DELAY_SECONDS_MAX) if is_useful else 0.0


def can_wait(pending: Iterable[StorageAppend | LogRead], synced: HardState, bytes_max: int) -> bool:
    """Return whether the requests hold less than a full batch of entries, and no read, term, vote or snapshot."""
    size = 0
    for request in pending:
        if isinstance(request, LogRead) or request.snapshot is not None:
            return False
        state = request.hard_state
        if state is not None and (state.term != synced.term or state.vote != synced.vote):
            return False
        size += entries_bytes(request.entries)
    return 0 < size < min(bytes_max, _FULL_BYTES)
