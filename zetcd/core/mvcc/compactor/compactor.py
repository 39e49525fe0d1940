"""The two modes of automatic compaction: ``periodic`` and ``revision``."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple, Protocol

from zetcd.common.scalars import Revision

#: Maximum interval between compactions, regardless of the retention period (as in etcd).
COMPACT_INTERVAL_SECONDS_MAX: Final = 3600.0
#: Number of revision samples taken per compaction interval (as in etcd).
SAMPLES_PER_INTERVAL: Final = 10
#: Interval between checks in ``revision`` mode (as in etcd).
INTERVAL_SECONDS: Final = 300.0


class CompactorInput(NamedTuple):
    """The member state that is passed to a compactor on each poll."""

    current_revision: Revision
    #: The revision at which the store was last compacted, or 0 if it has never been compacted.
    compact_revision: Revision
    #: Whether this member is the leader. Only the leader proposes compactions.
    is_leading: bool


class Compactor(Protocol):
    """The interface implemented by each automatic compaction mode."""

    #: The time at which `poll` should next be called. Callers must not modify this.
    next_at: float

    def poll(self, serving_state: CompactorInput, now: float) -> Revision | None:
        """Sample the current revision, and return the revision to compact at, or None if no compaction is due.

        Call this method whenever ``next_at`` is reached, even if this member is not the leader.
        """
        ...


class PeriodicCompactor:
    """Compacts at the revision that was current one retention period ago.

    Invariant: ``_samples`` is ordered oldest first and spans at most one retention period.
    """

    def __init__(self, period_seconds: float, now: float) -> None:
        """Start sampling. The first compaction is due after one full retention period."""
        self._period = period_seconds
        self._interval = min(period_seconds, COMPACT_INTERVAL_SECONDS_MAX)
        self._pause = self._interval / SAMPLES_PER_INTERVAL
        self._samples: deque[Revision] = deque(maxlen=round(period_seconds / self._pause) + 1)
        self._proposed: Revision = 0
        self._done: Revision = 0
        #: The time at which the last compaction finished. Initially, this is the compactor's start time.
        self._done_at = now
        self._is_first = True
        self.next_at = now

    def poll(self, serving_state: CompactorInput, now: float) -> Revision | None:
        self.next_at = now + self._pause
        self._record_done(serving_state.compact_revision, now)
        self._samples.append(serving_state.current_revision)
        revision = self._samples[0]
        wait = self._period if self._is_first else self._interval
        # Allow some slack, so that a rounding error does not delay the compaction by a whole sampling interval.
        is_due = now - self._done_at >= wait - self._pause / 2
        if not (serving_state.is_leading and is_due) or revision in (self._done, 0):
            return None
        self._is_first = False
        if revision <= serving_state.compact_revision:
            # A client has already compacted up to this revision. Treat the compaction as complete, as etcd does.
            self._done = revision
            self._done_at = now
            return None
        self._proposed = revision
        return revision

    def _record_done(self, compact_revision: Revision, now: float) -> None:
        """Mark the proposed compaction as complete once it has been applied to the store."""
        if self._proposed and compact_revision >= self._proposed:
            self._done = self._proposed
            self._done_at = now - self._pause
            self._proposed = 0


class RevisionCompactor:
    """Compacts all but a fixed number of the most recent revisions."""

    def __init__(self, retention: int, now: float) -> None:
        """Create a compactor that retains the latest ``retention`` revisions."""
        self._retention = retention
        self.next_at = now + INTERVAL_SECONDS

    def poll(self, serving_state: CompactorInput, now: float) -> Revision | None:
        self.next_at = now + INTERVAL_SECONDS
        revision = serving_state.current_revision - self._retention
        if not serving_state.is_leading or revision <= max(serving_state.compact_revision, 0):
            return None
        return revision
