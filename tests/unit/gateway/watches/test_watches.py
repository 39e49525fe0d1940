"""Tests for behavior common to all watch streams: bursts, limits, permissions and watch actor restarts."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE
from tests.unit.gateway.stage import MEMBERS, NODE, TERM
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from tests.unit.gateway.watches.stage import (
    GO_AGENT,
    GO_CLIENT,
    PROGRESS,
    GrpcStage,
    NativeStage,
    cancel,
    create,
)
from zetcd.api.http2.frames import WINDOW_UPDATE
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.watch.request import REMOVALS_PER_ITERATION_MAX
from zetcd.errors import AuthOldRevision, Code, PermissionDenied
from zetcd.gateway.etcd.proto import v3election_pb2
from zetcd.gateway.native import watch_frames
from zetcd.gateway.watches import watches
from zetcd.gateway.watches.pacing import WAITING_BYTES_MAX, Pacing
from zetcd.gateway.watches.watches import RUN_CONFIRMED_MAX
from zetcd.messages.auth import (
    RoleAddRequest,
    RoleRevokePermissionRequest,
    UserChangePasswordRequest,
)
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.node import LeaderInfo, ReadIndex, ReadIndexResult, Role
from zetcd.messages.watch import WatchCreateRequest

PUT = PutRequest(b"a")
REVOKE = RoleRevokePermissionRequest("ra", b"a", b"b")
OBSERVE = "/v3electionpb.Election/Observe"
MANY = 2_500


@pytest.fixture(params=[NativeStage, GrpcStage])
def kind(request):
    return request.param


# --- bursts -----------------------------------------------------------------------------------------


def test_a_burst_is_taken_in_slices_and_in_turn_with_other_clients(kind):
    stage = kind()
    crowd, other = stage.client(), stage.client()
    crowd.send(*[create(b"k", start_revision=9)] * MANY)
    stage.turn()
    other.send(create(start_revision=9))
    stage.turn()
    stage.serve_watch()
    stage.turn()
    assert [each.what for each in other.read()] == ["created"]
    stage.run()
    assert [each.watch_id for each in crowd.read()] == list(range(MANY))
    assert stage.turn_messages_max <= watches.MESSAGES_PER_ITERATION_MAX
    crowd.disconnect()
    stage.turn()
    stage.serve_watch()
    assert stage.watchers_count == 1
    assert stage.hub.watchers_total == 1 + MANY - REMOVALS_PER_ITERATION_MAX
    assert stage.hub.next_timer(stage.now) == stage.now
    stage.hub.check()
    stage.run()
    assert stage.hub.watchers_total == 1


def test_requests_wait_while_watch_answers_nothing_or_takes_nothing(kind):
    stage = kind()
    client = stage.client()
    client.send(*[create(start_revision=9)] * MANY, *map(cancel, range(MANY)))
    stage.gateway.watches.has_capacity = False
    stage.turn()
    assert not stage.to_watch
    assert stage.gateway.wake_at() > stage.now
    stage.gateway.watches.has_capacity = True
    for _ in range(30):
        stage.turn()
    assert stage.watchers_count == watches.OUTSTANDING_MAX
    stage.run()
    assert [each.what for each in client.read()] == ["created"] * MANY + ["canceled"] * MANY


def test_a_grpc_client_gets_no_window_while_its_requests_wait():
    stage = GrpcStage()
    client = stage.client()

    def updates_count():
        frames = client.peer.frames
        return sum(
            each.kind == WINDOW_UPDATE and each.stream_id == client.stream for each in frames
        )

    # These requests are small enough to fill the gateway's queue before they exhaust the flow-control window.
    client.send(*[create()] * 1_000)
    stage.run(has_quorum=False)
    client.send(create(bytes(stage.gateway.transport.options.stream_window_bytes // 2)))
    stage.run(has_quorum=False)
    assert updates_count() == 0
    stage.run()
    assert (updates_count(), len(client.read())) == (1, 1_001)


@pytest.mark.interpreted
def test_too_many_waiting_requests_end_only_the_session_with_the_most(kind, monkeypatch):
    monkeypatch.setattr(watches, "HELD_BYTES_MAX", 100_000)
    stage = kind()
    crowd, other = stage.client(), stage.client()
    crowd.send(create(bytes(90_000)))
    other.send(create(bytes(20_000)))
    stage.run()
    assert (crowd.read(), crowd.has_ended) == ([], True)
    assert (len(other.read()), other.has_ended) == (1, False)
    assert stage.gateway.refusals() == {"watch-requests": 1}


def open_streams(stage, client, count):
    for number in range(1, count + 1):
        body = encode(WatchCreateRequest(number, b"a", start_revision=2))
        stage.gateway.step_client(client.id, pack_frame(FrameType.WATCH, number, body), stage.now)


def test_responses_wait_for_a_native_client_whose_pipe_is_full():
    stage = NativeStage()
    client = stage.client()
    open_streams(stage, client, MANY)
    for _ in range(25):
        ready = stage.gateway.ready(stage.now)
        stage.to_watch += ready.to_watch
        stage.serve_watch()
        for _, frame in ready.frames:
            stage.gateway.send_failed(client.id, frame, stage.now, is_gone=False)
    stage.run()
    assert (len(client.read()), client.has_ended) == (MANY, False)


@pytest.mark.interpreted
def test_too_many_waiting_events_end_only_the_native_session_with_the_most(monkeypatch):
    monkeypatch.setattr(watch_frames, "FRAME_BYTES_MAX", 2_000_000)
    stage = NativeStage()
    crowd, other = stage.client(), stage.client()
    open_streams(stage, crowd, 50)
    other.send(create())
    stage.run()
    stage.store([PutRequest(b"a", bytes(90_000))])
    stage.run()
    assert len(crowd.read()) < 100
    assert (len(other.read()), crowd.has_ended, other.has_ended) == (2, True, False)
    assert stage.gateway.refusals() == {"slow-clients": 1}


def test_watch_is_held_back_only_while_clients_read_what_waits():
    pacing, much = Pacing(), 2 * WAITING_BYTES_MAX
    assert pacing.can_send_more(WAITING_BYTES_MAX, 0.0)
    for second in range(5):
        assert not pacing.can_send_more(much - second * 2_000_000, second * 0.9)
    assert pacing.can_send_more(much - 8_000_000, 5.0)


# --- limits, permissions, restarts ------------------------------------------------------------------


def test_a_watcher_too_many_is_refused_and_counted(kind):
    stage = kind(session_watches_max=2)
    crowd, other = stage.client(), stage.client()
    crowd.send(create(), create(), create())
    other.send(create())
    stage.run()
    told = ["created", "created"] + (["refused"] if kind is GrpcStage else [])
    assert [each.what for each in crowd.read()] == told
    assert crowd.has_ended == (kind is NativeStage)
    assert [each.what for each in other.read()] == ["created"]
    assert stage.gateway.refusals() == {"watches": 1}


def test_a_watcher_that_loses_its_permission_while_it_is_created_gets_no_event(kind):
    stage = kind()
    stage.change_users(*SCENE, GRANT, ENABLE)
    client = stage.client(stage.token_of("al"))
    client.send(create(start_revision=2))
    stage.turn()
    stage.store([REVOKE, PUT])
    stage.run()
    assert [each.what for each in client.read()] == ["created", "canceled"][
        : 1 + (kind is GrpcStage)
    ]
    assert stage.watchers_count == stage.hub.watchers_total == 0


def set_hash(password_hash):
    return UserChangePasswordRequest("al", password_hash=password_hash)


@pytest.mark.parametrize(
    ("first", "changes", "survives"),
    [
        (b"1", [set_hash(b"1")], True),
        (b"1", [set_hash(b"2"), set_hash(b"2")], False),
        (b"1", [set_hash(b"1"), REVOKE], False),
        (b"", [set_hash(b"")], False),
    ],
)
def test_a_watcher_outlives_only_an_unchanged_password(kind, first, changes, survives):
    stage = kind()
    stage.change_users(*SCENE, GRANT, set_hash(first), ENABLE)
    client = stage.client(stage.token_of("al"))
    client.send(create())
    stage.run()
    assert stage.watchers_count == 1
    stage.change_users(*changes, PUT)
    stage.restart_watch()
    stage.run()
    assert any(each.events for each in client.read()) is survives
    assert stage.watchers_count == survives


@pytest.mark.parametrize(
    ("change", "error"), [(set_hash(b"2"), AuthOldRevision), (REVOKE, PermissionDenied)]
)
@pytest.mark.parametrize("metadata", [[GO_AGENT], [GO_AGENT, GO_CLIENT], []])
def test_a_watcher_like_the_proxys_is_revoked_in_a_form_that_it_passes_on(change, error, metadata):
    stage = GrpcStage()
    stage.change_users(*SCENE, GRANT, ENABLE)
    client = stage.client(stage.token_of("al"), *metadata)
    client.send(create(prev_kv=True, progress_notify=True), create(prev_kv=True))
    stage.run()
    stage.change_users(change)
    stage.run()
    shared, plain = client.responses()[2:]
    assert all(each.canceled and error.text in each.cancel_reason for each in (shared, plain))
    assert (shared.compact_revision, plain.compact_revision) == (int(metadata == [GO_AGENT]), 0)


def test_watchers_are_authorized_again_in_slices_and_before_their_events():
    stage = GrpcStage()
    stage.change_users(*SCENE, GRANT, ENABLE)
    client = stage.client(stage.token_of("al"))
    client.send(*[create(b"a1")] * 1_200, create())
    stage.run()
    client.read()
    stage.change_users(REVOKE)
    stage.turn()
    assert len(client.read()) == watches.AUTHORIZED_WATCHERS_MAX
    stage.store([PUT])
    stage.run()
    assert {each.what for each in client.read()} == {"canceled"}
    assert stage.watchers_count == stage.hub.watchers_total == 0


def test_a_restart_of_watch_keeps_the_order_of_unanswered_requests(kind):
    stage = kind()
    client = stage.client()
    client.send(create(watch_id=7))
    stage.run()
    client.send(
        cancel(7), create(watch_id=7, start_revision=2), create(start_revision=2), cancel(8)
    )
    stage.turn()
    stage.restart_watch()
    stage.run()
    stage.store([PUT])
    stage.run()
    assert [each[:2] for each in client.read()] == [
        ("created", 7),
        ("canceled", 7),
        ("created", 7),
        ("created", 8),
        ("canceled", 8),
        ("events", 7),
    ]


# --- Observe ----------------------------------------------------------------------------------------


def observe(stage, *metadata):
    peer = stage.peer()
    request = v3election_pb2.LeaderRequest(name=b"a").SerializeToString()
    peer.send(headers(1, header_block(OBSERVE, *metadata)), data(1, message(request), is_last=True))
    stage.run()
    return peer


def observed(stage, peer):
    return [each.kv.value for each in stage.messages(peer, 1, v3election_pb2.LeaderResponse)]


@pytest.fixture
def elected():
    stage = GrpcStage()
    stage.change_users(*SCENE, GRANT, ENABLE, PutRequest(b"a/1", b"0"))
    stage.token = (b"token", stage.token_of("al").encode())
    return stage


def test_observe_is_one_watcher_of_its_user_however_often_the_value_changes(elected):
    elected.change_users(LimitSetRequest(Limit(user="al", watches=1)))
    first = observe(elected, elected.token)
    for value in (b"1", b"2"):
        elected.now += 1
        second = observe(elected, elected.token)
        assert (second.status(1)[0], observed(elected, second)) == (Code.RESOURCE_EXHAUSTED, [])
        elected.store([PutRequest(b"a/1", value)])
        elected.run()
    assert observed(elected, first) == [b"0", b"1", b"2"]
    elected.gateway.transport.lost(first.number)
    elected.run()
    assert elected.watchers_count == elected.hub.watchers_total == 0


def test_observe_outlives_a_restart_of_watch_but_not_its_permission(elected):
    peer = observe(elected, elected.token)
    elected.restart_watch()
    elected.store([PutRequest(b"a/1", b"1")])
    elected.run()
    elected.store([REVOKE, PutRequest(b"a/1", b"secret")])
    elected.run()
    assert observed(elected, peer) == [b"0", b"1"]
    assert peer.status(1)[0] == Code.PERMISSION_DENIED


def test_observe_ends_without_a_leader_if_it_has_asked_for_one(elected):
    needy = observe(elected, elected.token, (b"hasleader", b"true"))
    patient = observe(elected, elected.token)
    elected.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER))
    elected.turn(3.1)
    assert needy.status(1) == (Code.UNAVAILABLE, "etcdserver: no leader")
    assert not elected.has_ended(patient, 1)


def behind_with_a_watcher(kind):
    """Set up a watcher, then simulate a raft actor restart that leaves some entries unapplied."""
    stage = kind()
    stage.change_users(*SCENE, GRANT, ENABLE)
    client = stage.client(stage.token_of("al"))
    client.send(create())
    stage.run()
    assert [each.what for each in client.read()] == ["created"]
    stage.step_node(LeaderInfo(TERM, NODE, Role.LEADER, serves_from=stage.index + 3))
    return stage, client


def test_a_member_that_is_behind_shows_no_event_after_a_revocation(kind):
    stage, client = behind_with_a_watcher(kind)
    stage.change_users(REVOKE)
    stage.store([PUT])
    stage.run(has_quorum=False)
    assert not client.read()
    assert client.has_ended


@pytest.mark.parametrize("is_revoked", [True, False])
def test_watchers_are_authorized_again_when_the_member_has_caught_up(kind, is_revoked):
    stage, client = behind_with_a_watcher(kind)
    stage.change_users(REVOKE if is_revoked else RoleAddRequest("new"))
    stage.run(has_quorum=False)
    assert stage.watchers_count == 1
    for _ in range(2):
        stage.store([PutRequest(b"other")])
    stage.run()
    assert stage.watchers_count == (not is_revoked)
    stage.store([PUT])
    stage.run()
    assert any(each.events for each in client.read()) != is_revoked


# --- read index -----------------------------------------------------------------------------------


@pytest.fixture(params=[NativeStage, GrpcStage])
def stage(request):
    return request.param(ping_interval=60.0)


def answer_with_next_entry(stage):
    """Respond to the read index request with an index that this member has not applied yet."""
    (question,) = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, stage.index + 1))


def wait(stage, seconds):
    for _ in range(seconds):
        stage.turn(1.0)
        stage.run(has_quorum=False)


def test_a_write_that_the_member_has_not_applied_is_not_delivered(stage):
    client = stage.client()
    client.send(create())
    stage.run(has_quorum=False)
    answer_with_next_entry(stage)
    # The watch is not created until the entry is applied, no matter how long that takes.
    wait(stage, 8)
    assert client.read() == []
    stage.store([PUT])
    stage.run()
    stage.store([PUT])
    stage.run()
    assert client.read() == [("created", 0, 2, ()), ("events", 0, 3, (3,))]


def test_new_watchers_share_an_index_that_was_asked_for_after_they_came(stage):
    early, late = stage.client(), [stage.client() for _ in range(20)]
    early.send(create())
    stage.run(has_quorum=False)
    for client in (early, *late):
        client.send(create(), create())
    for count in (1, 41, 43):
        assert stage.confirm_reads() == 1
        stage.turn()
        stage.reach()
        stage.run(has_quorum=False)
        assert stage.watchers_count == count


@pytest.mark.parametrize("leader", [0, NODE + 1])
def test_without_an_index_a_watcher_begins_locally_after_a_while(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER))
    client = stage.client()
    client.send(create())
    stage.run(has_quorum=False)
    wait(stage, 2)
    assert client.read() == []
    wait(stage, 1)
    assert client.read() == [("created", 0, 1, ())]


def begin_run(stage):
    """Return a client that has created a series of watchers, each of which waited for a read index."""
    client = stage.client()
    for _ in range(RUN_CONFIRMED_MAX):
        assert waits_for_index(stage, client)
    return client


def waits_for_index(stage, client, count=1):
    before = stage.watchers_count
    client.send(*[create()] * count)
    stage.run(has_quorum=False)
    has_waited = stage.watchers_count == before
    stage.run()
    return has_waited


def test_a_long_run_of_watchers_needs_no_more_indexes_and_misses_no_event():
    stage = GrpcStage()
    client = begin_run(stage)
    for _ in range(20):
        stage.store([PUT])
        assert not waits_for_index(stage, client)
    responses, last = client.read(), stage.gateway.service.header().revision
    began = {each.watch_id: each.revision for each in responses if each.what == "created"}
    assert list(began.values())[RUN_CONFIRMED_MAX:] == list(range(2, last + 1))
    for watch_id, revision in began.items():
        events = [at for each in responses if each.watch_id == watch_id for at in each.events]
        assert events == list(range(revision + 1, last + 1))


@pytest.mark.parametrize("case", ["pause", "cancellation", "burst", "other stream", "native"])
def test_a_watcher_outside_a_run_waits_for_an_index(case):
    stage = NativeStage() if case == "native" else GrpcStage()
    client = begin_run(stage)
    if case == "pause":
        wait(stage, 2)
    elif case == "cancellation":
        client.send(cancel(0))
        stage.run()
    elif case == "other stream":
        client = stage.client()
    assert waits_for_index(stage, client, 2 if case == "burst" else 1)


def test_a_watcher_from_a_revision_needs_no_index(stage):
    client = stage.client()
    client.send(create(start_revision=1))
    stage.run(has_quorum=False)
    assert client.read() == [("created", 0, 1, ())]
    assert not stage.taken(ReadIndex)


def test_requests_stay_behind_a_creation_that_waits(stage):
    client = stage.client()
    client.send(create(watch_id=7), cancel(7), create(watch_id=7, start_revision=1), PROGRESS)
    stage.run(has_quorum=False)
    assert client.read() == []
    stage.run()
    assert [each[:2] for each in client.read()] == [
        ("created", 7),
        ("canceled", 7),
        ("created", 7),
        ("progress", -1),
    ]


def test_a_watch_actor_whose_store_is_rebuilt_begins_at_the_confirmed_revision(stage):
    stage.store([PUT, PUT])
    stage.history.backend = MemoryBackend()
    initialise(stage.history.backend, Identity(77, NODE), MEMBERS)
    stage.restart_watch()
    client = stage.client()
    client.send(create(), create(), cancel(1), create(start_revision=2), cancel(2), PROGRESS)
    stage.run()
    assert {each.revision for each in client.read()} == {3}
    stage.history.backend = stage.backend
    stage.run()
    assert client.read() == [("progress", -1, 3, ())]


def test_only_the_created_response_is_ahead_of_a_watcher_that_catches_up(stage):
    stage.store([PUT] * 1_500)
    client = stage.client()
    client.send(create(start_revision=2))
    stage.run()
    assert [(each.revision, len(each.events)) for each in client.read()] == [
        (1_501, 0),
        (1_001, 1_000),
        (1_501, 500),
    ]
