"""Selects the IP address to connect to for each member whose URLs contain host names.

ZeroMQ is only ever given IP addresses (see `zetcd.common.name_lookup`). This module selects the address and schedules
the lookups. A name is resolved every second while there is no connection, and less often otherwise. If the address
changes, the member reconnects. A failed lookup does not affect the connection.

Invariant: an address remains in use until a name server returns a different result.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from zetcd.config.urls import PEER_SCHEMES, HostPort, is_secure, parse_url, with_address, with_host

#: Interval between host name lookups for a disconnected member, in case its address has changed.
_LOOKUP_SECONDS: Final = 1.0
#: Interval between host name lookups for a connected member, in case its old address has been reassigned to another
#: member.
_REFRESH_SECONDS: Final = 10.0
#: Time allowed for connecting to one address before trying the host's next address. To accommodate distant members, the
#: timeout doubles each time all addresses have failed.
_CONNECT_TIMEOUT_SECONDS: Final = 2.0
_CONNECT_TIMEOUT_SECONDS_MAX: Final = 16.0
#: Maximum number of host names to track for nodes that are not members. Additional names are ignored until an existing
#: one expires.
_NON_MEMBERS_MAX: Final = 8
_NON_MEMBER_SECONDS: Final = 30.0


class _Host:
    """The lookup and connection state for a single host name."""

    __slots__ = (
        "addresses",
        "disconnected_since",
        "lookup_at",
        "position",
        "requested_at",
        "timeout",
    )

    def __init__(self) -> None:
        self.addresses: tuple[str, ...] = ()
        self.position = 0
        self.requested_at = 0.0
        self.lookup_at = 0.0
        self.timeout = _CONNECT_TIMEOUT_SECONDS
        #: The time at which the current address was first found to be disconnected, or None while it is connected.
        self.disconnected_since: float | None = None

    @property
    def address(self) -> str:
        """The address currently in use, or "" if none is known."""
        return self.addresses[self.position] if self.addresses else ""


class AddressBook:
    """Maps the host names of other members to IP addresses."""

    def __init__(self) -> None:
        self._hosts: dict[str, _Host] = {}
        self._member_names: frozenset[str] = frozenset()
        #: Maps the host name of each non-member to the time at which its entry expires.
        self._non_members: dict[str, float] = {}

    def track_members(self, urls: Iterable[str]) -> None:
        """Replace the tracked member host names with those in ``urls``. Non-member host names are not affected."""
        self._member_names = frozenset(filter(None, map(_name_in, urls)))
        names = self._member_names | self._non_members.keys()
        self._hosts = {name: self._hosts.get(name) or _Host() for name in sorted(names)}

    def track_non_member(self, urls: Iterable[str], now: float) -> None:
        """Track a non-member's host names. Anyone could have sent them, so they are kept only for a limited time."""
        self._expire_non_members(now)
        for name in filter(None, map(_name_in, urls)):
            if name not in self._hosts and len(self._non_members) < _NON_MEMBERS_MAX:
                self._non_members[name] = now + _NON_MEMBER_SECONDS
                self._hosts[name] = _Host()

    def _expire_non_members(self, now: float) -> None:
        for name in [each for each, until in self._non_members.items() if now >= until]:
            del self._non_members[name]
            if name not in self._member_names:
                del self._hosts[name]

    def resolved_urls(self, urls: Sequence[str]) -> tuple[str, ...]:
        """Replace the host name in each URL with its IP address, omitting URLs that have not been resolved yet.

        TLS URLs are left unchanged, because the peer-tls actor requires the host name and performs its own lookup.
        """
        found = []
        for url in urls:
            name = _name_in(url)
            host = self._hosts.get(name)
            if not name:
                found.append(url)
            elif host is not None and host.address:
                found.append(with_host(url, host.address))
        return tuple(found)

    def due(self, now: float) -> tuple[str, ...]:
        """Return the host names that are due for a lookup."""
        self._expire_non_members(now)
        names = tuple(name for name, host in self._hosts.items() if now >= host.lookup_at)
        for name in names:
            host = self._hosts[name]
            is_connected = host.address and host.disconnected_since is None
            host.requested_at = now
            host.lookup_at = now + (_REFRESH_SECONDS if is_connected else _LOOKUP_SECONDS)
        return names

    def refresh_all(self) -> None:
        """Schedule an immediate lookup of every host name, in case the previous lookup requests were lost."""
        for host in self._hosts.values():
            host.lookup_at = 0.0

    def record_lookup(self, name: str, addresses: tuple[str, ...]) -> bool:
        """Record the result of a name lookup, and return whether the selected address has changed."""
        host = self._hosts.get(name)
        if host is None or not addresses:
            return False
        before = host.address
        host.addresses = addresses
        host.position = addresses.index(before) if before in addresses else 0
        if host.address == before:
            return False
        # Restart the connection timeout for the new address.
        host.disconnected_since = None
        return True

    def observe(self, urls: Iterable[str], now: float, *, is_connected: bool) -> bool:
        """Record whether a member is connected, and return True if a different address should now be tried."""
        is_changed = False
        for name in filter(None, map(_name_in, urls)):
            host = self._hosts.get(name)
            if host is None:
                continue
            if is_connected:
                host.disconnected_since = None
                host.timeout = _CONNECT_TIMEOUT_SECONDS
            elif host.disconnected_since is None:
                host.disconnected_since = now
                host.lookup_at = min(host.lookup_at, host.requested_at + _LOOKUP_SECONDS)
            elif len(host.addresses) > 1 and now >= host.disconnected_since + host.timeout:
                host.disconnected_since = now
                host.position = (host.position + 1) % len(host.addresses)
                if host.position == 0:
                    host.timeout = min(2 * host.timeout, _CONNECT_TIMEOUT_SECONDS_MAX)
                is_changed = True
        return is_changed


def _name_in(url: str) -> str:
    """Return the host name to resolve for a URL, or "" if there is none."""
    address = _address_of(url)
    return address.host if address is not None and address.is_name else ""


def _address_of(url: str) -> HostPort | None:
    try:
        return None if is_secure(url) else parse_url(with_address(url), PEER_SCHEMES)
    except ValueError:
        # Another member may advertise an invalid URL. Do not try to connect to it.
        return None
