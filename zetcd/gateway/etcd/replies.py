"""Tracks open requests, and delivers each response to its recipient.

Each request has a recipient (its *asker*), which is a unary method, a stream or a multi-step recipe. The recipient
handles the response, while this module tracks which requests are still open.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, Protocol, cast

import msgspec

from zetcd.errors import ZetcdError
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.statuses import error_of_body
from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.long_lists import LARGE_BYTES, large_response
from zetcd.messages.base import Message
from zetcd.messages.client import UnaryResponse
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.kv import DeleteRangeRequest, RangeRequest, RangeResponse, TxnRequest
from zetcd.messages.standby import SwitchResponse

_decode_response: Final = UnionDecoder(UnaryResponse | SwitchResponse).decode


class Recipient(Protocol):
    """Receives the response to a request. A request's recipient is stored in `Pending.owner`."""

    def on_response(self, pending: Pending, response: Message) -> None:
        """Handle a successful response."""
        ...

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Accept part of a range response, or return False if it cannot be accepted yet."""
        ...

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Handle a failed request."""
        ...


def _identity(request_id: int) -> int:
    return request_id


class EtcdReplies:
    """Implements `Replies` for the etcd API.

    Invariant: ``_open`` contains all open requests and no others, keyed by request id.
    """

    def __init__(
        self,
        outbox: Outbox,
        slow: SlowRequests | None = None,
        audit: Audit | None = None,
        failures: FailureLog | None = None,
        *,
        call_of: Callable[[int], int] = _identity,
        connection_of: Callable[[int], int] = _identity,
    ) -> None:
        """Create an empty request table.

        Args:
            outbox: tracks queued output, and terminates a call if its recipient raises an exception.
            slow: records slow requests.
            audit: records every request.
            failures: records every failed request.
            call_of: returns the token of the call that a request belongs to, or 0 if there is none.
            connection_of: returns a number that identifies a call's connection.
        """
        self._slow = slow or SlowRequests()
        self._audit = audit
        self._failures = failures or FailureLog()
        #: Monotonic time of the current event loop iteration, in seconds.
        self.now = 0.0
        self._transport = outbox.transport
        self._outbox = outbox
        self._open: dict[int, Pending] = {}
        self._last_inner_id = 0
        self._call_of = call_of
        self._connection_of = connection_of
        #: Number of failed requests. Reported in the gateway's status.
        self.errors_count = 0
        #: Ends a failed request's call in a way that makes the client repeat it, and returns whether it did.
        self.try_repeat: Callable[[Pending, ZetcdError], bool] = lambda _pending, _error: False

    @property
    def pending_count(self) -> int:
        """The number of outstanding requests."""
        return len(self._open)

    def inner_id(self) -> int:
        """Allocate an id for a request within a multi-request call.

        These ids are negative to avoid colliding with call tokens.
        """
        self._last_inner_id -= 1
        return self._last_inner_id

    def open(self, pending: Pending) -> None:
        """Register a request that is awaiting a response."""
        assert pending.request_id not in self._open
        self._open[pending.request_id] = pending

    def close(self, pending: Pending) -> None:
        """Close a request, so that any later response is ignored."""
        if pending.is_open:
            if self._audit is not None:
                self._audit.cancelled(pending)
            self._close(pending)

    def _close(self, pending: Pending) -> None:
        pending.is_open = False
        del self._open[pending.request_id]
        if pending.timing is not None:
            pending.timing.end(self.now - pending.started)

    def find(self, request_id: int) -> Pending | None:
        """Return the open request with the given id, or None."""
        return self._open.get(request_id)

    def respond(self, pending: Pending, response: Message) -> None:
        """Complete the request with a response."""
        if not pending.is_open:
            return
        self._close(pending)
        request_id = pending.request_id
        token = request_id if request_id >= 0 else self._call_of(request_id)
        try:
            if self._audit is not None:
                self._audit.succeeded(pending, response)
            cast(Recipient, pending.owner).on_response(pending, response)
            if self.now - pending.started > self._slow.seconds_max and request_id >= 0:
                self._slow.record(pending, self.now, response)
        except Exception as error:
            self._outbox.on_defect(token, error)

    def respond_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Complete the request with a response that was encoded by another actor."""
        if not pending.is_open:
            return
        if (
            len(body) >= LARGE_BYTES
            and pending.request_id >= 0
            and type(pending.request) in (TxnRequest, DeleteRangeRequest)
        ):
            pending.parts_bytes = len(body)
            self.respond(pending, large_response(body))
        else:
            self.respond(pending, _decode_response(body))

    def connection_of(self, pending: Pending) -> int:
        """Return a number that identifies a request's connection, or 0 if it has none."""
        return self._connection_of(self._call_of(pending.request_id))

    def call_number(self, pending: Pending) -> int:
        return self._call_of(pending.request_id)

    def unsent_bytes(self) -> int:
        """Return the total size of the large responses that have been built but not yet sent."""
        return self._outbox.response_bytes

    def can_accept_response(self, pending: Pending, now: float) -> bool:
        """Return whether the client can accept another, possibly large, response."""
        token, request = pending.request_id, pending.request
        is_small = type(request) is RangeRequest and not request.range_end
        if token < 0:
            return True
        return self._transport.can_accept_response(token, now, is_small=is_small) and (
            is_small or not self._outbox.is_full(token)
        )

    def consumed_bytes(self, pending: Pending) -> int:
        """Return a counter that changes whenever the client reads this response, or data that is ahead of it."""
        return 0 if pending.request_id < 0 else self._transport.consumed_bytes(pending.request_id)

    def pause_seconds_max(self) -> float:
        """Return how long `consumed_bytes` may stand still."""
        return self._outbox.pause_seconds_max

    def respond_part(self, pending: Pending, part: RangeResponse) -> bool:
        """Send part of a response. Return False if the client's queue is full and the caller should retry later."""
        return not pending.is_open or cast(Recipient, pending.owner).part(pending, part)

    def fail(self, pending: Pending, error: ZetcdError) -> None:
        """Fail the request with an error."""
        if not pending.is_open:
            return
        self._close(pending)
        self.errors_count += 1
        token = self._call_of(pending.request_id)
        try:
            self._failures.failed(pending, error, self.now)
            if self._audit is not None:
                self._audit.failed(pending, error)
            if not self.try_repeat(pending, error):
                cast(Recipient, pending.owner).failed(pending, error)
            if self.now - pending.started > self._slow.seconds_max and pending.request_id >= 0:
                self._slow.record(pending, self.now)
        except Exception as defect:
            self._outbox.on_defect(token, defect)

    def fail_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Fail the request with an encoded `ErrorBody`."""
        if pending.is_open:
            self.fail(pending, error_of_body(body))

    def waiting(self) -> Iterator[Pending]:
        """Yield every open request."""
        yield from self._open.values()

    def check(self) -> None:
        for request_id, pending in self._open.items():
            assert pending.is_open
            assert pending.request_id == request_id
