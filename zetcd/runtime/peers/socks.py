"""Implements the server side of the subset of SOCKS5 (RFC 1928) that ZeroMQ uses.

Only CONNECT requests without authentication are supported. This module performs no I/O, so the caller must pass in
received data and send the returned replies.
"""

from __future__ import annotations

import ipaddress
from typing import Final, NamedTuple

_VERSION: Final = 5
_NO_AUTHENTICATION: Final = 0
_CONNECT: Final = 1
_ADDRESS_BYTES: Final = {1: 4, 4: 16}
_DOMAIN_NAME: Final = 3

#: The SOCKS5 reply codes.
SUCCEEDED: Final = 0
NOT_ALLOWED: Final = 2


class SocksTarget(NamedTuple):
    """The destination of a CONNECT request."""

    host: str
    port: int


def reply(code: int) -> bytes:
    """Build a SOCKS5 reply with the given code."""
    return bytes((_VERSION, code, 0, 1, 0, 0, 0, 0, 0, 0))


class SocksRequest:
    """Parses the SOCKS5 handshake for a single connection."""

    def __init__(self) -> None:
        self._buffer = b""
        self._is_greeted = False
        self.target: SocksTarget | None = None

    def feed(self, data: bytes) -> bytes:
        """Parse received bytes, and return the bytes to send. `target` is set once the request is complete.

        Raises:
            ValueError: the data is not a SOCKS5 request of the kind that ZeroMQ sends.
        """
        self._buffer += data
        if not self._is_greeted:
            return self._greet()
        self._take_request()
        return b""

    def _greet(self) -> bytes:
        if self._buffer[:1] not in (b"", bytes((_VERSION,))):
            raise ValueError("is not SOCKS5")
        if len(self._buffer) < 2 or len(self._buffer) < 2 + self._buffer[1]:
            return b""
        end = 2 + self._buffer[1]
        if _NO_AUTHENTICATION not in self._buffer[2:end]:
            raise ValueError("requires authentication")
        self._buffer = self._buffer[end:]
        self._is_greeted = True
        return bytes((_VERSION, _NO_AUTHENTICATION))

    def _take_request(self) -> None:
        data = self._buffer
        if len(data) < 5:
            return
        if data[0] != _VERSION or data[1] != _CONNECT:
            raise ValueError("uses a command other than CONNECT")
        kind = data[3]
        begin = 5 if kind == _DOMAIN_NAME else 4
        length = data[4] if kind == _DOMAIN_NAME else _ADDRESS_BYTES.get(kind)
        if length is None:
            raise ValueError(f"uses unsupported address type {kind}")
        end = begin + length
        if len(data) < end + 2:
            return
        if len(data) > end + 2:
            raise ValueError("sends more data than the protocol allows")
        host = data[begin:end]
        text = host.decode("ascii") if kind == _DOMAIN_NAME else str(ipaddress.ip_address(host))
        self.target = SocksTarget(text, int.from_bytes(data[end:], "big"))
