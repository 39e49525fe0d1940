"""Implements the native transport, using a DEALER socket for the endpoint and a monitor for disconnects.

Invariants
    - ZeroMQ's automatic reconnection is disabled, because each connection starts a new session, which the client must
      initiate.
    - Host names are always resolved to addresses before they are passed to ZeroMQ. See `EndpointResolver`.
    - All functions in this module are non-blocking.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Final

import zmq

from zetcd.client.connection import RECEIVE_FRAMES_MAX, not_connected
from zetcd.client.keyring import Keyring
from zetcd.client.membership import Membership
from zetcd.client.options import ClientOptions
from zetcd.client.ports import PortDiagnoser
from zetcd.client.search import LeaderSearch
from zetcd.common.name_lookup import NameLookups, in_url, is_address
from zetcd.errors import InvalidArgument

#: Extra queue capacity for frames other than the expected responses, such as pings, partial range results and late
#: responses.
_SPARE_FRAMES: Final = 4_096
#: The number of frames that can be read between updates to the receive queue limit.
LIMIT_STEP: Final = 4_096
#: The maximum number of frames that can be received on one connection. The queue limit includes every frame received so
#: far and must fit in 31 bits.
CONNECTION_FRAMES_MAX: Final = 2_000_000_000
#: The maximum number of outstanding frames that can be added to the queue limit. This prevents the limit from
#: overflowing.
_EXPECTED_FRAMES_MAX: Final = 100_000_000
#: How long to wait for the final frame to be sent when closing a socket.
_LINGER_MS: Final = 50
#: A reconnect interval so long that ZeroMQ effectively never reconnects. Using -1 instead would make ZeroMQ discard
#: unread frames, such as GOAWAY, when the connection closes.
_NEVER_MS: Final = 2**29

_NOBLOCK: Final = int(zmq.NOBLOCK)
_EVENTS: Final = zmq.EVENTS
_POLLIN: Final = int(zmq.POLLIN)
_LOST_EVENTS: Final = {
    int(zmq.EVENT_DISCONNECTED): "the connection was lost",
    int(zmq.EVENT_CLOSED): "the connection was refused",
    int(zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL): "the handshake failed",
    int(zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL): "the endpoint is not a ZeroMQ server",
    int(zmq.EVENT_HANDSHAKE_FAILED_AUTH): "the server rejected this client's identity",
}
_HANDSHAKE_SUCCEEDED: Final = int(zmq.EVENT_HANDSHAKE_SUCCEEDED)
_MONITORED: Final = sum(_LOST_EVENTS) + _HANDSHAKE_SUCCEEDED
_EVENT: Final = struct.Struct("=Hi")


def has_name(endpoint: str) -> bool:
    """Return whether an endpoint parsed by `zetcd.client.options` contains a host name that must be resolved."""
    scheme, _, rest = endpoint.partition("://")
    return scheme == "tcp" and not is_address(rest.rpartition(":")[0].strip("[]"))


class EndpointResolver:
    """Resolves endpoint host names and chooses an address for each connection attempt.

    ZeroMQ's own resolver runs in the thread that serves all connections, and uses only the first address it finds. This
    class starts a new lookup for each attempt. Until the lookup finishes, the client uses a cached address, unless that
    address has just failed.
    """

    def __init__(self, lookups: NameLookups | None = None) -> None:
        self.lookups = lookups or NameLookups()
        self._host = ""
        self._port = ""
        self._is_waiting = False
        #: For each host name, the number of addresses that have failed since the last successful connection.
        self._failures: dict[str, int] = {}
        #: The reason the lookup failed, or "" if it succeeded or is still running.
        self.error = ""

    def begin(self, endpoint: str) -> str:
        """Return the address to connect to, or "" if the host name is still being resolved (see `resolved_address`)."""
        was_in_vain = self._is_waiting
        self._is_waiting = False
        self.error = ""
        self._host = ""
        if not has_name(endpoint):
            return endpoint
        self._host, _, self._port = endpoint.removeprefix("tcp://").rpartition(":")
        self.lookups.start(self._host)
        if self._host in self.lookups.known and (was_in_vain or self._host not in self._failures):
            return self._next()
        self._is_waiting = True
        return ""

    def resolved_address(self) -> str:
        """Return the address to connect to if the lookup started by `begin` has succeeded, and "" otherwise."""
        for answer in self.lookups.results():
            if self._is_waiting and answer.name == self._host:
                if not answer.addresses and self._host not in self.lookups.known:
                    self.error = f"cannot resolve {self._host}: {answer.error}"
                    return ""
                self._is_waiting = False
                return self._next()
        return ""

    def _next(self) -> str:
        addresses = self.lookups.known[self._host]
        failures = self._failures.get(self._host, 0)
        # Count the attempt as a failure until it is known to have succeeded.
        self._failures[self._host] = failures + 1
        return f"tcp://{in_url(addresses[failures % len(addresses)])}:{self._port}"

    def record_success(self) -> None:
        """Record that the client successfully reached a member at the current address."""
        failures = self._failures.pop(self._host, 0)
        if failures > 1:
            # Move the working address to the front, so that it is tried first from now on.
            addresses = self.lookups.known[self._host]
            turn = (failures - 1) % len(addresses)
            self.lookups.known[self._host] = addresses[turn:] + addresses[:turn]


def queue_limit(read: int, owed: int) -> int:
    """Return the receive queue limit (RCVHWM) to use for the next `LIMIT_STEP` frames.

    See docs/reference/protocol.md, "The receive queue of libzmq".

    libzmq can abort when it resumes reading from a connection whose queue was full. Reading resumes once the number of
    frames read reaches half the limit. The returned limit prevents reading from resuming within the next `LIMIT_STEP`
    frames.

    Because reading never resumes, the ``read`` frames count toward the limit too. ``owed`` is the highest number of
    frames that this connection has expected: one per unanswered request, and the initial credit of each watch stream.
    """
    end = read + LIMIT_STEP
    limit = end + _SPARE_FRAMES + min(owed, _EXPECTED_FRAMES_MAX)
    return max(limit, 2 * end + 1) if limit > 2 * read else limit


def _has_input(socket: zmq.Socket[bytes]) -> bool:
    return bool(int(socket.get(_EVENTS)) & _POLLIN)


class Transport:
    """Manages the ZeroMQ sockets for one connection at a time."""

    is_edge_triggered = True

    def __init__(
        self,
        options: ClientOptions,
        frames_expected: Callable[[], int],
        keyring: Keyring | None = None,
    ) -> None:
        """Create an unconnected transport. ``frames_expected`` returns the number of frames that the session expects.

        Raises:
            InvalidArgument: a key file is unreadable or invalid.
        """
        self.options = options
        self._keyring = keyring or Keyring(options.curve)
        self._frame_bytes_max = options.frame_bytes_max
        self._frames_expected = frames_expected
        self._endpoint = ""
        #: The reason this endpoint should not be retried. Cleared once it has been reported to the session.
        self._permanent_failure = ""
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket: zmq.Socket[bytes] | None = None
        self._monitor: zmq.Socket[bytes] | None = None
        #: The socket's connection number, or 0 if there is no socket.
        self.number = 0
        self._failure = ""
        #: The name resolver. It is created the first time an endpoint contains a host name.
        self._names: EndpointResolver | None = None
        #: The frames to send once the host name has been resolved, or None if the address is already known.
        self._held: list[bytes] | None = None
        self._is_proven = True
        self.has_other_keys = False
        self._port_diagnoser = PortDiagnoser()
        self._frames_read = 0
        #: The peak number of outstanding frames on this connection.
        self._expected_peak = 0
        #: The total number of frames read as of the last queue limit update.
        self._moved_at = 0
        self._search: LeaderSearch | None = None

    def for_child(self, options: ClientOptions, frames_owed: Callable[[], int]) -> Transport:
        return Transport(options, frames_owed)

    def open(self, number: int, endpoint: str) -> None:
        """Start connecting to ``endpoint``, replacing any previous connection."""
        self.disconnect()
        socket = self._context.socket(zmq.DEALER)
        # Set no limit on the send queue, because unsent frames would otherwise have to be buffered elsewhere. The
        # server's limit on in-flight requests already bounds the size of the queue.
        socket.setsockopt(zmq.SNDHWM, 0)
        self._frames_read = self._expected_peak = 0
        self._move_limit(socket)
        socket.setsockopt(zmq.MAXMSGSIZE, self._frame_bytes_max)
        socket.setsockopt(zmq.LINGER, 0)
        socket.setsockopt(zmq.RECONNECT_IVL, _NEVER_MS)
        socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
        address = f"inproc://monitor-{number}"
        socket.monitor(address, _MONITORED)
        monitor = self._context.socket(zmq.PAIR)
        monitor.setsockopt(zmq.LINGER, 0)
        monitor.connect(address)
        self._socket = socket
        self._monitor = monitor
        self.number = number
        self._failure = ""
        self.has_other_keys = False
        self._held = None
        self._is_proven = False
        self._endpoint = endpoint
        self._permanent_failure = self._port_diagnoser.connecting(endpoint)
        if self._permanent_failure:
            return
        try:
            self._keyring.prepare(socket, endpoint)
        except InvalidArgument as error:
            self._permanent_failure = str(error)
            return
        if self._names is None and has_name(endpoint):
            self._names = EndpointResolver()
        found = endpoint if self._names is None else self._names.begin(endpoint)
        if found:
            self._connect(found)
        else:
            self._held = []

    def _move_limit(self, socket: zmq.Socket[bytes]) -> None:
        self._moved_at = self._frames_read
        socket.setsockopt(zmq.RCVHWM, queue_limit(self._frames_read, self._expected_peak))
        if self._frames_read >= CONNECTION_FRAMES_MAX:
            self._failure = (
                f"the connection has reached its limit of {CONNECTION_FRAMES_MAX} frames"
            )

    def _connect(self, endpoint: str) -> None:
        assert self._socket is not None
        # A ZeroMQ socket uses one address family at a time.
        self._socket.setsockopt(zmq.IPV6, int("[" in endpoint))
        try:
            self._socket.connect(endpoint)
        except zmq.ZMQError as error:
            # Store the error, so that it is reported like any other failure when the client next checks for a lost
            # connection.
            self._failure = f"cannot connect: {error.strerror}"

    def _take_address(self, names: EndpointResolver) -> None:
        """Connect if the host name lookup has completed."""
        found = names.resolved_address()
        if found and self._held is not None:
            held, self._held = self._held, None
            self._connect(found)
            self.send(held)
        if names.error:
            self._failure, names.error = names.error, ""

    @property
    def sockets(self) -> tuple[zmq.Socket[bytes] | NameLookups, ...]:
        """The sockets to poll.

        The first delivers frames, and the others deliver connection events and name lookup results.
        """
        if self._socket is None or self._monitor is None:
            return ()
        if self._names is None:
            return (self._socket, self._monitor)
        return (self._socket, self._monitor, self._names.lookups)

    def send(self, frames: list[bytes]) -> None:
        """Send the frames in order. They are discarded if the connection has just been lost."""
        if self._socket is None:
            return
        if self._held is not None:
            self._held += frames
            return
        owed = self._frames_expected()
        if owed > self._expected_peak:
            self._expected_peak = owed
            self._move_limit(self._socket)
        send = self._socket.send
        try:
            for frame in frames:
                send(frame, _NOBLOCK)
        except zmq.Again:
            # An unlimited queue cannot be full, so the connection must have been lost. `disconnect_reason` will report
            # this.
            return

    def receive(self) -> list[bytes]:
        """Return the frames that have arrived, up to a maximum of `RECEIVE_FRAMES_MAX`."""
        frames: list[bytes] = []
        if self._socket is None:
            return frames
        if self._frames_read + RECEIVE_FRAMES_MAX > self._moved_at + LIMIT_STEP:
            self._move_limit(self._socket)
        receive = self._socket.recv
        try:
            # Checking for input is cheaper than catching zmq.Again, but is not worth doing for every frame in a batch.
            while len(frames) < RECEIVE_FRAMES_MAX and (
                len(frames) > 1 or _has_input(self._socket)
            ):
                frames.append(receive(_NOBLOCK))
        except zmq.Again:
            pass
        self._frames_read += len(frames)
        if self._permanent_failure:
            frames.append(not_connected(f"{self._endpoint}: {self._permanent_failure}"))
            self._permanent_failure = ""
        if frames and not self._is_proven:
            self._is_proven = True
            self._keyring.works(self._endpoint)
            if self._names is not None:
                self._names.record_success()
        return frames

    def disconnect_reason(self) -> str:
        """Return the reason for the disconnect, or "" if the connection has not been lost."""
        if self._names is not None:
            self._take_address(self._names)
        if self._failure:
            failure, self._failure = self._failure, ""
            return failure
        if self._monitor is None or not _has_input(self._monitor):
            return ""
        event = self._monitor.recv_multipart(_NOBLOCK)[0]
        kind, value = _EVENT.unpack_from(event)
        if kind in (_HANDSHAKE_SUCCEEDED, int(zmq.EVENT_CLOSED)):
            self._port_diagnoser.skip_probe(self._endpoint)
        if kind == _HANDSHAKE_SUCCEEDED:
            return self.disconnect_reason()
        self._permanent_failure = self._keyring.verdict(self._endpoint, kind, value)
        self.has_other_keys = self._keyring.has_other_keys(self._endpoint, kind)
        return (
            "" if self._permanent_failure else _LOST_EVENTS.get(kind, "the connection was closed")
        )

    def search(self, members: Membership, now: float) -> str | None:
        if self._search is None:
            # Share the keys, because their files may have become unreadable.
            self._search = LeaderSearch(Transport(self.options, lambda: 0, self._keyring))
        return self._search.step(self._endpoint, members, now)

    def disconnect(self, linger_ms: int = 0) -> None:
        """Close any open sockets."""
        if self._search is not None:
            self._search.stop()
        if self._socket is not None and self._monitor is not None:
            self._socket.disable_monitor()
            self._monitor.close(0)
            self._socket.close(linger_ms)
            self._socket = self._monitor = None
            self.number = 0

    def close(self) -> None:
        """Close the transport, waiting briefly for the final frame to be sent."""
        self.disconnect(_LINGER_MS)
        if self._search is not None:
            self._search.link.close()
        if self._names is not None:
            self._names.lookups.close()
        self._context.term()
