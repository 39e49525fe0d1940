"""The ``console`` command, a local proxy that forwards browser requests using the client certificate.

The proxy listens on the loopback interface and requires a random path prefix, so that other local users and other
websites cannot use the certificate. The certificate does not log the user in, so the console still prompts for a
password. Each request is forwarded over a new connection, and the response is streamed back.
"""

from __future__ import annotations

import asyncio
import secrets
from contextlib import closing, suppress
from typing import Final

import click
import h11

from zetcd.client.grpc.transport import tls_context
from zetcd.client.web import WebAddress, parse_web_address
from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments

_HOST: Final = "127.0.0.1"
_READ_BYTES: Final = 65_536
#: The timeout for receiving request headers. Browsers may open a connection well before they send a request.
_HEAD_SECONDS: Final = 30.0
#: Connections beyond this limit are closed immediately. A browser typically opens six connections.
_CONNECTIONS_MAX: Final = 128
_REPLACED: Final = (b"host", b"origin", b"connection", b"referer", b"cookie")

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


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
    prompts for a password.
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
        options = cli.anonymous_options()
        #: The member addresses, with the most recently reached member first.
        self._members = [parse_web_address(each) for each in options.endpoints]
        self._seconds = options.connect_timeout
        self._tls = tls_context(options.tls)
        self._tls.set_alpn_protocols(["http/1.1"])
        self._prefix = f"/{secrets.token_urlsafe(16)}".encode()
        self._connections = 0

    async def run(self, port: int) -> None:
        await self._check()
        try:
            server = await asyncio.start_server(self._accept, _HOST, port)
        except OSError as error:
            raise CtlError(f"--port {port}: {error.strerror}", Exit.IO) from None
        address = f"http://{_HOST}:{server.sockets[0].getsockname()[1]}{self._prefix.decode()}"
        emit(f"The console is at {address}/console/\nPress Ctrl-C to stop.\n".encode())
        # Avoid `serve_forever`, because it waits for open watches to finish when it is canceled.
        with closing(server):
            while True:  # noqa: ASYNC110 - a Ctrl-C that arrives at a name lookup's thread does not wake the loop
                await asyncio.sleep(1)

    async def _check(self) -> None:
        """Check that a member is serving the console, so that errors appear in the terminal, not the browser."""
        member, status = await self._page_status()
        for _ in range(len(self._members) - 1):
            if status.startswith(b"HTTP/"):
                break
            # Move this member to the end of the list. It accepts connections, but its process may be paused.
            self._members.sort(key=member.__eq__)
            member, status = await self._page_status()
        if not status.startswith(b"HTTP/"):
            advice = "check the URL scheme, --cert and --key"
            raise CtlError(f"{member} is not responding: {advice}", Exit.BAD_CONNECTION)
        if status.split()[1:2] != [b"200"]:
            answer = status.decode("latin-1").strip()
            raise CtlError(
                f"{member} responded with {answer!r}; check the console setting on that member"
            )

    async def _page_status(self) -> tuple[WebAddress, bytes]:
        """Request the console page from the first reachable member.

        Return the member and the HTTP status line, which is empty if there was no response.
        """
        member, (reader, writer) = await self._connect()
        request = h11.Request(method="GET", target="/console/", headers=[("host", _HOST)])
        with closing(writer), suppress(OSError):
            writer.write(_head(request, request.target, member))
            return member, await asyncio.wait_for(reader.readline(), self._seconds)
        return member, b""

    async def _connect(self) -> tuple[WebAddress, Streams]:
        """Connect to the first reachable member, and return its address and the connection's streams."""
        failures = []
        for member in tuple(self._members):
            tls = self._tls if member.scheme == "https" else None
            try:
                async with asyncio.timeout(self._seconds):
                    streams = await asyncio.open_connection(member.host, member.port, ssl=tls)
            except OSError as error:
                failures.append(f"{member}: {str(error) or 'no answer in time'}")
            else:
                self._members.sort(key=member.__ne__)
                return member, streams
        raise CtlError(
            f"cannot connect to any endpoint: {'; '.join(failures)}", Exit.BAD_CONNECTION
        )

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
                writer.write(_refusal(502, str(error)))
            finally:
                self._connections -= 1

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        parser = h11.Connection(h11.SERVER)
        async with asyncio.timeout(_HEAD_SECONDS):
            while (request := parser.next_event()) is h11.NEED_DATA:
                parser.receive_data(await reader.read(_READ_BYTES))
        if not isinstance(request, h11.Request):
            return
        prefix, target = request.target[: len(self._prefix)], request.target[len(self._prefix) :]
        is_known = secrets.compare_digest(prefix, self._prefix)
        if not (is_known and target.startswith((b"/console/", b"/v3/"))):
            writer.write(_refusal(404, "Use the URL printed by zetcdctl console."))
            return
        member, (answer, upstream) = await self._connect()
        with closing(upstream):
            upstream.write(_head(request, target, member) + parser.trailing_data[0])
            sending = asyncio.create_task(_copy(reader, upstream))
            await _copy(answer, writer)
            sending.cancel()


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    """Copy data until either connection is closed, and then close the target."""
    with closing(target), suppress(OSError):
        while data := await source.read(_READ_BYTES):
            target.write(data)
            await target.drain()


def _head(request: h11.Request, target: bytes, member: WebAddress) -> bytes:
    """Rewrite the request headers so that the member sees a same-origin request, and disable keep-alive."""
    lines = [b"%b %b HTTP/1.1" % (request.method, target)]
    lines += [b"%b: %b" % (name, value) for name, value in request.headers if name not in _REPLACED]
    own = f"host: {member.authority}\r\norigin: {member}\r\nconnection: close\r\n\r\n"
    return b"\r\n".join([*lines, own.encode()])


def _refusal(status: int, text: str) -> bytes:
    """Build a plain-text HTTP error response. Closing the connection marks the end of the body."""
    headers = "content-type: text/plain; charset=utf-8\r\nconnection: close"
    return f"HTTP/1.1 {status} \r\n{headers}\r\n\r\n{text}\n".encode()
