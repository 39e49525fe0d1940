"""A socketless test client for the HTTP transport, with helpers for making calls."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from tests.waiting import wait_until
from zetcd.gateway.etcd.methods import bindings, etcd_methods
from zetcd.gateway.transport.grpc import Call, Closed, Opened
from zetcd.gateway.transport.http import (
    HttpEvent,
    HttpOptions,
    HttpRequest,
    HttpTransport,
    ListenerKind,
)
from zetcd.gateway.transport.http.web_socket import is_loaded

UPGRADE = {
    "Connection": "keep-alive, Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
}
ENDPOINTS = {
    ListenerKind.CLIENT: frozenset({"/health", "/version"}),
    ListenerKind.METRICS: frozenset({"/health"}),
}


class Browser:
    """A client connection that accumulates the server's output in `heard`."""

    def __init__(self, surface: ListenerKind = ListenerKind.CLIENT, **options: object) -> None:
        limits = replace(HttpOptions(), **options)  # type: ignore[arg-type]
        self.transport = HttpTransport(bindings(etcd_methods()), ENDPOINTS, limits)
        wait_until(is_loaded, "an upgrade to WebSocket is answered at once")
        self.now = 0.0
        number = self.transport.connect(self.now, surface)
        assert number is not None
        self.number = number
        self.heard = b""
        self.is_closed = False

    def say(self, data: bytes | str) -> list[HttpEvent]:
        """Send bytes to the server and return the resulting application events."""
        data = data.encode() if isinstance(data, str) else data
        self.transport.receive(self.number, data, self.now)
        return self.listen()

    def listen(self) -> list[HttpEvent]:
        """Collect the server's output and return the pending application events."""
        events = self.transport.take_events()
        while outputs := self.transport.take_output():
            self.heard += b"".join(output.data for output in outputs)
            self.is_closed = self.is_closed or any(output.is_last for output in outputs)
        return events + self.transport.take_events()

    def wait(self, seconds: float) -> list[HttpEvent]:
        """Advance the clock and return the resulting application events."""
        self.now += seconds
        self.transport.handle_timer(self.now)
        return self.listen()

    def post(self, path: str, body: str, headers: Mapping[str, str] | None = None) -> HttpEvent:
        """Send a POST request and return the resulting event."""
        (event,) = self.say(request_of("POST", path, body, headers))
        return event

    def call(self, path: str, body: str = "{}", headers: Mapping[str, str] | None = None) -> Call:
        """Send a call with a single request message."""
        event = self.post(path, body, headers)
        assert isinstance(event, Call)
        return event

    def open(self, path: str) -> Opened:
        """Start a call with a streaming request body."""
        (event,) = self.say(
            f"POST {path} HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
        )
        assert isinstance(event, Opened)
        return event

    def get(self, target: str, headers: Mapping[str, str] | None = None) -> HttpRequest:
        """Send a GET request to an endpoint."""
        (event,) = self.say(request_of("GET", target, "", headers))
        assert isinstance(event, HttpRequest)
        return event

    def status(self) -> int:
        """Return the status code of the next response."""
        return int(self.heard.split(b" ", 2)[1])

    def answer(self) -> tuple[int, dict[str, str], bytes]:
        """Consume all received data and parse it as a single response."""
        head, _, body = self.heard.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        self.heard = b""
        headers = {}
        for line in lines:
            name, _, value = line.partition(": ")
            headers[name.lower()] = value
        if headers.get("transfer-encoding") == "chunked":
            body = unchunk(body)
        return int(first.split(" ")[1]), headers, body


def request_of(
    method: str, target: str, body: str = "", headers: Mapping[str, str] | None = None
) -> str:
    given = {"Host": "a"} | dict(headers or {})
    if body:
        given["Content-Length"] = str(len(body.encode()))
    lines = "".join(f"{name}: {value}\r\n" for name, value in given.items())
    return f"{method} {target} HTTP/1.1\r\n{lines}\r\n{body}"


def chunk(text: str) -> str:
    return f"{len(text):x}\r\n{text}\r\n"


def unchunk(body: bytes) -> bytes:
    plain = b""
    while body:
        size, _, rest = body.partition(b"\r\n")
        length = int(size, 16)
        plain += rest[:length]
        body = rest[length + 2 :]
    return plain


def endings(events: list[HttpEvent]) -> list[Closed]:
    return [event for event in events if isinstance(event, Closed)]


CONTINUATION, TEXT_FRAME, BINARY_FRAME, CLOSE, PING = 0x0, 0x1, 0x2, 0x8, 0x9


def masked(opcode: int, payload: bytes, *, is_final: bool = True, mask: bytes = b"mask") -> bytes:
    """Return a masked WebSocket frame, as sent by a client."""
    size = len(payload)
    first = bytes((opcode | (0x80 if is_final else 0),))
    if size < 126:
        head = first + bytes((0x80 | size,))
    elif size < 1 << 16:
        head = first + b"\xfe" + size.to_bytes(2, "big")
    else:
        head = first + b"\xff" + size.to_bytes(8, "big")
    hidden = bytes(each ^ mask[at % 4] for at, each in enumerate(payload))
    return head + mask + hidden
