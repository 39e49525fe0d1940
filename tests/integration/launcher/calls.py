"""Calls etcd's gRPC API at a member's client URL."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from tests.integration.etcd_api.stubs import EtcdClient
from zetcd.gateway.etcd.proto import kv_pb2 as kv
from zetcd.gateway.etcd.proto import rpc_pb2 as pb


@contextlib.contextmanager
def client_of(url: str) -> Iterator[EtcdClient]:
    client = EtcdClient(url.partition("://")[2])
    yield client
    client.close()


def put(url: str, key: bytes, lease: int = 0) -> int:
    with client_of(url) as client:
        answer = client.call("KV.Put", pb.PutRequest(key=key, lease=lease), pb.PutResponse)
        return int(answer.header.revision)


def everything(url: str) -> list[kv.KeyValue]:
    with client_of(url) as client:
        request = pb.RangeRequest(key=b"a", range_end=b"z")
        return list(client.call("KV.Range", request, pb.RangeResponse).kvs)


def names(url: str) -> list[str]:
    with client_of(url) as client:
        found = client.call("Cluster.MemberList", pb.MemberListRequest(), pb.MemberListResponse)
        return sorted(each.name for each in found.members)
