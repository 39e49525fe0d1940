"""The WebSocket handshake (RFC 6455)."""

from __future__ import annotations

import base64
import binascii
import hashlib
from typing import Final

import h11

from zetcd.gateway.transport.http.exchange import HttpResponse, Request
from zetcd.gateway.transport.http.writing import text_error

_GUID: Final = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
_VERSION: Final = "13"
_KEY_BYTES: Final = 16


def is_upgrade(request: Request) -> bool:
    """Return whether a request is a WebSocket upgrade request."""
    connection = {each.strip().lower() for each in request.header("connection").split(",")}
    return (
        request.method == "GET"
        and "upgrade" in connection
        and request.header("upgrade").lower() == "websocket"
    )


def refusal(request: Request) -> HttpResponse | None:
    """Return the error response for an invalid upgrade request, or None if the request is valid."""
    if request.header("sec-websocket-version") != _VERSION:
        text = f"websocket: only version {_VERSION} is supported\n"
        return text_error(426, text, (("Sec-WebSocket-Version", _VERSION),))
    try:
        key = base64.b64decode(request.header("sec-websocket-key"), validate=True)
    except (binascii.Error, ValueError):
        key = b""
    if len(key) != _KEY_BYTES:
        return text_error(
            400, "websocket: Sec-WebSocket-Key must be a base64-encoded 16-byte value\n"
        )
    return None


def accept_key(request: Request) -> str:
    """Return the Sec-WebSocket-Accept value, which proves to the client that its key was read."""
    key = request.header("sec-websocket-key").encode("latin-1")
    # The protocol requires SHA-1, but does not rely on it for security.
    digest = hashlib.sha1(key + _GUID, usedforsecurity=False).digest()
    return base64.b64encode(digest).decode("ascii")


def bearer_of(request: Request) -> str:
    """Return the auth token from ``Sec-WebSocket-Protocol: Bearer, <token>``, or "" if there is none.

    ``Sec-WebSocket-Protocol`` is the only header that browsers let a page set on a WebSocket request.
    """
    protocol, _, token = request.header("sec-websocket-protocol").partition(",")
    return token.strip() if protocol.strip() == "Bearer" else ""


def switch(request: Request) -> h11.InformationalResponse:
    """Return the response that switches the connection to WebSocket."""
    protocol = [("Sec-WebSocket-Protocol", "Bearer")] if bearer_of(request) else []
    return h11.InformationalResponse(
        status_code=101,
        reason=b"Switching Protocols",
        headers=[
            ("Upgrade", "websocket"),
            ("Connection", "Upgrade"),
            ("Sec-WebSocket-Accept", accept_key(request)),
            *protocol,
        ],
    )
