"""Joins two connections, so that data received on either one is sent on the other.

Back-pressure propagates between the two connections. While one of them cannot accept writes, reading from the other is
paused, so each direction uses at most two bounded buffers. Closing either connection closes the other.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, cast

#: When one connection's write buffer reaches this size, reading from the other connection is paused.
_WRITE_BUFFER_BYTES: Final = 256 * 1024
#: How long to keep flushing buffered data after the other end has closed.
_LINGER_SECONDS: Final = 5.0


class PipedEnd(asyncio.Protocol):
    """One of two connections that forward data to each other.

    Until the two are joined, data is read only on demand.
    """

    def __init__(self) -> None:
        self.transport: asyncio.Transport
        self.other: PipedEnd | None = None
        self.bytes_in = 0
        #: Whether this side initiated the close.
        self.is_finishing = False
        #: Called when this connection closes, if it has been joined to another connection. The callback receives the
        #: error, or None after a clean close.
        self.on_lost: Callable[[PipedEnd, Exception | None], None] | None = None
        self._is_lost = False
        #: Data received before the two connections were joined.
        self._early: list[bytes] = []
        self._arrival: asyncio.Future[None] | None = None

    # --- before joining ---------------------------------------------------------------------------

    async def read(self) -> bytes:
        """Wait for data to arrive and return it.

        Raises:
            ConnectionError: the connection was closed.
        """
        if not self._early and not self._is_lost:
            self._arrival = asyncio.get_running_loop().create_future()
            if not self.transport.is_closing():
                self.transport.resume_reading()
            await self._arrival
            self._arrival = None
        if not self._early:
            raise ConnectionResetError("the connection was closed")
        data = b"".join(self._early)
        self._early = []
        return data

    async def read_line(self, bytes_max: int) -> bytes:
        """Return the next line. Any data after it is kept for forwarding to the other end.

        Raises:
            ConnectionError: the connection was closed.
            ValueError: the line is longer than ``bytes_max``.
        """
        data = b""
        while b"\n" not in data and len(data) <= bytes_max:
            data += await self.read()
        line, _, rest = data.partition(b"\n")
        if len(line) > bytes_max:
            raise ValueError(f"the first line is longer than {bytes_max} bytes")
        if rest:
            self._early.insert(0, rest)
        return line

    def join(self, other: PipedEnd) -> None:
        """Join this end to ``other`` and start forwarding data between them."""
        for end, far in ((self, other), (other, self)):
            end.other = far
        for end in (self, other):
            end._begin()
        for end in (self, other):
            if end._is_lost:
                # The connection closed before it was joined, so report the loss now.
                end.connection_lost(None)

    def _begin(self) -> None:
        early, self._early = self._early, []
        for data in early:
            self.data_received(data)
        if not self._is_lost and not self.transport.is_closing():
            self.transport.resume_reading()

    # --- asyncio.Protocol -------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Store the transport, but do not start reading from it yet."""
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(high=_WRITE_BUFFER_BYTES)
        self.transport.pause_reading()

    def data_received(self, data: bytes) -> None:
        """Forward data to the other connection, or buffer it if the two have not been joined yet."""
        if self.other is None:
            self._early.append(data)
            if not self.transport.is_closing():
                self.transport.pause_reading()
            self._wake()
            return
        self.bytes_in += len(data)
        self.other.write(data)

    def write(self, data: bytes) -> None:
        """Send data, unless the connection has closed."""
        if not self._is_lost and not self.transport.is_closing():
            self.transport.write(data)

    def eof_received(self) -> bool:
        """Close the connection on EOF, because neither TLS nor ZeroMQ supports half-closed connections."""
        return False

    def pause_writing(self) -> None:
        """Pause reading from the other end."""
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        """Resume reading from the other end."""
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Close the other end too, once its buffered data has been sent."""
        self._is_lost = True
        self._wake()
        if self.other is not None:
            self.other.finish()
        if self.on_lost is not None:
            self.on_lost(self, exc)

    def _wake(self) -> None:
        if self._arrival is not None and not self._arrival.done():
            self._arrival.set_result(None)

    # --- closing ----------------------------------------------------------------------------------

    def finish(self) -> None:
        """Flush any buffered data and close the connection. Abort it if flushing takes too long."""
        if self._is_lost or self.transport.is_closing():
            return
        self.is_finishing = True
        self.transport.close()
        asyncio.get_running_loop().call_later(_LINGER_SECONDS, self._abort)

    def _abort(self) -> None:
        if not self._is_lost:
            self.transport.abort()
