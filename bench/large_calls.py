"""The gRPC requests measured by `python -m bench large_requests`.

Responses are only decoded when their contents are needed.
"""

from __future__ import annotations

import queue
import time
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple, Self

import grpc
from google.protobuf.message import Message

from bench import tls
from bench.systems.lone_member import TXN_OPS_MAX
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

_PREFIX: Final = b"/events/"
_END: Final = b"/events0"
_VALUE: Final = b"v" * 50
#: The lease that all keys are attached to when the store is built with `is_leased`.
LEASE: Final = 7
_LEASE_SECONDS: Final = 30
_PATIENCE_SECONDS: Final = 1_800


class Api:
    """A minimal etcd API client that uses a single gRPC connection."""

    def __init__(self, address: str) -> None:
        options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
        options.append(("grpc.enable_http_proxy", 0))
        files = tls.client_files(address, "root_certificates", "certificate_chain", "private_key")
        if files:
            contents = {name: Path(file).read_bytes() for name, file in files.items()}
            credentials = grpc.ssl_channel_credentials(**contents)
            self.channel = grpc.secure_channel(tls.address_of(address), credentials, options)
        else:
            self.channel = grpc.insecure_channel(address, options)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.channel.close()

    def call(self, method: str, request: Message) -> bytes:
        """Make a unary call."""
        stub = self.channel.unary_unary(f"/etcdserverpb.{method}")
        return bytes(stub(request.SerializeToString(), timeout=_PATIENCE_SECONDS))

    def stream(self, method: str, requests: Iterator[bytes]) -> Iterator[bytes]:
        """Make a bidirectional streaming call."""
        stub = self.channel.stream_stream(f"/etcdserverpb.{method}")
        return iter(stub(requests, timeout=_PATIENCE_SECONDS))

    def put_one(self) -> None:
        """Write a single small key."""
        self.call("KV/Put", pb.PutRequest(key=b"/other", value=b"v"))

    def read_one(self) -> int:
        """Perform a serializable read of a small key and return the store's revision."""
        body = self.call("KV/Range", pb.RangeRequest(key=b"/other", serializable=True))
        return pb.RangeResponse.FromString(body).header.revision

    def grant(self, lease: int, seconds: int = 1_000_000) -> None:
        """Grant a lease. The default TTL is long enough to outlast the benchmark."""
        self.call("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=seconds))

    def keep_alive(self, lease: int) -> None:
        """Renew a lease."""
        request = pb.LeaseKeepAliveRequest(ID=lease).SerializeToString()
        deque(self.stream("Lease/LeaseKeepAlive", iter([request])), maxlen=0)


def fill(api: Api, keys: int, *, is_leased: bool) -> None:
    """Populate the store with the given number of keys."""
    lease = LEASE if is_leased else 0
    if lease:
        api.grant(lease, _LEASE_SECONDS)
    for first in range(0, keys, TXN_OPS_MAX):
        request = pb.TxnRequest()
        for number in range(first, min(keys, first + TXN_OPS_MAX)):
            put = request.success.add().request_put
            put.key, put.value, put.lease = b"%s%09d" % (_PREFIX, number), _VALUE, lease
        api.call("KV/Txn", request)
        if lease:
            api.keep_alive(lease)


class Call(NamedTuple):
    """A request to benchmark, reported as one row of the results."""

    name: str
    #: The function that sends the request. Its second argument is the number of keys in the store.
    make: Callable[[Api, int], object]
    changes_store: bool = False
    needs_lease: bool = False
    #: If true, the lease is not renewed, and timing starts when it expires.
    is_expiry: bool = False


def _unary(method: str, request: Message) -> Callable[[Api, int], object]:
    return lambda api, _: api.call(method, request)


def _watched(change: Callable[[Api, int], object], api: Api, keys: int, *, prev_kv: bool) -> None:
    """Make a change, and wait until a watcher has received an event for every key."""
    create = pb.WatchCreateRequest(key=_PREFIX, range_end=_END, prev_kv=prev_kv)
    requests: queue.Queue[bytes] = queue.Queue()
    requests.put(pb.WatchRequest(create_request=create).SerializeToString())
    responses = api.stream("Watch/Watch", iter(requests.get, b""))
    try:
        next(responses)
        try:
            change(api, keys)
        except grpc.RpcError as error:
            # UNAVAILABLE means that the request timed out on the server, but the change will still be applied.
            if error.code() is not grpc.StatusCode.UNAVAILABLE:
                raise
        while keys > 0:
            keys -= len(pb.WatchResponse.FromString(next(responses)).events)
    finally:
        requests.put(b"")


def _until_empty(change: Callable[[Api, int], object], api: Api, keys: int) -> None:
    """Make a change that deletes all keys, and wait for it to finish even if the request times out."""
    try:
        change(api, keys)
    except grpc.RpcError as error:
        if error.code() is not grpc.StatusCode.UNAVAILABLE:
            raise
        _wait_until_empty(api, keys)


def _wait_until_empty(api: Api, _: int) -> None:
    """Wait until a linearizable read no longer finds the first key. All keys are deleted atomically."""
    request = pb.RangeRequest(key=b"%s%09d" % (_PREFIX, 0))
    deadline = time.monotonic() + _PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            if not pb.RangeResponse.FromString(api.call("KV/Range", request)).count:
                return
        except grpc.RpcError as error:
            if "timed out" not in (error.details() or ""):
                raise
        time.sleep(0.05)
    raise TimeoutError(f"the keys are still there after {_PATIENCE_SECONDS} s")


def wait_for_end_of_lease(api: Api) -> None:
    """Renew the keys' lease one last time, and wait for its TTL to elapse."""
    api.keep_alive(LEASE)
    time.sleep(_LEASE_SECONDS)


def _delete_and_compact(api: Api, keys: int) -> None:
    _until_empty(_DELETE, api, keys)
    api.call("KV/Compact", pb.CompactionRequest(revision=api.read_one(), physical=True))


def _snapshot(api: Api, _: int) -> None:
    deque(api.stream("Maintenance/Snapshot", iter([b""])), maxlen=0)


def _range(**fields: object) -> pb.RangeRequest:
    return pb.RangeRequest(key=_PREFIX, range_end=_END, **fields)  # type: ignore[arg-type]


def _txn(*, writes: bool) -> pb.TxnRequest:
    """Return a transaction that compares every value and reads the most recently modified key."""
    compare = pb.Compare(key=_PREFIX, range_end=_END, target="VALUE", value=_VALUE)
    newest = pb.RequestOp(request_range=_range(sort_target="MOD", sort_order="DESCEND", limit=1))
    put = pb.RequestOp(request_put=pb.PutRequest(key=b"/txn"))
    return pb.TxnRequest(compare=[compare], success=[put, newest] if writes else [newest])


_DELETE: Final = _unary("KV/DeleteRange", pb.DeleteRangeRequest(key=_PREFIX, range_end=_END))
_DELETE_PREV: Final = _unary(
    "KV/DeleteRange", pb.DeleteRangeRequest(key=_PREFIX, range_end=_END, prev_kv=True)
)
_REVOKE: Final = _unary("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=LEASE))

CALLS: Final = (
    Call("count", _unary("KV/Range", _range(count_only=True))),
    Call("first", _unary("KV/Range", _range(limit=1))),
    Call("last", _unary("KV/Range", _range(sort_order="DESCEND", limit=1))),
    Call("filtered", _unary("KV/Range", _range(min_mod_revision=1 << 40))),
    Call("sorted", _unary("KV/Range", _range(sort_target="VALUE", sort_order="ASCEND", limit=9))),
    Call("keys", _unary("KV/Range", _range(keys_only=True))),
    Call("all", _unary("KV/Range", _range())),
    Call("read-txn", _unary("KV/Txn", _txn(writes=False))),
    Call("write-txn", _unary("KV/Txn", _txn(writes=True))),
    Call("hash", _unary("Maintenance/HashKV", pb.HashKVRequest())),
    Call("snapshot", _snapshot),
    Call("defragment", _unary("Maintenance/Defragment", pb.DefragmentRequest())),
    Call("delete", partial(_until_empty, _DELETE), changes_store=True),
    Call("delete-prev-kv", partial(_until_empty, _DELETE_PREV), changes_store=True),
    Call("delete-watched", partial(_watched, _DELETE, prev_kv=False), changes_store=True),
    Call("delete-compact", _delete_and_compact, changes_store=True),
    *(
        Call(name, make, changes_store=True, needs_lease=True)
        for name, make in (
            (
                "lease-keys",
                _unary("Lease/LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE, keys=True)),
            ),
            ("revoke", partial(_until_empty, _REVOKE)),
            ("revoke-watched-prev-kv", partial(_watched, _REVOKE, prev_kv=True)),
        )
    ),
    Call("expire", _wait_until_empty, changes_store=True, needs_lease=True, is_expiry=True),
)
