"""Remembers each peer's source address, so that the peer can be reached while its DNS record is stale.

When a pod is recreated, it gets a new address, but DNS may keep returning the old one for half a minute. To work around
this, two members that both support `PROTOCOL` begin each connection by exchanging a line that lists the host names in
their peer URLs. Later connections to one of those hosts try the remembered source address before using DNS. The address
is discarded if it does not work.

Invariant: a remembered address is used only if the member at that address announces the expected host name and presents
a certificate that is valid for that name.
"""

from __future__ import annotations

from typing import Final

from zetcd.config import Config
from zetcd.config.urls import PEER_SCHEMES, is_secure, parse_url
from zetcd.runtime.peers.piped_connection import PipedEnd
from zetcd.runtime.peers.routes import Channel

#: The ALPN protocol for Raft connections that begin with an exchange of host names.
PROTOCOL: Final = f"{Channel.RAFT.protocol}-hosts"
_OWN_HOSTS_MAX: Final = 4
_LINE_BYTES_MAX: Final = _OWN_HOSTS_MAX * 256
#: The maximum number of hosts to remember. No real cluster reaches this limit.
_HOSTS_MAX: Final = 256


def own_hosts(config: Config) -> tuple[str, ...]:
    """Return the host names that peers use to connect to this member over TLS."""
    urls = filter(is_secure, config.initial_advertise_peer_urls)
    addresses = [parse_url(url, PEER_SCHEMES) for url in urls]
    return tuple(each.host for each in addresses if each.is_name)[:_OWN_HOSTS_MAX]


class PeerHosts:
    """Exchanges host names with other members, and remembers their source addresses."""

    def __init__(self, config: Config) -> None:
        self._line = f"{' '.join(own_hosts(config))}\n".encode()
        self._addresses: dict[str, str] = {}

    async def exchange(self, end: PipedEnd) -> list[str]:
        """Send this member's host names and return the peer's.

        Return an empty list if the peer does not support `PROTOCOL`.

        Raises:
            ConnectionError: the connection was closed.
            ValueError: the peer did not send a valid line of host names.
        """
        if end.transport.get_extra_info("ssl_object").selected_alpn_protocol() != PROTOCOL:
            return []
        end.write(self._line)
        return (await end.read_line(_LINE_BYTES_MAX)).decode().split()[:_OWN_HOSTS_MAX]

    def record_address(self, hosts: list[str], address: str) -> None:
        """Record that the member with these host names has connected from ``address``."""
        for host in hosts:
            self.forget(host)
            if len(self._addresses) >= _HOSTS_MAX:
                self.forget(next(iter(self._addresses)))
            self._addresses[host] = address

    def address_of(self, host: str) -> str:
        """Return the address that a host last connected from, or an empty string if it is unknown."""
        return self._addresses.get(host, "")

    def forget(self, host: str) -> None:
        """Discard the remembered address for a host, so that future connections use DNS."""
        self._addresses.pop(host, None)
