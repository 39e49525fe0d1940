"""Dials endpoints side by side, within the time that a command has."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Final

from zetcd.client import Client, ClientOptions
from zetcd.client.call import Call
from zetcd.client.connection import SessionState
from zetcd.client.options import starting_at
from zetcd.client.ports import diagnose_endpoints
from zetcd.commands.zetcdctl.exits import warn
from zetcd.errors import Canceled, NotConnected
from zetcd.messages.cluster import StatusRequest

#: How long an endpoint is dialled before the next one is dialled too, so that a nearby first endpoint is preferred.
_HEAD_START_SECONDS: Final = 0.25
#: The largest part of the timeout that a silent endpoint may cost, because a distant member needs the rest.
_HEAD_START_SHARE: Final = 0.05
#: The time that a call gets after the dialling has used up the timeout, so that it can report the reason.
_CALL_SECONDS_MIN: Final = 0.05
#: The time that a call gets at least if a member has answered. With less, a write would be sent only to be abandoned.
_ANSWERED_SECONDS_MIN: Final = 0.4


class _Dialler(Client):
    """A client that can connect before its first call, which then gets only the time that is left."""

    seconds_left: float | None = None
    has_answer = False

    def dial(self, deadline: float) -> None:
        """Wait until a member answers, all endpoints reject this client, or the deadline passes."""
        session = self._session

        def has_answer() -> bool:
            return bool(session.welcome or session._login.unanswered_at)

        # A session connects for the sake of a call, and goes on if that call is withdrawn.
        call = Call(StatusRequest(), float("inf"))
        with self._locked():
            self._check_open()
            session.submit(call, self._now())
            session.cancel(call, self._now())
            self._flush()
        self._wait_for(lambda: has_answer() or session.state is SessionState.IDLE, deadline)
        self.has_answer = has_answer()

    def _deadline(self, timeout: float | None) -> float:
        left, self.seconds_left = self.seconds_left, None
        return super()._deadline(left if timeout is None else timeout)


def dial(options: ClientOptions, seconds: float, *, is_shared: bool = True) -> Client:
    """Return a client of the first endpoint to answer within ``seconds``, which its first call can share.

    If none answers, that call reports why, and a warning names each endpoint that is known to be wrong.

    Raises:
        NotConnected: none of the ports serves the native protocol.
    """
    deadline = time.monotonic() + seconds
    diallers = [_Dialler(options=options)]
    chosen = None
    try:
        chosen = _race(diallers, options, deadline)
    finally:
        for each in diallers:
            if each is not chosen:
                threading.Thread(target=each.close).start()  # Closing waits for unsent frames.
    least = min(_ANSWERED_SECONDS_MIN, options.timeout) if chosen.has_answer else _CALL_SECONDS_MIN
    if is_shared or not chosen.has_answer:
        chosen.seconds_left = max(min(deadline - time.monotonic(), options.timeout), least)
    return chosen


def _race(diallers: list[_Dialler], options: ClientOptions, deadline: float) -> _Dialler:
    """Add a dialler for one endpoint after another, until one has an answer or the cause of the silence is known."""
    ended: SimpleQueue[_Dialler | str] = SimpleQueue()
    problems: list[str] = []

    def diagnose() -> None:
        problems[:] = found = _problems(options)
        # Any other endpoint may be down only briefly.
        if len(found) == len(set(options.endpoints)):
            ended.put("; ".join(found))

    def run(dialler: _Dialler) -> None:
        with suppress(Canceled):
            dialler.dial(deadline)
            if not dialler.has_answer and time.monotonic() < deadline:
                diagnose()
            ended.put(dialler)

    def outcome(seconds: float) -> _Dialler | None:
        with suppress(Empty):
            found = ended.get(timeout=max(seconds, 0))
            if isinstance(found, str):
                raise NotConnected(found)
            return found if found.has_answer else diallers[0]
        return None

    share = (deadline - time.monotonic()) * min(_HEAD_START_SHARE, 0.5 / len(options.endpoints))
    for position, endpoint in enumerate(options.endpoints):
        if position:
            diallers.append(_Dialler(options=starting_at(options, endpoint)))
        threading.Thread(target=run, args=(diallers[-1],), daemon=True).start()
        if found := outcome(min(_HEAD_START_SECONDS, share)):
            return found
    threading.Thread(target=diagnose, daemon=True).start()
    chosen = outcome(deadline - time.monotonic()) or diallers[0]
    for problem in () if chosen.has_answer else problems:
        warn(problem)
    return chosen


def _problems(options: ClientOptions) -> list[str]:
    if not all(each.startswith("tcp://") for each in options.endpoints):
        return []
    found = diagnose_endpoints(options.endpoints, has_keys=bool(options.curve.server_keys_file))
    return [f"{endpoint}: {problem}" for endpoint, problem in found.items()]
