"""Records the log position each time the archiver polls the log.

Timestamps never go backward, even if the clock is set back.

If a member is down, partitioned or catching up, its log lags behind, so polling it reveals nothing about the current
state of the cluster. For this reason, subsequent timestamps also record when the log was last known to be up to date.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from zetcd.common.scalars import Index, Revision, Term
from zetcd.core.archive.segment import Timestamp

#: After reconnecting to the leader, a member is expected to start receiving missed entries within this time.
_CATCH_UP_MS_MIN: Final = 2000
#: Upper bound on the estimated catch-up time. Under load, a member is assumed to take as long to catch up as it spent
#: without a leader.
_CATCH_UP_MS_MAX: Final = 600_000


@dataclass(frozen=True, slots=True)
class AppliedPosition:
    """The last log position applied to a member's store."""

    index: Index
    revision: Revision
    #: Term of the entry at ``index``, or 0 if unknown.
    term: Term = 0


class PendingTimestamps:
    """Timestamps that have not been written to a segment yet."""

    def __init__(self, last: Timestamp | None = None) -> None:
        """Resume from ``last``, the newest timestamp in the archive."""
        self._index: Index = 0 if last is None else last.index
        self._wall_ms = 0 if last is None else last.wall_ms
        #: The last time the log was confirmed to be up to date, or 0 if that has not happened since startup.
        self._confirmed_ms = 0
        #: The last time the member was seen without a leader, or None if it has since caught up.
        self._leaderless_ms: int | None = None
        self._pending: list[Timestamp] = []

    @property
    def last_index(self) -> Index:
        """The index of the last entry that has a timestamp."""
        return self._index

    def record(
        self,
        wall_ms: int,
        committed: Index,
        applied: AppliedPosition | None = None,
        *,
        has_leader: bool = True,
    ) -> None:
        """Record the log position observed by a poll."""
        before_ms, is_idle = self._wall_ms, committed <= self._index
        self._wall_ms = max(self._wall_ms, wall_ms)
        if applied is not None and self._index < applied.index < committed:
            self._add(applied.index, applied.revision)
        if committed > self._index:
            self._add(committed, 0)
        if applied is not None and self._pending and self._pending[-1].index == applied.index:
            # The store reports an entry's revision shortly after the entry appears in the log.
            self._pending[-1] = replace(self._pending[-1], revision=applied.revision)
        if not has_leader:
            self._leaderless_ms = self._wall_ms
            self._confirmed_ms = self._confirmed_ms or before_ms
        elif self._has_caught_up(is_idle=is_idle):
            self._leaderless_ms = None
            self._confirmed_ms = self._wall_ms

    def _has_caught_up(self, *, is_idle: bool) -> bool:
        if self._leaderless_ms is None:
            return True
        busy_ms = 0 if is_idle else min(self._leaderless_ms - self._confirmed_ms, _CATCH_UP_MS_MAX)
        return self._wall_ms - self._leaderless_ms >= _CATCH_UP_MS_MIN + busy_ms

    def _add(self, index: Index, revision: Revision) -> None:
        self._pending.append(Timestamp(self._confirmed_ms, self._wall_ms, index, revision))
        self._index = index

    def up_to(self, last: Index) -> tuple[Timestamp, ...]:
        """Return the timestamps for a segment that ends at index ``last``.

        `record` must already have been called with that index or a later one.
        """
        timestamps = [each for each in self._pending if each.index <= last]
        if not timestamps or timestamps[-1].index < last:
            # Reuse a later entry's timestamp, because this entry had also been committed by then.
            timestamps.append(replace(self._pending[len(timestamps)], index=last, revision=0))
        return tuple(timestamps)

    def forget(self, last: Index) -> None:
        """Discard the timestamps of a segment that has been written."""
        self._pending = [each for each in self._pending if each.index > last]
