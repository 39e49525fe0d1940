"""Tests that nobody reads a key whose short lease is from before a recovery, and that everything else goes on."""

import base64
import json
from dataclasses import replace

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, BOB, NODE, TERM, Stage, options_of
from zetcd.core.apply.standby_record import save_record
from zetcd.core.apply.tables import save_lease
from zetcd.errors import Code, Compacted, KeyHidden, NoLeader, RetryClass
from zetcd.gateway.admission.hidden_keys import STEP_RECORDS, HiddenKeys
from zetcd.gateway.admission.hidden_wait import POLL_SECONDS, WAIT_SECONDS_MAX
from zetcd.gateway.admission.revealed import Revealed
from zetcd.gateway.etcd.lock import is_created_at, leave_queue, oldest_request
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3election_pb2, v3lock_pb2
from zetcd.messages.browse import ChildrenRequest, HistoryRequest, LeasePageRequest
from zetcd.messages.client import ErrorBody, FrameType, pack_frame
from zetcd.messages.cluster import HashKVRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    SortOrder,
    SortTarget,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.node import LeaderInfo, Role, WatchForward
from zetcd.messages.standby import RoleChanged, StandbyRecord

MINUTE, LONGER, NEW = 1, 2, 3
HELD, LONG_KEY = b"n/1", b"x" * 600
EVERYTHING = {"key": b"\0", "range_end": b"\0"}
QUEUE = {"key": b"n/", "range_end": b"n0"}
BY_AGE = {"limit": 1, "sort_target": SortTarget.CREATE, "sort_order": SortOrder.DESCEND}
COPY = (
    LeaseGrantRequest(60, MINUTE),
    LeaseGrantRequest(61, LONGER),
    PutRequest(b"a", b"plain"),
    PutRequest(b"event", b"old", LONGER),
    PutRequest(HELD, b"former", MINUTE),
    PutRequest(LONG_KEY, b"former", MINUTE),
)
CREATED = 4


def store(stage, *requests):
    EtcdStage.store(stage, requests)


def inherit(stage):
    with stage.backend.write() as transaction:
        for lease in stage.applier.lessor.leases.values():
            save_lease(transaction, replace(lease, is_inherited=True))


def recovered(stage, *more):
    store(stage, *COPY, *more)
    inherit(stage)
    store(stage, LeaseGrantRequest(10, NEW))
    stage.gateway.service.set_backend(stage.backend)
    return stage


@pytest.fixture
def hiding():
    stage = Stage(options_of(ping_interval=1_000))
    stage.hello(ALICE)
    stage.hello(BOB)
    return recovered(stage)


def waiting(stage, request, **arguments):
    request_id = stage.request(request, **arguments)
    stage.settle()
    assert not stage.has_answer(request_id)
    return request_id


def pass_time(stage, seconds):
    stage.settle()
    for _ in range(round(seconds / POLL_SECONDS)):
        stage.turn(POLL_SECONDS)
    stage.settle()


def enqueue(key):
    oldest = oldest_request(b"n/")
    create = (PutRequest(key, b"", NEW), oldest)
    return TxnRequest((is_created_at(key, 0),), create, (RangeRequest(key), oldest))


@pytest.mark.parametrize(
    "request_",
    [
        RangeRequest(HELD),
        RangeRequest(HELD, serializable=True),
        RangeRequest(HELD, count_only=True),
        RangeRequest(LONG_KEY),
        RangeRequest(LONG_KEY[:500], b"y"),
        RangeRequest(**QUEUE, keys_only=True),
        RangeRequest(**QUEUE, count_only=True),
        RangeRequest(**QUEUE, limit=1),
        RangeRequest(**QUEUE, revision=CREATED),
        RangeRequest(**QUEUE, **BY_AGE),
        RangeRequest(**EVERYTHING),
        RangeRequest(**EVERYTHING, limit=2),
        RangeRequest(**EVERYTHING, limit=1, sort_order=SortOrder.DESCEND),
        RangeRequest(**EVERYTHING, limit=1, min_mod_revision=CREATED),
        oldest_request(b"n/"),
        TxnRequest((is_created_at(HELD, CREATED),)),
        TxnRequest((is_created_at(HELD, CREATED),), (PutRequest(b"guarded"),)),
        TxnRequest((is_created_at(HELD, CREATED),), (DeleteRangeRequest(b"a"),)),
        TxnRequest((is_created_at(HELD, CREATED),), (DeleteRangeRequest(HELD, prev_kv=True),)),
        TxnRequest((Compare(CompareResult.EQUAL, CompareTarget.LEASE, b"n/", 1, b"n0"),)),
        TxnRequest((), (), (RangeRequest(HELD),)),
        TxnRequest((), (TxnRequest((), (RangeRequest(**QUEUE),)),)),
        TxnRequest((), (DeleteRangeRequest(b"a"), RangeRequest(**EVERYTHING, limit=1))),
        TxnRequest((), (PutRequest(HELD, prev_kv=True),)),
        enqueue(HELD),
        PutRequest(HELD, prev_kv=True),
        PutTTLRequest(HELD, b"", 5, prev_kv=True),
        DeleteRangeRequest(**QUEUE, prev_kv=True),
    ],
    ids=lambda each: type(each).__name__,
)
def test_a_call_that_would_reveal_the_key_waits_until_the_lease_has_ended(hiding, request_):
    revision = hiding.applier.state.current_revision
    request_id = waiting(hiding, request_)
    pass_time(hiding, 8)
    assert not hiding.has_answer(request_id)
    assert hiding.applier.state.current_revision == revision
    hiding.do(LeaseRevokeRequest(MINUTE), BOB)
    pass_time(hiding, POLL_SECONDS)
    response = hiding.answer(request_id)
    assert not isinstance(response, ErrorBody)
    assert b"former" not in encode(response) or request_.revision


@pytest.mark.parametrize(
    "request_",
    [
        PutRequest(HELD, lease=NEW, ignore_value=True),
        PutRequest(HELD, b"new", ignore_lease=True),
        PutTTLRequest(HELD, b"", 5, ignore_value=True),
    ],
)
def test_a_put_carries_nothing_over_from_the_key(hiding, request_):
    request_id = hiding.request(request_, deadline_ms=200)
    hiding.turn()
    assert hiding.error(request_id).number == KeyHidden.number


@pytest.mark.parametrize(
    "request_",
    [
        RangeRequest(b"a"),
        RangeRequest(b"health"),
        RangeRequest(b"event"),
        RangeRequest(b"a", HELD),
        RangeRequest(HELD + b"\0", b"x"),
        RangeRequest(**EVERYTHING, count_only=True),
        RangeRequest(**EVERYTHING, keys_only=True),
        RangeRequest(**EVERYTHING, limit=1),
        RangeRequest(**QUEUE, **BY_AGE, max_create_revision=9),
        enqueue(b"n/3"),
        leave_queue(b"n/", b"n/3", 9),
        TxnRequest((is_created_at(HELD, CREATED),), (DeleteRangeRequest(HELD),)),
        TxnRequest((is_created_at(b"a", 2),), (PutRequest(HELD),)),
        PutRequest(HELD),
        PutRequest(b"a", prev_kv=True),
        DeleteRangeRequest(**QUEUE),
        HashKVRequest(),
        ChildrenRequest(),
        HistoryRequest(HELD),
        LeasePageRequest(),
    ],
    ids=lambda each: type(each).__name__,
)
def test_other_calls_are_served_at_once(hiding, request_):
    assert not isinstance(hiding.do(request_), ErrorBody)


def test_a_read_of_a_compacted_revision_fails_at_once(hiding):
    hiding.do(CompactionRequest(CREATED + 1))
    assert hiding.do(RangeRequest(**QUEUE, revision=CREATED)).number == Compacted.number


@pytest.mark.parametrize(
    ("change", "values"),
    [
        (PutRequest(HELD, b"new", NEW), [b"new"]),
        (PutRequest(HELD, b"new"), [b"new"]),
        (DeleteRangeRequest(HELD), []),
        (PutRequest(HELD, b"new", MINUTE), None),
    ],
)
def test_the_wait_ends_when_the_key_leaves_the_old_lease(hiding, change, values):
    request_id = waiting(hiding, RangeRequest(**QUEUE))
    hiding.do(change, BOB)
    pass_time(hiding, POLL_SECONDS)
    found = hiding.answer(request_id).kvs if hiding.has_answer(request_id) else None
    assert (None if found is None else [each.value for each in found]) == values


@pytest.mark.parametrize("key", [b"a", b"fresh", b"f" * 600], ids=["old", "new", "long"])
def test_gets_and_ranges_show_a_key_that_is_put_on_an_old_lease_later(hiding, key):
    hiding.settle()
    hiding.do(PutRequest(key, b"later", MINUTE))
    for read in (RangeRequest(key), RangeRequest(key, b"g", limit=1), RangeRequest(key, b"g")):
        assert hiding.do(read).kvs[0].value == b"later"
    assert hiding.do(TxnRequest((is_created_at(key, 0),), (PutRequest(b"b"),))).succeeded is False
    waiting(hiding, RangeRequest(HELD))


def test_a_new_lease_with_the_old_id_hides_nothing(hiding):
    hiding.settle()
    again = (LeaseGrantRequest(60, MINUTE), PutRequest(HELD, b"new", MINUTE))
    store(hiding, LeaseRevokeRequest(MINUTE), *again)
    assert hiding.do(RangeRequest(**QUEUE)).kvs[0].value == b"new"


def test_the_client_learns_the_lease_and_the_time_left_before_its_deadline(hiding):
    request_id = waiting(hiding, TxnRequest((is_created_at(HELD, 0),)), deadline_ms=20_000)
    pass_time(hiding, 19.5)
    assert not hiding.has_answer(request_id)
    pass_time(hiding, 0.3)
    error = hiding.error(request_id)
    assert (error.number, error.code) == (KeyHidden.number, Code.UNAVAILABLE)
    assert error.retry == RetryClass.SAFE
    assert "42 s" in error.detail
    assert f"zetcdctl lease revoke {MINUTE:016x}" in error.detail


def test_the_time_left_begins_again_with_each_leader_and_ends_with_the_lease(hiding):
    service = hiding.gateway.service
    pass_time(hiding, 10)
    assert service.hidden_seconds(hiding.now) == 51
    hiding.step_node(LeaderInfo(TERM + 1, NODE, Role.LEADER))
    assert service.hidden_seconds(hiding.now) == 61
    hiding.do(LeaseRevokeRequest(MINUTE))
    pass_time(hiding, POLL_SECONDS)
    assert service.hidden_seconds(hiding.now) == 0
    assert hiding.gateway.wake_at() > hiding.now + POLL_SECONDS


def test_a_call_without_a_deadline_does_not_wait_for_ever(hiding):
    request_id = waiting(hiding, RangeRequest(HELD))
    pass_time(hiding, WAIT_SECONDS_MAX + 1)
    assert hiding.error(request_id).number == KeyHidden.number


def test_waiting_calls_leave_room_for_others_and_a_canceled_one_frees_its_place():
    stage = recovered(Stage(options_of(pending_requests_max=8)))
    stage.hello()
    sent = []
    for _ in range(10):
        sent.append(stage.request(RangeRequest(HELD)))
        stage.settle()
    assert [stage.error(each).number for each in sent[2:]] == [KeyHidden.number] * 8
    assert stage.do(RangeRequest(b"a")).count == 1
    stage.frame(ALICE, pack_frame(FrameType.CANCEL, sent[0], b""))
    pass_time(stage, POLL_SECONDS)
    waiting(stage, RangeRequest(HELD))


def test_a_stopping_member_sends_the_waiting_calls_away(hiding):
    request_id = waiting(hiding, PutRequest(HELD, prev_kv=True))
    hiding.gateway.drain(hiding.now, 2)
    hiding.turn(POLL_SECONDS)
    assert hiding.error(request_id).retry == RetryClass.SAFE


GUARDED = TxnRequest((is_created_at(HELD, CREATED),), (PutRequest(b"guarded"),))


def lose_leader(stage):
    stage.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER))


def test_a_member_that_is_cut_off_sends_away_the_calls_that_need_a_leader(hiding):
    sent = [waiting(hiding, each) for each in (GUARDED, RangeRequest(HELD))]
    local = waiting(hiding, RangeRequest(HELD, serializable=True))
    lose_leader(hiding)
    pass_time(hiding, 3 * hiding.options.election_timeout_seconds + POLL_SECONDS)
    sent.append(hiding.request_and_turn(GUARDED))
    errors = [hiding.error(each) for each in sent]
    assert {(each.number, each.retry) for each in errors} == {(NoLeader.number, RetryClass.SAFE)}
    assert not hiding.has_answer(local)
    assert hiding.applier.state.current_revision == CREATED + 1


def test_an_ordinary_election_fails_no_waiting_call(hiding):
    request_id = waiting(hiding, GUARDED)
    for term in (TERM + 1, TERM + 2):
        lose_leader(hiding)
        pass_time(hiding, 2.5 * hiding.options.election_timeout_seconds)
        hiding.follow(term)
    hiding.do(LeaseRevokeRequest(MINUTE), BOB)
    pass_time(hiding, POLL_SECONDS)
    assert hiding.answer(request_id).succeeded is False


def test_rejected_writes_are_no_sign_that_writes_fail(hiding):
    check = hiding.gateway.service.write_check
    for _ in range(5):
        assert check.check(hiding.now) is None
        request_id = hiding.request(PutRequest(HELD, prev_kv=True), deadline_ms=2_100)
        pass_time(hiding, 2)
        assert hiding.error(request_id).number == KeyHidden.number


def test_a_comparison_is_not_proposed_while_the_store_is_closed(hiding):
    hiding.gateway.service.set_backend(None)
    request_id = waiting(hiding, TxnRequest((is_created_at(HELD, CREATED),), (PutRequest(b"b"),)))
    hiding.gateway.service.set_backend(hiding.backend)
    pass_time(hiding, 1)
    assert not hiding.has_answer(request_id)


@pytest.mark.parametrize("is_announced", [True, False])
def test_a_forced_promotion_hides_keys_at_a_running_gateway(stage, is_announced):
    store(stage, *COPY)
    assert stage.do(RangeRequest(HELD)).count == 1
    record = StandbyRecord(is_forced=True)
    inherit(stage)
    with stage.backend.write() as transaction:
        save_record(transaction, record)
    stage.advance_to(stage.index + 1)
    if is_announced:
        stage.step_node(RoleChanged(record, stage.index))
        waiting(stage, PutRequest(HELD, prev_kv=True))
    waiting(stage, RangeRequest(**QUEUE, serializable=True))


def test_during_a_long_search_single_keys_are_decided_at_once_and_ranges_after_it(stage):
    recovered(stage, *(LeaseGrantRequest(600, 10 + each) for each in range(3 * STEP_RECORDS)))
    asked = ((b"a",), (HELD,), (b"a", b"b"), (b"n/", b"n0"))
    sent = [stage.request(RangeRequest(*each, serializable=True)) for each in asked]
    stage.turn()
    assert [stage.has_answer(each) for each in sent] == [True, False, False, False]
    stage.settle()
    assert [stage.has_answer(each) for each in sent] == [True, False, True, False]


def test_the_search_fails_no_call_in_a_cluster_that_was_never_recovered():
    stage = Stage(options_of(pending_requests_max=8))
    stage.hello()
    store(stage, *COPY, *(LeaseGrantRequest(60, 10 + each) for each in range(3 * STEP_RECORDS)))
    stage.gateway.service.set_backend(stage.backend)
    sent = [stage.request(RangeRequest(**QUEUE, serializable=True)) for _ in range(6)]
    stage.settle()
    assert [stage.answer(each).count for each in sent] == [1] * 6


@pytest.mark.parametrize("listed_max", [0, 700, 10_000])
def test_every_key_of_a_large_lease_is_hidden_however_few_are_listed(stage, listed_max):
    names = [b"p%04d" % each for each in range(2 * STEP_RECORDS + 1)]
    recovered(stage, *(PutRequest(each, b"", MINUTE) for each in names))
    keys = HiddenKeys(listed_max)
    with stage.backend.read() as transaction:
        while keys.is_searching:
            keys.advance(transaction)
        assert all(keys.first_among(transaction, [Revealed(e, e + b"\0")]) for e in names)
        assert keys.first_among(transaction, [Revealed(b"a", b"n")]) is None


def test_a_range_over_unlisted_keys_names_each_lease_that_it_waits_for(stage):
    recovered(stage, LeaseGrantRequest(30, 4), PutRequest(b"n/2", b"", 4))
    keys, named = HiddenKeys(listed_max=0), []
    for _ in range(3):
        with stage.backend.read() as transaction:
            while keys.is_searching:
                keys.advance(transaction)
            hidden = keys.first_among(transaction, [Revealed(**QUEUE)])
        named.append(hidden and hidden.lease)
        store(stage, LeaseRevokeRequest(named[-1] or NEW))
    assert named == [MINUTE, 4, None]


def test_a_range_over_many_keys_that_have_just_ended_is_served(stage):
    names = [b"p%04d" % each for each in range(STEP_RECORDS + 1)]
    recovered(stage, *(PutRequest(each, b"", MINUTE) for each in names)).settle()
    store(stage, DeleteRangeRequest(b"p", b"q"))
    request_id = stage.request(RangeRequest(b"p", b"q"))
    stage.settle()
    pass_time(stage, POLL_SECONDS)
    assert stage.answer(request_id).count == 0


# --- the etcd API ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("KV/Range", pb.RangeRequest(**QUEUE)),
        ("KV/RangeStream", pb.RangeRequest(**QUEUE)),
        ("/v3electionpb.Election/Leader", v3election_pb2.LeaderRequest(name=b"n")),
        ("/v3electionpb.Election/Observe", v3election_pb2.LeaderRequest(name=b"n")),
        (
            "/v3electionpb.Election/Campaign",
            v3election_pb2.CampaignRequest(name=b"n", lease=MINUTE),
        ),
        ("/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"n", lease=MINUTE)),
        (
            "/v3electionpb.Election/Proclaim",
            v3election_pb2.ProclaimRequest(leader=v3election_pb2.LeaderKey(key=HELD, rev=CREATED)),
        ),
    ],
)
def test_no_grpc_call_confirms_the_former_holder(path, message):
    stage = recovered(EtcdStage())
    peer = stage.peer()
    stream = stage.begin(peer, path, message)
    pass_time(stage, 8)
    assert [each for each in peer.frames if each.stream_id == stream] == []
    assert stage.gateway.facts()["pending"] == 1


def test_a_new_contender_queues_behind_the_hidden_key():
    stage = recovered(EtcdStage())
    peer = stage.peer()
    stream = stage.begin(peer, "/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"n", lease=NEW))
    stage.finish()
    assert not stage.has_ended(peer, stream)
    assert [e.request.key for e in stage.to_watch if isinstance(e, WatchForward)] == [HELD]


def test_a_json_write_does_not_stay_at_a_member_that_is_cut_off():
    stage = recovered(EtcdStage())
    put = {"key": base64.b64encode(HELD).decode(), "prev_kv": True}
    number = stage.post("/v3/kv/put", json.dumps(put))
    pass_time(stage, 1)
    lose_leader(stage)
    pass_time(stage, 3 * stage.options.election_timeout_seconds + POLL_SECONDS)
    assert json.loads(stage.body_of(number))["message"] == NoLeader.text


def test_a_json_call_waits_and_then_gets_the_whole_reason():
    stage = recovered(EtcdStage())
    number = stage.post("/v3/kv/range", json.dumps({"key": base64.b64encode(HELD).decode()}))
    pass_time(stage, 8)
    assert not stage.heard[number]
    pass_time(stage, WAIT_SECONDS_MAX - 7)
    error = json.loads(stage.body_of(number))
    assert error["code"] == Code.UNAVAILABLE
    assert error["message"].startswith(KeyHidden.text)
    assert error["message"].endswith(f"{MINUTE:016x}")
