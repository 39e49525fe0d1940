"""Relays bytes between the client and the server, using a thread that handles DNS, TCP and TLS.

DNS lookups can hang, and TLS handshakes are slow. The client cannot block on either, because it has deadlines to
enforce. A separate thread therefore manages the connection and relays data through a socket pair.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import select
import socket
import sys
import threading
import time
from typing import Final

from zetcd.common.deferred import DEFERRED

__lazy_modules__ = DEFERRED

import ssl

from zetcd.api.http2.frames import SETTINGS
from zetcd.client.forks import OwnerProcess
from zetcd.client.ports import advice
from zetcd.client.web import WebAddress
from zetcd.common.client_tls import why_unverified
lazy from zetcd.common.go_tls import check_servers

_READ_BYTES: Final = 256 * 1024
#: The maximum number of bytes to buffer while the client is not reading. Above this limit, backpressure is applied to
#: the server.
_WAITING_BYTES_MAX: Final = 4 * 1024 * 1024
#: The outgoing buffer has no limit of its own. It is already bounded by the server's flow-control windows, and sending
#: must never block the client.
_UNLIMITED: Final = 2**62
#: The offset of the type field in an HTTP/2 frame header, used to check that the server's first frame is SETTINGS.
_KIND_OFFSET: Final = 3
#: How long an exiting program waits for the threads of closed relays, and how often it checks them.
_EXIT_SECONDS: Final = 2.0
_EXIT_POLL_SECONDS: Final = 0.0005

#: The closed relays whose threads may still be running.
_closed: set[Relay] = set()
#: Set once this module's exit handler has run. The program's own exit handlers may close a client after that.
_exiting = threading.Event()


def why_lost(error: OSError | None) -> str:
    """Return the reason for the end of a connection. Without an error, the server has closed it."""
    return (error.strerror or str(error)).lower() if error else "the connection was lost"


class Relay:
    """A server connection managed by a relay thread. The client reads from the non-blocking `socket`."""

    def __init__(
        self,
        address: WebAddress,
        tls: ssl.SSLContext | None,
        seconds: float,
        server_name: str,
        path: str = "",
    ) -> None:
        """Start connecting in the background.

        Args:
            address: the server's address.
            tls: the TLS context, or None for an unencrypted connection.
            seconds: the timeout, applied separately to connecting and to the TLS handshake.
            server_name: the name to verify in the server's certificate. Defaults to the host name if empty.
            path: the Unix socket to connect to instead of the host and port, if any.
        """
        self.socket, self._other = socket.socketpair()
        self.socket.setblocking(False)  # noqa: FBT003
        self._owner = OwnerProcess()
        self._address = address
        self._path = path
        self._tls = tls
        self._seconds = seconds
        self._server_name = server_name or address.host
        #: The reason the connection failed or was closed. Only valid once `socket` has reached EOF.
        self.reason = why_lost(None)
        #: Whether the failure is permanent, meaning that a retry would fail in the same way.
        self.is_permanent_failure = False
        self._server: socket.socket | None = None
        self._is_aborted = False
        self._thread = threading.Thread(target=self._run, name="zetcd-carrier", daemon=True)
        self._thread.start()

    def send(self, data: bytearray) -> None:
        """Pass ``data`` to the relay thread, waiting for it only if the socket's buffer is full."""
        _write(self.socket, data)
        if data:
            self.socket.setblocking(True)  # noqa: FBT003
            try:
                self.socket.sendall(data)
            finally:
                self.socket.setblocking(False)  # noqa: FBT003

    def close(self) -> None:
        """Close the connection, causing the relay thread to exit."""
        _end(self.socket)
        _closed.difference_update([each for each in _closed.copy() if not each.is_running()])
        _closed.add(self)
        if _exiting.is_set():
            _await_closed_relays()

    def is_running(self) -> bool:
        """Return whether the native thread still exists.

        `Thread.is_alive` is not enough, because it returns False before the thread has released its OpenSSL state.
        """
        native_id = self._thread.native_id
        # Under gevent, the relay has no native thread of its own.
        if self._owner.is_parent or native_id == threading.get_native_id():
            return False
        return self._thread.is_alive() or os.access(f"/proc/self/task/{native_id}", os.F_OK)

    def abort(self) -> bool:
        """Interrupt or prevent the TLS handshake. Return whether the thread has connected, and may use OpenSSL."""
        self._is_aborted = True
        if (server := self._server) is not None:
            # Bypass `SSLSocket.shutdown`, after which the thread would send its remaining data unencrypted.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(server, socket.SHUT_RD)
        return server is not None

    def _run(self) -> None:
        with contextlib.ExitStack() as stack:
            stack.callback(_end, self._other)
            stack.callback(self._owner.halt_if_inherited)
            try:
                server = self._connect()
                try:
                    is_http2 = self._relay(server)
                finally:
                    _end(server)
                if not is_http2:
                    hint = (
                        "; it may require a client certificate (--cert and --key)"
                        if self._tls
                        else ""
                    )
                    self._explain(f"the server closed the connection without responding{hint}")
            except ssl.SSLCertVerificationError as error:
                self._fail(f"the server's certificate failed verification: {why_unverified(error)}")
            except ssl.SSLError as error:
                self._on_tls_error(error)
            except TimeoutError:
                self.reason = f"no response within {self._seconds:g} s"
            except OSError as error:
                self.reason = why_lost(error)

    def _fail(self, reason: str) -> None:
        self.reason = reason
        self.is_permanent_failure = True

    def _explain(self, reason: str) -> None:
        """Diagnose a failure by checking whether a different kind of service is listening on the address."""
        address = self._address
        told = (
            ""
            if self._is_aborted or self._path
            else advice(address.scheme, address.host, address.port)
        )
        if told:
            self._fail(told)
        else:
            self.reason = reason

    def _on_tls_error(self, error: ssl.SSLError) -> None:
        reason = (error.reason or str(error)).replace("_", " ").lower()
        if "alert" in reason:
            what = " (specify --cert and --key)" if "certificate" in reason else ""
            if "expired" in reason:
                what = " (renew the client certificate, then restart the client)"
            self._fail(f"the server rejected the TLS connection: {reason}{what}")
        else:
            self._explain(f"the TLS connection failed: {reason}")

    def _dial(self) -> socket.socket:
        if not self._path:
            return socket.create_connection((self._address.host, self._address.port), self._seconds)
        if sys.platform != "win32":
            with socket.socket(socket.AF_UNIX) as local:
                local.settimeout(self._seconds)
                local.connect(self._path)
                return local.dup()
        raise OSError("this system has no Unix sockets")

    def _connect(self) -> socket.socket:
        plain = self._dial()
        self._owner.halt_if_inherited()
        if not self._path:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._server = plain
        if self._is_aborted:
            plain.close()
            raise ConnectionAbortedError
        try:
            if self._tls is not None:
                is_gevent = ssl.SSLContext.__module__.startswith("gevent.")
                if is_gevent and issubclass(ssl.SSLContext, type(self._tls)):
                    # If gevent has patched since the context was made, only its subclass can wrap a socket.
                    self._tls.__class__ = ssl.SSLContext
                    check_servers(self._tls)
                self._server = secure = self._tls.wrap_socket(
                    plain, server_hostname=self._server_name, do_handshake_on_connect=False
                )
                secure.do_handshake()
        except BaseException:
            self._server.close()
            raise
        return self._server

    def _relay(self, server: socket.socket) -> bool:
        """Relay data in both directions until either side closes the connection.

        Return False if the server does not speak HTTP/2.
        """
        server.setblocking(False)  # noqa: FBT003
        self._other.setblocking(False)  # noqa: FBT003
        outgoing, incoming = bytearray(), bytearray()
        is_greeted = False
        while True:
            _wait(server, self._other, outgoing, incoming)
            self._owner.halt_if_inherited()
            if not _read(self._other, outgoing, _UNLIMITED):
                _write(server, outgoing)
                return True
            is_over = not _read(server, incoming, _WAITING_BYTES_MAX)
            if not is_greeted and len(incoming) > _KIND_OFFSET:
                if incoming[_KIND_OFFSET] != SETTINGS:
                    return False
                is_greeted = True
            if is_over:
                self._other.setblocking(True)  # noqa: FBT003
                self._other.sendall(incoming)
                return is_greeted
            _write(server, outgoing)
            _write(self._other, incoming)


@atexit.register
def _await_closed_relays() -> None:
    """Wait for the threads of closed relays. OpenSSL frees its state at exit, which crashes a thread that uses it."""
    _exiting.set()
    deadline = time.monotonic() + _EXIT_SECONDS
    while time.monotonic() < deadline:
        connected = [each for each in _closed.copy() if each.is_running() and each.abort()]
        if not connected:
            return
        time.sleep(_EXIT_POLL_SECONDS)


def _end(connection: socket.socket) -> None:
    """Shut down and close a socket, so that the peer sees EOF even if a forked child still has it open."""
    with connection, contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _wait(
    server: socket.socket, client: socket.socket, outgoing: bytearray, incoming: bytearray
) -> None:
    """Wait until a socket is readable or writable."""
    has_room = len(incoming) < _WAITING_BYTES_MAX
    if has_room and hasattr(server, "pending") and server.pending():
        return
    if sys.platform != "win32" and hasattr(select, "poll"):
        # Prefer poll, because select fails with descriptors above 1023.
        poller = select.poll()
        poller.register(client, select.POLLIN | select.POLLOUT * bool(incoming))
        if has_room or outgoing:
            poller.register(server, select.POLLIN * has_room | select.POLLOUT * bool(outgoing))
        poller.poll()
    else:
        writers = [client] * bool(incoming) + [server] * bool(outgoing)
        select.select([client] + [server] * has_room, writers, [])


def _read(source: socket.socket, target: bytearray, bytes_max: int) -> bool:
    """Read available data into ``target``, stopping if it fills up. Return False at EOF."""
    while len(target) < bytes_max:
        try:
            data = source.recv(_READ_BYTES)
        except BlockingIOError:  # Separate, so that a plain connection does not import ssl.
            return True
        except ssl.SSLWantReadError, ssl.SSLWantWriteError:
            return True
        if not data:
            return False
        target += data
    return True


def _write(target: socket.socket, data: bytearray) -> None:
    """Write as much data as possible without blocking."""
    while data:
        try:
            count = target.send(data)
        except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
            return
        del data[:count]
