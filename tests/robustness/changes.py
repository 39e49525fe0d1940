"""Models the store's history, including the changes, resulting state and timing of each revision."""

from __future__ import annotations

import itertools
import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from typing import Final

from tests.robustness.history import Operation, Outcome, WatchHistory
from zetcd.common.scalars import Revision
from zetcd.messages.kv import CompactionRequest, Event, EventType, KeyValue

#: The events of each revision, in ascending revision order.
Changes = dict[Revision, tuple[Event, ...]]
State = dict[bytes, KeyValue]
#: This is well below the election timeout, so a member that completes two calls within this time cannot have lost
#: contact with its leader.
_QUORUM_SECONDS_MAX: Final = 0.4


def changes_of(watch: WatchHistory) -> Changes:
    """Group by revision the events from a watch on all keys that started at revision 1."""
    changes: dict[Revision, tuple[Event, ...]] = {}
    for record in watch.records:
        for event in record.events:
            revision = event.kv.mod_revision
            changes[revision] = (*changes.get(revision, ()), event)
    return changes


def advance(state: State, events: Iterable[Event]) -> None:
    """Apply the events of one revision to ``state``."""
    for event in events:
        if event.type is EventType.PUT:
            state[event.kv.key] = event.kv
        else:
            state.pop(event.kv.key, None)


class Timeline:
    """Provides the store's state at each revision, and relates revisions to times on the clients' clock."""

    def __init__(self, operations: Sequence[Operation], changes: Changes) -> None:
        self.operations = operations
        self.changes = changes
        self._revisions = [0, *sorted(changes)]
        self._states: list[State] = [{}]
        for revision in self._revisions[1:]:
            self._states.append(dict(self._states[-1]))
            advance(self._states[-1], changes[revision])
        ordered = [each for each in operations if each.is_ok and each.is_ordered]
        ordered.sort(key=lambda each: each.returned)
        self._returned = [each.returned for each in ordered]
        self._floors = [0, *itertools.accumulate((each.revision for each in ordered), max)]
        # Exclude stale responses, which are reported separately. Using them as bounds would make correct responses look
        # wrong.
        ordered = [each for each in ordered if each.revision >= self.floor(each.invoked)]
        ordered.sort(key=lambda each: each.invoked)
        self._invoked = [each.invoked for each in ordered]
        self._ordered = ordered
        backwards = itertools.accumulate((each.revision for each in reversed(ordered)), min)
        self._ceilings = [*reversed(list(backwards)), max(self._revisions[-1], self._floors[-1])]
        self._compactions = [
            (each, each.request.revision)
            for each in operations
            if isinstance(each.request, CompactionRequest) and each.outcome is not Outcome.REFUSED
        ]

    def state_at(self, revision: Revision) -> State:
        """Return the keys at a revision. The caller must not modify the result."""
        return self._states[bisect_right(self._revisions, revision) - 1]

    def floor(self, moment: float) -> Revision:
        """Return the highest revision that any client had received by ``moment``."""
        return self._floors[bisect_right(self._returned, moment)]

    def ceiling(self, moment: float) -> Revision:
        """Return an upper bound on the store's revision at ``moment``."""
        return self._ceilings[bisect_left(self._invoked, moment)]

    def window(self, operation: Operation) -> list[Revision]:
        """Return a revision for each state that an operation may have seen."""
        low = 1 if operation.is_serializable else max(1, self.floor(operation.invoked))
        high = max(self.ceiling(operation.returned), operation.revision)
        revisions = self._revisions
        return [low, *revisions[bisect_right(revisions, low) : bisect_right(revisions, high)]]

    def had_quorum(self, member: str, begin: float, end: float) -> bool:
        """Return whether a member steadily completed calls in a single term throughout the given interval."""
        last: Operation | None = None
        for each in self._ordered[bisect_left(self._invoked, begin - _QUORUM_SECONDS_MAX) :]:
            if each.member != member:
                continue
            if each.returned <= begin:
                last = each
            elif each.invoked > (last.invoked if last else begin) + _QUORUM_SECONDS_MAX:
                return False
            elif (
                last
                and each.term == last.term
                and each.returned - last.invoked <= _QUORUM_SECONDS_MAX
            ):
                if each.invoked >= end:
                    return True
                last = each
        return False

    def surely_compacted(self, operation: Operation) -> Revision:
        """Return the highest compaction revision that an operation is guaranteed to have observed."""
        if operation.is_serializable:
            return 0
        began = operation.invoked
        done = (to for each, to in self._compactions if each.is_ok and each.returned <= began)
        return max(done, default=0)

    def maybe_compacted(self, moment: float = math.inf) -> Revision:
        """Return the highest revision that may have been compacted by ``moment``."""
        return max((to for each, to in self._compactions if each.invoked <= moment), default=0)
