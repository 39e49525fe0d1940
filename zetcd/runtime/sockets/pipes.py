"""Provides an actor's ``ipc://`` pipes: a PULL socket for its inbox and a PUSH socket for each neighbor.

The C extension implements ZMTP directly in the actor's thread (see ``pipes.h``). Without the extension, messages go
through libzmq's I/O threads. The two implementations use the same wire format, so they are interoperable.
"""

from __future__ import annotations

import errno
import secrets
from typing import Final, Protocol, cast

import zmq

from zetcd.common.threads import NoThread
from zetcd.runtime.sockets.calls import extension, receive, send_routed

DIRECT: Final = extension("_pipes")

#: A serial number is a random pipe id, followed by this many bits that count the pipe's messages.
_COUNT_BITS: Final = 64
_SERIAL_BYTES: Final = 16
#: Each restart of a neighbor adds a pipe id. Beyond this many, all are forgotten.
_PIPE_IDS_MAX: Final = 4_096


class Pipes(Protocol):
    """Delivers frames between processes in order. All methods except `close` are non-blocking."""

    @property
    def inbox(self) -> zmq.Socket[bytes] | int:
        """The socket or descriptor to poll for input."""
        ...

    def connect(self, path: str, /) -> int:
        """Open a pipe to ``path`` and return its number. The receiver does not have to be listening yet."""
        ...

    def reconnect(self, pipe: int, /) -> None:
        """Reconnect a pipe, dropping its queued messages."""
        ...

    def send(self, pipe: int, head: bytes, body: bytes, /) -> bool:
        """Send ``head`` and ``body`` as one frame. Return False if the pipe is full."""
        ...

    def receive(self, limit: int, /) -> list[bytes]:
        """Receive up to ``limit`` messages, round-robin across senders, and return the first frame of each."""
        ...

    def close(self, linger_ms: int, /) -> None:
        """Close all pipes, waiting up to ``linger_ms`` for pending messages to be sent."""
        ...


def open_pipes(path: str, messages_max: int, context: zmq.Context[zmq.Socket[bytes]]) -> Pipes:
    """Create an actor's pipes and listen on ``path``.

    Each end of a pipe can queue up to ``messages_max`` messages.

    Raises:
        zmq.ZMQError: the path cannot be bound.
    """
    if DIRECT is None:
        return ZmqPipes(path, messages_max, context)
    try:
        return cast(Pipes, DIRECT.DirectPipes(path, messages_max))
    except OSError as error:
        if error.errno == errno.EAGAIN:
            raise NoThread(error.errno, "the pipes cannot start their thread") from error
        raise zmq.ZMQError(error.errno, f"{error.strerror}: {path}") from error


class ZmqPipes:
    """Implements `Pipes` with libzmq sockets.

    If libzmq has no memory for an incoming message, it drops the connection and silently resumes on a new one. Each
    message therefore has a serial number in a second frame, and a gap ends the receiver.
    """

    def __init__(
        self, path: str, messages_max: int, context: zmq.Context[zmq.Socket[bytes]]
    ) -> None:
        self._messages_max = messages_max
        self._context = context
        self._paths: list[str] = []
        self._sockets: list[zmq.Socket[bytes]] = []
        self._sent_serials: dict[int, int] = {}
        self._received_serials: dict[int, int] = {}
        self.inbox = self._socket(zmq.PULL)
        self.inbox.bind(f"ipc://{path}")

    def _socket(self, kind: int) -> zmq.Socket[bytes]:
        socket = self._context.socket(kind)
        socket.set_hwm(self._messages_max)
        socket.setsockopt(zmq.LINGER, 0)
        return socket

    def _connect_socket(self, path: str) -> zmq.Socket[bytes]:
        socket = self._socket(zmq.PUSH)
        socket.setsockopt(zmq.RECONNECT_IVL, 10)
        socket.setsockopt(zmq.RECONNECT_IVL_MAX, 100)
        socket.connect(f"ipc://{path}")
        return socket

    def connect(self, path: str, /) -> int:
        """Open a pipe and return its number."""
        self._sockets.append(self._connect_socket(path))
        self._paths.append(path)
        return len(self._paths) - 1

    def reconnect(self, pipe: int, /) -> None:
        """Replace a pipe's socket."""
        self._sockets[pipe].close(0)
        self._sent_serials.pop(pipe, None)
        self._sockets[pipe] = self._connect_socket(self._paths[pipe])

    def send(self, pipe: int, head: bytes, body: bytes, /) -> bool:
        """Send one frame. Return False if the pipe is full."""
        serial = 1 + (self._sent_serials.get(pipe) or secrets.randbits(64) << _COUNT_BITS)
        is_sent = send_routed(self._sockets[pipe], head + body, serial.to_bytes(_SERIAL_BYTES))
        if is_sent:
            self._sent_serials[pipe] = serial
        return is_sent

    def receive(self, limit: int, /) -> list[bytes]:
        """Receive up to ``limit`` messages and return the first frame of each."""
        messages = receive(self.inbox, limit)
        for parts in messages:
            if len(parts) == 2 and len(parts[1]) == _SERIAL_BYTES:
                self._check_serial(int.from_bytes(parts[1]))
        return [parts[0] for parts in messages]

    def _check_serial(self, serial: int) -> None:
        pipe_id = serial >> _COUNT_BITS
        if self._received_serials.get(pipe_id, serial - 1) != serial - 1:
            raise zmq.ZMQError(errno.ENOMEM, "libzmq dropped a message from another actor")
        if len(self._received_serials) >= _PIPE_IDS_MAX:
            self._received_serials.clear()
        self._received_serials[pipe_id] = serial

    def close(self, linger_ms: int, /) -> None:
        """Close the sockets. The ZeroMQ context will wait for any unsent messages when it is terminated."""
        self.inbox.close(0)
        for socket in self._sockets:
            socket.close(linger_ms)
