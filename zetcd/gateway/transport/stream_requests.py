"""Serves plain HTTP requests that arrive on HTTP/2 streams, by presenting each as an HTTP/1.1 connection.

Clients that offer both HTTP/1.1 and HTTP/2 over TLS, such as curl, Prometheus, browsers and proxies, end up using
HTTP/2. However, the handling of non-gRPC requests is implemented only for HTTP/1.1. Each stream is therefore presented
to the HTTP/1.1 server as a socket, and h11 translates between the two protocols.

    HTTP/2 ─ Transport ─► RequestStreams ─► StreamSocket ─ HTTP/1.1 ─► HttpServer
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Final

import h11

from zetcd.common.defects import Defects
from zetcd.gateway.transport.grpc import (
    Closed,
    Event,
    HalfClosed,
    Opened,
    SendResult,
    StreamMessage,
    Transport,
    Writable,
)
from zetcd.gateway.transport.grpc.head import REQUEST

#: Connection-specific HTTP/1.1 headers that are forbidden in HTTP/2 (RFC 9113 §8.2.2).
_CONNECTION_HEADERS: Final = frozenset({b"connection", b"keep-alive", b"transfer-encoding"})
#: Output from the HTTP/1.1 server is paused when more than this many bytes are queued for a stream.
_PENDING_BYTES_MAX: Final = 256 * 1024
#: A callback that takes over a connection, given the socket and the bytes received so far.
Adopt = Callable[[asyncio.Transport, bytes], None]


class RequestStreams:
    """Manages the plain HTTP requests that arrive on a gRPC transport's connections."""

    def __init__(
        self,
        transport: Transport,
        adopt: Adopt,
        socket_of: Callable[[int], asyncio.Transport | None],
        wake: Callable[[], None],
    ) -> None:
        """Forward requests to the ``adopt`` callback. ``wake`` is called whenever there is output to send."""
        self.transport = transport
        self.wake = wake
        self._adopt = adopt
        self._socket_of = socket_of
        self._streams: dict[int, StreamSocket] = {}
        transport.serve_requests()

    def take(self, events: list[Event], defects: Defects) -> list[Event]:
        """Handle the events that belong to plain HTTP requests, and return the remaining events."""
        if not self._streams and not self.transport.has_new_requests():
            return events
        others: list[Event] = []
        for event in events:
            try:
                if type(event) is Opened and event.head.method is REQUEST:
                    self._open(event)
                elif event.token in self._streams:
                    self._step(self._streams[event.token], event)
                else:
                    others.append(event)
            except Exception as error:
                defects.contain("a request over HTTP/2", error)
                self.transport.abort(event.token)
                if event.token in self._streams:
                    self._streams[event.token].on_disconnect()
        return others

    def _open(self, event: Opened) -> None:
        socket = self._socket_of(event.token)
        if socket is None:
            return
        stream = self._streams[event.token] = StreamSocket(self, event.token, socket)
        head = stream.translate(event.head.metadata)
        if head:
            self._adopt(stream, head)

    def _step(self, stream: StreamSocket, event: Event) -> None:
        if type(event) is StreamMessage:
            stream.receive(event.message)
        elif type(event) is HalfClosed:
            stream.receive_end()
        elif type(event) is Writable:
            stream.send_waiting()
        elif type(event) is Closed:
            stream.on_disconnect()

    def forget(self, token: int) -> None:
        """Remove a stream that has ended."""
        self._streams.pop(token, None)


class StreamSocket(asyncio.Transport):
    """An adapter that makes an HTTP/2 request look like a socket to the HTTP/1.1 server."""

    def __init__(self, streams: RequestStreams, token: int, socket: asyncio.Transport) -> None:
        """Create the adapter for a new request. ``socket`` belongs to the underlying HTTP/2 connection."""
        super().__init__()
        self._streams = streams
        self._token = token
        self._socket = socket
        self._machine = h11.Connection(h11.CLIENT)
        self._protocol: asyncio.Protocol | None = None
        #: Output that the client has not read yet.
        self._pending: deque[bytes] = deque()
        self._pending_bytes = 0
        self._is_paused = False
        self._has_ended = False
        self._is_closed = False

    # --- from the client ------------------------------------------------------------------------

    def translate(self, fields: Sequence[tuple[str, str]]) -> bytes:
        """Translate the request headers to HTTP/1.1. If translation fails, reject the request and return b""."""
        pseudo = {name: value for name, value in fields if name.startswith(":")}
        headers = [each for each in fields if each[0][0] != ":" and each[0] not in ("te", "expect")]
        names = {name for name, _ in headers}
        if ":authority" in pseudo:
            headers = [("host", pseudo[":authority"]), *(e for e in headers if e[0] != "host")]
        elif "host" not in names:
            headers.insert(0, ("host", ""))
        if "content-length" not in names and pseudo[":method"] not in ("GET", "HEAD", "OPTIONS"):
            headers.append(("transfer-encoding", "chunked"))
        try:
            # The fields were decoded as Latin-1, and h11 would encode them as ASCII.
            request = h11.Request(
                method=pseudo[":method"].encode("latin-1"),
                target=pseudo[":path"].encode("latin-1"),
                headers=[(name.encode(), value.encode("latin-1")) for name, value in headers],
            )
            return self._machine.send(request) or b""
        except h11.LocalProtocolError as error:
            self._refuse(f"malformed request: {error}\n")
            return b""

    def receive(self, raw: bytes) -> None:
        """Forward a chunk of the request body to the HTTP/1.1 server."""
        self._send(h11.Data(data=raw))

    def receive_end(self) -> None:
        """Forward the end of the request to the HTTP/1.1 server."""
        self._send(h11.EndOfMessage())

    def _send(self, event: h11.Data | h11.EndOfMessage) -> None:
        if self._is_closed or self._protocol is None:
            return
        try:
            raw = self._machine.send(event)
        except h11.LocalProtocolError:
            # Either the response has already been sent, or the body is too long for the request's method or declared
            # length.
            return
        if raw:
            self._protocol.data_received(raw)

    def on_disconnect(self) -> None:
        """Handle a client disconnect."""
        self._end()

    # --- from the server ------------------------------------------------------------------------

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Translate HTTP/1.1 response bytes, and send them on the HTTP/2 stream."""
        if self._is_closed or self._has_ended:
            return
        self._machine.receive_data(bytes(data))
        while not self._has_ended:
            event = self._machine.next_event()
            if type(event) is h11.Response:
                self._streams.transport.respond(
                    self._token, event.status_code, _end_to_end_headers(event.headers)
                )
            elif type(event) is h11.Data:
                self._pending.append(bytes(event.data))
                self._pending_bytes += len(event.data)
            elif type(event) is h11.EndOfMessage:
                self._has_ended = True
            elif type(event) is not h11.InformationalResponse:
                break
        self.send_waiting()

    def send_waiting(self) -> None:
        """Send as much queued output as the stream can accept."""
        while self._pending:
            if self._streams.transport.send_bytes(self._token, self._pending[0]) is SendResult.FULL:
                break
            self._pending_bytes -= len(self._pending.popleft())
        if self._has_ended and not self._pending:
            self._streams.transport.end_response(self._token)
            self._end()
        elif self._protocol is not None and not self._is_closed:
            self._pace(self._protocol)
        self._streams.wake()

    def _pace(self, protocol: asyncio.Protocol) -> None:
        is_full = self._pending_bytes > _PENDING_BYTES_MAX
        if is_full and not self._is_paused:
            self._is_paused = True
            protocol.pause_writing()
        elif self._is_paused and not self._pending:
            self._is_paused = False
            protocol.resume_writing()

    def close(self) -> None:
        """Close the stream, notifying the client if the response is incomplete."""
        if self._is_closed:
            return
        if not self._has_ended:
            self._streams.transport.abort(self._token)
            self._end()
        self._streams.wake()

    def abort(self) -> None:
        self.close()

    def _refuse(self, text: str) -> None:
        transport = self._streams.transport
        transport.respond(self._token, 400, [(b"content-type", b"text/plain; charset=utf-8")])
        transport.send_bytes(self._token, text.encode())
        transport.end_response(self._token)
        self._end()
        self._streams.wake()

    def _end(self) -> None:
        if self._is_closed:
            return
        self._is_closed = True
        self._pending.clear()
        self._streams.forget(self._token)
        if self._protocol is not None:
            asyncio.get_running_loop().call_soon(self._protocol.connection_lost, None)

    # --- remaining socket methods -----------------------------------------------------------------

    def get_extra_info(self, name: str, default: Any = None) -> Any:  # noqa: ANN401
        """Return information about the connection, such as its addresses or its certificate."""
        return self._socket.get_extra_info(name, default)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        assert isinstance(protocol, asyncio.Protocol)
        self._protocol = protocol

    def get_protocol(self) -> asyncio.BaseProtocol:
        assert self._protocol is not None
        return self._protocol

    def pause_reading(self) -> None:
        """Stop replenishing the stream's flow-control window."""
        self._streams.transport.hold(self._token)

    def resume_reading(self) -> None:
        """Resume replenishing the stream's flow-control window."""
        self._streams.transport.release(self._token)
        self._streams.wake()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Do nothing, because the stream enforces its own buffer limits."""

    def get_write_buffer_size(self) -> int:
        """Return the size of the queued output."""
        return self._pending_bytes

    def queued_bytes(self) -> int:
        """Return the size of the output that waits in the HTTP/2 stream."""
        return self._streams.transport.queued_bytes(self._token)

    def consumed_bytes(self) -> int:
        """Return a counter that changes as the client reads."""
        return self._streams.transport.consumed_bytes(self._token)

    def is_closing(self) -> bool:
        """Return whether the request has ended."""
        return self._is_closed


def _end_to_end_headers(headers: Sequence[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    return [(name, value) for name, value in headers if name not in _CONNECTION_HEADERS]
