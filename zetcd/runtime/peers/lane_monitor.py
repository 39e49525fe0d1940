"""Tells whether the connection of a lane is open or has closed, and reopens a lane that libzmq has abandoned.

A failed send cannot tell this, because it also fails if the queue is full or the connection was never established.
"""

from __future__ import annotations

import math
import sys
import uuid
from collections.abc import Callable
from typing import Final, NamedTuple

import structlog
import zmq

from zetcd.runtime.peers.routes import PeerRoutes
from zetcd.runtime.sockets.calls import receive

#: A TCP connection proves nothing, because the TLS tunnel accepts it even if the peer is down.
_OPENED: Final = int(zmq.EVENT_HANDSHAKE_SUCCEEDED)
_CLOSED: Final = int(zmq.EVENT_DISCONNECTED)
#: A lane has up to 60 events a second while it tries to connect, and the monitor is read at least every few seconds.
_EVENTS_MAX: Final = 512
#: The pause before an abandoned lane is reopened. It doubles until a handshake succeeds.
_PAUSE_SECONDS_MIN: Final = 0.5
_PAUSE_SECONDS_MAX: Final = 4.0


class LinkState(NamedTuple):
    """The state of the connection that carries urgent frames to a peer. Whenever it changes, frames may be lost."""

    url: str = ""
    #: How often a connection to ``url`` has closed, or may have damaged a frame.
    closed_count: int = 0
    #: Whether a connection has closed, and no other one is open.
    is_closed: bool = False


class LaneMonitor:
    """Follows the connections of one socket."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], lane: zmq.Socket[bytes]) -> None:
        """Monitor ``lane``, which must not have begun to connect."""
        self.is_open = False
        self.closed_count = 0
        #: Whether a connection has ended, and libzmq has not announced another attempt.
        self.has_ended = False
        self._lane = lane
        self._events = context.socket(zmq.PAIR)
        # Reaching a high-water mark would block ZeroMQ's I/O thread.
        self._events.setsockopt(zmq.RCVHWM, 0)
        endpoint = f"inproc://lane-{uuid.uuid4()}"
        lane.monitor(endpoint, _OPENED | _CLOSED | zmq.EVENT_CONNECT_RETRIED)
        self._events.connect(endpoint)

    def read_events(self) -> None:
        for event in receive(self._events, _EVENTS_MAX):
            kind = int.from_bytes(event[0][:2], sys.byteorder)
            self.closed_count += self.is_open
            self.is_open = kind == _OPENED
            self.has_ended = kind == _CLOSED

    def close(self) -> None:
        """Stop monitoring. This must be called before the lane is closed."""
        self._lane.disable_monitor()
        self._events.close(0)


class Lane:
    """A socket that keeps trying to connect to one URL.

    libzmq announces its next attempt as soon as a connection ends. After a protocol error, as when another kind of
    server has answered, it makes none. Only that silence causes a reopening, so a slow connection is never disturbed.
    """

    def __init__(
        self, create: Callable[[], zmq.Socket[bytes]], url: str, routes: PeerRoutes
    ) -> None:
        """Connect a socket that ``create`` returns."""
        self._create = create
        self._url = url
        self._routes = routes
        self._pause_seconds = _PAUSE_SECONDS_MIN
        self._open()

    def _open(self) -> None:
        self.socket: zmq.Socket[bytes] = self._create()
        self.monitor: LaneMonitor = LaneMonitor(self.socket.context, self.socket)
        self._reopen_at: float = math.inf
        self._routes.connect(self.socket, (self._url,))

    def maintain(self, now: float) -> None:
        """Read the socket's events, and replace it if it has been abandoned. Call this regularly."""
        monitor = self.monitor
        monitor.read_events()
        if monitor.is_open:
            self._pause_seconds = _PAUSE_SECONDS_MIN
        if not monitor.has_ended:
            self._reopen_at = math.inf
        elif now < self._reopen_at:
            self._reopen_at = min(self._reopen_at, now + self._pause_seconds)
        else:
            if self._pause_seconds == _PAUSE_SECONDS_MIN:
                structlog.get_logger().warning(
                    "a peer URL answered with another protocol; reconnecting", peer_url=self._url
                )
            self._pause_seconds = min(2 * self._pause_seconds, _PAUSE_SECONDS_MAX)
            self.reopen()

    def reopen(self) -> None:
        """Replace the socket, dropping the frames that are queued on it."""
        closed_count = self.monitor.closed_count
        self.close(0)
        self._open()
        self.monitor.closed_count = closed_count

    def close(self, linger_ms: int) -> None:
        if not self.socket.closed:
            self.monitor.close()
            self.socket.close(linger_ms)
