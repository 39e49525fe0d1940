"""Finds out whether a client is still reading from a socket whose buffers are full.

The event loop resumes writing only after a large part of the buffers has drained, and they can hold megabytes. On a
slow link that takes minutes, so this module asks the kernel how much the client has yet to acknowledge.
"""

from __future__ import annotations

import asyncio
import fcntl
import struct
import sys
import termios
from collections.abc import Callable
from contextlib import suppress
from socket import SO_LINGER, SOL_SOCKET
from typing import Final

from zetcd.gateway.transport.stream_requests import StreamSocket

_CHECK_SECONDS: Final = 1.0
#: Linux's request for the part of a TCP socket's queue that has not been sent yet.
_SIOCOUTQNSD: Final = 0x894B


class FullSocket:
    """Checks a socket at intervals while it is paused or closing. Nothing is written to it in either state."""

    def __init__(
        self,
        socket: asyncio.Transport,
        loop: asyncio.AbstractEventLoop,
        on_reading: Callable[[float], None],
    ) -> None:
        """Prepare to call ``on_reading`` with the time of each check that finds that the client has read."""
        self._socket = socket
        self._loop = loop
        self._on_reading = on_reading
        self._timer: asyncio.Handle | None = None
        self._position = 0
        self._read_at = 0.0
        #: How long the client may pause before the socket is aborted, or None if the socket is not closing.
        self._close_seconds: float | None = None

    def start(self) -> None:
        """Start the checks, unless they are running."""
        if self._timer is None:
            self._position = _position_of(self._socket)
            self._read_at = self._loop.time()
            self._timer = self._loop.call_later(_CHECK_SECONDS, self._check)

    def resume(self) -> None:
        """Stop the checks of a socket that can be written to again, unless it is closing."""
        if self._close_seconds is None:
            self.stop()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def close(self, pause_seconds_max: float) -> None:
        """Close the socket after its output, or abort it once the client has read nothing for the given time."""
        self._close_seconds = pause_seconds_max
        self.start()
        # The event loop gives a closed TLS socket a fixed time for its output, so `_check` closes it when it is empty.
        is_stream = isinstance(self._socket, StreamSocket)
        if is_stream or not self._position or self._socket.get_extra_info("ssl_object") is None:
            self._socket.close()

    def _check(self) -> None:
        position, now = _position_of(self._socket), self._loop.time()
        if position != self._position:
            self._position = position
            self._read_at = now
            self._on_reading(now)
        if self._close_seconds is not None:
            if now - self._read_at >= self._close_seconds:
                self._socket.abort()
                return
            if not position and not self._socket.is_closing():
                self._socket.close()
        self._timer = self._loop.call_later(_CHECK_SECONDS, self._check)


def _position_of(socket: asyncio.Transport) -> int:
    """Return a number that changes as the client reads. For a real socket, it is the size of the undelivered output."""
    if isinstance(socket, StreamSocket):
        return socket.consumed_bytes()
    return _queued_bytes(socket, termios.TIOCOUTQ)


def unsent_bytes(socket: asyncio.Transport) -> int:
    """Return the size of a socket's unsent output. The kernel's part counts toward a memory limit too."""
    size = _queued_bytes(socket, _SIOCOUTQNSD)
    return size + socket.queued_bytes() if isinstance(socket, StreamSocket) else size


def discard(socket: asyncio.Transport) -> None:
    """Abort a socket. A reset also frees the kernel's buffer, which would outlive an ordinary close by minutes."""
    if not isinstance(socket, StreamSocket):
        with suppress(AttributeError, OSError):
            socket.get_extra_info("socket").setsockopt(
                SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0)
            )
    socket.abort()


def _queued_bytes(socket: asyncio.Transport, request: int) -> int:
    try:
        queued = fcntl.ioctl(socket.get_extra_info("socket").fileno(), request, bytes(4))
    except AttributeError, OSError, ValueError:
        # The socket has just been closed, or the kernel does not report its queue.
        queued = b""
    return socket.get_write_buffer_size() + int.from_bytes(queued, sys.byteorder)
