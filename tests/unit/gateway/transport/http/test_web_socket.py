"""Tests for streaming over WebSocket, with one JSON message per text frame in each direction."""

from __future__ import annotations

import base64
import json
import threading
from collections.abc import Mapping

import pytest
from wsproto.connection import CLIENT, Connection

from tests.unit.gateway.transport.http.browser import (
    BINARY_FRAME,
    CLOSE,
    CONTINUATION,
    PING,
    TEXT_FRAME,
    UPGRADE,
    Browser,
    endings,
    masked,
    request_of,
)
from tests.waiting import wait_until
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.grpc import (
    Call,
    CloseReason,
    GrpcStatus,
    HalfClosed,
    Opened,
    SendResult,
    StreamMessage,
)
from zetcd.gateway.transport.http import HttpEvent, web_socket

CREATE = b'{"create_request":{"key":"Zm9v"}}'


def asked(browser: Browser, path: str = "/v3/watch", more: Mapping[str, str] | None = None) -> str:
    """Request a WebSocket upgrade and return the status line of the response."""
    events = browser.say(request_of("GET", path, "", UPGRADE | dict(more or {})))
    assert not [each for each in events if not isinstance(each, Opened)]
    return browser.heard.partition(b"\r\n")[0].decode()


def switched(browser: Browser, path: str = "/v3/watch") -> list[HttpEvent]:
    """Upgrade to WebSocket and return the resulting application events."""
    events = browser.say(request_of("GET", path, "", UPGRADE))
    head, _, rest = browser.heard.partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 101 Switching Protocols\r\n")
    # This accept value comes from the example in RFC 6455.
    assert b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" in head
    browser.heard = rest
    return events


def frames(browser: Browser) -> list[tuple[int, bytes]]:
    """Consume and return the received frames, whose payloads must be shorter than 126 bytes."""
    heard, browser.heard = browser.heard, b""
    found = []
    while heard:
        size = heard[1]
        assert size < 126
        found.append((heard[0] & 0xF, heard[2 : 2 + size]))
        heard = heard[2 + size :]
    return found


def test_a_watch() -> None:
    browser = Browser()
    (opened,) = switched(browser)
    assert isinstance(opened, Opened)
    (message,) = browser.say(masked(TEXT_FRAME, CREATE))
    assert isinstance(message, StreamMessage)
    assert pb.WatchRequest.FromString(message.message).create_request.key == b"foo"
    created = pb.WatchResponse(created=True, watch_id=7).SerializeToString()
    assert browser.transport.send(opened.token, created) is SendResult.TAKEN
    browser.listen()
    ((opcode, text),) = frames(browser)
    assert opcode == TEXT_FRAME
    assert json.loads(text) == {"result": {"created": True, "watch_id": "7"}}
    (again,) = browser.say(masked(BINARY_FRAME, CREATE + b"\n"))
    assert isinstance(again, StreamMessage)


@pytest.mark.parametrize(("size", "count"), [(1, 1), (200, 1), (100_000, 3), (100_000, 170)])
def test_a_response_is_one_frame_unless_it_exceeds_16_mib(size: int, count: int) -> None:
    browser, client, value = Browser(), Connection(CLIENT), b"x" * size
    (opened,) = switched(browser)
    response = pb.WatchResponse(events=[{"kv": {"value": value}}] * count)
    browser.transport.send(opened.token, response.SerializeToString())
    while browser.transport.has_output:
        client.receive_data(b"".join(each.data for each in browser.transport.take_output()))
    parts = list(client.events())
    assert (len(parts) > 1) == (size * count > 16 << 20)
    assert [each.message_finished for each in parts] == [False] * (len(parts) - 1) + [True]
    events = json.loads("".join(each.data for each in parts))["result"]["events"]
    assert [base64.b64decode(each["kv"]["value"]) for each in events] == [value] * count


def test_a_browser_sends_its_token_as_a_subprotocol() -> None:
    browser = Browser()
    headers = UPGRADE | {"Sec-WebSocket-Protocol": "Bearer, al.token"}
    (opened,) = browser.say(request_of("GET", "/v3/watch", "", headers))
    assert isinstance(opened, Opened)
    assert opened.head.token == "al.token"
    # Browsers close the connection if the server does not echo the subprotocol that they offered.
    assert b"Sec-WebSocket-Protocol: Bearer\r\n" in browser.heard


def test_what_comes_with_the_request_is_not_lost() -> None:
    browser = Browser()
    request = request_of("GET", "/v3/watch", "", UPGRADE).encode()
    events = browser.say(request + masked(TEXT_FRAME, CREATE) * 2)
    assert [type(each) for each in events] == [Opened, StreamMessage, StreamMessage]


def test_the_loop_is_idle_while_a_stalled_disk_holds_up_wsproto(monkeypatch) -> None:
    browser, disk = Browser(), threading.Event()
    monkeypatch.setattr(web_socket, "import_module", lambda _name: disk.wait())
    web_socket._loading.cache_clear()
    try:
        assert browser.say(request_of("GET", "/v3/watch", "", UPGRADE)) == []
        assert not browser.transport.has_output
        assert browser.say(masked(TEXT_FRAME, CREATE)) + browser.wait(100.0) == []
        assert not browser.transport.has_output
    finally:
        disk.set()
    wait_until(web_socket.is_loaded, "wsproto is loaded")
    assert [type(each) for each in browser.wait(0.1)] == [Opened, StreamMessage]
    assert browser.status() == 101


def test_a_call_with_one_question() -> None:
    browser = Browser()
    assert switched(browser, "/v3/election/observe") == []
    (call,) = browser.say(masked(TEXT_FRAME, b'{"name":"Zm9v"}') * 2)
    assert isinstance(call, Call), "what follows the question is not looked at"
    browser.transport.finish(call.token, GrpcStatus(Code.UNAVAILABLE, "no"))
    browser.listen()
    (_, error), (end, _) = frames(browser)
    assert json.loads(error) == {"error": {"code": 14, "message": "no"}}
    assert end == CLOSE
    assert call.head.method.metrics.handled[Code.UNAVAILABLE] == 1


def test_the_end_of_a_call_ends_the_socket() -> None:
    browser = Browser()
    (opened,) = switched(browser)
    browser.transport.finish(opened.token)
    browser.listen()
    assert frames(browser) == [(CLOSE, b"\x03\xe8")]
    assert not browser.is_closed, "the client may read it first"
    browser.wait(2.5)
    assert browser.is_closed


def test_the_client_closes() -> None:
    browser = Browser()
    (opened,) = switched(browser)
    (closed,) = endings(browser.say(masked(CLOSE, b"\x03\xe9bye") + masked(TEXT_FRAME, CREATE)))
    assert (closed.token, closed.ending) == (opened.token, CloseReason.CANCELLED)
    assert frames(browser) == [(CLOSE, b"\x03\xe9")]
    assert browser.transport.send(opened.token, b"") is SendResult.GONE


def test_pings_are_answered_and_a_flood_of_them_is_not_kept() -> None:
    browser = Browser(queue_bytes_max=100)
    switched(browser)
    assert browser.say(masked(PING, b"are you there")) == []
    assert frames(browser) == [(0xA, b"are you there")]
    (closed,) = endings(browser.say(masked(PING, b"x" * 125) * 10))
    assert closed.ending is CloseReason.LOST
    assert browser.is_closed


def test_a_close_without_a_code_is_normal() -> None:
    browser = Browser()
    switched(browser)
    (closed,) = endings(browser.say(masked(CLOSE, b"")))
    assert closed.ending is CloseReason.CANCELLED
    assert frames(browser) == [(CLOSE, b"\x03\xe8")]


@pytest.mark.parametrize("step", [1, 3, 64])
def test_frames_may_be_cut_anywhere(step: int) -> None:
    browser = Browser()
    switched(browser)
    text = '{"é":0,'.encode() + CREATE[1:] + b" " * 200
    said = masked(TEXT_FRAME, text[:3], is_final=False) + masked(PING, b"p")
    said += masked(CONTINUATION, b"", is_final=False) + masked(CONTINUATION, text[3:])
    (message,) = [e for at in range(0, len(said), step) for e in browser.say(said[at : at + step])]
    assert pb.WatchRequest.FromString(message.message).create_request.key == b"foo"
    assert frames(browser) == [(0xA, b"p")]


def test_text_that_is_not_utf_8_ends_the_call() -> None:
    browser = Browser()
    switched(browser)
    (closed,) = endings(browser.say(masked(TEXT_FRAME, b'{"\xff')))
    assert closed.ending is CloseReason.REFUSED
    ((opcode, payload),) = frames(browser)
    assert (opcode, int.from_bytes(payload[:2])) == (CLOSE, 1007)


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"GET / HTTP/1.1\r\n\r\n", id="HTTP"),
        pytest.param(b"\x81\x05Hello", id="not masked"),
        pytest.param(masked(CONTINUATION, b" "), id="continuation of nothing"),
        pytest.param(masked(TEXT_FRAME, b" ", is_final=False) * 2, id="message within a message"),
        pytest.param(masked(PING, b"x", is_final=False), id="ping in chunks"),
        pytest.param(masked(PING, b"x" * 126), id="ping too large"),
        pytest.param(masked(0x3, b"x"), id="unknown"),
        pytest.param(b"\xc1\x80" + bytes(4), id="reserved bit"),
        pytest.param(b"\x81" + b"\xff" * 9 + bytes(4), id="length"),
    ],
)
def test_what_is_no_frame_ends_the_call(data: bytes) -> None:
    browser = Browser()
    switched(browser)
    (closed,) = endings(browser.say(data))
    assert closed.ending is CloseReason.REFUSED
    ((opcode, payload),) = frames(browser)
    assert (opcode, payload[:2]) == (CLOSE, b"\x03\xea")


def test_what_is_no_json_ends_the_call() -> None:
    browser = Browser()
    switched(browser)
    (closed,) = endings(browser.say(masked(TEXT_FRAME, b"create")))
    assert closed.ending is CloseReason.REFUSED
    (_, error), _ = frames(browser)
    assert json.loads(error)["error"]["code"] == Code.INVALID_ARGUMENT


def test_a_message_that_does_not_end_is_bounded() -> None:
    browser = Browser(message_bytes_max=1024)
    switched(browser)
    said = masked(TEXT_FRAME, b'{"x":"' + b"y" * 70_000, is_final=False)
    (closed,) = endings(browser.say(said))
    assert closed.ending is CloseReason.REFUSED


def test_a_client_that_leaves() -> None:
    browser = Browser()
    switched(browser)
    browser.transport.lost(browser.number)
    (closed,) = endings(browser.transport.take_events())
    assert closed.ending is CloseReason.LOST


def test_silence_is_no_reason_to_end() -> None:
    browser = Browser()
    switched(browser)
    assert browser.wait(10_000.0) == []
    assert not browser.is_closed


def test_a_lease_is_kept_alive_and_the_server_may_slow_its_client_down() -> None:
    browser = Browser(held_bytes_max=200)
    (opened,) = switched(browser, "/v3/lease/keepalive")
    browser.transport.hold(opened.token)
    assert browser.say(masked(TEXT_FRAME, b'{"ID":"5"}')) == []
    browser.transport.release(opened.token)
    (message,) = browser.listen()
    assert isinstance(message, StreamMessage)
    assert pb.LeaseKeepAliveRequest.FromString(message.message).ID == 5
    browser.transport.hold(opened.token)
    (closed,) = endings(browser.say(masked(TEXT_FRAME, b'{"ID":"5"}') * 5))
    assert closed.ending is CloseReason.REFUSED
    assert not [each for each in browser.listen() if isinstance(each, HalfClosed)]


@pytest.mark.parametrize(
    ("path", "more", "first"),
    [
        ("/v3/watch", {"Sec-WebSocket-Version": "8"}, "HTTP/1.1 426 Upgrade Required"),
        ("/v3/watch", {"Sec-WebSocket-Key": "short"}, "HTTP/1.1 400 Bad Request"),
        ("/v3/watch", {"Upgrade": "h2c"}, "HTTP/1.1 501 Not Implemented"),
        ("/v3/kv/range", {}, "HTTP/1.1 501 Not Implemented"),
        ("/v3/nowhere", {}, "HTTP/1.1 404 Not Found"),
    ],
)
def test_who_gets_none(path: str, more: Mapping[str, str], first: str) -> None:
    browser = Browser()
    assert asked(browser, path, more) == first
    # The connection is still usable after the rejected upgrade.
    browser.heard = b""
    assert asked(browser) == "HTTP/1.1 101 Switching Protocols"


def test_a_page_from_elsewhere_gets_none() -> None:
    assert asked(Browser(), more={"Origin": "https://good.example"}) == "HTTP/1.1 403 Forbidden"
    browser = Browser(cors=("https://good.example",))
    assert asked(browser, more={"Origin": "https://bad.example"}) == "HTTP/1.1 403 Forbidden"
    browser.heard = b""
    good = asked(browser, more={"Origin": "https://good.example"})
    assert good == "HTTP/1.1 101 Switching Protocols"
