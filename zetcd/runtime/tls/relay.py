"""Relays ZeroMQ traffic between members over TLS, and authenticates each connection.

    raft, wal ──┐ SOCKS5                                                        ┌──► raft
                ├──────────► relay ════ TLS, one per connection ════► relay ────┤
    snapshot ───┘            checks the server            checks the client     └──► snapshot

Each connection carries a single channel, identified by its ALPN protocol. As a result, heartbeats never queue behind a
snapshot, and members need only one peer port. Certificates are verified according to etcd's rules (see `runtime.tls`).
When the certificate files change, they are reloaded and used for new connections.

Invariants
    - No data is forwarded until both sides have been verified.
    - Every handshake, DNS lookup and connection shutdown has a timeout.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, cast

from zetcd.common.defects import Defects
from zetcd.common.name_lookup import format_address, plain_address
from zetcd.config import Config
from zetcd.config.tree import PeerTunnel
from zetcd.config.urls import is_secure
from zetcd.messages.state import CertificateFile
from zetcd.runtime.client_listeners import bind_listeners
from zetcd.runtime.peers.names import NameCache, PeerNames
from zetcd.runtime.peers.pace import ReconnectBackoff
from zetcd.runtime.peers.piped_connection import PipedEnd
from zetcd.runtime.peers.routes import (
    SECURE_CHANNELS,
    Channel,
    Destination,
    destination_of,
    inbound_path,
)
from zetcd.runtime.peers.socks import NOT_ALLOWED, SUCCEEDED, SocksRequest, reply
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.runtime.tls.certificate_files import certificate_files
from zetcd.runtime.tls.contexts import (
    CertificatePolicy,
    PeerCertificate,
    ServerSide,
    WatchedFiles,
    certificate_policy,
    client_side,
    files_of,
    server_side,
)
from zetcd.runtime.tls.handshakes import SHUTDOWN_SECONDS, hint_of
from zetcd.runtime.tls.peer_connector import (
    NOT_A_MEMBER,
    ClosedByPeer,
    PeerConnector,
    Refused,
    channel_of,
    set_tcp_timeouts,
)
from zetcd.runtime.tls.peer_hosts import PROTOCOL, PeerHosts, own_hosts
from zetcd.runtime.tls.renewal import renewals
from zetcd.telemetry.rate_limited_log import RateLimitedLog

#: How long to wait for a local actor's SOCKS5 request. It normally arrives immediately.
_REQUEST_SECONDS: Final = 30.0
#: The maximum number of concurrent handshakes per listener. This prevents unauthenticated clients from exhausting
#: resources.
_PENDING_MAX: Final = 256
#: The maximum number of incoming peer connections. This allows for fifty members with about twenty connections each.
_INBOUND_MAX: Final = 1024
#: How long to pause after accept fails. A failure usually means that the process has run out of file descriptors.
_ACCEPT_PAUSE_SECONDS: Final = 0.1
_BACKLOG: Final = 128
#: How long to wait for open connections to flush their data when the relay shuts down.
_LINGER_SECONDS: Final = 0.2


@dataclass(frozen=True, slots=True)
class _Credentials:
    """The TLS settings that are loaded from the certificate files."""

    server: ServerSide | None
    clients: dict[Channel, ssl.SSLContext]
    policy: CertificatePolicy
    files: tuple[CertificateFile, ...]


def _read_credentials(config: Config, earlier: CertificatePolicy | None = None) -> _Credentials:
    """Load the certificate files. Raise the same errors as `server_side`."""
    security = config.peer_transport_security
    server = None
    if any(map(is_secure, config.listen_peer_urls)):
        protocols = [PROTOCOL, *(channel.protocol for channel in SECURE_CHANNELS)]
        server = server_side(config, security, protocols, earlier)
    offers = {channel: [channel.protocol] for channel in SECURE_CHANNELS}
    if own_hosts(config):
        offers[Channel.RAFT].insert(0, PROTOCOL)
    clients = {channel: client_side(config, security, offer) for channel, offer in offers.items()}
    policy = server.policy if server else certificate_policy(security, earlier)
    own = (security.cert_file, security.client_cert_file)
    policy = replace(policy, authorities=policy.authorities.sparing_issuers_of(own))
    files = certificate_files(security, "peer", has_damaged_list=policy.revocations.is_damaged)
    return _Credentials(server, clients, policy, files)


class PeerRelay:
    """Manages all TLS connections between this member and its peers."""

    def __init__(self, config: Config, defects: Defects | None = None) -> None:
        """Load the certificates and bind the peer port.

        Unexpected errors on individual connections are reported to ``defects``.

        Raises:
            OSError: a certificate is unreadable or invalid.
            PortInUse: another process is already listening on the peer port.
        """
        assert config.peer_tunnel is not None
        self._config = config
        self._defects = defects or Defects()
        self._security = config.peer_transport_security
        self._tunnel: PeerTunnel = config.peer_tunnel
        self._files = WatchedFiles(files_of(self._security))
        self._credentials = _read_credentials(config)
        urls = tuple(filter(is_secure, config.listen_peer_urls))
        self._listeners = bind_listeners(urls, is_shared=False, key="listen-peer-urls")
        self._tunnel_listener = socket.socket(fileno=socket.dup(self._tunnel.descriptor))
        self._tunnel_listener.setblocking(False)  # noqa: FBT003
        self._backoff = ReconnectBackoff()
        self._names = NameCache()
        self._checks = PeerNames(self._names)
        self._hosts = PeerHosts(config)
        self._times = PeerTimeouts.of(config)
        self._connector = PeerConnector(self._names, self._hosts, self._times)
        self._warnings = RateLimitedLog()
        #: All open connections, both to local actors and to peers.
        self._ends: set[PipedEnd] = set()
        self._drained: asyncio.Future[None] | None = None
        #: The established connections with other members.
        self._inbound: set[PipedEnd] = set()
        self._outbound: dict[PipedEnd, Destination] = {}
        self._refused_count = 0
        self._failed_count = 0

    def facts(self) -> dict[str, str]:
        return {
            "connections_in": str(len(self._inbound)),
            "connections_out": str(len(self._outbound)),
            "connections_refused": str(self._refused_count),
            "connects_failed": str(self._failed_count),
        }

    def certificates(self) -> tuple[CertificateFile, ...]:
        """Return details of the certificates currently in use, including their expiry times."""
        return self._credentials.files

    async def serve(self) -> None:
        """Relay traffic until canceled. Errors that are not specific to one connection propagate to the caller."""
        for listener in self._listeners:
            listener.socket.listen(_BACKLOG)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._renew_forever())
            group.create_task(self._accept(group, self._tunnel_listener, is_inbound=False))
            for listener in self._listeners:
                group.create_task(self._accept(group, listener.socket, is_inbound=True))

    async def close(self) -> None:
        """Close the listeners, then flush and close all open connections."""
        for listener in self._listeners:
            listener.socket.close()
        self._tunnel_listener.close()
        self._drained = asyncio.get_running_loop().create_future()
        for end in tuple(self._ends):
            end.finish()
        if self._ends:
            await asyncio.wait((self._drained,), timeout=_LINGER_SECONDS)
        for end in tuple(self._ends):
            end.transport.abort()
        self._checks.close()
        self._names.close()

    # --- both directions --------------------------------------------------------------------------

    async def _accept(
        self, group: asyncio.TaskGroup, listener: socket.socket, *, is_inbound: bool
    ) -> None:
        pending = asyncio.Semaphore(_PENDING_MAX)

        def carried(task: asyncio.Task[None], accepted: socket.socket) -> None:
            pending.release()
            if task.cancelled():
                # Close the socket here, because the task may have been canceled before it started.
                accepted.close()

        while True:
            await pending.acquire()
            try:
                accepted = await _accept_next(listener)
            except OSError as error:
                pending.release()
                self._warn("cannot accept peer connections", error)
                await asyncio.sleep(_ACCEPT_PAUSE_SECONDS)
                continue
            carry = self._relay(accepted, is_inbound=is_inbound)
            group.create_task(carry).add_done_callback(partial(carried, accepted=accepted))

    async def _relay(self, accepted: socket.socket, *, is_inbound: bool) -> None:
        """Authenticate one connection and start relaying it. An unexpected error closes only that connection."""
        end = PipedEnd()
        try:
            await (self._relay_inbound if is_inbound else self._relay_outbound)(accepted, end)
        except Exception as error:  # noqa: BLE001 - see zetcd.common.defects
            if isinstance(error, MemoryError):
                # This affects the whole event loop, which may have lost track of a descriptor.
                context = {"message": "no memory for a peer connection", "exception": error}
                asyncio.get_running_loop().call_exception_handler(context)
            self._defects.contain("a peer connection", error)
            if end in self._ends:
                end.transport.abort()
            else:
                accepted.close()

    def _warn(self, event: str, error: BaseException | str, **fields: str) -> None:
        """Log a warning, unless the same one was logged recently."""
        now = asyncio.get_running_loop().time()
        self._warnings.warn(event, error, now, fields.get("peer", ""), **fields)

    def _reread(self) -> _Credentials:
        return _read_credentials(self._config, self._credentials.policy)

    async def _renew_forever(self) -> None:
        async for credentials in renewals(self._files, self._reread):
            self._credentials = credentials
            for end in (*self._inbound, *self._outbound):
                self._close_if_revoked(end.transport)

    def _close_if_revoked(self, transport: asyncio.Transport) -> None:
        tls = transport.get_extra_info("ssl_object")
        if tls is not None and self._credentials.policy.is_revoked(tls):
            self._warn(
                "closed a peer connection",
                "the peer's certificate has been revoked, or its CA removed",
            )
            transport.abort()

    # --- incoming connections ---------------------------------------------------------------------

    async def _relay_inbound(self, accepted: socket.socket, end: PipedEnd) -> None:
        try:
            peer = accepted.getpeername()
            set_tcp_timeouts(accepted, self._times)
        except OSError:
            # The peer has already disconnected.
            accepted.close()
            return
        try:
            channel = await self._authenticate(
                accepted, end, plain_address(peer[0].partition("%")[0])
            )
        except (Refused, OSError, ValueError) as error:
            accepted.close()
            self._refused_count += 1
            self._warn(
                "rejected connection on peer endpoint", error, remote_addr=format_address(peer)
            )
            return
        await self._forward_to_actor(end, channel)

    async def _authenticate(self, accepted: socket.socket, end: PipedEnd, address: str) -> Channel:
        """Authenticate an incoming peer and return the channel it requested. Raise an error if it is rejected."""
        server = self._credentials.server
        assert server is not None, "a TLS listener must have a server context"
        transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: end,
            accepted,
            ssl=server.context,
            ssl_handshake_timeout=self._times.stall,
        )
        self._on_opened(end)
        channel = channel_of(transport)
        reason = await self._refusal(server.policy, transport, address)
        if reason or channel is None:
            # Delay closing the connection so that the client can read the TLS alert.
            asyncio.get_running_loop().call_later(SHUTDOWN_SECONDS, transport.abort)
            raise Refused(reason or NOT_A_MEMBER)
        await self._learn_hosts(end, address)
        return channel

    async def _learn_hosts(self, end: PipedEnd, address: str) -> None:
        """Exchange host names with a peer, and associate the peer's names with ``address``.

        May raise `TimeoutError` or any error raised by `PeerHosts.exchange`.
        """
        try:
            async with asyncio.timeout(self._times.stall):
                self._hosts.record_address(await self._hosts.exchange(end), address)
        except OSError, ValueError:
            end.transport.abort()
            raise

    async def _refusal(
        self, admission: CertificatePolicy, transport: asyncio.BaseTransport, address: str
    ) -> str:
        """Return the reason for rejecting an incoming connection, or an empty string if it is accepted."""
        reason = admission.refusal_of(transport.get_extra_info("ssl_object"))
        certificate = _certificate(transport)
        if not reason and certificate and not self._security.skip_client_san_verification:
            reason = await self._checks.refusal(certificate, address)
        if not reason and len(self._inbound) >= _INBOUND_MAX:
            reason = f"the limit of {_INBOUND_MAX} incoming peer connections has been reached"
        return reason

    async def _forward_to_actor(self, end: PipedEnd, channel: Channel) -> None:
        """Forward an incoming peer connection to the local actor that handles its channel."""
        near = PipedEnd()
        path = inbound_path(self._config.pipe_dir(), channel)
        try:
            await asyncio.get_running_loop().create_unix_connection(lambda: near, path)
        except OSError:
            # The actor is restarting; the peer will reconnect.
            end.transport.abort()
            return
        self._on_opened(near)
        self._inbound.add(end)
        end.join(near)

    # --- outgoing connections ---------------------------------------------------------------------

    async def _relay_outbound(self, accepted: socket.socket, near: PipedEnd) -> None:
        try:
            await asyncio.get_running_loop().connect_accepted_socket(lambda: near, accepted)
        except OSError:
            accepted.close()
            return
        self._on_opened(near)
        try:
            async with asyncio.timeout(_REQUEST_SECONDS):
                destination = await self._destination(near)
        except (ConnectionError, TimeoutError, ValueError) as error:
            near.transport.abort()
            self._warn("rejected connection on peer tunnel", error)
            return
        if destination is None:
            near.write(reply(NOT_ALLOWED))
            near.finish()
            self._warn(
                "rejected connection on peer tunnel",
                "the client did not provide the correct tunnel key",
            )
            return
        # Report success before actually connecting, because libzmq 4.3.5 may abort the process if its SOCKS5 request is
        # rejected. If the attempt then fails, the connection is simply closed, and libzmq handles that correctly.
        near.write(reply(SUCCEEDED))
        await self._backoff.wait(destination)
        await self._connect_to_peer(near, destination)

    async def _destination(self, near: PipedEnd) -> Destination | None:
        request = SocksRequest()
        while request.target is None:
            response = request.feed(await near.read())
            if response:
                near.write(response)
        return destination_of(request.target.host, request.target.port, self._tunnel.key)

    async def _connect_to_peer(self, near: PipedEnd, destination: Destination) -> None:
        """Connect to another member on behalf of a local actor, and start forwarding data between them."""
        credentials = self._credentials
        context = credentials.clients.get(destination.channel)
        try:
            far = await self._connector.connect(destination, context, credentials.policy)
        except (Refused, OSError, ValueError) as error:
            self._failed_count += 1
            near.finish()
            is_closed = isinstance(error, ConnectionRefusedError | TimeoutError)
            self._backoff.record_disconnect(destination, is_refusal=True, is_closed=is_closed)
            self._warn_of(destination, error)
            return
        self._on_opened(far)
        self._outbound[far] = destination
        near.join(far)

    def _on_opened(self, end: PipedEnd) -> None:
        self._ends.add(end)
        end.on_lost = self._on_lost

    def _on_lost(self, end: PipedEnd, error: Exception | None) -> None:
        self._ends.discard(end)
        self._inbound.discard(end)
        destination = self._outbound.pop(end, None)
        if destination is not None:
            # If the peer closed the connection without even sending the ZeroMQ greeting, treat that as a rejection.
            is_refusal = not end.bytes_in and not end.is_finishing
            self._backoff.record_disconnect(destination, is_refusal=is_refusal)
            if is_refusal:
                self._warn_of(destination, ClosedByPeer(error))
        if self._drained is not None and not self._ends and not self._drained.done():
            self._drained.set_result(None)

    def _warn_of(self, destination: Destination, error: BaseException | str) -> None:
        if isinstance(error, ClosedByPeer) and not self._backoff.keeps_refusing(destination):
            return
        where = f"{destination.host}:{destination.port}"
        if isinstance(error, ssl.SSLCertVerificationError):
            error = f"{error}{hint_of(error)}"
        self._warn("cannot connect to a peer", error, peer=where)


async def _accept_next(listener: socket.socket) -> socket.socket:
    """Accept the next connection, or raise OSError.

    If the call is canceled, any pending connection remains in the kernel's accept queue.
    """
    loop = asyncio.get_running_loop()
    while True:
        with suppress(BlockingIOError):
            accepted, _ = listener.accept()
            accepted.setblocking(False)  # noqa: FBT003
            return accepted
        ready = asyncio.Event()
        loop.add_reader(listener, ready.set)
        try:
            await ready.wait()
        finally:
            loop.remove_reader(listener)


def _certificate(transport: asyncio.BaseTransport) -> PeerCertificate | None:
    tls = transport.get_extra_info("ssl_object")
    return cast(PeerCertificate | None, tls.getpeercert())
