"""Detects slow requests so that the gateway actor can log them with the same wording as etcd.

The check costs one subtraction and one comparison per response. Slow requests are buffered until the actor collects
them. Because every request is slow during an overload, only a limited number are recorded per second, and the rest are
just counted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple, get_args

from zetcd.core.mvcc.validation import is_read_only
from zetcd.gateway.pending import Pending
from zetcd.messages.auth import AuthChange, AuthQuery
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, TxnResponse
from zetcd.messages.request_text import SLOW_TEXT_MAX, request_text

#: The maximum number of slow requests recorded per second.
_RECORDED_MAX: Final = 20
_SERVICES: Final[Mapping[str, tuple[str, ...]]] = {
    "KV": ("Range", "Put", "DeleteRange", "Txn", "Compact"),
    "Lease": ("LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases"),
    "Cluster": ("MemberList", "MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"),
}
_METHODS: Final = {
    "CompactionRequest": "/etcdserverpb.KV/Compact",
    **{
        f"{method}Request": f"/etcdserverpb.{service}/{method}"
        for service, methods in _SERVICES.items()
        for method in methods
    },
    **{
        kind.__name__: f"/etcdserverpb.Auth/{kind.__name__.removesuffix('Request')}"
        for kind in get_args(AuthChange | AuthQuery)
    },
}


class SlowRequest(NamedTuple):
    """A request that exceeded the slow-request threshold."""

    #: Time from the request's arrival to its response.
    seconds: float
    #: The request id, which is used to look up the client.
    request_id: int
    method: str
    #: A description of the request with its values omitted. As in etcd, only key-value requests are described.
    text: str = ""
    request_count: int = -1
    request_bytes: int = -1
    response_count: int = -1
    response_bytes: int = -1
    #: Whether the request is read-only, and therefore never reaches the apply actor.
    is_read: bool = False


class SlowRequests:
    """Collects a gateway's slow requests."""

    def __init__(self, seconds_max: float = float("inf")) -> None:
        """Create a collector for requests that take longer than ``seconds_max``."""
        self.seconds_max: Final = seconds_max
        self.recorded: list[SlowRequest] = []
        #: The number of slow requests that went unrecorded since the last call to `take`.
        self.omitted = 0
        self._capacity = _RECORDED_MAX
        self._refill_at = float("-inf")

    def record(self, pending: Pending, now: float, response: Message | None = None) -> None:
        """Record a slow request that has just completed. ``response`` is None if the request failed."""
        if now >= self._refill_at:
            self._capacity = _RECORDED_MAX
            self._refill_at = now + 1.0
        if not self._capacity:
            self.omitted += 1
            return
        self._capacity -= 1
        self.recorded.append(_describe_request(pending, now - pending.started, response))

    def take(self) -> tuple[list[SlowRequest], int]:
        """Return the slow requests recorded since the last call, and the number that went unrecorded."""
        taken, self.recorded = self.recorded, []
        omitted, self.omitted = self.omitted, 0
        return taken, omitted


def _describe_request(pending: Pending, seconds: float, response: Message | None) -> SlowRequest:
    request = pending.request
    name = type(request).__name__
    method = _METHODS.get(name, f"/etcdserverpb.Maintenance/{name.removesuffix('Request')}")
    slow = SlowRequest(seconds, pending.request_id, method)
    if not isinstance(request, PutRequest | RangeRequest | DeleteRangeRequest | TxnRequest):
        return slow
    if isinstance(request, TxnRequest):
        has_succeeded = isinstance(response, TxnResponse) and response.succeeded
        request_count = len(request.success if has_succeeded else request.failure)
        is_read = is_read_only(request)
    else:
        request_count = int(isinstance(request, PutRequest))
        is_read = isinstance(request, RangeRequest)
    return slow._replace(
        text=request_text(request, SLOW_TEXT_MAX),
        request_bytes=len(encode(request)),
        request_count=request_count,
        response_bytes=pending.parts_bytes + _encoded_bytes(pending, response),
        response_count=getattr(response, "count", 0) or getattr(response, "deleted", 0),
        is_read=is_read,
    )


def _encoded_bytes(pending: Pending, response: Message | None) -> int:
    """Return the size of the response, excluding any bytes already counted in ``parts_bytes``."""
    if response is None or (pending.parts_bytes and type(pending.request) is not RangeRequest):
        return 0
    return len(encode(response))
