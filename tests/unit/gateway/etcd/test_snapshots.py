"""Tests that a snapshot is dropped however its call ends, and that a failed one never ends well."""

import json

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from zetcd.api.http2.frames import pack_rst_stream
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.node import SnapshotDrop, SnapshotPart

PART = bytes(256 * 1024)


def send_part(stage):
    request_id = stage.snapshot_reads[-1].request_id
    stage.step_node(SnapshotPart(request_id, 7, 100 * len(PART) + 32, PART))
    stage.finish()


def fail_part(stage):
    stage.step_node(SnapshotPart(stage.snapshot_reads[-1].request_id, 7, failure="damaged"))
    stage.finish()


@pytest.mark.parametrize("phase", ["copying", "sending", "blocked"])
@pytest.mark.parametrize("end", ["reset", "disconnect"])
def test_a_snapshot_is_dropped_when_its_client_leaves(phase, end):
    stage = EtcdStage()
    peer = stage.peer(reads=phase != "blocked")
    stream = stage.begin(peer, "Maintenance/Snapshot", b"")
    stage.begin(stage.peer(), "Maintenance/Snapshot", b"")
    stage.finish()
    ours, other = stage.snapshot_reads
    stage.snapshot_reads.pop()
    for _ in range(0 if phase == "copying" else 20):
        send_part(stage)
    assert (len(stage.snapshot_reads) == 21) == (phase == "sending")
    assert not stage.snapshot_drops
    if end == "reset":
        peer.send(pack_rst_stream(stream, 8))
    else:
        stage.gateway.transport.lost(peer.number)
    stage.finish()
    assert stage.snapshot_drops == [SnapshotDrop(ours.call)]
    assert ours.call != other.call


def test_a_stream_that_fails_in_the_middle_ends_with_the_error():
    stage = EtcdStage()
    peer = stage.peer()
    stream = stage.begin(peer, "Maintenance/Snapshot", b"")
    stage.finish()
    send_part(stage)
    fail_part(stage)
    assert peer.status(stream)[0] == Code.UNAVAILABLE
    assert all(each.remaining_bytes for each in stage.messages(peer, stream, pb.SnapshotResponse))
    assert stage.snapshot_drops == [SnapshotDrop(stage.snapshot_reads[0].call)]


def test_a_json_stream_that_fails_in_the_middle_ends_with_the_error():
    stage = EtcdStage()
    connection = stage.post("/v3/maintenance/snapshot", "{}")
    stage.finish()
    send_part(stage)
    fail_part(stage)
    *parts, last = map(json.loads, stage.body_of(connection).splitlines())
    assert {int(each["result"]["remaining_bytes"]) > 0 for each in parts} == {True}
    assert "damaged" in last["error"]["message"]
