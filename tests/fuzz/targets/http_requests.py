"""Fuzzes the raw bytes on an HTTP/1.1 connection."""

from __future__ import annotations

from tests.fuzz.samples import small_cluster
from tests.unit.gateway.transport.http.browser import chunk, request_of

_HEADERS = {
    "Origin": "http://a:1",
    "Authorization": "a.1",
    "Grpc-Timeout": "5S",
    "Grpc-Metadata-A": "b",
}


def samples():
    stream = "POST /v3/watch HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
    texts = (
        request_of("POST", "/v3beta/kv/put", '{"key":"YQ=="}', _HEADERS) * 2,
        request_of("POST", "/v3/kv/range", '{"key":"YQ=="}', {"Expect": "100-continue"}),
        request_of("GET", "/health?serializable=true&exclude=NOSPACE", "", _HEADERS),
        request_of("GET", "http://a/readyz?verbose&exclude=a%20b", "", {"Accept-Encoding": "gzip"}),
        request_of("HEAD", "//version/../version?a=<b>"),
        request_of("OPTIONS", "*", "", _HEADERS),
        request_of("GET", "/metrics"),
        stream
        + chunk('{"create_request":{"key":"YQ=="}}')
        + chunk('{"progress_request":{}}')
        + chunk(""),
    )
    return [text.encode() for text in texts]


def feed(data):
    stage = small_cluster()
    number = stage.connect(data[: len(data) // 2])
    stage.turn()
    stage.gateway.http.receive(number, data[len(data) // 2 :], stage.now)
    assert stage.is_serving()
    stage.gateway.http.lost(number)
    assert stage.gateway.http.queued_bytes_total == 0
