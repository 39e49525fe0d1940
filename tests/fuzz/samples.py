"""Valid etcd API requests that several fuzz targets use as initial inputs."""

from __future__ import annotations

from tests.unit.gateway.etcd.stage import EtcdStage
from zetcd.gateway.etcd.methods import bindings, etcd_methods
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3election_pb2, v3lock_pb2
from zetcd.messages.lease import LeaseGrantRequest

_RANGE = pb.RangeRequest(key=b"k", range_end=b"l", limit=2, revision=3, sort_order=2, sort_target=4)
_PUT = pb.PutRequest(key=b"k000001", value=b"v", lease=7, prev_kv=True)
_DELETE = pb.DeleteRangeRequest(key=b"k", range_end=b"\0", prev_kv=True)
_COMPARE = pb.Compare(key=b"k", range_end=b"l", target=2, result=1, mod_revision=1)
_READ = pb.TxnRequest(compare=[_COMPARE], success=[pb.RequestOp(request_range=_RANGE)])
_WRITE = pb.TxnRequest(
    compare=[_COMPARE],
    success=[pb.RequestOp(request_txn=_READ), pb.RequestOp(request_put=_PUT)],
    failure=[pb.RequestOp(request_delete_range=_DELETE)],
)
_CREATE = pb.WatchCreateRequest(key=b"k", range_end=b"l", start_revision=2, filters=[1], watch_id=3)
_LEADER = v3election_pb2.LeaderKey(name=b"e", key=b"e/7", rev=2, lease=7)
_PERMISSION = {"permType": 2, "key": b"a", "range_end": b"b"}
_OWN = {
    "/v3/zetcd/overview": {"since": 9},
    "/v3/zetcd/children": {"prefix": b"k", "separator": b"0", "beginning": b"0", "start": b"k0", "revision": 3},
    "/v3/zetcd/history": {"key": b"k000001", "before": 9, "limit": 2},
    "/v3/zetcd/leasepage": {"start": 7, "limit": 2, "keys": 2},
    "/v3/zetcd/sizes": {"prefix": b"k", "separator": b"0", "start": b"k0" + bytes(29), "larger_than": 3},
    "/v3/zetcd/search": {"prefix": b"k", "contains": b"1", "deleted": True, "limit": 2, "revision": 3},
    "/v3/zetcd/limitset": {"limit": {"prefix": b"limited", "keys": 2, "write_rate": 1000}},
    "/v3/zetcd/limitlist": {},
    "/v3/zetcd/top": {},
    "/v3/zetcd/switch": {"attempt": 1, "peer": 7},
}  # fmt: skip
_BOUND = bindings(etcd_methods())

#: Each entry contains a gRPC method, its JSON gateway path and a request.
CALLS = (
    ("KV/Range", "/v3/kv/range", _RANGE),
    ("KV/RangeStream", "/v3/kv/range", pb.RangeRequest(key=b"k", range_end=b"l", keys_only=True)),
    ("KV/Put", "/v3/kv/put", _PUT),
    ("KV/DeleteRange", "/v3/kv/deleterange", _DELETE),
    ("KV/Txn", "/v3/kv/txn", _READ),
    ("KV/Txn", "/v3/kv/txn", _WRITE),
    ("KV/Compact", "/v3/kv/compaction", pb.CompactionRequest(revision=2, physical=True)),
    ("Watch/Watch", "/v3/watch", pb.WatchRequest(create_request=_CREATE)),
    ("Lease/LeaseGrant", "/v3/lease/grant", pb.LeaseGrantRequest(TTL=10, ID=8)),
    ("Lease/LeaseRevoke", "/v3/lease/revoke", pb.LeaseRevokeRequest(ID=7)),
    ("Lease/LeaseKeepAlive", "/v3/lease/keepalive", pb.LeaseKeepAliveRequest(ID=7)),
    ("Lease/LeaseTimeToLive", "/v3/lease/timetolive", pb.LeaseTimeToLiveRequest(ID=7, keys=True)),
    ("Lease/LeaseLeases", "/v3/lease/leases", pb.LeaseLeasesRequest()),
    ("Cluster/MemberAdd", "/v3/cluster/member/add", pb.MemberAddRequest(peerURLs=["http://[::1]:2380"])),
    ("Cluster/MemberUpdate", "/v3/cluster/member/update", pb.MemberUpdateRequest(ID=1, peerURLs=["https://a:1"])),
    ("Maintenance/Alarm", "/v3/maintenance/alarm", pb.AlarmRequest(action=1, memberID=5, alarm=1)),
    ("Maintenance/HashKV", "/v3/maintenance/hashkv", pb.HashKVRequest(revision=2)),
    ("Maintenance/Downgrade", "/v3/maintenance/downgrade", pb.DowngradeRequest(version="3.5.0")),
    ("Auth/Authenticate", "/v3/auth/authenticate", pb.AuthenticateRequest(name="al", password="pw")),
    ("Auth/UserAdd", "/v3/auth/user/add", pb.AuthUserAddRequest(name="al", hashedPassword="aGFzaA==")),
    ("Auth/UserGet", "/v3/auth/user/get", pb.AuthUserGetRequest(name="al")),
    ("Auth/RoleAdd", "/v3/auth/role/add", pb.AuthRoleAddRequest(name="r")),
    ("Auth/RoleGrantPermission", "/v3/auth/role/grant", pb.AuthRoleGrantPermissionRequest(name="r", perm=_PERMISSION)),
    ("/v3lockpb.Lock/Lock", "/v3/lock/lock", v3lock_pb2.LockRequest(name=b"l", lease=7)),
    ("/v3electionpb.Election/Campaign", "/v3/election/campaign", v3election_pb2.CampaignRequest(name=b"e", value=b"v")),
    ("/v3electionpb.Election/Proclaim", "/v3/election/proclaim", v3election_pb2.ProclaimRequest(leader=_LEADER)),
    ("/v3electionpb.Election/Observe", "/v3/election/observe", v3election_pb2.LeaderRequest(name=b"e")),
    *((each.method.path, path, each.request(**_OWN[path])) for path, each in _BOUND.items() if "/zetcd/" in path),
)  # fmt: skip


def small_cluster() -> EtcdStage:
    """Return a gateway whose store has a lease and some keys."""
    stage = EtcdStage()
    stage.store([LeaseGrantRequest(60, 7)])
    stage.fill(4, lease=7)
    return stage
