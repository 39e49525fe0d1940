"""Tracks a single client request from submission to completion."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from typing import Final

from zetcd.api.calls import CALLS, RetryPolicy, kinds_with
from zetcd.client.arguments import validate_and_encode
from zetcd.client.connection import response_margin_seconds
from zetcd.client.requests import Request, Response
from zetcd.errors import (
    DEADLINE_TEXT,
    BadFrame,
    Canceled,
    DeadlineExceeded,
    NotConnected,
    TimeoutDueToConnectionLost,
    UnknownOutcome,
    ZetcdError,
)
from zetcd.messages.client import BUDGETS, WRITE_RATE
from zetcd.messages.cluster import MoveLeaderRequest
from zetcd.messages.kv import KeyValue, RangeRequest, TxnRequest
from zetcd.messages.limits import LimitSetRequest

_IDEMPOTENT: Final = kinds_with(RetryPolicy.ALWAYS)
_TRACEABLE: Final = kinds_with(RetryPolicy.IF_NOT_EXECUTED)
_NEVER_HELD: Final = frozenset([kind for kind, row in CALLS.items() if not row.waits_for_fence])


class ResponseLost(UnknownOutcome):
    """Raised when a write was applied but its response was lost.

    For a transaction, the client cannot tell which branch was executed.
    """

    def __init__(self, cause: ZetcdError) -> None:
        super().__init__("the write was executed, but its response was lost")
        self.number = UnknownOutcome.number
        self.text = cause.text
        self.code = cause.code


class CanceledInFlight(Canceled, UnknownOutcome):
    """Raised when the client is closed after a write was sent. The write may have been applied."""

    def __init__(self, detail: str = "") -> None:
        super().__init__(detail)
        self.number = Canceled.number


def is_idempotent(request: Request) -> bool:
    """Return whether the request is idempotent."""
    kind = type(request)
    if kind is TxnRequest:
        assert isinstance(request, TxnRequest)
        return all(type(each) is RangeRequest for each in request.success + request.failure)
    return kind in _IDEMPOTENT


class Call:
    """A single request and, once it has completed, its response or error.

    Invariants
        - ``is_done`` is true if and only if ``result`` or ``error`` is set. At most one of the two is set.
        - ``is_sent`` is true if and only if the call may have reached the server over the current connection.
        - Once sent, a non-idempotent call is never retried unless the server confirms that it had no effect.
    """

    __slots__ = (
        "_retry_until",
        "attempts",
        "body",
        "deadline",
        "error",
        "feature",
        "is_done",
        "is_idempotent",
        "is_retried",
        "is_sent",
        "last_error",
        "parts",
        "request",
        "request_id",
        "result",
        "revision_before",
        "sent_at",
        "waiter",
    )

    def __init__(self, request: Request, deadline: float) -> None:
        """Encode ``request`` and create a call that times out at ``deadline`` (monotonic seconds).

        Raises:
            InvalidArgument: the request cannot be encoded.
        """
        request, self.body = validate_and_encode(request)
        self.request = request
        self.deadline = self._retry_until = deadline
        self.is_idempotent = is_idempotent(request)
        #: Whether to retry the call if it is rejected. Leadership transfers are not retried, because the caller needs
        #: to see the "not leader" error.
        self.is_retried = type(request) is not MoveLeaderRequest
        #: The protocol feature required by this request, or "" if none. A member that does not support the feature
        #: would ignore part of the request.
        self.feature = ""
        if type(request) is LimitSetRequest:
            limit = request.limit
            if limit.request_keys or limit.response_bytes or limit.connections:
                self.feature = BUDGETS
            elif limit.write_rate:
                self.feature = WRITE_RATE
        self.request_id = 0
        self.is_sent = False
        self.sent_at = 0.0
        #: A store revision that the session observed before this call was sent.
        self.revision_before = 0
        self.attempts = 0
        self.parts: list[KeyValue] | None = None
        self.result: Response | None = None
        self.error: ZetcdError | None = None
        #: The error from the most recent failed attempt.
        self.last_error: ZetcdError | None = None
        self.is_done = False
        #: The object that the client uses to wake the caller when the call completes.
        self.waiter: object = None

    @property
    def waits_for_fence(self) -> bool:
        """Whether the call must be held back while a fence is pending."""
        request = self.request
        if isinstance(request, RangeRequest):
            return not request.serializable
        return type(request) not in _NEVER_HELD

    @property
    def is_traceable(self) -> bool:
        """Whether a fence response can confirm that this call was not executed."""
        return type(self.request) in _TRACEABLE

    def has_time_to_retry(self, at: float) -> bool:
        """Return whether retrying a rejected call at time ``at`` would leave enough time before its deadline."""
        if not self.is_idempotent:
            reserve = response_margin_seconds(self.deadline - self.sent_at)
            self._retry_until = min(self._retry_until, self.deadline - reserve)
        return at < self._retry_until

    def is_ending(self, now: float) -> bool:
        """Return whether the deadline is so close that a member gives up on the call, in order to answer in time."""
        return now >= self.deadline - response_margin_seconds(self.deadline - self.sent_at)

    def unwrap(self) -> Response:
        """Return the response, or raise the error."""
        assert self.is_done
        if self.error is not None:
            raise self.error
        assert self.result is not None
        return self.result

    def timeout_error(self, connection_error: ZetcdError | None) -> ZetcdError:
        """Return the error to raise when the call's deadline has passed."""
        if self.is_sent and not self.is_idempotent:
            if isinstance(self.last_error, UnknownOutcome):
                return self.last_error
            return UnknownOutcome("timed out waiting for a response; the outcome is unknown")
        if self.last_error is not None:
            return self.last_error
        if not self.is_sent and connection_error is not None:
            error = NotConnected(str(connection_error.detail or connection_error))
            if isinstance(connection_error, NotConnected):
                error.text = connection_error.text
            return error
        return DeadlineExceeded("timed out waiting for a response")


def at_deadline(cause: ZetcdError) -> ZetcdError:
    """Return ``cause`` as the error of a call that ran out of time. Only its message changes."""
    if DEADLINE_TEXT in cause.text:
        return cause
    error = copy(cause)  # Other calls may have the same cause.
    error.is_at_deadline = True
    error.__cause__ = cause.__cause__
    return error


def unknown_outcome(cause: ZetcdError) -> UnknownOutcome:
    """Wrap ``cause`` in an `UnknownOutcome` error, preserving its text and code."""
    error = UnknownOutcome(cause.detail or "the outcome is unknown")
    error.text = cause.text
    error.code = cause.code
    error.__cause__ = cause
    return error


def closed_error(calls: Iterable[Call]) -> Canceled:
    """Return the error to raise when the client is closed while a caller is waiting for ``calls``."""
    if any(call.is_sent and not call.is_idempotent for call in calls):
        return CanceledInFlight("the client was closed; the outcome of the write is unknown")
    return Canceled("the client was closed")


def unexpected_response(request: Request, response: Response) -> ZetcdError:
    """Return the error to raise when the response type does not match the request."""
    error = BadFrame(f"{type(response).__name__} answers {type(request).__name__}")
    return error if is_idempotent(request) else unknown_outcome(error)


def lost_in_flight(reason: str) -> UnknownOutcome:
    """Return the error to raise when the connection is lost while a write is in flight."""
    return unknown_outcome(TimeoutDueToConnectionLost(reason))
