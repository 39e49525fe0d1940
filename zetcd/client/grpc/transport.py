"""The client transport for the etcd API. It has the same interface as `zetcd.client.transport`."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Final

from zetcd.common.deferred import DEFERRED

__lazy_modules__ = DEFERRED

import ssl

from zetcd import __version__
from zetcd.api.http2.codes import ConnectionFault
from zetcd.client.connection import not_connected
from zetcd.client.curve import with_absolute_paths
from zetcd.client.grpc.carrier import Relay
from zetcd.client.grpc.connection import Connection
from zetcd.client.grpc.translation import GrpcAdapter
from zetcd.client.key_files import KeyFiles
from zetcd.client.membership import Membership
from zetcd.client.options import ClientOptions, uses_tls
from zetcd.client.web import TlsOptions, parse_web_address, socket_path_of
from zetcd.common.client_tls import client_context, trust_system_authorities
from zetcd.errors import InvalidArgument
from zetcd.messages.client import FrameType, pack_frame
lazy from zetcd.common.go_tls import accept_like_go, check_servers, trust_authorities

_READ_BYTES: Final = 1024 * 1024
_TLS_FILES: Final[KeyFiles[ssl.SSLContext]] = KeyFiles()


class GrpcTransport:
    """Manages a connection to one etcd API endpoint at a time."""

    is_edge_triggered = False
    has_other_keys = False

    def __init__(self, options: ClientOptions, tls: ssl.SSLContext | None = None) -> None:
        """Create an unconnected transport. Pass ``tls`` to reuse a TLS context already loaded from ``options``.

        Raises:
            InvalidArgument: a certificate or key file is unreadable or invalid.
        """
        self.options = options
        has_tls = any(map(uses_tls, options.endpoints))
        self._tls = (tls or self._load_tls(options.tls)) if has_tls else None
        self.number = 0
        self._endpoint = ""
        self._relay: Relay | None = None
        self._connection: Connection | None = None
        self._adapter: GrpcAdapter | None = None
        self._fault = ""
        #: A socket pair used to wake the client. The first socket is readable whenever locally generated frames are
        #: pending.
        self._wakeup: tuple[socket.socket, ...] = ()
        self._is_woken = False
        #: The token that each endpoint neither accepted nor rejected during its latest handshake. A restored etcd
        #: treats earlier tokens this way, because it waits for the log index at which they were issued.
        self._unanswered_tokens: dict[str, str] = {}

    def _load_tls(self, files: TlsOptions) -> ssl.SSLContext:
        """Return the TLS context, and keep it for a later change of user."""
        self._loaded = _TLS_FILES.load(with_absolute_paths(files), lambda: tls_context(files))
        return self._loaded.keys

    def for_child(self, options: ClientOptions, frames_owed: Callable[[], int]) -> GrpcTransport:
        """Return a new transport for a forked child.

        The key file is not reloaded, because the child process may no longer have permission to read it.
        """
        return GrpcTransport(options, self._tls)

    def open(self, number: int, endpoint: str) -> None:
        """Start connecting to ``endpoint``, replacing any previous connection."""
        self.disconnect()
        options = self.options
        name = options.tls.server_name
        url = endpoint
        if path := socket_path_of(endpoint):
            # As in etcd's client, the certificate must name the socket's file, up to any colon.
            name = name or path.rpartition("/")[2].partition(":")[0]
            url = "https://localhost" if endpoint.startswith("unixs:") else "http://localhost"
        address = parse_web_address(url)
        tls = self._tls if address.scheme == "https" else None
        self._relay = Relay(address, tls, options.connect_timeout, name, path)
        self._wakeup = socket.socketpair()
        self._is_woken = False
        # Members recognize zetcd's clients by the start of the user agent.
        family = "" if options.client.startswith("zetcd") else "zetcd-python "
        self._connection = Connection(
            authority=address.authority,
            scheme=address.scheme,
            agent=f"{family}{options.client}/{__version__}",
        )
        self._adapter = GrpcAdapter(
            self._connection,
            user=options.user,
            password=options.password,
            stale_token=self._unanswered_tokens.get(endpoint, ""),
            needs_cluster_id=options.lists_members,
        )
        self.number = number
        self._endpoint = endpoint
        self._fault = ""

    @property
    def sockets(self) -> tuple[socket.socket, ...]:
        """The sockets to poll for input."""
        return () if self._relay is None else (self._relay.socket, self._wakeup[0])

    def send(self, frames: list[bytes]) -> None:
        """Send the frames in order."""
        if self._adapter is not None:
            self._adapter.send(frames)
            self._flush()
            if self._adapter.has_frames and not self._is_woken:
                self._wakeup[1].send(b"\0")
                self._is_woken = True

    def _flush(self) -> None:
        """Pass the connection's outgoing bytes to the `Relay`, which buffers them without limit."""
        assert self._relay is not None
        assert self._connection is not None
        output, self._connection.output = self._connection.output, bytearray()
        try:
            self._relay.send(output)
        except OSError:
            return  # The connection is closed; `disconnect_reason` will report it.

    def receive(self) -> list[bytes]:
        """Return any frames that have been received."""
        if self._relay is None or self._adapter is None:
            return []
        if self._is_woken:
            self._wakeup[0].recv(1)
            self._is_woken = False
        try:
            data = self._relay.socket.recv(_READ_BYTES)
        except BlockingIOError:
            data = b""
        except OSError:
            return []
        try:
            frames = self._adapter.receive(data)
        except ConnectionFault as error:
            self._fault = f"the server violated the HTTP/2 protocol: {error.reason}"
            return []
        self._flush()
        if data:
            self._unanswered_tokens[self._endpoint] = self._adapter.unanswered_token
        if data and self._adapter.is_logging_in:
            # Synthesize a PONG, so that the session does not assume that the server is down while a login is waiting
            # for a quorum.
            frames.append(pack_frame(FrameType.PONG, 0))
        if self._relay.is_permanent_failure and self._is_done():
            frames.append(not_connected(f"{self._endpoint}: {self._relay.reason}"))
        return frames

    def disconnect_reason(self) -> str:
        """Return the reason for the disconnect, or "" if the connection has not been lost."""
        if self._fault:
            return self._fault
        if self._relay is None or self._relay.is_permanent_failure or not self._is_done():
            return ""
        return self._relay.reason

    def _is_done(self) -> bool:
        """Return whether the connection has been closed and all of its data has been read."""
        assert self._relay is not None
        try:
            return not self._relay.socket.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return False
        except OSError:
            return True

    def search(self, members: Membership, now: float) -> str | None:
        """Find nothing. On the etcd API, a member without a leader refuses calls, and the session moves on."""
        return ""

    def disconnect(self) -> None:
        """Close the current connection, if any."""
        if self._relay is not None:
            self._relay.close()
            for end in self._wakeup:
                end.close()
            self._relay = self._connection = self._adapter = None
            self.number = 0

    def close(self) -> None:
        self.disconnect()


def tls_context(options: TlsOptions) -> ssl.SSLContext:
    """Create the TLS context for ``https://`` connections, using Go's verification rules to match etcdctl.

    Raises:
        InvalidArgument: a certificate or key file is unreadable or invalid.
    """
    context = client_context()
    accept_like_go(context)
    check_servers(context)
    if options.skips_verification:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif options.ca_file:
        _load("cacert", options.ca_file, lambda: trust_authorities(context, options.ca_file))
    else:
        trust_system_authorities(context)
    if options.cert_file or options.key_file:
        if not (options.cert_file and options.key_file):
            missing = "key" if options.cert_file else "cert"
            raise InvalidArgument(
                f"{missing} is missing: a client certificate requires both cert and key"
            )
        _load(
            "cert",
            options.cert_file,
            lambda: context.load_cert_chain(options.cert_file, options.key_file),
        )
    return context


def _load(field: str, path: str, load: Callable[[], None]) -> None:
    """Load a certificate or key file.

    Raises:
        InvalidArgument: the file is missing or invalid.
    """
    try:
        load()
    except (OSError, ssl.SSLError) as error:
        reason = getattr(error, "reason", None) or error.strerror or str(error)
        raise InvalidArgument(f"{field} {path}: {reason}") from None
