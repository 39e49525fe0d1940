"""Shared harness for the watch tests: a hub, an in-memory store and clients that record their responses."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from zetcd.common.scalars import Revision
from zetcd.core.watch import Hub, WatchOptions
from zetcd.messages.client import WATCH_CREDIT_INITIAL, WatchRequest
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import Event, EventType, KeyValue
from zetcd.messages.node import (
    EventBatch,
    RevisionEvents,
    WatchForward,
    WatchRegister,
    WatchResume,
)
from zetcd.messages.watch import WatchCreateRequest, WatchCredit, WatchResponse

ROOM_BYTES = 1 << 40
decode_response = decoder_of(WatchResponse).decode


class MemoryStore:
    """A store that keeps every version of every key in a list and rejects reads of compacted revisions."""

    def __init__(self) -> None:
        self.current_revision: Revision = 1
        self.compact_revision: Revision = 0
        self.history: list[RevisionEvents] = []
        self.live: dict[bytes, KeyValue] = {}
        self.reads_count = 0
        #: The number of events that have been read, and of ranges that have been looked up.
        self.work = 0
        #: Number of events per part. A revision with more events than this is considered large.
        self.part_events = 4_096
        self.parts_read = 0
        #: Whether to treat every range as too wide for a lookup in the index.
        self.has_many_keys = False

    def events(self, from_revision, to_revision, only=None) -> Iterator[RevisionEvents]:
        assert from_revision >= self.compact_revision, "read of a compacted revision"
        self.reads_count += 1
        for item in self.history:
            if from_revision <= item.revision <= to_revision:
                events = tuple(
                    event
                    for sub, event in enumerate(item.events)
                    if only is None or (item.revision, sub) in only
                )
                if len(events) > self.part_events:
                    yield RevisionEvents(item.revision, ())
                    return
                if events:
                    self.work += len(events)
                    yield RevisionEvents(item.revision, events)

    def changes(self, key_range, first, last, count_max):
        assert first >= self.compact_revision, "read of a compacted revision"
        self.work += 1
        if self.has_many_keys:
            return None
        keys = {
            (item.revision, sub): event.kv.key
            for item in self.history
            for sub, event in enumerate(item.events)
            if key_range.contains(event.kv.key)
        }
        found = [change for change in keys if first <= change[0] <= last]
        return None if max(len(found), len(set(keys.values()))) > count_max else found

    def part(self, revision: Revision, first: int) -> tuple[list[Event], int | None]:
        assert revision >= self.compact_revision, "read of a compacted revision"
        self.parts_read += 1
        (events,) = [item.events for item in self.history if item.revision == revision]
        end = first + self.part_events
        return list(events[first:end]), end if end < len(events) else None

    def get_at(self, key: bytes, revision: Revision) -> KeyValue | None:
        assert revision >= self.compact_revision, "read of a compacted revision"
        found: KeyValue | None = None
        for item in self.history:
            for event in item.events:
                if item.revision <= revision and event.kv.key == key:
                    found = event.kv if event.type is EventType.PUT else None
        return found

    def commit(self, *changes: tuple[bytes, bytes | None]) -> RevisionEvents | None:
        """Commit puts (key, value) and deletes (key, None) as one revision. Return None if nothing changed."""
        revision = self.current_revision + 1
        events: list[Event] = []
        for key, value in changes:
            before = self.live.get(key)
            if value is not None:
                created = before.create_revision if before else revision
                version = before.version + 1 if before else 1
                kv = KeyValue(key, created, revision, version, value)
                self.live[key] = kv
                events.append(Event(EventType.PUT, kv))
            elif before:
                del self.live[key]
                events.append(Event(EventType.DELETE, KeyValue(key, 0, revision)))
        if not events:
            return None
        self.current_revision = revision
        item = RevisionEvents(revision, tuple(events))
        self.history.append(item)
        return item

    def batch(self, *revisions: RevisionEvents) -> EventBatch:
        current = revisions[-1].revision if revisions else self.current_revision
        return EventBatch(revisions, current, self.compact_revision, raft_term=3)


class Stage:
    """Drives a hub, decoding each response and checking its sequence number as a client would."""

    def __init__(self, **options: float) -> None:
        self.store = MemoryStore()
        self.options = WatchOptions(**options)  # type: ignore[arg-type]
        self.hub = Hub(self.store, Random(1), self.options)
        self.hub.resynchronise()
        self.now = 0.0
        self.stuck_gateways: set[int] = set()
        #: All received responses, keyed by (gateway, session, stream).
        self.received: dict[tuple[int, int, int], list[WatchResponse]] = {}
        #: Responses that the test has not examined yet.
        self.fresh: list[tuple[tuple[int, int, int], WatchResponse]] = []
        #: Remaining credit per stream. Fragments and replies to requests may exceed it, but the hub must never start
        #: sending events without credit.
        self.credit: dict[tuple[int, int, int], list[int]] = {}

    def say(
        self, request: WatchRequest | WatchCredit, *, session_id: int = 1, gateway: int = 0
    ) -> None:
        key = (gateway, session_id, request.stream_id)
        if isinstance(request, WatchCredit) and key in self.credit:
            self.credit[key][0] += request.messages
            self.credit[key][1] += request.bytes
        elif isinstance(request, WatchCreateRequest):
            self.credit.setdefault(key, list(WATCH_CREDIT_INITIAL))
        self.hub.step(WatchForward(session_id, request), gateway=gateway, now=self.now)

    def register(
        self, session_id: int, stream_id: int, watchers: list[WatchResume], *, gateway: int = 0
    ) -> None:
        key = (gateway, session_id, stream_id)
        messages, size = self.credit[key]
        sequence = len(self.received.get(key, [])) + 1
        self.hub.step(
            WatchRegister(session_id, stream_id, sequence, messages, size, tuple(watchers)),
            gateway=gateway,
            now=self.now,
        )

    def commit(self, *changes: tuple[bytes, bytes | None]) -> None:
        """Commit changes to the store and notify the hub."""
        item = self.store.commit(*changes)
        if item is not None:
            self.hub.step(self.store.batch(item))

    def put(self, key: bytes, value: bytes = b"v") -> None:
        self.commit((key, value))

    def delete(self, key: bytes) -> None:
        self.commit((key, None))

    def turn(self) -> list[WatchResponse]:
        """Run one turn and return its responses in the order in which they were sent."""
        for number in [0, *self.hub.gateways]:
            room = 0 if number in self.stuck_gateways else ROOM_BYTES
            self.hub.set_capacity(number, room)
        self.hub.check()
        responses: list[WatchResponse] = []
        for gateway, session_id, bodies in self.hub.ready(self.now):
            for stream_id, body in bodies:
                response = self._receive((gateway, session_id, stream_id), body)
                # Replies to requests may use buffer space left over from the previous turn.
                assert not (response.events and gateway in self.stuck_gateways)
                responses.append(response)
        self.hub.check()
        return responses

    def settle(self) -> list[WatchResponse]:
        """Run turns until the hub produces no more responses."""
        responses = self.turn()
        for _ in range(1000):
            timer = self.hub.next_timer(self.now)
            more = self.turn()
            responses += more
            if not more and (timer is None or timer > self.now):
                return responses
        raise AssertionError("the hub finds no end")

    def advance(self, seconds: float) -> list[WatchResponse]:
        self.now += seconds
        return self.settle()

    def _receive(self, key: tuple[int, int, int], body: bytes) -> WatchResponse:
        response = decode_response(body)
        received = self.received.setdefault(key, [])
        assert response.sequence == len(received) + 1, "a gap or a repeat in the sequence"
        follows_fragment = bool(received) and received[-1].fragment
        credit = self.credit[key]
        assert follows_fragment or min(credit) > 0, "sent without credit"
        credit[0] -= 1
        credit[1] -= len(body)
        received.append(response)
        self.fresh.append((key, response))
        return response

    def new_hub(self) -> None:
        """Simulate a restart of the watch actor, discarding all of the hub's state."""
        self.hub = Hub(self.store, Random(1), self.options)
        self.hub.resynchronise()


def events_of(responses: list[WatchResponse], watch_id: int) -> list[tuple[Revision, bytes]]:
    """Return the (revision, key) pairs of one watcher's events, in order."""
    return [
        (event.kv.mod_revision, event.kv.key)
        for response in responses
        if response.watch_id == watch_id
        for event in response.events
    ]
