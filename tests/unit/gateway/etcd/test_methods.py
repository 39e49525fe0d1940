"""Tests that every method with an HTTP path in etcd has the same path in zetcd."""

from __future__ import annotations

from zetcd.api.calls import JSON_PATHS
from zetcd.gateway.etcd.methods import bindings, etcd_methods
from zetcd.gateway.etcd.proto import rpc_pb2 as pb


def test_every_method_but_those_of_grpc_alone_has_a_path() -> None:
    bound = {binding.method.path for binding in bindings(etcd_methods()).values()}
    missing = {path for path in etcd_methods() if path not in bound}
    assert missing == {
        "/etcdserverpb.KV/RangeStream",
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/List",
        "/grpc.health.v1.Health/Watch",
        # Over HTTP, the verdict is served at /health/cluster.
        "/zetcdpb.Health/Verdict",
        "/zetcdpb.Standby/ClusterRole",
        "/zetcdpb.Standby/Users",
        "/zetcdpb.Standby/GrantedTTLs",
    }


def test_some_have_two() -> None:
    found = bindings(etcd_methods())
    for name in ("revoke", "timetolive", "leases"):
        assert found[f"/v3/lease/{name}"] is found[f"/v3/kv/lease/{name}"]
    own = [path for path in found if path.startswith("/v3/zetcd/")]
    assert len(found) == sum(map(len, JSON_PATHS.values()))
    assert len(found) - len(own) == 51


def test_the_messages_are_those_of_the_call() -> None:
    binding = bindings(etcd_methods())["/v3/kv/compaction"]
    assert (binding.request, binding.response) == (pb.CompactionRequest, pb.CompactionResponse)
