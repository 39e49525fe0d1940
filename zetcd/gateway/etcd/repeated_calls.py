"""Recognizes the calls that clientv3 repeats at a member without a leader, and decides how long each refusal waits.

A client with other endpoints needs a quick refusal. One without them needs a slow one, because it gives up after 100.
So the first is quick, and the pause grows while the same call keeps coming back. A call carries no id, and is
recognized by its request, its deadline and the time since its refusal. A mistake only changes the length of a pause.
"""

from __future__ import annotations

from typing import Final, NamedTuple

#: The first pause. clientv3 repeats a single renewal at once, and this makes its 100 retries of a unary call last
#: about as long as the request timeout.
FIRST_PAUSE_SECONDS: Final = 0.05
#: A client with one endpoint is back within this time plus a round trip. clientv3 itself waits for 25 ms.
_RETURN_SECONDS: Final = 0.1
#: A refusal is forgotten after this many times its pause. A client may meanwhile visit four other members without a
#: leader, each of which has already doubled its own.
_ROUND_PAUSES: Final = 10
#: Any longer absence earns at most this multiple of itself, so a loop that sends the same request waits under a second.
_ABSENCE_FACTOR: Final = 1.5
_REQUESTS_MAX: Final = 10_000
#: How many refusals are kept for calls that have the same request, but perhaps different deadlines.
_TWINS_MAX: Final = 32
_SWEEP_SECONDS: Final = 1.0


class Attempt(NamedTuple):
    """One arrival of a call."""

    #: A hash of the method and the request.
    request: int
    #: The client's deadline, or infinity.
    deadline: float
    #: How long its refusal waits.
    pause: float
    #: How soon after the refusal a client with one endpoint is back.
    return_seconds: float
    #: Whether the call has come back so soon that its client seems to know no other member.
    is_straight_back: bool = False


class _Refusal(NamedTuple):
    attempt: Attempt
    sent_at: float

    def is_expired(self, now: float) -> bool:
        return now - self.sent_at > self.attempt.return_seconds + _ROUND_PAUSES * self.attempt.pause


class RepeatedCalls:
    """The recent refusals, by request."""

    def __init__(self) -> None:
        self._refusals: dict[int, list[_Refusal]] = {}
        self._sweep_at = 0.0

    def arrive(
        self, request: int, deadline: float, now: float, *, round_trip: float, pause_max: float
    ) -> Attempt:
        """Decide how long the refusal of a call waits."""
        self._sweep(now)
        return_seconds = _RETURN_SECONDS + round_trip
        last = self._last_refusal(request, deadline, now)
        if last is None:
            # A call that cannot be remembered must not use up its retries.
            pause = FIRST_PAUSE_SECONDS if self._has_room(request) else pause_max
            return Attempt(request, deadline, pause, return_seconds)
        absence, pause = now - last.sent_at, min(2 * last.attempt.pause, pause_max)
        is_straight_back = absence <= return_seconds
        if not is_straight_back:
            pause = min(pause, _ABSENCE_FACTOR * absence)
        return Attempt(request, deadline, pause, return_seconds, is_straight_back)

    def record_refusal(self, attempt: Attempt, now: float) -> None:
        if self._has_room(attempt.request):
            twins = self._refusals.setdefault(attempt.request, [])
            twins.append(_Refusal(attempt, now))
            del twins[:-_TWINS_MAX]

    def clear(self) -> None:
        self._refusals.clear()

    def _has_room(self, request: int) -> bool:
        return request in self._refusals or len(self._refusals) < _REQUESTS_MAX

    def _last_refusal(self, request: int, deadline: float, now: float) -> _Refusal | None:
        for each in reversed(self._refusals.get(request, [])):
            # A new call with the same timeout began after the pause, so its deadline is later by more than that.
            earlier, pause = each.attempt.deadline, each.attempt.pause
            if earlier - pause <= deadline <= earlier + pause and not each.is_expired(now):
                return each
        return None

    def _sweep(self, now: float) -> None:
        if now >= self._sweep_at:
            self._sweep_at = now + _SWEEP_SECONDS
            self._refusals = {
                request: twins
                for request, twins in self._refusals.items()
                if not all(each.is_expired(now) for each in twins)
            }
