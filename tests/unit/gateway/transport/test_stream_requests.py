"""Tests, using curl, that plain HTTP/2 requests reach the same server as HTTP/1.1 requests."""

from __future__ import annotations

import asyncio
import json
import shutil
import socket
from collections.abc import Sequence

import pytest
import uvloop

from tests.unit.gateway.stage import options_of
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.transport.grpc_server import GrpcServer
from zetcd.gateway.transport.http import HttpEvent, HttpRequest, HttpResponse
from zetcd.gateway.transport.http_server import HttpServer

pytestmark = pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl")

PATIENCE_SECONDS = 20
LARGE = HttpResponse(200, "text/plain", bytes(3_000_000))
VERSION = b'{"etcdserver":"0.1.0","etcdcluster":"not_decided","storage":"3.6.0"}'


class Application:
    """Serves /metrics directly and passes all other requests to the gateway."""

    def __init__(self, core: EtcdGateway) -> None:
        self._core = core

    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        for event in events:
            if isinstance(event, HttpRequest) and event.request.path == "/metrics":
                self._core.http.respond(event.token, LARGE)
            else:
                self._core.step_calls([event], now)
        self._core.ready(now)


async def asked(*arguments: str) -> tuple[int, dict[str, str], bytes]:
    """Run curl against a gateway and return the response status, headers and body."""
    loop = asyncio.get_running_loop()
    core = EtcdGateway(options_of())
    application = Application(core)
    http = HttpServer(core.http, application, loop=loop)
    server = GrpcServer(core.transport, application, loop=loop, take_over=http.adopt)
    server.serve_requests(http.adopt)
    listener = socket.create_server(("127.0.0.1", 0))
    await server.listen(listener)
    *options, path = arguments
    url = f"http://127.0.0.1:{listener.getsockname()[1]}{path}"
    process = await asyncio.create_subprocess_exec(
        *("curl", "-sSi", "--http2-prior-knowledge", "-m", str(PATIENCE_SECONDS), *options, url),
        stdout=asyncio.subprocess.PIPE,
    )
    output, _ = await process.communicate()
    await http.stop(0.1)
    await server.stop(0.1)
    assert process.returncode == 0
    assert core.http.connection_count == core.transport.stream_count == 0
    head, _, body = output.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    assert first.startswith("HTTP/2 ")
    return int(first.split()[1]), dict(line.split(": ", 1) for line in lines), body


def ask(*arguments: str) -> tuple[int, dict[str, str], bytes]:
    return uvloop.run(asked(*arguments))


def test_an_endpoint_is_served() -> None:
    status, headers, body = ask("/version")
    assert (status, headers["content-type"], body) == (200, "application/json", VERSION)
    assert "connection" not in headers


def test_a_header_may_hold_any_byte_that_http_allows() -> None:
    assert ask("-H", "cookie: name=Zoë", "/version")[::2] == (200, VERSION)
    assert ask("--request-target", "/zoë", "/")[0] == 400


def test_a_large_answer_is_paced() -> None:
    status, headers, body = ask("/metrics")
    assert (status, int(headers["content-length"])) == (200, len(LARGE.body))
    assert body == LARGE.body


@pytest.mark.parametrize("options", [(), ("-H", "transfer-encoding: chunked")])
def test_a_call_of_the_json_gateway_is_served(options: tuple[str, ...]) -> None:
    status, _, body = ask(*options, "-d", '{"key": "?"}', "/v3/kv/put")
    assert (status, json.loads(body)["message"]) == (400, "key: expected base64, got '?'")


def test_what_is_not_there_is_said_as_usual() -> None:
    assert ask("/nowhere")[::2] == (404, b"404 page not found\n")
    assert ask("-I", "/nowhere")[::2] == (404, b"")
    status, headers, _ = ask("-X", "POST", "//v3/kv/range")
    assert (status, headers["location"]) == (307, "/v3/kv/range")


def test_a_body_that_nobody_wants_is_answered_before_its_end() -> None:
    status, _, body = ask("-d", "x" * 100_000, "/nowhere")
    assert (status, body) == (404, b"404 page not found\n")
