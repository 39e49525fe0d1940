"""Maps routing ids on the native port to their connections, and detects when those connections close.

ZeroMQ allows a peer to claim any unused routing id, and does not deliver a message when a connection closes. However,
the socket monitor reports the closed file descriptor before the routing id can be reused. This allows the session to be
closed before another connection can receive its responses or events.
"""

from __future__ import annotations

import fcntl
import struct
import sys
import termios
import uuid
from collections.abc import Callable
from contextlib import suppress
from socket import AF_INET, SHUT_RDWR, SO_LINGER, SOCK_STREAM, SOL_SOCKET, fromfd
from typing import Final

import zmq

from zetcd.runtime.sockets.calls import receive

_EVENT: Final = struct.Struct("=HI")
_DISCONNECTED: Final = int(zmq.EVENT_DISCONNECTED)
#: The maximum number of monitor events to read at a time. Events are read faster than the I/O thread can produce them.
_EVENTS_MAX: Final = 1_024


class Connections:
    """Tracks the connections on a ROUTER socket that have sent a HELLO."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        socket: zmq.Socket[bytes],
        on_handshake_failure: Callable[[int], None] | None,
    ) -> None:
        """Monitor ``socket``. ``on_handshake_failure`` is called with ZeroMQ's reason code."""
        self._socket = socket
        self._on_handshake_failure = on_handshake_failure
        endpoint = f"inproc://native-connections-{uuid.uuid4()}"
        socket.monitor(endpoint, zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL)
        #: The socket to poll for events.
        self.inbox = context.socket(zmq.PAIR)
        # Disable the high-water mark, because reaching it would block ZeroMQ's I/O thread until this process reads the
        # events.
        self.inbox.setsockopt(zmq.RCVHWM, 0)
        self.inbox.connect(endpoint)
        self._by_descriptor: dict[int, set[bytes]] = {}
        #: The descriptor of each routing id's latest HELLO. An earlier one may belong to another client by now.
        self._latest: dict[bytes, int] = {}
        #: Maps each routing id to the tag that ZeroMQ attaches to messages from its encrypted connection.
        self.marks: dict[bytes, str] = {}
        #: Maps the routing id of each closed connection to whether all of its messages have been read.
        self.closing: dict[bytes, bool] = {}

    def read_events(self, *, is_drained: bool) -> None:
        """Read the monitor's events.

        Call this method after each socket read, and before passing any of the new messages to `record_hello`.

        Args:
            is_drained: Whether the most recent read emptied the socket.
        """
        if is_drained and self.closing:
            self.closing = dict.fromkeys(self.closing, True)
        while events := receive(self.inbox, _EVENTS_MAX):
            for event in events:
                kind, value = _EVENT.unpack(event[0])
                if kind == _DISCONNECTED:
                    for routing_id in self._by_descriptor.pop(value, ()):
                        self.closing.setdefault(routing_id, False)
                        self._latest.pop(routing_id, None)
                elif self._on_handshake_failure is not None:
                    self._on_handshake_failure(value)

    def record_hello(self, routing_id: bytes, descriptor: int) -> None:
        """Record the connection on which a HELLO arrived."""
        self._by_descriptor.setdefault(descriptor, set()).add(routing_id)
        self._latest[routing_id] = descriptor

    def socket_bytes(self, routing_id: bytes) -> int:
        """Return how much of the kernel's output a client has yet to acknowledge, or 0 if its connection is gone."""
        with suppress(KeyError, OSError):
            queued = fcntl.ioctl(self._latest[routing_id], termios.TIOCOUTQ, bytes(4))
            return int.from_bytes(queued, sys.byteorder)
        return 0

    def disconnect(self, routing_id: bytes) -> None:
        """Reset a client's connection. Nothing else makes ZeroMQ and the kernel discard its queued output."""
        if (descriptor := self._latest.get(routing_id)) is not None:
            with suppress(OSError), fromfd(descriptor, AF_INET, SOCK_STREAM) as duplicate:
                # ZeroMQ reports a disconnection before the descriptor can be reused.
                self.read_events(is_drained=False)
                if routing_id in self._latest:
                    duplicate.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
                    duplicate.shutdown(SHUT_RDWR)

    def take_closed(self) -> list[bytes]:
        """Remove and return the routing ids of closed connections that have no unread messages."""
        closed = [routing_id for routing_id, is_read in self.closing.items() if is_read]
        for routing_id in closed:
            del self.closing[routing_id]
            self.marks.pop(routing_id, None)
        return closed

    def close(self) -> None:
        """Stop monitoring. This must be called before the monitored socket is closed."""
        # Disable the monitor first. Otherwise, ZeroMQ's I/O thread would block waiting for its events to be read.
        self._socket.disable_monitor()
        self.inbox.close(0)
