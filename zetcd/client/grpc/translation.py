"""Translates between native protocol frames and etcd API calls.

The session core (`zetcd.client.session`) handles deadlines, retries, failover and watch positions, but only supports
the native protocol. This module converts each frame from the session into an etcd API call, and converts each response
back into a frame.

    HELLO               Authenticate, if a user is set but has no token → RES for request 0, containing the token;
                        then Status, which identifies the member → WELCOME
    HELLO (greeting)    a Watch of an empty range, whose refusal has the cluster id even without a login → WELCOME
    REQ                 the matching method in `METHODS` → RES or ERR
    REQ (snapshot)      the next messages from a Maintenance.Snapshot stream → RES
    WATCH               a Watch call for each stream
    PING                an HTTP/2 ping; answered locally if no call is active, as etcd rejects idle pings

Invariants
    - Each REQ receives exactly one RES or ERR, unless it is canceled or the session is closed.
    - No requests are sent after a GOAWAY from the server, and the session is closed once every pending mutation and
      lease renewal has received a response.
    - The revision in a watch response header is never ahead of the events delivered so far. etcd sets that field to the
      store's current revision even when earlier events are still pending, which would cause a resuming client to skip
      them.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final, cast

import msgspec

from zetcd.api.calls import CALLS
from zetcd.api.http2.codes import GrpcStatus
from zetcd.api.protobuf import decode, encode
from zetcd.client.call import is_idempotent
from zetcd.client.connection import GREETING
from zetcd.client.grpc.connection import (
    CallEnded,
    Connection,
    Event,
    GoAwayReceived,
    MessageReceived,
    Pong,
)
from zetcd.client.requests import Request
from zetcd.common.varint import bytes_field, read_fields
from zetcd.errors import (
    BY_TEXT,
    AuthNotEnabled,
    AuthOldRevision,
    Code,
    InvalidAuthToken,
    NoLeader,
    NotCapable,
    PermissionDenied,
    RetryClass,
    SnapshotUnavailable,
    UserEmpty,
    WaitedForLeader,
)
from zetcd.messages.auth import AuthenticateRequest, AuthenticateResponse
from zetcd.messages.base import Message
from zetcd.messages.client import (
    BUDGETS,
    HEADER_BYTES,
    WRITE_RATE,
    ClientHello,
    ErrorBody,
    FrameHeader,
    FrameType,
    GoAway,
    WatchCredit,
    WatchRequest,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.cluster import (
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.codec import UnionDecoder, decoder_of
from zetcd.messages.codec import encode as pack_body
from zetcd.messages.kv import PutTTLRequest, ResponseHeader
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.watch import (
    WatchCloseRequest,
    WatchCreateRequest,
    WatchProgressRequest,
    WatchResponse,
)

_decode_request: Final = cast(
    "Callable[[bytes | memoryview], Request]", UnionDecoder(Request).decode
)
_decode_watch: Final = cast(
    "Callable[[bytes | memoryview], WatchRequest]", UnionDecoder(WatchRequest).decode
)
_decode_credit: Final = decoder_of(WatchCredit).decode
_decode_hello: Final = decoder_of(ClientHello).decode

#: The client-side limit on concurrent requests, used when the server's limit is higher.
_REQUESTS_INFLIGHT_MAX: Final = 1_000
#: etcd closes connections that send pings less than 5 s apart. Its own clients use a 10 s interval.
_PING_INTERVAL_MS: Final = 10_000
_DEAD_AFTER_MS: Final = 16_000
#: Effectively unlimited, because the request size limit is enforced by the server.
_REQUEST_BYTES_MAX: Final = 2**31 - 1
_TXN_OPS_MAX: Final = 2**31 - 1
#: Snapshot messages are combined into chunks of about this size.
_SNAPSHOT_PART_BYTES: Final = 1024 * 1024
_DIGEST_BYTES: Final = 32
#: Status codes that indicate a transient failure, after which a watch can be resumed later or on another member.
_TRANSIENT_CODES: Final = (Code.UNAVAILABLE, Code.INTERNAL, Code.OK, Code.CANCELED)
#: Protobuf field numbers in WatchRequest.
_CREATE, _PROGRESS = 1, 3
#: Protobuf field numbers in AuthenticateRequest.
_NAME, _PASSWORD = 1, 2
WATCH: Final = "/etcdserverpb.Watch/Watch"
SNAPSHOT: Final = "/etcdserverpb.Maintenance/Snapshot"
AUTHENTICATE: Final = CALLS[AuthenticateRequest].grpc_path
STATUS: Final = CALLS[StatusRequest].grpc_path

#: Maps each unary request type to its gRPC method and response type.
METHODS: Final = {
    kind: (row.grpc_path, row.response) for kind, row in CALLS.items() if row.grpc_path
}

#: Status codes for which an unrecognized error is treated as ambiguous, meaning that the call may have been executed.
_AMBIGUOUS: Final = frozenset(
    {
        Code.CANCELED,
        Code.UNKNOWN,
        Code.DEADLINE_EXCEEDED,
        Code.ABORTED,
        Code.INTERNAL,
        Code.UNAVAILABLE,
    }
)


def error_body(status: GrpcStatus, *, is_untouched: bool = False) -> ErrorBody:
    """Convert an etcd API error to a native protocol error.

    etcd errors are identified by their message text. zetcd-specific errors have details appended to the message.
    """
    text, detail = status.message, status.hint
    known = BY_TEXT.get(text)
    if known is None and text.startswith("zetcd: "):
        source, _, rest = text.partition(": ")
        name, _, rest = rest.partition(": ")
        known = BY_TEXT.get(f"{source}: {name}")
        if known is not None:
            text, detail = known.text, rest
    if is_untouched:
        retry = RetryClass.SAFE
    elif known is WaitedForLeader:
        # The server returns this message for any call that times out, including a write that it later executes.
        retry = RetryClass.AMBIGUOUS
    elif known is SnapshotUnavailable and status.code == Code.RESOURCE_EXHAUSTED:
        retry = RetryClass.NEVER
    elif known is not None:
        retry = known.retry
    else:
        retry = RetryClass.AMBIGUOUS if status.code in _AMBIGUOUS else RetryClass.NEVER
    number = 0 if known is None else known.number
    return ErrorBody(number, status.code, text or status.code.name, retry, detail)


class _SnapshotMessage(Message, frozen=True):
    """The SnapshotResponse message from the etcd API."""

    header: ResponseHeader
    remaining_bytes: int
    blob: bytes
    version: str = ""


#: The format of etcd's simple tokens.
_ETCD_TOKEN: Final = re.compile(r"[A-Za-z]{16}\.(?P<index>\d{1,20})")
#: Errors returned to an unauthenticated client. "permission denied" is returned when the client certificate does not
#: identify a user.
_NO_USER: Final = tuple(
    each.number for each in (UserEmpty, InvalidAuthToken, AuthOldRevision, PermissionDenied)
)


@dataclass(slots=True)
class _Request:
    """The state of a unary call."""

    request_id: int
    kind: type[Message]
    #: Whether a closing session waits for the response, as it does for writes and lease renewals.
    is_awaited: bool
    response: bytes | None = None


@dataclass(slots=True)
class _HandshakeCall:
    """A call made during the session handshake."""

    path: str
    response: bytes = b""


@dataclass(slots=True)
class _Watch:
    """The state of the gRPC Watch call that backs a watch stream."""

    stream_id: int
    #: Whether the watch should fail if the member has no leader.
    needs_leader: bool = False
    sequence: int = 0
    #: The sizes of the messages that have not been read yet.
    unread: deque[int] = field(default_factory=deque)


@dataclass(slots=True)
class _Snapshot:
    """The state of a snapshot that is being downloaded in chunks."""

    #: The messages received so far, paired with their encoded sizes.
    messages: deque[tuple[int, _SnapshotMessage]] = field(default_factory=deque)
    total_bytes: int = 0
    #: The id of the request that is waiting for the next chunk, or 0 if there is none.
    request_id: int = 0
    #: The call's final status, or None while it is in progress.
    status: GrpcStatus | None = None


class GrpcAdapter:
    """Adapts an etcd API connection for use by a single native protocol session."""

    def __init__(
        self,
        connection: Connection,
        *,
        user: str = "",
        password: str = "",
        stale_token: str = "",
        needs_cluster_id: bool = False,
    ) -> None:
        self._connection = connection
        self._needs_cluster_id = needs_cluster_id
        #: A token that the handshake replaces by logging in, if it has a password.
        self._stale_token = stale_token
        #: The user to log in as during the session handshake. Subsequent logins are handled by the session.
        self._user = user
        self._password = password
        #: The refusals of Status that open a session. Some versions of etcd deny that call to all users but root.
        self._harmless = (PermissionDenied.number,) if user else _NO_USER
        self._metadata: dict[str, str] = {}
        #: The active calls, keyed by HTTP/2 stream id.
        self._calls: dict[int, _Request | _HandshakeCall | _Watch | _Snapshot] = {}
        #: Maps each request id and watch stream id to its gRPC call.
        self._of_frames: dict[int, int] = {}
        self._snapshots: dict[int, _Snapshot] = {}
        self._frames: list[bytes] = []
        #: The reason the session is closing. Once this is set, no more requests are sent.
        self._goaway_reason = ""
        #: Requests with this id or higher have not been sent. Request ids always increase within a session.
        self._first_unread_id = 1
        self._is_closed = False

    # --- frames from the session --------------------------------------------------------------------

    def send(self, frames: Iterable[bytes]) -> None:
        """Translate the session's frames into gRPC calls."""
        for frame in frames:
            header, body = unpack_header(frame), memoryview(frame)[HEADER_BYTES:]
            if header.type == FrameType.HELLO:
                self._hello(_decode_hello(body))
            elif header.type == FrameType.REQ:
                self._request(header, _decode_request(body))
            elif header.type == FrameType.WATCH:
                self._watch(_decode_watch(body))
            elif header.type == FrameType.CREDIT:
                self._credit(_decode_credit(body))
            elif header.type == FrameType.CANCEL:
                self._forget(header.request_id)
            elif header.type == FrameType.PING:
                if self._connection.is_busy:
                    self._connection.ping()
                else:
                    self._frames.append(pack_frame(FrameType.PONG, 0))
        self._close_when_idle()

    def _hello(self, hello: ClientHello) -> None:
        """Start the session handshake.

        Reuse the token from an earlier connection if there is one, because logging in is expensive for the server.
        """
        if hello.token:
            self._metadata = {"token": hello.token}
        if GREETING in hello.features:
            self._greet()
        elif self._user and hello.token in ("", self._stale_token):
            self._authenticate()
        else:
            self._start_handshake_call(STATUS)

    def _greet(self) -> None:
        message = bytes_field(_CREATE, encode(WatchCreateRequest(0, b"b", b"a")))
        self._calls[self._connection.call(WATCH, message, {}, ends=False)] = _HandshakeCall(WATCH)

    def _authenticate(self) -> None:
        self._metadata = {}
        name, password = self._user.encode(), self._password.encode()
        self._start_handshake_call(
            AUTHENTICATE, bytes_field(_NAME, name) + bytes_field(_PASSWORD, password)
        )

    def _start_handshake_call(self, path: str, message: bytes = b"") -> None:
        self._calls[self._connection.call(path, message, self._metadata)] = _HandshakeCall(path)

    def _request(self, header: FrameHeader, request: Request) -> None:
        if self._goaway_reason:
            return
        self._first_unread_id = header.request_id + 1
        if isinstance(request, SnapshotReadRequest):
            self._read_snapshot(header, request)
            return
        method = METHODS.get(type(request))
        if method is None:
            # etcd does not support a put with a TTL. Emulating it with a lease grant followed by a put would not be
            # atomic.
            what = "a put with a TTL" if isinstance(request, PutTTLRequest) else "this call"
            detail = f"{what} requires zetcd's native protocol: use a tcp:// endpoint"
            error = NotCapable
            self._refuse(
                header.request_id,
                ErrorBody(error.number, error.code, error.text, error.retry, detail),
            )
            return
        path, kind = method
        metadata = self._metadata
        if header.deadline_ms:
            metadata = {**metadata, "grpc-timeout": _timeout(header.deadline_ms)}
        stream_id = self._connection.call(path, encode(request), metadata)
        is_awaited = type(request) is LeaseKeepAliveRequest or not is_idempotent(request)
        self._calls[stream_id] = _Request(header.request_id, kind, is_awaited)
        self._of_frames[header.request_id] = stream_id

    def _watch(self, request: WatchRequest) -> None:
        if isinstance(request, WatchCreateRequest):
            message = bytes_field(_CREATE, encode(request))
            # Ask etcd to cancel the call if the member has no leader, so that the session can fail over to another
            # member.
            metadata = {**self._metadata, "hasleader": "true"}
            call = self._connection.call(WATCH, message, metadata, ends=False)
            self._calls[call] = _Watch(request.stream_id, request.need_leader)
            self._of_frames[request.stream_id] = call
        elif isinstance(request, WatchProgressRequest):
            call = self._of_frames.get(request.stream_id, 0)
            self._connection.send(call, bytes_field(_PROGRESS, b""))
        elif isinstance(request, WatchCloseRequest):
            self._forget(request.stream_id)

    def _credit(self, credit: WatchCredit) -> None:
        """Mark watch messages as consumed, so that flow control allows etcd to send more."""
        stream_id = self._of_frames.get(credit.stream_id, 0)
        watch = self._calls.get(stream_id)
        if isinstance(watch, _Watch):
            count = min(credit.messages, len(watch.unread))
            size = sum(watch.unread.popleft() for _ in range(count))
            self._connection.consumed(stream_id, size)

    def _forget(self, frame_id: int) -> None:
        stream_id = self._of_frames.pop(frame_id, 0)
        self._calls.pop(stream_id, None)
        self._snapshots.pop(stream_id, None)
        self._connection.cancel(stream_id)

    # --- input from the server ------------------------------------------------------------------------

    def receive(self, data: bytes) -> list[bytes]:
        """Translate bytes from the server into frames for the session.

        Raises:
            ConnectionFault: the server does not speak HTTP/2.
        """
        for event in self._connection.receive(data):
            try:
                self._on_event(event)
            except ValueError as error:
                self._close_session(f"the server's response is not valid protobuf: {error}")
        self._close_when_idle()
        return self.take_frames()

    @property
    def is_logging_in(self) -> bool:
        """Whether the session handshake is waiting for a login response."""
        return next(iter(self._calls.values()), None) == _HandshakeCall(AUTHENTICATE)

    @property
    def unanswered_token(self) -> str:
        """The token that the session handshake is waiting for the server to accept, or "" if there is none."""
        is_waiting = next(iter(self._calls.values()), None) == _HandshakeCall(STATUS)
        return self._metadata.get("token", "") if is_waiting else ""

    @property
    def has_frames(self) -> bool:
        """Whether any frames are available from `take_frames`."""
        return bool(self._frames)

    def take_frames(self) -> list[bytes]:
        """Return the frames that were produced locally, without input from the server."""
        frames, self._frames = self._frames, []
        return frames

    def _on_event(self, event: Event) -> None:
        if isinstance(event, Pong):
            self._frames.append(pack_frame(FrameType.PONG, 0))
        elif isinstance(event, GoAwayReceived):
            self._goaway_reason = event.reason
        elif isinstance(event, MessageReceived):
            call = self._calls.get(event.stream_id)
            if isinstance(call, _Watch):
                self._on_watch(call, event.message)
            elif isinstance(call, _Snapshot):
                self._on_snapshot(event.stream_id, call, event.message)
            elif isinstance(call, _HandshakeCall) and call.path == WATCH:
                del self._calls[event.stream_id]
                self._connection.cancel(event.stream_id)
                self._welcome(event.message, "")
            elif call is not None:
                call.response = event.message
        else:
            self._on_end(event)

    def _on_end(self, event: CallEnded) -> None:
        call = self._calls.pop(event.stream_id, None)
        if isinstance(call, _Request):
            self._of_frames.pop(call.request_id, None)
            if event.status.code is Code.OK and call.response is not None:
                self._respond(call.request_id, decode(call.kind, call.response))
            else:
                self._refuse(
                    call.request_id, error_body(_of_call(event), is_untouched=event.is_untouched)
                )
        elif isinstance(call, _HandshakeCall):
            self._on_handshake(call, event)
        elif isinstance(call, _Snapshot):
            call.status = event.status
            self._respond_snapshot(event.stream_id, call)
        elif isinstance(call, _Watch):
            self._of_frames.pop(call.stream_id, None)
            is_passing = event.status.code in _TRANSIENT_CODES
            if not is_passing or (call.needs_leader and event.status.message == NoLeader.text):
                self._refuse(call.stream_id, error_body(event.status))
            elif event.status.message == NoLeader.text and not self._goaway_reason:
                self._close_session(NoLeader.text)  # No write or renewal can finish here.
            elif not self._goaway_reason:
                self._goaway_reason = event.status.message or "the server closed a watch stream"

    def _on_handshake(self, call: _HandshakeCall, event: CallEnded) -> None:
        if call.path == WATCH:
            self._welcome(b"", "")  # The cluster id stays unknown.
        elif event.status.code is not Code.OK:
            self._on_handshake_error(call, error_body(event.status))
        elif call.path == AUTHENTICATE:
            self._user = ""
            self._respond(0, decode(AuthenticateResponse, call.response))
            self._start_handshake_call(STATUS)
        elif self._user and self._is_token_ahead(decode(StatusResponse, call.response)):
            self._authenticate()
        else:
            self._welcome(call.response, decode(StatusResponse, call.response).version)

    def _is_token_ahead(self, status: StatusResponse) -> bool:
        """Return whether the token was issued at a log index that the server has not reached, as after a restore.

        Earlier versions of etcd report their status without checking the token, but other calls wait for that index.
        """
        match = _ETCD_TOKEN.fullmatch(self._metadata.get("token", ""))
        return match is not None and int(match["index"]) > status.raft_index

    def _on_handshake_error(self, call: _HandshakeCall, error: ErrorBody) -> None:
        if call.path == AUTHENTICATE and error.number == AuthNotEnabled.number:
            self._start_handshake_call(STATUS)
        elif self._user and error.number in (InvalidAuthToken.number, AuthOldRevision.number):
            self._authenticate()
        elif call.path == STATUS and error.number in self._harmless:
            # Open the session anyway, because the client may log in later, or need no status. Errors are reported on
            # individual calls.
            if self._needs_cluster_id:
                self._greet()
            else:
                self._welcome(b"", "")
        else:
            # Pass the error to the session, which decides whether to retry this endpoint.
            self._refuse(0, error)

    def _welcome(self, response: bytes, version: str) -> None:
        """Open the session with a WELCOME frame that has the ids from the header of ``response``."""
        header = dict(read_fields(response)).get(1, b"")
        assert isinstance(header, bytes)
        ids = dict(read_fields(header))
        welcome = Welcome(
            minor=0,
            # Advertise the limit-related features, so that requests that use them reach `_request` and are rejected
            # with a helpful error.
            features=(WRITE_RATE, BUDGETS),
            cluster_id=cast(int, ids.get(1, 0)),
            member_id=cast(int, ids.get(2, 0)),
            member_name="",
            session_id=0,
            server_version=version,
            request_bytes_max=_REQUEST_BYTES_MAX,
            txn_ops_max=_TXN_OPS_MAX,
            requests_inflight_max=min(self._connection.calls_max, _REQUESTS_INFLIGHT_MAX),
            ping_interval_ms=_PING_INTERVAL_MS,
            dead_after_ms=_DEAD_AFTER_MS,
        )
        self._frames.append(pack_frame(FrameType.WELCOME, 0, pack_body(welcome)))

    def _on_watch(self, watch: _Watch, message: bytes) -> None:
        response = decode(WatchResponse, message)
        watch.sequence += 1
        watch.unread.append(len(message))
        header = response.header
        if response.events:
            header = ResponseHeader(response.events[-1].kv.mod_revision, header.raft_term)
        response = msgspec.structs.replace(response, sequence=watch.sequence, header=header)
        frame = pack_frame(FrameType.WATCH, watch.stream_id, pack_body(response))
        self._frames.append(frame)

    def _respond(self, request_id: int, response: Message) -> None:
        if isinstance(response, AuthenticateResponse):
            self._metadata = {"token": response.token}
        self._frames.append(pack_frame(FrameType.RES, request_id, pack_body(response)))

    def _refuse(self, request_id: int, error: ErrorBody) -> None:
        self._frames.append(pack_frame(FrameType.ERR, request_id, pack_body(error)))

    def _close_when_idle(self) -> None:
        """If the server has sent GOAWAY or ended a watch, close the session once no response is awaited."""
        calls = self._calls.values()
        if self._goaway_reason and not any(
            each.is_awaited for each in calls if type(each) is _Request
        ):
            self._close_session(self._goaway_reason)

    def _close_session(self, reason: str) -> None:
        """Close the session, causing the client to reconnect to the same or a different endpoint."""
        if not self._is_closed:
            self._is_closed = True
            self._goaway_reason = reason
            goaway = GoAway(reason, first_unread_id=self._first_unread_id)
            self._frames.append(pack_frame(FrameType.GOAWAY, 0, pack_body(goaway)))

    # --- snapshots --------------------------------------------------------------------------------------

    def _read_snapshot(self, header: FrameHeader, request: SnapshotReadRequest) -> None:
        """Respond to a snapshot read request as soon as the next chunk is available."""
        request_id, stream_id = header.request_id, request.id
        if not stream_id:
            metadata = {**self._metadata, **part_timeout(header.deadline_ms)}
            stream_id = self._connection.call(SNAPSHOT, b"", metadata)
            self._calls[stream_id] = self._snapshots[stream_id] = _Snapshot()
        if request.offset < 0 and stream_id in self._snapshots:
            self._of_frames[request_id] = stream_id
            self._forget(request_id)
        snapshot = self._snapshots.get(stream_id)
        if snapshot is None:
            error = SnapshotUnavailable
            text = "the connection was closed during the snapshot download"
            self._refuse(
                request_id,
                ErrorBody(error.number, error.code, error.text, RetryClass.NEVER, text),
            )
            return
        snapshot.request_id = request_id
        self._of_frames[request_id] = stream_id
        self._respond_snapshot(stream_id, snapshot)

    def _on_snapshot(self, stream_id: int, snapshot: _Snapshot, message: bytes) -> None:
        part = decode(_SnapshotMessage, message)
        if not snapshot.total_bytes:
            snapshot.total_bytes = len(part.blob) + part.remaining_bytes + _DIGEST_BYTES
        snapshot.messages.append((len(message), part))
        self._respond_snapshot(stream_id, snapshot)

    def _respond_snapshot(self, stream_id: int, snapshot: _Snapshot) -> None:
        """Respond to the pending request with the snapshot data received so far."""
        if not snapshot.request_id or not (snapshot.messages or snapshot.status):
            return
        request_id, snapshot.request_id = snapshot.request_id, 0
        self._of_frames.pop(request_id, None)
        if not snapshot.messages:
            assert snapshot.status is not None
            del self._snapshots[stream_id]
            self._refuse(request_id, error_body(snapshot.status))
            return
        size, message = snapshot.messages.popleft()
        blobs, consumed = [message.blob], size
        while snapshot.messages and consumed < _SNAPSHOT_PART_BYTES:
            size, message = snapshot.messages.popleft()
            blobs.append(message.blob)
            consumed += size
        self._connection.consumed(stream_id, consumed)
        response = SnapshotReadResponse(
            message.header, stream_id, snapshot.total_bytes, b"".join(blobs), message.version
        )
        self._respond(request_id, response)


def _of_call(event: CallEnded) -> GrpcStatus:
    if event.status.code is Code.OK:
        return GrpcStatus(Code.INTERNAL, "the call ended without a response")
    return event.status


def part_timeout(milliseconds: int) -> dict[str, str]:
    """Return the header with the timeout for each part of a snapshot. A ``grpc-timeout`` would limit the whole file."""
    return {"zetcd-part-timeout": _timeout(milliseconds)}


def _timeout(milliseconds: int) -> str:
    """Format a value for the ``grpc-timeout`` header, which is limited to eight digits."""
    if milliseconds < 100_000_000:
        return f"{milliseconds}m"
    return f"{min(milliseconds // 1000, 99_999_999)}S"
