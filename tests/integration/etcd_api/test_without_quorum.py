"""Checks that a member that has lost quorum returns the same codes and messages as etcd 3.6.14."""

from __future__ import annotations

import re
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final, cast

import grpc
import pytest
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from tests.integration.cluster import Cluster, wait_until
from tests.integration.etcd_api.stubs import METHODS, EtcdClient
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

ADDED: Final = ["http://127.0.0.1:9"]
PUT: Final = pb.RequestOp(request_put=pb.PutRequest(key=b"a"))
GET: Final = pb.RequestOp(request_range=pb.RangeRequest(key=b"a"))

#: The calls to make, and the status that etcd returns for each if the client sets no deadline.
WAITED: Final = (grpc.StatusCode.DEADLINE_EXCEEDED, "context deadline exceeded")
TIMED_OUT: Final = (grpc.StatusCode.UNAVAILABLE, "etcdserver: request timed out")
NO_LEADER: Final = (grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader")
UNHEALTHY: Final = (grpc.StatusCode.UNAVAILABLE, "etcdserver: unhealthy cluster")
CALLS: Final[tuple[tuple[str, Message, tuple[grpc.StatusCode, str] | None], ...]] = (
    ("KV.Put", pb.PutRequest(key=b"a"), WAITED),
    ("KV.DeleteRange", pb.DeleteRangeRequest(key=b"a"), WAITED),
    ("KV.Txn", pb.TxnRequest(success=[PUT]), WAITED),
    ("KV.Txn", pb.TxnRequest(success=[GET]), TIMED_OUT),
    ("KV.Compact", pb.CompactionRequest(revision=1), WAITED),
    ("KV.Range", pb.RangeRequest(key=b"a"), TIMED_OUT),
    ("KV.Range", pb.RangeRequest(key=b"a", serializable=True), None),
    ("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=60), WAITED),
    ("Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=7), WAITED),
    ("Lease.LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=7), NO_LEADER),
    ("Lease.LeaseLeases", pb.LeaseLeasesRequest(), None),
    ("Maintenance.Alarm", pb.AlarmRequest(), WAITED),
    ("Maintenance.Status", pb.StatusRequest(), None),
    ("Maintenance.HashKV", pb.HashKVRequest(), None),
    ("Cluster.MemberList", pb.MemberListRequest(), None),
    ("Cluster.MemberList", pb.MemberListRequest(linearizable=True), TIMED_OUT),
    ("Cluster.MemberAdd", pb.MemberAddRequest(peerURLs=ADDED), UNHEALTHY),
)
#: The expected status and body of each HTTP endpoint. None of these endpoints blocks.
ENDPOINTS: Final = {
    "/version": (200, b'{"etcdserver":"3.6.14","etcdcluster":"3.6.0","storage":"3.6.0"}'),
    "/health": (503, b'{"health":"false","reason":"RAFT NO LEADER"}\n'),
    "/health?serializable=true": (200, b'{"health":"true","reason":""}'),
    "/livez": (200, b"ok\n"),
    "/readyz": (
        503,
        (
            b"[+]data_corruption ok\n[+]serializable_read ok\n"
            b"[-]linearizable_read failed: etcdserver: no leader (waiting for two others)\n"
            b"[+]non_learner ok\n\n"
        ),
    ),
}


@pytest.fixture(scope="module")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Yield the address of the only surviving member of a three-member cluster."""
    extra = '[gateway]\nrequest-timeout = "3s"\n'
    with Cluster(tmp_path_factory.mktemp("alone"), extra=extra) as cluster:
        survivor = cluster.followers()[0]
        for node in cluster.nodes:
            if node is not survivor:
                node.kill()
        address = f"127.0.0.1:{survivor.client_port}"
        wait_until(lambda: fetch(f"http://{address}/health")[0] == 503, "the leader is missed")
        yield address


def fetch(url: str) -> tuple[int, bytes]:
    """Fetch a URL and return the response status and body."""
    try:
        with urllib.request.urlopen(url, timeout=30) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read()


def ending(client: EtcdClient, name: str, request: Message) -> tuple[grpc.StatusCode, str] | None:
    """Make a call and return its error code and message, or None if it succeeds."""
    kind = GetMessageClass(METHODS[name].output_type)
    try:
        client.call(name, request, kind)
    except grpc.RpcError as error:
        status = cast(grpc.Call, error)
        return status.code(), status.details() or ""
    return None


def test_calls_end_as_in_etcd(target: str) -> None:
    client = EtcdClient(target)
    with ThreadPoolExecutor(len(CALLS)) as pool:
        asked = [pool.submit(ending, client, name, request) for name, request, _ in CALLS]
        found = [(name, each.result()) for (name, _, _), each in zip(CALLS, asked, strict=True)]
    client.close()
    assert found == [(name, expected) for name, _, expected in CALLS]


def test_endpoints_say_so_at_once(target: str) -> None:
    found = {path: fetch(f"http://{target}{path}") for path in ENDPOINTS}
    status, body = found["/readyz"]
    found["/readyz"] = (status, re.sub(rb"node\d, node\d", b"two others", body))
    assert found == ENDPOINTS
