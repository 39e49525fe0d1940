"""Parses URLs and the ``initial-cluster`` setting. Performs no I/O."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from zetcd.common.name_lookup import in_url, is_address, is_loopback

#: Maximum socket path length that the kernel accepts.
KERNEL_SOCKET_PATH_BYTES_MAX: Final = 107
_ANY_HOSTS: Final = ("0.0.0.0", "::", "*")  # noqa: S104 - recognised, not listened on


#: Allowed schemes for peer URLs. As in etcd, the scheme affects the member and cluster ids. Peers always communicate
#: over ZeroMQ, which is wrapped in TLS if the scheme is https.
PEER_SCHEMES: Final = ("tcp", "http", "https")
#: Allowed schemes for etcd API client URLs.
CLIENT_SCHEMES: Final = ("http", "https", "unix", "unixs")
#: Schemes that refer to a socket file rather than a network address. Users cannot configure ``ipc``.
FILE_SCHEMES: Final = ("unix", "unixs", "ipc")
#: The schemes that use TLS.
TLS_SCHEMES: Final = ("https", "unixs")


class HostPort(NamedTuple):
    """The host and port of a URL."""

    host: str
    port: int

    @property
    def is_any_host(self) -> bool:
        """Whether this is a wildcard address, which is valid for listening but cannot be advertised."""
        return self.host in _ANY_HOSTS

    @property
    def is_name(self) -> bool:
        """Whether the host is a name that must be resolved."""
        return not is_address(self.host)

    @property
    def is_loopback(self) -> bool:
        """Whether this is a loopback address, which only local processes can connect to."""
        return is_loopback(self.host)

    def overlaps(self, other: HostPort) -> bool:
        """Return whether listening on both addresses would conflict."""
        same_host = self.host == other.host or self.is_any_host or other.is_any_host
        return same_host and self.port == other.port


def parse_url(url: str, schemes: tuple[str, ...]) -> HostPort:
    """Parse ``url`` and return its host and port.

    Raises:
        ValueError: the URL does not have the form ``scheme://host:port``, or its scheme is not in ``schemes``.
    """
    parts = urlsplit(url)
    if parts.scheme not in schemes:
        raise ValueError(f"must start with {' or '.join(f'{each}://' for each in schemes)}")
    try:
        port = parts.port
    except ValueError:
        port = 0
    if not parts.hostname or not port:
        raise ValueError("must have the form scheme://host:port, with a port between 1 and 65535")
    if parts.path not in ("", "/") or parts.query or parts.fragment or parts.username:
        raise ValueError("must contain only a scheme, host and port")
    return HostPort(decoded_host(parts.hostname), port)


def decoded_host(host: str) -> str:
    """Unescape the IPv6 zone in a host, so that ``%25eth0`` becomes ``%eth0``."""
    return host.replace("%25", "%", 1) if ":" in host else host


def with_host(url: str, host: str) -> str:
    """Return the URL with its host replaced."""
    scheme, port = url.partition("://")[0], urlsplit(url).port
    return f"{scheme}://{in_url(host)}:{port}"


def is_secure(url: str) -> bool:
    """Return whether a URL uses TLS."""
    return url.partition("://")[0] in TLS_SCHEMES


def is_unix_socket(url: str) -> bool:
    """Return whether a URL refers to a Unix socket file."""
    return url.partition("://")[0] in FILE_SCHEMES


def socket_path(url: str) -> str:
    """Return the socket path from a ``unix://`` or ``unixs://`` URL.

    As in etcd, everything after ``://`` is treated as the path, so ``unix://a.sock`` refers to a relative path.

    Raises:
        ValueError: the path is missing or exceeds the kernel's length limit.
    """
    _, _, path = url.partition("://")
    if not path:
        raise ValueError("must include a socket path after unix://")
    if len(path.encode()) > KERNEL_SOCKET_PATH_BYTES_MAX:
        raise ValueError(f"has a socket path longer than {KERNEL_SOCKET_PATH_BYTES_MAX} bytes")
    return path


def peer_endpoint(url: str) -> str:
    """Convert a peer URL to a ZeroMQ TCP endpoint.

    Raises:
        ValueError: the URL contains an unresolved host name. ZeroMQ would resolve it on the thread that handles all
            connections.
    """
    address = parse_url(with_address(url), PEER_SCHEMES)
    if address.is_name:
        raise ValueError(f"host name {address.host} has not been resolved")
    return f"tcp://{in_url(address.host)}:{address.port}"


def check_listen_host(host: str) -> None:
    """Reject host names, as etcd does, because a listener must bind to a local address.

    Raises:
        ValueError: ``host`` is neither an IP address nor ``localhost``.
    """
    if host == "localhost":
        return
    try:
        ipaddress.ip_address(host)
    except ValueError:
        raise ValueError("must use an IP address or localhost as the host") from None


def with_address(url: str) -> str:
    """Prepare ``url`` for a ZeroMQ bind by replacing localhost with 127.0.0.1 and unescaping any IPv6 zone."""
    return url.replace("://localhost:", "://127.0.0.1:", 1).replace("%25", "%", 1)


def may_resolve_equal(urls: Iterable[str], others: Iterable[str]) -> bool:
    """Return whether two different lists of peer URLs could resolve to the same endpoints.

    A host name is treated as a possible match for an IP address, because names are not resolved until the node starts.
    """
    left, right = set(urls) - set(others), set(others) - set(urls)
    try:
        hosts = [parse_url(url, PEER_SCHEMES) for url in (*left, *right)]
    except ValueError:
        return False
    return _schemes_and_ports(left) == _schemes_and_ports(right) and any(
        host.is_name for host in hosts
    )


def _schemes_and_ports(urls: Iterable[str]) -> list[tuple[str, int | None]]:
    """Return the URLs' (scheme, port) pairs in sorted order. These do not depend on name resolution."""
    return sorted((url.partition("://")[0], urlsplit(url).port) for url in urls)


def parse_initial_cluster(text: str) -> dict[str, tuple[str, ...]]:
    """Parse ``name=url,name=url`` into a mapping from member name to peer URLs. Names may be repeated.

    Raises:
        ValueError: an item does not have the form ``name=url``.
    """
    members: dict[str, tuple[str, ...]] = {}
    for part in filter(None, (each.strip() for each in text.split(","))):
        name, equals, url = part.partition("=")
        if not equals or not name or not url:
            raise ValueError(f'expected name=url, but got "{part}"')
        members[name] = (*members.get(name, ()), url)
    return members


def format_initial_cluster(members: dict[str, tuple[str, ...]]) -> str:
    """Format ``members`` as an ``initial-cluster`` value. This is the inverse of `parse_initial_cluster`."""
    return ",".join(f"{name}={url}" for name, urls in members.items() for url in urls)
