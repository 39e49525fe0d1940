"""Connects the gRPC transport to asyncio's sockets and timers.

All protocol logic is in `zetcd.gateway.transport.grpc`. Each event loop iteration collects the input from every socket,
passes it to the application as a single batch, and performs one write per connection.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol

from zetcd.common.defects import Defects
from zetcd.common.name_lookup import format_address
from zetcd.gateway.transport.full_socket import FullSocket
from zetcd.gateway.transport.grpc import Event, Output, Transport, connection_of
from zetcd.gateway.transport.stream_requests import RequestStreams

#: The server stops sending DATA frames when the socket's write buffer exceeds this size.
WRITE_BUFFER_BYTES_HIGH: Final = 256 * 1024
#: Sending resumes when the socket's write buffer drains to this size.
WRITE_BUFFER_BYTES_LOW: Final = 64 * 1024
#: Maximum number of bytes per socket read. This is enough for about 2,000 minimal gRPC calls.
READ_BYTES_MAX: Final = 64 * 1024
#: How long the client of a closing gRPC connection may read nothing of the remaining output.
CLOSE_SECONDS_MAX: Final = 5.0
#: How long a rejected connection remains open so that the client can read the error.
REFUSAL_SECONDS: Final = 0.5
#: The maximum number of connections waiting to be accepted.
BACKLOG: Final = 4096

#: A callback that takes over a non-HTTP/2 connection. It receives the socket and the bytes read so far.
TakeOver = Callable[[asyncio.Transport, bytes], None]


#: The event type that a transport produces.
#: The contravariant event type, for interfaces that only consume events.


class Application[E](Protocol):
    """The interface that an application implements in order to serve calls."""

    def handle(self, events: Sequence[E], now: float) -> None:
        """Handle the events from one event loop iteration. Responses may be passed to the transport now or later."""


class SocketTransport[E](Protocol):
    """The protocol layer between the sockets and the application; see `zetcd.gateway.transport.grpc.Transport`."""

    #: Total bytes received and sent across all connections.
    received_bytes: int
    sent_bytes: int

    @property
    def handshake_timeout(self) -> float:
        """The TLS handshake timeout, in seconds."""
        ...

    @property
    def has_events(self) -> bool:
        """Whether there are pending events for `take_events` to return."""
        ...

    @property
    def has_output(self) -> bool:
        """Whether there may be pending output for `take_output` to return."""
        ...

    def receive(self, number: int, raw: bytes, now: float) -> bytes | None:
        """Process received data. If the client is using a different protocol, return everything received so far."""
        ...

    def lost(self, number: int) -> None:
        """Remove a connection whose socket has closed."""
        ...

    def pause(self, number: int, now: float) -> None:
        """Pause output because the socket's write buffer is full."""
        ...

    def record_reading(self, number: int, now: float) -> None:
        """Record that the client of a paused connection has read some of the socket's buffer."""
        ...

    def resume(self, number: int) -> None:
        """Resume output after the socket's write buffer has drained."""
        ...

    def drain(self, now: float, grace_seconds: float) -> None:
        """Start a graceful shutdown of every connection."""
        ...

    def take_events(self) -> list[E]:
        """Return and clear the pending events."""
        ...

    def take_output(self) -> list[Output]:
        """Return the data to write to the sockets."""
        ...

    def next_timer(self) -> float | None:
        """Return the time at which `handle_timer` should next be called."""
        ...

    def handle_timer(self, now: float) -> None:
        """Handle the timers that are due."""
        ...


class SocketServer[E]:
    """Manages a transport's listeners and sockets on an event loop.

    An exception raised while accepting or reading from a connection closes only that connection (see `defects`). Any
    other exception propagates to the event loop's exception handler, which must terminate the process.

    Invariants:
        - `_connections` has an entry for every connection that is registered with `transport`.
        - Processing is scheduled on the event loop whenever `transport` has pending events or output.
    """

    def __init__(  # noqa: PLR0913 - its collaborators
        self,
        transport: SocketTransport[E],
        application: Application[E],
        *,
        loop: asyncio.AbstractEventLoop,
        take_over: TakeOver | None = None,
        defects: Defects | None = None,
        on_accept: Callable[[], None] | None = None,
        read_bytes_max: int = READ_BYTES_MAX,
    ) -> None:
        """Create a server with no listeners. Connections that use another protocol go to ``take_over``, if given."""
        self.transport = transport
        self._application = application
        self._loop = loop
        self._take_over = take_over
        self._connections: dict[int, SocketConnection[E]] = {}
        self._listeners: list[asyncio.AbstractServer] = []
        #: An optional callback that decides whether to accept each new connection.
        self.admits: Callable[[asyncio.Transport], bool] | None = None
        #: An optional callback that returns the user identified by a connection's certificate, or "" if there is none.
        self.user_of: Callable[[asyncio.Transport], str] | None = None
        self.defects = defects or Defects()
        #: An optional callback that runs for each new connection, before the handshake.
        self.on_accept = on_accept
        #: Maximum number of bytes to parse from one connection before serving other connections.
        self.read_bytes_max = read_bytes_max
        self._is_iteration_due = False
        self._timer: asyncio.Handle | None = None
        #: The time at which the timer fires. It is tracked here because uvloop's handle does not report it for a timer
        #: that is due immediately.
        self._timer_at = float("inf")
        self._is_idle = asyncio.Event()
        self._is_idle.set()

    # --- listening ------------------------------------------------------------------------------

    async def listen(
        self,
        listener: socket.socket,
        context: ssl.SSLContext | None = None,
        *,
        protocol: Callable[[], asyncio.Protocol] | None = None,
    ) -> None:
        """Accept connections on a bound TCP or Unix socket, using TLS if ``context`` is given."""
        timeout = self.transport.handshake_timeout if context else None
        create = (
            self._loop.create_unix_server
            if listener.family == socket.AF_UNIX
            else self._loop.create_server
        )
        server = await create(
            protocol or self.new_protocol,
            sock=listener,
            ssl=context,
            backlog=BACKLOG,
            ssl_handshake_timeout=timeout,
        )
        self._listeners.append(server)

    def remote_of(self, number: int) -> str:
        """Return a connection's remote address, or "" if the connection is closed or has no address."""
        connection = self._connections.get(number)
        peer = connection.socket.get_extra_info("peername") if connection is not None else None
        return format_address(peer) if isinstance(peer, tuple) else ""

    def sockets(self) -> list[asyncio.Transport]:
        """Return the open connections."""
        return [each.socket for each in self._connections.values()]

    def release_listeners(self) -> list[asyncio.AbstractServer]:
        """Detach and return the current listeners. The caller closes them once they have been replaced."""
        released, self._listeners = self._listeners, []
        return released

    def new_protocol(self) -> asyncio.Protocol:
        """Create the asyncio protocol for a new connection. Externally created listeners use this as their factory."""
        return SocketConnection(self)

    def connect(self, connection: SocketConnection[E], now: float) -> int | None:
        """Register a connection with the transport. Return its number, or None if it is refused."""
        raise NotImplementedError

    def socket_of(self, token: int) -> asyncio.Transport | None:
        """Return the socket for a call, which gives access to the peer's address and certificate."""
        return self.socket_by_number(connection_of(token))

    def socket_by_number(self, number: int) -> asyncio.Transport | None:
        connection = self._connections.get(number)
        return None if connection is None else connection.socket

    async def stop(self, grace_seconds: float) -> None:
        """Stop accepting connections, drain the open ones, and abort any that do not close in time."""
        for listener in self._listeners:
            listener.close()
        self._listeners.clear()
        self.transport.drain(self._loop.time(), grace_seconds)
        self.wake()
        # A timeout would cancel the wait, which compiled code does through a deprecated form of throw().
        deadline = self._loop.call_later(grace_seconds + 0.1, self._is_idle.set)
        await self._is_idle.wait()
        deadline.cancel()
        for connection in list(self._connections.values()):
            connection.socket.abort()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    # --- event processing -----------------------------------------------------------------------

    def wake(self) -> None:
        """Schedule processing of pending events and output. Call this after responding outside `Application.handle`."""
        if not self._is_iteration_due:
            self._is_iteration_due = True
            self._loop.call_soon(self._run_iteration)

    def flush(self) -> None:
        """Immediately write any responses produced outside `Application.handle`.

        Remaining output is written in later event loop iterations.
        """
        self._write()
        if self.transport.has_events or self.transport.has_output:
            self.wake()
        self._set_timer()

    def _run_iteration(self) -> None:
        events = self.take_events()
        try:
            if events:
                # Leave ``_is_iteration_due`` set while the handler runs. All responses are flushed below, so there is
                # no need to schedule another iteration.
                self._application.handle(events, self._loop.time())
        finally:
            self._is_iteration_due = False
        self.flush()

    def take_events(self) -> list[E]:
        """Return the pending events for the application."""
        return self.transport.take_events()

    def _write(self) -> None:
        for number, raw, is_last in self.transport.take_output():
            connection = self._connections.get(number)
            if connection is not None:
                if raw:
                    connection.socket.write(raw)
                if is_last:
                    connection.close()

    def _set_timer(self) -> None:
        due = self.transport.next_timer()
        timer = self._timer
        if due is None or (timer is not None and self._timer_at <= due):
            return
        if timer is not None:
            timer.cancel()
        self._timer_at = due
        self._timer = self._loop.call_at(due, self._timer_due)

    def _timer_due(self) -> None:
        self._timer = None
        self.transport.handle_timer(self._loop.time())
        self.wake()

    # --- connection callbacks -------------------------------------------------------------------

    def connected(self, connection: SocketConnection[E]) -> None:
        """Accept a new connection if it passes the admission check and the connection limit has not been reached."""
        if self.admits is not None and not self.admits(connection.socket):
            # Closing is delayed so that the client can read the TLS alert.
            self._loop.call_later(REFUSAL_SECONDS, connection.socket.close)
            return
        number = self.connect(connection, self._loop.time())
        if number is None:
            connection.socket.abort()
            return
        connection.number = number
        self._connections[number] = connection
        self._is_idle.clear()
        connection.socket.set_write_buffer_limits(WRITE_BUFFER_BYTES_HIGH, WRITE_BUFFER_BYTES_LOW)
        self._set_timer()

    def slice_bytes(self, number: int) -> int:
        """Return how much of a connection's input to parse before serving other connections."""
        return self.read_bytes_max

    def received(self, connection: SocketConnection[E], raw: bytes) -> None:
        foreign = self.transport.receive(connection.number, raw, self._loop.time())
        if foreign is None:
            self.wake()
            return
        self._forget(connection)
        if self._take_over is None:
            connection.socket.close()
        else:
            self._take_over(connection.socket, foreign + connection.take_unread())

    def paused(self, connection: SocketConnection[E]) -> None:
        """Notify the transport that a socket's write buffer is full."""
        self.transport.pause(connection.number, self._loop.time())
        self.full_socket(connection).start()
        self._set_timer()

    def resumed(self, connection: SocketConnection[E]) -> None:
        """Notify the transport that a socket's write buffer has drained."""
        self.transport.resume(connection.number)
        self.full_socket(connection).resume()
        self.wake()

    def disconnected(self, connection: SocketConnection[E]) -> None:
        """Notify the transport that a socket has closed."""
        self.transport.lost(connection.number)
        if connection.full is not None:
            connection.full.stop()
        self._forget(connection)
        self.wake()

    def call_soon(self, callback: Callable[[], None]) -> None:
        """Schedule ``callback`` to run after the other connections have been served."""
        self._loop.call_soon(callback)

    def full_socket(self, connection: SocketConnection[E]) -> FullSocket:
        """Return the checks that tell the transport when a connection's client reads."""
        if connection.full is None:
            on_reading = partial(self.transport.record_reading, connection.number)
            connection.full = FullSocket(connection.socket, self._loop, on_reading)
        return connection.full

    def close_seconds_max(self) -> float:
        """Return how long the client of a closing connection may read nothing."""
        return CLOSE_SECONDS_MAX

    def _forget(self, connection: SocketConnection[E]) -> None:
        self._connections.pop(connection.number, None)
        if not self._connections:
            self._is_idle.set()


class SocketConnection[E](asyncio.Protocol):
    """The asyncio protocol for a single socket."""

    __slots__ = ("_server", "_unread", "full", "number", "socket")

    def __init__(self, server: SocketServer[E]) -> None:
        self._server = server
        #: The connection's number in `Transport`, or 0 if it has not been accepted.
        self.number = 0
        self.socket: asyncio.Transport
        #: This is None until the socket's buffers first fill up.
        self.full: FullSocket | None = None
        #: Data that has been received but not parsed yet. Reading from the socket is paused until this queue is empty.
        self._unread: deque[bytes] = deque()
        if server.on_accept is not None:
            server.on_accept()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # Both event loop implementations pass a complete transport, although uvloop's class is not declared as one.
        self.socket = transport  # type: ignore[assignment]
        try:
            self._server.connected(self)
        except Exception as error:
            self._fail("a handshake", error)

    def data_received(self, data: bytes) -> None:
        """Parse the first slice of the received data, and defer the rest to later event loop iterations."""
        size = self._server.slice_bytes(self.number)
        if len(data) <= size and not self._unread:
            self._parse(data)
            return
        is_first = not self._unread
        self._unread.extend([data[at : at + size] for at in range(0, len(data), size)])
        if is_first:
            self.socket.pause_reading()
            self._continue_reading()

    def _continue_reading(self) -> None:
        """Parse the next slice of input, unless the connection has been closed or handed over to another server."""
        if self._unread:
            self._parse(self._unread.popleft())
        if self._unread:
            self._server.call_soon(self._continue_reading)
        elif not self.socket.is_closing() and self.socket.get_protocol() is self:
            self.socket.resume_reading()

    def _parse(self, data: bytes) -> None:
        try:
            self._server.received(self, data)
        except Exception as error:
            self._fail("reading a connection", error)

    def _fail(self, what: str, error: Exception) -> None:
        self._unread.clear()
        self.socket.abort()
        self._server.defects.contain(what, error)

    def take_unread(self) -> bytes:
        """Remove and return the unparsed data so that another protocol can take over the socket."""
        unread = b"".join(self._unread)
        self._unread.clear()
        self.socket.resume_reading()
        return unread

    def pause_writing(self) -> None:
        self._server.paused(self)

    def resume_writing(self) -> None:
        self._server.resumed(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._unread.clear()
        self._server.disconnected(self)

    def close(self) -> None:
        """Close the socket once its output has been flushed. The transport has already removed the connection."""
        if self.full is not None or self.socket.get_write_buffer_size():
            self._server.full_socket(self).close(self._server.close_seconds_max())
        else:
            self.socket.close()


class GrpcServer(SocketServer[Event]):
    """Serves gRPC and forwards any plain HTTP requests that arrive on the same connections."""

    _requests: RequestStreams | None = None

    def connect(self, connection: SocketConnection[Event], now: float) -> int | None:
        """Register a connection with the transport."""
        return self._grpc.connect(now, self.user_of(connection.socket) if self.user_of else "")

    @property
    def _grpc(self) -> Transport:
        assert isinstance(self.transport, Transport)
        return self.transport

    def serve_requests(self, adopt: TakeOver) -> None:
        """Pass each plain HTTP request to ``adopt`` as a separate HTTP/1.1 connection."""
        self._requests = RequestStreams(self._grpc, adopt, self.socket_of, self.wake)

    def take_events(self) -> list[Event]:
        """Return the pending events for the application, excluding those that belong to plain HTTP requests."""
        events = self.transport.take_events()
        return events if self._requests is None else self._requests.take(events, self.defects)
