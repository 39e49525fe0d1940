"""Provides an actor's ``ipc://`` pipes: a PULL socket for its inbox and a PUSH socket for each neighbor.

The C extension implements ZMTP directly in the actor's thread (see ``pipes.h``). Without the extension, messages go
through libzmq's I/O threads. The two implementations use the same wire format, so they are interoperable.
"""

from __future__ import annotations

from typing import Final, Protocol, cast

import zmq

from zetcd.runtime.sockets.calls import extension, receive, send

DIRECT: Final = extension("_pipes")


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
        raise zmq.ZMQError(error.errno, f"{error.strerror}: {path}") from error


class ZmqPipes:
    """Implements `Pipes` with libzmq sockets."""

    def __init__(
        self, path: str, messages_max: int, context: zmq.Context[zmq.Socket[bytes]]
    ) -> None:
        self._messages_max = messages_max
        self._context = context
        self._paths: list[str] = []
        self._sockets: list[zmq.Socket[bytes]] = []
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
        self._sockets[pipe] = self._connect_socket(self._paths[pipe])

    def send(self, pipe: int, head: bytes, body: bytes, /) -> bool:
        """Send one frame. Return False if the pipe is full."""
        return send(self._sockets[pipe], head, body)

    def receive(self, limit: int, /) -> list[bytes]:
        """Receive up to ``limit`` messages and return the first frame of each."""
        return [parts[0] for parts in receive(self.inbox, limit)]

    def close(self, linger_ms: int, /) -> None:
        """Close the sockets. The ZeroMQ context will wait for any unsent messages when it is terminated."""
        self.inbox.close(0)
        for socket in self._sockets:
            socket.close(linger_ms)
