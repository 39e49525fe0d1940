"""Finds out whether this machine still has the address that its member advertises."""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterable

from zetcd.config.urls import PEER_SCHEMES, parse_url


def lost_address(peer_urls: Iterable[str]) -> str:
    """Return the first IP address in ``peer_urls`` that this machine does not have, or an empty string.

    Host names are skipped, because a lookup can block. Behind NAT, a missing address is normal.
    """
    for address in (parse_url(url, PEER_SCHEMES) for url in peer_urls):
        if address.is_name:
            continue
        family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
        try:
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.bind((address.host, 0))
        except OSError as error:
            if error.errno == errno.EADDRNOTAVAIL:
                return address.host
    return ""
