"""Manages a watch stream's watchers, flow-control credit and response ordering.

A stream must never decide which events a watcher receives. Every response goes through `Stream.send` or
`Stream.respond`, where it is assigned a sequence number, and is never retracted afterward.
"""

from __future__ import annotations

import sys
from collections import deque
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from zetcd.common.scalars import Revision, WatchID
from zetcd.core.watch.budget import LEVELS, Budget
from zetcd.core.watch.response import Chunk
from zetcd.core.watch.watcher import Watcher
from zetcd.messages.codec import encode
from zetcd.messages.watch import WatchResponse
from zetcd.messages.watch_feed import JoinsFragments

if TYPE_CHECKING:
    from zetcd.core.watch.large_revision import Transfer


class Delivery(NamedTuple):
    """An ordered group of response bodies to deliver to one session on a gateway."""

    gateway: int
    session_id: int
    bodies: tuple[tuple[int, bytes], ...]


class Shortage:
    """The response for which a stream lacks room in its gateway's `Budget`."""

    __slots__ = ("is_in_crowd", "since", "size")

    def __init__(self) -> None:
        self.size = 0
        #: When `RoomRequests` first saw the stream wait.
        self.since = float("inf")
        self.is_in_crowd = False


class GatewayState:
    """The hub's state for one gateway."""

    __slots__ = (
        "budget",
        "crowded_out",
        "dirty",
        "free_bytes",
        "has_live_shortage",
        "lacking",
        "number",
        "paces_fragments",
        "sessions",
        "waiting",
        "wanted_bytes",
    )

    def __init__(self, number: int) -> None:
        """Initialize with no sessions. The watch actor sets ``free_bytes`` in every event loop iteration."""
        self.number = number
        #: The gateway's remaining output budget for this event loop iteration, in bytes. It can be zero or negative.
        self.free_bytes = 1
        #: Whether the gateway grants credit after each fragment. Native clients grant credit only after a complete
        #: revision, so their credit can go negative partway through one.
        self.paces_fragments = False
        self.sessions: dict[int, Session] = {}
        #: Streams that are blocked because this gateway is full.
        self.waiting: dict[Stream, None] = {}
        #: Sessions that have responses to deliver at the end of this event loop iteration.
        self.dirty: list[Session] = []
        self.budget = Budget()
        #: Streams whose next response has to wait until their own client, or others, have read more.
        self.crowded_out: dict[Stream, None] = {}
        #: Streams that were crowded out by others, although their own clients are not known to be slow.
        self.lacking: dict[Stream, Shortage] = {}
        #: The size of their responses at the latest `measure_shortage`, and whether one of their sessions kept up.
        self.wanted_bytes = 0
        self.has_live_shortage = False

    def measure_shortage(self) -> int:
        share_bytes = self.share_bytes()
        for stream in list(self.lacking):
            # Room does not help a stream whose session has since filled its share through another stream.
            is_behind = stream.session.is_slow or stream.session.unread_bytes >= share_bytes
            if is_behind or not (stream.victims or stream.unsynced):
                del self.lacking[stream]
        self.wanted_bytes = sum(each.size for each in self.lacking.values())
        self.has_live_shortage = any(each.session.is_live for each in self.lacking)
        return self.wanted_bytes

    def small_bytes(self) -> int:
        return self.budget.small_bytes(len(self.sessions))

    def share_bytes(self) -> int:
        return self.budget.share_bytes(len(self.sessions))


class Session:
    """A client session, including the responses queued for it in the current event loop iteration."""

    __slots__ = (
        "_open_bytes",
        "_outbox",
        "gateway",
        "has_pass",
        "is_live",
        "is_slow",
        "session_id",
        "streams",
        "unread_bytes",
    )

    def __init__(self, gateway: GatewayState, session_id: int) -> None:
        self.gateway = gateway
        self.session_id = session_id
        self.streams: dict[int, Stream] = {}
        #: The session's part of `Budget.used_bytes`.
        self.unread_bytes = 0
        #: Whether one of the session's watchers has been synced.
        self.is_live = False
        #: Whether the client was slow to read its latest responses. A session *keeps up* if it is live and not slow.
        self.is_slow = False
        #: Whether `RoomRequests` has let the session use the budget's margin. It loses that right by being slow.
        self.has_pass = False
        #: The deliveries built in this event loop iteration. New response bodies are appended to the last delivery.
        self._outbox: list[list[tuple[int, bytes]]] = []
        self._open_bytes = 0

    def put(self, stream_id: int, bodies: list[bytes], delivery_bytes_max: int) -> int:
        """Queue response bodies that must be delivered together, and return their total size."""
        if not self._outbox:
            self.gateway.dirty.append(self)
        if not self._outbox or self._open_bytes >= delivery_bytes_max:
            self._outbox.append([])
            self._open_bytes = 0
        size = 0
        for body in bodies:
            self._outbox[-1].append((stream_id, body))
            size += len(body)
        self._open_bytes += size
        if self.gateway.budget.bytes_max:
            self.unread_bytes += size
            self.gateway.budget.used_bytes += size
        return size

    def take(self) -> list[Delivery]:
        """Remove and return the queued deliveries."""
        number, session_id = self.gateway.number, self.session_id
        outbox = self._outbox
        self._outbox = []
        self._open_bytes = 0
        return [Delivery(number, session_id, tuple(bodies)) for bodies in outbox]


class Stream:
    """The state of a single watch stream.

    Invariants
        - Responses are numbered consecutively from 1, in the order in which they are sent.
        - Responses to requests take priority over events, so a watcher's events never precede its ``created`` response.
        - Events are sent only while the message credit, the byte credit and the gateway's output budget are all
          positive. A single response (including its fragments) may overdraw them, so that a response larger than the
          maximum credit can still be sent.
        - A watcher is in ``unsynced`` or ``victims`` if and only if it is in the corresponding state.
    """

    __slots__ = (
        "credit_bytes",
        "credit_messages",
        "is_closed",
        "is_mid_revision",
        "joins_fragments",
        "next_sequence",
        "next_watch_id",
        "responses",
        "revision",
        "session",
        "stream_id",
        "transfer",
        "unsynced",
        "victims",
        "watchers",
    )

    def __init__(self, session: Session, stream_id: int, credit: tuple[int, int]) -> None:
        """Open a stream with the given initial (messages, bytes) credit."""
        self.session = session
        self.stream_id = stream_id
        self.joins_fragments = JoinsFragments.YES
        self.next_sequence = 1
        #: The highest revision that the hub or the gateway has reported to the client. Later responses never report a
        #: lower revision.
        self.revision: Revision = 0
        self.credit_messages, self.credit_bytes = credit
        #: Whether the hub has closed the stream because the client stopped reading responses. If so, further requests
        #: are ignored.
        self.is_closed = False
        #: The next watch id to try when the client does not specify one.
        self.next_watch_id: WatchID = 0
        self.watchers: dict[WatchID, Watcher] = {}
        self.unsynced: dict[Watcher, None] = {}
        self.victims: dict[Watcher, None] = {}
        #: Responses to client requests. They are queued here until the stream has credit, and have not been assigned
        #: sequence numbers yet.
        self.responses: deque[WatchResponse] = deque()
        #: The large revision currently being sent to a watcher, if any. Other watchers on the stream are blocked until
        #: the transfer completes.
        self.transfer: Transfer | None = None
        #: Whether ``transfer`` is partway through a fragmented response. If so, all other responses must wait until the
        #: last fragment has been sent.
        self.is_mid_revision = False

    @property
    def has_client_credit(self) -> bool:
        """Whether the client has credit and room left, regardless of whether the gateway is full."""
        return self.credit_messages > 0 and self.credit_bytes > 0 and self.has_room()

    def has_credit(self, size: int = 0, fan_out: int = 1) -> bool:
        """Return whether a response of ``size`` bytes can be sent now.

        If the stream has credit but the gateway is full, the stream is added to the gateway's wait list.
        """
        has_credit = self.credit_messages > 0 and self.credit_bytes > 0
        return has_credit and self.has_room(size, fan_out) and self.has_capacity()

    def has_room(self, size: int = 0, fan_out: int = 1) -> bool:
        """Return whether the gateway's `Budget` admits a response that ``fan_out`` watchers want.

        If not, the stream is crowded out.
        """
        session, gateway = self.session, self.session.gateway
        if not gateway.budget.bytes_max:
            return True
        if self.transfer is not None:
            # The size of a transfer's responses is not known in advance.
            size = sys.maxsize
            fan_out = self.transfer.watcher.fan_out
        count = len(gateway.sessions)
        keeps_up = session.is_live and not session.is_slow
        reserve_bytes = gateway.budget.bytes_max // LEVELS
        # The watchers of one range may all be slow, so they must leave room for ranges that have fewer watchers.
        has_reserve = keeps_up and size * (fan_out - 1) < gateway.budget.range_bytes()
        is_small = size <= gateway.small_bytes()
        has_turn = keeps_up or not gateway.has_live_shortage or is_small
        has_share = session.unread_bytes < gateway.share_bytes()
        if (session.has_pass and has_share and gateway.budget.has_margin()) or (
            has_turn
            and gateway.budget.admits(size, session.unread_bytes, count, has_reserve=has_reserve)
        ):
            # The small responses of the stream's other watchers do not end the wait for a large one.
            if self in gateway.lacking and (not is_small or size >= gateway.lacking[self].size):
                del gateway.lacking[self]
            return True
        if has_share and not session.is_slow:
            gateway.lacking.setdefault(self, Shortage()).size = min(size, reserve_bytes)
        gateway.crowded_out[self] = None
        return False

    def can_catch_up(self) -> bool:
        """Return whether the store should be read for this stream's unsynced watchers."""
        return self not in self.session.gateway.crowded_out and self.can_send_events()

    def has_capacity(self) -> bool:
        """Return whether the gateway can accept more output. If not, add the stream to the gateway's wait list."""
        if self.session.gateway.free_bytes > 0:
            return True
        self.session.gateway.waiting[self] = None
        return False

    def can_send_events(self, size: int = 0, fan_out: int = 1) -> bool:
        """Return whether events can be sent on this stream now."""
        return not self.responses and self.transfer is None and self.has_credit(size, fan_out)

    def grant(self, messages: int, size: int, messages_max: int, bytes_max: int) -> None:
        """Add credit, capped at the given maximums. Negative amounts are treated as 0."""
        self.credit_messages = min(self.credit_messages + max(0, messages), messages_max)
        self.credit_bytes = min(self.credit_bytes + max(0, size), bytes_max)

    def respond(self, response: WatchResponse, delivery_bytes_max: int) -> None:
        """Send the response to a client request, after any responses that are already queued."""
        self.revision = max(self.revision, response.header.revision)
        self.responses.append(response)
        self.flush_responses(delivery_bytes_max)

    def flush_responses(self, delivery_bytes_max: int) -> None:
        """Send as many queued responses as the stream's credit and the gateway's output budget allow."""
        while self.responses and not self.is_mid_revision and self.has_credit():
            response = msgspec.structs.replace(
                self.responses.popleft(), sequence=self.next_sequence
            )
            self._put([encode(response)], delivery_bytes_max)

    def send(self, watch_id: WatchID, chunk: Chunk, delivery_bytes_max: int) -> None:
        """Send a response that contains events. The caller must check `can_send_events` first."""
        if chunk.revision > self.revision:  # noqa: PLR1730 - `max` costs more, for every event
            self.revision = chunk.revision
        encoded_id = encode(watch_id)
        sequence, head = self.next_sequence, chunk.head
        bodies = [
            b"".join((head, encode(sequence + at), encoded_id, tail))
            for at, tail in enumerate(chunk.tails)
        ]
        self._put(bodies, delivery_bytes_max)

    def free_watch_id(self) -> WatchID:
        """Return an unused watch id. As in etcd, ids are assigned sequentially from 0, skipping any that are in use."""
        while self.next_watch_id in self.watchers:
            self.next_watch_id += 1
        self.next_watch_id += 1
        return self.next_watch_id - 1

    def is_complete_at(self, revision: Revision) -> bool:
        """Return whether a progress notification at ``revision`` would be correct for all of the stream's watchers."""
        if not self.watchers or self.unsynced or self.victims:
            return False
        return all(is_complete_at(watcher, revision) for watcher in self.watchers.values())

    def _put(self, bodies: list[bytes], delivery_bytes_max: int) -> None:
        size = self.session.put(self.stream_id, bodies, delivery_bytes_max)
        self.next_sequence += len(bodies)
        self.credit_messages -= len(bodies)
        self.credit_bytes -= size
        self.session.gateway.free_bytes -= size


def is_complete_at(watcher: Watcher, revision: Revision) -> bool:
    """Return whether a progress notification at ``revision`` would be correct for a synced watcher.

    A notification would be incorrect for a watcher that starts at a future revision. A client resuming from the
    notification's revision would receive events that it never requested (etcd issue 20221). A notification would also
    be incorrect for a watcher that has already read later revisions from the store.
    """
    return watcher.start_revision <= revision and watcher.next_revision <= revision + 1
