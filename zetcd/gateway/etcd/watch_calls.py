"""Serves etcd watch streams. Rejecting a watcher does not close the stream that it belongs to.

Each call is a separate session with a single stream. Native clients grant flow-control credit themselves. For etcd
clients, the gateway grants the credit, provided that the transport keeps accepting responses. A client with many queued
requests stops receiving flow-control window updates.

The watch actor sends the revisions of a batch in one response, which uses one message of credit. etcd sends a response
for each revision, and some programs read only its first event, so the gateway splits the batch. As in etcd, events are
not split if they precede the watcher's creation or if the client has fallen behind.

Invariants
    - If a client stops reading, its outstanding credit is at most `_CREDIT_MESSAGES` and `_CREDIT_BYTES`.
    - The header of a response with events or progress is never ahead of an undelivered event, because clients and
      etcd's proxy take it for the watcher's position. Fragments count as one response.
    - Header revisions never decrease for a watcher, except after ``created``, which has the store's revision. As in
      etcd, a cancellation due to compaction has no revision.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Iterator
from typing import Final

from google.protobuf.message import DecodeError

from zetcd.common.scalars import Revision, Term, WatchID
from zetcd.common.varint import number_field
from zetcd.core.mvcc.validation import INT64_MAX
from zetcd.errors import Code, NotSupportedForLearner, ZetcdError
from zetcd.gateway.etcd.call_transport import CallSockets, CallTransport
from zetcd.gateway.etcd.key_messages import encoded_events
from zetcd.gateway.etcd.outbox import ITERATION_WORK_MAX, Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.requests import watch_create_request
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.statuses import malformed, reason_text, status_of
from zetcd.gateway.reads.long_lists import LARGE_BYTES, slices_of
from zetcd.gateway.transport.grpc import GrpcStatus, Head, SendResult
from zetcd.gateway.transport.grpc.head import is_clientv3, is_own_client
from zetcd.gateway.transport.http import HTTP_TOKENS
from zetcd.gateway.watches.body import NO_EVENTS, WatchBody
from zetcd.gateway.watches.position import WHOLE_STREAM, Watcher
from zetcd.gateway.watches.session import Request, Stream, WatchSession
from zetcd.gateway.watches.watches import Watches
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import Event, ResponseHeader
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchProgressRequest
from zetcd.messages.watch_feed import JoinsFragments

#: The id of the single stream in each session.
STREAM: Final = 1
#: Backpressure is applied to a call whose queued requests exceed this size.
HOLD_BYTES: Final = 64 * 1024
#: Number of responses that the watch actor may send without waiting for the transport to accept them. This is enough to
#: deliver one event to each of thousands of watchers on the same stream.
_CREDIT_MESSAGES: Final = 16_384
_CREDIT_BYTES: Final = WATCH_CREDIT_INITIAL[1]
#: Credit is replenished in increments of a quarter of the total, to reduce the overhead of granting it.
_GRANT_MESSAGES: Final = _CREDIT_MESSAGES // 4
_GRANT_BYTES: Final = _CREDIT_BYTES // 4
#: Maximum size of the encoded event cache. Oversized entries are not cached.
_CACHE_BYTES_MAX: Final = 8 * 1024 * 1024
_CACHE_ENTRIES_MAX: Final = 1024
#: The memory overhead of a cached revision, including its header.
_REVISION_BYTES: Final = 192
#: A client has fallen behind once more than this many responses are unread (etcd: 128).
_BEHIND_RESPONSES: Final = 1_024
#: While the transport has a queue, about this much that precedes the queue is unread too.
_IN_TRANSIT_BYTES: Final = 160 * 1024
#: A queue can hold this much more memory than it reports: the sent part of its first message, and the buffers of TLS.
_HIDDEN_BYTES: Final = 2 * 1024 * 1024
#: A standby separates the revisions itself, and has less to do if they share a response.
_STANDBY_AGENT: Final = "zetcd-standby/"

#: A call with this metadata gets a progress notification at this interval, in seconds. A browser cannot send progress
#: requests, because it must finish its request before it can read the response.
_PROGRESS_METADATA: Final = "zetcd-progress"
_PROGRESS_SECONDS: Final = 1.0

_EVENT_WORK: Final = 5

_WATCH_ID: Final = 2
_FRAGMENT: Final = b"\x38\x01"

_decode_events: Final = decoder_of(tuple[Event, ...]).decode
_NO_EVENTS: Final = b"\x90"


class _EncodedRevision:
    """The protobuf fields of one revision's response, apart from the watch id."""

    __slots__ = ("events", "header", "revision")

    def __init__(self, revision: Revision, header: bytes, events: bytes) -> None:
        self.revision = revision
        self.header = header
        self.events = events


class WatchResponses:
    """Converts the watch actor's responses to etcd WatchResponses, encoding shared events only once.

    If a thousand watchers are watching the same key, they all receive identical events. Encoded events are therefore
    cached, keyed by their original bytes.
    """

    def __init__(self, responses: ResponseEncoder) -> None:
        self._responses = responses
        self._cache: dict[bytes, list[_EncodedRevision]] = {}
        self._cached_term: Term = 0
        self._cached_bytes = 0
        #: Approximate time spent encoding, in microseconds. The code that reads this counter is responsible for
        #: resetting it.
        self.work = 0

    def encode(self, header: ResponseHeader, body: WatchBody, split_from: Revision) -> list[bytes]:
        """Encode a response: as one message per revision, or as a whole if an event precedes ``split_from``."""
        revisions = self._revisions(bytes(body.events), header.raft_term)
        if revisions and revisions[0].revision >= split_from:
            self.work += len(revisions) - 1
            return _split(revisions, body.watch_id)
        return [self._with_events(header, body, b"".join([each.events for each in revisions]))]

    def encode_in_steps(
        self, header: ResponseHeader, body: WatchBody, split_from: Revision
    ) -> Iterator[list[bytes] | int]:
        """Encode a response like `encode`, yielding messages as they become complete and the cost of each step."""
        held: list[_EncodedRevision] = []
        work = 0
        for raw in slices_of(body.events):
            if held:
                # The last revision may continue in the next slice.
                last = held[-1].revision
                if split_from <= held[0].revision < last:
                    yield _split([each for each in held if each.revision < last], body.watch_id)
                    held = held[-1:]
                yield work
            before = self.work
            held += self._revisions(raw, header.raft_term)
            work = self.work - before + min(len(raw) // 64, 300) + len(raw) // 300
            self.work = before
        if held and held[0].revision >= split_from:
            messages = _split(held, body.watch_id)
        else:
            messages = [
                b"".join([self._with_events(header, body, b""), *[each.events for each in held]])
            ]
        held.clear()
        yield messages
        yield work

    def _with_events(self, header: ResponseHeader, body: WatchBody, events: bytes) -> bytes:
        head = self._responses.header(header)
        watch_id = body.watch_id
        if body.created or body.canceled or watch_id < 0:
            rest = pb.WatchResponse(
                watch_id=watch_id,
                created=body.created,
                canceled=body.canceled,
                compact_revision=body.compact_revision,
                cancel_reason=body.cancel_reason,
                fragment=body.fragment,
            )
            return head + rest.SerializeToString() + events
        return b"".join(
            (head, number_field(_WATCH_ID, watch_id), _FRAGMENT if body.fragment else b"", events)
        )

    def _revisions(self, raw: bytes, term: Term) -> list[_EncodedRevision]:
        """Translate events to protobuf and group them by revision, using the cache if possible."""
        if raw == _NO_EVENTS:
            return []
        revisions = self._cache.get(raw) if term == self._cached_term else None
        if revisions is None:
            events = _decode_events(raw)
            groups: dict[Revision, list[Event]] = {}
            for event in events:
                groups.setdefault(event.kv.mod_revision, []).append(event)
            revisions = []
            for revision, group in groups.items():
                header = self._responses.header(ResponseHeader(revision, term))
                revisions.append(_EncodedRevision(revision, header, encoded_events(group)))
            self.work += _EVENT_WORK * len(events) + len(raw) // 500
            self._add_to_cache(raw, term, revisions)
        return revisions

    def _add_to_cache(self, raw: bytes, term: Term, revisions: list[_EncodedRevision]) -> None:
        size = 2 * len(raw) + _REVISION_BYTES * len(revisions)
        if size > _CACHE_BYTES_MAX // 4:
            return
        is_full = (
            self._cached_bytes + size > _CACHE_BYTES_MAX or len(self._cache) >= _CACHE_ENTRIES_MAX
        )
        if is_full or term != self._cached_term:
            self._cache.clear()
            self._cached_bytes = 0
            self._cached_term = term
        self._cache[raw] = revisions
        self._cached_bytes += size


def _split(revisions: list[_EncodedRevision], watch_id: WatchID) -> list[bytes]:
    """Return one message per revision. Consecutive items with the same revision are joined."""
    id_field = number_field(_WATCH_ID, watch_id)
    messages: list[bytes] = []
    fields: list[bytes] = []
    revision = 0
    for each in revisions:
        if each.revision == revision:
            fields.append(each.events)
            continue
        if fields:
            messages.append(b"".join(fields))
        revision, fields = each.revision, [each.header, id_field, each.events]
    messages.append(b"".join(fields))
    return messages


def _is_go(head: Head) -> bool:
    return "grpc-go/" in (head.get("user-agent") or "")


def _joins_fragments(head: Head) -> JoinsFragments:
    if is_clientv3(head) or is_own_client(head):
        return JoinsFragments.YES
    # etcd's Go client omits its metadata if a program, such as etcd's proxy, sets its own stream interceptor.
    return JoinsFragments.PROBABLY if _is_go(head) else JoinsFragments.UNKNOWN


def _may_be_proxy(head: Head, request: WatchCreateRequest) -> bool:
    """Return whether a watcher looks like those of ``etcd grpc-proxy``, whose Go client omits its usual metadata."""
    return _is_go(head) and request.progress_notify and request.prev_kv and not is_clientv3(head)


class WatchCall(WatchSession):
    """The watch session for a single Watch call."""

    __slots__ = (
        "_fragmented",
        "_owner",
        "_sent_bytes",
        "_split_from",
        "_unread_ends",
        "_used_bytes",
        "_used_messages",
        "head",
        "is_held",
        "stream",
    )

    def __init__(self, owner: WatchCalls, token: int, head: Head, connection: int) -> None:
        super().__init__(owner.watches.new_session_id(), head, token, connection)
        self._owner = owner
        self.head = head
        self.stream = owner.watches.open_stream(self, STREAM)
        self.stream.joins_fragments = _joins_fragments(head)
        self.is_held = False
        #: Credit that has been consumed but not yet replenished.
        self._used_messages = 0
        self._used_bytes = 0
        is_standby = (head.get("user-agent") or "").startswith(_STANDBY_AGENT)
        #: Responses with an event before this revision are not split.
        self._split_from: Revision = INT64_MAX if is_standby else 0
        self._sent_bytes = 0
        #: The value of ``_sent_bytes`` after each of the latest unread responses.
        self._unread_ends: deque[int] = deque(maxlen=_BEHIND_RESPONSES + 1)
        #: The watcher whose latest response was a fragment, which its next response continues.
        self._fragmented: Watcher | None = None

    def can_skip_read_index(self) -> bool:
        return True

    def decode(self, message: bytes) -> Request | None:
        """Parse a WatchRequest. If it is malformed, fail the call."""
        try:
            request = pb.WatchRequest.FromString(message)
        except DecodeError as error:
            self._owner.end(self.call, malformed(error))
            return None
        kind = request.WhichOneof("request_union")
        if kind == "create_request":
            return watch_create_request(request.create_request, STREAM)
        if kind == "cancel_request":
            return WatchCancelRequest(STREAM, request.cancel_request.watch_id)
        return WatchProgressRequest(STREAM) if kind == "progress_request" else None

    def requests_taken(self, stream: Stream) -> None:
        """Resume reading from the client once its request queue has drained enough."""
        if self.is_held and stream.held_bytes <= HOLD_BYTES // 2:
            self.is_held = False
            self._owner.transport.release(self.call)

    def begin_delivery(self) -> None:
        """Forget the responses that the client has read."""
        unread_bytes = self._owner.transport.queued_bytes(self.call)
        if unread_bytes:
            unread_bytes += _IN_TRANSIT_BYTES
        ends, read_bytes = self._unread_ends, self._sent_bytes - unread_bytes - self.backlog_bytes()
        while ends and ends[0] <= read_bytes:
            ends.popleft()

    @property
    def _is_behind(self) -> bool:
        return len(self._unread_ends) > _BEHIND_RESPONSES

    def _count_unread(self, message: bytes) -> None:
        self._sent_bytes += len(message)
        self._unread_ends.append(self._sent_bytes)

    def send(self, stream: Stream, body: WatchBody, encoded: bytes) -> None:
        """Encode and send a response. Queue it as a job if it is large or this iteration's work budget is used up."""
        outbox, encoder = self._owner.outbox, self._owner.encoder
        header, split_from = body.header, INT64_MAX
        watcher = stream.watchers.get(body.watch_id)
        if watcher is not None and body.events != NO_EVENTS:
            if not (self._is_behind or body.fragment or watcher is self._fragmented):
                split_from = max(watcher.first_live_revision, self._split_from)
            self._fragmented = watcher if body.fragment else None
        if len(encoded) < LARGE_BYTES and encoder.work < ITERATION_WORK_MAX:
            for message in encoder.encode(header, body, split_from):
                self._count_unread(message)
                outbox.send(self.call, message)
        else:
            outbox.send_later(
                self.call, self._send_in_steps(header, body, split_from), len(encoded)
            )
        if body.canceled and body.cancel_reason and not body.created:
            # Some libraries ignore a cancellation that they did not ask for, but none ignores the end of the call.
            self._owner.end(self.call, GrpcStatus(Code.UNAVAILABLE, body.cancel_reason))

    def _send_in_steps(
        self, header: ResponseHeader, body: WatchBody, split_from: Revision
    ) -> Iterator[bytes | int]:
        """Send messages as an outbox job.

        A running job is first in its call's queue, so it can write to the transport directly. The messages of a step
        then share one write to the socket, whereas the outbox would turn to another call after each.
        """
        if self._is_behind:
            split_from = INT64_MAX
        for step in self._owner.encoder.encode_in_steps(header, body, split_from):
            if isinstance(step, int):
                yield step
                continue
            for message in step:
                self._count_unread(message)
                if self._owner.transport.send(self.call, message) is SendResult.FULL:
                    yield message

    def delivered(self, messages: int, size: int) -> None:
        """Replenish the stream's credit, unless the client has stopped reading."""
        self._used_messages += messages
        self._used_bytes += size
        is_due = self._used_messages >= _GRANT_MESSAGES or self._used_bytes >= _GRANT_BYTES
        if is_due and self.stream.is_open and not self._owner.outbox.is_full(self.call):
            if self._is_behind and min(self.stream.credit_messages, self.stream.credit_bytes) <= 0:
                # The watchers now catch up on the revisions that they missed without credit.
                self._split_from = max(self._split_from, self._owner.watches.store_revision() + 1)
            self._owner.watches.grant(self.stream, self._used_messages, self._used_bytes)
            self._used_messages = self._used_bytes = 0

    def backlog_bytes(self) -> int:
        """Return the size of the responses queued for the client."""
        return self._owner.outbox.bytes_of(self.call)

    def unread_bytes(self) -> int:
        owner, call = self._owner, self.call
        size = self.backlog_bytes() + owner.transport.queued_bytes(call)
        if owner.sockets is not None:
            size += owner.sockets.unsent_bytes(call)
        return size + _HIDDEN_BYTES if size else 0

    def shed(self, error: ZetcdError) -> None:
        """End the call without a status, which would wait behind the unread responses."""
        sockets = self._owner.sockets
        if sockets is not None and (self.call >= HTTP_TOKENS or sockets.unsent_bytes(self.call)):
            sockets.disconnect(self.call)
        elif self._owner.cancel is not None:
            # The client may still be reading the connection's other calls.
            self._owner.cancel(self.call)
        self._owner.close(self.call)

    def refuse(self, stream: Stream, error: ZetcdError) -> bool:
        """Send the response that etcd uses to reject a watcher.

        Flow-control credit does not limit rejections, so this method returns False while the client's queue is full.
        """
        if isinstance(error, NotSupportedForLearner):
            self.fail(error)
        elif self._owner.outbox.is_full(self.call):
            return False
        else:
            self._send_end(WHOLE_STREAM, error, is_creation=True)
        return True

    def revoke(self, stream: Stream, watch_id: WatchID, error: ZetcdError) -> None:
        """Notify the client that its watcher was canceled, including the reason.

        etcd's proxy shares one user's watcher with other users, and tells them of no cancellation but a compaction, so
        its watchers are also marked as compacted.
        """
        may_be_shared = _may_be_proxy(self.head, stream.watchers[watch_id].request)
        compact_revision = stream.revision if may_be_shared else 0
        self._send_end(watch_id, error, is_creation=False, compact_revision=compact_revision)

    def _send_end(
        self,
        watch_id: WatchID,
        error: ZetcdError,
        *,
        is_creation: bool,
        compact_revision: Revision = 0,
    ) -> None:
        header = self._owner.responses.header(ResponseHeader(self.stream.revision, 0))
        response = pb.WatchResponse(
            watch_id=watch_id,
            created=is_creation,
            canceled=True,
            compact_revision=compact_revision,
            cancel_reason=reason_text(error),
        )
        self._owner.outbox.send(self.call, header + response.SerializeToString())

    def interrupt(self) -> None:
        """Close the call with UNAVAILABLE, which causes etcd clients to resume their watches."""
        self._owner.end(self.call, GrpcStatus(Code.UNAVAILABLE, "zetcd: watch restarted"))

    def fail(self, error: ZetcdError) -> None:
        """Fail the call with ``error``."""
        self._owner.end(self.call, status_of(error))


class WatchCalls:
    """Tracks a gateway's open Watch calls by token."""

    def __init__(
        self, watches: Watches, transport: CallTransport, outbox: Outbox, responses: ResponseEncoder
    ) -> None:
        self.watches = watches
        self.transport = transport
        self.outbox = outbox
        self.responses = responses
        self.encoder = WatchResponses(responses)
        self._calls: dict[int, WatchCall] = {}
        self.sockets: CallSockets | None = None
        #: Resets the stream of a gRPC call.
        self.cancel: Callable[[int], None] | None = None
        #: When each call that asked for regular progress notifications is due for the next one, earliest first.
        self._progress_due: OrderedDict[int, float] = OrderedDict()

    def open(self, token: int, head: Head, connection: int, now: float) -> None:
        call = self._calls[token] = WatchCall(self, token, head, connection)
        self.watches.grant(call.stream, _CREDIT_MESSAGES - call.stream.credit_messages, 0)
        if head.get(_PROGRESS_METADATA) == "true":
            self._progress_due[token] = now + _PROGRESS_SECONDS

    def wake_at(self) -> float:
        return next(iter(self._progress_due.values())) if self._progress_due else float("inf")

    def advance(self, now: float) -> None:
        """Request progress for the call that has been due the longest, unless it has requests waiting."""
        if self.wake_at() > now:
            return
        token = self._progress_due.popitem(last=False)[0]
        self._progress_due[token] = now + _PROGRESS_SECONDS
        stream = self._calls[token].stream
        if stream.is_open and not stream.held_bytes:
            self.watches.request(stream, WatchProgressRequest(STREAM))

    def close(self, token: int) -> None:
        """Clean up after a call has closed."""
        call = self._calls.pop(token, None)
        if call is not None:
            self._progress_due.pop(token, None)
            self.watches.close(call)

    def end(self, token: int, status: GrpcStatus) -> None:
        """Terminate a call from the server side."""
        if token in self._calls:
            self.outbox.finish(token, status)
            self.close(token)

    def message(self, token: int, message: bytes) -> None:
        """Handle a message from a client's stream."""
        call = self._calls.get(token)
        if call is None:
            return
        self.watches.request(call.stream, message)
        # HTTP/1.1 has no flow-control window, so pausing the call would just make the transport buffer the requests
        # instead.
        if not call.is_held and call.held_bytes > HOLD_BYTES and token < HTTP_TOKENS:
            call.is_held = True
            self.transport.hold(token)

    def writable(self, token: int) -> None:
        """Resume a call once the client is reading again and the call's queued output has been sent."""
        call = self._calls.get(token)
        if call is not None:
            call.delivered(0, 0)
            self.watches.wake(call.stream)

    def sessions(self) -> list[WatchCall]:
        return list(self._calls.values())

    def tokens(self) -> dict[int, Head]:
        """Return the request headers of all open calls, keyed by call token."""
        return {token: call.head for token, call in self._calls.items()}
