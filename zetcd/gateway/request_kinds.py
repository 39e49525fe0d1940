"""The table of requests: how each is routed, authorized, limited and audited.

Every request that a client can send has one row in `KINDS`. Code that classifies requests derives its sets from the
table, so no path can forget one. The permission that a request demands is in `zetcd.auth.rules`, which apply shares.

    >>> from zetcd.messages.lease import LeaseKeepAliveRequest
    >>> KINDS[LeaseKeepAliveRequest].route
    <Route.LESSOR: 4>
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import Final, NamedTuple, get_args

from zetcd.health.serving import Need
from zetcd.messages import auth, browse, cluster, fence, kv, lease, limits
from zetcd.messages.base import Message
from zetcd.mvcc.validation import is_read_only, is_serializable


class Route(Enum):
    """Who answers a request."""

    #: Apply, after the request was committed. A transaction or an alarm that only reads takes `CONFIRMED` instead.
    LOG = 1
    #: The local store; after a read index, if the request asks for one.
    STORE = 2
    #: The local store, always after a read index. etcd proposes these.
    CONFIRMED = 3
    #: The leader's lessor.
    LESSOR = 4
    #: The member table that apply has sent.
    MEMBER_TABLE = 5
    #: The leader's raft, which decides whether the members may change.
    MEMBER_CHANGE = 6
    #: The password actor, after a read index.
    LOGIN = 7
    #: Another actor of this member.
    MAINTENANCE = 8
    #: Apply too, but it travels beside the requests of an entry, where earlier versions skip it.
    FENCE = 9


class Authorized(Enum):
    """Where the caller's permission is checked, while authentication is on."""

    #: In the transaction that reads the answer. A log-in needs no identity: it may carry an old token.
    WHEN_READ = 1
    #: By apply or the leader. The gateway only refuses early, without looking at the keys of leases.
    LATER = 2
    #: By the gateway, before the request is routed.
    FIRST = 3


class Counted(Enum):
    """Which limits on requests it counts towards."""

    #: Those of its user and of the prefixes of its keys.
    KEYS = 1
    #: That of its user.
    USER = 2
    #: That of its user, unless the user is an administrator.
    UNLESS_ADMIN = 3
    #: That of its user, unless the user owns the lease, whose grant was counted.
    UNLESS_OWNER = 4
    #: A renewal of a lease, or a fence: see `zetcd.gateway.auth.limits`.
    RENEWAL = 5
    #: None: the caller is not known yet. The queue of the password actor limits log-ins.
    LOGIN = 6


class Audited(Enum):
    """When a request gets a line in the audit log; a refused one always does."""

    #: A share of the successful ones.
    READ = 1
    #: Always, with the revision that it made.
    WRITE = 2
    #: Always.
    ALWAYS = 3
    #: Always, even when other lines are dropped.
    VITAL = 4


class RequestKind(NamedTuple):
    """One row."""

    route: Route
    authorized: Authorized
    counted: Counted
    audited: Audited


_KEY_WRITE: Final = RequestKind(Route.LOG, Authorized.LATER, Counted.KEYS, Audited.WRITE)
_ADMIN_CHANGE: Final = RequestKind(Route.LOG, Authorized.FIRST, Counted.UNLESS_ADMIN, Audited.VITAL)
_MEMBER_CHANGE: Final = _ADMIN_CHANGE._replace(route=Route.MEMBER_CHANGE)
_MAINTENANCE: Final = _ADMIN_CHANGE._replace(route=Route.MAINTENANCE, audited=Audited.ALWAYS)
_USER_READ: Final = RequestKind(Route.CONFIRMED, Authorized.WHEN_READ, Counted.USER, Audited.READ)
_ADMIN_READ: Final = _USER_READ._replace(counted=Counted.UNLESS_ADMIN)

# fmt: off
KINDS: Final[Mapping[type[Message], RequestKind]] = {
    kv.RangeRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.KEYS, Audited.READ),
    kv.PutRequest: _KEY_WRITE,
    kv.PutTTLRequest: _KEY_WRITE,
    kv.DeleteRangeRequest: _KEY_WRITE,
    kv.TxnRequest: _KEY_WRITE,
    kv.CompactionRequest: RequestKind(Route.LOG, Authorized.FIRST, Counted.UNLESS_ADMIN, Audited.ALWAYS),
    fence.FenceRequest: RequestKind(Route.FENCE, Authorized.FIRST, Counted.RENEWAL, Audited.READ),

    lease.LeaseGrantRequest: RequestKind(Route.LOG, Authorized.LATER, Counted.USER, Audited.ALWAYS),
    lease.LeaseRevokeRequest: RequestKind(Route.LOG, Authorized.LATER, Counted.UNLESS_OWNER, Audited.ALWAYS),
    lease.LeaseKeepAliveRequest: RequestKind(Route.LESSOR, Authorized.LATER, Counted.RENEWAL, Audited.READ),
    lease.LeaseTimeToLiveRequest: RequestKind(Route.LESSOR, Authorized.LATER, Counted.USER, Audited.READ),
    lease.LeaseLeasesRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.USER, Audited.READ),

    cluster.MemberListRequest: RequestKind(Route.MEMBER_TABLE, Authorized.FIRST, Counted.USER, Audited.READ),
    cluster.MemberAddRequest: _MEMBER_CHANGE,
    cluster.MemberRemoveRequest: _MEMBER_CHANGE,
    cluster.MemberUpdateRequest: _MEMBER_CHANGE,
    cluster.MemberPromoteRequest: _MEMBER_CHANGE,

    cluster.StatusRequest: RequestKind(Route.MAINTENANCE, Authorized.FIRST, Counted.USER, Audited.READ),
    cluster.HealthRequest: RequestKind(Route.MAINTENANCE, Authorized.FIRST, Counted.USER, Audited.READ),
    cluster.AlarmRequest: RequestKind(Route.LOG, Authorized.FIRST, Counted.USER, Audited.VITAL),
    cluster.HashKVRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.UNLESS_ADMIN, Audited.READ),
    cluster.MoveLeaderRequest: _MAINTENANCE,
    cluster.DefragmentRequest: _MAINTENANCE,
    cluster.SnapshotReadRequest: _MAINTENANCE,
    cluster.DowngradeRequest: _ADMIN_CHANGE,
    # No client sends it: a gateway proposes it in place of the one above.
    cluster.ClusterVersionRequest: _ADMIN_CHANGE,

    auth.AuthenticateRequest: RequestKind(Route.LOGIN, Authorized.WHEN_READ, Counted.LOGIN, Audited.VITAL),
    auth.AuthStatusRequest: _USER_READ,
    auth.UserGetRequest: _USER_READ,
    auth.UserListRequest: _ADMIN_READ,
    auth.RoleGetRequest: _USER_READ,
    auth.RoleListRequest: _ADMIN_READ,
    **dict.fromkeys(get_args(auth.AuthChange), _ADMIN_CHANGE),

    limits.LimitSetRequest: _ADMIN_CHANGE,
    # No client sends these two: a gateway proposes them in place of the one above.
    limits.ExtendedLimitSetRequest: _ADMIN_CHANGE,
    limits.BudgetLimitSetRequest: _ADMIN_CHANGE,
    limits.LimitListRequest: _ADMIN_READ,

    browse.OverviewRequest: RequestKind(Route.MAINTENANCE, Authorized.FIRST, Counted.USER, Audited.READ),
    browse.ChildrenRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.KEYS, Audited.READ),
    browse.HistoryRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.KEYS, Audited.READ),
    browse.LeasePageRequest: RequestKind(Route.STORE, Authorized.WHEN_READ, Counted.USER, Audited.READ),
}
# fmt: on


def kinds_with(*rules: Route | Authorized | Counted | Audited) -> frozenset[type[Message]]:
    """Return the requests whose row has one of these rules."""
    return frozenset([kind for kind, row in KINDS.items() if any(rule in row for rule in rules)])


_STATUS: Final = (cluster.StatusRequest, cluster.HealthRequest, browse.OverviewRequest)
_FORWARDED: Final = kinds_with(Authorized.LATER)
_LOCAL: Final = kinds_with(Route.STORE, Route.MAINTENANCE)


def is_status(request: Message) -> bool:
    """Return whether a request asks a member about itself, and whom it takes for the members."""
    if isinstance(request, cluster.MemberListRequest):
        return not request.linearizable
    return isinstance(request, _STATUS)


def need_of(request: Message) -> Need:
    """Return what the answer to a request rests on."""
    if is_status(request):
        return Need.STATUS
    if isinstance(request, kv.TxnRequest) and is_read_only(request):
        return Need.LOCAL if is_serializable(request) else Need.CURRENT
    if type(request) in _FORWARDED:
        return Need.FORWARDING
    if isinstance(request, cluster.AlarmRequest) and request.action is cluster.AlarmAction.GET:
        # `endpoint health` lists the alarms, and must not pass at a member without a vote.
        return Need.CURRENT_AT_VOTER
    is_local = type(request) in _LOCAL and not isinstance(request, lease.LeaseLeasesRequest)
    return Need.LOCAL if is_local and getattr(request, "serializable", True) else Need.CURRENT


def is_served_by_etcd_learner(request: Message) -> bool:
    """Return whether a learner of etcd serves a request; the native protocol allows all that are local."""
    is_known = isinstance(request, (*_STATUS, cluster.SnapshotReadRequest))
    return is_known or bool(getattr(request, "serializable", False))
