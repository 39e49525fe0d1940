"""Checks that a watcher receives every matching event exactly once, in revision order.

Events may be skipped only if they were compacted and the watcher was notified of the compaction first.
"""

from __future__ import annotations

from typing import Final

from tests.property.store_model import in_range
from tests.simulation.history import Call
from tests.simulation.invariants.invariant import require
from tests.simulation.invariants.reference import Reference
from zetcd.common.scalars import Revision
from zetcd.messages.kv import Event, EventType
from zetcd.messages.watch import WatchFilter, WatchResponse

#: A watch without a start revision may fall back to the member's local revision if no read index arrives within this
#: many seconds of simulation time.
_LOCAL_START_SECONDS: Final = 1.0
_FILTER_OF: Final = {EventType.PUT: WatchFilter.NOPUT, EventType.DELETE: WatchFilter.NODELETE}


class WatchOrder:
    """Compares each of a watcher's responses with the reference history."""

    def __init__(self, reference: Reference, call: Call) -> None:
        self._reference = reference
        self._call = call
        self._request = call.request
        self._sequence = 0
        #: The highest header revision seen so far.
        self._told: Revision = 0
        #: All events before this revision have been delivered.
        self.next_revision: Revision = call.request.start_revision

    def received(self, response: WatchResponse, now: float) -> None:
        """Check and record one watch response."""
        self._call.answer = response
        self._sequence += 1
        self._require(response.sequence == self._sequence, "watch order", "a response is missing")
        if response.compact_revision:
            is_gone = self.next_revision - self._request.prev_kv < response.compact_revision
            is_true = response.compact_revision <= self._reference.moments[-1].compact_revision
            self._require(is_gone and is_true, "watch order", "that history is not compacted")
            self.next_revision = response.compact_revision
            return
        revision = response.header.revision
        self._require(revision <= self._reference.revision, "watch order", "no such revision")
        if response.created:
            self._created(revision, now)
        elif response.canceled:
            is_late = revision >= self._told
            self._require(is_late, "watch revisions", f"revision {self._told} was told before")
        else:
            self._delivered(response.events, revision)
        self._told = max(self._told, revision)

    def _created(self, revision: Revision, now: float) -> None:
        call, moments = self._call, self._reference.moments
        if self._request.start_revision:
            return
        self.next_revision = revision + 1
        is_caught_up = revision >= moments[call.lacked_index].revision
        self._require(is_caught_up, "caught up", "the member has not caught up yet")
        is_fresh = revision >= moments[call.first_index].revision
        may_be_local = now - call.began >= _LOCAL_START_SECONDS
        self._require(is_fresh or may_be_local, "watch from now", "it starts in the past")

    def _delivered(self, events: tuple[Event, ...], revision: Revision) -> None:
        """Check that a response contains all undelivered events up to ``revision``.

        For a progress notification, there must be no such events.
        """
        wanted = [
            event
            for each in range(self.next_revision, revision + 1)
            for event in self._reference.changes.get(each, ())
            if in_range(event.kv.key, self._request.key, self._request.range_end)
            and _FILTER_OF[event.type] not in self._request.filters
        ]
        is_same = [(each.type, each.kv) for each in events] == [(e.type, e.kv) for e in wanted]
        name = "watch order" if events else "watch progress"
        self._require(is_same, name, f"from {self.next_revision} on there are {len(wanted)} events")
        for event in events:
            self._require(self._has_previous(event), name, "the previous value is wrong")
        self.next_revision = max(self.next_revision, revision + 1)

    def _has_previous(self, event: Event) -> bool:
        reference, revision = self._reference, event.kv.mod_revision
        if not self._request.prev_kv:
            return event.prev_kv is None
        may_omit = revision == self._request.start_revision
        if (
            event.prev_kv is None
            and may_omit
            and revision <= reference.moments[-1].compact_revision
        ):
            return True
        return event.prev_kv == reference.keys[revision - 1].get(event.kv.key)

    def _require(self, holds: bool, name: str, text: str) -> None:
        if not holds:
            require(holds, name, f"{text}: {self._call}")
