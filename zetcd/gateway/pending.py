"""Defines the state of a pending request and the interface for responding to it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

import msgspec

from zetcd.errors import RetryClass, ZetcdError
from zetcd.gateway.timing import Timing
from zetcd.messages.auth import Caller
from zetcd.messages.base import Message
from zetcd.messages.kv import RangeResponse


class Credentials(Protocol):
    """The credentials presented by a client. They are only checked when authentication is enabled."""

    @property
    def token(self) -> str:
        """The auth token that the client received at login, or empty if there is none."""
        ...

    @property
    def common_name(self) -> str:
        """The common name from the client's certificate, or empty if the certificate does not identify a user."""
        ...


class _NoCredentials:
    """Empty credentials, with neither a token nor a certificate."""

    token = ""
    common_name = ""


class AuthenticatedUser:
    """Credentials for a user who was authenticated earlier in the same call.

    These credentials remain valid even if the token expires.
    """

    def __init__(self, user: str) -> None:
        """Create credentials that identify the caller as ``user``, in the same way as a client certificate."""
        self.token = ""
        self.common_name = user


#: Credentials for an anonymous client.
NO_CREDENTIALS: Final[Credentials] = _NoCredentials()
#: Credentials for the member's own internal requests. They grant read access to everything.
INTERNAL_CREDENTIALS: Final[Credentials] = _NoCredentials()


class Pending:
    """The state of a client request, from arrival to completion.

    Invariants
        - A request gets at most one response, because `Replies` ignores closed requests.
        - Closing a request (on response, cancellation or disconnect) does not undo anything. In particular, it does not
          cancel a write that has already been proposed.

    One instance is created per request, so this is a plain class with slots. Constructing it takes 0.2 µs, which is
    twice as fast as constructing a dataclass.
    """

    __slots__ = (
        "arrival_number",
        "body_bytes",
        "caller",
        "client_deadline",
        "credentials",
        "deadline",
        "is_confirmed",
        "is_open",
        "is_proposed",
        "leader_response",
        "owner",
        "parts_bytes",
        "request",
        "request_id",
        "started",
        "timing",
        "write_id_start",
    )

    def __init__(
        self,
        owner: object,
        request_id: int,
        request: Message,
        *,
        started: float,
        deadline: float,
        body_bytes: int = 0,
    ) -> None:
        """Create an open request.

        Args:
            owner: the recipient of the response. In the native protocol, this is the session.
            request_id: the id that the client uses for the request.
            request: the decoded and validated request.
            started: the arrival time, in monotonic seconds.
            deadline: when the request times out, in monotonic seconds.
            body_bytes: the size of the request as sent by the client.
        """
        self.owner = owner
        self.request_id = request_id
        self.request = request
        self.started = started
        self.deadline = deadline
        #: The client's own deadline, or None if it did not set one. This may be later than ``deadline``.
        self.client_deadline: float | None = None
        self.body_bytes = body_bytes
        #: The client's credentials.
        self.credentials = NO_CREDENTIALS
        #: The user making the request, or None if no user has been identified (for example, when authentication is
        #: disabled).
        self.caller: Caller | None = None
        #: The prefix of the request's write id (`zetcd.gateway.writes.fencing`), or empty if it cannot be fenced.
        self.write_id_start = b""
        self.is_open = True
        #: Whether this member has applied all entries that were committed before the request arrived.
        self.is_confirmed = False
        #: Whether the request has been proposed and may therefore be in the log, even if the client never gets a
        #: response.
        self.is_proposed = False
        #: The place of a write in the order in which writes reached the proposal queue.
        self.arrival_number = 0
        #: Size of the response data that was handled in parts or left encoded. See `long_lists`.
        self.parts_bytes = 0
        #: The leader's response, if data from the local store still has to be added to it.
        self.leader_response: Message | None = None
        #: None unless the request is among the few that are timed. A request that waits on purpose loses its timing.
        self.timing: Timing | None = None


class EncodedRangeRecipient:
    """Marker class for recipients that accept a range result in the form of an `EncodedRange`."""


class CollectingRangeRecipient(EncodedRangeRecipient):
    """A recipient that sends nothing until it has all parts of a range, so the read can still restart."""

    def forget(self, token: int) -> None:
        """Drop the parts that have been collected for a call."""
        raise NotImplementedError

    def is_sizing(self, token: int) -> bool:
        """Return whether a call's remaining parts are only measured. This stays true until `forget`."""
        raise NotImplementedError


class RangeStreamRecipient(EncodedRangeRecipient):
    """Marker class for the recipient of a streamed range, which etcd's client never retries."""


def as_safe_to_retry(error: ZetcdError) -> ZetcdError:
    """Reclassify an AMBIGUOUS error as SAFE to retry, for a request that is known not to have started."""
    if error.retry is RetryClass.AMBIGUOUS:
        error.retry = RetryClass.SAFE
    return error


class Replies(Protocol):
    """The interface for sending responses. A response to a closed request is ignored."""

    def respond(self, pending: Pending, response: Message) -> None:
        """Complete the request with a response built by this gateway."""
        ...

    def respond_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Complete the request with a response that was built and encoded by another actor."""
        ...

    def can_accept_response(self, pending: Pending, now: float) -> bool:
        """Return whether the client can accept another, possibly large, response."""
        ...

    def consumed_bytes(self, pending: Pending) -> int:
        """Return a counter that changes whenever the client reads this response, or data that is ahead of it."""
        ...

    def pause_seconds_max(self) -> float:
        """Return how long `consumed_bytes` may stand still, or 0 if the timeout of a silent session applies."""
        ...

    def connection_of(self, pending: Pending) -> int:
        """Return a number that identifies a request's connection, or 0 if it has none."""
        ...

    def call_number(self, pending: Pending) -> int:
        """Return a number that the requests of a multi-step call share, or all requests of a native session."""
        ...

    def unsent_bytes(self) -> int:
        """Return the total size of the large responses that have been built but not yet sent."""
        ...

    def respond_part(self, pending: Pending, part: RangeResponse) -> bool:
        """Send part of a response. Return False if the client's queue is full and the caller should retry later."""
        ...

    def fail(self, pending: Pending, error: ZetcdError) -> None:
        """Fail the request with an error."""
        ...

    def fail_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Fail the request with an encoded `ErrorBody`."""
        ...

    def waiting(self) -> Iterable[Pending]:
        """Yield all open requests. The caller must not close any of them while iterating."""
        ...
