"""Which request is which method of the etcd API, and how its errors are ours."""

from __future__ import annotations

from typing import Final

from zetcd.errors import BY_TEXT, Code, RetryClass
from zetcd.http2.codes import Status
from zetcd.messages import browse, limits
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthDisableResponse,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthenticateRequest,
    AuthenticateResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    RoleAddRequest,
    RoleAddResponse,
    RoleDeleteRequest,
    RoleDeleteResponse,
    RoleGetRequest,
    RoleGetResponse,
    RoleGrantPermissionRequest,
    RoleGrantPermissionResponse,
    RoleListRequest,
    RoleListResponse,
    RoleRevokePermissionRequest,
    RoleRevokePermissionResponse,
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserChangePasswordResponse,
    UserDeleteRequest,
    UserDeleteResponse,
    UserGetRequest,
    UserGetResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
    UserListRequest,
    UserListResponse,
    UserRevokeRoleRequest,
    UserRevokeRoleResponse,
)
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import (
    AlarmRequest,
    AlarmResponse,
    DefragmentRequest,
    DefragmentResponse,
    DowngradeRequest,
    DowngradeResponse,
    HashKVRequest,
    HashKVResponse,
    HealthRequest,
    HealthResponse,
    MemberAddRequest,
    MemberAddResponse,
    MemberListRequest,
    MemberListResponse,
    MemberPromoteRequest,
    MemberPromoteResponse,
    MemberRemoveRequest,
    MemberRemoveResponse,
    MemberUpdateRequest,
    MemberUpdateResponse,
    MoveLeaderRequest,
    MoveLeaderResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)

WATCH: Final = "/etcdserverpb.Watch/Watch"
SNAPSHOT: Final = "/etcdserverpb.Maintenance/Snapshot"
AUTHENTICATE: Final = "/etcdserverpb.Auth/Authenticate"
STATUS: Final = "/etcdserverpb.Maintenance/Status"

#: Method and response of each request that has one response.
METHODS: Final[dict[type[Message], tuple[str, type[Message]]]] = {
    RangeRequest: ("/etcdserverpb.KV/Range", RangeResponse),
    PutRequest: ("/etcdserverpb.KV/Put", PutResponse),
    DeleteRangeRequest: ("/etcdserverpb.KV/DeleteRange", DeleteRangeResponse),
    TxnRequest: ("/etcdserverpb.KV/Txn", TxnResponse),
    CompactionRequest: ("/etcdserverpb.KV/Compact", CompactionResponse),
    LeaseGrantRequest: ("/etcdserverpb.Lease/LeaseGrant", LeaseGrantResponse),
    LeaseRevokeRequest: ("/etcdserverpb.Lease/LeaseRevoke", LeaseRevokeResponse),
    LeaseKeepAliveRequest: ("/etcdserverpb.Lease/LeaseKeepAlive", LeaseKeepAliveResponse),
    LeaseTimeToLiveRequest: ("/etcdserverpb.Lease/LeaseTimeToLive", LeaseTimeToLiveResponse),
    LeaseLeasesRequest: ("/etcdserverpb.Lease/LeaseLeases", LeaseLeasesResponse),
    MemberAddRequest: ("/etcdserverpb.Cluster/MemberAdd", MemberAddResponse),
    MemberRemoveRequest: ("/etcdserverpb.Cluster/MemberRemove", MemberRemoveResponse),
    MemberUpdateRequest: ("/etcdserverpb.Cluster/MemberUpdate", MemberUpdateResponse),
    MemberListRequest: ("/etcdserverpb.Cluster/MemberList", MemberListResponse),
    MemberPromoteRequest: ("/etcdserverpb.Cluster/MemberPromote", MemberPromoteResponse),
    AlarmRequest: ("/etcdserverpb.Maintenance/Alarm", AlarmResponse),
    StatusRequest: (STATUS, StatusResponse),
    HealthRequest: ("/zetcdpb.Health/Verdict", HealthResponse),
    browse.OverviewRequest: ("/zetcdpb.Console/Overview", browse.OverviewResponse),
    browse.ChildrenRequest: ("/zetcdpb.Console/Children", browse.ChildrenResponse),
    browse.HistoryRequest: ("/zetcdpb.Console/History", browse.HistoryResponse),
    browse.LeasePageRequest: ("/zetcdpb.Console/LeasePage", browse.LeasePageResponse),
    limits.LimitSetRequest: ("/zetcdpb.Limits/LimitSet", limits.LimitSetResponse),
    limits.LimitListRequest: ("/zetcdpb.Limits/LimitList", limits.LimitListResponse),
    DefragmentRequest: ("/etcdserverpb.Maintenance/Defragment", DefragmentResponse),
    DowngradeRequest: ("/etcdserverpb.Maintenance/Downgrade", DowngradeResponse),
    HashKVRequest: ("/etcdserverpb.Maintenance/HashKV", HashKVResponse),
    MoveLeaderRequest: ("/etcdserverpb.Maintenance/MoveLeader", MoveLeaderResponse),
    AuthEnableRequest: ("/etcdserverpb.Auth/AuthEnable", AuthEnableResponse),
    AuthDisableRequest: ("/etcdserverpb.Auth/AuthDisable", AuthDisableResponse),
    AuthStatusRequest: ("/etcdserverpb.Auth/AuthStatus", AuthStatusResponse),
    AuthenticateRequest: (AUTHENTICATE, AuthenticateResponse),
    UserAddRequest: ("/etcdserverpb.Auth/UserAdd", UserAddResponse),
    UserGetRequest: ("/etcdserverpb.Auth/UserGet", UserGetResponse),
    UserListRequest: ("/etcdserverpb.Auth/UserList", UserListResponse),
    UserDeleteRequest: ("/etcdserverpb.Auth/UserDelete", UserDeleteResponse),
    UserChangePasswordRequest: (
        "/etcdserverpb.Auth/UserChangePassword",
        UserChangePasswordResponse,
    ),
    UserGrantRoleRequest: ("/etcdserverpb.Auth/UserGrantRole", UserGrantRoleResponse),
    UserRevokeRoleRequest: ("/etcdserverpb.Auth/UserRevokeRole", UserRevokeRoleResponse),
    RoleAddRequest: ("/etcdserverpb.Auth/RoleAdd", RoleAddResponse),
    RoleGetRequest: ("/etcdserverpb.Auth/RoleGet", RoleGetResponse),
    RoleListRequest: ("/etcdserverpb.Auth/RoleList", RoleListResponse),
    RoleDeleteRequest: ("/etcdserverpb.Auth/RoleDelete", RoleDeleteResponse),
    RoleGrantPermissionRequest: (
        "/etcdserverpb.Auth/RoleGrantPermission",
        RoleGrantPermissionResponse,
    ),
    RoleRevokePermissionRequest: (
        "/etcdserverpb.Auth/RoleRevokePermission",
        RoleRevokePermissionResponse,
    ),
}

#: Codes of errors that no catalogue knows after which the call may have been executed.
_AMBIGUOUS: Final = frozenset(
    {
        Code.CANCELED,
        Code.UNKNOWN,
        Code.DEADLINE_EXCEEDED,
        Code.ABORTED,
        Code.INTERNAL,
        Code.UNAVAILABLE,
    }
)


def error_body(status: Status, *, is_untouched: bool = False) -> ErrorBody:
    """Return an error of the etcd API as the native protocol has it.

    etcd's errors are known by their texts. zetcd's own have a detail behind it.
    Earlier members send one behind ``not capable``, too.
    """
    text, detail = status.message, status.hint
    known = BY_TEXT.get(text)
    if known is None and text.startswith(("zetcd: ", "etcdserver: not capable: ")):
        source, _, rest = text.partition(": ")
        name, _, rest = rest.partition(": ")
        known = BY_TEXT.get(f"{source}: {name}")
        if known is not None:
            text, detail = known.text, rest
    if is_untouched:
        retry = RetryClass.SAFE
    elif known is not None:
        retry = known.retry
    else:
        retry = RetryClass.AMBIGUOUS if status.code in _AMBIGUOUS else RetryClass.NEVER
    number = 0 if known is None else known.number
    return ErrorBody(number, status.code, text or status.code.name, retry, detail)
