"""Tests the authorization of every combination of request, caller and range against a simple model.

Keys are single letters. The role ``r`` may read and write [b, f), that is, the letters b through e.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, get_args

import pytest

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.auth import Permissions
from zetcd.core.auth.rules import RULES
from zetcd.errors import AuthOldRevision, PermissionDenied, UserEmpty, UserNotFound, ZetcdError
from zetcd.messages import auth, browse, cluster, fence, kv, lease, limits, standby, watch
from zetcd.messages.auth import AuthState, Caller, Permission, PermissionType, Role, User
from zetcd.messages.base import Message
from zetcd.messages.client import UnaryRequest, WatchRequest
from zetcd.messages.node import Proposal
from zetcd.messages.top import TopRequest

#: Internal requests, which clients never send.
INTERNAL: Final = {
    cluster.PublishRequest,
    kv.RevisionBumpRequest,
    standby.ReplayRequest,
    lease.LeaseExpireRequest,
    lease.LeaseCheckpointRequest,
}
GRANTED: Final = frozenset("bcde")
#: Pairs of (key, range_end). In order, they are: part of the granted range, the whole granted range, ranges that extend
#: past its end and its start, an unbounded range, a granted key, and a key that is not granted.
RANGES: Final = (
    ("c", "e"),
    ("b", "f"),
    ("c", "g"),
    ("a", "c"),
    ("c", "\0"),
    ("e", ""),
    ("f", ""),
)
CALLERS: Final = {
    "anonymous": Caller(),
    "void": Caller("both", 3),
    "gone": Caller("gone", 9),
    "none": Caller("none", 9),
    "reader": Caller("reader", 9),
    "writer": Caller("writer", 9),
    "both": Caller("both", 9),
    "admin": Caller("admin", 9),
}
_READS: Final = {"reader", "both"}
_WRITES: Final = {"writer", "both"}

_Make = Callable[[bytes, bytes], Message]
#: Each pair is a function that builds a request for a range, and the access that the request requires. "r" and "w" mean
#: read and write access to the range, and "R" and "W" to its first key. "-" requires any user, "+" requires an admin,
#: and "" requires nothing.
SHAPES: Final[list[tuple[_Make, str]]] = [
    (kv.RangeRequest, "r"),
    (lambda k, e: kv.RangeRequest(k, e, count_only=True, revision=1), "r"),
    (lambda k, _: kv.PutRequest(k), "W"),
    (lambda k, _: kv.PutRequest(k, prev_kv=True), "WR"),
    (lambda k, _: kv.PutRequest(b"c", lease=ord(k)), "W"),
    (lambda k, _: kv.PutTTLRequest(k, b"", 9, id=1), "W"),
    (lambda k, _: kv.PutTTLRequest(k, b"", 9, prev_kv=True, id=1), "WR"),
    (kv.DeleteRangeRequest, "w"),
    (lambda k, e: kv.DeleteRangeRequest(k, e, prev_kv=True), "wr"),
    (lambda k, e: kv.TxnRequest(success=(kv.RangeRequest(k, e),)), "r"),
    (lambda k, e: kv.TxnRequest(failure=(kv.DeleteRangeRequest(k, e),)), "w"),
    (
        lambda k, e: kv.TxnRequest(
            (kv.Compare(kv.CompareResult.EQUAL, kv.CompareTarget.MOD, k, 0, e),),
            (kv.TxnRequest(failure=(kv.PutRequest(k),)),),
        ),
        "rW",
    ),
    (lambda _k, _e: kv.CompactionRequest(1), "+"),
    (lambda _k, _e: lease.LeaseGrantRequest(9), "-"),
    (lambda k, _: lease.LeaseRevokeRequest(ord(k)), "W"),
    (lambda k, _: lease.LeaseKeepAliveRequest(ord(k)), "W"),
    (lambda k, _: lease.LeaseTimeToLiveRequest(ord(k)), "-"),
    (lambda k, _: lease.LeaseTimeToLiveRequest(ord(k), keys=True), "R"),
    (lambda _k, _e: lease.LeaseLeasesRequest(), "-"),
    (lambda k, e: watch.WatchCreateRequest(1, k, e), "r"),
    (lambda _k, _e: watch.WatchCancelRequest(1, 1), ""),
    (lambda _k, _e: watch.WatchProgressRequest(1), ""),
    (lambda _k, _e: watch.WatchCloseRequest(1), ""),
    (lambda _k, _e: cluster.MemberListRequest(), "-"),
    (lambda _k, _e: cluster.MemberAddRequest(("http://a:1",)), "+"),
    (lambda _k, _e: cluster.MemberRemoveRequest(1), "+"),
    (lambda _k, _e: cluster.MemberUpdateRequest(1, ("http://a:1",)), "+"),
    (lambda _k, _e: cluster.MemberPromoteRequest(1), "+"),
    (lambda _k, _e: cluster.StatusRequest(), "-"),
    (lambda _k, _e: cluster.HealthRequest(), ""),
    (lambda _k, _e: fence.FenceRequest(b"", 1), "-"),
    (lambda _k, _e: cluster.AlarmRequest(), "-"),
    (lambda _k, _e: cluster.AlarmRequest(cluster.AlarmAction.DEACTIVATE), "+"),
    (lambda _k, _e: cluster.AlarmRequest(cluster.AlarmAction.ACTIVATE), "+"),
    (lambda _k, _e: cluster.HashKVRequest(), "+"),
    (lambda _k, _e: cluster.MoveLeaderRequest(1), "+"),
    (lambda _k, _e: cluster.DowngradeRequest(), "+"),
    (lambda _k, _e: cluster.ClusterVersionRequest(3), "+"),
    (lambda _k, _e: standby.SwitchRequest(), "+"),
    (lambda _k, _e: standby.ClusterRoleRequest(), "+"),
    (lambda _k, _e: standby.UsersRequest(), "+"),
    (lambda _k, _e: standby.GrantedTTLsRequest(), "+"),
    (lambda _k, _e: cluster.DefragmentRequest(), "+"),
    (lambda _k, _e: cluster.SnapshotReadRequest(1, 9), "+"),
    (lambda _k, _e: auth.AuthenticateRequest("both"), ""),
    (lambda _k, _e: auth.AuthEnableRequest(), "+"),
    (lambda _k, _e: auth.AuthDisableRequest(), "+"),
    (lambda _k, _e: auth.AuthStatusRequest(), ""),
    (lambda _k, _e: auth.UserAddRequest("x"), "+"),
    (lambda _k, _e: auth.UserGetRequest("x"), "+"),
    (lambda _k, _e: auth.UserListRequest(), "+"),
    (lambda _k, _e: auth.UserDeleteRequest("both"), "+"),
    (lambda _k, _e: auth.UserChangePasswordRequest("both"), "+"),
    (lambda _k, _e: auth.UserGrantRoleRequest("both", "root"), "+"),
    (lambda _k, _e: auth.UserRevokeRoleRequest("both", "r"), "+"),
    (lambda _k, _e: auth.RoleAddRequest("x"), "+"),
    (lambda _k, _e: auth.RoleGetRequest("x"), "+"),
    (lambda _k, _e: auth.RoleListRequest(), "+"),
    (lambda _k, _e: auth.RoleDeleteRequest("r"), "+"),
    (lambda _k, _e: auth.RoleGrantPermissionRequest("r"), "+"),
    (lambda _k, _e: auth.RoleRevokePermissionRequest("r", b"b"), "+"),
    (lambda _k, _e: limits.LimitSetRequest(limits.Limit("both", requests=1)), "+"),
    (lambda _k, _e: limits.ExtendedLimitSetRequest(limits.Limit("both", keys=1)), "+"),
    (lambda _k, _e: limits.BudgetLimitSetRequest(limits.Limit("both", connections=1)), "+"),
    (lambda _k, _e: limits.LimitListRequest(), "+"),
    (lambda _k, _e: TopRequest(), "+"),
    (lambda _k, _e: browse.OverviewRequest(), ""),
    (lambda k, _: browse.ChildrenRequest(k), "R"),
    (lambda k, _: browse.SizesRequest(k), "R"),
    (lambda k, _: browse.SearchRequest(k), "R"),
    (lambda k, _: browse.HistoryRequest(k), "R"),
    (lambda _k, _e: browse.LeasePageRequest(), "-"),
]


@pytest.fixture(scope="module")
def permissions() -> Permissions:
    tables = WritableAuthTables(MemoryBackend().write())
    tables.save_state(AuthState(is_enabled=True, revision=9))
    tables.save_user(User("admin", roles=("root",)))
    tables.save_user(User("none"))
    for name, kind in (
        ("reader", PermissionType.READ),
        ("writer", PermissionType.WRITE),
        ("both", PermissionType.READWRITE),
    ):
        both = Permission(kind, b"b", b"d"), Permission(kind, b"d", b"f")
        tables.save_role(Role(name, both))
        tables.save_user(User(name, roles=(name,), since=4))
    return Permissions(tables)


def letters(key: str, range_end: str) -> set[str]:
    """Return the letters that a range contains, with ~ representing all keys after the last letter."""
    universe = "abcdefghijklmnopqrstuvwxyz~"
    if not range_end:
        return {key}
    return {each for each in universe if each >= key and (range_end == "\0" or each < range_end)}


def expected(caller: str, key: str, range_end: str, demands: str) -> type[ZetcdError] | None:
    """Return the error that the caller should receive, or None if the request is allowed."""
    if not demands:
        return None
    if caller == "anonymous":
        return UserEmpty
    if caller == "void":
        return AuthOldRevision
    if caller == "gone":
        return UserNotFound if demands == "+" else PermissionDenied
    if caller == "admin" or demands == "-":
        return None
    for demand in demands:
        wanted = letters(key, range_end if demand.islower() else "")
        who = _READS if demand in "rR" else _WRITES if demand in "wW" else set()
        if caller not in who or not wanted <= GRANTED:
            return PermissionDenied
    return None


@pytest.mark.parametrize("number", range(len(SHAPES)))
def test_who_may_do_what(permissions: Permissions, number: int) -> None:
    make, demands = SHAPES[number]
    for key, range_end in RANGES:
        request = make(key.encode(), range_end.encode())
        for name, caller in CALLERS.items():
            error: type[ZetcdError] | None = None
            try:
                permissions.authorize(caller, request, lambda lease_id: (bytes([lease_id]),))
            except ZetcdError as raised:
                error = type(raised)
            wanted = expected(name, key, range_end, demands)
            if wanted is UserNotFound and isinstance(
                request, auth.UserGetRequest | auth.RoleGetRequest | cluster.AlarmRequest
            ):
                # Some non-admin users may make these requests, so a deleted user gets the same error as for a key
                # request.
                wanted = PermissionDenied
            assert error is wanted, (name, request)


def test_every_request_has_a_rule_and_is_tried_above() -> None:
    unions = (UnaryRequest, WatchRequest, Proposal, auth.AuthChange, auth.AuthQuery)
    kinds = {kind for union in unions for kind in get_args(union)}
    kinds |= {standby.ClusterRoleRequest, standby.GrantedTTLsRequest, standby.UsersRequest}
    assert kinds - INTERNAL == set(RULES)
    assert {type(make(b"c", b"")) for make, _ in SHAPES} == set(RULES)
