"""Tests that large responses are encoded just like small ones, but with only a little work per turn."""

from __future__ import annotations

import base64
import json

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.requests import txn_request
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.transport.http import writing
from zetcd.gateway.transport.http.json_messages import to_json
from zetcd.messages.auth import RoleAddRequest, UserAddRequest
from zetcd.messages.client import UnaryResponse
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, ResponseHeader
from zetcd.messages.lease import LeaseGrantRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

KEYS = 6_000
ALL = {"key": b"k", "range_end": b"l"}
ONE = {"request_range": {"key": b"k000001"}}
READ = pb.TxnRequest(
    compare=[{**ALL, "target": pb.Compare.VALUE, "value": b"v"}],
    success=[ONE, {"request_range": ALL}, {"request_range": {**ALL, "limit": 2, "sort_order": 2}}],
)
WRITE = pb.TxnRequest(
    success=[
        {
            "request_txn": {
                "compare": [{"key": b"x", "version": 1}],
                "failure": [ONE, {"request_range": ALL}],
            }
        },
        {"request_put": {"key": b"m", "prev_kv": True}},
        {"request_put": {"key": b"n"}},
        {"request_delete_range": {**ALL, "prev_kv": True}},
        {"request_txn": {}},
    ]
)


def filled(lease=0, **limits):
    stage = EtcdStage(options_of(**limits))
    stage.store([LeaseGrantRequest(60, 7), PutRequest(b"m", bytes(50_000))])
    stage.fill(KEYS, lease=lease)
    return stage


def at_once(request):
    """Return the apply actor's response, translated in a single step as a small response would be."""
    stage = filled()
    origin = Origin(stage.options.node_id, ActorRole.GATEWAY, 0, 1)
    data = encode(ProposalBatch(origin, 1, (txn_request(request),)))
    output = stage.applier.apply_entries(
        [LogEntry(EntryType.NORMAL, 5, stage.index + 1, data)], 0.0
    )
    response = UnionDecoder(UnaryResponse).decode(output.results[0].results.bodies[0])
    return pb.TxnResponse.FromString(ResponseEncoder(77, stage.options.node_id).encode(response))


@pytest.mark.slow
@pytest.mark.parametrize("request_", [READ, WRITE], ids=["read", "write"])
def test_a_transaction_has_the_same_response_over_grpc_and_json(request_, monkeypatch):
    expected = at_once(request_)
    stage = filled()
    peer = stage.peer()
    stream = stage.begin(peer, "KV/Txn", request_)
    assert stage.finish() > 10
    assert stage.messages(peer, stream, pb.TxnResponse) == [expected]
    assert stage.gateway.facts()["stalled"] == 0
    monkeypatch.setattr(writing, "_UNSPLIT_BYTES_MAX", 0)
    assert filled().ask("/v3/kv/txn", to_json(request_)) == to_json(expected)


def test_a_deletion_returns_all_its_previous_values():
    response = filled().call(
        "KV/DeleteRange", pb.DeleteRangeRequest(**ALL, prev_kv=True), pb.DeleteRangeResponse
    )
    assert response.deleted == KEYS
    assert [kv.key for kv in response.prev_kvs] == [b"k%06d" % number for number in range(KEYS)]


@pytest.mark.slow
def test_a_read_only_transaction_sees_one_revision_while_others_write():
    stage = filled()
    peer = stage.peer()
    stream = stage.begin(peer, "KV/Txn", READ)
    while not stage.gateway.facts()["reads"]:
        stage.turn(0.01)
        stage.confirm_reads()
    assert not stage.has_ended(peer, stream)
    stage.store([DeleteRangeRequest(b"k000001"), PutRequest(b"k005999", b"other")])
    stage.finish()
    assert stage.messages(peer, stream, pb.TxnResponse) == [at_once(READ)]


def test_a_transaction_beyond_the_size_of_a_whole_response_is_refused_and_a_range_is_not():
    stage = filled(read_memory_bytes_max=65_536, write_response_bytes_max=65_536)
    code, text = stage.call("KV/Txn", READ, pb.TxnResponse)
    assert code == Code.RESOURCE_EXHAUSTED
    assert "built in memory is 65536" in text
    assert "write-response-bytes-max" in text
    by_age = pb.RangeRequest(**ALL, sort_order=2, sort_target=pb.RangeRequest.CREATE)
    response = stage.call("KV/Range", by_age, pb.RangeResponse)
    assert [kv.key for kv in response.kvs] == [
        b"k%06d" % number for number in reversed(range(KEYS))
    ]


def test_many_leases_are_listed_in_steps_by_their_ttl():
    stage = EtcdStage()
    stage.store(LeaseGrantRequest(10 + number % 7, 2**40 + number) for number in range(KEYS))
    peer = stage.peer()
    stream = stage.begin(peer, "Lease/LeaseLeases", pb.LeaseLeasesRequest())
    assert stage.finish() > 8
    (response,) = stage.messages(peer, stream, pb.LeaseLeasesResponse)
    expected = sorted(range(KEYS), key=lambda number: number % 7)
    assert [each.ID - 2**40 for each in response.leases] == expected


@pytest.mark.slow
def test_many_users_and_roles_are_listed_in_steps():
    names = [f"n{number:05}" for number in range(5_000)]
    stage = EtcdStage()
    stage.store(UserAddRequest(name, password_hash=b"h") for name in names)
    stage.store(RoleAddRequest(name) for name in names)
    peer = stage.peer()
    stream = stage.begin(peer, "Auth/UserList", pb.AuthUserListRequest())
    assert stage.finish() > 1
    assert stage.messages(peer, stream, pb.AuthUserListResponse)[0].users == names
    stream = stage.begin(peer, "Auth/RoleList", pb.AuthRoleListRequest())
    assert stage.finish() > 1
    assert stage.messages(peer, stream, pb.AuthRoleListResponse)[0].roles == names


@pytest.mark.slow
def test_the_keys_of_a_lease_are_read_here_and_not_by_the_leader():
    stage = filled(lease=7)
    number = stage.post("/v3/lease/timetolive", '{"ID": 7, "keys": true}')
    stage.finish()
    (question,) = stage.questions()
    assert question.body == encode((LeaseTimeToLiveRequest(7),))
    stage.answer_questions(question, LeaseTimeToLiveResponse(ResponseHeader(9, 5), 7, 50, 60))
    assert stage.finish() > 5
    response = json.loads(stage.body_of(number))
    assert (response["TTL"], response["grantedTTL"]) == ("50", "60")
    assert [base64.b64decode(key) for key in response["keys"]] == [
        b"k%06d" % n for n in range(KEYS)
    ]


def test_a_range_stream_with_a_sort_target_and_no_order_is_served_as_a_range_is():
    stage = EtcdStage()
    stage.store([PutRequest(b"k2"), PutRequest(b"k1")])
    request = pb.RangeRequest(**ALL, sort_target=pb.RangeRequest.CREATE)
    streamed = stage.call("KV/RangeStream", request, pb.RangeStreamResponse)
    assert streamed.range_response == stage.call("KV/Range", request, pb.RangeResponse)
    assert streamed.range_response.count == 2
