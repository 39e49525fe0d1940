"""Defines the API call table, which lists every client request type and the rules that apply to it.

The gateways, the apply actor and the client all derive their request lists from `CALLS`, so none of them can miss a
request type.

    >>> CALLS[lease.LeaseKeepAliveRequest].route
    <Route.LESSOR: 4>
    >>> kinds_with(AccessLevel.ANYBODY) & kinds_with(AuditPolicy.VITAL)
    frozenset({<class 'zetcd.messages.auth.AuthenticateRequest'>})
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import Enum
from functools import partial
from operator import attrgetter
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import astuple

from zetcd.messages import auth, browse, cluster, fence, kv, lease, limits, standby, top
from zetcd.messages.base import Message


class Route(Enum):
    """The component that handles a request."""

    #: Handled by the apply actor once the request is committed. Read-only transactions and alarm queries take the
    #: `CONFIRMED` route instead.
    LOG = 1
    #: Served from the local store. If the request's ``serializable`` field is false, it waits for a read index first.
    STORE = 2
    #: Served from the local store, always after waiting for a read index. etcd sends these requests through its log
    #: instead.
    CONFIRMED = 3
    #: Handled by the leader's lessor.
    LESSOR = 4
    #: Served by the gateway, using the member table that it received from the apply actor.
    MEMBER_TABLE = 5
    #: Handled by the leader's raft actor, which decides whether the membership change is allowed.
    MEMBER_CHANGE = 6
    #: Handled by the password actor, after waiting for a read index.
    LOGIN = 7
    #: Handled by another actor on this member.
    MAINTENANCE = 8
    #: Handled by the apply actor. Fences are stored outside the log entry's request list, so that older versions skip
    #: them.
    FENCE = 9


class AccessLevel(Enum):
    """Specifies who may send a request when authentication is enabled."""

    #: Anyone, including unauthenticated callers.
    ANYBODY = 1
    #: Any authenticated user.
    USER = 2
    #: Users with the root role.
    ADMIN = 3
    #: Permission depends on the request's fields, and is checked in `zetcd.core.auth.rules`.
    BY_CHECK = 4


class AuthStage(Enum):
    """Specifies where the caller's permissions are checked when authentication is enabled."""

    #: Checked in the same transaction that serves the read. Login requests do not require an identity, so they may
    #: carry a stale token.
    WHEN_READ = 1
    #: Checked by the apply actor or the leader. The gateway makes only a preliminary check, which ignores the keys
    #: attached to leases.
    LATER = 2
    #: Checked by the gateway, before the request is routed.
    FIRST = 3


class RateLimitScope(Enum):
    """The rate limits that a request counts against."""

    #: Counts against the user's limit and the prefix limits that cover the request's keys.
    KEYS = 1
    #: Counts against the user's limit.
    USER = 2
    #: Counts against the user's limit, unless the user is an administrator.
    UNLESS_ADMIN = 3
    #: Counts against the user's limit. The lease owner is exempt, because the lease grant was already counted.
    UNLESS_OWNER = 4
    #: Uses the special rule for lease renewals and fences; see `zetcd.gateway.auth.limits`.
    RENEWAL = 5
    #: Not rate limited, because the caller is not known yet. Logins are limited by the password actor's queue instead.
    LOGIN = 6


class AuditPolicy(Enum):
    """Specifies when a request is written to the audit log. Rejected requests are always logged."""

    #: Only a sample of the successful requests is logged.
    READ = 1
    #: Always logged, along with the revision created by the request.
    WRITE = 2
    #: Always logged.
    ALWAYS = 3
    #: Always logged, even when other audit lines are being dropped.
    VITAL = 4


class RetryPolicy(Enum):
    """Specifies whether a client retries a request if the response is lost."""

    #: Never retried, because the request's outcome is unknown.
    NEVER = 1
    #: Always retried, because the request is read-only or idempotent.
    ALWAYS = 2
    #: Retried only if a fence confirms that the request was not executed.
    IF_NOT_EXECUTED = 3


class AlarmPolicy(Enum):
    """Specifies which alarms block a request that goes through the Raft log."""

    #: Not blocked by any alarm.
    NEVER = 1
    #: Blocked by the CORRUPT alarm.
    IF_CORRUPT = 2
    #: Blocked by the CORRUPT and NOSPACE alarms. NOSPACE blocks a transaction only if it contains a put.
    IF_CORRUPT_OR_FULL = 3


class CallSpec(Struct, frozen=True):
    """The rules for one API call. Each field defaults to the strictest rule, as used for administrative changes."""

    request: type[Message]
    response: type[Message]
    #: The call's gRPC method, or "" if it has none or the method is listed in `COMPOSED`.
    grpc_path: str = ""
    #: The call's URL paths in the JSON gateway. All of them use the POST method.
    json_paths: tuple[str, ...] = ()
    route: Route = Route.LOG
    permitted: AccessLevel = AccessLevel.ADMIN
    authorized: AuthStage = AuthStage.FIRST
    counted: RateLimitScope = RateLimitScope.UNLESS_ADMIN
    #: Returns the key that determines which prefix limits apply under `RateLimitScope.KEYS`. For a transaction, all of
    #: its keys are used.
    key_of: Callable[[Any], bytes] = attrgetter("key")
    audited: AuditPolicy = AuditPolicy.VITAL
    #: The request fields to include in the audit log, as ``field`` or ``field:name in the line``. Never include stored
    #: values or secrets.
    shown: tuple[str, ...] = ()
    repeated: RetryPolicy = RetryPolicy.NEVER
    forbidden: AlarmPolicy = AlarmPolicy.NEVER
    #: Whether the client delays this call while a fence is pending. Serializable range requests are never delayed.
    waits_for_fence: bool = True
    #: Whether the call queries the member's own status. A member serves these calls in any state, even as a learner.
    is_status: bool = False
    #: Whether a learner serves this call over the etcd API even though it is not a status call or a serializable read.
    is_for_learners: bool = False
    #: Whether the call is allowed both on a standby and on a primary that is paused for a cutover. Serializable reads
    #: are also allowed in both cases.
    is_for_standbys: bool = False


# fmt: off
_key_write: Final = partial(
    CallSpec, permitted=AccessLevel.BY_CHECK, authorized=AuthStage.LATER, counted=RateLimitScope.KEYS,
    audited=AuditPolicy.WRITE, repeated=RetryPolicy.IF_NOT_EXECUTED, forbidden=AlarmPolicy.IF_CORRUPT_OR_FULL,
)
_lease_write: Final = partial(_key_write, audited=AuditPolicy.ALWAYS, shown=("id:lease",))
_read: Final = partial(
    CallSpec, route=Route.STORE, permitted=AccessLevel.USER, authorized=AuthStage.WHEN_READ,
    counted=RateLimitScope.USER, audited=AuditPolicy.READ, repeated=RetryPolicy.ALWAYS, is_for_standbys=True,
)
_key_read: Final = partial(_read, permitted=AccessLevel.BY_CHECK, counted=RateLimitScope.KEYS, is_for_standbys=False)
_lease_read: Final = partial(
    _read, route=Route.LESSOR, permitted=AccessLevel.BY_CHECK, authorized=AuthStage.LATER, shown=("id:lease",),
)
_user_read: Final = partial(_read, route=Route.CONFIRMED, permitted=AccessLevel.BY_CHECK)
_admin_read: Final = partial(
    _read, route=Route.CONFIRMED, permitted=AccessLevel.ADMIN, counted=RateLimitScope.UNLESS_ADMIN
)
_status: Final = partial(_read, route=Route.MAINTENANCE, authorized=AuthStage.FIRST, is_status=True)
_member_change: Final = partial(CallSpec, route=Route.MEMBER_CHANGE, shown=("id:member_id",), is_for_standbys=True)
_maintenance: Final = partial(CallSpec, route=Route.MAINTENANCE, audited=AuditPolicy.ALWAYS, is_for_standbys=True)

_ROWS: Final = (
    # Keys.
    _key_read(kv.RangeRequest, kv.RangeResponse, "/etcdserverpb.KV/Range", ("/v3/kv/range",),
        shown=("key", "range_end"), forbidden=AlarmPolicy.IF_CORRUPT),
    _key_write(kv.PutRequest, kv.PutResponse, "/etcdserverpb.KV/Put", ("/v3/kv/put",), shown=("key", "lease")),
    _key_write(kv.PutTTLRequest, kv.PutTTLResponse, shown=("key", "id:lease")),
    _key_write(kv.DeleteRangeRequest, kv.DeleteRangeResponse, "/etcdserverpb.KV/DeleteRange", ("/v3/kv/deleterange",),
        shown=("key", "range_end"), forbidden=AlarmPolicy.IF_CORRUPT),
    _key_write(kv.TxnRequest, kv.TxnResponse, "/etcdserverpb.KV/Txn", ("/v3/kv/txn",)),
    CallSpec(kv.CompactionRequest, kv.CompactionResponse, "/etcdserverpb.KV/Compact", ("/v3/kv/compaction",),
        audited=AuditPolicy.ALWAYS, shown=("revision:compact_revision",), forbidden=AlarmPolicy.IF_CORRUPT),
    _read(fence.FenceRequest, fence.FenceResponse, is_for_standbys=False,
        route=Route.FENCE, authorized=AuthStage.FIRST, counted=RateLimitScope.RENEWAL, waits_for_fence=False),

    # Leases.
    _lease_write(lease.LeaseGrantRequest, lease.LeaseGrantResponse, "/etcdserverpb.Lease/LeaseGrant",
        ("/v3/lease/grant",), permitted=AccessLevel.USER, counted=RateLimitScope.USER),
    _lease_write(lease.LeaseRevokeRequest, lease.LeaseRevokeResponse, "/etcdserverpb.Lease/LeaseRevoke",
        ("/v3/lease/revoke", "/v3/kv/lease/revoke"), counted=RateLimitScope.UNLESS_OWNER,
        forbidden=AlarmPolicy.IF_CORRUPT),
    _lease_read(lease.LeaseKeepAliveRequest, lease.LeaseKeepAliveResponse, "/etcdserverpb.Lease/LeaseKeepAlive",
        ("/v3/lease/keepalive",), counted=RateLimitScope.RENEWAL, waits_for_fence=False, is_for_standbys=False),
    _lease_read(lease.LeaseTimeToLiveRequest, lease.LeaseTimeToLiveResponse, "/etcdserverpb.Lease/LeaseTimeToLive",
        ("/v3/lease/timetolive", "/v3/kv/lease/timetolive")),
    # When listing leases, the gateway also checks that the caller has read access to all attached keys.
    _read(lease.LeaseLeasesRequest, lease.LeaseLeasesResponse, "/etcdserverpb.Lease/LeaseLeases",
        ("/v3/lease/leases", "/v3/kv/lease/leases")),

    # Members.
    _read(cluster.MemberListRequest, cluster.MemberListResponse, "/etcdserverpb.Cluster/MemberList",
        ("/v3/cluster/member/list",), route=Route.MEMBER_TABLE, authorized=AuthStage.FIRST),
    _member_change(cluster.MemberAddRequest, cluster.MemberAddResponse, "/etcdserverpb.Cluster/MemberAdd",
        ("/v3/cluster/member/add",), shown=("peer_urls",)),
    _member_change(cluster.MemberRemoveRequest, cluster.MemberRemoveResponse, "/etcdserverpb.Cluster/MemberRemove",
        ("/v3/cluster/member/remove",)),
    _member_change(cluster.MemberUpdateRequest, cluster.MemberUpdateResponse, "/etcdserverpb.Cluster/MemberUpdate",
        ("/v3/cluster/member/update",), shown=("id:member_id", "peer_urls")),
    _member_change(cluster.MemberPromoteRequest, cluster.MemberPromoteResponse, "/etcdserverpb.Cluster/MemberPromote",
        ("/v3/cluster/member/promote",)),

    # Maintenance.
    _status(cluster.StatusRequest, cluster.StatusResponse, "/etcdserverpb.Maintenance/Status",
        ("/v3/maintenance/status",), waits_for_fence=False),
    # This call is public, like /health and /metrics, because users cannot log in without a quorum. Its HTTP path is
    # /health/cluster.
    _status(cluster.HealthRequest, cluster.HealthResponse, "/zetcdpb.Health/Verdict",
        permitted=AccessLevel.ANYBODY, waits_for_fence=False),
    CallSpec(cluster.AlarmRequest, cluster.AlarmResponse, "/etcdserverpb.Maintenance/Alarm", ("/v3/maintenance/alarm",),
        permitted=AccessLevel.BY_CHECK, counted=RateLimitScope.USER, shown=("action", "alarm", "member_id"),
        repeated=RetryPolicy.ALWAYS, is_for_standbys=True),
    _admin_read(cluster.HashKVRequest, cluster.HashKVResponse, "/etcdserverpb.Maintenance/HashKV",
        ("/v3/maintenance/hashkv",), route=Route.STORE),
    _maintenance(cluster.MoveLeaderRequest, cluster.MoveLeaderResponse, "/etcdserverpb.Maintenance/MoveLeader",
        ("/v3/maintenance/transfer-leadership",), shown=("target_id:member_id",)),
    _maintenance(cluster.DefragmentRequest, cluster.DefragmentResponse, "/etcdserverpb.Maintenance/Defragment",
        ("/v3/maintenance/defragment",)),
    _maintenance(cluster.SnapshotReadRequest, cluster.SnapshotReadResponse, is_for_learners=True),
    CallSpec(cluster.DowngradeRequest, cluster.DowngradeResponse, "/etcdserverpb.Maintenance/Downgrade",
        ("/v3/maintenance/downgrade",), shown=("action", "version")),
    # Clients never send this request. The leader proposes it to raise the cluster's version.
    CallSpec(cluster.ClusterVersionRequest, cluster.DowngradeResponse, shown=("log_version", "is_downgrade")),
    # A standby uses this call to pause its primary and take over. It is not available over the native protocol.
    CallSpec(standby.SwitchRequest, standby.SwitchResponse, "/zetcdpb.Standby/Switch", ("/v3/zetcd/switch",),
        shown=("action", "attempt", "peer"), is_for_standbys=True),
    _admin_read(standby.ClusterRoleRequest, standby.ClusterRoleResponse, "/zetcdpb.Standby/ClusterRole"),
    _admin_read(standby.GrantedTTLsRequest, standby.GrantedTTLsResponse, "/zetcdpb.Standby/GrantedTTLs"),
    # This call is always audited because its response, like a snapshot, contains password hashes.
    _admin_read(standby.UsersRequest, standby.UsersResponse, "/zetcdpb.Standby/Users", audited=AuditPolicy.ALWAYS),

    # Users and roles.
    CallSpec(auth.AuthEnableRequest, auth.AuthEnableResponse, "/etcdserverpb.Auth/AuthEnable", ("/v3/auth/enable",),
        repeated=RetryPolicy.ALWAYS),
    CallSpec(auth.AuthDisableRequest, auth.AuthDisableResponse, "/etcdserverpb.Auth/AuthDisable", ("/v3/auth/disable",),
        repeated=RetryPolicy.ALWAYS),
    _user_read(auth.AuthStatusRequest, auth.AuthStatusResponse, "/etcdserverpb.Auth/AuthStatus", ("/v3/auth/status",),
        permitted=AccessLevel.ANYBODY),
    _read(auth.AuthenticateRequest, auth.AuthenticateResponse, "/etcdserverpb.Auth/Authenticate",
        ("/v3/auth/authenticate",), route=Route.LOGIN, permitted=AccessLevel.ANYBODY, counted=RateLimitScope.LOGIN,
        audited=AuditPolicy.VITAL, shown=("name",), waits_for_fence=False),
    CallSpec(auth.UserAddRequest, auth.UserAddResponse, "/etcdserverpb.Auth/UserAdd", ("/v3/auth/user/add",),
        shown=("name",)),
    _user_read(auth.UserGetRequest, auth.UserGetResponse, "/etcdserverpb.Auth/UserGet", ("/v3/auth/user/get",),
        shown=("name",)),
    _admin_read(auth.UserListRequest, auth.UserListResponse, "/etcdserverpb.Auth/UserList", ("/v3/auth/user/list",)),
    CallSpec(auth.UserDeleteRequest, auth.UserDeleteResponse, "/etcdserverpb.Auth/UserDelete",
        ("/v3/auth/user/delete",), shown=("name",)),
    CallSpec(auth.UserChangePasswordRequest, auth.UserChangePasswordResponse, "/etcdserverpb.Auth/UserChangePassword",
        ("/v3/auth/user/changepw",), shown=("name",)),
    CallSpec(auth.UserGrantRoleRequest, auth.UserGrantRoleResponse, "/etcdserverpb.Auth/UserGrantRole",
        ("/v3/auth/user/grant",), shown=("user:name", "role")),
    CallSpec(auth.UserRevokeRoleRequest, auth.UserRevokeRoleResponse, "/etcdserverpb.Auth/UserRevokeRole",
        ("/v3/auth/user/revoke",), shown=("name", "role")),
    CallSpec(auth.RoleAddRequest, auth.RoleAddResponse, "/etcdserverpb.Auth/RoleAdd", ("/v3/auth/role/add",),
        shown=("name:role",)),
    _user_read(auth.RoleGetRequest, auth.RoleGetResponse, "/etcdserverpb.Auth/RoleGet", ("/v3/auth/role/get",),
        shown=("role",)),
    _admin_read(auth.RoleListRequest, auth.RoleListResponse, "/etcdserverpb.Auth/RoleList", ("/v3/auth/role/list",)),
    CallSpec(auth.RoleDeleteRequest, auth.RoleDeleteResponse, "/etcdserverpb.Auth/RoleDelete",
        ("/v3/auth/role/delete",), shown=("role",)),
    CallSpec(auth.RoleGrantPermissionRequest, auth.RoleGrantPermissionResponse,
        "/etcdserverpb.Auth/RoleGrantPermission", ("/v3/auth/role/grant",), shown=("name:role",)),
    CallSpec(auth.RoleRevokePermissionRequest, auth.RoleRevokePermissionResponse,
        "/etcdserverpb.Auth/RoleRevokePermission", ("/v3/auth/role/revoke",), shown=("role", "key", "range_end")),

    # Calls used by the console. Anonymous callers see only the health verdict, and listings omit keys that the user may
    # not read.
    _status(browse.OverviewRequest, browse.OverviewResponse, "/zetcdpb.Console/Overview", ("/v3/zetcd/overview",),
        permitted=AccessLevel.ANYBODY),
    _key_read(browse.ChildrenRequest, browse.ChildrenResponse, "/zetcdpb.Console/Children", ("/v3/zetcd/children",),
        key_of=lambda request: request.prefix + request.beginning, shown=("prefix",)),
    _key_read(browse.HistoryRequest, browse.HistoryResponse, "/zetcdpb.Console/History", ("/v3/zetcd/history",),
        shown=("key",)),
    _read(browse.LeasePageRequest, browse.LeasePageResponse, "/zetcdpb.Console/LeasePage", ("/v3/zetcd/leasepage",)),
    _key_read(browse.SizesRequest, browse.SizesResponse, "/zetcdpb.Console/Sizes", ("/v3/zetcd/sizes",),
        key_of=attrgetter("prefix"), shown=("prefix",)),
    _key_read(browse.SearchRequest, browse.SearchResponse, "/zetcdpb.Console/Search", ("/v3/zetcd/search",),
        key_of=attrgetter("prefix"), shown=("prefix",)),

    # Limits.
    CallSpec(limits.LimitSetRequest, limits.LimitSetResponse, "/zetcdpb.Limits/LimitSet", ("/v3/zetcd/limitset",)),
    # Clients never send these two requests. A gateway proposes them in place of the one above.
    CallSpec(limits.ExtendedLimitSetRequest, limits.LimitSetResponse),
    CallSpec(limits.BudgetLimitSetRequest, limits.LimitSetResponse),
    _admin_read(limits.LimitListRequest, limits.LimitListResponse, "/zetcdpb.Limits/LimitList",
        ("/v3/zetcd/limitlist",), repeated=RetryPolicy.NEVER),
    # This is not treated as a status call, for two reasons. It reports on other members, and a member that is still
    # replaying its log might not know that any users exist.
    _admin_read(top.TopRequest, top.TopResponse, "/zetcdpb.Limits/Top", ("/v3/zetcd/top",),
        route=Route.MAINTENANCE, authorized=AuthStage.FIRST, waits_for_fence=False, is_for_learners=True),
)
# fmt: on

#: Maps each request type to its row.
CALLS: Final[Mapping[type[Message], CallSpec]] = {row.request: row for row in _ROWS}

#: The etcd methods that the gateway implements on top of other requests, mapped to their JSON paths.
COMPOSED: Final[Mapping[str, tuple[str, ...]]] = {
    "/etcdserverpb.KV/RangeStream": (),
    "/etcdserverpb.Watch/Watch": ("/v3/watch",),
    "/etcdserverpb.Maintenance/Hash": ("/v3/maintenance/hash",),
    "/etcdserverpb.Maintenance/Snapshot": ("/v3/maintenance/snapshot",),
    "/v3lockpb.Lock/Lock": ("/v3/lock/lock",),
    "/v3lockpb.Lock/Unlock": ("/v3/lock/unlock",),
    "/v3electionpb.Election/Campaign": ("/v3/election/campaign",),
    "/v3electionpb.Election/Proclaim": ("/v3/election/proclaim",),
    "/v3electionpb.Election/Leader": ("/v3/election/leader",),
    "/v3electionpb.Election/Observe": ("/v3/election/observe",),
    "/v3electionpb.Election/Resign": ("/v3/election/resign",),
}
#: Maps each gRPC method to its paths in the JSON gateway.
JSON_PATHS: Final = {
    **{row.grpc_path: row.json_paths for row in _ROWS if row.grpc_path},
    **COMPOSED,
}


def kinds_with(*rules: Enum) -> frozenset[type[Message]]:
    """Return the request types that match any of the given rules."""
    return frozenset([row.request for rule in rules for row in _ROWS if rule in astuple(row)])


_STATUS: Final = frozenset([row.request for row in _ROWS if row.is_status])
_FOR_LEARNERS: Final = _STATUS | {row.request for row in _ROWS if row.is_for_learners}


def is_status(request: Message) -> bool:
    """Return whether a request asks for a member's own status or its local member list."""
    if isinstance(request, cluster.MemberListRequest):
        return not request.linearizable
    return type(request) in _STATUS


def is_served_by_etcd_learner(request: Message) -> bool:
    """Return whether an etcd learner would serve a request. The native protocol allows all local requests."""
    return type(request) in _FOR_LEARNERS or bool(getattr(request, "serializable", False))
