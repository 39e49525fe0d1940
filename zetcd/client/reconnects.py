"""Decides when a session should drop its connection, and when and where it should reconnect."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import Final

from zetcd.client.call import Call
from zetcd.client.connection import backoff_delay
from zetcd.client.membership import Endpoints, Membership
from zetcd.client.options import ClientOptions
from zetcd.errors import Code, KeyHidden, ZetcdError
from zetcd.messages.client import LEADERLESS, Welcome
from zetcd.messages.lease import LeaseKeepAliveRequest

#: The number of consecutive rejected requests after which the client tries another member.
_UNAVAILABLE_MAX: Final = 3
#: The minimum age of a connection before rejected requests can cause the client to drop it.
_MOVE_INTERVAL_SECONDS: Final = 1.0
#: How long a member may complete neither a lease renewal nor a write. This is longer than an election, and shorter than
#: the renewal timeout of a 10 s lease.
_STALL_SECONDS: Final = 2.5
#: The longest time between checks of a responsive member. At each check, idle watches may ask for their progress.
_CHECK_SECONDS_MAX: Final = 5.0


class ReconnectPolicy:
    """Cycles through the preferred endpoints and one spare, backing off after each round of failed attempts."""

    def __init__(self, options: ClientOptions, rng: Random) -> None:
        self._options = options
        self._rng = rng
        self.members = Membership(options)
        self._endpoints = self.members.endpoints
        #: The current endpoint, and the preferred one that was tried last.
        self._endpoint = self._last_preferred = options.endpoints[0]
        self._spares_tried = 0
        #: The number of connections that have failed or closed since the last response was received.
        self.failures = 0
        #: How many of those made the client try another endpoint.
        self._moves_count = 0
        #: The endpoints that have permanently rejected this client, with their errors.
        self.refusals: dict[str, ZetcdError] = {}

    def _current(self) -> Endpoints:
        """Return the endpoints. After a new list, which another connection may have got, start from its source."""
        endpoints = self.members.endpoints
        if endpoints is not self._endpoints:
            self._endpoints = endpoints
            self._spares_tried = 0
            choices = (self._endpoint, endpoints.source, endpoints.preferred[0])
            self._move_to(next(each for each in choices if each in endpoints.preferred))
        return endpoints

    def _move_to(self, endpoint: str) -> None:
        self._endpoint = endpoint
        if endpoint in self._endpoints.preferred:
            self._last_preferred = endpoint

    def next_endpoint(self) -> str:
        self._current()
        return self._endpoint

    def is_spare(self, endpoint: str) -> bool:
        return endpoint not in self.members.endpoints.preferred

    def ended(self, *, moves: bool) -> None:
        self._moves_count = moves + (self._moves_count if self.failures > 0 else 0)
        self.failures += 1
        if not moves:
            return
        preferred, spares, *_ = self._current()
        if spares and self._moves_count % (len(preferred) + 1) == 0:
            self._move_to(spares[self._spares_tried % len(spares)])
            self._spares_tried += 1
        else:
            self._move_to(preferred[(preferred.index(self._last_preferred) + 1) % len(preferred)])

    def final_refusal(self, failed: str) -> ZetcdError | None:
        """Return the error for all calls, if the failure at ``failed`` leaves no endpoint that could accept them."""
        preferred, spares, *_ = self.members.endpoints
        if (spares and failed in preferred) or any(each not in self.refusals for each in preferred):
            return None
        return self.refusals[failed if failed in preferred else preferred[-1]]

    def choose(self, endpoint: str) -> None:
        """Make ``endpoint`` the next one, without a delay."""
        self._current()
        self._move_to(endpoint)
        self.skip_backoff()

    def skip_backoff(self) -> None:
        """Skip the next reconnect delay, because the client is closing the connection deliberately."""
        self.failures = -1

    def pause(self) -> float:
        """Return the number of seconds to wait before reconnecting."""
        options, endpoints = self._options, self.members.endpoints
        rounds = self.failures // (len(endpoints.preferred) + bool(endpoints.spares))
        if not rounds:
            return 0.0
        return backoff_delay(
            self._rng, options.reconnect_pause, options.reconnect_pause_max, rounds - 1
        )


class Liveness:
    """Tracks whether the connected member is alive and serving requests."""

    def __init__(self, ping_interval: float, dead_after: float = 0.0, now: float = 0.0) -> None:
        self.ping_interval = ping_interval
        self.check_interval = min(ping_interval, _CHECK_SECONDS_MAX)
        self._dead_after = dead_after or 3 * ping_interval
        self._ready_at = now
        #: The arrival times of the latest frame of any type and of the latest response.
        self.last_received = self.last_response = now
        self.unavailable_count = 0
        #: When the member last completed a write, or when the session began.
        self._written_at = now
        #: When the oldest lease renewal that has not succeeded was submitted.
        self._renewing_since = float("inf")
        #: When the member last said that it has no leader. It repeats that at every ping interval.
        self.leaderless_at = float("-inf")

    @classmethod
    def of_session(
        cls, welcome: Welcome, options: ClientOptions, waiting: Iterable[Call], now: float
    ) -> Liveness:
        """Begin to track the member that sent ``welcome``, and that will receive the ``waiting`` calls."""
        ping_interval = welcome.ping_interval_ms / 1000 or options.ping_interval
        liveness = cls(ping_interval, welcome.dead_after_ms / 1000, now)
        if LEADERLESS in welcome.features:
            liveness.leaderless_at = now
        for call in waiting:
            liveness.record_call(call, now)
        return liveness

    def is_leaderless(self, now: float) -> bool:
        return now - self.leaderless_at <= 2 * self.ping_interval

    def record_call(self, call: Call, now: float) -> None:
        if type(call.request) is LeaseKeepAliveRequest:
            self._renewing_since = min(self._renewing_since, now)

    def record_response(self, call: Call, now: float) -> None:
        self.last_response = now
        self.unavailable_count = 0
        if not call.is_idempotent:
            self._written_at = now
        elif type(call.request) is LeaseKeepAliveRequest:
            self._renewing_since = float("inf")

    def endangers_lease(self, call: Call, error: ZetcdError, now: float) -> bool:
        """Return whether ``call`` is a lease renewal that has failed because the member has stopped serving."""
        return (
            call.is_done
            and type(call.request) is LeaseKeepAliveRequest
            and error.code is not Code.RESOURCE_EXHAUSTED
            and now - max(self._renewing_since, self._written_at) >= _STALL_SECONDS
        )

    def record_refusal(self, error: ZetcdError, now: float) -> bool:
        """Record a rejected request, and return whether the client should try another member."""
        if isinstance(error, KeyHidden):  # This member serves, and the others hide the key too.
            self.last_response, self.unavailable_count = now, 0
        if isinstance(error, KeyHidden) or error.code is not Code.UNAVAILABLE:
            return False
        self.unavailable_count += 1
        return self.unavailable_count >= _UNAVAILABLE_MAX

    def has_ignored(self, call: Call) -> bool:
        """Return whether the member has answered nothing since ``call``, which has timed out, was sent."""
        return self.last_response < call.sent_at and not isinstance(call.last_error, KeyHidden)

    def is_new(self, now: float) -> bool:
        return now < self._ready_at + _MOVE_INTERVAL_SECONDS

    def may_have_expired(self, slept: float) -> bool:
        """Return whether the server may have dropped the session after ``slept`` seconds of inactivity."""
        return slept >= self._dead_after - self.ping_interval / 2

    def is_dead(self, now: float) -> bool:
        return now - self.last_received >= self._dead_after

    def needs_ping(self, now: float) -> bool:
        return now - self.last_received >= self.ping_interval

    def next_check(self, now: float) -> float:
        if not self.needs_ping(now):
            return min(self.last_received + self.ping_interval, now + self.check_interval)
        return min(now + self.ping_interval, max(self.last_received + self._dead_after, now))
