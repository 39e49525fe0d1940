"""The WebSocket handshake (RFC 6455)."""

from __future__ import annotations

import base64
import binascii
import threading
from functools import cache
from importlib import import_module
from typing import Final

import h11

from zetcd.common.threads import start_thread
from zetcd.gateway.transport.http.exchange import HttpResponse, Request
from zetcd.gateway.transport.http.writing import text_error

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
    except binascii.Error, ValueError:
        key = b""
    if len(key) != _KEY_BYTES:
        return text_error(
            400, "websocket: Sec-WebSocket-Key must be a base64-encoded 16-byte value\n"
        )
    return None


def is_loaded() -> bool:
    """Return whether `frames` and wsproto can be imported without reading a file. The first call starts to load them.

    A thread does that, because the gateway must keep serving while a disk is stalled.
    """
    return _loading().is_set()


@cache
def _loading() -> threading.Event:
    ended = threading.Event()

    def load() -> None:
        try:
            import_module("zetcd.gateway.transport.http.frames")
        finally:
            ended.set()

    start_thread(load)
    return ended


def bearer_of(request: Request) -> str:
    """Return the auth token from ``Sec-WebSocket-Protocol: Bearer, <token>``, or "" if there is none.

    ``Sec-WebSocket-Protocol`` is the only header that browsers let a page set on a WebSocket request.
    """
    protocol, _, token = request.header("sec-websocket-protocol").partition(",")
    return token.strip() if protocol.strip() == "Bearer" else ""


def switch(request: Request) -> h11.InformationalResponse:
    """Return the response that switches the connection to WebSocket."""
    from wsproto.utilities import generate_accept_token  # noqa: PLC0415 - see `is_loaded`

    key = request.header("sec-websocket-key").encode("latin-1")
    protocol = [("Sec-WebSocket-Protocol", "Bearer")] if bearer_of(request) else []
    return h11.InformationalResponse(
        status_code=101,
        reason=b"Switching Protocols",
        headers=[
            ("Upgrade", "websocket"),
            ("Connection", "Upgrade"),
            ("Sec-WebSocket-Accept", generate_accept_token(key).decode()),
            *protocol,
        ],
    )
