"""Tests that etcd API clients are isolated from each other.

They cover the limits on every request path, slow readers and internal errors.
"""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from tests.wording import mentions
from zetcd.common.defects import Defects
from zetcd.core.mvcc.backend import Table
from zetcd.errors import Code, RequestTooLarge, TooManyOps
from zetcd.gateway.etcd.keep_alives import ALL_WAITING_MAX
from zetcd.gateway.etcd.outbox import STREAM_BYTES_MAX
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3election_pb2
from zetcd.gateway.etcd.watch_calls import STREAM
from zetcd.gateway.transport.http import writing
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import Event, EventType, KeyValue, PutRequest, ResponseHeader
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse
from zetcd.messages.node import WatchDelivery, WatchForward, WatchSessionClosed
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

CAMPAIGN = "/v3electionpb.Election/Campaign"
HEADER = ResponseHeader(7, 5)
CREATE = pb.WatchRequest(create_request={"key": b"k"})


def campaign(number, value_bytes):
    return v3election_pb2.CampaignRequest(name=b"e%d" % number, lease=7, value=bytes(value_bytes))


def test_a_campaign_has_the_size_limit_of_a_put():
    stage = EtcdStage()
    stage.store([LeaseGrantRequest(60, 7)])
    status = stage.call(CAMPAIGN, campaign(0, 100_001), v3election_pb2.CampaignResponse)
    assert status == (Code.INVALID_ARGUMENT, RequestTooLarge.text)


def test_campaigns_fill_proposals_by_their_size():
    stage = EtcdStage(options_of(batch_bytes_max=200_000))
    peer = stage.peer()
    for number in range(20):
        stage.begin(peer, CAMPAIGN, campaign(number, 90_000))
    stage.turn()
    # Campaigns that arrive after the first full batch are held back.
    assert [len(each.data) // 90_000 for each in stage.proposals()] == [2, 1]


def test_waiting_locks_leave_room_for_other_calls():
    stage = EtcdStage(options_of(pending_requests_max=5))
    stage.store(LeaseGrantRequest(60, number) for number in range(1, 8))
    peer = stage.peer()
    for lease in range(1, 8):
        stage.begin(peer, CAMPAIGN, v3election_pb2.CampaignRequest(name=b"e", lease=lease))
        stage.finish()
    assert stage.gateway.facts()["recipes"] == 6
    assert stage.is_serving()


@pytest.mark.slow
def test_a_flood_of_keep_alives_leaves_room_for_a_put_and_is_answered():
    stage = EtcdStage()
    peer = stage.peer()
    renewals = [pb.LeaseKeepAliveRequest(ID=7)] * 4_100
    streams = [stage.begin(peer, "Lease/LeaseKeepAlive", *renewals) for _ in range(5)]
    stage.turn()
    assert stage.gateway.facts()["pending"] <= ALL_WAITING_MAX + len(streams)
    assert stage.call("KV/Put", pb.PutRequest(key=b"k"), pb.PutResponse).header.revision == 2
    while questions := stage.questions():
        for question in questions:
            count = len(decoder_of(tuple[LeaseKeepAliveRequest, ...]).decode(question.body))
            stage.answer_questions(question, *[LeaseKeepAliveResponse(HEADER, 7, 60)] * count)
        stage.turn()
    stage.finish()
    for stream in streams:
        assert len(stage.messages(peer, stream, pb.LeaseKeepAliveResponse)) == len(renewals)
        assert stage.has_ended(peer, stream)


def created(stage):
    """Confirm the pending watch create requests and return their session ids."""
    stage.finish()
    forwards = [each for each in stage.to_watch if isinstance(each, WatchForward)]
    sessions = [
        each.session_id for each in forwards if isinstance(each.request, WatchCreateRequest)
    ]
    for session in sessions:
        deliver(stage, session, encode(WatchResponse(HEADER, 1, 0, created=True)))
    stage.to_watch.clear()
    return sessions


def deliver(stage, session, body):
    stage.gateway.step_node(WatchDelivery(session, ((STREAM, body),)), stage.now)


def history(count, value):
    events = tuple(Event(EventType.PUT, KeyValue(b"k%d" % n, 7, 7, 1, value)) for n in range(count))
    return encode(WatchResponse(HEADER, 2, 0, events=events))


@pytest.mark.parametrize("whole_bytes_max", [0, 1 << 24], ids=["streamed", "collected"])
def test_history_becomes_json_in_turns_and_only_for_clients_that_read(whole_bytes_max, monkeypatch):
    monkeypatch.setattr(writing, "_UNSPLIT_BYTES_MAX", whole_bytes_max)
    stage = EtcdStage()
    reader, *others = (
        stage.post("/v3/watch", '{"create_request":{"key":"aw=="}}') for _ in range(20)
    )
    sessions = created(stage)
    stage.finish()
    for number in others:
        stage.gateway.http.pause(number, stage.now)
    for session in sessions:
        deliver(stage, session, history(5_000, b"v"))
        deliver(stage, session, history(1, b"last"))
    get = stage.post("/v3/kv/range", '{"key":"aw==","serializable":true}')
    stage.turn()
    assert b"header" in stage.heard[get]
    assert len(stage.heard[reader]) < 100_000
    stage.finish()
    lines = [json.loads(line)["result"] for line in stage.body_of(reader).splitlines()]
    assert [len(each.get("events", ())) for each in lines] == [0, 5_000, 1]
    assert all(len(stage.heard[number]) < 1_000 for number in others)
    stage.gateway.http.resume(others[0])
    stage.finish()
    assert stage.body_of(others[0]) == stage.body_of(reader)


def test_a_socket_gets_a_large_line_in_chunks_so_that_the_rest_stays_counted():
    stage = EtcdStage()
    number = stage.post("/v3/watch", '{"create_request":{"key":"aw=="}}')
    (session,) = created(stage)
    deliver(stage, session, history(1, bytes(1_500_000)))
    while len(stage.heard[number]) < 1_000:
        stage.turn()
    stage.gateway.http.pause(number, stage.now)
    stage.finish()
    assert len(stage.heard[number]) < 300_000
    assert stage.gateway.http.queued_bytes_total > 1_700_000


def test_the_watches_that_do_not_read_are_ended_when_all_hold_too_much():
    stage = EtcdStage()
    idle, reader = stage.peer(reads=False), stage.peer()
    for _ in range(100):
        stage.begin(idle, "Watch/Watch", CREATE, is_last=False)
    stream = stage.begin(reader, "Watch/Watch", CREATE, is_last=False)
    *sessions, reading = created(stage)
    body = history(1, bytes(STREAM_BYTES_MAX // 300))
    for _ in range(5):
        for session in sessions:
            deliver(stage, session, body)
    stage.turn(0.1)
    deliver(stage, reading, body)
    stage.finish()
    ended = {each.session_id for each in stage.to_watch if isinstance(each, WatchSessionClosed)}
    assert 40 < len(ended) < 70
    assert reading not in ended
    assert len(stage.messages(reader, stream, pb.WatchResponse)) == 2


def test_a_gateway_has_a_limit_on_all_its_watches():
    stage = EtcdStage(options_of(watches_max=2))
    peer = stage.peer()
    streams = [stage.begin(peer, "Watch/Watch", CREATE, is_last=False) for _ in range(3)]
    assert len(created(stage)) == 2
    (refused,) = stage.messages(peer, streams[2], pb.WatchResponse)
    assert mentions(refused.cancel_reason, "gateway", "2 open watches")
    stage.gateway.transport.lost(peer.number)
    stage.begin(stage.peer(), "Watch/Watch", CREATE, is_last=False)
    assert len(created(stage)) == 1


@pytest.mark.parametrize(
    ("path", "body", "text"),
    [
        (
            "kv/txn",
            '{"compare":[%s{}]}' % ("{}," * 200_000),
            "400003 objects, lists and commas, but at most 250000",
        ),
        ("kv/txn", '{"compare":[%s{}]}' % ("{}," * 2_000), TooManyOps.text),
        (
            "cluster/member/add",
            '{"peerURLs":[%s""]}' % ('"",' * 2_000),
            "2001 items, but at most 1024",
        ),
    ],
    ids=["values", "operations", "items"],
)
def test_the_limits_of_json_apply_before_it_becomes_a_request(path, body, text):
    stage = EtcdStage()
    number = stage.post(f"/v3/{path}", body)
    stage.finish()
    assert text in json.loads(stage.body_of(number))["message"]
    assert stage.gateway.calls_count == 0


def test_a_large_json_transaction_is_read_over_several_turns():
    inner = {"request_txn": {"compare": [{"key": "aw=="}] * 40}}
    stage = EtcdStage()
    number = stage.post("/v3/kv/txn", json.dumps({"success": [inner] * 80}))
    stage.turn()
    stage.turn()
    assert stage.gateway.calls_count == 0
    stage.finish()
    assert len(json.loads(stage.body_of(number))["responses"]) == 80


@pytest.mark.parametrize("range_end", [b"", b"l"])
def test_a_damaged_value_ends_the_calls_that_read_it_and_is_reported_once(range_end):
    reports = []
    defects = Defects(lambda what, _error: reports.append(what), lambda _error: False)
    stage = EtcdStage(replace(options_of(), defects=defects))
    stage.store([PutRequest(b"k", lease=0), PutRequest(b"m")])
    with stage.backend.write() as transaction:
        records = transaction.table(Table.REV)
        records.delete(next(records.scan(b"", None))[0])
    request = pb.RangeRequest(key=b"k", range_end=range_end)
    for _ in range(3):
        code, text = stage.call("KV/Range", request, pb.RangeResponse)
        assert (code, text.startswith("zetcd: unknown error: a read failed")) == (
            Code.UNKNOWN,
            True,
        )
    assert (reports, defects.count) == (["a read"], 3)
    assert stage.call("KV/Range", pb.RangeRequest(key=b"m"), pb.RangeResponse).count == 1


def test_events_that_cannot_be_translated_end_their_watch_only():
    stage = EtcdStage(replace(options_of(), defects=Defects(is_fatal=lambda _error: False)))
    peer = stage.peer()
    streams = [stage.begin(peer, "Watch/Watch", CREATE, is_last=False) for _ in range(3)]
    sessions = created(stage)
    deliver(stage, sessions[0], encode(WatchResponse(HEADER, 2, 0, events=("no event",))))
    deliver(stage, sessions[1], encode(WatchResponse(HEADER, 2, 0, events=("no event",) * 9_000)))
    deliver(stage, sessions[2], history(1, b"v"))
    stage.finish()
    assert [peer.status(each)[0] for each in streams[:2]] == [Code.UNKNOWN] * 2
    assert len(stage.messages(peer, streams[2], pb.WatchResponse)) == 2
