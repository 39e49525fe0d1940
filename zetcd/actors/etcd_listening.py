"""Manages an etcd gateway's listeners, their TLS certificates, and the checks on client certificates.

Certificates are reloaded when their files change. Each listener is then reopened on the same bound socket, so pending
connections are not lost and established connections are unaffected.
"""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from zetcd.common.name_lookup import format_address
from zetcd.config import Config
from zetcd.gateway.transport.grpc_server import BACKLOG, GrpcServer
from zetcd.gateway.transport.http import ListenerKind
from zetcd.gateway.transport.http_server import HttpServer
from zetcd.messages.state import CertificateFile
from zetcd.runtime.client_listeners import Listener, bind_listeners
from zetcd.runtime.listener_check import descriptor_problem, listener_problem
from zetcd.runtime.tls.certificate_files import certificate_files, expiry_of
from zetcd.runtime.tls.contexts import (
    HTTP_PROTOCOLS,
    CertificatePolicy,
    ServerSide,
    WatchedFiles,
    common_name,
    files_of,
    server_side,
)
from zetcd.runtime.tls.renewal import renewals
from zetcd.telemetry.rate_limited_log import RateLimitedLog

_REJECTED: Final = "rejected connection on client endpoint"


class Listeners(NamedTuple):
    """The bound sockets of an etcd gateway."""

    #: Listeners for gRPC. They also serve HTTP/1.1 if there are no `http` listeners.
    clients: Sequence[Listener]
    #: Listeners that serve only HTTP/1.1.
    http: Sequence[Listener] = ()
    #: Listeners that serve only the monitoring endpoints.
    metrics: Sequence[Listener] = ()
    #: Client listeners that a standby always serves itself, instead of proxying them to the source cluster.
    own: Sequence[Listener] = ()

    @property
    def all(self) -> tuple[Listener, ...]:
        return (*self.clients, *self.http, *self.metrics, *self.own)

    def close(self) -> None:
        for listener in self.all:
            listener.socket.close()


def bound_listeners(config: Config) -> Listeners:
    """Bind all of a gateway's listeners. Raises the same errors as `bind_listeners`."""
    is_shared = config.gateway.etcd_processes > 1
    listeners = Listeners(
        bind_listeners(config.listen_client_urls, is_shared=is_shared),
        bind_listeners(config.listen_client_http_urls, is_shared=is_shared),
        bind_listeners(config.listen_metrics_urls, is_shared=is_shared),
        bind_listeners(config.standby.listen_urls, is_shared=is_shared, key="standby.listen-urls"),
    )
    for listener in listeners.all:
        # Start listening right away, so that connections made before this member is ready are queued instead of
        # refused.
        listener.socket.listen(BACKLOG)
    return listeners


class _Certificates(NamedTuple):
    """The TLS configuration loaded from the certificate files."""

    grpc: ServerSide
    http: ServerSide
    files: tuple[CertificateFile, ...]
    expires_at: float


class EtcdListeners:
    """Opens the listeners, and reopens them when the certificates change."""

    def __init__(
        self, config: Config, listeners: Listeners, server: GrpcServer, http: HttpServer
    ) -> None:
        """Load the certificates, but do not start listening yet.

        Raises:
            OSError: a certificate is unreadable or invalid.
        """
        self._config = config
        self._security = config.client_transport_security
        self._listeners = listeners
        self._serves_clients = False
        #: Whether this gateway serves `Listeners.clients` itself.
        self._has_clients = not config.standby.pass_to
        self._server = server
        self._http = http
        self._warnings = RateLimitedLog()
        self._tls: ServerSide | None = None
        #: TLS settings for the HTTP-only listeners.
        self._http_tls: ServerSide | None = None
        #: The certificates in use and their expiration times.
        self.certificates: tuple[CertificateFile, ...] = ()
        self._expires_at = float("inf")
        self._files = WatchedFiles(files_of(self._security))
        if any(listener.is_secure for listener in listeners.all):
            self._use(_read_certificates(config))
            server.admits = http.admits = self._admits
            if self._security.client_cert_auth:
                server.user_of = http.user_of = _user_of

    def _use(self, certificates: _Certificates) -> None:
        self._tls, self._http_tls, self.certificates, self._expires_at = certificates

    def problem(self) -> str:
        """Return the reason that clients cannot connect, or an empty string if there is no known problem."""
        for listener in (*self._listeners.clients, *self._listeners.http):
            if problem := listener_problem(listener.socket):
                return problem
            if listener.is_secure and time.time() > self._expires_at:
                return "its certificate has expired"
            if listener.is_secure and self._refuses_everybody():
                return "its revocation list is damaged"
        return descriptor_problem()

    def _refuses_everybody(self) -> bool:
        assert self._tls is not None
        return self._tls.policy.is_certificate_needed and self._tls.policy.revocations.refuses_all

    async def open(self) -> None:
        """Open the monitoring listeners, and also the client listeners if the gateway is serving clients."""
        await self._open_http(self._listeners.metrics, ListenerKind.METRICS)
        if self._serves_clients:
            await self.serve_clients()

    async def serve_clients(self) -> None:
        """Start serving clients. As in etcd, client connections are queued until this point."""
        self._serves_clients = True
        await self._open_grpc(self._listeners.clients if self._has_clients else ())
        await self._open_grpc(self._listeners.own)
        await self._open_http(self._listeners.http, ListenerKind.CLIENT)

    async def serve_proxied_listeners(self) -> None:
        """Start serving directly on the listeners that were being proxied. Call this after `serve_clients`."""
        self._has_clients = True
        await self._open_grpc(self._listeners.clients)

    async def _open_grpc(self, listeners: Sequence[Listener]) -> None:
        # Pass duplicates of the bound sockets, because the servers close the sockets that they are given.
        for listener in listeners:
            await self._server.listen(listener.socket.dup(), _context(self._tls, listener))

    async def _open_http(self, listeners: Sequence[Listener], surface: ListenerKind) -> None:
        for listener in listeners:
            context = _context(self._http_tls, listener)
            await self._http.listen_on(listener.socket.dup(), surface, context)

    async def renew_forever(self) -> None:
        """Check the certificate files periodically, and reopen the listeners when the files change."""
        if self._tls is None:
            return
        async for certificates in renewals(self._files, self._reread):
            self._use(certificates)
            old = [*self._server.release_listeners(), *self._http.release_listeners()]
            await self.open()
            for listener in old:
                listener.close()
            await self._close_revoked(certificates.grpc.policy)

    def _reread(self) -> _Certificates:
        assert self._tls is not None
        return _read_certificates(self._config, self._tls.policy)

    async def _close_revoked(self, admission: CertificatePolicy) -> None:
        """Close any open connections whose certificates have been revoked, or whose CA has been removed."""
        if not (admission.revocations.serials or admission.authorities.removed):
            return
        for connection in (*self._server.sockets(), *self._http.sockets()):
            tls = None if connection.is_closing() else connection.get_extra_info("ssl_object")
            if tls is not None and admission.is_revoked(tls) and not self._admits(connection):
                connection.abort()
            await asyncio.sleep(0)

    def _admits(self, connection: asyncio.Transport) -> bool:
        tls = connection.get_extra_info("ssl_object")
        if tls is None or self._tls is None:
            return True
        reason = self._tls.policy.refusal_of(tls)
        if reason:
            peer = connection.get_extra_info("peername") or ("unix socket", 0)
            now = asyncio.get_running_loop().time()
            self._warnings.warn(_REJECTED, reason, now, peer[0], remote_addr=format_address(peer))
        return not reason


def _user_of(connection: asyncio.Transport) -> str:
    """Return the user name from the client's certificate, or an empty string if there is none."""
    tls = connection.get_extra_info("ssl_object")
    certificate = None if tls is None else tls.getpeercert()
    return common_name(certificate) if certificate else ""


def _read_certificates(config: Config, earlier: CertificatePolicy | None = None) -> _Certificates:
    """Load the TLS settings for the gRPC and HTTP listeners. Raises the same errors as `server_side`."""
    security = config.client_transport_security
    grpc = server_side(config, security, earlier=earlier)
    return _Certificates(
        grpc,
        server_side(config, security, HTTP_PROTOCOLS, earlier),
        certificate_files(security, "client", has_damaged_list=grpc.policy.revocations.is_damaged),
        expiry_of(security),
    )


def _context(tls: ServerSide | None, listener: Listener) -> ssl.SSLContext | None:
    return tls.context if tls is not None and listener.is_secure else None
