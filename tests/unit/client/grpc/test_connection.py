"""Tests for the HTTP/2 client, run against the gateway's HTTP/2 server.

The server is tested separately against other clients.
"""

from __future__ import annotations

import hpack
import pytest

from tests.unit.client.grpc.server import BIDI, STREAM, UNARY, Pair
from tests.unit.gateway.transport.grpc.peer import parse
from zetcd.api.http2.codes import ConnectionFault, ErrorCode
from zetcd.api.http2.frames import (
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PING,
    PREFACE,
    SETTINGS_HEADER_TABLE_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
    pack_frame,
    pack_goaway,
    pack_ping,
    pack_rst_stream,
    pack_settings,
)
from zetcd.api.http2.hpack import pack_field, pack_status
from zetcd.client.grpc.connection import (
    UNREAD_BYTES_MAX,
    CallEnded,
    Connection,
    GoAwayReceived,
    MessageReceived,
    Pong,
)
from zetcd.errors import Code
from zetcd.gateway.transport.grpc import CloseReason, GrpcStatus
from zetcd.gateway.transport.grpc.events import Call, Closed, HalfClosed

LARGE = bytes(range(256)) * 20_000  # 5 MB, which exceeds every flow-control window.


def test_a_call_and_its_answer() -> None:
    pair = Pair()
    stream_id = pair.client.call(UNARY, b"question", {"grpc-timeout": "500m", "token": "t"})
    pair.exchange()
    (call,) = pair.seen
    assert isinstance(call, Call)
    assert (call.message, call.deadline, call.head.get("token")) == (b"question", 0.5, "t")
    pair.server.respond_unary(call.token, b"answer")
    events = pair.exchange()
    assert events == [
        MessageReceived(stream_id, b"answer"),
        CallEnded(stream_id, GrpcStatus(Code.OK)),
    ]
    assert not pair.client.is_busy


def test_calls_suit_a_server_without_a_header_table() -> None:
    client = Connection(authority="h:1", scheme="http", agent="test/1")
    client.receive(pack_settings({SETTINGS_HEADER_TABLE_SIZE: 0}))
    for path in (UNARY, STREAM):
        client.call(path, b"", {})
    decoder = hpack.Decoder()
    decoder.max_allowed_table_size = 0
    frames = parse(bytes(client.output).removeprefix(PREFACE))
    blocks = [dict(decoder.decode(each.payload)) for each in frames if each.kind == HEADERS]
    assert [each[":path"] for each in blocks] == [UNARY, STREAM]


def test_messages_larger_than_every_window_arrive_whole() -> None:
    pair = Pair(message_bytes_max=len(LARGE))
    stream_id = pair.client.call(UNARY, LARGE, {})
    pair.exchange()
    assert pair.messages() == [LARGE]
    pair.server.respond_unary(pair.last_token(), LARGE[::-1])
    assert pair.exchange()[0] == MessageReceived(stream_id, LARGE[::-1])


def test_an_error_keeps_its_code_and_every_character_of_its_text() -> None:
    pair = Pair()
    stream_id = pair.client.call(UNARY, b"", {})
    pair.exchange()
    status = GrpcStatus(Code.OUT_OF_RANGE, "etcdserver: 100 % größer\n")
    pair.server.finish(pair.last_token(), status)
    assert pair.exchange() == [CallEnded(stream_id, status)]


def test_a_stream_in_both_directions() -> None:
    pair = Pair()
    stream_id = pair.client.call(BIDI, b"one", {}, ends=False)
    pair.exchange()
    pair.server.send(pair.last_token(), b"1")
    assert pair.exchange() == [MessageReceived(stream_id, b"1")]
    pair.client.send(stream_id, b"two", ends=True)
    pair.exchange()
    assert pair.messages() == [b"one", b"two"]
    assert isinstance(pair.seen[-1], HalfClosed)


def test_a_call_that_was_cancelled_says_nothing_more() -> None:
    pair = Pair()
    pair.client.cancel(pair.client.call(BIDI, b"one", {}, ends=False))
    assert pair.exchange() == []
    stream_id = pair.client.call(BIDI, b"two", {}, ends=False)
    pair.exchange()
    token = pair.last_token()
    pair.client.cancel(stream_id)
    pair.server.send(token, b"late")
    assert pair.exchange() == []
    assert Closed(token, CloseReason.CANCELLED) in pair.seen


def test_whoever_does_not_read_a_stream_holds_up_that_stream_only() -> None:
    pair = Pair()
    stream_id = pair.client.call(STREAM, b"", {})
    pair.exchange()
    token, part = pair.last_token(), bytes(500_000)
    sent = received = 0
    for _ in range(100):
        if pair.server.queued_bytes(token) < len(part):
            pair.server.send(token, part)
            sent += 1
        received += len(pair.exchange())
    assert UNREAD_BYTES_MAX <= received * len(part) <= 2 * UNREAD_BYTES_MAX
    assert sent < 100
    # Other calls are unaffected, and the blocked stream resumes once its messages have been read.
    pair.client.call(UNARY, b"", {})
    pair.exchange()
    pair.server.respond_unary(pair.last_token(), b"")
    assert len(pair.exchange()) == 2
    pair.client.consumed(stream_id, received * len(part))
    assert [type(each) for each in pair.exchange()] == [MessageReceived] * (sent - received)


def settled() -> Connection:
    """Return a connection that has received the server's settings and has one call in progress."""
    connection = Connection(authority="h:1", scheme="http", agent="test/1")
    assert connection.receive(pack_settings({SETTINGS_MAX_CONCURRENT_STREAMS: 7})) == []
    assert connection.calls_max == 7
    assert connection.call(UNARY, b"", {}) == 1
    return connection


def test_pings_go_both_ways() -> None:
    connection = settled()
    connection.output.clear()
    assert connection.receive(pack_ping(b"12345678", is_ack=False)) == []
    assert connection.output == pack_ping(b"12345678", is_ack=True)
    connection.ping()
    assert connection.receive(pack_ping(b"zetcdctl", is_ack=True)) == [Pong()]


def test_a_server_that_leaves_names_the_calls_it_never_looked_at() -> None:
    connection = settled()
    connection.call(UNARY, b"", {})
    assert connection.receive(pack_goaway(1, 0, "bye")) == [
        CallEnded(3, GrpcStatus(Code.UNAVAILABLE, "bye"), is_untouched=True),
        GoAwayReceived("bye"),
    ]
    assert connection.is_busy


@pytest.mark.parametrize(
    ("reset", "code", "is_untouched"),
    [
        (ErrorCode.REFUSED_STREAM, Code.UNAVAILABLE, True),
        (ErrorCode.CANCEL, Code.CANCELED, False),
        (ErrorCode.PROTOCOL_ERROR, Code.INTERNAL, False),
        (77, Code.INTERNAL, False),
    ],
)
def test_a_call_that_the_server_resets(reset: int, code: Code, is_untouched: bool) -> None:
    (ended,) = settled().receive(pack_rst_stream(1, reset))
    assert isinstance(ended, CallEnded)
    assert (ended.status.code, ended.is_untouched) == (code, is_untouched)


def test_an_answer_that_is_not_grpcs() -> None:
    block = pack_status(404) + pack_field(b"content-type", b"text/plain")
    (ended,) = settled().receive(pack_frame(HEADERS, END_HEADERS, 1, block))
    assert ended == CallEnded(
        1, GrpcStatus(Code.UNIMPLEMENTED, "not a gRPC response: HTTP status 404")
    )
    (ended,) = settled().receive(pack_frame(HEADERS, END_HEADERS | END_STREAM, 1, pack_status(200)))
    assert isinstance(ended, CallEnded)
    assert ended.status.code is Code.UNKNOWN


@pytest.mark.parametrize(
    ("http", "code"),
    [
        (400, Code.INTERNAL),
        (401, Code.UNAUTHENTICATED),
        (403, Code.PERMISSION_DENIED),
        *((each, Code.UNAVAILABLE) for each in (429, 502, 503, 504)),
        (500, Code.UNKNOWN),
    ],
)
def test_a_proxys_status_is_mapped_as_in_grpc(http: int, code: Code) -> None:
    (ended,) = settled().receive(pack_frame(HEADERS, END_HEADERS, 1, pack_status(http)))
    assert isinstance(ended, CallEnded)
    # A proxy may have passed the call on before it gave up.
    assert (ended.status.code, ended.is_untouched) == (code, False)


@pytest.mark.parametrize(
    "data",
    [b"HTTP/1.1 400 Bad Request\r\n\r\n", b"\xff\0\0\0\0\0\0\0\1\x7f", b"\x00\x40\x01" + bytes(6)],
)
def test_what_is_no_http2_ends_the_connection(data: bytes) -> None:
    with pytest.raises(ConnectionFault):
        Connection(authority="h:1", scheme="http", agent="test/1").receive(data)


def test_unknown_frames_are_passed_over() -> None:
    assert (
        settled().receive(pack_frame(0xEE, 0xFF, 1, b"later") + pack_frame(PING, 0, 0, b"8" * 8))
        == []
    )
