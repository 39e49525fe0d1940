"""Whether peer URLs lead to the same places although they are written differently; pure.

As in etcd, a host name and its address are the same place. Scheme and port must be equal.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from zetcd.config.urls import PEER_SCHEMES, HostPort, parse_url

#: Addresses by name, as far as they are known.
Addresses = Mapping[str, tuple[str, ...]]
NOTHING_KNOWN: Final[Addresses] = {}


def names_in(urls: Iterable[str]) -> tuple[str, ...]:
    """Return the names that have to be looked up to compare these URLs, sorted."""
    hosts = filter(None, map(_address_of, urls))
    return tuple(sorted({host.host for host in hosts if host.is_name}))


def are_same_places(
    urls: Iterable[str], others: Iterable[str], addresses: Addresses = NOTHING_KNOWN
) -> bool:
    """Say whether each URL leads to where one of the others leads, and none is left over."""
    left = dict.fromkeys(others)
    apart = []
    for url in dict.fromkeys(urls):
        if url in left:
            del left[url]
        else:
            apart.append(url)
    for url in apart:
        places = _places(url, addresses)
        same = next((each for each in left if places & _places(each, addresses)), None)
        if same is None:
            return False
        del left[same]
    return not left


def _places(url: str, addresses: Addresses) -> frozenset[tuple[str, str, int]]:
    address = _address_of(url)
    if address is None:
        return frozenset()
    scheme, (host, port) = url.partition("://")[0], address
    return frozenset((scheme, each, port) for each in addresses.get(host, (host,)))


def _address_of(url: str) -> HostPort | None:
    """Return where a URL leads; None: what others say of themselves is no URL."""
    try:
        return parse_url(url, PEER_SCHEMES)
    except ValueError:
        return None
