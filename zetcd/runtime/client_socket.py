"""The socket that native protocol clients connect to. It transfers frames without interpreting them.

A single ROUTER socket is bound to all of the gateway's URLs. Routing ids are assigned by the server, so a client cannot
claim another client's id to receive its responses. If keys are configured, connections to every URL are encrypted, and
each session is initially authenticated as the user who owns the client's key.

Invariants
    - If keys are configured, requests for a routing id are accepted only from the connection that sent the HELLO for
      that id.
    - After a disconnect is detected, nothing is sent to that connection's routing id until its session has been closed.
    - Every send and receive is non-blocking.
    - No frame is dropped silently, and every send reports its outcome. ROUTER_MANDATORY prevents responses from being
      discarded when a pipe is full, and non-blocking mode prevents the send from hanging in that case.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple, Protocol

import zmq

from zetcd.common.keys.curve import KeyOwner
from zetcd.common.name_lookup import plain_address
from zetcd.messages.client import FrameType
from zetcd.runtime.flood_gate import FloodGate
from zetcd.runtime.listener_check import descriptor_problem, file_problem
from zetcd.runtime.listening import UNREAD_FRAMES_MAX, listening_endpoint
from zetcd.runtime.native_connections import Connections
from zetcd.runtime.native_keys import NativeKeys, ZapHandler
from zetcd.runtime.sockets.binding import bind
from zetcd.runtime.sockets.calls import receive_routed, send_routed
from zetcd.runtime.sockets.pyzmq_calls import has_input, origin_of

#: The maximum number of unread responses in a client's pipe. When the pipe is full, the gateway buffers a few more
#: itself.
_SEND_FRAMES_MAX: Final = 1_024
#: Frames above this size are sent without copying, because a copy would stall the event loop. pyzmq frees them in a
#: background thread.
_COPIED_BYTES_MAX: Final = 16 * 1024 * 1024
#: The length of the accept queue. It allows a few thousand clients to reconnect at the same time.
_BACKLOG_CONNECTIONS: Final = 4_096
#: TCP keepalive closes connections to hosts that have disappeared, and session expiry relies on the native protocol's
#: PING. ZMTP heartbeats are disabled because libzmq 4.3.5 aborts if a heartbeat is due on a connection that broke while
#: its pipe was full.
_KEEPALIVE_IDLE_SECONDS: Final = 30
_KEEPALIVE_INTERVAL_SECONDS: Final = 10
_KEEPALIVE_PROBES: Final = 3
#: A connection is closed if its outgoing data remains undelivered for this long, unless sessions may be silent for
#: longer. TCP does not send keepalive probes while data is pending.
_UNSENT_MS_MAX: Final = 60_000

#: The type byte of a session's first frame.
_HELLO: Final = bytes([FrameType.HELLO])
_HELLO_KIND: Final = int(FrameType.HELLO)

# Use a plain integer, because pyzmq's enums have to be converted on every call.
_NOBLOCK: Final = int(zmq.NOBLOCK)


class SendResult(IntEnum):
    """The result of sending a frame."""

    SENT = 0
    #: Nothing was sent, because the client is not reading and its pipe is full.
    FULL = 1
    #: The client is no longer connected.
    GONE = 2


class ClientFrame(NamedTuple):
    """One message from a client."""

    #: The connection id. Ids are never reused within a process.
    routing_id: bytes
    #: The frame contents, or None if the message did not consist of exactly one frame.
    frame: bytes | None
    #: The owner of the client's key. This is set only for a HELLO on an encrypted connection.
    owner: KeyOwner | None = None
    #: The client's address, without the port. This is set only for a HELLO.
    address: str = ""


class ClientSocket(Protocol):
    """The interface through which a gateway talks to its clients."""

    def receive(self, limit: int) -> list[ClientFrame]:
        """Return up to ``limit`` messages without blocking."""
        ...

    def send(self, routing_id: bytes, frame: bytes) -> SendResult:
        """Send one frame without blocking."""
        ...

    def take_closed(self) -> list[bytes]:
        """Return the routing ids whose sessions must be closed before the next call to `receive`."""
        ...

    @property
    def has_closed(self) -> bool:
        """Whether `take_closed` has any closed connections to return."""
        ...

    def close(self, linger_ms: int = 0) -> None:
        """Close the socket, waiting up to ``linger_ms`` for pending frames to be sent."""
        ...


class ZmqClientSocket:
    """A ROUTER socket bound to one or more ``tcp://`` or ``ipc://`` URLs."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        urls: Sequence[str],
        *,
        frame_bytes_max: int,
        handshake_seconds: float = 5.0,
        keys: NativeKeys | None = None,
        dead_after_seconds: float = 0.0,
    ) -> None:
        """Bind ``urls``.

        Args:
            context: the process's ZeroMQ context.
            urls: the URLs to bind, such as ``tcp://127.0.0.1:2382``. Port 0 selects a free port.
            frame_bytes_max: the maximum frame size. A client that exceeds it is disconnected before the frame is
            received.
            handshake_seconds: how long a client has to complete the ZMTP handshake before it is disconnected. This
                protects against Slowloris attacks.
            keys: the keys that determine who may connect, or None to accept all clients without encryption.
            dead_after_seconds: how long a session may be silent. TCP must not give up sooner, because a congested link
                can starve one connection for minutes.

        Raises:
            zmq.ZMQError: a URL is already in use or is malformed, as indicated by ``errno``.
        """
        socket = context.socket(zmq.ROUTER)
        self._socket = socket
        socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
        socket.setsockopt(zmq.SNDHWM, _SEND_FRAMES_MAX)
        socket.setsockopt(zmq.RCVHWM, UNREAD_FRAMES_MAX)
        socket.setsockopt(zmq.LINGER, 0)
        socket.setsockopt(zmq.MAXMSGSIZE, frame_bytes_max)
        socket.setsockopt(zmq.HANDSHAKE_IVL, int(handshake_seconds * 1000))
        socket.setsockopt(zmq.BACKLOG, _BACKLOG_CONNECTIONS)
        socket.setsockopt(zmq.TCP_MAXRT, max(_UNSENT_MS_MAX, int(dead_after_seconds * 1000)))
        socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
        socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, _KEEPALIVE_IDLE_SECONDS)
        socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, _KEEPALIVE_INTERVAL_SECONDS)
        socket.setsockopt(zmq.TCP_KEEPALIVE_CNT, _KEEPALIVE_PROBES)
        # An IPv6 socket also accepts IPv4 connections.
        socket.setsockopt(zmq.IPV6, 1)
        #: The handler that decides which clients may connect. The actor must poll it in addition to this socket.
        self.zap_handler = ZapHandler(context, keys, socket) if keys is not None else None
        on_failure = None if self.zap_handler is None else self.zap_handler.handshake_failed
        #: The connection monitor. The actor must poll it along with this socket.
        self.connections = Connections(context, socket, on_failure)
        self._gate = FloodGate()
        #: The bound endpoints, including any automatically assigned ports.
        self.endpoints: list[str] = []
        try:
            for url in urls:
                bind(socket, listening_endpoint(url))
                self.endpoints.append(socket.getsockopt_string(zmq.LAST_ENDPOINT))
        except zmq.ZMQError:
            self.close()
            raise

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        return self._socket

    def problem(self) -> str:
        """Return the reason that clients cannot connect, or an empty string if there is no known problem."""
        if self._gate.is_closed:
            return "unread frames are using too much memory"
        paths = [
            each.removeprefix("ipc://") for each in self.endpoints if each.startswith("ipc://")
        ]
        # A name that begins with @ is an abstract socket, which has no file.
        files = [each for each in paths if not each.startswith("@")]
        return file_problem(files) or descriptor_problem()

    def receive(self, limit: int) -> list[ClientFrame]:
        """Return up to ``limit`` messages without blocking, and authorize any new connections."""
        if self.zap_handler is not None:
            return self._receive_with_owners(self.zap_handler, limit)
        messages = receive_routed(self._socket, limit, _HELLO_KIND)
        self.connections.read_events(is_drained=len(messages) < limit)
        if len(messages) == limit or self._gate.is_active:
            self._gate.record_read(len(messages), limit)
        return [
            ClientFrame(parts[0], parts[1]) if len(parts) == 2 else self._from_multipart(parts)
            for parts in messages
        ]

    def _from_multipart(self, parts: list[bytes], owner: KeyOwner | None = None) -> ClientFrame:
        """Convert a message that has extra parts to a `ClientFrame`.

        Such a message is either malformed or a HELLO with the sender's connection details attached.
        """
        if len(parts) != 4:
            return ClientFrame(parts[0], None)
        self.connections.record_hello(parts[0], int(parts[2]))
        return ClientFrame(parts[0], parts[1], owner, plain_address(parts[3].decode()))

    def _receive_with_owners(self, door: ZapHandler, limit: int) -> list[ClientFrame]:
        """Receive messages through pyzmq, which attaches the connection's identity and key to each frame."""
        door.handle_requests()
        messages: list[tuple[bytes, zmq.Frame]] = []
        read = self._socket.recv
        while len(messages) < limit and has_input(self._socket):
            # A ROUTER socket delivers whole messages, so the second part is always available.
            messages.append((read(_NOBLOCK), read(_NOBLOCK, False)))  # noqa: FBT003
            if messages[-1][1].more:
                self._discard_rest()
        self.connections.read_events(is_drained=len(messages) < limit)
        if len(messages) == limit or self._gate.is_active:
            self._gate.record_read(len(messages), limit)
        received = [self._with_owner(door, routing_id, part) for routing_id, part in messages]
        return [each for each in received if each is not None]

    def _with_owner(
        self, door: ZapHandler, routing_id: bytes, part: zmq.Frame
    ) -> ClientFrame | None:
        """Convert a message from an encrypted connection to a `ClientFrame`, or return None to ignore it."""
        if part.more:
            return ClientFrame(routing_id, None)
        frame = part.bytes
        mark = door.connection_tag(part)
        marks = self.connections.marks
        if marks.get(routing_id, mark) != mark:
            # The routing id of a closed connection has been taken over by another connection.
            self.connections.closing.setdefault(routing_id, False)
            return None
        if frame[2:3] != _HELLO:
            return ClientFrame(routing_id, frame)
        owner = door.owner_of(mark)
        if owner is None:
            # Ignore the message. The client will find out why it was rejected when it retries the handshake.
            return None
        marks[routing_id] = mark
        return self._from_multipart([routing_id, frame, *origin_of(part)], owner)

    def take_closed(self) -> list[bytes]:
        return self.connections.take_closed() if self.connections.closing else []

    @property
    def has_closed(self) -> bool:
        return bool(self.connections.closing)

    def _discard_rest(self) -> None:
        """Discard the remainder of a message that has too many frames."""
        while self._socket.getsockopt(zmq.RCVMORE):
            self._socket.recv(_NOBLOCK)

    def send(self, routing_id: bytes, frame: bytes) -> SendResult:
        if routing_id in self.connections.closing:
            return SendResult.GONE
        try:
            if len(frame) > _COPIED_BYTES_MAX:
                self._socket.send_multipart((routing_id, frame), _NOBLOCK, copy=False)
                return SendResult.SENT
            is_sent = send_routed(self._socket, routing_id, frame)
        except zmq.Again:
            return SendResult.FULL
        except zmq.ZMQError as error:
            if error.errno == zmq.EHOSTUNREACH:
                return SendResult.GONE
            raise
        return SendResult.SENT if is_sent else SendResult.FULL

    def close(self, linger_ms: int = 0) -> None:
        if self.zap_handler is not None:
            self.zap_handler.close()
        self.connections.close()
        self._socket.close(linger_ms)
