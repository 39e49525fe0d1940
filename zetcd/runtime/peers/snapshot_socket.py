"""Provides the sockets that transfer checkpoints between members, separately from Raft messages.

Each frame is a single encoded message from `zetcd.messages.snapshot`, with no header. Malformed frames are dropped,
leaving the requester to retry or give up. None of the functions in this module block.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

import structlog
import zmq

from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, decoder_of, encode
from zetcd.messages.snapshot import SnapshotChunk, SnapshotRefused, SnapshotRequest
from zetcd.runtime.peers.routes import DIRECT, Channel, PeerRoutes, bind_endpoint
from zetcd.runtime.sockets.pyzmq_calls import has_input

#: The maximum request size. It is small because requests contain only a few numbers.
_REQUEST_BYTES_MAX: Final = 1024
#: The maximum size of a chunk message, excluding its payload.
_CHUNK_OVERHEAD_BYTES: Final = 1024
#: The maximum number of queued frames in each direction. This is larger than a receiver's request window.
_FRAMES_MAX: Final = 256


SnapshotReply = SnapshotChunk | SnapshotRefused

_decode_request: Final = decoder_of(SnapshotRequest).decode
_REPLY_DECODER: Final = UnionDecoder(SnapshotReply)


class IncomingRequest(NamedTuple):
    """A snapshot request, together with the id of the requester."""

    #: The routing id of the requester's connection.
    receiver: bytes
    request: SnapshotRequest


class SnapshotListener(Protocol):
    """The sending side of snapshot transfers."""

    @property
    def urls(self) -> tuple[str, ...]:
        """The URLs that the socket is listening on, including any ports assigned by the operating system."""
        ...

    def receive(self, limit: int) -> list[IncomingRequest]:
        """Return up to ``limit`` requests without blocking."""
        ...

    def send(self, receiver: bytes, response: SnapshotReply) -> bool:
        """Send a response without blocking. Return False if the receiver has disconnected or is not reading."""
        ...

    def close(self) -> None:
        """Close the socket."""
        ...


class SnapshotFetcher(Protocol):
    """The receiving side of snapshot transfers. It uses one connection at a time."""

    def connect(self, url: str) -> None:
        """Connect to ``url``, dropping the current connection and any frames in flight on it."""
        ...

    def send(self, request: SnapshotRequest) -> bool:
        """Send a request without blocking. Return False if the queue is full or there is no connection."""
        ...

    def receive(self, limit: int) -> list[SnapshotReply]:
        """Return up to ``limit`` responses without blocking."""
        ...

    def close(self) -> None:
        """Drop the connection."""
        ...


class ZmqSnapshotListener:
    """A ROUTER socket that assigns routing ids itself, so that one receiver cannot get another's responses."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        listen_urls: Sequence[str],
        routes: PeerRoutes = DIRECT,
    ) -> None:
        """Bind to ``listen_urls``. If a URL specifies port 0, the operating system picks a free port.

        Raises:
            PortInUse: another process is already listening on one of the URLs.
            zmq.ZMQError: one of the URLs cannot be bound on this machine.
        """
        self._socket = context.socket(zmq.ROUTER)
        self._socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
        self._socket.setsockopt(zmq.MAXMSGSIZE, _REQUEST_BYTES_MAX)
        routes.set_timeouts(self._socket)
        self._socket.set_hwm(_FRAMES_MAX)
        self._socket.setsockopt(zmq.LINGER, 0)
        self._urls: list[str] = []
        for url in listen_urls:
            bind_endpoint(self._socket, url, f"listen-snapshot-urls {url}")
            self._urls.append(self._socket.getsockopt_string(zmq.LAST_ENDPOINT))

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        return self._socket

    @property
    def urls(self) -> tuple[str, ...]:
        return tuple(self._urls)

    def receive(self, limit: int) -> list[IncomingRequest]:
        requested: list[IncomingRequest] = []
        for _ in range(limit):
            if not has_input(self._socket):
                break
            parts = self._socket.recv_multipart(zmq.NOBLOCK)
            if len(parts) != 2:
                continue
            try:
                requested.append(IncomingRequest(parts[0], _decode_request(parts[1])))
            except DECODE_ERRORS:
                continue
        return requested

    def send(self, receiver: bytes, response: SnapshotReply) -> bool:
        try:
            self._socket.send_multipart((receiver, encode(response)), zmq.NOBLOCK)
        except zmq.Again:
            return False
        except zmq.ZMQError as error:
            if error.errno == zmq.EHOSTUNREACH:
                return False
            raise
        return True

    def close(self) -> None:
        self._socket.close(0)


class ZmqSnapshotFetcher:
    """A DEALER socket that opens a new connection for each transfer attempt."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        chunk_bytes_max: int,
        routes: PeerRoutes = DIRECT,
    ) -> None:
        #: The endpoint of the current connection, or an empty string if there is none.
        self._endpoint = ""
        self._routes = routes
        self._socket = context.socket(zmq.DEALER)
        # Requests are queued per connection, so any pending ones are discarded when `connect` replaces the connection.
        self._socket.setsockopt(zmq.MAXMSGSIZE, chunk_bytes_max + _CHUNK_OVERHEAD_BYTES)
        routes.set_timeouts(self._socket)
        self._socket.setsockopt(zmq.RECONNECT_IVL, 100)
        self._socket.setsockopt(zmq.RECONNECT_IVL_MAX, 1_000)
        self._socket.set_hwm(_FRAMES_MAX)
        self._socket.setsockopt(zmq.LINGER, 0)

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        return self._socket

    def connect(self, url: str) -> None:
        self._disconnect()
        try:
            self._endpoint = self._routes.connect_reusable(self._socket, url, Channel.SNAPSHOT)
        except ValueError as error:
            # Logging is enough here. The receiver will get no data and will report the failure itself after a few
            # retries.
            structlog.get_logger().warning("cannot fetch a snapshot", url=url, error=str(error))

    def _disconnect(self) -> None:
        if self._endpoint:
            self._socket.disconnect(self._endpoint)
            self._endpoint = ""

    def send(self, request: SnapshotRequest) -> bool:
        try:
            self._socket.send(encode(request), zmq.NOBLOCK)
        except zmq.Again:
            return False
        return True

    def receive(self, limit: int) -> list[SnapshotReply]:
        responses: list[SnapshotReply] = []
        for _ in range(limit):
            if not has_input(self._socket):
                break
            parts = self._socket.recv_multipart(zmq.NOBLOCK)
            try:
                response = _REPLY_DECODER.decode(parts[0])
            except DECODE_ERRORS:
                continue
            assert isinstance(response, SnapshotChunk | SnapshotRefused)
            responses.append(response)
        return responses

    def close(self) -> None:
        """Drop the connection. The socket itself remains open for the lifetime of the ZeroMQ context."""
        self._disconnect()

    def destroy(self) -> None:
        self._socket.close(0)
