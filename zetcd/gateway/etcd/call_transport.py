"""A common interface for responding to gRPC and JSON calls."""

from __future__ import annotations

from typing import Protocol

from zetcd.gateway.transport.grpc import OK, GrpcStatus, SendResult
from zetcd.gateway.transport.http import HTTP_TOKENS


class CallTransport(Protocol):
    """The interface for responding to calls. Responding to a call that has already finished is a no-op."""

    def respond_unary(self, token: int, message: bytes) -> None:
        """Send a single response message and finish the call with status OK."""
        ...

    def finish(self, token: int, status: GrpcStatus = OK) -> None:
        """Finish a call with ``status`` once its queued output has been sent."""
        ...

    def send(self, token: int, message: bytes) -> SendResult:
        """Send one message of a streaming response."""
        ...

    def begin_message(self, token: int, length: int) -> SendResult:
        """Start a message of ``length`` bytes. Use `send_part` to send its contents."""
        ...

    def send_part(self, token: int, part: bytes) -> SendResult:
        """Send the next chunk of the current message."""
        ...

    def send_headers(self, token: int) -> None:
        """Send the response headers, which tell the client that its call was accepted."""
        ...

    def hold(self, token: int) -> None:
        """Stop reading from a client's stream."""
        ...

    def release(self, token: int) -> None:
        """Resume reading from a stream that was paused by `hold`."""
        ...

    def queued_bytes(self, token: int) -> int:
        """Return the number of bytes queued for the client."""
        ...

    def can_accept_response(self, token: int, now: float, *, is_small: bool = False) -> bool:
        """Return whether the client can accept a response of any size. If not, the caller should retry shortly."""
        ...

    def consumed_bytes(self, token: int) -> int:
        """Return a counter that changes whenever the client reads this call's output, or data that is ahead of it."""
        ...


class CallSockets(Protocol):
    """Access to the sockets below the transports."""

    def unsent_bytes(self, token: int) -> int:
        """Return the size of the unsent output in a call's socket."""
        ...

    def disconnect(self, token: int) -> None:
        """Close a call's socket, and discard its output."""
        ...


class SplitTransport:
    """Routes each response to the gRPC or HTTP transport based on the call token."""

    def __init__(self, grpc: CallTransport, http: CallTransport) -> None:
        self._grpc = grpc
        self._http = http

    def _transport_for(self, token: int) -> CallTransport:
        return self._grpc if token < HTTP_TOKENS else self._http

    def respond_unary(self, token: int, message: bytes) -> None:
        # `_transport_for` is inlined here for speed, because every put takes this path.
        (self._grpc if token < HTTP_TOKENS else self._http).respond_unary(token, message)

    def finish(self, token: int, status: GrpcStatus = OK) -> None:
        self._transport_for(token).finish(token, status)

    def send(self, token: int, message: bytes) -> SendResult:
        return (self._grpc if token < HTTP_TOKENS else self._http).send(token, message)

    def begin_message(self, token: int, length: int) -> SendResult:
        return self._transport_for(token).begin_message(token, length)

    def send_part(self, token: int, part: bytes) -> SendResult:
        return self._transport_for(token).send_part(token, part)

    def send_headers(self, token: int) -> None:
        self._transport_for(token).send_headers(token)

    def hold(self, token: int) -> None:
        self._transport_for(token).hold(token)

    def release(self, token: int) -> None:
        self._transport_for(token).release(token)

    def queued_bytes(self, token: int) -> int:
        return self._transport_for(token).queued_bytes(token)

    def can_accept_response(self, token: int, now: float, *, is_small: bool = False) -> bool:
        return self._transport_for(token).can_accept_response(token, now, is_small=is_small)

    def consumed_bytes(self, token: int) -> int:
        return self._transport_for(token).consumed_bytes(token)
