"""Defines how per-user and per-prefix limits are stored, and the requests for setting and listing them."""

from __future__ import annotations

from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader

#: A (user, prefix) pair that identifies what a limit applies to. One of the two elements is always empty.
Holder = tuple[str, bytes]


class Limit(Message, frozen=True):
    """The resource limits for a user, or for a key prefix across all users. A value of 0 means unlimited."""

    #: The user that the limit applies to, or empty if it applies to ``prefix`` instead.
    user: str = ""
    prefix: bytes = b""
    #: The maximum number of requests per second, enforced separately by each gateway.
    requests: int = 0
    #: The maximum number of concurrent watches, enforced separately by each gateway.
    watches: int = 0
    #: The maximum number of leases that a user can hold at one time.
    leases: int = 0
    #: The maximum number of keys under the prefix or, for a user limit, in the ranges that the user's roles can write
    #: to.
    keys: int = 0
    #: The maximum total size of the keys covered by the ``keys`` limit, including their current values.
    stored_bytes: int = 0
    #: The maximum number of bytes per second that can be written by put requests, enforced separately by each gateway.
    write_rate: int = 0
    #: ``request_keys`` and ``response_bytes`` make up the user's per-request `Budget`. They take effect only if they
    #: are lower than the member's own budget.
    request_keys: int = 0
    response_bytes: int = 0
    #: The maximum number of concurrent connections for a user, enforced separately by each gateway.
    connections: int = 0


class Budget(Message, frozen=True):
    """The maximum cost of a request, as measured by `zetcd.core.mvcc.budget`. A value of 0 means unlimited."""

    #: The maximum number of live keys that the request can scan.
    keys: int = 0
    #: The maximum total size of the keys and values in the response.
    response_bytes: int = 0


class LimitUse(Message, frozen=True):
    """A limit together with its current usage."""

    limit: Limit
    leases: int = 0
    keys: int = 0
    stored_bytes: int = 0
    #: Whether the usage totals are complete. This is False while data that existed before the limit was set is still
    #: being counted.
    is_counted: bool = True


class StoredUsage(Message, frozen=True):
    """The number of keys and bytes that count toward a limit. See `zetcd.core.mvcc.usage`."""

    keys: int = 0
    stored_bytes: int = 0
    #: The index key at which counting will resume, or None if counting has finished.
    resume_key: bytes | None = None
    #: Whether compacted tombstones are skipped in the current counting pass. This field is stored only when it is true.
    skips_compacted: bool = False


class LimitSetRequest(Message, frozen=True, tag=7):
    """Sets or replaces the limit for a user or prefix. Setting all values to 0 removes the limit."""

    limit: Limit


class ExtendedLimitSetRequest(LimitSetRequest, frozen=True, tag=9):
    """The log entry used for limits that require log version 2. See `zetcd.core.auth.is_extended`.

    Once all members support log version 2, this entry type is used for every key or byte limit. An older member would
    get a different result from applying a plain `LimitSetRequest`. The separate tag makes such a member stop instead.
    """


class BudgetLimitSetRequest(LimitSetRequest, frozen=True, tag=19):
    """The log entry used for limits that require log version 3. See `zetcd.core.auth.has_budget`."""


class LimitSetResponse(Message, frozen=True, tag=71):
    """The response to `LimitSetRequest`."""

    header: ResponseHeader
    #: The previous limit, or None if no limit was set.
    before: Limit | None = None


class LimitListRequest(Message, frozen=True, tag=8):
    """Lists all limits. This request does not go through the Raft log."""


class LimitListResponse(Message, frozen=True, tag=72):
    """The response to `LimitListRequest`."""

    header: ResponseHeader
    #: The user limits followed by the prefix limits, each in sorted order.
    limits: tuple[LimitUse, ...] = ()
