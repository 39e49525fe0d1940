"""Puts and gets keys through etcd's gRPC API."""

from __future__ import annotations

from tests.integration.etcd_api.stubs import EtcdClient
from zetcd.gateway.etcd.proto import rpc_pb2 as pb


def put(client: EtcdClient, key: bytes, value: bytes = b"", **more: int) -> pb.PutResponse:
    request = pb.PutRequest(key=key, value=value, **more)  # type: ignore[arg-type]
    return client.call("KV.Put", request, pb.PutResponse)


def get(client: EtcdClient, key: bytes, range_end: bytes = b"", **more: int) -> pb.RangeResponse:
    request = pb.RangeRequest(key=key, range_end=range_end, **more)  # type: ignore[arg-type]
    return client.call("KV.Range", request, pb.RangeResponse)
