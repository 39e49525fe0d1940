"""Tests for how a standby responds to clients that should be using the primary."""

from __future__ import annotations

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import Stage
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2.frames import GOAWAY, HEADERS
from zetcd.errors import Code, IsStandby
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.client import GoAway
from zetcd.messages.kv import PutRequest
from zetcd.messages.standby import RoleChanged, StandbyRecord

PUT = pb.PutRequest(key=b"k")


def standby(stage):
    stage.gateway.step_node(RoleChanged(StandbyRecord(is_standby=True), 1000), stage.now)
    return stage


def kinds_of(peer):
    return [frame.kind for frame in peer.frames if frame.kind in (HEADERS, GOAWAY)]


@pytest.mark.parametrize(
    ("method", "sent"),
    [
        ("KV/Put", PUT),
        ("KV/Range", pb.RangeRequest(key=b"k")),
        ("Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=1)),
    ],
)
def test_every_connection_gets_the_refusal_and_then_goaway(method, sent):
    stage = standby(EtcdStage())
    for _ in range(2):
        peer = stage.peer()
        call = stage.begin(peer, method, sent)
        stage.finish()
        assert peer.status(call) == (IsStandby.code, IsStandby.text)
        assert kinds_of(peer) == [HEADERS, GOAWAY]


def test_a_serializable_reader_stays():
    stage = standby(EtcdStage())
    peer = stage.peer()
    call = stage.begin(peer, "KV/Range", pb.RangeRequest(key=b"k", serializable=True))
    stage.finish()
    assert peer.status(call)[0] == Code.OK
    assert GOAWAY not in kinds_of(peer)


@pytest.mark.parametrize(("age", "code"), [(1, Code.UNAVAILABLE), (60, IsStandby.code)])
def test_clientv3_repeats_a_write_only_just_after_an_exchange(age, code):
    stage = standby(EtcdStage())
    stage.gateway.record_demotion(stage.now - age)
    peer = stage.peer()
    peer.send(headers(1, header_block("/etcdserverpb.KV/Put", (b"client-api-version", b"3.7"))))
    peer.send(data(1, message(PUT.SerializeToString()), is_last=True))
    stage.finish()
    assert peer.status(1)[0] == code
    assert GOAWAY in kinds_of(peer)


def test_a_writer_over_http_loses_its_connection():
    stage = standby(EtcdStage())
    number = stage.post("/v3/kv/put", '{"key": "aw=="}')
    stage.finish()
    assert IsStandby.text.encode() in stage.heard[number]
    assert number in stage.closed


def test_a_native_writer_is_sent_to_its_next_endpoint():
    stage = standby(Stage())
    stage.hello()
    stage.request(PutRequest(b"k"))
    stage.confirm()
    (_, error), (_, last) = stage.received()
    assert (error.number, type(last)) == (IsStandby.number, GoAway)
