"""Defines addresses and TLS options for etcd API endpoints."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from zetcd.errors import InvalidArgument

#: etcd's default client port.
DEFAULT_WEB_PORT: Final = 2379
WEB_SCHEMES: Final = ("http", "https")
#: The schemes of the etcd API on a Unix socket, without and with TLS.
SOCKET_SCHEMES: Final = ("unix", "unixs")


class WebAddress(NamedTuple):
    """The address of an etcd API endpoint."""

    scheme: str
    host: str
    port: int

    @property
    def authority(self) -> str:
        """The host and port, formatted for an HTTP header."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{self.scheme}://{self.authority}"


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsOptions:
    """The certificates that a client uses to verify ``https://`` endpoints and to identify itself."""

    #: The path of a file containing trusted CA certificates. If empty, the system's CA certificates are used.
    ca_file: str = ""
    #: The paths of the client certificate and its private key.
    cert_file: str = ""
    key_file: str = ""
    #: Whether to skip verification of the server's certificate.
    skips_verification: bool = False
    #: The name to verify the server's certificate against. Defaults to the endpoint's host.
    server_name: str = ""


def parse_web_address(text: str) -> WebAddress:
    """Parse an ``http://`` or ``https://`` endpoint. The port is optional.

    >>> str(parse_web_address("http://db1")), parse_web_address("https://[::1]:1").host
    ('http://db1:2379', '::1')

    Raises:
        InvalidArgument: the address is invalid.
    """
    limit = "http://host:port or https://host:port"
    try:
        parts = urlsplit(text)
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
        parts = urlsplit("")
    is_bare = parts.path in ("", "/") and not (parts.query or parts.fragment or parts.username)
    if parts.scheme not in WEB_SCHEMES or not host or port == 0 or not is_bare:
        raise InvalidArgument(field="endpoint", value=text, limit=limit)
    return WebAddress(parts.scheme, host, DEFAULT_WEB_PORT if port is None else port)


def socket_path_of(endpoint: str) -> str:
    """Return the path in a ``unix://`` or ``unixs://`` endpoint, or "" for any other endpoint."""
    scheme, _, path = endpoint.partition("://")
    return path if scheme in SOCKET_SCHEMES else ""
