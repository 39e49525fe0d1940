"""Tells whether the connection of a lane is open or has closed.

A failed send cannot tell this, because it also fails if the queue is full or the connection was never established.
"""

from __future__ import annotations

import sys
import uuid
from typing import Final, NamedTuple

import zmq

from zetcd.runtime.sockets.calls import receive

#: A TCP connection proves nothing, because the TLS tunnel accepts it even if the peer is down.
_OPENED: Final = int(zmq.EVENT_HANDSHAKE_SUCCEEDED)
#: A lane has at most two events for each attempt to connect, and the monitor is read at least once a second.
_EVENTS_MAX: Final = 64


class LinkState(NamedTuple):
    """The state of the connection that carries urgent frames to a peer. Whenever it changes, frames may be lost."""

    url: str = ""
    #: How often a connection to ``url`` has closed.
    closed_count: int = 0
    #: Whether a connection has closed, and no other one is open.
    is_closed: bool = False


class LaneMonitor:
    """Follows the connections of one socket."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], lane: zmq.Socket[bytes]) -> None:
        """Monitor ``lane``, which must not have begun to connect."""
        self.is_open = False
        self.closed_count = 0
        self._lane = lane
        self._events = context.socket(zmq.PAIR)
        # Reaching a high-water mark would block ZeroMQ's I/O thread.
        self._events.setsockopt(zmq.RCVHWM, 0)
        endpoint = f"inproc://lane-{uuid.uuid4()}"
        lane.monitor(endpoint, _OPENED | zmq.EVENT_DISCONNECTED)
        self._events.connect(endpoint)

    def read_events(self) -> None:
        for event in receive(self._events, _EVENTS_MAX):
            self.closed_count += self.is_open
            self.is_open = int.from_bytes(event[0][:2], sys.byteorder) == _OPENED

    def close(self) -> None:
        """Stop monitoring. This must be called before the lane is closed."""
        self._lane.disable_monitor()
        self._events.close(0)
