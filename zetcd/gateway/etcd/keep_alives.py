"""Serves lease keep-alive streams.

A stream can renew any number of leases. Responses are forwarded as they arrive from the lessor.

etcd processes keep-alives one at a time. zetcd batches the keep-alives from all streams and sends them to the lessor
once per event loop iteration, so renewing ten thousand leases takes only a few messages.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Final, Protocol, cast

from google.protobuf.message import DecodeError

from zetcd.errors import ZetcdError
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.replies import EtcdReplies
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.statuses import malformed, status_of
from zetcd.gateway.pending import Credentials, Pending
from zetcd.gateway.transport.grpc import OK, GrpcStatus, Head
from zetcd.messages.base import Message
from zetcd.messages.kv import RangeResponse
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseKeepAliveResponse

#: Once a stream has this many outstanding requests, the gateway stops reading from it.
_WAITING_MAX: Final = 4096
#: Maximum number of outstanding requests across all streams, chosen to leave capacity for other calls. Each stream may
#: still have one request in flight when this limit is reached.
ALL_WAITING_MAX: Final = 8192
#: Number of buffered requests to submit after each response. This lets a paused stream catch up gradually.
_READ_AT_ONCE_MAX: Final = 2


class Submit(Protocol):
    """A callback that submits a request under a separate request id."""

    def __call__(
        self,
        request_id: int,
        request: Message,
        responder: KeepAlives,
        credentials: Credentials,
        body_bytes: int,
    ) -> None:
        """Submit a request. The response is delivered to ``responder``, and a rejection is delivered immediately."""
        ...


@dataclass(slots=True)
class _KeepAliveCall:
    """The state of one keep-alive stream."""

    token: int
    credentials: Head
    #: Ids of the outstanding requests.
    waiting: dict[int, None] = field(default_factory=dict)
    #: Messages that arrived while the stream was paused. The transport limits their total size.
    unread: deque[bytes] = field(default_factory=deque)
    is_reading: bool = False
    is_half_closed: bool = False
    is_held: bool = False


class KeepAlives:
    """Manages a gateway's keep-alive streams and handles the responses to their requests."""

    def __init__(
        self,
        transport: CallTransport,
        outbox: Outbox,
        replies: EtcdReplies,
        responses: ResponseEncoder,
        submit: Submit,
    ) -> None:
        self._transport = transport
        self._outbox = outbox
        self._replies = replies
        self._responses = responses
        self._submit = submit
        self._calls: dict[int, _KeepAliveCall] = {}
        self._by_request: dict[int, _KeepAliveCall] = {}

    def open(self, token: int, credentials: Head) -> None:
        self._calls[token] = _KeepAliveCall(token, credentials)

    def message(self, token: int, message: bytes) -> None:
        call = self._calls.get(token)
        if call is not None:
            call.unread.append(message)
            self._continue_reading(call)

    def _continue_reading(self, call: _KeepAliveCall) -> None:
        """Submit buffered requests while there is room for their responses. Pause the stream when room runs out."""
        if call.is_reading:
            return
        call.is_reading = True
        for _ in range(_READ_AT_ONCE_MAX):
            if not call.unread or call.token not in self._calls or self._is_over_limit(call):
                break
            self._take(call, call.unread.popleft())
        call.is_reading = False
        must_hold = bool(call.unread) or self._is_over_limit(call)
        if must_hold != call.is_held:
            call.is_held = must_hold
            (self._transport.hold if must_hold else self._transport.release)(call.token)

    def _is_over_limit(self, call: _KeepAliveCall) -> bool:
        if self._outbox.is_full(call.token) or len(call.waiting) >= _WAITING_MAX:
            return True
        return bool(call.waiting) and len(self._by_request) >= ALL_WAITING_MAX

    def _take(self, call: _KeepAliveCall, message: bytes) -> None:
        try:
            request = LeaseKeepAliveRequest(pb.LeaseKeepAliveRequest.FromString(message).ID)
        except DecodeError as error:
            self.end(call.token, malformed(error))
            return
        request_id = self._replies.inner_id()
        call.waiting[request_id] = None
        self._by_request[request_id] = call
        self._submit(request_id, request, self, call.credentials, len(message))

    def half_closed(self, token: int) -> None:
        """Record that the client has finished sending. The stream will be closed after the last response."""
        call = self._calls.get(token)
        if call is not None:
            call.is_half_closed = True
            self._end_if_done(call)

    def close(self, token: int) -> None:
        """Clean up after a stream has closed."""
        call = self._calls.pop(token, None)
        if call is not None:
            self._forget_requests(call)

    def end(self, token: int, status: GrpcStatus) -> None:
        """Close a stream from the server side."""
        call = self._calls.pop(token, None)
        if call is not None:
            self._forget_requests(call)
            self._outbox.finish(token, status)

    def _forget_requests(self, call: _KeepAliveCall) -> None:
        for request_id in call.waiting:
            self._by_request.pop(request_id, None)
            pending = self._replies.find(request_id)
            if pending is not None:
                self._replies.close(pending)
        call.waiting.clear()

    def writable(self, token: int) -> None:
        """Resume a stream whose client has started reading again."""
        call = self._calls.get(token)
        if call is not None:
            self._continue_reading(call)

    def _end_if_done(self, call: _KeepAliveCall) -> None:
        if call.is_half_closed and not call.waiting and not call.unread:
            self.end(call.token, OK)

    # --- responses ----------------------------------------------------------------------------------

    def on_response(self, pending: Pending, response: Message) -> None:
        """Send a keep-alive response. A TTL of 0 means that the lease does not exist."""
        call = self._by_request.pop(pending.request_id, None)
        if call is None:
            return
        del call.waiting[pending.request_id]
        encoded = self._responses.lease_keep_alive(cast(LeaseKeepAliveResponse, response))
        self._outbox.send(call.token, encoded)
        self._continue_reading(call)
        self._end_if_done(call)

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because only range responses are split into parts."""
        raise AssertionError("unexpected partial response to a keep-alive")

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Close the stream with the error, as etcd does. The client will then open a new stream."""
        call = self._by_request.pop(pending.request_id, None)
        if call is not None:
            call.waiting.pop(pending.request_id, None)
            self.end(call.token, status_of(error))

    def call_of(self, request_id: int) -> int:
        """Return the token of the stream that a request belongs to, or 0 if there is none."""
        call = self._by_request.get(request_id)
        return 0 if call is None else call.token

    def tokens(self) -> dict[int, Head]:
        """Return the credentials of all open streams, keyed by call token."""
        return {token: call.credentials for token, call in self._calls.items()}
