"""Tests for what clients of each protocol see when a member steps aside or its writes stall."""

from __future__ import annotations

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import Stage, options_of
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2.frames import (
    PING,
    PREFACE,
    RST_STREAM,
    WINDOW_UPDATE,
    pack_ping,
    pack_settings,
)
from zetcd.errors import Code, RequestTooManyRequests, RetryClass
from zetcd.gateway.etcd.client_redirector import keeps_retrying
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.watch_calls import STREAM
from zetcd.gateway.transport.grpc import Head
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
)
from zetcd.messages.node import ReadIndex, ReadIndexResult
from zetcd.messages.watch import WatchResponse
from zetcd.messages.watch_feed import WatchDelivery, WatchPositions

CLIENTV3 = (b"client-api-version", b"3.7")
PUT = pb.PutRequest(key=b"k")
GET = pb.RangeRequest(key=b"k")


def step_aside(stage, reason="it lags"):
    stage.gateway.service.serving_state.record_aside(reason)
    stage.gateway.update_redirection(stage.now)


def repair(stage, part="store"):
    stage.gateway.service.serving_state.record_repair(part)
    stage.gateway.update_redirection(stage.now)


def begin_as_clientv3(stage, path, request, *, is_last=True):
    stage.gateway.transport.delay_handshakes(0.0)
    peer = stage.peer()
    peer.now = stage.now
    peer.send(
        headers(1, header_block(f"/etcdserverpb.{path}", CLIENTV3, (b"grpc-timeout", b"60S")))
    )
    peer.send(data(1, message(request.SerializeToString()), is_last=is_last))
    stage.turn()
    return peer


def watch_until_revision_50(stage, compacted, event_revision=0, **options):
    create = pb.WatchCreateRequest(key=b"k", start_revision=2, **options)
    peer = begin_as_clientv3(
        stage, "Watch/Watch", pb.WatchRequest(create_request=create), is_last=False
    )
    session = stage.to_watch[0].session_id
    responses = [WatchResponse(ResponseHeader(1, 1), 1, 0, created=True)]
    if event_revision:
        event = Event(EventType.PUT, KeyValue(b"k", mod_revision=event_revision))
        responses.append(WatchResponse(ResponseHeader(event_revision, 1), 2, 0, events=(event,)))
    bodies = tuple((STREAM, encode(each)) for each in responses)
    stage.gateway.step_node(WatchDelivery(session, bodies), stage.now)
    positions = WatchPositions(50, compacted, ((session, STREAM, len(responses)),))
    stage.gateway.watches.record_positions(positions)
    return peer


@pytest.mark.parametrize("compacted", [0, 40])
@pytest.mark.parametrize(
    ("options", "is_moved", "notifications"),
    [
        ({}, False, []),
        ({"event_revision": 49}, False, []),
        ({"event_revision": 50}, True, []),
        ({"progress_notify": True}, True, [50]),
    ],
)
def test_a_lagging_member_moves_a_go_watch_only_without_an_unrequested_response(
    compacted, options, is_moved, notifications
):
    stage = EtcdStage()
    peer = watch_until_revision_50(stage, compacted, **options)
    step_aside(stage)
    stage.turn()
    _, *responses = stage.messages(peer, 1, pb.WatchResponse)
    assert [each.header.revision for each in responses if not each.events] == notifications
    assert stage.has_ended(peer, 1) == is_moved


@pytest.mark.parametrize("path", [b"/readyz", b"/health"])
@pytest.mark.parametrize("trouble", [step_aside, repair])
def test_a_probe_that_is_waiting_when_the_member_steps_aside_gets_a_response(path, trouble):
    stage = EtcdStage()
    number = stage.connect(b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n" % path)
    stage.turn()
    stage.turn()
    assert stage.gateway.facts()["pending"]
    trouble(stage)
    stage.turn(60.0)
    stage.turn()
    assert stage.heard[number].startswith(b"HTTP/1.1 503")


def test_a_streamed_list_waits_for_a_lagging_store_beyond_the_request_timeout():
    stage = EtcdStage()
    step_aside(stage)
    peer = begin_as_clientv3(stage, "KV/RangeStream", GET)
    [question] = stage.taken(ReadIndex)
    index = stage.gateway.serving_state.store_index + 1
    stage.gateway.step_node(ReadIndexResult(question.request_id, index), stage.now)
    stage.turn(30.0)
    assert not stage.has_ended(peer, 1)
    stage.fill(1)
    stage.finish()
    assert peer.status(1)[0] == Code.OK


def test_only_the_methods_that_stream_just_their_response_are_not_retried_by_clientv3():
    heads = [Head(each, (("client-api-version", "3.7"),), "") for each in etcd_methods().values()]
    paths = {each.method.path for each in heads if not keeps_retrying(1, each)}
    assert {each.rpartition("/")[2] for each in paths if "grpc.health" not in each} == {
        "RangeStream",
        "Observe",
        "Snapshot",
    }


@pytest.mark.parametrize("seconds", [5, 60])
def test_the_hundred_retries_of_clientv3_behind_a_proxy_last_until_its_deadline(seconds):
    stage = EtcdStage()
    step_aside(stage)
    deadline, attempts = stage.now + seconds, 0
    while stage.now < deadline - 0.1:
        attempts += 1
        timeout = (b"grpc-timeout", b"%dm" % ((deadline - stage.now) * 1000))
        block = header_block("/etcdserverpb.KV/Put", CLIENTV3, timeout)
        call = headers(1, block) + data(1, message(PUT.SerializeToString()), is_last=True)
        transport = stage.gateway.transport
        transport.receive(
            transport.connect(stage.now), PREFACE + pack_settings({}) + call, stage.now
        )
        stage.turn()
        while transport.stream_count:
            stage.turn(stage.gateway.wake_at() - stage.now)
        # clientv3 pauses this long between attempts.
        stage.turn(0.025)
    assert 10 < attempts <= 100
    assert not stage.proposals()


def test_only_calls_that_were_not_proposed_are_reported_as_unread():
    stage = EtcdStage(options_of(batches_inflight_max=1))
    peer = stage.peer()
    read = stage.begin(peer, "KV/Range", GET)
    proposed = stage.begin(peer, "KV/Put", PUT)
    stage.turn()
    queued = stage.begin(peer, "KV/Put", PUT)
    unfinished = stage.begin(peer, "KV/Put", PUT, is_last=False)
    stage.turn()
    repair(stage)
    stage.turn()
    repair(stage, "")
    peer.send(data(unfinished, b"", is_last=True))
    stage.begin(peer, "KV/Put", PUT)
    (ping,) = [frame for frame in peer.frames if frame.kind == PING]
    peer.send(pack_ping(ping.payload, is_ack=True))
    stage.finish()
    assert peer.goaway()[0] == proposed
    refused = {frame.stream_id for frame in peer.frames if frame.kind == RST_STREAM}
    assert refused == {read, queued, unfinished}
    assert peer.status(proposed)[0] == Code.OK
    assert stage.gateway.service.header().revision == 2


def test_clientv3_gets_the_status_after_which_it_repeats_a_write():
    stage = EtcdStage()
    step_aside(stage)
    peer = begin_as_clientv3(stage, "KV/Put", PUT)
    assert peer.status(1) == (Code.UNAVAILABLE, "there is no connection available")
    assert not stage.proposals()


def test_a_lagging_member_serves_renewals_and_serializable_reads():
    stage = EtcdStage()
    step_aside(stage)
    begin_as_clientv3(stage, "Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=1), is_last=False)
    assert stage.questions()
    peer = begin_as_clientv3(stage, "KV/Range", pb.RangeRequest(key=b"k", serializable=True))
    assert peer.status(1)[0] == Code.OK


def test_clients_that_may_not_retry_wait_for_a_lagging_member_and_then_reconnect():
    stage = EtcdStage()
    peer = stage.peer()
    step_aside(stage)
    call, number = stage.begin(peer, "KV/Put", PUT), stage.post("/v3/kv/put", '{"key": "aw=="}')
    stage.finish()
    assert peer.status(call)[0] == Code.OK
    assert peer.goaway()
    assert stage.heard[number].startswith(b"HTTP/1.1 200")
    assert number in stage.closed


@pytest.mark.parametrize(("start", "is_moved"), [(0, True), (2, False), (3, True)])
def test_a_lagging_member_accepts_only_watches_that_resume_where_it_stopped(start, is_moved):
    stage = EtcdStage()
    step_aside(stage)
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k", start_revision=start))
    peer = begin_as_clientv3(stage, "Watch/Watch", request, is_last=False)
    assert stage.has_ended(peer, 1) == is_moved


@pytest.mark.parametrize(
    ("part", "compacted", "positions"),
    [("store", 0, []), ("store", 40, [40]), ("log", 40, [50]), ("log", 0, [])],
)
def test_a_watch_replays_the_history_that_a_damaged_store_may_have_got_wrong(
    part, compacted, positions
):
    stage = EtcdStage()
    peer = watch_until_revision_50(stage, compacted)
    repair(stage, part)
    stage.turn()
    responses = stage.messages(peer, 1, pb.WatchResponse)
    assert [each.header.revision for each in responses] == [1, *positions]


def test_patroni_gets_a_transport_error_during_a_repair():
    stage = EtcdStage()
    repair(stage)
    head = b"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nUser-Agent: Patroni/3.0.2\r\n"
    number = stage.connect(head + b'Content-Length: 15\r\n\r\n{"key": "aw=="}')
    stage.turn()
    assert (stage.heard[number], stage.closed) == (b"", {number})
    assert not stage.proposals()


def test_a_lagging_member_keeps_the_session_of_a_rejected_native_call():
    stage = Stage()
    stage.hello()
    proposed = stage.request_and_turn(PutRequest(b"proposed"))
    step_aside(stage)
    assert stage.error(stage.request_and_turn(PutRequest(b"refused"))).retry == RetryClass.SAFE
    stage.turn(1.0)
    stage.settle()
    assert isinstance(stage.answer(proposed), PutResponse)


def test_a_call_over_http_gets_503_and_loses_its_connection():
    stage = EtcdStage()
    repair(stage)
    number = stage.post("/v3/kv/put", '{"key": "aw=="}')
    stage.turn()
    assert stage.heard[number].startswith(b"HTTP/1.1 503")
    assert number in stage.closed
    assert not stage.proposals()


def test_a_handshake_is_delayed_unless_the_client_does_not_wait_for_it():
    stage = EtcdStage()
    step_aside(stage)
    transport = stage.gateway.transport
    balancer, probe = transport.connect(stage.now), transport.connect(stage.now)
    request = headers(1, header_block("/etcdserverpb.Maintenance/Status"))
    transport.receive(balancer, PREFACE + pack_settings({}), stage.now)
    transport.receive(probe, PREFACE + pack_settings({}) + request, stage.now)
    assert [each.number for each in transport.take_output()] == [probe]
    transport.handle_timer(stage.now + 0.9)
    assert [each.number for each in transport.take_output()] == [balancer]


def test_a_delayed_handshake_ends_as_soon_as_the_member_serves_again():
    stage = EtcdStage()
    step_aside(stage)
    transport = stage.gateway.transport
    number = transport.connect(stage.now)
    transport.receive(number, PREFACE + pack_settings({}), stage.now)
    assert not transport.take_output()
    step_aside(stage, "")
    assert [each.number for each in transport.take_output()] == [number]


def test_a_native_session_is_sent_away_and_its_proposed_write_counts_as_read():
    stage = Stage()
    stage.hello()
    stage.request_and_turn(PutRequest(b"proposed"))
    repair(stage)
    refused = stage.request_and_turn(PutRequest(b"refused"))
    assert stage.error(refused).retry == RetryClass.SAFE
    stage.turn(0.3)
    [(_, goaway)] = stage.received()
    assert goaway.first_unread_id == refused + 1
    assert len(stage.proposals()) == 1


def test_a_native_session_that_only_waits_for_a_proposed_write_gets_its_result():
    stage = Stage()
    stage.hello()
    proposed = stage.request_and_turn(PutRequest(b"k"))
    step_aside(stage)
    stage.turn(1.0)
    stage.settle()
    assert isinstance(stage.answer(proposed), PutResponse)


def test_reads_and_renewals_pass_the_writes_that_fill_a_gateway():
    stage = EtcdStage(options_of(pending_requests_max=20))
    peer = stage.peer()
    for _ in range(50):
        stage.begin(peer, "KV/Put", PUT)
    stage.turn()
    txn = pb.TxnRequest(success=[pb.RequestOp(request_range=GET)])
    reads = [stage.begin(peer, "KV/Range", GET), stage.begin(peer, "KV/Txn", txn)]
    stage.begin(peer, "Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=1), is_last=False)
    stage.turn(2.0)
    stage.confirm()
    assert [peer.status(each)[0] for each in reads] == [Code.OK, Code.OK]
    assert stage.questions()
    assert stage.gateway.facts()["waiting"] == 30


def test_stalled_writes_do_not_keep_the_window_of_their_connection_closed():
    stage = EtcdStage(options_of(batch_bytes_max=4096, batches_inflight_max=1))
    peer = stage.peer()
    # Up to 16 MiB can be queued before the server stops reopening the window.
    for _ in range(325):
        stage.begin(peer, "KV/Put", pb.PutRequest(key=b"k", value=bytes(60_000)))
        stage.turn()
    peer.frames.clear()
    stage.turn(2.0)
    assert [(each.kind, each.stream_id) for each in peer.frames] == [(WINDOW_UPDATE, 0)]


def test_a_native_read_passes_the_writes_that_fill_a_gateway():
    stage = Stage(options_of(pending_requests_max=20))
    stage.hello()
    writes = [stage.request(PutRequest(b"k")) for _ in range(21)]
    read = stage.request(RangeRequest(b"k"))
    stage.confirm()
    assert stage.error(writes[-1]).number == RequestTooManyRequests.number
    assert isinstance(stage.answer(read), RangeResponse)
