"""Runs a dialogue, in which each step is a client command, a gateway action or an expectation."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

from protocol.conformance.driver import Driver
from protocol.conformance.gateway import Connection, Gateways
from protocol.conformance.messages import ERRORS, FEATURES, RETRY, Frame, encode

DIALOGUES: Final = sorted((Path(__file__).parent / "dialogues").glob("*.json"))
#: How long a step may take before the client is considered hung.
STEP_SECONDS: Final = 30.0
#: Timeout for a driver's first response, which includes the time it takes to build itself.
_START_SECONDS: Final = 600.0
#: The value for client timeouts that a dialogue is not testing. It is long enough that it neither interrupts a slow
#: step nor hides a hung client.
_NEVER_MS: Final = 600_000
#: The id of the PING that is sent right after WELCOME.
_FIRST_PING: Final = 2**40
#: Timing tolerance, because a client rounds up and may have read its clock just before the call.
_ROUNDING_MS: Final = 100
#: A client is not required to buffer more than 4096 unread, unsolicited frames.
_BURST_FRAMES: Final = 4_000
#: How long to watch for a request that the client should be holding back. This delay can never cause a correct client
#: to fail.
_QUIET_SECONDS: Final = 0.2
_REDIRECT_SECONDS: Final = 1.0
#: How long to watch for a request for the member list that the client should not send.
_UNASKED_SECONDS: Final = 2.5
#: The id of the first gateway's member. The others follow it, and a float cannot tell them all apart.
_FIRST_MEMBER: Final = 2**53 + 1
_WELCOME: Final = {
    "minor": 0,
    "features": FEATURES,
    "cluster_id": "18446744073709551615",
    "member_id": str(_FIRST_MEMBER),
    "member_name": "scripted",
    "session_id": 1,
    "server_version": "0.1.0",
    "request_bytes_max": 1_572_864,
    "txn_ops_max": 128,
    "requests_inflight_max": 4096,
    "ping_interval_ms": 2000,
    "dead_after_ms": _NEVER_MS,
}
_STRANGER: Final = _WELCOME | {"cluster_id": "18446744073709551614"}


class Failed(Exception):
    """Raised when the client does not behave as required."""


class Stage:
    """The state of a running dialogue."""

    def __init__(self, driver: Driver, gateways: Gateways, timeout_ms: int, own: int) -> None:
        self._driver = driver
        #: The gateways that the client was given and has no reason to check.
        self._trusted = set(range(own))
        self._timeout_ms = timeout_ms
        self._gateways = gateways
        self._connection: Connection | None = None
        #: The client's pending responses and its request ids, keyed by the names used in the dialogue.
        self._answers: dict[str, asyncio.Future[dict[str, Any]]] = {}
        self._requests: dict[str, int] = {}
        self._ignored: list[str] = []
        #: The features requested in the most recent HELLO.
        self._features: list[str] = []
        #: The gateway that the client's latest search asked last.
        self._found = -1

    async def step(self, step: dict[str, Any]) -> None:
        """Execute one step. The step's first key determines its type."""
        name, value = next(iter(step.items()))
        rest = {key: each for key, each in step.items() if key != name}
        await getattr(self, f"_{name}")(value, **rest)

    @property
    def _session(self) -> Connection:
        assert self._connection is not None, "no session was accepted"
        return self._connection

    # --- client steps -----------------------------------------------------------------------------

    async def _client(self, do: str, name: str = "", **arguments: object) -> None:
        self._answers[name or do] = self._driver.tell(do, **arguments)

    async def _answer(self, name: str, *, ok: object = None, error: object = None) -> None:
        answer = await self._answers[name]
        expected = {"ok": ok} if error is None else {"error": error}
        if not _contains(answer, expected):
            raise Failed(f"{name}: the client says {json.dumps(answer)}")

    # --- gateway steps ----------------------------------------------------------------------------

    async def _accept(self, where: str, token: str = "", **fields: object) -> None:
        earlier = self._connection
        while True:
            connection = await self._hello(token)
            connection.is_fenced = "fence_secret" in fields
            if connection.is_fenced and "fence" not in self._features:
                raise Failed("HELLO does not ask for the feature fence")
            if where == "elsewhere" and earlier and not self._gateways.has_moved_from(earlier):
                raise Failed("the client came back to the member that it had to leave")
            if where == "found" and connection.gateway != self._found:
                raise Failed("the client does not move to the member that has a leader")
            connection.send("WELCOME", 0, encode("Welcome", _WELCOME | fields))
            if await _has_stayed(connection, hellos=1):
                return

    async def _reach(
        self,
        member: int,
        tried: list[int] | None = None,
        token: str = "",
        strangers: tuple[int, ...] = (),
        twins: tuple[int, ...] = (),
        cuts: int = 0,
        **fields: object,
    ) -> None:
        """Accept a session at one member, while all others fail."""
        failed: list[int] = []
        welcome = encode("Welcome", _welcome_of(member) | fields)
        while True:
            connection = await self._hello(token)
            if connection.gateway in strangers:
                connection.send("WELCOME", 0, encode("Welcome", _STRANGER))
                await _expect_nothing(connection, "another cluster")
            elif connection.gateway in twins:
                connection.send("WELCOME", 0, encode("Welcome", _welcome_of(connection.gateway)))
                await _expect_nothing(connection, "a twin")
            if connection.gateway != member or failed.count(member) < cuts:
                failed.append(connection.gateway)
                connection.cut()
                continue
            if tried is not None and set(failed) != set(tried):
                raise Failed(f"the client tries {failed} before member {member}")
            tried = None
            connection.send("WELCOME", 0, welcome)
            greets_again = bool(token) and member not in self._trusted
            if greets_again and (hello := await connection.frames.get()):
                if hello.kind != "HELLO" or hello.fields["token"] != token:
                    raise Failed(f"expected HELLO with the token, the client sends {hello}")
                connection.send("WELCOME", 0, welcome)
            if await _has_stayed(connection, hellos=1 + greets_again):
                return

    async def _list(
        self,
        members: list[int | str],
        learners: tuple[int, ...] = (),
        retires: tuple[int, ...] = (),
        error: str = "",
    ) -> None:
        """Answer the client's next request for the member list."""
        frame = await self._session.lists.get()
        if frame is None:
            raise Failed(self._gateways.failure or "the client has left")
        if not frame.fields["linearizable"]:
            raise Failed("the client would accept an outdated member list")
        if error:
            self._session.send("ERR", frame.request_id, _error(error))
            return
        endpoints = self._gateways.endpoints
        self._trusted.difference_update(retires)
        ports = [each.rpartition(":")[2] for each in endpoints]
        listed = [
            {
                "id": str(_FIRST_MEMBER + each if isinstance(each, int) else number + 1),
                "native_urls": [endpoints[each] if isinstance(each, int) else each.format(*ports)],
                "is_learner": each in learners,
            }
            for number, each in enumerate(members)
        ]
        fields = {"header": {"revision": 7, "raft_term": 2}, "members": listed}
        self._session.send("RES", frame.request_id, encode("MemberListResponse", fields))
        await self._ping(_FIRST_PING)

    async def _unasked(self, _: object) -> None:
        await asyncio.sleep(_UNASKED_SECONDS)
        await self._ping(_FIRST_PING)
        if not self._session.lists.empty():
            raise Failed("the client asks for the member list")

    async def _hello(self, token: str = "") -> Connection:
        """Wait for the next connection on which the client sends HELLO."""
        hello = None
        while hello is None:
            self._connection = await self._gateways.connections.get()
            hello = await self._connection.frames.get()
            if self._gateways.failure:
                raise Failed(self._gateways.failure)
        if hello.kind != "HELLO" or 0 not in hello.fields["minors"]:
            raise Failed(f"a session begins with {hello}")
        if self._session.gateway not in self._trusted:
            token = ""
        if hello.fields["token"] != token:
            raise Failed(f"HELLO has the token {hello.fields['token']!r}, not {token!r}")
        self._features = hello.fields["features"]
        return self._session

    async def _hang(self, dead_after_ms: int) -> None:
        """Make the first member stop responding after WELCOME, until the client has tried another member."""
        times = {"ping_interval_ms": dead_after_ms // 3, "dead_after_ms": dead_after_ms}
        first = connection = await self._hello()
        while True:
            connection.is_silent = True
            connection.send("WELCOME", 0, encode("Welcome", _WELCOME | times))
            await self._gateways.wait_successor(connection)
            if self._gateways.has_moved_from(first):
                return
            # The client may reconnect to the same member if its own process was stalled for the whole timeout.
            connection = await self._hello()

    async def _stall(self, _: object) -> None:
        """Accept sessions but answer no requests, until the client has tried another member."""
        first = self._session
        while not self._gateways.has_moved_from(first):
            (await self._hello()).send("WELCOME", 0, encode("Welcome", _WELCOME))

    async def _turn_away(self, error: str, until: str) -> None:
        asked = set()

        async def refuse(connection: Connection) -> None:
            asked.add(connection.gateway)
            connection.send("ERR", 0, _error(error))

        await self._serve_until(until, refuse)
        if len(asked) < len(self._gateways.endpoints):
            raise Failed("the client has not asked every member")

    async def _flood(self, frames: list[str], until: str, reset_after: int = 0) -> None:
        wave = [bytes.fromhex(frame) for frame in frames]

        async def flood(connection: Connection) -> None:
            connection.send("WELCOME", 0, encode("Welcome", _WELCOME))
            if reset_after:
                await connection.flood_and_reset(wave, reset_after)
            else:
                await connection.flood(wave)

        await self._serve_until(until, flood)

    async def _serve_until(self, name: str, serve: Callable[[Connection], Awaitable[None]]) -> None:
        """Handle every HELLO with `serve` until the client has completed the named command."""

        async def serve_all() -> None:
            while True:
                await serve(await self._hello())

        serving = asyncio.create_task(serve_all())
        try:
            await asyncio.wait((serving, self._answers[name]), return_when=asyncio.FIRST_COMPLETED)
            if serving.done():
                serving.result()
        finally:
            serving.cancel()

    async def _next(self, expected: str) -> Frame:
        while True:
            frame = await self._session.frames.get()
            if frame is None:
                raise Failed(self._gateways.failure or "the client has left")
            if frame.message == expected or not self._is_ignored(frame):
                return frame

    def _is_ignored(self, frame: Frame) -> bool:
        # An idle watch can request progress at any point, whenever its timer fires.
        return frame.message in (*self._ignored, "WatchProgressRequest")

    async def _quiet(self, _: object) -> None:
        """Give the client time to process the commands so far, and check that it has not sent any requests."""
        await self._driver.tell("has_fence")
        await asyncio.sleep(_QUIET_SECONDS)
        await self._ping(_FIRST_PING)
        while not self._session.frames.empty():
            frame = self._session.frames.get_nowait()
            if frame is not None and not self._is_ignored(frame):
                raise Failed(f"the client must wait, and sends {frame}")

    async def _pause(self, milliseconds: int) -> None:
        await asyncio.sleep(milliseconds / 1000)

    async def _ignore(self, messages: list[str]) -> None:
        self._ignored = messages

    async def _receive(
        self, message: str, name: str = "", covers: str = "", **fields: object
    ) -> None:
        frame = await self._next(message)
        if frame.message != message or not _contains(frame.fields, fields):
            raise Failed(f"expected {message} {fields or ''}, the client sends {frame}")
        if frame.kind == "REQ" and not frame.request_id:
            raise Failed(f"a request has no id: {frame}")
        if frame.kind == "REQ" and not 0 < frame.deadline_ms <= self._timeout_ms + _ROUNDING_MS:
            raise Failed(f"a request has more than its time, or no deadline: {frame}")
        if frame.kind == "WATCH" and frame.fields["stream_id"] != frame.request_id:
            raise Failed(f"a stream has two ids: {frame}")
        if covers and frame.fields["last_id"] < self._requests[covers]:
            raise Failed(f"the fence does not cover request {self._requests[covers]}: {frame}")
        self._requests[name or message] = frame.request_id

    async def _send(self, message: str, to: str, kind: str = "RES", **fields: object) -> None:
        request_id = self._requests[to]
        if message == "WatchResponse":
            self._session.respond(request_id, fields)
        else:
            self._session.send(kind, request_id, encode(message, fields))

    async def _refuse(self, name: str, error: str, **fields: object) -> None:
        self._session.send("ERR", self._requests[name], _error(error, **fields))

    async def _goaway(self, reconnect_after_ms: int, unread: str = "") -> None:
        fields = {"reason": "stopping", "reconnect_after_ms": reconnect_after_ms}
        if unread:
            fields["first_unread_id"] = self._requests[unread]
        self._session.send("GOAWAY", 0, encode("GoAway", fields))

    async def _redirect(self, answers: list[str]) -> None:
        """Send REDIRECT, and let each member that the client then greets give one of the answers."""
        session, requested = self._session, self._features
        if "redirect" not in requested:
            raise Failed("HELLO does not ask for the feature redirect")
        asked = [session.gateway]
        while len(asked) <= len(answers):
            hello = asyncio.create_task(self._hello())
            try:
                # Like a member, repeat the frame, because the client may still be finishing its previous search.
                while len(asked) == 1 and not hello.done():
                    session.send("REDIRECT", 0)
                    await asyncio.wait((hello,), timeout=_REDIRECT_SECONDS)
                connection = await hello
            finally:
                hello.cancel()
            if connection.gateway not in asked:
                asked.append(connection.gateway)
            elif connection.gateway not in asked[1:][-1:]:
                # As in `_accept`, a client may replace a connection that it takes for stalled, but it may not go back.
                raise Failed(f"the client returns to member {connection.gateway} after {asked}")
            answer = answers[len(asked) - 2]
            if answer == "cut":
                connection.cut()
            elif answer != "silence":
                features = [*FEATURES, "leaderless"] if answer == "leaderless" else FEATURES
                welcome = _STRANGER if answer == "stranger" else _welcome_of(connection.gateway)
                connection.send("WELCOME", 0, encode("Welcome", welcome | {"features": features}))
            await _expect_nothing(connection, "a member that it only greets")
            self._found = connection.gateway
        self._connection, self._features = session, requested

    async def _stream(self, to: str, first: int, last: int) -> None:
        """Send one event per revision, pausing whenever the stream runs out of credit."""
        stream = self._requests[to]
        for revision in range(first, last + 1):
            await self._session.wait_credit(stream)
            self._session.respond(stream, _event(revision))

    async def _exhaust(self, to: str, first: int) -> None:
        """Send events from revision `first` until credit runs out, and check that the client grants no more."""
        stream = self._requests[to]
        while self._session.has_credit(stream):
            self._session.respond(stream, _event(first))
            first += 1
        await self._ping(first)
        if self._session.has_credit(stream):
            raise Failed("the client grants credit for events that nobody has read")

    async def _ping(self, number: int) -> None:
        """Wait until the client has read everything sent so far."""
        self._session.send("PING", number)
        answer = await self._session.pongs.get()
        if answer is None:
            raise Failed(self._gateways.failure or "the client has left")
        if answer != number:
            raise Failed(f"PONG has the id {answer}")

    async def _canceled(self, name: str) -> None:
        await self._session.wait_canceled(self._requests[name])

    async def _refuse_all(self, error: str) -> None:
        self._session.refusal = _error(error)

    async def _garble(self, name: str, body: str = "9340dcffff", times: int = 1) -> None:
        self._session.send("RES", self._requests[name], bytes.fromhex(body) * times)

    async def _bytes(self, data: str) -> None:
        self._session.send_bytes(bytes.fromhex(data))

    async def _frame(self, frame: str, times: int = 1) -> None:
        for sent in range(0, times, _BURST_FRAMES):
            if sent:
                await self._ping(sent)
            self._session.send_raw(bytes.fromhex(frame), min(times - sent, _BURST_FRAMES))

    async def _cut(self, _: object) -> None:
        self._session.cut()


def _welcome_of(gateway: int) -> dict[str, object]:
    return _WELCOME | {"member_id": str(_FIRST_MEMBER + gateway)}


async def _has_stayed(connection: Connection, hellos: int) -> bool:
    """Return whether the client took the session. If WELCOME arrived too late, it opens another connection."""
    connection.send("PING", _FIRST_PING)
    return await connection.pongs.get() is not None or connection.frames_taken > hellos


async def _expect_nothing(connection: Connection, whom: str) -> None:
    """Wait until the client disconnects, which it must do without a request or another HELLO."""
    for frames in (connection.frames, connection.lists):
        while frame := await frames.get():
            if frame.kind != "GOAWAY":
                raise Failed(f"the client sends {frame} to {whom}")


def _event(revision: int) -> dict[str, object]:
    """Return the fields of a watch response with one event."""
    kv = {"key": "a", "create_revision": 1, "mod_revision": revision, "value": "v"}
    header = {"revision": revision, "raft_term": 2}
    return {"header": header, "watch_id": 0, "events": [{"type": 0, "kv": kv}]}


def _error(name: str, **fields: object) -> bytes:
    error = ERRORS[name]
    known = {key: error[key] for key in ("number", "code", "text", "retry")}
    if isinstance(fields.get("retry"), str):
        fields["retry"] = RETRY[str(fields["retry"])]
    return encode("ErrorBody", known | fields)


def _contains(found: Any, expected: Any) -> bool:
    """Return whether `found` contains everything in `expected`. Lists must match element by element."""
    if expected is None:
        return True
    if isinstance(expected, dict):
        return isinstance(found, dict) and all(
            key in found and _contains(found[key], value) for key, value in expected.items()
        )
    if isinstance(expected, list):
        return (
            isinstance(found, list)
            and len(found) == len(expected)
            and all(map(_contains, found, expected, strict=False))
        )
    return str(found) == str(expected)


def _patience(driver: Driver) -> float:
    return STEP_SECONDS if driver.has_answered else _START_SECONDS


async def play(dialogue: dict[str, Any], driver: Driver) -> str:
    """Run a dialogue and return a description of the client's failure, or "" if it passed."""
    gateways = Gateways()
    host = socket.gethostname() if dialogue.get("named") else "127.0.0.1"
    await gateways.start(dialogue.get("members", 2), host)
    options = {"timeout_ms": _NEVER_MS, **dialogue.get("open", {})}
    own = gateways.endpoints[: dialogue.get("own")]
    stage = Stage(driver, gateways, options["timeout_ms"], len(own))
    step: dict[str, Any] = {}
    try:
        async with asyncio.timeout(_patience(driver)):
            step = {"client": "open"}
            opened = await driver.tell("open", endpoints=own, **options)
            if "ok" not in opened:
                raise Failed(f"the client says {json.dumps(opened)}")
        for step in dialogue["steps"]:
            async with asyncio.timeout(STEP_SECONDS):
                await stage.step(step)
        step = {"client": "close"}
        # Keep the ports open until the client has closed, or it might connect to the next server that uses them.
        closed = await asyncio.wait_for(driver.tell("close"), STEP_SECONDS)
        if "ok" not in closed:
            raise Failed(f"the client says {json.dumps(closed)}")
        return gateways.failure
    except Failed as failure:
        driver.tell("close")
        return f"{json.dumps(step)}: {failure}"
    except TimeoutError:
        driver.tell("close")
        reason = gateways.failure or f"nothing happened for {_patience(driver):g} s"
        return f"{json.dumps(step)}: {reason}"
    finally:
        await gateways.stop()
