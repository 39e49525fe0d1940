"""Forwards lease keep-alive and time-to-live requests ("questions") to the leader's lessor.

Requests from the same event loop iteration are sent as a batch. They are safe to repeat, so they are retried until they
complete or time out. This one mechanism handles leader loss, dropped messages and actor restarts.

A lease can have millions of keys, so the gateway reads them from the local store instead of fetching them from the
leader.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import msgspec

from zetcd.errors import UnknownError
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.writes.batching import CALLERS_MAX, Resubmit, callers_of, is_missing_user
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.lease import LeaseTimeToLiveRequest, LeaseTimeToLiveResponse
from zetcd.messages.node import LeaderRequest, LeaderResponse

#: Delay before resending a request that received no response.
RESEND_SECONDS: Final = 0.5
#: Delay before resending a request that was rejected because there was no leader.
RETRY_SECONDS: Final = 0.05
#: Delay before resending a request that was skipped because the leader was applying a slow log entry.
OPEN_SECONDS: Final = 0.25
#: Maximum number of requests per message. The leader's lessor processes each message in a single event loop iteration.
REQUESTS_PER_MESSAGE_MAX: Final = 1_000

_BODIES: Final = msgspec.msgpack.Decoder(tuple[msgspec.Raw, ...])
_OPEN: Final = encode(None)
_TIME_TO_LIVE: Final = decoder_of(LeaseTimeToLiveResponse)
#: The first two bytes of an encoded `ErrorBody`: the header of a six-item array, and the struct's tag.
_ERROR_START: Final = encode(ErrorBody(0, 0, "", 0))[:2]


@dataclass(slots=True)
class _SentBatch:
    """A batch of lease requests that was sent to the leader."""

    pendings: list[Pending]
    send_at: float
    #: The message that was sent, or None if a response is no longer expected.
    sent: LeaderRequest | None = None


class LeaseForwarder:
    """Batches a gateway's lease requests, sends them to the leader and retries them as needed."""

    def __init__(
        self, replies: Replies, resubmit: Resubmit, read_keys: Callable[[Pending], None]
    ) -> None:
        """Create an empty queue.

        ``read_keys`` adds a lease's keys to a response. See `ProposalQueue` for ``resubmit``.
        """
        self._read_keys = read_keys
        self._replies = replies
        self._resubmit = resubmit
        self._collecting: list[Pending] = []
        self._inflight: dict[int, _SentBatch] = {}
        self._last_request_id = 0

    def add(self, pending: Pending) -> None:
        """Queue a lease request to be sent in the current event loop iteration."""
        self._collecting.append(pending)

    def take(self, now: float) -> list[LeaderRequest]:
        """Return the requests that are due to be sent.

        A message that times out is resent with the same id, so that a late response from a distant leader is still
        accepted.
        """
        due = self._collecting
        self._collecting = []
        requests: list[LeaderRequest] = []
        for request_id in [key for key, each in self._inflight.items() if each.send_at <= now]:
            requested = self._inflight[request_id]
            if requested.sent is not None and all(each.is_open for each in requested.pendings):
                requested.send_at = now + RESEND_SECONDS
                requests.append(requested.sent)
            else:
                due.extend(self._inflight.pop(request_id).pendings)
        due = [pending for pending in due if pending.is_open]
        has_callers = bool([pending for pending in due if pending.caller is not None])
        count_max = CALLERS_MAX if has_callers else REQUESTS_PER_MESSAGE_MAX
        for start in range(0, len(due), count_max):
            pendings = due[start : start + count_max]
            self._last_request_id += 1
            body = encode(tuple([_without_keys(pending.request) for pending in pendings]))
            callers, caller_of = callers_of(pendings) if has_callers else ((), b"")
            requests.append(LeaderRequest(self._last_request_id, body, callers, caller_of))
            self._inflight[self._last_request_id] = _SentBatch(
                pendings, now + RESEND_SECONDS, requests[-1]
            )
        return requests

    def on_response(self, response: LeaderResponse, now: float) -> None:
        """Handle the leader's response. It is ignored if the requests have since been resent with a new id."""
        requested = self._inflight.get(response.request_id)
        if requested is None:
            return
        if response.error and not response.body:
            requested.send_at = now + RETRY_SECONDS
            requested.sent = None
            return
        del self._inflight[response.request_id]
        bodies = _BODIES.decode(response.body)
        if len(bodies) != len(requested.pendings):
            # This mismatch can only happen if the leader runs a different version. Fail all the requests so that no
            # client gets the wrong response.
            error = UnknownError("the leader's response does not match the request")
            for pending in requested.pendings:
                self._replies.fail(pending, error)
            return
        left_open: list[Pending] = []
        for pending, body in zip(requested.pendings, bodies, strict=True):
            if response.error and bytes(body) == _OPEN:
                left_open.append(pending)
            elif memoryview(body)[:2] != _ERROR_START:
                self._respond(pending, body)
            elif is_missing_user(pending, body):
                self._resubmit(pending)
            else:
                self._replies.fail_encoded(pending, body)
        if left_open:
            # Retry with a new id, because a duplicate of this response would not match the remaining requests.
            self._last_request_id += 1
            self._inflight[self._last_request_id] = _SentBatch(left_open, now + OPEN_SECONDS)

    def _respond(self, pending: Pending, body: msgspec.Raw) -> None:
        request = pending.request
        if type(request) is LeaseTimeToLiveRequest and request.keys:
            response = _TIME_TO_LIVE.decode(body)
            if response.ttl >= 0:
                pending.leader_response = response
                self._read_keys(pending)
                return
        self._replies.respond_encoded(pending, body)

    def resend(self, now: float) -> None:
        """Resend all requests immediately, because the raft actor has restarted or the leader has changed."""
        for requested in self._inflight.values():
            requested.send_at = now
            requested.sent = None

    def wake_at(self) -> float:
        """Return the time at which to call `take` next, or infinity if nothing is due until new input arrives."""
        if self._collecting:
            return 0.0
        if not self._inflight:
            return float("inf")
        return min(requested.send_at for requested in self._inflight.values())


def _without_keys(request: Message) -> Message:
    if type(request) is LeaseTimeToLiveRequest and request.keys:
        return LeaseTimeToLiveRequest(request.id)
    return request
