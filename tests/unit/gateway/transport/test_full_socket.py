"""Tests on real sockets that a server notices a slow reader, and closes only after all of its output."""

from __future__ import annotations

import asyncio
import socket
import ssl

import pytest
import uvloop

from tests.certificates import Authority, client_context
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.gateway.transport.http import HttpOptions, HttpResponse, HttpTransport, ListenerKind
from zetcd.gateway.transport.http_server import HttpServer

BODY = bytes(16_000_000)


class Application:
    """Responds to every request with the same body."""

    def __init__(self, options):
        self.transport = HttpTransport({}, {ListenerKind.CLIENT: frozenset({"/metrics"})}, options)

    def handle(self, events, now):
        for event in events:
            self.transport.respond(event.token, HttpResponse(200, "text/plain", BODY))


@pytest.fixture(params=["plain", "tls"])
def contexts(request, tmp_path):
    """Return the TLS contexts of the server and the client."""
    if request.param == "plain":
        return None, None
    authority = Authority(tmp_path)
    issued = authority.issue("server", hosts=("localhost",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)
    return context, client_context(authority.file)


async def serve(contexts, read, **options):
    """Request the body with ``Connection: close``, and return what ``read`` makes of the response."""
    application = Application(HttpOptions(**options))
    server = HttpServer(application.transport, application, loop=asyncio.get_running_loop())
    listener = socket.create_server(("127.0.0.1", 0))
    await server.listen_on(listener, ListenerKind.CLIENT, contexts[0])

    def ask():
        client = socket.socket()
        client.settimeout(PATIENCE_SECONDS)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 131_072)
        client.connect(listener.getsockname())
        if contexts[1]:
            client = contexts[1].wrap_socket(client, server_hostname="localhost")
        with client, client.makefile("rb") as response:
            client.sendall(b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            while response.readline().strip():
                pass
            return read(server, response)

    try:
        return await asyncio.to_thread(ask)
    finally:
        await server.stop(0)


def test_reading_counts_although_the_socket_stays_paused(contexts):
    def read(server, response):
        transport, body = server.transport, bytearray()
        (connection,) = transport._connections.values()

        def is_noticed():
            body.extend(response.read(4_000))
            return connection.is_paused and connection.sent_bytes > transport.sent_bytes

        wait_until(is_noticed)
        return body + response.read()

    assert len(uvloop.run(serve(contexts, read))) == len(BODY)


def test_a_client_that_stops_reading_loses_its_socket_and_its_memory(contexts):
    def read(server, _response):
        wait_until(lambda: not server._connections)
        return server.transport.queued_bytes_total

    assert uvloop.run(serve(contexts, read, write_stall_timeout=0.2)) == 0
