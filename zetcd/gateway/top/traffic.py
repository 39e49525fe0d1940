"""Samples a gateway's call and byte counts for ``top``.

The only per-call cost is a subtraction from a countdown. The call that exhausts the countdown is sampled and stands in
for the calls that were skipped. Sampling intervals are randomized so that no call pattern is systematically missed.
They are measured in bytes, so large requests and responses are sampled more often. At the start of each period every
call is sampled, and the interval then grows as samples accumulate. This keeps the sample count bounded regardless of
the number of calls, clients and keys.

Writes have a countdown of their own, so that a flood of reads does not hide them.
"""

from __future__ import annotations

import math
import random
from collections import deque
from typing import Final

from zetcd.api.calls import CALLS, RateLimitScope, Route, kinds_with
from zetcd.core.mvcc.validation import is_read_only
from zetcd.gateway.admission.checks import PUT_COST_BYTES
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.pending import Credentials, Pending
from zetcd.health.top.flows import Source, add, prefix_of
from zetcd.health.top.write_history import WriteHistory
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmAction, AlarmRequest
from zetcd.messages.kv import PutRequest, PutTTLRequest, RangeRequest, TxnRequest
from zetcd.messages.top import TopRequest, Usage, WriteSpan

#: The fixed amount that each call subtracts from the sampling countdown, in addition to its size.
CALL_BYTES: Final = 4096
_PERIOD_SECONDS: Final = 10.0
#: Sampling periods older than this are discarded. The remaining ones cover one minute on average.
_RETENTION_SECONDS: Final = 65.0
#: Number of samples to take before moving on to the next interval in `_DISTANCES`. The first step counts every call,
#: which makes light load exact and costs no more in total than sampling does on a busy gateway.
_STEP_SAMPLES: Final = 48
#: The sequence of mean sampling intervals, in calls. An interval of 0 means that every call is sampled.
_DISTANCES: Final = (0, 8, 64, 256, 512)
#: After the last value in `_DISTANCES`, the interval doubles each time this many samples have been taken.
_DOUBLING_SAMPLES: Final = 128
_KEY_OF: Final = {kind: CALLS[kind].key_of for kind in kinds_with(RateLimitScope.KEYS)}
#: The kinds of request that can ask for a change.
CHANGES: Final = kinds_with(Route.LOG) | kinds_with(Route.MEMBER_CHANGE)


class Countdown:
    """Decides which calls are sampled."""

    def __init__(self) -> None:
        self._random = random.Random(0)  # noqa: S311 - the order of calls is random enough
        #: Bytes remaining until the next sample.
        self.left = 0
        self._distance = 0
        self._samples_count = 0

    def weight(self, size: int) -> float:
        """Return the number of same-sized calls that a sample represents, and restart the countdown."""
        weight = -1 / math.expm1(-size / self._distance) if self._distance else 1.0
        self._samples_count += 1
        self._distance = _distance_after(self._samples_count) * CALL_BYTES
        self.left = int(self._random.expovariate(1.0) * self._distance)
        return weight

    def start_period(self) -> None:
        self.left = self._distance = self._samples_count = 0


class TrafficSampler:
    """Samples a gateway's traffic over the last minute.

    For speed, the hottest code paths decrement a countdown directly instead of calling `sent`.
    """

    def __init__(self, clients: FailureLog) -> None:
        """Initialize with no samples. ``clients`` is used to look up client addresses and map tokens to users."""
        self._clients = clients
        #: The countdowns for requests in `CHANGES`, and for all other requests, responses and events.
        self.changes = Countdown()
        self.others = Countdown()
        #: New samples, as (token, user, address, prefix, usage) tuples. Tokens are resolved to users later, because a
        #: new token is not verified until after its call has been sampled.
        self._fresh: list[tuple[str, str, str, bytes, Usage]] = []
        #: Sampling periods and their start times, oldest first.
        self.periods: deque[tuple[float, dict[Source, Usage]]] = deque()
        #: Sampled writes, each with its address, prefix and size. Writes that the gateway rejects are not counted.
        self._fresh_writes: list[tuple[Pending, str, bytes, float]] = []
        #: Write totals for the current period.
        self._written: dict[Source, Usage] = {}
        #: Write totals for all earlier periods.
        self._history = WriteHistory()

    def sent(self, pending: Pending, size: int) -> None:
        """Account for the bytes sent in a response."""
        self.others.left -= size
        if self.others.left < 0:
            self.sample_response(pending, size)

    def record_watch_create(self, call: int, shown: Credentials, key: bytes) -> None:
        """Count a watch create request as one call."""
        self.others.left -= CALL_BYTES
        if self.others.left < 0:
            weight = self.others.weight(CALL_BYTES)
            usage = Usage(weight, is_estimated=weight > 1, reads=weight)
            address = self.address_of(call, shown)
            self._fresh.append((shown.token, shown.common_name, address, prefix_of(key), usage))

    def sample_call(self, pending: Pending, countdown: Countdown) -> float:
        """Sample the call that exhausted the countdown, and return the number of calls that it stands for."""
        size = pending.body_bytes
        weight = countdown.weight(size + CALL_BYTES)
        # Skip range requests of size 0. The gateway generates these itself for its second pass over a large range.
        if size or type(pending.request) not in (RangeRequest, TxnRequest):
            writes = weight if _is_write(pending.request) else 0.0
            usage = Usage(
                weight, weight * size, is_estimated=weight > 1, writes=writes, reads=weight - writes
            )
            self._add_sample(pending, usage)
        key = _put_key(pending.request)
        if key:
            address = self.address_of(pending.request_id, pending.credentials)
            self._fresh_writes.append(
                (pending, address, prefix_of(key), weight * (size + PUT_COST_BYTES))
            )
        return weight

    def sample_response(self, pending: Pending, size: int) -> None:
        """Sample the response that exhausted the countdown."""
        weight = self.others.weight(size)
        self._add_sample(pending, Usage(sent_bytes=weight * size, is_estimated=weight > 1))

    def sample_events(
        self, call: int, credentials: Credentials, user: str, key: bytes, size: int
    ) -> None:
        """Sample the watch response that exhausted the countdown."""
        weight = self.others.weight(size)
        usage = Usage(sent_bytes=weight * size, is_estimated=weight > 1)
        self._fresh.append(("", user, self.address_of(call, credentials), prefix_of(key), usage))

    def address_of(self, call: int, credentials: Credentials) -> str:
        """Return a client's address, in the same format for both protocols.

        It has no port, because ZeroMQ reports none, and a client that reconnects would appear as many clients.
        """
        return self._clients.host_at(call, credentials).strip("[]").removeprefix("::ffff:")

    def _add_sample(self, pending: Pending, usage: Usage) -> None:
        if type(pending.request) is not TopRequest:
            shown = pending.credentials
            address = self.address_of(pending.request_id, shown)
            prefix = prefix_of(_key_of(pending.request))
            self._fresh.append((shown.token, shown.common_name, address, prefix, usage))

    def advance(self, now: float, *, has_users: bool) -> None:
        """Add the new samples to the current period, and start a new period if one is due."""
        periods = self.periods
        if not periods:
            periods.append((now, {}))
        for token, name, address, prefix, usage in self._fresh:
            user = self._clients.user_of(token) if token else name
            add(periods[-1][1], (user if has_users else "", address, prefix), usage)
        self._fresh = []
        if self._fresh_writes:
            self._count_writes(has_users=has_users)
        if now >= periods[-1][0] + _PERIOD_SECONDS:
            self._history.record(self._written, _PERIOD_SECONDS, now)
            self._written = {}
            periods.append((now, {}))
            self.changes.start_period()
            self.others.start_period()
        while periods[0][0] < now - _RETENTION_SECONDS:
            periods.popleft()

    def _count_writes(self, *, has_users: bool) -> None:
        """Count the sampled writes that have been proposed, and retain those that may still be proposed."""
        sampled, self._fresh_writes = self._fresh_writes, []
        for pending, address, prefix, size in sampled:
            if pending.is_proposed:
                user = pending.caller.user if has_users and pending.caller is not None else ""
                add(self._written, (user, address, prefix), Usage(received_bytes=size))
            elif pending.is_open and self.periods[-1][0] < pending.deadline:
                self._fresh_writes.append((pending, address, prefix, size))

    def writes(self, now: float) -> tuple[WriteSpan, ...]:
        """Return the write totals per source since the gateway started. Call `advance` first."""
        return self._history.report(self._written, now - self.periods[-1][0], now)


def _distance_after(samples_count: int) -> int:
    step = samples_count // _STEP_SAMPLES
    if step < len(_DISTANCES):
        return _DISTANCES[step]
    further = samples_count - _STEP_SAMPLES * len(_DISTANCES)
    return _DISTANCES[-1] << further // _DOUBLING_SAMPLES


def _is_write(request: Message) -> bool:
    """Return whether a request asks for a change, whether or not it will make one."""
    if isinstance(request, TxnRequest):
        return not is_read_only(request)
    if isinstance(request, AlarmRequest):
        return request.action != AlarmAction.GET
    return type(request) in CHANGES


def _key_of(request: Message) -> bytes:
    """Return the key that a request is attributed to. For a transaction, that is its first key."""
    while type(request) is TxnRequest:
        operations = request.success or request.failure
        if not operations:
            return request.compare[0].key if request.compare else b""
        request = operations[0]
    key_of = _KEY_OF.get(type(request))
    return b"" if key_of is None else key_of(request)


def _put_key(request: Message) -> bytes:
    """Return the key of the first put in a request, or b"" if it has no put."""
    # The request has not been validated yet, so it may be nested too deeply for recursion.
    unvisited = [request]
    while unvisited:
        each = unvisited.pop()
        if isinstance(each, TxnRequest):
            unvisited.extend(reversed(each.success + each.failure))
        elif isinstance(each, (PutRequest, PutTTLRequest)) and each.key:
            return each.key
    return b""
