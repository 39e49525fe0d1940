"""Implements the sessions and frames of the native protocol (`docs/reference/protocol.md`).

This module is the core of the native gateway and does no socket I/O. `step_client` handles frames from clients,
`step_node` handles messages from other actors, and `ready` returns the outgoing frames and messages.

Invariants
    - Client input never causes an unhandled exception. The client receives an ERR instead, and its session is closed if
      it violated the protocol.
    - Once a session is closed, the only frame that may still be sent to it is its GOAWAY.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple, cast

from zetcd.common.keys.curve import KeyOwner
from zetcd.core.mvcc.validation import is_too_deep
from zetcd.errors import (
    BadFrame,
    InvalidArgument,
    InvalidSortOption,
    NoLeader,
    RequestTooManyRequests,
    SessionExpired,
    Stopped,
    TooManySessions,
    TxnTooDeep,
    Unhealthy,
    UnknownMessage,
    UnsupportedVersion,
    ZetcdError,
)
from zetcd.gateway.admission.gate import can_bypass_writes, can_redirect
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.gateway import ProtocolGateway
from zetcd.gateway.native.lenient import LenientDecoder
from zetcd.gateway.native.replies import NativeReplies, error_frame, goaway_frame
from zetcd.gateway.native.session import Session
from zetcd.gateway.native.watch_frames import WATCH_PING, Disconnect, SocketBytes, WatchFrames
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, as_safe_to_retry
from zetcd.gateway.routing.request_queues import ToApply, ToRaft
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.watches.session import WatchSession
from zetcd.gateway.watches.watches import ToWatch
from zetcd.gateway.writes.fencing import INDEX_PING, new_secret, write_id_start
from zetcd.messages.base import Message
from zetcd.messages.client import (
    BUDGETS,
    FENCE,
    HEADER_BYTES,
    LEADERLESS,
    MAGIC,
    NEED_LEADER,
    REDIRECT,
    WRITE_RATE,
    ClientHello,
    FrameHeader,
    FrameType,
    UnaryRequest,
    WatchRequest,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import RangeRequest, TxnRequest
from zetcd.messages.node import MetricSample, WatchDelivery
from zetcd.messages.tags import TAGS
from zetcd.messages.watch import WatchCreateRequest, WatchCredit
from zetcd.telemetry.metrics import sample

#: Minor protocol versions that this server supports.
MINORS: Final = (0,)
#: The optional features that this server supports. A feature is enabled only if the client also lists it.
FEATURES: Final = ("partial-range", NEED_LEADER, WRITE_RATE, BUDGETS, FENCE)
_WITHOUT_FENCE: Final = tuple([each for each in FEATURES if each != FENCE])
#: Interval between session liveness checks, as a fraction of the ping interval.
_LIVENESS_SHARE: Final = 0.25
#: How often to retry sending frames to a client whose pipe is full.
_OUTBOX_RETRY_SECONDS: Final = 0.005
#: How long the server keeps trying to send GOAWAY to a client that is not reading.
_GOAWAY_SECONDS: Final = 30.0
#: The maximum number of GOAWAY frames waiting to be sent.
_GOAWAYS_MAX: Final = 1_024
#: How long clients are told to wait before reconnecting when the member stops. Clients add their own jitter.
RECONNECT_AFTER_STOP_MS: Final = 500
#: How long a member that is shutting down must be idle before it sends GOAWAY, so that writes in transit are
#: answered.
_SHUTDOWN_IDLE_SECONDS: Final = 0.05
#: How long a redirected session remains open so that its status calls can complete.
_DRAIN_SECONDS: Final = 0.25
#: A session whose new watch is sent away stays for this long, so that the renewals sent with the watch still arrive.
_LINGER_SECONDS: Final = 0.1
#: Client names are truncated to this length.
_CLIENT_CHARACTERS_MAX: Final = 100

#: Exceptions that a decoder can raise on untrusted input. Invalid UTF-8 raises UnicodeDecodeError, which is a subclass
#: of ValueError, as are msgspec's own errors.
DECODE_FAILURES: Final = (ValueError, RecursionError, MemoryError)

_decode_hello: Final = decoder_of(ClientHello).decode
_UNARY: Final = LenientDecoder(UnaryRequest)
_WATCH_REQUEST: Final = LenientDecoder(WatchRequest)
_decode_credit: Final = decoder_of(WatchCredit).decode

# The frame types are stored as plain integers, because comparing against an IntEnum is slower.
_REQ: Final = int(FrameType.REQ)
_CANCEL: Final = int(FrameType.CANCEL)
_WATCH: Final = int(FrameType.WATCH)
_CREDIT: Final = int(FrameType.CREDIT)
_PING: Final = int(FrameType.PING)
_PONG: Final = int(FrameType.PONG)
_GOAWAY: Final = int(FrameType.GOAWAY)


class GatewayReady(NamedTuple):
    """Frames and messages queued since the last call to `ready`, in order."""

    #: The outgoing (routing id, frame) pairs.
    frames: list[tuple[bytes, bytes]]
    to_raft: list[ToRaft]
    to_apply: list[ToApply]
    to_watch: list[ToWatch]


class NativeGateway(ProtocolGateway):
    """The core of a native gateway, which manages all of its client sessions."""

    def __init__(
        self,
        options: GatewayOptions,
        now: float,
        *,
        disconnect: Disconnect | None = None,
        socket_bytes: SocketBytes | None = None,
    ) -> None:
        self._options = options
        self._sessions: dict[bytes, Session] = {}
        slow_requests = SlowRequests(options.slow_request_seconds)
        traffic = TrafficSampler(options.failures)
        self._replies = NativeReplies(
            self._sessions,
            self._applied_index,
            slow_requests,
            options.audit,
            options.failures,
            traffic=traffic,
        )
        super().__init__(options, self._replies, slow_requests, traffic)
        self.service.gate.send_to_primary = self._send_to_primary
        self._watch = WatchFrames(self.watches, self._interrupt_session, disconnect, socket_bytes)
        self._session_ids: set[int] = set()
        #: Next retry time for each session whose pipe was full, keyed by routing id.
        self._blocked: dict[bytes, float] = {}
        #: GOAWAY frames that could not be sent because the pipe was full, each with its retry deadline.
        self._pending_goaways: dict[bytes, tuple[bytes, float]] = {}
        #: Deadlines of the sessions that are about to be redirected to another member.
        self._draining_sessions: dict[bytes, float] = {}
        self._liveness_at = now
        #: The most recent time during shutdown at which a request was either rejected or still outstanding.
        self._busy_at = 0.0
        #: These counters are reported in the gateway's status.
        self.frames_count = 0
        self.dismissed_count = 0
        self._refusals: Counter[str] = Counter()

    def _applied_index(self) -> int:
        return self.service.applied_index()

    def _is_connected(self, number: int) -> bool:
        return number in self._session_ids

    # --- client frames ----------------------------------------------------------------------------

    def step_client(
        self, routing_id: bytes, frame: bytes | None, now: float, owner: KeyOwner | None = None
    ) -> None:
        """Handle one message from a client.

        Args:
            routing_id: the connection's ZeroMQ routing id.
            frame: the frame, or None if the message did not consist of exactly one frame.
            now: the current monotonic time in seconds.
            owner: the owner of the connection's key, or None if the connection is unencrypted. Only used for a
                session's first frame.
        """
        self.frames_count += 1
        try:
            self._on_frame(routing_id, frame, now, owner)
        except Exception as error:
            self._abort_session(routing_id, self._options.defects.contain("a frame", error))

    def _on_frame(
        self, routing_id: bytes, frame: bytes | None, now: float, owner: KeyOwner | None
    ) -> None:
        session = self._sessions.get(routing_id)
        if frame is None:
            self._abort_session(routing_id, BadFrame("a message must consist of exactly one frame"))
            return
        try:
            header = unpack_header(frame)
        except ValueError as error:
            self._abort_session(routing_id, _header_error(frame, str(error)))
            return
        if session is None or header.type == FrameType.HELLO:
            self._on_first_frame(routing_id, header, frame, now, owner)
            return
        session.last_seen = now
        kind, request_id = header.type, header.request_id
        if kind == _REQ:
            self._on_request(session, header, frame, now)
        elif kind in (_WATCH, _CREDIT):
            self._on_stream(session, header, frame)
        elif kind == _CANCEL:
            self._on_cancel(session, request_id)
        elif kind == _PING:
            self._replies.send(session, pack_frame(_PONG, request_id))
        elif kind == _PONG:
            self._on_pong(session, request_id)
        elif kind == _GOAWAY:
            self._drop(routing_id)
        else:
            unknown = UnknownMessage(f"frame type {kind}")
            self._replies.send(session, error_frame(request_id, unknown))

    def _on_first_frame(
        self,
        routing_id: bytes,
        header: FrameHeader,
        frame: bytes,
        now: float,
        owner: KeyOwner | None,
    ) -> None:
        """Handle a client's first frame by opening a session or sending an error."""
        if header.type != FrameType.HELLO:
            # A client also gets this error if its session was closed while it was not reading.
            self._abort_session(routing_id, SessionExpired("a session must begin with HELLO"))
            return
        try:
            hello = _decode_hello(memoryview(frame)[HEADER_BYTES:])
            self._check_hello(routing_id, hello)
        except DECODE_FAILURES as error:
            self._abort_session(routing_id, BadFrame(f"HELLO: {error}"))
            return
        except ZetcdError as error:
            self._abort_session(routing_id, error)
            return
        self._drop(routing_id)
        client = hello.client[:_CLIENT_CHARACTERS_MAX]
        session = Session(routing_id, self.watches.new_session_id(), client, now, owner)
        session.token = hello.token
        if REDIRECT in hello.features:
            session.redirect_at = now
        if FENCE in hello.features:
            self._make_secret(session)
        self._sessions[routing_id] = session
        self._session_ids.add(session.session_id)
        self._pending_goaways.pop(routing_id, None)
        self._replies.send(
            session, pack_frame(FrameType.WELCOME, 0, encode(self._welcome(session, hello)))
        )

    def _make_secret(self, session: Session) -> None:
        """Create the secret that allows a new session's writes to be fenced."""
        revision = self.service.header().revision
        session.fence_secret = new_secret(self._options.fence_key, session.session_id, revision)
        session.write_id_start = write_id_start(session.fence_secret, self.service.applied_index())
        self.service.begin_write_ids()

    def _check_hello(self, routing_id: bytes, hello: ClientHello) -> None:
        """Validate a HELLO, and raise an error if the session cannot be opened."""
        if len(routing_id) != 5 or routing_id[0] != 0:
            raise BadFrame("routing ids are assigned by the server; do not set one")
        if not set(MINORS).intersection(hello.minors):
            raise UnsupportedVersion(
                f"the client offered minor versions {hello.minors[:8]}, but this server supports {MINORS}"
            )
        if self.service.is_draining:
            raise Stopped("the member is stopping")
        if (
            len(self._sessions) >= self._options.limits.sessions_max
            and routing_id not in self._sessions
        ):
            self._refusals["connections"] += 1
            raise TooManySessions(f"{len(self._sessions)} sessions are already open")

    def _welcome(self, session: Session, hello: ClientHello) -> Welcome:
        options = self._options
        features = FEATURES if self.service.has_fences else _WITHOUT_FENCE
        return Welcome(
            minor=max(set(MINORS).intersection(hello.minors)),
            features=features if self.service.has_leader else (*features, LEADERLESS),
            cluster_id=options.cluster_id,
            member_id=options.node_id,
            member_name=options.member_name,
            session_id=session.session_id,
            server_version=options.server_version,
            request_bytes_max=options.request_bytes_max,
            txn_ops_max=options.txn_ops_max,
            requests_inflight_max=options.limits.session_requests_max,
            ping_interval_ms=int(options.ping_interval_seconds * 1000),
            dead_after_ms=int(options.dead_after_seconds * 1000),
            fence_secret=session.fence_secret,
        )

    def _on_request(self, session: Session, header: FrameHeader, frame: bytes, now: float) -> None:
        request_id = header.request_id
        if request_id > session.highest_request_id:  # noqa: PLR1730 - max() costs a call
            session.highest_request_id = request_id
        if request_id == 0 or request_id in session.pending:
            # With this id, the client would not be able to tell which request the response belongs to.
            self._abort_session(
                session.routing_id,
                BadFrame(
                    f"request id {request_id} is invalid: it must be nonzero and not already in use"
                ),
            )
            return
        timeout = self._options.request_timeout_seconds
        if header.deadline_ms:
            timeout = min(timeout, header.deadline_ms / 1000)
        try:
            request = _UNARY.decode(memoryview(frame)[HEADER_BYTES:])
        except DECODE_FAILURES as error:
            self._replies.send(session, error_frame(request_id, _decode_error(frame, error)))
            return
        # Only the C stack limits the decoder's depth, and the audit log recurses into requests that are invalid.
        if type(request) is TxnRequest and is_too_deep(request):
            self._replies.send(session, error_frame(request_id, TxnTooDeep()))
            return
        pending = Pending(
            session,
            request_id,
            request,
            started=now,
            deadline=now + timeout,
            body_bytes=len(frame) - HEADER_BYTES,
        )
        if type(request) is SnapshotReadRequest:
            # The client would lose its snapshot by leaving.
            idle_at = pending.deadline + self._options.dead_after_seconds
            session.redirect_at = max(session.redirect_at, idle_at)
        pending.credentials = session
        pending.write_id_start = session.write_id_start
        if header.deadline_ms:
            pending.client_deadline = now + header.deadline_ms / 1000
        self._replies.open(pending)
        if self.is_aside and self._should_redirect(request):
            self._redirect_client(pending, now)
            return
        if len(session.pending) > self._options.limits.session_requests_max or (
            self._replies.pending_count > self._options.limits.pending_requests_max
            # Sessions with a single request are exempt from this limit, because they are not the cause of the overload.
            and len(session.pending) > 1
            and not (
                can_bypass_writes(request) and self._has_reserve(self._replies.pending_count - 1)
            )
        ):
            count = len(session.pending) - 1
            self._replies.fail(
                pending, RequestTooManyRequests(f"{count} requests are already in flight")
            )
            return
        try:
            self.service.submit(pending)
        except ZetcdError as error:
            self._busy_at = now
            self._replies.fail(pending, as_safe_to_retry(error))
        except Exception as error:
            self._replies.fail(pending, self._options.defects.contain("a request", error))

    def _on_cancel(self, session: Session, request_id: int) -> None:
        pending = session.pending.get(request_id)
        if pending is not None:
            self._replies.close(pending)
            if type(pending.request) is SnapshotReadRequest and not pending.request.id:
                self.service.drop_snapshots(session.session_id, request_id)

    def _on_stream(self, session: Session, header: FrameHeader, frame: bytes) -> None:
        """Handle a frame on a watch stream. If the frame is rejected, the stream is closed."""
        stream_id, body = header.request_id, memoryview(frame)[HEADER_BYTES:]
        if self.is_damaged:
            # Send GOAWAY so that the client resumes the watch. An ERR would cancel the watch permanently.
            self._drain_session(session, session.last_seen)
            return
        try:
            if header.type == _CREDIT:
                self._watch.request(session, stream_id, _decode_credit(body))
                return
            request = cast(WatchRequest, _WATCH_REQUEST.decode(body))
            needs_leader = type(request) is WatchCreateRequest and request.need_leader
            is_handover = self.service.leader_absence.is_handover(self._replies.now)
            if needs_leader and not self.service.has_leader and not is_handover:
                raise NoLeader
            self._watch.request(session, stream_id, request)
        except ZetcdError as error:
            self._watch.end_stream(session, stream_id, error)
        except DECODE_FAILURES as error:
            self._watch.end_stream(session, stream_id, _decode_error(frame, error))

    def _on_pong(self, session: Session, ping_id: int) -> None:
        session.pinged_at = float("-inf")
        if ping_id == WATCH_PING:
            self._watch.confirm(session)
        if ping_id & INDEX_PING and session.fence_secret:
            session.write_id_start = write_id_start(session.fence_secret, ping_id - INDEX_PING)
        confirmed = session.stream_pings.pop(ping_id, 0)
        session.stream_bytes_confirmed = max(session.stream_bytes_confirmed, confirmed)

    # --- closing sessions -------------------------------------------------------------------------

    def _abort_session(self, routing_id: bytes, error: ZetcdError) -> None:
        """Send an error to a client and close its session, if it has one."""
        self._drop(routing_id)
        self._replies.frames.append((routing_id, error_frame(0, error)))

    def _drop(self, routing_id: bytes) -> None:
        """Remove a session and discard its outstanding requests."""
        session = self._sessions.pop(routing_id, None)
        if session is None:
            return
        session.is_open = False
        for pending in list(session.pending.values()):
            self._replies.close(pending)
        self._session_ids.discard(session.session_id)
        self.service.drop_snapshots(session.session_id, can_resume=True)
        self._watch.session_closed(session)
        self._blocked.pop(routing_id, None)
        self._draining_sessions.pop(routing_id, None)

    def _close_with_goaway(
        self, session: Session, reason: str, reconnect_after_ms: int = 0
    ) -> None:
        """Close a session from the server side by sending GOAWAY."""
        self._drop(session.routing_id)
        self.dismissed_count += 1
        frame = goaway_frame(session, reason, reconnect_after_ms)
        self._replies.frames.append((session.routing_id, frame))

    def _interrupt_session(self, session: Session, reason: str) -> None:
        """Close a session whose watches cannot continue. The client will resume them, possibly on another member."""
        self._close_with_goaway(session, reason, RECONNECT_AFTER_STOP_MS)

    def send_failed(self, routing_id: bytes, frame: bytes, now: float, *, is_gone: bool) -> None:
        """Handle a frame that could not be sent because its client has disconnected or is not reading."""
        if is_gone:
            self._pending_goaways.pop(routing_id, None)
            self._drop(routing_id)
            return
        session = self._sessions.get(routing_id)
        if session is not None:
            self._blocked[routing_id] = now + _OUTBOX_RETRY_SECONDS
            if not session.enqueue(frame):
                self._refusals["flood"] += 1
                self._close_with_goaway(session, "the client is not reading its responses")
        elif frame[2] == _GOAWAY and len(self._pending_goaways) < _GOAWAYS_MAX:
            _, until = self._pending_goaways.get(routing_id, (b"", now + _GOAWAY_SECONDS))
            self._pending_goaways[routing_id] = (frame, until)

    def set_address(self, routing_id: bytes, address: str) -> None:
        """Record the client address of a new session."""
        session = self._sessions.get(routing_id)
        if session is not None:
            session.address = address

    def connection_closed(self, routing_id: bytes) -> None:
        """Drop a session when its connection closes, because a new connection could claim the same routing id."""
        self._pending_goaways.pop(routing_id, None)
        self._drop(routing_id)

    def revoke_keys(self, keys: set[bytes]) -> None:
        """Close the sessions of all clients that use one of these public keys."""
        for session in list(self._sessions.values()):
            if session.owner is not None and session.owner.public in keys:
                self._close_with_goaway(session, "the client's key was revoked")

    # --- node events ------------------------------------------------------------------------------

    def step_node(self, message: Message, now: float) -> None:
        """Handle one message from another actor of this node."""
        self._replies.now = now
        if type(message) is WatchDelivery:
            self.watches.deliver(message, now)
        else:
            had_fences = self.service.has_fences
            self.service.step(message, now)
            if had_fences and not self.service.has_fences:
                self._disable_fencing()

    def _disable_fencing(self) -> None:
        """Close the sessions that use fencing. The next WELCOME tells their clients that fencing is unavailable."""
        for session in [each for each in self._sessions.values() if each.fence_secret]:
            self._close_with_goaway(
                session, "a member is running a version that does not support write fencing"
            )

    @property
    def waiting_bytes(self) -> int:
        """The number of bytes queued for clients."""
        return self._watch.waiting_bytes

    def drain(self, now: float, seconds: float) -> None:
        """Reject new requests so that clients retry them on another member."""
        super().drain(now, seconds)
        self._busy_at = now

    @property
    def is_idle(self) -> bool:
        """Whether all requests have completed and any connected clients have been idle for a short time."""
        if self._replies.pending_count or self._replies.unsent_bytes():
            return False
        return not self._sessions or self._replies.now >= self._busy_at + _SHUTDOWN_IDLE_SECONDS

    def close_clients(self) -> None:
        """Close all sessions because the member is stopping."""
        for session in list(self._sessions.values()):
            if self.service.is_draining:
                self._watch.send_positions(session, self._replies.frames)
            self._close_with_goaway(session, "the member is stopping", RECONNECT_AFTER_STOP_MS)

    def _step_aside(self, now: float) -> None:
        self._replies.now = now
        for session in self._watch.sessions():
            self._drain_session(session, now)
        for pending in list(self._replies.waiting()):
            if can_redirect(pending) and self._should_redirect(pending.request):
                self._redirect_client(pending, now)

    def _move_watches(self, session: WatchSession) -> None:
        native, now = cast(Session, session.credentials), self._replies.now
        if native.routing_id not in self._draining_sessions:
            native.lingers_until = now + _LINGER_SECONDS
        self._drain_session(native, now)

    def _redirect_client(self, pending: Pending, now: float) -> None:
        """Reject a request with an error that is safe to retry. A client that has another endpoint then moves there."""
        self._replies.fail(pending, Unhealthy(self.service.serving_state.step_aside_reason()))
        if self.is_damaged:
            self._drain_session(cast(Session, pending.owner), now)

    def _send_to_primary(self, pending: Pending, refusal: ZetcdError) -> None:
        self._replies.fail(pending, refusal)
        self._drain_session(cast(Session, pending.owner), self._replies.now)

    def _drain_session(self, session: Session, now: float) -> None:
        # Proposed writes can still succeed at a member that only lags, so their session stays until they end.
        is_lagging = self.is_aside and not self.is_damaged
        until = now + (self._options.request_timeout_seconds if is_lagging else _DRAIN_SECONDS)
        self._draining_sessions[session.routing_id] = min(
            until, self._draining_sessions.get(session.routing_id, until)
        )

    def _close_drained_sessions(self, now: float) -> None:
        if not self.is_aside and self.service.gate.is_primary:
            # The member has caught up, so the sessions that were waiting for their writes can stay.
            self._draining_sessions = {
                key: at for key, at in self._draining_sessions.items() if at <= now + _DRAIN_SECONDS
            }
        reason = (
            self.service.serving_state.step_aside_reason() or "this member cannot serve the session"
        )
        for routing_id, until in list(self._draining_sessions.items()):
            session = self._sessions[routing_id]
            if now >= until or (not session.pending and now >= session.lingers_until):
                if self.is_aside:
                    self._watch.send_positions(session, self._replies.frames)
                self._interrupt_session(session, reason)

    # --- once per event loop iteration ------------------------------------------------------------

    def ready(self, now: float) -> GatewayReady:
        """Serve a bounded batch of reads and return the frames and messages queued since the last call."""
        self._replies.now = now
        if now >= self._liveness_at:
            self._check_liveness(now)
        service = self.service
        if service.is_draining and self._replies.pending_count:
            self._busy_at = now
        if service.leader_absence.is_due(now):
            self._watch.end_leaderless()
        self.watches.advance(now)
        service.advance(now)
        self._watch.take(self._replies.frames)
        if self._draining_sessions:
            self._close_drained_sessions(now)
        frames = self._replies.take()
        if self._blocked:
            frames = self._with_outboxes(frames, now)
        to_raft, to_apply = service.take_messages()
        return GatewayReady(frames, to_raft, to_apply, self.watches.take())

    def _with_outboxes(
        self, frames: list[tuple[bytes, bytes]], now: float
    ) -> list[tuple[bytes, bytes]]:
        """Merge each client's queued frames with its new ones, so that the queued frames are sent first."""
        merged: list[tuple[bytes, bytes]] = []
        overflowed: dict[bytes, Session] = {}
        for routing_id in [key for key, at in self._blocked.items() if at <= now]:
            session = self._sessions[routing_id]
            del self._blocked[routing_id]
            merged.extend((routing_id, frame) for frame in session.outbox)
            session.outbox.clear()
            session.outbox_bytes = 0
        for routing_id, frame in frames:
            if routing_id not in self._blocked:
                merged.append((routing_id, frame))
            elif not self._sessions[routing_id].enqueue(frame):
                overflowed[routing_id] = self._sessions[routing_id]
        for session in overflowed.values():
            self._refusals["flood"] += 1
            self._close_with_goaway(session, "the client is not reading its responses")
        return merged

    def _check_liveness(self, now: float) -> None:
        """Ping idle sessions, close dead ones and retry unsent GOAWAY frames."""
        interval = self._options.ping_interval_seconds
        paused = now - self._liveness_at
        if paused > interval:
            # This process was paused. Do not count that time as client inactivity.
            for session in self._sessions.values():
                session.last_seen += paused
        self._liveness_at = now + interval * _LIVENESS_SHARE
        dead_after = self._options.dead_after_seconds
        dead: list[Session] = []
        for session in self._sessions.values():
            silence = now - session.last_seen
            if silence >= dead_after:
                dead.append(session)
            elif silence >= interval and now - session.pinged_at >= interval:
                session.pinged_at = now
                self._replies.send(session, pack_frame(_PING, 0))
        if self.service.leader_absence.has_timed_out:
            self._advise_leaving(now)
        for session in dead:
            self._watch.discard_unread(session)
            self._close_with_goaway(
                session, f"nothing was received from the client for {dead_after:g} s"
            )
        farewells, self._pending_goaways = self._pending_goaways, {}
        for routing_id, (frame, until) in farewells.items():
            if now < until:
                self._replies.frames.append((routing_id, frame))

    def _advise_leaving(self, now: float) -> None:
        """Tell the clients to look for a member that has a leader."""
        for session in self._sessions.values():
            if now >= session.redirect_at:
                session.redirect_at = now + self._options.ping_interval_seconds
                self._replies.send(session, pack_frame(FrameType.REDIRECT, 0))

    def wake_at(self) -> float:
        has_work = self.watches.has_work or self._watch.can_send or self._replies.unsent_bytes()
        due_at = 0.0 if has_work else self.service.leader_absence.due_at
        wake_at = min(self._liveness_at, due_at, self.service.wake_at())
        if self._blocked:
            wake_at = min(wake_at, *self._blocked.values())
        for routing_id, until in self._draining_sessions.items():
            session = self._sessions[routing_id]
            wake_at = min(wake_at, until if session.pending else session.lingers_until)
        return wake_at

    def metrics(self) -> tuple[MetricSample, ...]:
        sessions = sample("zetcd_gateway_connections", len(self._sessions), "native")
        return (*self.service.metrics(), sessions)

    def refusals(self) -> Counter[str]:
        """Return the number of calls and connections terminated by each limit."""
        return super().refusals() + self._refusals

    def limit_reached(self) -> str:
        """Describe the limit that is causing all new clients to be rejected, or return "" if there is none."""
        is_full = len(self._sessions) >= self._options.limits.sessions_max
        return "gateway.sessions-max has been reached" if is_full else ""

    def facts(self) -> dict[str, int]:
        return self.service.facts() | {
            "dismissed": self.dismissed_count,
            "errors": self._replies.errors_count,
            "frames": self.frames_count,
            "pending": self._replies.pending_count,
            "sessions": len(self._sessions),
            "watchers": self.watches.watchers_count,
            "watch_responses": self.watches.delivered_count,
        }

    def check(self) -> None:
        self.service.check()
        self.watches.check()
        count = 0
        for routing_id, session in self._sessions.items():
            assert session.is_open
            assert session.routing_id == routing_id
            assert session.outbox_bytes == sum(len(frame) for frame in session.outbox)
            for request_id, pending in session.pending.items():
                assert pending.is_open
                assert pending.request_id == request_id
                count += 1
        assert count == self._replies.pending_count


def _header_error(frame: bytes, reason: str) -> ZetcdError:
    """Return the error for a frame whose header cannot be parsed."""
    if len(frame) >= HEADER_BYTES and frame[0] == MAGIC:
        return UnsupportedVersion(reason)
    return BadFrame(reason)


def _decode_error(frame: bytes, error: BaseException) -> ZetcdError:
    """Return the error for a body that cannot be decoded, using the equivalent etcd error if there is one."""
    if isinstance(error, RecursionError):
        return TxnTooDeep("the request body is nested too deeply to decode")
    if isinstance(error, MemoryError):
        return BadFrame("not enough memory to decode the request body")
    tag = _tag_of(frame)
    if tag is not None and tag not in TAGS:
        return UnknownMessage(f"message {tag}")
    # In etcd, protobuf would accept the unknown enum value, and request validation would then reject it.
    if tag == _RANGE_TAG and "enum" in str(error):
        return InvalidSortOption(str(error))
    return InvalidArgument(str(error))


def _tag_of(frame: bytes) -> int | None:
    """Return the message tag in a frame's body, or None if the body does not look like a message."""
    body = frame[HEADER_BYTES : HEADER_BYTES + 1 + 9]
    if len(body) < 2 or not 0x91 <= body[0] <= 0x9F:
        return None
    if body[1] < 0x80:
        return body[1]
    size = _UNSIGNED_BYTES.get(body[1], 0)
    number = body[2 : 2 + size]
    return int.from_bytes(number, "big") if size and len(number) == size else None


#: Maps the first byte of a MessagePack unsigned integer to the integer's size in bytes.
_UNSIGNED_BYTES: Final = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8}


_RANGE_TAG: Final = RangeRequest.__struct_config__.tag
