"""Chooses the member that the console's proxy forwards to.

The proxy leaves a member that it cannot connect to. Otherwise it leaves one only by comparison: another member must
pass a series of probes while this one passes none. An election or a lost quorum fails the probes of all members, and a
slow link to the cluster delays them all, so neither causes a move.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Coroutine, Iterable
from contextlib import closing, suppress
from typing import Final

import h11

from zetcd.client.grpc.transport import tls_context
from zetcd.client.options import ClientOptions
from zetcd.client.web import WebAddress, parse_web_address
from zetcd.commands.zetcdctl.cli import emit
from zetcd.commands.zetcdctl.exits import CtlError, Exit

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Headers = Iterable[tuple[bytes, bytes]]

READ_BYTES: Final = 65_536
#: Passes at a voter that can serve a linearizable read. A standby, and a cluster with an alarm, have a console too.
_PROBE: Final = b"/readyz?exclude=standby&exclude=data_corruption"
_SETTINGS: Final = b"/console/settings.json"
#: The pause between two probes of a member.
_PAUSE_SECONDS: Final = 1.0
#: How many times its last response time a member gets, on top of the dial timeout, before another takes over.
_SLOWDOWN_MAX: Final = 4
#: The proxy's own requests are abandoned after this many dial timeouts, in case their connection is lost in silence.
_DIALS_PER_REQUEST: Final = 10
_REPLACED: Final = (b"host", b"origin", b"connection", b"referer", b"cookie")


class Members:
    """The endpoints, of which one is in use."""

    def __init__(self, options: ClientOptions) -> None:
        self._all = list(dict.fromkeys(map(parse_web_address, options.endpoints)))
        self._seconds = options.connect_timeout
        self._tls = tls_context(options.tls)
        self._tls.set_alpn_protocols(["http/1.1"])
        self.current = self._all[0]
        self._left = asyncio.Event()
        #: How long each member took for the last probe that it passed.
        self._response_seconds: dict[WebAddress, float] = {}

    def __len__(self) -> int:
        return len(self._all)

    async def start(self) -> None:
        """Choose the first member that responds, so that errors appear in the terminal, not the browser."""
        failures, advice = [], ""
        for member in self._all:
            try:
                streams = await self._open(member)
            except OSError as error:
                failures.append(_failure(member, error))
                continue
            status, _ = await _get(member, streams, b"/console/", (), self._seconds)
            if status == 200:
                self.current = member
                return
            if status:
                raise CtlError(
                    f"{member} responded with status {status}; check the console setting on that member"
                )
            advice = f"{member} is not responding: check the URL scheme, --cert and --key"
        raise CtlError(advice, Exit.BAD_CONNECTION) if advice else _unreachable(failures)

    async def connect(self) -> tuple[WebAddress, Streams]:
        """Connect to the member in use, or else move to the first one that is reachable."""
        failures: dict[WebAddress, str] = {}
        while untried := [each for each in (self.current, *self._all) if each not in failures]:
            member = untried[0]
            try:
                streams = await self._open(member)
            except OSError as error:
                failures[member] = _failure(member, error)
                continue
            if self.current in failures:
                self._move(member, "cannot be reached")
            if member == self.current:
                return member, streams
            streams[1].close()
        raise _unreachable(failures.values())

    async def until_left[T](self, work: Coroutine[None, None, T]) -> T | None:
        """Return the result of ``work``, or cancel it and return None if the proxy leaves its member first."""
        return await _first(work, self._wait_for(self._left))

    async def get(
        self, member: WebAddress, target: bytes, headers: Headers = ()
    ) -> tuple[int, bytes]:
        """Return the status and body of a short response. The status is 0 if there is no response."""
        try:
            streams = await self._open(member)
        except OSError:
            return 0, b""
        return await _get(member, streams, target, headers, _DIALS_PER_REQUEST * self._seconds)

    async def monitor(self) -> None:
        """Probe the member in use, and the others whenever it is late. This runs until it is canceled."""
        while len(self._all) > 1:
            await self.until_left(self._compare(self.current))
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _compare(self, member: WebAddress) -> None:
        """Wait until ``member`` passes a probe, or until another member has taken over."""
        seconds = self._seconds + _SLOWDOWN_MAX * self._response_seconds.get(member, 0.0)
        others = [self._serves_for(each, seconds) for each in self._all if each != member]
        chosen = await _first(self._serves_once(member), *others)
        if chosen != member == self.current:
            self._move(chosen, "hangs or has no leader")

    async def _serves_once(self, member: WebAddress) -> WebAddress:
        while not await self._probe(member):  # noqa: ASYNC110 - only polling can tell
            await asyncio.sleep(_PAUSE_SECONDS)
        return member

    async def _serves_for(self, member: WebAddress, seconds: float) -> WebAddress:
        """Wait until a member that has a console has passed all of its probes for ``seconds``.

        Only the pauses count. A probe that had to wait for an election says nothing about the time that it took.
        """
        passed = 0
        while True:
            await asyncio.sleep(_PAUSE_SECONDS)
            if not await self._probe(member):
                passed = 0
            elif passed * _PAUSE_SECONDS < seconds:
                passed += 1
            elif (await self.get(member, _SETTINGS))[0] == 200:
                return member

    async def _probe(self, member: WebAddress) -> bool:
        started = time.monotonic()
        status, _ = await self.get(member, _PROBE)
        if status == 200:
            # One probe that waited for an election must not slow down the next failover.
            seconds = time.monotonic() - started
            usual = self._response_seconds.get(member, seconds)
            self._response_seconds[member] = min(seconds, 2 * usual)
        return status == 200

    async def _open(self, member: WebAddress) -> Streams:
        tls = self._tls if member.scheme == "https" else None
        async with asyncio.timeout(self._seconds):
            return await asyncio.open_connection(member.host, member.port, ssl=tls)

    def _move(self, member: WebAddress, reason: str) -> None:
        left, self.current = self.current, member
        self._left.set()
        self._left = asyncio.Event()
        # The console must keep working if nobody reads the output any more.
        with suppress(OSError):
            emit(f"Moved to {member}, because {left} {reason}.\n".encode())

    @staticmethod
    async def _wait_for(event: asyncio.Event) -> None:
        await event.wait()


async def _first[T](*works: Coroutine[None, None, T]) -> T:
    """Return the result of the coroutine that finishes first, and cancel the others."""
    tasks = [asyncio.create_task(each) for each in works]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(each for each in tasks if each.done()).result()
    finally:
        for each in tasks:
            each.cancel()
        await asyncio.wait(tasks)


async def _get(
    member: WebAddress, streams: Streams, target: bytes, headers: Headers, seconds: float
) -> tuple[int, bytes]:
    reader, writer = streams
    parser, status, body = h11.Connection(h11.CLIENT), 0, b""
    with closing(writer), suppress(OSError, h11.RemoteProtocolError):
        writer.write(head(b"GET", target, headers, member))
        async with asyncio.timeout(seconds):
            while len(body) < READ_BYTES:
                event = parser.next_event()
                if event is h11.NEED_DATA:
                    parser.receive_data(await reader.read(READ_BYTES))
                elif isinstance(event, h11.Response):
                    status = event.status_code
                elif isinstance(event, h11.Data):
                    body += event.data
                else:
                    break
        return status, body
    return 0, b""


def head(method: bytes, target: bytes, headers: Headers, member: WebAddress) -> bytes:
    """Build the head of a request that the member sees as same-origin, without keep-alive."""
    lines = [b"%b %b HTTP/1.1" % (method, target)]
    lines += [b"%b: %b" % (name, value) for name, value in headers if name not in _REPLACED]
    own = f"host: {member.authority}\r\norigin: {member}\r\nconnection: close\r\n\r\n"
    return b"\r\n".join([*lines, own.encode()])


def _failure(member: WebAddress, error: OSError) -> str:
    return f"{member}: {str(error) or 'no answer in time'}"


def _unreachable(failures: Iterable[str]) -> CtlError:
    return CtlError(f"cannot connect to any endpoint: {'; '.join(failures)}", Exit.BAD_CONNECTION)
