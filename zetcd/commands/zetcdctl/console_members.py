"""Chooses the member that the console's proxy forwards to.

The proxy leaves a member that it cannot connect to. Otherwise it leaves one only by comparison: another member must
pass a series of probes while this one passes none. An election or a lost quorum fails the probes of all members, and a
slow link to the cluster delays them all, so neither causes a move.

There are two such comparisons, because a console is also needed without a quorum. One asks whether a member *answers*:
it has a console, and its supervisor, which supplies the overview, responds. The other asks whether it is *ready* for
linearizable reads. The proxy moves only to a member that answers, so the two never undo each other's moves.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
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
Probe = Callable[[WebAddress], Awaitable[bool]]

READ_BYTES: Final = 65_536
#: Passes at a voter that can serve a linearizable read. A standby, and a cluster with an alarm, have a console too.
_READY: Final = b"/readyz?exclude=standby&exclude=data_corruption"
_SETTINGS: Final = b"/console/settings.json"
#: Gives a JSON object, whatever its status, if the supervisor responds.
_VERDICT: Final = b"/health/cluster"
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
        #: How long each member took when it last passed each probe.
        self._response_seconds: dict[tuple[WebAddress, Probe], float] = {}

    def __len__(self) -> int:
        return len(self._all)

    async def start(self) -> None:
        """Choose the first member that has a console, so that errors appear in the terminal, not the browser."""
        failures, refusal = [], None
        for member in self._all:
            try:
                await self._require_console(member)
            except OSError as error:
                failures.append(_failure(member, error))
            except CtlError as error:
                refusal = refusal or error
            else:
                self.current = member
                return
        raise refusal or _unreachable(failures)

    async def connect(self) -> tuple[WebAddress, Streams]:
        """Connect to the member in use, or else move to the first one that is reachable and has a console."""
        failures: dict[WebAddress, str] = {}
        while untried := [each for each in (self.current, *self._all) if each not in failures]:
            member = untried[0]
            try:
                if member != self.current:
                    await self._require_console(member)
                streams = await self._open(member)
            except OSError as error:
                failures[member] = _failure(member, error)
                continue
            except CtlError as error:
                failures[member] = str(error)
                continue
            if self.current in failures:
                self._move(member, "cannot be reached")
            if member == self.current:
                return member, streams
            streams[1].close()
        raise _unreachable(failures.values())

    async def _require_console(self, member: WebAddress) -> None:
        """Raise OSError if the member cannot be reached, and CtlError if it serves no console."""
        status, _ = await _get(member, await self._open(member), _SETTINGS, self._seconds)
        if not status:
            advice = f"{member} is not responding: check the URL scheme, --cert and --key"
            raise CtlError(advice, Exit.BAD_CONNECTION)
        if status != 200:
            raise CtlError(
                f"{member} responded with status {status}; check the console setting on that member"
            )

    async def until_left[T](self, work: Coroutine[None, None, T]) -> T | None:
        """Return the result of ``work``, or cancel it and return None if the proxy leaves its member first."""
        return await _first(work, self._wait_for(self._left))

    async def monitor(self) -> None:
        """Probe the member in use, and the others whenever it is late. This runs until it is canceled."""
        await asyncio.gather(
            self._monitor(self._answers, self._answers, "hangs or has no console"),
            self._monitor(self._is_ready, self._serves, "hangs or has no leader"),
        )

    async def _monitor(self, own: Probe, other: Probe, reason: str) -> None:
        while len(self._all) > 1:
            await self.until_left(self._compare(self.current, own, other, reason))
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _compare(self, member: WebAddress, own: Probe, other: Probe, reason: str) -> None:
        """Wait until ``member`` passes ``own``, or until a member that keeps passing ``other`` has taken over."""
        seconds = self._seconds + _SLOWDOWN_MAX * self._response_seconds.get((member, own), 0.0)
        others = [_passes_for(each, other, seconds) for each in self._all if each != member]
        chosen = await _first(self._passes_once(member, own), *others)
        if chosen != member == self.current:
            self._move(chosen, reason)

    async def _passes_once(self, member: WebAddress, probe: Probe) -> WebAddress:
        while True:
            started = time.monotonic()
            if await probe(member):
                # One probe that waited for an election must not slow down the next failover.
                seconds = time.monotonic() - started
                usual = self._response_seconds.get((member, probe), seconds)
                self._response_seconds[member, probe] = min(seconds, 2 * usual)
                return member
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _answers(self, member: WebAddress) -> bool:
        has_console = (await self._ask(member, _SETTINGS))[0] == 200
        return has_console and (await self._ask(member, _VERDICT))[1].startswith(b"{")

    async def _is_ready(self, member: WebAddress) -> bool:
        return (await self._ask(member, _READY))[0] == 200

    async def _serves(self, member: WebAddress) -> bool:
        return await self._is_ready(member) and await self._answers(member)

    async def _ask(self, member: WebAddress, target: bytes) -> tuple[int, bytes]:
        """Return the status and body of a short response. The status is 0 if there is no response."""
        try:
            streams = await self._open(member)
        except OSError:
            return 0, b""
        return await _get(member, streams, target, _DIALS_PER_REQUEST * self._seconds)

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


async def _passes_for(member: WebAddress, probe: Probe, seconds: float) -> WebAddress:
    """Wait until a member has passed all of its probes for ``seconds``.

    Only the pauses count. A probe that had to wait for an election says nothing about the time that it took.
    """
    passed = 0
    while True:
        await asyncio.sleep(_PAUSE_SECONDS)
        if not await probe(member):
            passed = 0
        elif passed * _PAUSE_SECONDS < seconds:
            passed += 1
        else:
            return member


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
    member: WebAddress, streams: Streams, target: bytes, seconds: float
) -> tuple[int, bytes]:
    reader, writer = streams
    parser, status, body = h11.Connection(h11.CLIENT), 0, b""
    with closing(writer), suppress(OSError, h11.RemoteProtocolError):
        writer.write(head(b"GET", target, (), member))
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
