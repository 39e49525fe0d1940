"""Decides whether a connection stays on this machine, where nobody on the network can read it."""

from __future__ import annotations

from ipaddress import ip_address
from socket import AF_INET, AF_INET6

import psutil

from zetcd.client.web import parse_web_address, socket_path_of
from zetcd.common.name_lookup import is_loopback, look_up


def is_local(url: str) -> bool:
    """Return whether an endpoint of the etcd API is a Unix socket, or has only addresses of this machine."""
    if socket_path_of(url) or is_loopback(host := parse_web_address(url).host):
        return True
    try:
        addresses = [ip_address(each) for each in look_up(host)]
    except OSError:
        return False
    # A successful bind would prove nothing, because hosts with a floating address allow any (ip_nonlocal_bind).
    entries = (each for entries in psutil.net_if_addrs().values() for each in entries)
    own = {ip_address(each.address) for each in entries if each.family in (AF_INET, AF_INET6)}
    return all(each in own or each.is_loopback or each.is_unspecified for each in addresses)
