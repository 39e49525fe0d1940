"""A port that a test can connect to any member, or to none."""

import asyncio
import contextlib
import socket

from tests.ports import free_port
from tests.rig.loop_thread import LoopThread
from tests.rig.proxy import copy_bytes, serve_caller


class Relay:
    """Forwards a port to the member at a URL, or to nobody, and records what the clients send."""

    def __init__(self, scheme, on_visit=lambda _: None, host="127.0.0.1"):
        self._on_visit = on_visit
        self._port, self._target, self._writers = free_port(), None, []
        self.url, self.heard = f"{scheme}://{host}:{self._port}", bytearray()
        self._thread = LoopThread("relay")
        listening = asyncio.start_server(self._serve, socket.gethostbyname(host), self._port)
        self._server = self._thread.call(listening)

    async def _serve(self, reader, writer):
        async def record(member):
            while chunk := await reader.read(65536):
                self.heard += chunk
                member.write(chunk)

        self._on_visit(self)
        self._writers.append(writer)
        with contextlib.closing(writer):
            if self._target:
                relay = lambda _, ends: [record(ends[1]), copy_bytes(ends[0], writer)]  # noqa: E731
                await serve_caller(self._target, relay, reader, writer)

    def route(self, url):
        def switch():
            self._target = url and ("127.0.0.1", int(url.rpartition(":")[2]))
            self.heard.clear()
            while self._writers:
                self._writers.pop().transport.abort()

        self._thread.do(switch)

    def close(self):
        self.route(None)
        self._thread.do(self._server.close)
        self._thread.close()
