"""Encodes responses as native protocol frames."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from io import BytesIO
from typing import Final, cast

import msgspec

from zetcd.core.apply.batch_execution import FENCED_BODIES
from zetcd.core.apply.fences import BELOW_FLOOR
from zetcd.errors import ZetcdError
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.native.session import Session
from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.long_lists import LARGE_BYTES, chunks_of, large_response
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.writes.fencing import INDEX_PING
from zetcd.messages.auth import AuthenticateResponse
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, FrameType, GoAway, UnaryResponse, pack_frame
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.kv import DeleteRangeRequest, RangeResponse, TxnRequest

#: A client's read requests are paused once this many response bytes are unacknowledged. Clients acknowledge data by
#: sending PONG.
STREAM_WINDOW_BYTES: Final = 4 * 1024 * 1024
#: Responses smaller than this do not count toward `STREAM_WINDOW_BYTES`, because the number of responses is already
#: limited.
_COUNTED_BYTES_MIN: Final = 4 * 1024
#: Error details are only meant to be read by humans. They are truncated to avoid echoing a client's entire input.
_DETAIL_CHARACTERS_MAX: Final = 300

_decode_response: Final = UnionDecoder(UnaryResponse).decode

# The frame types are stored as plain integers, because packing an IntEnum takes three times as long.
_RES: Final = int(FrameType.RES)
_PARTIAL: Final = int(FrameType.PARTIAL)
_ERR: Final = int(FrameType.ERR)
_PING: Final = int(FrameType.PING)
_GOAWAY: Final = int(FrameType.GOAWAY)
#: Number of bytes to copy into a large frame per event loop iteration. Responses smaller than this are sent
#: immediately.
ITERATION_BYTES_MAX: Final = 4 * 1024 * 1024


class LargeFrames:
    """A queue of large frames under construction, oldest first.

    Copying a gigabyte takes a second, so frames for very large responses are built over several event loop iterations.
    """

    def __init__(self) -> None:
        self._waiting: deque[tuple[Session, deque[memoryview]]] = deque()
        self._frame = BytesIO()
        #: The number of bytes that remain to be copied.
        self.left_bytes = 0

    def add(self, session: Session, chunks: list[memoryview]) -> None:
        """Queue chunks to be assembled into a single frame for ``session``."""
        self._waiting.append((session, deque(chunks)))
        self.left_bytes += sum([len(chunk) for chunk in chunks])

    def step(self) -> tuple[Session, bytes] | None:
        """Copy the next part of the oldest frame. Return the frame if it is complete and its session is still open."""
        session, chunks = self._waiting[0]
        capacity = ITERATION_BYTES_MAX
        while chunks and (capacity > 0 or not session.is_open):
            chunk = chunks.popleft()
            if session.is_open:
                if len(chunk) > capacity:
                    chunks.appendleft(chunk[capacity:])
                    chunk = chunk[:capacity]
                capacity -= self._frame.write(chunk)
            self.left_bytes -= len(chunk)
        if chunks:
            return None
        self._waiting.popleft()
        # CPython returns the underlying buffer without copying it.
        frame = self._frame.getvalue()
        self._frame = BytesIO()
        return (session, frame) if session.is_open else None


def error_frame(request_id: int, error: ZetcdError) -> bytes:
    """Build the ERR frame for ``error``. A request id of 0 means that the error applies to the whole session."""
    body = ErrorBody(
        error.number, error.code, error.text, error.retry, error.detail[:_DETAIL_CHARACTERS_MAX]
    )
    return pack_frame(_ERR, request_id, encode(body))


def goaway_frame(session: Session, reason: str, reconnect_after_ms: int) -> bytes:
    """Build a GOAWAY frame, which closes the session and tells the client which requests were never read."""
    first_unread_id = session.highest_request_id + 1
    # Request ids are unsigned, so the id may not fit in GOAWAY's signed field.
    if first_unread_id.bit_length() > 63:
        first_unread_id = 0
    return pack_frame(_GOAWAY, 0, encode(GoAway(reason, reconnect_after_ms, first_unread_id)))


class NativeReplies:
    """Implements `Replies` for the native protocol, where `Pending.owner` is the request's `Session`."""

    def __init__(
        self,
        sessions: dict[bytes, Session],
        applied_index: Callable[[], int],
        slow: SlowRequests | None = None,
        audit: Audit | None = None,
        failures: FailureLog | None = None,
        *,
        traffic: TrafficSampler,
    ) -> None:
        """Initialize with no queued frames. ``sessions`` is the gateway's session table, keyed by routing id."""
        self._sessions = sessions
        self._slow = slow or SlowRequests()
        self._audit = audit
        self._failures = failures or FailureLog()
        self._traffic = traffic
        #: Monotonic time of the current event loop iteration, in seconds.
        self.now = 0.0
        #: Outgoing (routing id, frame) pairs, in the order they will be sent.
        self.frames: list[tuple[bytes, bytes]] = []
        self._large = LargeFrames()
        #: Number of outstanding requests across all sessions.
        self.pending_count = 0
        #: Returns the index of the last log entry applied to the store.
        self._applied_index = applied_index
        #: Number of failed requests. Reported in the gateway's status.
        self.errors_count = 0

    def open(self, pending: Pending) -> None:
        """Register a request that is awaiting a response."""
        cast(Session, pending.owner).pending[pending.request_id] = pending
        self.pending_count += 1

    def close(self, pending: Pending) -> None:
        """Close a request, so that any later response is ignored."""
        if pending.is_open:
            if self._audit is not None:
                self._audit.cancelled(pending)
            self._close(pending)

    def _close(self, pending: Pending) -> bytes:
        pending.is_open = False
        session = cast(Session, pending.owner)
        del session.pending[pending.request_id]
        self.pending_count -= 1
        if pending.timing is not None:
            pending.timing.end(self.now - pending.started)
        return session.routing_id

    def respond(self, pending: Pending, response: Message) -> None:
        """Complete the request with a response. A successful login also sets the session's user."""
        if type(response) is AuthenticateResponse:
            cast(Session, pending.owner).token = response.token
        if not pending.is_open:
            return
        if pending.parts_bytes > ITERATION_BYTES_MAX and type(response) is not RangeResponse:
            self._send_later(pending, chunks_of(response))
        else:
            self._send(pending, encode(response))
        self._record(pending, response)

    def respond_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Complete the request with an already encoded response."""
        if not pending.is_open:
            return
        self._send(pending, body)
        is_slow = self.now - pending.started > self._slow.seconds_max
        if self._audit is None and not is_slow:
            return
        if len(body) >= LARGE_BYTES and type(pending.request) in (TxnRequest, DeleteRangeRequest):
            pending.parts_bytes = len(body)
            self._record(pending, large_response(body))
        elif is_slow:
            self._record(pending, _decode_response(body))
        elif self._audit is not None:
            self._audit.succeeded_encoded(pending, body)

    def _send(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        if len(body) > ITERATION_BYTES_MAX:
            self._send_later(pending, [memoryview(body)])
            return
        routing_id = self._close(pending)
        # Append the encoded body directly to the header so that it is copied only once.
        frame = pack_frame(_RES, pending.request_id, body)
        self.frames.append((routing_id, frame))
        size, traffic = len(frame), self._traffic
        traffic.others.left -= size
        if traffic.others.left < 0:
            traffic.sample_response(pending, size)
        if size >= _COUNTED_BYTES_MIN:
            self._count(cast(Session, pending.owner), size)

    def _send_later(self, pending: Pending, chunks: list[memoryview]) -> None:
        self._close(pending)
        self._traffic.sent(pending, sum([len(chunk) for chunk in chunks]))
        header = memoryview(pack_frame(_RES, pending.request_id))
        self._large.add(cast(Session, pending.owner), [header, *chunks])

    def _record(self, pending: Pending, response: Message) -> None:
        """Record a request in the audit log and, if it was slow, in the slow request log."""
        if self._audit is not None:
            self._audit.succeeded(pending, response)
        if self.now - pending.started > self._slow.seconds_max:
            self._slow.record(pending, self.now, response)

    def connection_of(self, pending: Pending) -> int:
        """Return the id of the request's session."""
        return cast(Session, pending.owner).session_id

    def call_number(self, pending: Pending) -> int:
        return self.connection_of(pending)

    def unsent_bytes(self) -> int:
        """Return the number of bytes still to be copied into large frames."""
        return self._large.left_bytes

    def can_accept_response(self, pending: Pending, now: float = 0.0) -> bool:
        """Return whether the client can accept another, possibly large, response."""
        session = cast(Session, pending.owner)
        unread = session.stream_bytes_sent - session.stream_bytes_confirmed
        return unread < STREAM_WINDOW_BYTES and not session.outbox

    def consumed_bytes(self, pending: Pending) -> int:
        """Return a counter that increases whenever the client reads response data, for this or any other request."""
        return cast(Session, pending.owner).stream_bytes_confirmed

    def pause_seconds_max(self) -> float:
        """Return 0, because a client that reads nothing answers no pings, which ends its session."""
        return 0.0

    def respond_part(self, pending: Pending, part: RangeResponse) -> bool:
        """Send part of a response. Return False if the client's queue is full and the caller should retry later."""
        if not pending.is_open:
            return True
        if not self.can_accept_response(pending):
            return False
        session = cast(Session, pending.owner)
        frame = pack_frame(_PARTIAL, pending.request_id, encode(part))
        self.frames.append((session.routing_id, frame))
        self._count(session, len(frame))
        pending.parts_bytes += len(frame)
        self._traffic.sent(pending, len(frame))
        return True

    def _count(self, session: Session, size: int) -> None:
        """Count a newly queued frame against the session's flow-control window."""
        before = session.stream_bytes_sent
        session.stream_bytes_sent += size
        quarter = STREAM_WINDOW_BYTES // 4
        if before // quarter != session.stream_bytes_sent // quarter:
            # The reply to this PING will confirm that the client has read all earlier frames.
            ping_id = session.stream_bytes_sent
            session.stream_pings[ping_id] = session.stream_bytes_sent
            self.frames.append((session.routing_id, pack_frame(_PING, ping_id)))

    def fail(self, pending: Pending, error: ZetcdError) -> None:
        """Fail the request with an error."""
        if pending.is_open:
            routing_id = self._close(pending)
            self.errors_count += 1
            self.frames.append((routing_id, error_frame(pending.request_id, error)))
            self._failures.failed(pending, error, self.now)
            if self._audit is not None:
                self._audit.failed(pending, error)
            if self.now - pending.started > self._slow.seconds_max:
                self._slow.record(pending, self.now)

    def fail_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Fail the request with an encoded `ErrorBody`."""
        if pending.is_open:
            routing_id = self._close(pending)
            self.errors_count += 1
            if bytes(body) == FENCED_BODIES[BELOW_FLOOR]:
                # Any request that follows the client's PONG must have been sent after this index was applied.
                self.frames.append(
                    (routing_id, pack_frame(_PING, INDEX_PING | self._applied_index()))
                )
            self.frames.append((routing_id, pack_frame(_ERR, pending.request_id, body)))
            if self._audit is not None:
                self._audit.failed_encoded(pending, body)
            if self.now - pending.started > self._slow.seconds_max:
                self._slow.record(pending, self.now)

    def waiting(self) -> Iterator[Pending]:
        """Yield every open request."""
        for session in self._sessions.values():
            yield from session.pending.values()

    def send(self, session: Session, frame: bytes) -> None:
        """Send a frame that is not a response to a request."""
        self.frames.append((session.routing_id, frame))

    def take(self) -> list[tuple[bytes, bytes]]:
        """Continue building the current large frame, and return the frames produced since the last call."""
        built = self._large.step() if self._large.left_bytes else None
        if built is not None:
            self.send(built[0], built[1])
            self._count(built[0], len(built[1]))
        frames = self.frames
        self.frames = []
        return frames
