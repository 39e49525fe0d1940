"""Decides how long the wal actor waits between two syncs on a slow disk, without doing any I/O.

A client that has just been answered often writes again at once. If the next sync has already started by then, the write
waits for two syncs, and throughput is half of what the disk allows. A delay lets it join the next batch instead.
For clients that write regardless of any answer, a delay only adds latency, so the rule learns which kind it serves.
See "Batching" in docs/internals/slow-disks.md.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import Index
from zetcd.messages.raft import HardState
from zetcd.messages.storage import LogRead, StorageAppend

#: The number of recent syncs that the rule considers.
SYNCS_COUNT: Final = 4
#: After a faster sync, the delay would be too short for a client to receive its answer and write again.
_SLOW_SECONDS: Final = 0.02
#: A larger batch counts as full. Its sync is probably limited by bandwidth, which an idle disk would waste.
_FULL_BYTES: Final = 256 * 1024

#: The limits of the short delay, as a fraction of the last sync and in seconds.
_SHORT_SHARE: Final = 0.2
_SHORT_SECONDS_MAX: Final = 0.05
#: The short delay ends once the clients have written this much of what was answered. Their writes vary in size.
_RETURNED_SHARE: Final = 0.95
#: There is no delay at all if the average miss ratio is higher, both of recent batches and after long delays.
_USELESS_MISS_RATIO: Final = 0.87
_USELESS_LONG_MISS_RATIO: Final = 0.75

#: The limits of the long delay, as a fraction of the fastest recent sync and in seconds.
_LONG_SHARE: Final = 0.8
_LONG_SECONDS_MAX: Final = 0.15
#: The long delay outlasts any gap between two writes that is shorter than this fraction of the delay so far.
_GAP_SHARE: Final = 0.25
#: A batch with a lower miss ratio earns the long delay a credit, and any other batch costs one.
_GOOD_MISS_RATIO: Final = 0.25
#: Fewer entries can arrive during a pause by chance, and do not justify more than the short delay.
_GOOD_ENTRIES_MIN: Final = 3
#: The credit at the start of a trial, and after many good batches.
_TRIAL_CREDIT: Final = 3
_CREDIT_MAX: Final = 8
#: Trials are one to two times this many syncs apart. The distance grows with each trial that fails.
_TRIAL_DISTANCES: Final = (16, 64, 256)
#: The weight of the latest batch in an average.
_WEIGHT: Final = 1 / 8


@dataclass(slots=True)
class _Round:
    """A batch, and the time in which its writes arrived."""

    previous_index: Index
    last_index: Index
    entry_sizes: list[int]
    #: The size of the entries that were proposed before the previous batch was committed.
    missed_bytes: int
    #: The duration of the previous sync, and of the pause after it.
    sync_seconds: float
    pause_seconds: float


class _Clients:
    """Learns which delay suits the clients, from the share of their writes that arrive during a sync.

    The *miss ratio* divides that share by the share of time that the sync took. It is 1 for independent clients, and 0
    if all clients return during the delay. Only a long delay reveals slow clients, so it gets a trial now and then.
    """

    def __init__(self) -> None:
        #: The delay is long while this is positive.
        self.credit = _TRIAL_CREDIT
        #: The average miss ratios since the last trial began, and after long delays.
        self._miss_ratio = 0.0
        self._long_miss_ratio = 0.0
        self._failed_trials = 1
        self._entries_per_sync = 0.0
        self._bytes_per_second = 0.0

    @property
    def are_independent(self) -> bool:
        return (
            self._miss_ratio > _USELESS_MISS_RATIO
            and self._long_miss_ratio > _USELESS_LONG_MISS_RATIO
        )

    def record(self, last: _Round) -> None:
        size, count = sum(last.entry_sizes), len(last.entry_sizes)
        seconds = last.sync_seconds + last.pause_seconds
        # The cap keeps one write after an idle period from outweighing many batches.
        miss_ratio = min(last.missed_bytes / size * seconds / last.sync_seconds, 2.0)
        self._miss_ratio += _WEIGHT * (miss_ratio - self._miss_ratio)
        if self.credit:
            is_cheap = last.pause_seconds < _SHORT_SHARE * last.sync_seconds
            is_good = miss_ratio < _GOOD_MISS_RATIO and (is_cheap or count >= _GOOD_ENTRIES_MIN)
            self.credit = min(self.credit + (1 if is_good else -1), _CREDIT_MAX)
            self._long_miss_ratio = (self._long_miss_ratio + miss_ratio) / 2
            if self.credit == _CREDIT_MAX:
                self._failed_trials = 0
        elif size > 2 * (self._bytes_per_second * seconds + math.hypot(*last.entry_sizes)):
            # The load has doubled, by more than a few large writes explain, so there are new clients.
            self._start_trial()
        elif self._is_trial_due(last):
            self._failed_trials = min(self._failed_trials + 1, len(_TRIAL_DISTANCES) - 1)
            self._start_trial()
        weight = _WEIGHT if self._entries_per_sync else 1.0
        self._entries_per_sync += weight * (count - self._entries_per_sync)
        self._bytes_per_second += weight * (size / seconds - self._bytes_per_second)

    def _is_trial_due(self, last: _Round) -> bool:
        """Return whether the log has passed a multiple of a power of two.

        A trial succeeds only if a majority makes it at the same time, and the log is the clock that members share.
        """
        bits = int(self._entries_per_sync * _TRIAL_DISTANCES[self._failed_trials]).bit_length()
        return last.previous_index >> bits != last.last_index >> bits

    def _start_trial(self) -> None:
        self.credit = _TRIAL_CREDIT
        # The short delay follows even a failed trial, because it needs several syncs to bring the members into step.
        self._miss_ratio = 0.0


class CommitDelay:
    """Delays a sync until the clients are back, if all recent syncs were slow and writes overlapped in one of them."""

    def __init__(self, batch_bytes_max: int) -> None:
        #: The time at which the delay ends unless more clients return.
        self.until = 0.0
        self._full_bytes = min(batch_bytes_max, _FULL_BYTES)
        self._seconds = deque([0.0], maxlen=SYNCS_COUNT)
        self._syncs_since_overlap = SYNCS_COUNT
        self._state = HardState(0, 0, 0)
        self._clients = _Clients()
        #: The last index, the size, the number of entries and the end of the most recent batch.
        self._synced_index: Index = 0
        self._synced_bytes = 0
        self._synced_entries = 0
        self._synced_at = 0.0
        #: The limit of the current delay, and how much the clients have written during it.
        self._limit_seconds = 0.0
        self._returned_bytes = 0

    def record_sync(self, batch: Iterable[StorageAppend], seconds: float, now: float) -> None:
        """Record that writing and syncing ``batch`` took ``seconds`` and has just ended."""
        was_applicable = self._is_applicable()
        previous_index = self._synced_index
        self._syncs_since_overlap += 1
        sizes: list[int] = []
        missed = 0
        for append in batch:
            self._state = append.hard_state or self._state
            for entry in append.entries if seconds >= _SLOW_SECONDS else ():
                self._synced_index = entry.index
                sizes.append(len(entry.data))
                if self._state.commit < previous_index:
                    missed += len(entry.data)
                # A lone writer's entry directly follows the commit index, even on a member whose disk lags behind.
                if entry.index > self._state.commit + 1:
                    self._syncs_since_overlap = 0
        self._synced_bytes = sum(sizes)
        self._synced_entries = len(sizes)
        if was_applicable and self._synced_bytes:
            pause = max(now - seconds - self._synced_at, 0.0)
            self._clients.record(
                _Round(previous_index, self._synced_index, sizes, missed, self._seconds[-1], pause)
            )
        self._seconds.append(seconds)
        self._synced_at = now
        self._returned_bytes = 0
        self._limit_seconds = self._choose_limit() if self._is_applicable() else 0.0
        self.until = now + self._limit_seconds if self._limit_seconds else 0.0

    def _is_applicable(self) -> bool:
        return min(self._seconds) >= _SLOW_SECONDS and self._syncs_since_overlap < SYNCS_COUNT

    def _short_seconds(self) -> float:
        return min(_SHORT_SHARE * self._seconds[-1], _SHORT_SECONDS_MAX)

    def _choose_limit(self) -> float:
        short = self._short_seconds()
        if self._clients.credit and self._synced_entries >= _GOOD_ENTRIES_MIN:
            return max(short, min(_LONG_SHARE * min(self._seconds), _LONG_SECONDS_MAX))
        return 0.0 if self._clients.are_independent else short

    def can_wait(self, pending: Iterable[StorageAppend | LogRead], now: float) -> bool:
        """Return whether the clients are still missing, and there is no full batch, read, term, vote or snapshot.

        Ask only before `until`, which this call can move. All members see the clients return at the same moment, which
        keeps their syncs in step.
        """
        state = self._state
        total = 0
        returned = 0
        returned_entries = 0
        for request in pending:
            if isinstance(request, LogRead) or request.snapshot is not None:
                return False
            state = request.hard_state or state
            size = sum([len(entry.data) for entry in request.entries])
            total += size
            if state.commit >= self._synced_index:
                returned += size
                returned_entries += len(request.entries)
        if state.term != self._state.term or state.vote != self._state.vote:
            return False
        expected = self._synced_bytes * (1.0 if self._clients.credit else _RETURNED_SHARE)
        if not (0 < total < self._full_bytes and returned < expected):
            return False
        if self._clients.credit and returned > self._returned_bytes:
            self._returned_bytes = returned
            self._move_end(returned / expected, returned_entries, now)
        return True

    def _move_end(self, returned_share: float, returned_entries: int, now: float) -> None:
        """Decide when the long delay ends if no further client returns."""
        elapsed = now - self._synced_at
        # The fewer clients are missing, the shorter is the gap that ends the delay.
        gap = max(self._limit_seconds * (1 - returned_share), _GAP_SHARE * elapsed)
        if 2 * returned_entries >= self._synced_entries:
            # Bytes are also missing if the same clients write smaller values, so their pace limits the gap.
            gap = min(gap, max(elapsed, self._short_seconds() - elapsed))
        self.until = min(now + gap, self._synced_at + self._limit_seconds)
