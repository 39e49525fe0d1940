"""The ``console`` command, a local proxy that forwards browser requests using the client certificate.

The proxy listens on the loopback interface and requires a random path prefix, so that other local users and other
websites cannot use the certificate. The certificate does not log the user in, so the console still prompts for a
password. Each request is forwarded over a new connection, and the response is streamed back.

When the proxy leaves a member, it repeats the reads that have no response yet, and ends the open watches, which the
page then resumes. It never repeats a write.
"""

from __future__ import annotations

import asyncio
import json
import secrets
from contextlib import closing, suppress
from typing import Final

import click
import h11

from zetcd.api.calls import CALLS, COMPOSED, RetryPolicy, Route
from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.console_members import READ_BYTES, Members, Streams, head
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments
from zetcd.errors import Code

_HOST: Final = "127.0.0.1"
#: The timeout for receiving request headers. Browsers may open a connection well before they send a request.
_HEAD_SECONDS: Final = 30.0
#: Connections beyond this limit are closed immediately. A browser typically opens six connections.
_CONNECTIONS_MAX: Final = 128
#: The calls that change nothing, and can therefore be sent to a second member.
_READS: Final = frozenset(
    path.encode()
    for paths in (
        COMPOSED["/etcdserverpb.Watch/Watch"],
        *(
            call.json_paths
            for call in CALLS.values()
            if call.repeated is RetryPolicy.ALWAYS and call.route is not Route.LOG
        ),
    )
    for path in paths
)


@command("console", short_help="Serves the web console locally, using your client certificate")
@click.option(
    "--port",
    default=2383,
    type=click.IntRange(0, 65535),
    help="local port to serve the console on, or 0 to pick a free port (default 2383)",
)
@click.pass_obj
def console(cli: Cli, *, port: int) -> None:
    """Serve the web console through a local proxy.

    This command prints a URL on 127.0.0.1 and serves the console there until you press Ctrl-C. It works without a
    quorum, and you do not need to install a certificate in your browser. If authentication is enabled, the console
    prompts for a password. The proxy leaves a member that hangs or has no leader, if another endpoint serves.
    """
    cli.check()
    if not cli.is_web:
        raise bad_arguments(
            "the console requires --endpoints of the form http://HOST:2379 or https://HOST:2379, got "
            f"{cli.endpoints[0]}"
        )
    asyncio.run(_Proxy(cli).run(port))


class _Proxy:
    """A local HTTP proxy that forwards console requests to a member."""

    def __init__(self, cli: Cli) -> None:
        self._members = Members(cli.anonymous_options())
        self._prefix = f"/{secrets.token_urlsafe(16)}".encode()
        self._connections = 0

    async def run(self, port: int) -> None:
        await self._members.start()
        try:
            server = await asyncio.start_server(self._accept, _HOST, port)
        except OSError as error:
            raise CtlError(f"--port {port}: {error.strerror}", Exit.IO) from None
        address = f"http://{_HOST}:{server.sockets[0].getsockname()[1]}{self._prefix.decode()}"
        emit(f"The console is at {address}/console/\nPress Ctrl-C to stop.\n".encode())
        # Avoid `serve_forever`, because it waits for open watches to finish when it is canceled.
        with closing(server):
            await asyncio.gather(self._members.monitor(), _keep_waking())

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections += 1
        # Also suppress cancellation, because asyncio would otherwise log an error for every open connection on Ctrl-C.
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            try:
                if self._connections <= _CONNECTIONS_MAX:
                    await self._serve(reader, writer)
            except h11.RemoteProtocolError:
                writer.write(_refusal(400, "Invalid HTTP request."))
            except CtlError as error:
                # As a gRPC status, which tells the page that it may try again.
                failure = {"code": Code.UNAVAILABLE.value, "message": str(error)}
                writer.write(_refusal(502, json.dumps(failure), "application/json"))
            finally:
                self._connections -= 1

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        parser = h11.Connection(h11.SERVER)
        async with asyncio.timeout(_HEAD_SECONDS):
            while (request := parser.next_event()) is h11.NEED_DATA:
                parser.receive_data(await reader.read(READ_BYTES))
        if not isinstance(request, h11.Request):
            return
        prefix, target = request.target[: len(self._prefix)], request.target[len(self._prefix) :]
        is_known = secrets.compare_digest(prefix, self._prefix)
        if not (is_known and target.startswith((b"/console/", b"/v3/"))):
            writer.write(_refusal(404, "Use the URL printed by zetcdctl console."))
            return
        is_read = request.method == b"GET" or target in _READS
        exchange = _Exchange(reader, writer, parser.trailing_data[0])
        for others in reversed(range(len(self._members))):
            member, streams = await self._members.connect()
            relay = exchange.relay(head(request.method, target, request.headers, member), streams)
            # A write stays with its member, which alone can tell its outcome.
            with closing(streams[1]):
                await (self._members.until_left(relay) if is_read else relay)
            if exchange.is_answered or reader.at_eof():
                return
            if not (is_read and others) or exchange.body is None:
                # Never just close the connection, because the browser may then repeat the request on its own.
                raise CtlError(f"{member} did not respond")


class _Exchange:
    """A browser's request and the response to it."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, body: bytes
    ) -> None:
        self._reader = reader
        self._writer = writer
        #: The part of the request's body that has been read, or None if it is too long to keep for another member.
        self.body: bytes | None = body
        self.is_answered = False

    async def relay(self, request_head: bytes, member: Streams) -> None:
        """Send the request to a member, and pass on its response until either side closes the connection."""
        answer, upstream = member
        assert self.body is not None
        upstream.write(request_head + self.body)
        sending = asyncio.create_task(self._send_rest(upstream))
        try:
            with suppress(OSError):
                while data := await answer.read(READ_BYTES):
                    self.is_answered = True
                    self._writer.write(data)
                    await self._writer.drain()
        finally:
            sending.cancel()

    async def _send_rest(self, upstream: asyncio.StreamWriter) -> None:
        with closing(upstream), suppress(OSError):
            while data := await self._reader.read(READ_BYTES):
                body = self.body
                self.body = body + data if body is not None and len(body) < READ_BYTES else None
                upstream.write(data)
                await upstream.drain()


async def _keep_waking() -> None:
    """Wake the loop for a Ctrl-C that arrives at a name lookup's thread."""
    while True:  # noqa: ASYNC110 - there is nothing to wait for
        await asyncio.sleep(1)


def _refusal(status: int, text: str, kind: str = "text/plain") -> bytes:
    """Build an HTTP error response. Closing the connection marks the end of the body."""
    headers = f"content-type: {kind}; charset=utf-8\r\nconnection: close"
    return f"HTTP/1.1 {status} \r\n{headers}\r\n\r\n{text}\n".encode()
