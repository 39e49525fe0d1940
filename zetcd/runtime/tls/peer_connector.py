"""Opens and verifies connections to other members.

A member is reached either by its host name or at the address that it last connected from.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import Final

from zetcd.common.name_lookup import socket_address
from zetcd.runtime.keep_alive import keep_alive
from zetcd.runtime.peers.names import NameCache
from zetcd.runtime.peers.piped_connection import PipedEnd
from zetcd.runtime.peers.routes import SECURE_CHANNELS, Channel, Destination
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.runtime.tls.contexts import CertificatePolicy
from zetcd.runtime.tls.peer_hosts import PROTOCOL, PeerHosts

CLOSED_BY_PEER: Final = (
    "the peer closed the connection immediately, "
    "possibly because it rejected this member's certificate"
)
NOT_A_MEMBER: Final = (
    "the remote end does not support zetcd's peer protocol; it may be an etcd member or a client"
)


class Refused(Exception):
    """Raised when a peer connection is rejected. The message gives the reason."""


class ClosedByPeer(Refused):
    """The peer closed a new connection without giving a reason, as it also does while it starts or stops."""

    def __init__(self, cause: Exception | None = None) -> None:
        super().__init__(f"{CLOSED_BY_PEER} ({cause})" if cause else CLOSED_BY_PEER)


class PeerConnector:
    """Opens a relay's outgoing connections to other members."""

    def __init__(self, names: NameCache, hosts: PeerHosts, times: PeerTimeouts) -> None:
        self._names = names
        self._hosts = hosts
        self._times = times

    async def connect(
        self, destination: Destination, context: ssl.SSLContext | None, admission: CertificatePolicy
    ) -> PipedEnd:
        """Connect to a member, with TLS if ``context`` is given.

        Raises:
            Refused: one side rejected the other.
            OSError: the member is unreachable or its certificate is invalid.
            ValueError: the member's host name or the first line that it sent is invalid.
        """
        if context is not None and destination.channel is Channel.RAFT:
            far = await self._connect_to_last_address(destination, context, admission)
            if far is not None:
                return far
        async with asyncio.timeout(self._times.stall):
            far = await _wrap_socket(await self._connect_by_name(destination), destination, context)
            if context is not None:
                await self._check(far, destination, admission)
            return far

    async def _connect_to_last_address(
        self, destination: Destination, context: ssl.SSLContext, admission: CertificatePolicy
    ) -> PipedEnd | None:
        """Try to reach a member at the address that it last connected from.

        The attempt is skipped if the member's host name already resolves to that address.
        """
        host = destination.host
        address = self._hosts.address_of(host)
        if not address or address in self._names.cached(host):
            return None
        with suppress(Refused, OSError, ValueError):
            # Use a short timeout, because a source address behind NAT never accepts connections.
            async with asyncio.timeout(self._times.unit / 2):
                connection = await _open_tcp(address, destination.port)
            async with asyncio.timeout(self._times.stall):
                far = await _wrap_socket(connection, destination, context)
                # Check the host names that the peer announces. The certificate alone does not identify the peer,
                # because several members may share it.
                if host in await self._check(far, destination, admission):
                    return far
                far.transport.abort()
        self._hosts.forget(host)
        return None

    async def _connect_by_name(self, destination: Destination) -> socket.socket:
        """Try each of a member's addresses until one accepts the connection."""
        addresses = await self._names.find(destination.host)
        seconds = min(self._times.dial, self._times.stall / (len(addresses) + 1))
        for number, address in enumerate(addresses, 1):
            try:
                # Apply a per-address timeout, so that one unresponsive address cannot use up the time available for the
                # others.
                async with asyncio.timeout(seconds):
                    return await _open_tcp(address, destination.port)
            except OSError:
                if number == len(addresses):
                    raise
        raise AssertionError("name resolution must return at least one address or raise an error")

    async def _check(
        self, far: PipedEnd, destination: Destination, admission: CertificatePolicy
    ) -> list[str]:
        """Verify a member and return the host names that it announces. Close the connection if this fails."""
        transport = far.transport
        try:
            set_tcp_timeouts(transport.get_extra_info("socket"), self._times)
            tls = transport.get_extra_info("ssl_object")
            reason = admission.refusal_of(tls) if tls.getpeercert() else ""
            if reason or channel_of(transport) is not destination.channel:
                raise Refused(reason or NOT_A_MEMBER)  # noqa: TRY301 - ends the connection below
            return await self._hosts.exchange(far)
        except ConnectionError as error:
            raise ClosedByPeer from error
        except BaseException:
            transport.abort()
            raise


async def _wrap_socket(
    connection: socket.socket, destination: Destination, context: ssl.SSLContext | None
) -> PipedEnd:
    """Wrap a connected socket, performing the TLS handshake if ``context`` is given."""
    far = PipedEnd()
    try:
        await asyncio.get_running_loop().create_connection(
            lambda: far,
            sock=connection,
            ssl=context,
            server_hostname=None if context is None else destination.host,
        )
    finally:
        # The transport now owns the file descriptor. If the connection closes right after it is established, uvloop
        # does not detach the socket object. That object would later close the descriptor again, possibly after its
        # number had been reused for another file.
        connection.detach()
    return far


async def _open_tcp(address: str, port: int) -> socket.socket:
    """Open a TCP connection to an address, or raise OSError."""
    family, target = socket_address(address, port)
    connection = socket.socket(family, socket.SOCK_STREAM)
    connection.setblocking(False)  # noqa: FBT003
    try:
        await asyncio.get_running_loop().sock_connect(connection, target)
    except BaseException:
        connection.close()
        raise
    return connection


def channel_of(transport: asyncio.BaseTransport) -> Channel | None:
    """Return the channel of a TLS connection, or None if the other side is not a zetcd member."""
    chosen = transport.get_extra_info("ssl_object").selected_alpn_protocol()
    if chosen == PROTOCOL:
        return Channel.RAFT
    return next((each for each in SECURE_CHANNELS if each.protocol == chosen), None)


def set_tcp_timeouts(connection: socket.socket, times: PeerTimeouts) -> None:
    """Configure TCP to drop the connection if the network link fails silently."""
    with suppress(OSError):
        keep_alive(connection)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(times.stall * 1000))
