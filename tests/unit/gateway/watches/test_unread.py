"""Tests how the gateways find out what their watchers have read."""

from __future__ import annotations

from tests.unit.gateway.watches.stage import GrpcStage, NativeStage, create
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.kv import PutRequest

PUT = PutRequest(b"a", bytes(100_000))


def with_budget(stage, size):
    stage.gateway.watches.unread.budget.bytes_max = size
    stage.restart_watch()
    return stage


def stalled_call(stage):
    request = pb.WatchRequest(create_request={"key": b"a", "start_revision": 2})
    stage.begin(stage.peer(reads=False), "Watch/Watch", request, is_last=False)
    stage.store([PUT])
    stage.run()


def test_a_native_client_gets_more_once_it_has_answered_a_ping():
    stage = with_budget(NativeStage(), 200_000)
    client = stage.client()
    client.send(create(start_revision=2))
    for _ in range(2):
        stage.store([PUT])
        stage.run()
    _, _, (ping, _) = stage.received(client.id)
    assert ping.type == FrameType.PING
    stage.gateway.step_client(client.id, pack_frame(FrameType.PONG, ping.request_id), stage.now)
    stage.turn(1)
    stage.run()
    assert [each.events for each in client.read()] == [(3,)]


def test_a_stalled_client_is_kept_while_others_have_room():
    stage = with_budget(GrpcStage(), 200_000)
    stalled_call(stage)
    stage.turn(2 * PAUSE_SECONDS_MAX)
    assert stage.watchers_count == 1


def test_a_client_that_holds_a_full_budget_gives_way_after_the_usual_pause():
    stage = with_budget(GrpcStage(), 100_000)
    stalled_call(stage)
    client = stage.client()
    client.send(create(start_revision=2))
    stage.turn(PAUSE_SECONDS_MAX - 1)
    stage.run()
    assert [each.what for each in client.read()] == ["created"]
    stage.turn(2)
    stage.run()
    assert [each.events for each in client.read()] == [(2,)]
    assert stage.gateway.refusals()["slow-clients"] == 1


def test_a_stalled_stream_gives_way_without_its_connection():
    stage = with_budget(GrpcStage(), 100_000)
    stalled_call(stage)
    (peer,) = stage.peers.values()
    other = pb.WatchRequest(create_request={"key": b"b"})
    stage.begin(peer, "Watch/Watch", other, is_last=False)
    stage.run()
    stage.turn(PAUSE_SECONDS_MAX + 1)
    stage.run()
    assert (list(peer.resets()), peer.is_closed, stage.watchers_count) == ([1], False, 1)
    assert stage.gateway.waiting_bytes < 1_000
