"""The table that says what each kind of request demands; one that is missing is refused to everybody.

Requests of the node itself (`ProposalBatch.is_internal`) are not judged, so those that no client makes are missing.
"""

from __future__ import annotations

from typing import Final

from zetcd.auth import checks
from zetcd.messages import auth, browse, cluster, fence, kv, lease, limits, watch
from zetcd.messages.base import Message

RULES: Final[dict[type[Message], checks.Check]] = {
    # Keys.
    kv.RangeRequest: checks.read_range,
    kv.PutRequest: checks.put,
    kv.PutTTLRequest: checks.put_ttl,
    kv.DeleteRangeRequest: checks.delete_range,
    kv.TxnRequest: checks.txn,
    kv.CompactionRequest: checks.admin,
    fence.FenceRequest: checks.somebody,
    # Leases. Listing them also demands every key of each; the gateway checks those as it reads them.
    lease.LeaseGrantRequest: checks.somebody,
    lease.LeaseRevokeRequest: checks.end_or_renew_lease,
    lease.LeaseKeepAliveRequest: checks.end_or_renew_lease,
    lease.LeaseTimeToLiveRequest: checks.time_to_live,
    lease.LeaseLeasesRequest: checks.somebody,
    # Watches: what goes on is judged when it is created.
    watch.WatchCreateRequest: checks.watch,
    watch.WatchCancelRequest: checks.anybody,
    watch.WatchProgressRequest: checks.anybody,
    watch.WatchCloseRequest: checks.anybody,
    # Members and maintenance.
    cluster.MemberListRequest: checks.somebody,
    cluster.MemberAddRequest: checks.admin,
    cluster.MemberRemoveRequest: checks.admin,
    cluster.MemberUpdateRequest: checks.admin,
    cluster.MemberPromoteRequest: checks.admin,
    cluster.StatusRequest: checks.somebody,
    # Like /health and /metrics: without a quorum nobody can log in.
    cluster.HealthRequest: checks.anybody,
    cluster.AlarmRequest: checks.alarm,
    cluster.HashKVRequest: checks.admin,
    cluster.MoveLeaderRequest: checks.admin,
    cluster.DefragmentRequest: checks.admin,
    cluster.SnapshotReadRequest: checks.admin,
    cluster.DowngradeRequest: checks.admin,
    cluster.ClusterVersionRequest: checks.admin,
    # Users and roles.
    auth.AuthenticateRequest: checks.anybody,
    auth.AuthEnableRequest: checks.admin,
    auth.AuthDisableRequest: checks.admin,
    auth.AuthStatusRequest: checks.anybody,
    auth.UserAddRequest: checks.admin,
    auth.UserGetRequest: checks.get_user,
    auth.UserListRequest: checks.admin,
    auth.UserDeleteRequest: checks.admin,
    auth.UserChangePasswordRequest: checks.admin,
    auth.UserGrantRoleRequest: checks.admin,
    auth.UserRevokeRoleRequest: checks.admin,
    auth.RoleAddRequest: checks.admin,
    auth.RoleGetRequest: checks.get_role,
    auth.RoleListRequest: checks.admin,
    auth.RoleDeleteRequest: checks.admin,
    auth.RoleGrantPermissionRequest: checks.admin,
    auth.RoleRevokePermissionRequest: checks.admin,
    # Limits.
    limits.LimitSetRequest: checks.admin,
    limits.ExtendedLimitSetRequest: checks.admin,
    limits.BudgetLimitSetRequest: checks.admin,
    limits.LimitListRequest: checks.admin,
    # The console. Without a user an overview has only the verdict; lists have only what the user may read.
    browse.OverviewRequest: checks.anybody,
    browse.ChildrenRequest: checks.list_children,
    browse.HistoryRequest: checks.read_history,
    browse.LeasePageRequest: checks.somebody,
}
