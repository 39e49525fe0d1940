"""Tests for large range responses.

Responses are buffered while they fit within the gateway's limits. Other ranges are read twice.
"""

from __future__ import annotations

import dataclasses
import json
from contextlib import closing
from random import Random

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from tests.unit.gateway.transport.grpc.peer import UNARY, Peer, call
from zetcd.core.mvcc.compression import decompress_record
from zetcd.errors import Code
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.etcd import ranges
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.ranges import RangeResponder
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.pending import Pending
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.transport.http.json_messages import to_json
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    KeyValue,
    PutRequest,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
)
from zetcd.runtime.lmdb.backend import LmdbBackend

HEADER = ResponseHeader(7, 3)
PART_BYTES = ranges.BUFFERED_BYTES_MAX // 2
PART = RangeResponse(HEADER, (KeyValue(b"k", 1, 1, 1, bytes(PART_BYTES), 0),))
REST = RangeResponse(HEADER, (), False, 1)


def test_many_large_answers_at_once_are_not_all_kept() -> None:
    """A gateway's memory usage does not grow with the number of readers."""
    peer = Peer()
    again: list[int] = []

    def read_again(
        request_id: int, _request: Message, _asker: object, _credentials: object
    ) -> None:
        again.append(request_id)

    outbox = Outbox(peer.transport)
    asker = RangeResponder(
        peer.transport, outbox, ResponseEncoder(1, 2), read_again, TrafficSampler(FailureLog())
    )
    readers = ranges.TOTAL_BUFFERED_BYTES_MAX // PART_BYTES + 10
    peer.send(*(call(2 * number + 1, path=UNARY.path) for number in range(readers)))
    request = RangeRequest(b"k", b"l")
    pendings = [
        Pending(asker, event.token, request, started=0.0, deadline=9.0) for event in peer.events()
    ]
    for pending in pendings:
        assert asker.part(pending, PART)
    for pending in pendings:
        asker.on_response(pending, REST)
    assert 10 <= len(again) <= 12
    assert again == [pending.request_id for pending in pendings[-len(again) :]]
    peer.open_window(0, 2**30)
    peer.open_window(1, 2**30)
    answer = pb.RangeResponse.FromString(peer.body(1)[5:])
    assert len(answer.kvs[0].value) == PART_BYTES
    # A response that has been sent no longer counts against the limit.
    (last,) = pendings[:1]
    assert asker.part(last, PART)
    asker.on_response(last, REST)
    assert len(again) <= 12


ALL = {"key": b"k", "range_end": b"l"}
COMPACTED = "etcdserver: mvcc: required revision has been compacted"


def parts_of(stage, request):
    peer = stage.peer()
    stream = stage.begin(peer, "KV/RangeStream", request)
    stage.finish()
    return [each.range_response for each in stage.messages(peer, stream, pb.RangeStreamResponse)]


@pytest.mark.parametrize("limit", [0, 1, 2, 30, 64, 100])
def test_the_header_of_a_stream_comes_with_its_last_keys(limit):
    """The read may continue past the last returned key to count keys or to skip keys from later revisions."""
    stage = EtcdStage(options_of(fragment_bytes=4096))
    stage.fill(100, bytes(3_000))
    revision = stage.call("KV/Range", pb.RangeRequest(key=b"k"), pb.RangeResponse).header.revision
    stage.store(PutRequest(b"kz%06d" % number) for number in range(6_000))
    *first, last = parts_of(stage, pb.RangeRequest(**ALL, limit=limit, revision=revision))
    assert all(each.kvs and not each.HasField("header") for each in first)
    assert last.kvs
    assert (last.header.revision, last.count) == (revision + 6_000, 100)
    assert last.more == (0 < limit < 100)
    keys = [kv.key for each in (*first, last) for kv in each.kvs]
    assert keys == [b"k%06d" % number for number in range(limit or 100)]


def stage_with(free_bytes, **limits):
    return EtcdStage(dataclasses.replace(options_of(**limits), free_bytes=free_bytes))


def test_a_member_with_little_free_memory_buffers_no_large_list():
    stage = stage_with(free_bytes=128 * 2**20)
    stage.fill(10, bytes(1_000_000))
    assert len(stage.call("KV/Range", pb.RangeRequest(**ALL), pb.RangeResponse).kvs) == 10
    assert stage.gateway.facts()["read_twice"] == 1


def compact_during_first_pass(stage, times):
    """Compact the store whenever a list has collected a part, and return how often that happened."""
    count = 0
    for _ in range(500):
        stage.turn(0.002)
        stage.confirm_reads()
        if count < times and any(each.parts_bytes for each in stage.gateway._replies.waiting()):
            stage.store([DeleteRangeRequest(b"k%06d" % count), CompactionRequest(22 + count)])
            count += 1
    return count


@pytest.mark.parametrize(
    ("times", "revision", "starts", "code"),
    [(2, 0, 2, Code.OK), (9, 0, 3, Code.OUT_OF_RANGE), (9, 21, 1, Code.OUT_OF_RANGE)],
)
def test_a_compaction_restarts_a_list_of_current_data_that_is_unsent(times, revision, starts, code):
    stage = stage_with(free_bytes=2**32)
    stage.fill(20, bytes(1_000_000))
    peer = stage.peer()
    stream = stage.begin(peer, "KV/Range", pb.RangeRequest(**ALL, revision=revision))
    assert compact_during_first_pass(stage, times) == starts
    assert peer.status(stream)[0] == code
    if code is Code.OK:
        (whole,) = stage.messages(peer, stream, pb.RangeResponse)
        assert [kv.key for kv in whole.kvs] == [b"k%06d" % number for number in range(2, 20)]
        assert (whole.header.revision, whole.count) == (23, 18)


@pytest.mark.parametrize(("path", "free_bytes"), [("range", 2**32), ("range", 0), ("txn", 0)])
def test_over_http_a_list_of_6_mb_is_one_body(path, free_bytes):
    stage = stage_with(free_bytes)
    stage.fill(6, bytes(1_000_000))
    request = to_json(pb.RangeRequest(**ALL))
    body = request if path == "range" else {"success": [{"request_range": request}]}
    number = stage.post(f"/v3/kv/{path}", json.dumps(body))
    stage.finish()
    head, _, text = stage.heard[number].partition(b"\r\n\r\n")
    assert b"Content-Length: %d" % len(text) in head
    answer = json.loads(text)
    assert (
        len((answer if path == "range" else answer["responses"][0]["response_range"])["kvs"]) == 6
    )


def test_a_large_list_is_read_once_unless_stalled_clients_hold_the_buffer():
    stage, value = stage_with(free_bytes=2**32), bytes(1_000_000)
    stage.fill(10, value)
    whole = stage.call("KV/Range", pb.RangeRequest(**ALL), pb.RangeResponse)
    assert [(kv.key, kv.value) for kv in whole.kvs] == [(b"k%06d" % n, value) for n in range(10)]
    assert stage.gateway.facts()["read_twice"] == 0
    stalled = ranges.LARGE_BUFFERED_BYTES_MAX // whole.ByteSize() + 3
    for _ in range(stalled):
        stage.begin(stage.peer(reads=False), "KV/Range", pb.RangeRequest(**ALL))
        for _ in range(20):
            stage.turn()
            stage.confirm_reads()
    assert 0 < stage.gateway.facts()["read_twice"] <= 3


@pytest.mark.interpreted
def test_lists_that_are_read_twice_queue_no_more_than_the_buffer_for_slow_clients(monkeypatch):
    monkeypatch.setattr(ranges, "BUFFERED_BYTES_MAX", 3_000_000)
    monkeypatch.setattr(ranges, "LARGE_BUFFERED_BYTES_MAX", 3_000_000)
    stage, clients = stage_with(free_bytes=2**32, fragment_bytes=65_536), 6
    stage.fill(130, bytes(30_000))
    for _ in range(clients):
        stage.begin(stage.peer(reads=False), "KV/Range", pb.RangeRequest(**ALL))
        for _ in range(50):
            stage.turn()
            stage.confirm_reads()
    assert stage.gateway.facts()["read_twice"] == clients
    assert stage.gateway._outbox.stream_bytes <= 3_000_000 + clients * 65_536


@pytest.mark.slow
def test_a_list_beyond_the_buffer_is_read_twice_and_arrives_whole():
    stage, value = stage_with(free_bytes=2**32), bytes(1_000_000)
    count = ranges.LARGE_BUFFERED_BYTES_MAX // 2 // len(value) + 3
    stage.fill(count, value)
    whole = stage.call("KV/Range", pb.RangeRequest(**ALL), pb.RangeResponse)
    assert [kv.key for kv in whole.kvs if kv.value == value] == [b"k%06d" % n for n in range(count)]
    assert stage.gateway.facts()["read_twice"] == 1


@pytest.mark.interpreted
@pytest.mark.parametrize(
    ("options", "is_once"),
    [
        ({}, True),
        ({"limit": 85}, True),
        ({"min_mod_revision": 9, "limit": 80}, True),
        ({"sort_order": pb.RangeRequest.DESCEND}, False),
        ({"sort_target": pb.RangeRequest.VALUE, "sort_order": pb.RangeRequest.ASCEND}, False),
    ],
    ids=str,
)
def test_a_list_beyond_the_buffer_has_the_keys_of_one_that_fits(
    tmp_path, monkeypatch, options, is_once
):
    decompressed = []
    monkeypatch.setattr(
        "zetcd.runtime.lmdb.encoded_table.decompress_record",
        lambda record: decompressed.append(record) or decompress_record(record),
    )

    def listed(buffer_bytes):
        monkeypatch.setattr(ranges, "BUFFERED_BYTES_MAX", buffer_bytes)
        (directory := tmp_path / str(buffer_bytes)).mkdir()
        with closing(LmdbBackend(directory, map_bytes=1 << 26)) as backend:
            with backend.write() as transaction:
                transaction.convert(has_checksums=True)
            monkeypatch.setattr("tests.unit.gateway.stage.MemoryBackend", lambda: backend)
            stage = stage_with(free_bytes=16 * 400_000, fragment_bytes=65_536)
            # These values are small enough for the cache, which must never hold a blank one.
            values = [Random(at).randbytes(3_500).hex().encode() for at in range(100)]
            stage.store(PutRequest(b"k%02d" % at, value) for at, value in enumerate(values))
            decompressed.clear()
            request = pb.RangeRequest(**ALL, **options)
            whole = stage.call("KV/Range", request, pb.RangeResponse)
            return whole, stage.gateway.facts()["read_twice"], len(decompressed)

    whole, second_passes, usual = listed(2_000_000)
    assert (second_passes, len(whole.kvs)) == (0, options.get("limit", 100))
    same, second_passes, work = listed(280_000)
    assert (same, second_passes) == (whole, 1)
    # The part that does not fit into the buffer is read again.
    assert work < 1.2 * usual or not is_once


def test_a_stream_continues_as_soon_as_its_client_has_read():
    stage = EtcdStage()
    stage.fill(8, bytes(1_000_000))
    peer = stage.peer()
    stream = stage.begin(peer, "KV/RangeStream", pb.RangeRequest(**ALL))
    # The clock stands still, so no retry ever comes due.
    for _ in range(200):
        stage.turn()
        stage.confirm_reads()
    parts = stage.messages(peer, stream, pb.RangeStreamResponse)
    assert sum(len(each.range_response.kvs) for each in parts) == 8


@pytest.fixture
def large(monkeypatch):
    """Return a stage with enough keys that listing them requires two passes."""
    monkeypatch.setattr(ranges, "BUFFERED_BYTES_MAX", 10_000)
    stage = EtcdStage(options_of(fragment_bytes=4096))
    stage.fill(3_000, bytes(100))
    return stage


def overtake(stage):
    """Modify and compact the store once the second read pass has started."""
    while not stage.gateway.facts()["read_twice"]:
        stage.turn(0.002)
        stage.confirm_reads()
    stage.store([DeleteRangeRequest(b"k002999"), CompactionRequest(3_002)])
    stage.finish()


@pytest.mark.interpreted
def test_a_list_that_a_compaction_overtakes_ends_with_a_whole_message_and_etcds_error(large):
    peer = large.peer()
    stream = large.begin(peer, "KV/Range", pb.RangeRequest(**ALL))
    overtake(large)
    assert peer.status(stream) == (Code.OUT_OF_RANGE, COMPACTED)
    body = peer.body(stream)
    assert len(body) == 5 + int.from_bytes(body[1:5], "big")
    assert len(pb.RangeResponse.FromString(body[5:]).kvs) < 3_000


@pytest.mark.interpreted
def test_over_http_it_is_whole(large):
    number = large.post("/v3/kv/range", json.dumps(to_json(pb.RangeRequest(**ALL))))
    overtake(large)
    expected = large.call("KV/Range", pb.RangeRequest(**ALL), pb.RangeResponse)
    assert expected.count == 2_999
    assert json.loads(large.body_of(number)) == to_json(expected)


@pytest.mark.interpreted
def test_over_http_it_is_etcds_error_if_it_names_its_revision(large):
    number = large.post("/v3/kv/range", json.dumps(to_json(pb.RangeRequest(**ALL, revision=3_001))))
    overtake(large)
    assert large.heard[number].startswith(b"HTTP/1.1 400 ")
    assert json.loads(large.body_of(number))["message"] == COMPACTED


@pytest.mark.interpreted
def test_over_http_a_list_beyond_the_size_of_a_whole_response_is_sent_in_parts(monkeypatch):
    monkeypatch.setattr(ranges, "BUFFERED_BYTES_MAX", 10_000)
    limits = {"read_memory_bytes_max": 65_536, "write_response_bytes_max": 65_536}
    stage = EtcdStage(options_of(fragment_bytes=4096, **limits))
    stage.fill(1_000, bytes(100))
    assert len(stage.ask("/v3/kv/range", to_json(pb.RangeRequest(**ALL)))["kvs"]) == 1_000


@pytest.mark.parametrize("size", [2, 3, 127, 128, 129, 130, 131, 16_384, 16_387, 200_000])
def test_a_filler_has_its_size_and_no_meaning(size):
    filler = b"".join(ranges.filler(size))
    assert len(filler) == size
    assert pb.RangeResponse.FromString(filler).ListFields() == []
