"""Examples of every message that a client can send or receive."""

from __future__ import annotations

from zetcd import errors
from zetcd.messages import browse
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthDisableResponse,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthenticateRequest,
    AuthenticateResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    Permission,
    PermissionType,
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
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    AlarmType,
    DefragmentRequest,
    DefragmentResponse,
    DowngradeAction,
    DowngradeRequest,
    DowngradeResponse,
    HashKVRequest,
    HashKVResponse,
    HealthRequest,
    HealthResponse,
    Member,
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
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    SortOrder,
    SortTarget,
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
from zetcd.messages.limits import (
    Limit,
    LimitListRequest,
    LimitListResponse,
    LimitSetRequest,
    LimitSetResponse,
    LimitUse,
)
from zetcd.messages.top import TopRequest, TopResponse
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCloseRequest,
    WatchCreateRequest,
    WatchFilter,
    WatchProgressRequest,
    WatchResponse,
)

HEADER = ResponseHeader(1234, 7)
KV = KeyValue(b"foo", 2, 1234, 3, b"bar", 0)
UINT64_MAX = 2**64 - 1
INT63_MAX = 2**63 - 1

_ALL_BYTES = bytes(range(256))
_LIMIT = Limit("ann", requests=100, watches=9, leases=5, write_rate=4096)
_PERMISSION = Permission(PermissionType.READWRITE, b"a", b"b")
_NESTED = TxnRequest(
    (
        Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"k", b"v"),
        Compare(CompareResult.GREATER, CompareTarget.MOD, b"k", 5, b"l"),
        Compare(CompareResult.NOT_EQUAL, CompareTarget.LEASE, b"k", -1),
    ),
    (PutRequest(b"k", b"w"), RangeRequest(b"k"), DeleteRangeRequest(b"x", b"y")),
    (TxnRequest((), (PutRequest(b"n"),)),),
)

REQUESTS: dict[str, Message] = {
    "put": PutRequest(b"a", b"1"),
    "put with every field": PutRequest(b"a", b"1", 42, prev_kv=True),
    "put keeping value and lease": PutRequest(b"a", ignore_value=True, ignore_lease=True),
    "put of any bytes": PutRequest(_ALL_BYTES, _ALL_BYTES * 2),
    "put with a lease id of 63 bits": PutRequest(b"a", b"", INT63_MAX),
    "put with a negative lease id": PutRequest(b"a", b"", -(2**63)),
    "put with a time to live": PutTTLRequest(b"a", b"1", 30),
    "put with a time to live, every field": PutTTLRequest(
        b"a", b"", 30, prev_kv=True, ignore_value=True, id=INT63_MAX
    ),
    "range of one key": RangeRequest(b"a"),
    "range of a prefix": RangeRequest(b"a", b"b", 10, 1000),
    "range of everything": RangeRequest(b"\0", b"\0"),
    "range with every field": RangeRequest(
        b"a",
        b"z",
        -1,
        INT63_MAX,
        SortOrder.DESCEND,
        SortTarget.VALUE,
        serializable=True,
        keys_only=True,
        count_only=True,
        min_mod_revision=1,
        max_mod_revision=128,
        min_create_revision=65_536,
        max_create_revision=2**32,
    ),
    "delete": DeleteRangeRequest(b"a"),
    "delete of a range": DeleteRangeRequest(b"a", b"b", prev_kv=True),
    "empty transaction": TxnRequest(),
    "nested transaction": _NESTED,
    "compaction": CompactionRequest(1000),
    "physical compaction": CompactionRequest(1000, physical=True),
    "lease grant": LeaseGrantRequest(60),
    "lease grant with an id": LeaseGrantRequest(60, 7),
    "lease revoke": LeaseRevokeRequest(7),
    "lease keep-alive": LeaseKeepAliveRequest(7),
    "lease time to live": LeaseTimeToLiveRequest(7),
    "lease time to live with keys": LeaseTimeToLiveRequest(7, keys=True),
    "leases": LeaseLeasesRequest(),
    "member list": MemberListRequest(),
    "member list of this member": MemberListRequest(linearizable=False),
    "member add": MemberAddRequest(("tcp://10.0.0.4:2380",)),
    "member add of a learner": MemberAddRequest(
        ("tcp://10.0.0.4:2380", "tcp://[::1]:2380"), is_learner=True
    ),
    "member remove": MemberRemoveRequest(UINT64_MAX),
    "member update": MemberUpdateRequest(7, ("tcp://10.0.0.5:2380",)),
    "member promote": MemberPromoteRequest(UINT64_MAX),
    "status": StatusRequest(),
    "hash": HashKVRequest(),
    "hash at a revision": HashKVRequest(99),
    "downgrade": DowngradeRequest(DowngradeAction.ENABLE, "0.3"),
    "move leader": MoveLeaderRequest(UINT64_MAX),
    "alarms": AlarmRequest(),
    "alarm on": AlarmRequest(AlarmAction.ACTIVATE, UINT64_MAX, AlarmType.CORRUPT),
    "alarm off": AlarmRequest(AlarmAction.DEACTIVATE, 7, AlarmType.NOSPACE),
    "defragment": DefragmentRequest(),
    "begin a snapshot": SnapshotReadRequest(),
    "next part of a snapshot": SnapshotReadRequest(7, 262_144),
    "authentication on": AuthEnableRequest(),
    "authentication off": AuthDisableRequest(),
    "authentication status": AuthStatusRequest(),
    "log in": AuthenticateRequest("root", "secret"),
    "user add": UserAddRequest("ann", "secret"),
    "user add without a password": UserAddRequest("ann", no_password=True),
    "user get": UserGetRequest("ann"),
    "users": UserListRequest(),
    "user delete": UserDeleteRequest("ann"),
    "user change of password": UserChangePasswordRequest("ann", "other"),
    "user grant of a role": UserGrantRoleRequest("ann", "reader"),
    "user loss of a role": UserRevokeRoleRequest("ann", "reader"),
    "role add": RoleAddRequest("reader"),
    "role get": RoleGetRequest("reader"),
    "roles": RoleListRequest(),
    "role delete": RoleDeleteRequest("reader"),
    "role grant of a permission": RoleGrantPermissionRequest("reader", _PERMISSION),
    "role loss of a permission": RoleRevokePermissionRequest("reader", b"a", b"b"),
    "limit of a user": LimitSetRequest(_LIMIT),
    "limit of a prefix, removed": LimitSetRequest(Limit(prefix=b"/a/")),
    "limits": LimitListRequest(),
    "top": TopRequest(),
    "health": HealthRequest(),
    "fence": FenceRequest(bytes(range(24)), 9, 7, 41),
    "overview": browse.OverviewRequest(1_800_000_000),
    "children": browse.ChildrenRequest(b"a/", b"/", b"b", b"a/bc", 50, 7, serializable=True),
    "history": browse.HistoryRequest(b"a", 7, 50, serializable=True),
    "sizes": browse.SizesRequest(b"a/", b"/", b"a/b" + bytes(29), 900, serializable=True),
    "search": browse.SearchRequest(b"a/", b"c", True, b"a/b" + bytes(29), 50, 7, serializable=True),
    "page of leases": browse.LeasePageRequest(26, 50, 3, serializable=True),
}

RESPONSES: dict[str, Message] = {
    "range": RangeResponse(HEADER, (KV,), more=True, count=2),
    "empty range": RangeResponse(HEADER),
    "put": PutResponse(HEADER),
    "put with the previous key": PutResponse(HEADER, KV),
    "delete": DeleteRangeResponse(HEADER, 1, (KV,)),
    "transaction": TxnResponse(
        HEADER,
        succeeded=True,
        responses=(
            PutResponse(ResponseHeader(1234, 0)),
            RangeResponse(ResponseHeader(1234, 0), (KV,), more=False, count=1),
            DeleteRangeResponse(ResponseHeader(1234, 0)),
            TxnResponse(ResponseHeader(1234, 0)),
        ),
    ),
    "compaction": CompactionResponse(HEADER),
    "lease grant": LeaseGrantResponse(HEADER, 7, 60),
    "lease revoke": LeaseRevokeResponse(HEADER),
    "lease keep-alive": LeaseKeepAliveResponse(HEADER, 7, 60),
    "lease keep-alive of an expired lease": LeaseKeepAliveResponse(HEADER, 7, 0),
    "lease time to live": LeaseTimeToLiveResponse(HEADER, 7, 33, 60, (b"a", b"b")),
    "lease time to live of an unknown lease": LeaseTimeToLiveResponse(HEADER, 7, -1),
    "leases": LeaseLeasesResponse(HEADER, (1, INT63_MAX)),
    "member list": MemberListResponse(
        HEADER,
        (
            Member(1),
            Member(
                UINT64_MAX,
                "node0 \N{GREEK SMALL LETTER ALPHA}",
                ("tcp://10.0.0.1:2380",),
                ("http://10.0.0.1:2379",),
                is_learner=True,
                native_urls=("tcp://10.0.0.1:2382", "tcp://10.0.0.1:2383"),
            ),
        ),
    ),
    "member add": MemberAddResponse(
        ResponseHeader(0, 7),
        Member(9, "", ("tcp://10.0.0.4:2380",), is_learner=True),
        (Member(1, "node1"), Member(9, "", ("tcp://10.0.0.4:2380",), is_learner=True)),
    ),
    "member remove": MemberRemoveResponse(ResponseHeader(0, 7), (Member(1, "node1"),)),
    "member update": MemberUpdateResponse(ResponseHeader(0, 7), (Member(1, "node1"),)),
    "member promote": MemberPromoteResponse(ResponseHeader(0, 7), (Member(1, "node1"),)),
    "status": StatusResponse(
        HEADER, "0.1.0", 1 << 20, UINT64_MAX, 10, 7, 9, (), 4096, False, "3.6.0", 2 << 30
    ),
    "status without a leader": StatusResponse(
        HEADER, "0.1.0", 0, 0, 10, 7, 9, ("etcdserver: no leader",)
    ),
    "hash": HashKVResponse(HEADER, 0xFFFFFFFF, 10, 1234),
    "downgrade": DowngradeResponse(HEADER, is_enabled=True),
    "move leader": MoveLeaderResponse(HEADER),
    "no alarms": AlarmResponse(HEADER),
    "alarms": AlarmResponse(
        HEADER,
        (AlarmMember(7, AlarmType.NOSPACE), AlarmMember(UINT64_MAX, AlarmType.CORRUPT)),
    ),
    "put with a time to live": PutTTLResponse(HEADER, INT63_MAX, 30, KV),
    "defragment": DefragmentResponse(HEADER),
    "part of a snapshot": SnapshotReadResponse(HEADER, 7, 1 << 33, b"\0\1\2", "3.6.0"),
    "authentication on": AuthEnableResponse(HEADER),
    "authentication off": AuthDisableResponse(HEADER),
    "authentication status": AuthStatusResponse(HEADER, is_enabled=True, auth_revision=9),
    "log in": AuthenticateResponse(HEADER, "token"),
    "user add": UserAddResponse(HEADER),
    "user get": UserGetResponse(HEADER, ("reader", "root")),
    "users": UserListResponse(HEADER, ("ann", "root")),
    "user delete": UserDeleteResponse(HEADER),
    "user change of password": UserChangePasswordResponse(HEADER),
    "user grant of a role": UserGrantRoleResponse(HEADER),
    "user loss of a role": UserRevokeRoleResponse(HEADER),
    "role add": RoleAddResponse(HEADER),
    "role get": RoleGetResponse(HEADER, (_PERMISSION,)),
    "roles": RoleListResponse(HEADER, ("reader", "root")),
    "role delete": RoleDeleteResponse(HEADER),
    "role grant of a permission": RoleGrantPermissionResponse(HEADER),
    "role loss of a permission": RoleRevokePermissionResponse(HEADER),
    "limit of a user": LimitSetResponse(HEADER),
    "limit of a prefix, removed": LimitSetResponse(HEADER, Limit(prefix=b"/a/", keys=9)),
    "fence": FenceResponse(ResponseHeader(42, 3), is_known=True, executed=(7, 9)),
    "overview": browse.OverviewResponse(HEADER, '{"time":1800000000}'),
    "top": TopResponse(HEADER, '{"seconds":60}'),
    "children": browse.ChildrenResponse(
        HEADER, (browse.Child(b"a/bc"), browse.Child(b"a/bd/", 100, is_partial=True)), b"a/be"
    ),
    "history": browse.HistoryResponse(
        HEADER, (browse.KeyChange(6), browse.KeyChange(5, 2, 3, 26, 1_000, 1_002)), True, 4
    ),
    "sizes": browse.SizesResponse(
        HEADER,
        browse.ChildSize(b"a/", True, 3, 90, 2, 50),
        (browse.ChildSize(b"a/b/", True, 2, 70, 2, 50),),
        2,
        b"a/c" + bytes(29),
        8,
    ),
    "search": browse.SearchResponse(
        HEADER, (browse.FoundKey(b"a/bc", 6, is_deleted=True),), 40, b"a/d" + bytes(29), 8
    ),
    "page of leases": browse.LeasePageResponse(
        HEADER, (browse.ListedLease(26, 60, 100, True, (b"a",)),), 27
    ),
    "health": HealthResponse(
        HEADER, '{"status":"healthy"}', (Member(3, "node3", ("http://node3:2380",)),)
    ),
    "limits": LimitListResponse(
        HEADER,
        (
            LimitUse(_LIMIT, 3),
            LimitUse(Limit(prefix=b"/a/", stored_bytes=1 << 40), 0, 5, INT63_MAX, is_counted=False),
        ),
    ),
}

WATCH_REQUESTS: dict[str, Message] = {
    "watch of one key": WatchCreateRequest(4, b"a"),
    "watch with every field": WatchCreateRequest(
        4,
        b"a",
        b"b",
        1000,
        progress_notify=True,
        filters=(WatchFilter.NOPUT, WatchFilter.NODELETE),
        prev_kv=True,
        watch_id=9,
        fragment=True,
    ),
    "watch cancel": WatchCancelRequest(4, 9),
    "watch progress": WatchProgressRequest(4),
    "watch close": WatchCloseRequest(4),
}

WATCH_RESPONSES: dict[str, Message] = {
    "watcher created": WatchResponse(HEADER, 1, 0, created=True),
    "watcher refused": WatchResponse(
        HEADER, 2, -1, created=True, canceled=True, cancel_reason=errors.WatcherRangeEmpty.text
    ),
    "events": WatchResponse(
        HEADER,
        3,
        0,
        events=(
            Event(EventType.PUT, KV, KeyValue(b"foo", 2, 1000, 2, b"old")),
            Event(EventType.DELETE, KeyValue(b"gone", 0, 1234)),
        ),
    ),
    "first fragment": WatchResponse(
        HEADER, 4, 0, fragment=True, events=(Event(EventType.PUT, KV),)
    ),
    "progress": WatchResponse(HEADER, 5, -1),
    "watcher canceled by compaction": WatchResponse(
        ResponseHeader(0, 7), 6, 0, canceled=True, compact_revision=900
    ),
    "watcher canceled by its client": WatchResponse(HEADER, 7, 0, canceled=True),
}
