"""Decides whether peer sockets bind and connect directly, or through the peer-tls actor.

- For http and tcp URLs, sockets use the URL's address directly, without encryption.
- For https URLs, outgoing connections use SOCKS5 to reach the node's tunnel (`PeerTunnel`), which connects with
  TLS. The tunnel forwards incoming TLS traffic to a socket in the runtime directory.

Because ZeroMQ has built-in SOCKS5 support, each connection specifies its own destination and gets its own TLS session,
while ZeroMQ still handles reconnection. The host name in the SOCKS5 request has the form ``<key>.<channel>.<host>``.
The key prevents other local users from using the tunnel to connect to peers with this member's certificate.

Invariants
    - A connection to an https URL is always encrypted.
    - ZeroMQ is always given IP addresses instead of host names, because a DNS lookup would block the I/O thread that
      all connections share.
"""

from __future__ import annotations

import contextlib
import hmac
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

import structlog
import zmq

from zetcd.config import Config
from zetcd.config.tree import PeerTunnel
from zetcd.config.urls import PEER_SCHEMES, is_secure, parse_url, peer_endpoint
from zetcd.errors import PortInUse
from zetcd.runtime.keep_alive import IDLE_SECONDS, PROBES
from zetcd.runtime.listening import listening_endpoint
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.runtime.sockets.binding import bind

#: The maximum length of a host name in a SOCKS5 request.
_NAME_BYTES_MAX: Final = 255
#: The maximum number of URLs to use per member. The limit is necessary because URL lists can come from untrusted
#: senders.
_URLS_MAX: Final = 8
_DEFAULT_TIMES: Final = PeerTimeouts()


class Channel(Enum):
    """The purpose of a peer connection. It determines the connection's ALPN protocol name."""

    RAFT = "raft"
    SNAPSHOT = "snapshot"
    #: An unencrypted connection to a non-TLS member, made from a socket that is also used for TLS members.
    CLEAR = "clear"

    @property
    def protocol(self) -> str:
        """The channel's ALPN protocol name."""
        return f"zetcd-{self.value}"


#: The channels that are carried over TLS.
SECURE_CHANNELS: Final = (Channel.RAFT, Channel.SNAPSHOT)


class Destination(NamedTuple):
    """The destination that the tunnel is asked to connect to."""

    channel: Channel
    host: str
    port: int


def inbound_path(runtime_dir: str, channel: Channel) -> str:
    """Return the path of the Unix socket that receives a channel's incoming traffic from the tunnel."""
    return f"{runtime_dir}/peers-{channel.value}"


@dataclass(frozen=True, slots=True)
class PeerRoutes:
    """Determines how this node's incoming and outgoing peer connections are routed."""

    tunnel: PeerTunnel | None = None
    runtime_dir: str = ""
    times: PeerTimeouts = _DEFAULT_TIMES

    @classmethod
    def of(cls, config: Config) -> PeerRoutes:
        """Build the routes from a node's configuration."""
        return cls(config.peer_tunnel, config.pipe_dir(), PeerTimeouts.of(config))

    def set_timeouts(self, socket: zmq.Socket[bytes]) -> None:
        """Configure a socket to drop stalled connections while tolerating slow ones."""
        stall_ms = int(self.times.stall * 1000)
        socket.setsockopt(zmq.CONNECT_TIMEOUT, int(self.times.dial * 1000))
        socket.setsockopt(zmq.HANDSHAKE_IVL, 2 * stall_ms)
        socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
        socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, IDLE_SECONDS)
        socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, IDLE_SECONDS)
        socket.setsockopt(zmq.TCP_KEEPALIVE_CNT, PROBES)
        # Skip this timeout when using the tunnel. The tunnel monitors its own connections, and the back-pressure it
        # applies on a slow link must not be mistaken for a stall.
        if self.tunnel is None:
            socket.setsockopt(zmq.TCP_MAXRT, stall_ms)

    def bind(self, socket: zmq.Socket[bytes], urls: Sequence[str], channel: Channel) -> None:
        """Bind a socket to ``listen-peer-urls``. All TLS URLs share one Unix socket in the runtime directory.

        Raises:
            PortInUse: another process is already listening on one of the URLs.
            zmq.ZMQError: one of the URLs cannot be bound on this machine.
        """
        for url in urls:
            if not is_secure(url):
                bind_endpoint(socket, peer_endpoint(url), f"listen-peer-urls {url}")
        if any(map(is_secure, urls)):
            path = inbound_path(self.runtime_dir, channel)
            bind_endpoint(socket, f"ipc://{path}", path)

    def connect(self, socket: zmq.Socket[bytes], urls: Sequence[str]) -> None:
        """Connect a socket to a member's first usable URL, preferring TLS URLs.

        No connection is made if the URL has an unresolved host name. The same applies if the member requires TLS but
        this node has no tunnel.
        """
        url = self.usable(urls)[0]
        try:
            if is_secure(url):
                self._enter(socket, url, Channel.RAFT)
            else:
                connect_endpoint(socket, peer_endpoint(url))
        except ValueError as error:
            structlog.get_logger().warning(
                "cannot connect to a peer", peer_url=url, error=str(error)
            )

    def connect_reusable(self, socket: zmq.Socket[bytes], url: str, channel: Channel) -> str:
        """Connect a socket that is reused for different members, and return the endpoint.

        Raises:
            ValueError: the URL is invalid, contains an unresolved host name, or requires TLS on a node that has no
                tunnel.
        """
        if self.tunnel is None and not is_secure(url):
            return connect_endpoint(socket, peer_endpoint(url))
        # The proxy option cannot be removed from a socket once it is set, so unencrypted connections also go through
        # the tunnel.
        return self._enter(socket, url, channel if is_secure(url) else Channel.CLEAR)

    def usable(self, urls: Sequence[str]) -> tuple[str, ...]:
        """Return the URLs to use for connecting to a member. There is no fallback from TLS to plaintext."""
        fitting = [url for url in urls if is_secure(url) == (self.tunnel is not None)]
        return tuple(dict.fromkeys(fitting or list(urls)))[:_URLS_MAX]

    def _enter(self, socket: zmq.Socket[bytes], url: str, channel: Channel) -> str:
        if self.tunnel is None:
            raise ValueError(
                "the peer uses TLS, but peer-transport-security is not configured on this member"
            )
        address = parse_url(url, PEER_SCHEMES)
        name = _name_of(self.tunnel.key, channel, address.host)
        socket.setsockopt_string(zmq.SOCKS_PROXY, f"127.0.0.1:{self.tunnel.port}")
        endpoint = f"tcp://{name}:{address.port}"
        socket.connect(endpoint)
        return endpoint


#: Routes that connect directly to each member's URL, without a tunnel.
DIRECT: Final = PeerRoutes()


def connect_endpoint(socket: zmq.Socket[bytes], endpoint: str) -> str:
    """Connect a socket to an IPv4 or IPv6 address, and return the endpoint."""
    _set_family(socket, endpoint)
    socket.connect(endpoint)
    return endpoint


def _set_family(socket: zmq.Socket[bytes], endpoint: str) -> None:
    """Set the socket's address family for the next endpoint, because ZeroMQ uses one family at a time."""
    socket.setsockopt(zmq.IPV6, int("[" in endpoint))


def bind_endpoint(socket: zmq.Socket[bytes], endpoint: str, shown: str) -> None:
    """Bind a socket, closing it on failure. Raise the same errors as `PeerRoutes.bind`."""
    endpoint = listening_endpoint(endpoint)
    _set_family(socket, endpoint)
    try:
        bind(socket, endpoint)
    except zmq.ZMQError as error:
        socket.close(0)
        if error.errno == zmq.EADDRINUSE:
            raise PortInUse(shown) from error
        raise


def _name_of(key: str, channel: Channel, host: str) -> str:
    """Return the SOCKS5 host name to request from the tunnel.

    Raises:
        ValueError: the host name is too long.
    """
    # ZeroMQ treats a colon as the end of the host name, so replace the colons in IPv6 addresses with underscores.
    name = f"{key}.{channel.value}.{host.replace(':', '_')}"
    if len(name.encode()) > _NAME_BYTES_MAX:
        raise ValueError(f"host name {host} is too long")
    return name


def destination_of(name: str, port: int, key: str) -> Destination | None:
    """Parse a SOCKS5 host name into a destination. Return None if it does not contain the correct key.

    Raises:
        ValueError: the name specifies an unknown channel.
    """
    given, _, rest = name.partition(".")
    if not hmac.compare_digest(given.encode(), key.encode()):
        return None
    channel, _, host = rest.partition(".")
    address = host.replace("_", ":")
    # If the value does not parse as an IPv6 address, treat it as a host name.
    with contextlib.suppress(ValueError):
        host = str(ipaddress.ip_address(address))
    return Destination(Channel(channel), host, port)
