"""Cheap up-front checks that reject requests that are invalid regardless of the store's contents.

The validation rules are defined in `zetcd.core.mvcc.validation`. This module applies them to each request as a whole
and also enforces the member's configured limits.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, cast

from zetcd.core.apply.alarms import check_alarm
from zetcd.core.mvcc.validation import (
    INT64_MAX,
    check_delete_range,
    check_lease_id,
    check_put,
    check_range,
    check_txn,
    is_read_only,
    is_serializable,
)
from zetcd.errors import InvalidArgument, LeaseTTLTooLarge, RequestTooLarge
from zetcd.messages.base import Message
from zetcd.messages.cluster import HashKVRequest
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RequestOp,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchCredit

#: Per-put overhead that counts against the quota in addition to the key and value. Same as in etcd.
PUT_COST_BYTES: Final = 256
#: Number of bytes that each lease counts against the quota. Same as in etcd.
LEASE_COST_BYTES: Final = 64
#: Maximum lease TTL in seconds. Same as in etcd.
LEASE_TTL_MAX: Final = 9_000_000_000


def check_size(body_bytes: int, bytes_max: int) -> None:
    """Check the size of a request.

    Raises:
        RequestTooLarge: the request exceeds ``bytes_max``. etcd returns the same error.
    """
    if body_bytes > bytes_max:
        raise RequestTooLarge(f"the request is {body_bytes} bytes, but the limit is {bytes_max}")


def _check_revision(field: str, revision: int) -> None:
    if revision > INT64_MAX:
        raise InvalidArgument(field=field, value=revision, limit="a signed 64-bit integer")


def check_lease_grant(request: LeaseGrantRequest) -> None:
    """Validate a lease grant. A TTL below the minimum is accepted here and raised to the minimum later.

    Raises:
        LeaseTTLTooLarge: the TTL exceeds the maximum. etcd returns the same error.
        InvalidArgument: the id does not fit in an int64.
    """
    if request.ttl > LEASE_TTL_MAX:
        raise LeaseTTLTooLarge(f"the TTL is {request.ttl} s, but the maximum is {LEASE_TTL_MAX} s")
    check_lease_id(request.id)


def check_put_ttl(request: PutTTLRequest) -> int:
    """Validate a put with a TTL, and return the number of bytes it counts against the quota.

    Raises:
        ZetcdError: the put or its lease is invalid; see `check_lease_grant`.
        InvalidArgument: the TTL is not positive.
    """
    check_put(PutRequest(request.key, request.value, ignore_value=request.ignore_value))
    if request.ttl < 1:
        raise InvalidArgument(field="ttl", value=request.ttl, limit="at least 1 second")
    check_lease_grant(LeaseGrantRequest(request.ttl, request.id))
    return PUT_COST_BYTES + LEASE_COST_BYTES + len(request.key) + len(request.value)


def _check_compaction(request: Message) -> None:
    _check_revision("revision", cast(CompactionRequest, request).revision)


def _check_hash_kv(request: Message) -> None:
    _check_revision("revision", cast(HashKVRequest, request).revision)


def _check_delete_range(request: Message) -> None:
    check_delete_range(cast(DeleteRangeRequest, request))


def _check_lease(request: Message) -> None:
    check_lease_id(
        cast("LeaseRevokeRequest | LeaseKeepAliveRequest | LeaseTimeToLiveRequest", request).id
    )


def _check_watch_create(request: Message) -> None:
    request = cast(WatchCreateRequest, request)
    _check_revision("start_revision", request.start_revision)
    _check_revision("watch_id", request.watch_id)


def _check_watch_cancel(request: Message) -> None:
    _check_revision("watch_id", cast(WatchCancelRequest, request).watch_id)


def _check_credit(request: Message) -> None:
    request = cast(WatchCredit, request)
    for field, value in (("messages", request.messages), ("bytes", request.bytes)):
        if not 0 <= value <= INT64_MAX:
            raise InvalidArgument(field=field, value=value, limit="zero or greater")


_CHECKS: Final[dict[type[Message], Callable[[Message], None]]] = {
    DeleteRangeRequest: _check_delete_range,
    CompactionRequest: _check_compaction,
    LeaseRevokeRequest: _check_lease,
    LeaseKeepAliveRequest: _check_lease,
    LeaseTimeToLiveRequest: _check_lease,
    HashKVRequest: _check_hash_kv,
    WatchCreateRequest: _check_watch_create,
    WatchCancelRequest: _check_watch_cancel,
    WatchCredit: _check_credit,
}


def check_request(request: Message) -> None:
    """Validate a request that has no dedicated check function. Most such requests need no validation.

    Raises:
        ZetcdError: the request is invalid.
    """
    check = _CHECKS.get(type(request))
    if check is not None:
        check(request)


def txn_cost_bytes(request: TxnRequest) -> int:
    """Return a transaction's quota cost. As in etcd, this is the cost of its more expensive branch."""
    return max(_branch_cost_bytes(request.success), _branch_cost_bytes(request.failure))


def _branch_cost_bytes(operations: tuple[RequestOp, ...]) -> int:
    cost = 0
    for operation in operations:
        if isinstance(operation, PutRequest):
            cost += PUT_COST_BYTES + len(operation.key) + len(operation.value)
        elif isinstance(operation, TxnRequest):
            cost += txn_cost_bytes(operation)
    return cost


__all__ = [
    "INT64_MAX",
    "LEASE_COST_BYTES",
    "PUT_COST_BYTES",
    "check_alarm",
    "check_lease_grant",
    "check_put",
    "check_range",
    "check_request",
    "check_txn",
    "is_read_only",
    "is_serializable",
    "txn_cost_bytes",
]
