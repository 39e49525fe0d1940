"""Proxies client connections to another address, without interpreting their data.

The proxy uses plain sockets, so that all connections are closed by the time `PassThrough.stop` returns. While the proxy
is stopped, new connections wait in the listener's accept queue.

Invariant: in each direction, a connection buffers the data from at most one read, and does not read again until that
data has been sent.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from collections.abc import Sequence
from typing import Final

from zetcd.common.name_lookup import socket_address
from zetcd.config.urls import HostPort
from zetcd.runtime.keep_alive import keep_alive
from zetcd.telemetry.rate_limited_log import RateLimitedLog

_READ_BYTES_MAX: Final = 64 * 1024
#: The maximum number of connections to accept before yielding to other work.
_ACCEPTS_PER_BATCH: Final = 64
#: How long to stop accepting connections after the process runs out of file descriptors.
_PAUSE_SECONDS: Final = 0.1


class PassThrough:
    """Proxies client connections from a standby's gateway to the source cluster."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        listeners: Sequence[socket.socket],
        target: HostPort,
        connections_max: int,
    ) -> None:
        """Set up the proxy without accepting connections yet. The host in ``target`` must be an IP address."""
        self.loop = loop
        self.connections: set[_Connection] = set()
        self.is_passing = False
        self._listeners = listeners
        self._connections_max = connections_max
        self._family, self._target = socket_address(target.host, target.port)
        self._warnings = RateLimitedLog()

    def start(self) -> None:
        """Start accepting connections, including those that are already queued."""
        if not self.is_passing:
            self.is_passing = True
            for listener in self._listeners:
                self._listen(listener)

    def stop(self) -> None:
        """Close all connections, and stop accepting new ones."""
        if self.is_passing:
            self.is_passing = False
            for listener in self._listeners:
                self.loop.remove_reader(listener.fileno())
            for connection in list(self.connections):
                connection.close()

    def failed(self, reason: str) -> None:
        """Log why a connection could not be proxied."""
        self._warnings.warn(
            "cannot forward a client connection to standby.pass-to", reason, self.loop.time()
        )

    def _listen(self, listener: socket.socket) -> None:
        if self.is_passing:
            self.loop.add_reader(listener.fileno(), self._accept, listener)

    def _accept(self, listener: socket.socket) -> None:
        for _ in range(_ACCEPTS_PER_BATCH):
            try:
                self._proxy(listener.accept()[0])
            except BlockingIOError, ConnectionError:
                return
            except OSError as error:
                self.failed(str(error))
                self.loop.remove_reader(listener.fileno())
                self.loop.call_later(_PAUSE_SECONDS, self._listen, listener)
                return

    def _proxy(self, client: socket.socket) -> None:
        if len(self.connections) >= self._connections_max:
            client.close()
            self.failed("the gateway.connections-max limit has been reached")
            return
        try:
            source = socket.socket(self._family)
        except OSError:
            client.close()
            raise
        _Connection(self, client, source).connect(self._target)


class _Connection:
    """A client's socket, paired with a socket to the source cluster."""

    def __init__(self, owner: PassThrough, client: socket.socket, source: socket.socket) -> None:
        self._owner = owner
        self._loop = owner.loop
        self._client = client
        self._source = source
        #: How many of the connection's two directions are still open.
        self._open = 2
        owner.connections.add(self)
        for each in (client, source):
            each.setblocking(False)  # noqa: FBT003
            if each.family != socket.AF_UNIX:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                keep_alive(each)

    def connect(self, target: tuple[object, ...]) -> None:
        """Connect to the source cluster, and start copying data."""
        number = self._source.connect_ex(target)
        if number in (0, errno.EINPROGRESS):
            self._loop.add_writer(self._source.fileno(), self._on_connected)
        else:
            self._fail(number)

    def _on_connected(self) -> None:
        self._loop.remove_writer(self._source.fileno())
        if number := self._source.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self._fail(number)
        else:
            self._read(self._client, self._source)
            self._read(self._source, self._client)

    def _fail(self, number: int) -> None:
        self._owner.failed(os.strerror(number))
        self.close()

    def _read(self, sender: socket.socket, receiver: socket.socket) -> None:
        self._loop.add_reader(sender.fileno(), self._copy, sender, receiver)

    def _copy(self, sender: socket.socket, receiver: socket.socket) -> None:
        try:
            data = sender.recv(_READ_BYTES_MAX)
            if not data:
                self._end(sender, receiver)
            elif rest := _send_some(receiver, data):
                self._loop.remove_reader(sender.fileno())
                self._loop.add_writer(receiver.fileno(), self._send_rest, sender, receiver, rest)
        except BlockingIOError:
            return
        except OSError:
            self.close()

    def _send_rest(self, sender: socket.socket, receiver: socket.socket, data: bytes) -> None:
        try:
            rest = _send_some(receiver, data)
        except OSError:
            self.close()
            return
        if rest:
            self._loop.add_writer(receiver.fileno(), self._send_rest, sender, receiver, rest)
        else:
            self._loop.remove_writer(receiver.fileno())
            self._read(sender, receiver)

    def _end(self, sender: socket.socket, receiver: socket.socket) -> None:
        """Shut down one direction of the connection. The other remains open because a response may still arrive."""
        self._loop.remove_reader(sender.fileno())
        self._open -= 1
        if self._open:
            receiver.shutdown(socket.SHUT_WR)
        else:
            self.close()

    def close(self) -> None:
        if self in self._owner.connections:
            self._owner.connections.remove(self)
            for each in (self._client, self._source):
                self._loop.remove_reader(each.fileno())
                self._loop.remove_writer(each.fileno())
                each.close()


def _send_some(receiver: socket.socket, data: bytes) -> bytes:
    """Send as much data as the socket will accept, and return the unsent remainder."""
    try:
        return data[receiver.send(data) :]
    except BlockingIOError:
        return data
