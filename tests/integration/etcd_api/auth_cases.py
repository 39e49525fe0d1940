"""Defines the authorization test cases: users, roles, and tables of calls with their expected results.

The tables are run against both zetcd and a real etcd (`tests/differential/test_users.py`), which confirms that the
expected results are correct. The cases are numbered. A case that requires more than a list of calls is written as a
test with the `auth_scene.case` decorator.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from google.protobuf.message import Message

from zetcd.gateway.etcd.proto import auth_pb2, v3election_pb2, v3lock_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

Status = tuple[str, str]

OK = ("OK", "")
NOT_LOGGED_IN = ("INVALID_ARGUMENT", "etcdserver: user name is empty")
DENIED = ("PERMISSION_DENIED", "etcdserver: permission denied")
BAD_TOKEN = ("UNAUTHENTICATED", "etcdserver: invalid auth token")
BAD_LOGIN = (
    "INVALID_ARGUMENT",
    "etcdserver: authentication failed, invalid user ID or password",
)
BAD_MANAGEMENT = ("INVALID_ARGUMENT", "etcdserver: invalid auth management")
NO_LEASE = ("NOT_FOUND", "etcdserver: requested lease not found")
NO_USER = ("FAILED_PRECONDITION", "etcdserver: user name not found")
NO_ROLE = ("FAILED_PRECONDITION", "etcdserver: role name not found")

NOBODY = ""
#: A caller that sends a token that was never issued.
STRANGER = "?"
ROOT = "root"

READ = auth_pb2.Permission.READ
WRITE = auth_pb2.Permission.WRITE
READWRITE = auth_pb2.Permission.READWRITE
Range = tuple[auth_pb2.Permission.Type, bytes, bytes]

ROLES: dict[str, tuple[Range, ...]] = {
    "root": (),
    "ra": ((READWRITE, b"foo", b""),),
    "rr": ((READ, b"/r/", b"/r0"),),
    "rw": ((WRITE, b"/w/", b"/w0"),),
    "rj": ((READWRITE, b"a", b"c"), (READWRITE, b"c", b"e")),
    "ro": ((READWRITE, b"z", b"\0"),),
}
USERS: dict[str, tuple[str, ...]] = {
    ROOT: ("root",),
    "adm": ("root",),
    "al": ("ra",),
    "bo": ("rr", "rw"),
    "ca": ("rj",),
    "da": ("ro",),
    "ev": (),
}
#: A user that has no password and therefore cannot log in with one.
WITHOUT_PASSWORD = "cn"
KEYS = (b"foo", b"bar", b"/r/1", b"/w/1", b"a", b"c")
#: Lease ids. FOREIGN has a key that the user al may not write, OWN has a key that al may write, EMPTY has no keys, and
#: ABSENT does not exist.
FOREIGN, OWN, EMPTY, ABSENT = 101, 102, 103, 104


@dataclass(frozen=True)
class Call:
    """A call and its expected status."""

    user: str
    method: str
    request: Message
    expected: Status = OK
    #: The status that etcd returns, if zetcd intentionally differs.
    in_etcd: Status | None = None


def grant(
    role: str, kind: auth_pb2.Permission.Type, key: bytes, end: bytes = b""
) -> pb.AuthRoleGrantPermissionRequest:
    permission = auth_pb2.Permission(permType=kind, key=key, range_end=end)
    return pb.AuthRoleGrantPermissionRequest(name=role, perm=permission)


def _put(key: bytes, **more: object) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, **more))  # type: ignore[arg-type]


def _get(key: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key))


def _nested(operation: pb.RequestOp, depth: int) -> pb.TxnRequest:
    txn = pb.TxnRequest(success=[operation])
    return txn if depth == 1 else _nested(pb.RequestOp(request_txn=txn), depth - 1)


def _each(
    users: dict[str, Status],
    method: str,
    *requests: Message,
    in_etcd: dict[str, Status] | None = None,
) -> Sequence[Call]:
    return [
        Call(user, method, request, expected, (in_etcd or {}).get(user))
        for request in requests
        for user, expected in users.items()
    ]


_EVERYTHING = pb.RangeRequest(key=b"\0", range_end=b"\0")


_NO_MEMBER = ("NOT_FOUND", "etcdserver: member not found")
_NOBODY_AND_EV_NOT = {NOBODY: NOT_LOGGED_IN, "ev": DENIED}


#: etcd's lock and election services use an internal client, which loses the status codes.
_LOST_CODES = {NOBODY: ("UNKNOWN", NOT_LOGGED_IN[1]), "al": ("UNKNOWN", DENIED[1])}
_LOCK = v3lock_pb2.LockRequest(name=b"foo")
_UNLOCK = v3lock_pb2.UnlockRequest(key=b"foo/1")
_CAMPAIGN = v3election_pb2.CampaignRequest(name=b"foo")
_LEADER = v3election_pb2.LeaderRequest(name=b"foo")
_FOREIGN_PREFIX = {NOBODY: NOT_LOGGED_IN, "al": DENIED}


def _user(name: str, **more: str) -> pb.AuthUserAddRequest:
    return pb.AuthUserAddRequest(name=name, **more)  # type: ignore[arg-type]


_NO_NAME = NOT_LOGGED_IN
_USER_EXISTS = ("FAILED_PRECONDITION", "etcdserver: user name already exists")
_ROLE_EXISTS = ("FAILED_PRECONDITION", "etcdserver: role name already exists")
_NO_ROLE_NAME = ("INVALID_ARGUMENT", "etcdserver: role name is empty")
_NOT_GRANTED = ("FAILED_PRECONDITION", "etcdserver: role is not granted to the user")
_NO_PERMISSION = ("INVALID_ARGUMENT", "etcdserver: permission not given")
_NO_SUCH_PERMISSION = (
    "FAILED_PRECONDITION",
    "etcdserver: permission is not granted to the role",
)
_TOO_LONG = ("UNKNOWN", "bcrypt: password length exceeds 72 bytes")


_FUTURE = ("OUT_OF_RANGE", "etcdserver: mvcc: required revision is a future revision")

#: The calls to make, by case number. `renew_keys` runs before each case.
TABLES: dict[int, tuple[Call, ...]] = {
    1: (
        *_each(
            {"al": OK, NOBODY: NOT_LOGGED_IN, "ev": DENIED, STRANGER: BAD_TOKEN, "root": OK},
            "KV.Range",
            pb.RangeRequest(key=b"foo"),
            pb.RangeRequest(key=b"foo", serializable=True),
        ),
    ),
    2: (
        Call("al", "KV.Range", pb.RangeRequest(key=b"bar"), DENIED),
        Call("al", "KV.Range", pb.RangeRequest(key=b"bar", count_only=True), DENIED),
    ),
    3: (
        Call("al", "KV.Range", pb.RangeRequest(key=b"foo", range_end=b"\0"), DENIED),
        Call("al", "KV.Range", pb.RangeRequest(key=b"foo", range_end=b"foo\0")),
    ),
    4: (
        Call("ca", "KV.Range", pb.RangeRequest(key=b"a", range_end=b"e")),
        Call("ca", "KV.Range", pb.RangeRequest(key=b"a", range_end=b"f"), DENIED),
    ),
    5: (
        *_each({ROOT: OK, "adm": OK, "da": DENIED}, "KV.Range", _EVERYTHING),
        Call("da", "KV.Range", pb.RangeRequest(key=b"z", range_end=b"\0")),
    ),
    6: (
        Call("bo", "KV.Range", pb.RangeRequest(key=b"/r/1")),
        # Write permission does not imply read permission.
        Call("bo", "KV.Range", pb.RangeRequest(key=b"/w/1"), DENIED),
    ),
    7: (
        Call(
            NOBODY,
            "KV.Range",
            pb.RangeRequest(),
            ("INVALID_ARGUMENT", "etcdserver: key is not provided"),
        ),
    ),
    9: (
        *_each(
            {"al": OK, NOBODY: NOT_LOGGED_IN, STRANGER: BAD_TOKEN, "ev": DENIED},
            "KV.Put",
            pb.PutRequest(key=b"foo", lease=OWN),
        ),
        Call("al", "KV.Put", pb.PutRequest(key=b"bar"), DENIED),
    ),
    10: (
        Call("da", "KV.Put", pb.PutRequest(key=b"\xff\xff")),
        Call("da", "KV.Put", pb.PutRequest(key=b"x"), DENIED),
    ),
    11: (
        Call("bo", "KV.Put", pb.PutRequest(key=b"/w/1")),
        Call("bo", "KV.Put", pb.PutRequest(key=b"/w/1", prev_kv=True), DENIED),
        Call("bo", "KV.Put", pb.PutRequest(key=b"/w/1", ignore_value=True)),
    ),
    12: (
        # Attaching a key to a lease requires write permission for the lease's other keys, because revoking the lease
        # deletes them.
        Call("al", "KV.Put", pb.PutRequest(key=b"foo", lease=FOREIGN), DENIED),
        Call("al", "KV.Put", pb.PutRequest(key=b"foo", lease=OWN)),
        Call("al", "KV.Put", pb.PutRequest(key=b"foo", lease=ABSENT), NO_LEASE),
    ),
    13: (
        Call(ROOT, "KV.Put", pb.PutRequest(key=b"foo", lease=FOREIGN)),
        Call("al", "KV.Put", pb.PutRequest(key=b"foo", ignore_lease=True)),
        Call("al", "KV.Put", pb.PutRequest(key=b"foo", lease=OWN)),
    ),
    14: (
        Call("bo", "KV.DeleteRange", pb.DeleteRangeRequest(key=b"/w/", range_end=b"/w0")),
        Call(
            "bo",
            "KV.DeleteRange",
            pb.DeleteRangeRequest(key=b"/w/", range_end=b"/w0", prev_kv=True),
            DENIED,
        ),
        Call(NOBODY, "KV.DeleteRange", pb.DeleteRangeRequest(key=b"foo"), NOT_LOGGED_IN),
    ),
    15: (Call("al", "KV.Txn", pb.TxnRequest(compare=[pb.Compare(key=b"bar")]), DENIED),),
    16: (
        Call("al", "KV.Txn", pb.TxnRequest(success=[_get(b"foo")])),
        # The failure branch is checked even though the condition is true and the branch never runs.
        Call("al", "KV.Txn", pb.TxnRequest(success=[_get(b"foo")], failure=[_get(b"bar")]), DENIED),
        Call("al", "KV.Txn", pb.TxnRequest(success=[_put(b"foo")], failure=[_put(b"bar")]), DENIED),
    ),
    17: (
        Call(
            "al",
            "KV.Txn",
            _nested(pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"bar")), 3),
            DENIED,
        ),
        # This put succeeds only if the key bar still exists.
        Call(ROOT, "KV.Put", pb.PutRequest(key=b"bar", ignore_value=True)),
    ),
    18: (Call("bo", "KV.Txn", pb.TxnRequest(success=[_put(b"/w/1", prev_kv=True)]), DENIED),),
    19: (
        Call("al", "KV.Txn", pb.TxnRequest(success=[_put(b"foo", lease=FOREIGN)]), DENIED),
        Call("al", "KV.Txn", pb.TxnRequest(success=[_put(b"foo", lease=OWN)])),
    ),
    20: (
        Call(NOBODY, "KV.Txn", pb.TxnRequest(success=[_get(b"foo")]), NOT_LOGGED_IN),
        Call(NOBODY, "KV.Txn", pb.TxnRequest(success=[_put(b"foo")]), NOT_LOGGED_IN),
        Call(NOBODY, "KV.Txn", pb.TxnRequest(), NOT_LOGGED_IN, in_etcd=OK),
    ),
    21: (
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: _FUTURE}, "KV.Compact", pb.CompactionRequest(revision=2**40)
        ),
    ),
    22: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "ev": OK}, "Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=600)
        ),
    ),
    23: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": DENIED},
            "Lease.LeaseRevoke",
            pb.LeaseRevokeRequest(ID=FOREIGN),
        ),
        Call("al", "Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=ABSENT), NO_LEASE),
        Call("al", "Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=EMPTY)),
        Call("al", "Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=OWN)),
    ),
    24: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": OK},
            "Lease.LeaseKeepAlive",
            pb.LeaseKeepAliveRequest(ID=OWN),
        ),
        Call("al", "Lease.LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=FOREIGN), DENIED),
    ),
    25: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": OK},
            "Lease.LeaseTimeToLive",
            pb.LeaseTimeToLiveRequest(ID=FOREIGN),
        ),
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": DENIED, ROOT: OK},
            "Lease.LeaseTimeToLive",
            pb.LeaseTimeToLiveRequest(ID=FOREIGN, keys=True),
        ),
        Call("al", "Lease.LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=OWN, keys=True)),
    ),
    26: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": DENIED, ROOT: OK},
            "Lease.LeaseLeases",
            pb.LeaseLeasesRequest(),
        ),
        Call(ROOT, "Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=FOREIGN)),
        Call("al", "Lease.LeaseLeases", pb.LeaseLeasesRequest()),
    ),
    34: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "ev": OK},
            "Cluster.MemberList",
            pb.MemberListRequest(),
            pb.MemberListRequest(linearizable=True),
        ),
    ),
    35: (
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: _NO_MEMBER},
            "Cluster.MemberRemove",
            pb.MemberRemoveRequest(ID=7),
        ),
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: _NO_MEMBER},
            "Cluster.MemberPromote",
            pb.MemberPromoteRequest(ID=7),
        ),
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: _NO_MEMBER},
            "Cluster.MemberUpdate",
            pb.MemberUpdateRequest(ID=7, peerURLs=["http://127.0.0.1:1"]),
        ),
        *_each(
            _NOBODY_AND_EV_NOT,
            "Cluster.MemberAdd",
            pb.MemberAddRequest(peerURLs=["http://127.0.0.1:1"]),
        ),
    ),
    37: (
        *_each({NOBODY: NOT_LOGGED_IN, "ev": OK}, "Maintenance.Status", pb.StatusRequest()),
        *_each({NOBODY: NOT_LOGGED_IN, "ev": OK}, "Maintenance.Alarm", pb.AlarmRequest()),
    ),
    38: (
        Call(
            ROOT,
            "Maintenance.Alarm",
            pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, alarm=pb.NOSPACE),
        ),
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: OK},
            "Maintenance.Alarm",
            pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, alarm=pb.NOSPACE),
        ),
    ),
    39: (
        *_each(_NOBODY_AND_EV_NOT | {ROOT: OK}, "Maintenance.Defragment", pb.DefragmentRequest()),
        *_each(_NOBODY_AND_EV_NOT | {ROOT: OK}, "Maintenance.Hash", pb.HashRequest()),
        *_each(_NOBODY_AND_EV_NOT | {ROOT: OK}, "Maintenance.HashKV", pb.HashKVRequest()),
        *_each(_NOBODY_AND_EV_NOT | {ROOT: OK}, "Maintenance.Snapshot", pb.SnapshotRequest()),
        *_each(_NOBODY_AND_EV_NOT, "Maintenance.MoveLeader", pb.MoveLeaderRequest(targetID=7)),
        *_each(
            _NOBODY_AND_EV_NOT | {ROOT: OK},
            "Maintenance.Downgrade",
            pb.DowngradeRequest(action=pb.DowngradeRequest.CANCEL),
        ),
    ),
    41: (
        *_each(_FOREIGN_PREFIX | {ROOT: OK}, "Lock.Lock", _LOCK, in_etcd=_LOST_CODES),
        *_each(_FOREIGN_PREFIX | {ROOT: OK}, "Lock.Unlock", _UNLOCK, in_etcd=_LOST_CODES),
    ),
    42: (
        *_each(_FOREIGN_PREFIX, "Election.Campaign", _CAMPAIGN, in_etcd=_LOST_CODES),
        *_each(_FOREIGN_PREFIX, "Election.Leader", _LEADER, in_etcd=_LOST_CODES),
        # etcd closes the stream without an error, as if there were nothing to report.
        *_each(_FOREIGN_PREFIX, "Election.Observe", _LEADER, in_etcd={NOBODY: OK, "al": OK}),
    ),
    44: (
        *_each(
            {NOBODY: NOT_LOGGED_IN, "al": DENIED, ROOT: OK},
            "Auth.AuthEnable",
            pb.AuthEnableRequest(),
        ),
    ),
    45: (
        *_each(
            {NOBODY: OK, "al": OK, ROOT: OK},
            "Auth.AuthStatus",
            pb.AuthStatusRequest(),
        ),
    ),
    46: (
        *_each({NOBODY: NOT_LOGGED_IN, "al": DENIED}, "Auth.AuthDisable", pb.AuthDisableRequest()),
    ),
    48: (
        Call(NOBODY, "Auth.Authenticate", pb.AuthenticateRequest(name="al", password="al")),
        Call(
            NOBODY, "Auth.Authenticate", pb.AuthenticateRequest(name="al", password="x"), BAD_LOGIN
        ),
        Call(NOBODY, "Auth.Authenticate", pb.AuthenticateRequest(name="al"), BAD_LOGIN),
        Call(
            NOBODY,
            "Auth.Authenticate",
            pb.AuthenticateRequest(name="nope", password="x"),
            BAD_LOGIN,
        ),
        Call(
            NOBODY,
            "Auth.Authenticate",
            pb.AuthenticateRequest(name=WITHOUT_PASSWORD, password="x"),
            BAD_LOGIN,
            in_etcd=(
                "UNKNOWN",
                "auth: authentication failed, password was given for no password user",
            ),
        ),
    ),
    49: (
        # A token that is sent with a login request is ignored, because it may be the client's expired token.
        Call(STRANGER, "Auth.Authenticate", pb.AuthenticateRequest(name="al", password="al")),
    ),
    51: (
        Call(ROOT, "Auth.UserAdd", _user("long", password="x" * 73), _TOO_LONG),
        Call(ROOT, "Auth.UserAdd", _user("long", password="x" * 72)),
        Call(ROOT, "Auth.UserDelete", pb.AuthUserDeleteRequest(name="long")),
        Call(ROOT, "Auth.UserDelete", pb.AuthUserDeleteRequest(name="long"), NO_USER),
    ),
    52: (
        *_each({NOBODY: NOT_LOGGED_IN, "al": DENIED}, "Auth.UserAdd", _user("new", password="x")),
        Call(ROOT, "Auth.UserAdd", _user("", password="x"), _NO_NAME),
        Call(ROOT, "Auth.UserAdd", _user("al", password="x"), _USER_EXISTS),
    ),
    53: (Call(ROOT, "Auth.UserDelete", pb.AuthUserDeleteRequest(name="root"), BAD_MANAGEMENT),),
    56: (
        Call(
            "al",
            "Auth.UserChangePassword",
            pb.AuthUserChangePasswordRequest(name="al", password="x"),
            DENIED,
        ),
    ),
    57: (
        Call(
            ROOT,
            "Auth.UserChangePassword",
            pb.AuthUserChangePasswordRequest(name="nope", password="x"),
            NO_USER,
        ),
    ),
    58: (
        Call("al", "Auth.UserGet", pb.AuthUserGetRequest(name="al")),
        Call("al", "Auth.UserGet", pb.AuthUserGetRequest(name="root"), DENIED),
        Call(ROOT, "Auth.UserGet", pb.AuthUserGetRequest(name="nope"), NO_USER),
    ),
    59: (
        Call("al", "Auth.RoleGet", pb.AuthRoleGetRequest(role="ra")),
        Call("al", "Auth.RoleGet", pb.AuthRoleGetRequest(role="root"), DENIED),
        Call(ROOT, "Auth.RoleGet", pb.AuthRoleGetRequest(role="nope"), NO_ROLE),
    ),
    60: (
        *_each({"al": DENIED, ROOT: OK}, "Auth.UserList", pb.AuthUserListRequest()),
        *_each({"al": DENIED, ROOT: OK}, "Auth.RoleList", pb.AuthRoleListRequest()),
    ),
    61: (Call(ROOT, "Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="al", role="ra")),),
    62: (
        Call(
            ROOT, "Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="al", role="nope"), NO_ROLE
        ),
        Call(
            ROOT, "Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="nope", role="ra"), NO_USER
        ),
    ),
    64: (
        Call(
            ROOT,
            "Auth.UserRevokeRole",
            pb.AuthUserRevokeRoleRequest(name="root", role="root"),
            BAD_MANAGEMENT,
        ),
        Call(
            ROOT,
            "Auth.UserRevokeRole",
            pb.AuthUserRevokeRoleRequest(name="al", role="rr"),
            _NOT_GRANTED,
        ),
    ),
    65: (
        Call(ROOT, "Auth.RoleDelete", pb.AuthRoleDeleteRequest(role="root"), BAD_MANAGEMENT),
        Call(ROOT, "Auth.RoleDelete", pb.AuthRoleDeleteRequest(role="nope"), NO_ROLE),
    ),
    66: (
        Call(ROOT, "Auth.RoleAdd", pb.AuthRoleAddRequest(name=""), _NO_ROLE_NAME),
        Call(ROOT, "Auth.RoleAdd", pb.AuthRoleAddRequest(name="ra"), _ROLE_EXISTS),
    ),
    67: (
        Call(
            ROOT,
            "Auth.RoleGrantPermission",
            pb.AuthRoleGrantPermissionRequest(name="ra"),
            _NO_PERMISSION,
        ),
        Call(ROOT, "Auth.RoleGrantPermission", grant("ra", READ, b""), BAD_MANAGEMENT),
        Call(ROOT, "Auth.RoleGrantPermission", grant("ra", READ, b"b", b"a"), BAD_MANAGEMENT),
        Call(ROOT, "Auth.RoleGrantPermission", grant("ra", READ, b"a", b"a"), BAD_MANAGEMENT),
        Call(ROOT, "Auth.RoleGrantPermission", grant("nope", READ, b"a"), NO_ROLE),
        Call(ROOT, "Auth.RoleGrantPermission", grant("root", READ, b"\0", b"\0")),
    ),
    69: (
        Call(
            ROOT,
            "Auth.RoleRevokePermission",
            pb.AuthRoleRevokePermissionRequest(role="rj", key=b"a", range_end=b"b"),
            _NO_SUCH_PERMISSION,
        ),
    ),
    70: (Call(ROOT, "Auth.RoleGrantPermission", grant("root", READ, b"a")),),
}
