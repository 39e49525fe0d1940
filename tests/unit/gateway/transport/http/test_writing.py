"""Tests for writing complete responses, line-delimited streams and lists that are sent in parts."""

from __future__ import annotations

import json

import pytest

from tests.unit.gateway.transport.http.browser import Browser, chunk, request_of
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.grpc import Call, GrpcStatus, Opened, SendResult, Writable
from zetcd.gateway.transport.http import HttpRequest, HttpResponse
from zetcd.gateway.transport.http.writing import error_body, http_status, stream_error


def test_an_answer_is_json() -> None:
    browser = Browser()
    call = browser.call("/v3/kv/put")
    header = pb.ResponseHeader(cluster_id=1, revision=2)
    browser.transport.respond_unary(call.token, pb.PutResponse(header=header).SerializeToString())
    browser.listen()
    status, headers, body = browser.answer()
    assert status == 200
    assert headers["content-type"] == "application/json"
    assert body == b'{"header":{"cluster_id":"1","revision":"2"}}'
    assert not browser.is_closed
    assert call.head.method.metrics.handled[Code.OK] == 1


def test_an_error_is_json() -> None:
    browser = Browser()
    call = browser.call("/v3/lease/revoke")
    status = GrpcStatus(Code.NOT_FOUND, "etcdserver: requested lease not found")
    browser.transport.finish(call.token, status)
    browser.listen()
    code, headers, body = browser.answer()
    assert code == 404
    assert headers["content-type"] == "application/json"
    assert json.loads(body) == {
        "error": status.message,
        "code": 5,
        "message": status.message,
    }
    assert call.head.method.metrics.handled[Code.NOT_FOUND] == 1


def test_head_gets_the_head() -> None:
    browser = Browser()
    (asked,) = browser.say(request_of("HEAD", "/health"))
    assert isinstance(asked, HttpRequest)
    browser.transport.respond(asked.token, HttpResponse(200, "text/plain", b"fine"))
    browser.listen()
    _, headers, body = browser.answer()
    assert (headers["content-length"], body) == ("4", b"")


def test_old_clients_are_answered_until_the_end_of_the_connection() -> None:
    browser = Browser()
    (opened, _, _) = browser.say(
        'POST /v3/watch HTTP/1.0\r\nHost: a\r\nContent-Length: 24\r\n\r\n{"progress_request":{}} '
    )
    assert isinstance(opened, Opened)
    browser.transport.send(opened.token, pb.WatchResponse(created=True).SerializeToString())
    browser.transport.finish(opened.token)
    browser.listen()
    assert browser.is_closed
    assert browser.answer()[2] == b'{"result":{"created":true}}\n'


def test_a_stream_is_lines_until_it_ends() -> None:
    browser = Browser()
    opened = browser.open("/v3/watch")
    for watch_id in (0, 1):
        message = pb.WatchResponse(watch_id=watch_id, created=True).SerializeToString()
        assert browser.transport.send(opened.token, message) is SendResult.TAKEN
    browser.listen()
    assert b'{"result":{"watch_id":"1","created":true}}\n' in browser.heard
    browser.transport.finish(opened.token, GrpcStatus(Code.UNAVAILABLE, "etcdserver: no leader"))
    browser.listen()
    status, headers, body = browser.answer()
    assert status == 200
    assert headers["content-type"] == "application/json"
    assert body.splitlines()[-1] == b'{"error":{"code":14,"message":"etcdserver: no leader"}}'


def test_a_stream_that_fails_before_it_begins_says_so_in_its_status() -> None:
    browser = Browser()
    opened = browser.open("/v3/watch")
    browser.transport.finish(opened.token, GrpcStatus(Code.UNAVAILABLE, "etcdserver: no leader"))
    browser.listen()
    status, _, body = browser.answer()
    assert status == 503
    assert body == b'{"error":{"code":14,"message":"etcdserver: no leader"}}\n'


def test_a_stream_whose_client_goes_on_talking_ends_with_its_connection() -> None:
    browser = Browser()
    opened = browser.open("/v3/watch")
    browser.transport.finish(opened.token)
    assert browser.say(chunk("{}")) == []
    browser.wait(3)
    assert browser.is_closed


def part(*keys: bytes, header: pb.ResponseHeader | None = None, count: int = 0) -> bytes:
    kvs = [kv_pb2.KeyValue(key=key) for key in keys]
    return pb.RangeResponse(header=header, kvs=kvs, count=count).SerializeToString()


@pytest.mark.parametrize(
    ("other_lists", "framing"), [(3, "content-length"), (4, "transfer-encoding")]
)
def test_a_list_in_parts_is_one_body_while_memory_allows(other_lists: int, framing: str) -> None:
    browser = Browser()
    for _ in range(other_lists):
        browser.transport.begin_message(browser.call("/v3/kv/range").token, 16 * 2**20)
        browser.number = browser.transport.connect(0.0) or 0
    call = browser.call("/v3/kv/range")
    header = pb.ResponseHeader(revision=9)
    parts = [part(header=header), part(b"a", b"b"), part(b"c"), part(b"", b"d", count=5)]
    assert browser.transport.begin_message(call.token, sum(map(len, parts))) is SendResult.TAKEN
    for each in parts:
        assert browser.transport.send_part(call.token, each) is SendResult.TAKEN
    browser.transport.finish(call.token)
    browser.listen()
    _, headers, body = browser.answer()
    assert framing in headers
    assert browser.transport.queued_bytes_total == other_lists * 16 * 2**20
    assert body == (
        b'{"header":{"revision":"9"},"kvs":[{"key":"YQ=="},{"key":"Yg=="},{"key":"Yw=="},{},'
        b'{"key":"ZA=="}],"count":"5"}'
    )
    browser.get("/health")


def test_a_list_without_a_key_in_its_last_part() -> None:
    browser = Browser()
    call = browser.call("/v3/kv/range")
    parts = [part(b"a"), part()]
    browser.transport.begin_message(call.token, sum(map(len, parts)))
    for each in parts:
        browser.transport.send_part(call.token, each)
    browser.transport.finish(call.token)
    browser.listen()
    assert browser.answer()[2] == b'{"kvs":[{"key":"YQ=="}]}'


def test_a_list_that_fails_before_its_body_is_sent_is_an_ordinary_error() -> None:
    browser = Browser()
    call = browser.call("/v3/kv/range")
    browser.transport.begin_message(call.token, 1000)
    browser.transport.send_part(call.token, part(b"a"))
    browser.transport.finish(call.token, GrpcStatus(Code.OUT_OF_RANGE, "compacted"))
    browser.listen()
    assert (browser.status(), browser.transport.queued_bytes_total) == (400, 0)


@pytest.mark.parametrize("connection", ["close", "keep-alive"])
@pytest.mark.parametrize("keeps_reading", [True, False])
def test_a_body_waits_as_long_as_its_client_reads(connection: str, keeps_reading: bool) -> None:
    browser = Browser()
    transport, body = browser.transport, bytes(1_000_000)
    token = browser.get("/health", {"Connection": connection}).token
    transport.pause(browser.number, 0.0)
    transport.respond(token, HttpResponse(200, "text/plain", body))
    for _ in range(5):
        browser.wait(50)
        if keeps_reading:
            transport.record_reading(browser.number, browser.now)
    assert browser.is_closed != keeps_reading
    transport.resume(browser.number)
    browser.wait(61)
    assert browser.heard.endswith(body) == keeps_reading
    assert browser.is_closed == (connection == "close" or not keeps_reading)
    assert transport.queued_bytes_total == 0


def test_a_list_that_breaks_off_is_seen_to_be_broken() -> None:
    browser = Browser()
    call = browser.call("/v3/kv/range")
    browser.transport.begin_message(call.token, 16 * 2**20 + 1)
    browser.transport.send_part(call.token, part(b"a"))
    browser.transport.finish(call.token, GrpcStatus(Code.OUT_OF_RANGE, "compacted"))
    browser.listen()
    assert browser.is_closed
    assert not browser.heard.endswith(b"0\r\n\r\n")


def test_a_client_that_does_not_read_is_waited_for() -> None:
    browser = Browser(queue_bytes_max=1000)
    opened = browser.open("/v3/watch")
    transport = browser.transport
    transport.pause(browser.number, 0.0)
    message = pb.WatchResponse(cancel_reason="x" * 600).SerializeToString()
    sent = [transport.send(opened.token, message) for _ in range(3)]
    assert sent == [SendResult.TAKEN, SendResult.TAKEN, SendResult.FULL]
    assert browser.listen() == []
    transport.resume(browser.number)
    assert browser.listen() == [Writable(opened.token)]
    assert transport.send(opened.token, message) is SendResult.TAKEN


def test_answers_to_calls_that_are_over_are_dropped() -> None:
    browser = Browser()
    call = browser.call("/v3/kv/range")
    transport = browser.transport
    transport.lost(browser.number)
    transport.take_events()
    transport.respond_unary(call.token, b"")
    transport.finish(call.token)
    transport.respond(call.token, HttpResponse(200, "text/plain", b""))
    transport.hold(call.token)
    transport.release(call.token)
    transport.send_headers(call.token)
    assert transport.send(call.token, b"") is SendResult.GONE
    assert transport.begin_message(call.token, 1) is SendResult.GONE
    assert transport.send_part(call.token, b"") is SendResult.GONE
    assert transport.queued_bytes(call.token) == 0
    assert transport.take_output() == []


def test_a_call_of_a_stream_may_have_one_answer() -> None:
    browser = Browser()
    call = browser.call("/v3/election/observe")
    assert isinstance(call, Call)
    browser.transport.respond_unary(call.token, b"")
    browser.listen()
    assert browser.answer()[2] == b'{"result":{}}\n'


# --- errors ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("code", "status"),
    [
        (Code.CANCELED, 499),
        (Code.UNKNOWN, 500),
        (Code.INVALID_ARGUMENT, 400),
        (Code.NOT_FOUND, 404),
        (Code.PERMISSION_DENIED, 403),
        (Code.UNAUTHENTICATED, 401),
        (Code.RESOURCE_EXHAUSTED, 429),
        (Code.FAILED_PRECONDITION, 400),
        (Code.OUT_OF_RANGE, 400),
        (Code.UNIMPLEMENTED, 501),
        (Code.UNAVAILABLE, 503),
        (Code.DEADLINE_EXCEEDED, 504),
        (Code.DATA_LOSS, 500),
    ],
)
def test_every_code_has_a_status(code: Code, status: int) -> None:
    assert http_status(code) == status


def test_no_code_is_left_out() -> None:
    assert all(http_status(code) for code in Code)


def test_bodies() -> None:
    status = GrpcStatus(Code.NOT_FOUND, 'no "x"')
    assert error_body(status) == rb'{"error":"no \"x\"","code":5,"message":"no \"x\""}'
    assert stream_error(status) == b'{"error":{"code":5,"message":"no \\"x\\""}}'
