"""Serves HTTP/1.1 connections that are handed over by the gRPC server or accepted by HTTP-only listeners."""

from __future__ import annotations

import asyncio
import socket
import ssl
from typing import Final

from zetcd.gateway.transport.grpc_server import SocketConnection, SocketServer
from zetcd.gateway.transport.http import HttpEvent, HttpTransport, ListenerKind

#: A WebSocket frame takes 6 bytes or more, and wsproto needs about 10 µs for each.
WEB_SOCKET_SLICE_BYTES: Final = 2 * 1024


class HttpServer(SocketServer[HttpEvent]):
    """Serves HTTP/1.1."""

    async def listen_on(
        self, listener: socket.socket, surface: ListenerKind, context: ssl.SSLContext | None = None
    ) -> None:
        """Accept connections on a bound socket that serves only HTTP/1.1."""
        await self.listen(listener, context, protocol=lambda: _HttpConnection(self, surface))

    def adopt(self, taken: asyncio.Transport, data: bytes) -> None:
        """Take over a client connection. ``data`` contains the bytes that have already been received."""
        connection = _HttpConnection(self, ListenerKind.CLIENT)
        taken.set_protocol(connection)
        connection.connection_made(taken)
        if connection.number:
            connection.data_received(data)

    def slice_bytes(self, number: int) -> int:
        """Parse less of a WebSocket at a time, because its frames cost more than other input."""
        assert isinstance(self.transport, HttpTransport)
        is_framed = self.transport.is_web_socket(number)
        return WEB_SOCKET_SLICE_BYTES if is_framed else self.read_bytes_max

    def input_ended(self, number: int) -> None:
        """Notify the transport that a client has closed its sending half."""
        assert isinstance(self.transport, HttpTransport)
        self.transport.end_input(number, self._loop.time())
        self.wake()

    def close_seconds_max(self) -> float:
        """Allow the usual pause, because ``Connection: close`` is an ordinary way to end a response."""
        assert isinstance(self.transport, HttpTransport)
        return self.transport.options.write_stall_timeout

    def connect(self, connection: SocketConnection[HttpEvent], now: float) -> int | None:
        """Register a connection with the transport."""
        assert isinstance(connection, _HttpConnection)
        transport = self.transport
        assert isinstance(transport, HttpTransport)
        is_secure = connection.socket.get_extra_info("ssl_object") is not None
        has_user = self.user_of is not None and bool(self.user_of(connection.socket))
        return transport.connect(
            now, connection.listener_kind, is_secure=is_secure, has_user=has_user
        )


class _HttpConnection(SocketConnection[HttpEvent]):
    """The asyncio protocol for an HTTP socket. It also records which paths the socket's listener serves."""

    __slots__ = ("listener_kind",)

    def __init__(self, server: HttpServer, listener_kind: ListenerKind) -> None:
        super().__init__(server)
        self.listener_kind = listener_kind

    def eof_received(self) -> bool:
        """Keep the socket open for the responses. The event loop cannot do that for TLS."""
        if not self.number or self.socket.get_extra_info("ssl_object") is not None:
            return False
        assert isinstance(self._server, HttpServer)
        self._server.input_ended(self.number)
        return True
