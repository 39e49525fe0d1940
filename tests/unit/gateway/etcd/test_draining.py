"""Tests that calls from etcd clients do not fail when a member or its leader shuts down."""

from __future__ import annotations

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import NODE, TERM
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2.frames import LOW_31_BITS, PING, pack_ping
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.node import LeaderInfo, Role

PUT = message(pb.PutRequest(key=b"k").SerializeToString())


def begin_put(peer, stream, *metadata):
    peer.send(headers(stream, header_block("/etcdserverpb.KV/Put", *metadata)))


def test_calls_that_cross_the_goaway_are_served_before_the_gateway_ends():
    stage = EtcdStage()
    peer = stage.peer()
    stage.gateway.drain(stage.now, 2.0)
    stage.turn()
    assert peer.goaway()[0] == LOW_31_BITS
    assert not stage.gateway.is_idle
    begin_put(peer, 1)
    (ping,) = [frame for frame in peer.frames if frame.kind == PING]
    peer.send(pack_ping(ping.payload, is_ack=True))
    stage.turn()
    assert peer.goaway()[0] == 1
    assert not stage.gateway.is_idle, "the request is half received"
    peer.send(data(1, PUT, is_last=True))
    assert not stage.gateway.is_idle, "the call is received, and has not begun"
    stage.finish()
    assert peer.status(1)[0] == Code.OK
    assert stage.gateway.is_idle
    assert stage.gateway.transport.connect(stage.now) is None


def test_a_plain_request_that_has_begun_is_served_before_the_gateway_ends():
    stage = EtcdStage()
    http = stage.gateway.http
    number = http.connect(stage.now)
    request = (
        b'POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 14\r\n\r\n{"key":"aw=="}'
    )
    http.receive(number, request[:-1], stage.now)
    stage.gateway.drain(stage.now, 2.0)
    stage.turn()
    assert not stage.gateway.is_idle, "the request is half received"
    http.receive(number, request[-1:], stage.now)
    assert not stage.gateway.is_idle, "the call is received, and has not begun"
    stage.finish()
    assert stage.heard[number].startswith(b"HTTP/1.1 200")
    assert stage.gateway.is_idle


def test_a_call_that_requires_a_leader_waits_for_the_end_of_a_handover():
    stage = EtcdStage()
    peer = stage.peer()
    stage.step_node(LeaderInfo(TERM + 1, 0, Role.FOLLOWER))
    for stream, timeouts in ((1, 2), (3, 1)):
        begin_put(peer, stream, (b"hasleader", b"true"))
        peer.send(data(stream, PUT, is_last=True))
        stage.turn(timeouts * stage.options.election_timeout_seconds)
    stage.step_node(LeaderInfo(TERM + 1, NODE + 1, Role.FOLLOWER))
    stage.finish()
    assert peer.status(1)[0] == Code.OK
    assert peer.status(3)[0] == Code.UNAVAILABLE
