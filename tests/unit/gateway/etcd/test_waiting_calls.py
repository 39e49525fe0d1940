"""Tests that a saturated gateway queues calls and still serves the clients that did not cause the load."""

from __future__ import annotations

import base64
import json

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from zetcd.api.http2.codes import ErrorCode
from zetcd.api.http2.frames import pack_rst_stream
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.node import LeaderInfo, Role

NARROW = {"batch_bytes_max": 4096, "batches_inflight_max": 1}


def put(stage, peer, size=0):
    return stage.begin(peer, "KV/Put", pb.PutRequest(key=b"k", value=bytes(size)))


def revision_of(stage, peer, stream):
    return stage.messages(peer, stream, pb.PutResponse)[0].header.revision


def test_calls_beyond_the_limit_wait_and_a_bystander_passes_them():
    stage = EtcdStage(options_of(pending_requests_max=5))
    busy, bystander = stage.peer(), stage.peer()
    streams = [put(stage, busy) for _ in range(50)]
    late = put(stage, bystander)
    stage.turn()
    assert (stage.gateway.facts()["pending"], stage.gateway.facts()["waiting"]) == (6, 45)
    stage.finish()
    assert revision_of(stage, bystander, late) == 7
    assert [revision_of(stage, busy, each) for each in streams] == [*range(2, 7), *range(8, 53)]
    assert not stage.gateway.refusals()


def test_large_writes_wait_in_turns_and_their_time_has_not_begun():
    stage = EtcdStage(options_of(**NARROW))
    busy, other = stage.peer(), stage.peer()
    streams = [put(stage, busy, 5_000) for _ in range(20)]
    late = put(stage, other, 5_000)
    value = base64.b64encode(bytes(5_000)).decode()
    over_http = stage.post("/v3/kv/put", json.dumps({"key": "aw==", "value": value}))
    for _ in range(50):
        stage.turn(1.0)
        stage.commit()
    assert {busy.status(each)[0] for each in streams} == {Code.OK}
    assert revision_of(stage, other, late) < 6
    assert int(json.loads(stage.body_of(over_http))["header"]["revision"]) < 7


def test_a_large_write_does_not_wait_until_small_ones_stop_coming():
    stage = EtcdStage(options_of(**NARROW))
    busy, other = stage.peer(), stage.peer()
    for _ in range(20):
        put(stage, busy, 900)
    stage.turn()
    late = put(stage, other, 2_000)
    for _ in range(10):
        stage.turn(0.1)
        stage.commit()
        # Send as many new puts as one batch consumed.
        for _ in range(4):
            put(stage, busy, 900)
    assert stage.has_ended(other, late)
    assert revision_of(stage, other, late) == 22


def begin_bulky(stage, count):
    """Send writes that are each large enough to fill a batch."""
    peer = stage.peer()
    streams = [put(stage, peer, 90_000) for _ in range(count)]
    for _ in range(count):
        stage.turn(0.0)
    return peer, streams


@pytest.mark.parametrize("size", [10, 5_000])
def test_an_ordinary_write_waits_for_only_one_bulky_write(size):
    stage = EtcdStage(options_of(batch_bytes_max=100_000))
    bystander = stage.peer()
    first = put(stage, bystander, size)
    busy, streams = begin_bulky(stage, 8)
    second = put(stage, bystander, size)
    stage.finish()
    assert revision_of(stage, bystander, second) == revision_of(stage, bystander, first) + 2
    assert {busy.status(each)[0] for each in streams} == {Code.OK}


def test_bulky_writes_alone_fill_the_pipeline():
    stage = EtcdStage(options_of(batch_bytes_max=100_000))
    begin_bulky(stage, 4)
    assert stage.gateway.facts()["waiting"] == 0


def test_bulky_writes_that_give_way_do_not_wait_for_a_distant_quorum():
    stage = EtcdStage(options_of(batch_bytes_max=100_000))
    put(stage, stage.peer())
    begin_bulky(stage, 3)
    for waiting in (1, 0):
        assert stage.now < stage.gateway.wake_at() < stage.now + 0.005
        stage.turn(0.005)
        assert stage.gateway.facts()["waiting"] == waiting


def test_a_call_that_is_cancelled_while_it_waits_never_happens():
    stage = EtcdStage(options_of(**NARROW))
    peer, lost = stage.peer(), stage.peer()
    _, cancelled, last = (put(stage, peer, 5_000) for _ in range(3))
    put(stage, lost, 5_000)
    stage.gateway.step_calls(stage.gateway.transport.take_events(), stage.now)
    peer.send(pack_rst_stream(cancelled, ErrorCode.CANCEL))
    stage.gateway.transport.lost(lost.number)
    stage.finish()
    assert revision_of(stage, peer, last) == 3
    assert stage.gateway.service.header().revision == 3
    assert stage.gateway.facts()["waiting"] == 0


def test_sorted_lists_that_begin_together_wait_for_memory():
    stage = EtcdStage(options_of(read_memory_bytes_max=256 * 1024))
    stage.fill(300, bytes(1_000))
    by_value = pb.RangeRequest(
        key=b"k", range_end=b"l", sort_order=2, sort_target=pb.RangeRequest.VALUE
    )
    peers = [stage.peer() for _ in range(12)]
    streams = [stage.begin(peer, "KV/Range", by_value) for peer in peers]
    stage.finish()
    for peer, stream in zip(peers, streams, strict=True):
        assert peer.status(stream)[0] == Code.OK
        assert len(stage.messages(peer, stream, pb.RangeResponse)[0].kvs) == 300


def test_without_a_leader_large_writes_time_out_together_and_a_large_read_is_answered():
    stage = EtcdStage(options_of(**NARROW))
    stage.step_node(LeaderInfo(6, 0, Role.FOLLOWER))
    peer = stage.peer()
    streams = [put(stage, peer, 5_000) for _ in range(10)]
    read = stage.begin(peer, "KV/Range", pb.RangeRequest(key=bytes(2_000), serializable=True))
    for _ in range(15):
        stage.turn(1.0)
    assert all(stage.has_ended(peer, each) for each in streams)
    assert peer.status(read)[0] == Code.OK
