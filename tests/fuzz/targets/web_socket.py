"""Fuzzes the raw bytes on a WebSocket, including the upgrade request."""

from __future__ import annotations

from tests.fuzz.samples import small_cluster
from tests.unit.gateway.transport.http.browser import masked, request_of
from tests.waiting import wait_until
from zetcd.gateway.transport.http.web_socket import is_loaded

_UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
    "Sec-WebSocket-Protocol": "Bearer, a.1",
}
_MESSAGES = {
    "/v3/watch": b'{"create_request":{"key":"aw==","filters":["NOPUT"]}} {"cancel_request":{}}',
    "/v3/lease/keepalive": b'{"ID":"7"}' * 20,
    "/v3/election/observe": b'{"name":"ZQ=="}',
}


def samples():
    # With an all-zero mask, mutating a frame directly mutates its JSON payload.
    return [
        request_of("GET", path, "", _UPGRADE).encode()
        + masked(1, text[:9], is_final=False, mask=bytes(4))
        + masked(9, b"ping")
        + masked(0, text[9:], mask=bytes(4))
        + masked(1, text, mask=bytes(4)) * 3
        + end
        for path, text in _MESSAGES.items()
        for end in (b"", masked(8, b"\x03\xe8bye", mask=bytes(4)))
    ]


def feed(data):
    wait_until(is_loaded, "an upgrade to WebSocket is answered at once")
    stage = small_cluster()
    stage.connect(data)
    assert stage.is_serving()
