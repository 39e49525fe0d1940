"""The permission checks for each kind of request. `zetcd.core.auth.rules` maps requests to checks.

A check returns normally if the request is allowed, and raises `PermissionDenied` otherwise. Administrators bypass all
checks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import cast

from zetcd.common.scalars import LeaseID
from zetcd.core.auth.grants import Grants
from zetcd.core.auth.ranges import FROM_KEY
from zetcd.errors import PermissionDenied
from zetcd.messages.auth import RoleGetRequest, UserGetRequest
from zetcd.messages.base import Message
from zetcd.messages.browse import ChildrenRequest, HistoryRequest, SearchRequest, SizesRequest
from zetcd.messages.cluster import AlarmAction, AlarmRequest
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest
from zetcd.messages.watch import WatchCreateRequest

#: A function that returns the keys attached to a lease. The result is empty if the lease does not exist.
type KeysOfLease = Callable[[LeaseID], Iterable[bytes]]
#: A function that checks a request against a user's permissions.
type Check = Callable[[Grants, Message, KeysOfLease], None]


def allow_all(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Allow any caller, even an unauthenticated one."""


def any_user(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Allow any authenticated user."""


def admin(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require the ``root`` role."""
    grants.require_admin()


def read_range(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require permission to read the range."""
    wanted = cast(RangeRequest, request)
    grants.require_read(wanted.key, wanted.range_end)


def list_children(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require permission to read at least one key under the prefix."""
    prefix = cast(ChildrenRequest | SizesRequest | SearchRequest, request).prefix
    for start, end in grants.readable():
        if start.startswith(prefix) or (start < prefix and (end is None or prefix < end)):
            return
    raise PermissionDenied


def read_history(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require permission to read the key."""
    grants.require_read(cast(HistoryRequest, request).key)


def put(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require write permission for the key and for every key attached to the given lease.

    If ``prev_kv`` is set, also require permission to read the key.
    """
    wanted = cast(PutRequest, request)
    grants.require_write(wanted.key)
    if wanted.prev_kv:
        grants.require_read(wanted.key)
    if wanted.lease:
        _write_keys(grants, wanted.lease, keys_of_lease)


def put_ttl(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require the same permissions as a regular put. The lease is new, so it does not need to be checked."""
    wanted = cast(PutTTLRequest, request)
    grants.require_write(wanted.key)
    if wanted.prev_kv:
        grants.require_read(wanted.key)


def delete_range(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require write permission for the range, and read permission if ``prev_kv`` is set."""
    wanted = cast(DeleteRangeRequest, request)
    grants.require_write(wanted.key, wanted.range_end)
    if wanted.prev_kv:
        grants.require_read(wanted.key, wanted.range_end)


def txn(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Check permissions for the comparisons and both branches, including any nested transactions."""
    left = [cast(TxnRequest, request)]
    while left:
        each = left.pop()
        for compare in each.compare:
            grants.require_read(compare.key, compare.range_end)
        for operation in each.success + each.failure:
            if isinstance(operation, TxnRequest):
                left.append(operation)
            elif isinstance(operation, PutRequest):
                put(grants, operation, keys_of_lease)
            elif isinstance(operation, DeleteRangeRequest):
                delete_range(grants, operation, keys_of_lease)
            else:
                read_range(grants, operation, keys_of_lease)


def end_or_renew_lease(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require write permission for every key attached to the lease.

    Revoking the lease deletes those keys, and renewing it keeps them alive.
    """
    wanted = cast(LeaseRevokeRequest | LeaseKeepAliveRequest, request)
    _write_keys(grants, wanted.id, keys_of_lease)


def time_to_live(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """If the lease's attached keys are requested, require permission to read all of them."""
    wanted = cast(LeaseTimeToLiveRequest, request)
    if wanted.keys:
        for key in keys_of_lease(wanted.id):
            grants.require_read(key)


def watch(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require permission to read the watched range. An empty key without a range end selects all keys."""
    wanted = cast(WatchCreateRequest, request)
    if wanted.key:
        grants.require_read(wanted.key, wanted.range_end)
    else:
        grants.require_read(b"\0", wanted.range_end or FROM_KEY)


def alarm(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require the ``root`` role, unless the request only lists alarms."""
    if cast(AlarmRequest, request).action != AlarmAction.GET:
        grants.require_admin()


def get_user(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require that the requested user is the caller."""
    if cast(UserGetRequest, request).name != grants.name:
        raise PermissionDenied


def get_role(grants: Grants, request: Message, keys_of_lease: KeysOfLease) -> None:
    """Require that the caller has the requested role."""
    if cast(RoleGetRequest, request).role not in grants.roles:
        raise PermissionDenied


def _write_keys(grants: Grants, lease: LeaseID, keys_of_lease: KeysOfLease) -> None:
    for key in keys_of_lease(lease):
        grants.require_write(key)
