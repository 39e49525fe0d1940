"""Tests for the socket server's processing loop, using HTTP/1.1 as the protocol."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Sequence

import pytest
import uvloop

from tests.unit.gateway.transport.http.browser import PING, UPGRADE, Browser, masked, request_of
from zetcd.common.defects import Defects
from zetcd.gateway.transport.http import (
    HttpEvent,
    HttpOptions,
    HttpRequest,
    HttpResponse,
    HttpTransport,
    ListenerKind,
)
from zetcd.gateway.transport.http_server import WEB_SOCKET_SLICE_BYTES, HttpServer

REQUEST = b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"
ANSWER = HttpResponse(200, "text/plain", b"metrics")
PATIENCE_SECONDS = 20.0


class Application:
    """Records incoming requests, and optionally raises an exception on the first call."""

    def __init__(self, failure: Exception | None = None) -> None:
        self.failure = failure
        self.has_failed = asyncio.Event()
        self.requests: asyncio.Queue[HttpRequest] = asyncio.Queue()

    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        failure, self.failure = self.failure, None
        if failure is not None:
            self.has_failed.set()
            raise failure
        for event in events:
            assert isinstance(event, HttpRequest)
            self.requests.put_nowait(event)


class Ignoring:
    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        """Leave every call open."""


async def started(
    application: Application, options: HttpOptions
) -> tuple[HttpServer, HttpTransport, socket.socket]:
    """Return a server, its transport and its listener."""
    loop = asyncio.get_running_loop()
    # As in the gateway, an error on one socket must not affect anything else.
    loop.set_exception_handler(lambda _loop, _context: None)
    transport = HttpTransport({}, {each: frozenset({"/metrics"}) for each in ListenerKind}, options)
    server = HttpServer(transport, application, loop=loop)
    listener = socket.create_server(("127.0.0.1", 0))
    await server.listen_on(listener, ListenerKind.CLIENT)
    return server, transport, listener


async def ask(listener: socket.socket) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Send a request on a new connection."""
    reader, writer = await asyncio.open_connection(*listener.getsockname())
    writer.write(REQUEST)
    return reader, writer


async def end(server: HttpServer, *writers: asyncio.StreamWriter) -> None:
    """Close the client connections and stop the server."""
    for writer in writers:
        writer.close()
        await writer.wait_closed()
    await server.stop(0)


def test_a_failure_of_the_system_in_one_turn_does_not_end_all_turns() -> None:
    async def main() -> bytes:
        application = Application(OSError(24, "Too many open files"))
        server, transport, listener = await started(application, HttpOptions())
        _, unanswered = await ask(listener)
        async with asyncio.timeout(PATIENCE_SECONDS):
            await application.has_failed.wait()
            reader, answered = await ask(listener)
            transport.respond((await application.requests.get()).token, ANSWER)
            server.flush()
            data = await reader.readuntil(ANSWER.body)
        await end(server, unanswered, answered)
        return data

    assert uvloop.run(main()).startswith(b"HTTP/1.1 200 OK\r\n")


@pytest.mark.parametrize("count", [0, 1, 2])
def test_a_client_that_closes_its_sending_half_gets_its_answers_and_then_the_end(count) -> None:
    large = ANSWER._replace(body=bytes(3_000_000))

    async def main() -> bytes:
        application = Application()
        server, transport, listener = await started(application, HttpOptions(handshake_timeout=600))
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        writer.write(REQUEST * count + b"GET /unfinished")
        writer.write_eof()
        async with asyncio.timeout(PATIENCE_SECONDS):
            for _ in range(count):
                request = await application.requests.get()
                while not transport._connections[1].has_input_ended:  # noqa: ASYNC110  # no event
                    await asyncio.sleep(0.01)
                transport.respond(request.token, large)
                server.flush()
            data = await reader.read()
        assert transport.connection_count == 0
        await end(server, writer)
        return data

    data = uvloop.run(main())
    assert (data.count(b"200 OK"), data.count(0)) == (count, count * len(large.body))


def test_an_answer_outside_of_a_turn_sets_the_timer_that_it_makes_necessary() -> None:
    async def main() -> bytes:
        application = Application()
        options = HttpOptions(idle_timeout=0.2, handshake_timeout=0.2)
        server, transport, listener = await started(application, options)
        reader, writer = await ask(listener)
        async with asyncio.timeout(PATIENCE_SECONDS):
            request = await application.requests.get()
            # No timeout applies while the request awaits its response, so the existing timer expires without being
            # rearmed.
            while server._timer is not None:  # noqa: ASYNC110  # timers tell nobody
                await asyncio.sleep(0.01)
            transport.respond(request.token, ANSWER)
            server.flush()
            data = await reader.read()
        await end(server, writer)
        return data

    assert uvloop.run(main()).endswith(ANSWER.body)


def test_an_exception_in_a_handshake_ends_that_connection_and_is_reported_once() -> None:
    reports: list[str] = []

    async def main() -> bytes:
        application = Application()
        server, transport, listener = await started(application, HttpOptions())
        server.defects = Defects(lambda what, _error: reports.append(what), lambda _error: False)
        server.admits = lambda _socket: 1 // 0
        for _ in range(2):
            reader, writer = await asyncio.open_connection(*listener.getsockname())
            with contextlib.suppress(ConnectionError):
                assert await asyncio.wait_for(reader.read(), PATIENCE_SECONDS) == b""
            writer.close()
        server.admits = None
        # Also make the request arrive in many small reads.
        server.read_bytes_max = 3
        reader, writer = await ask(listener)
        request = await asyncio.wait_for(application.requests.get(), PATIENCE_SECONDS)
        transport.respond(request.token, ANSWER)
        server.flush()
        answer = await asyncio.wait_for(reader.readuntil(ANSWER.body), PATIENCE_SECONDS)
        await end(server, writer)
        return answer

    assert uvloop.run(main()).startswith(b"HTTP/1.1 200")
    assert reports == ["a handshake"]


def test_a_web_socket_is_parsed_in_short_slices() -> None:
    pings, pongs = masked(PING, b"") * 10_000, b"\x8a\x00" * 10_000

    async def main() -> list[int]:
        transport = Browser().transport
        server = HttpServer(transport, Ignoring(), loop=asyncio.get_running_loop())
        listener = socket.create_server(("127.0.0.1", 0))
        await server.listen_on(listener, ListenerKind.CLIENT)
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        writer.write(request_of("GET", "/v3/watch", "", UPGRADE).encode())
        await reader.readuntil(b"\r\n\r\n")
        writer.write(pings)
        answer, steps = asyncio.create_task(reader.readexactly(len(pongs))), []
        while not answer.done():
            before = transport.received_bytes
            await asyncio.sleep(0)
            steps.append(transport.received_bytes - before)
        assert answer.result() == pongs
        await end(server, writer)
        return steps

    # The loop may run the first two slices of a read between two turns of this task.
    assert max(uvloop.run(main())) <= 2 * WEB_SOCKET_SLICE_BYTES
