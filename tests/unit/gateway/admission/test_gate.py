"""Tests that a member serves requests only from a store that it can trust.

A member also returns a permanent error only after a quorum has confirmed it.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import (
    ALICE,
    ASKING,
    BOB,
    MEMBERS,
    NODE,
    TERM,
    Stage,
    almost_full,
    members_of,
    options_of,
)
from tests.unit.gateway.transport.http.browser import request_of
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.errors import (
    NotCapable,
    PermissionDenied,
    RetryClass,
    TimeoutWaitAppliedIndex,
    Unhealthy,
    UserEmpty,
)
from zetcd.health.serving import Requirement
from zetcd.messages.auth import UserListRequest
from zetcd.messages.browse import ChildrenRequest
from zetcd.messages.client import ErrorBody, FrameType, pack_frame
from zetcd.messages.cluster import (
    HashKVRequest,
    MemberRemoveRequest,
    SnapshotReadRequest,
    StatusRequest,
)
from zetcd.messages.codec import encode
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseLeasesRequest
from zetcd.messages.node import (
    ActorRole,
    AuthChanged,
    ChangeMember,
    LeaderInfo,
    MemberTable,
    Origin,
    ProposalBatch,
    Propose,
    RaftStatusRequest,
    ReadIndex,
    ReadIndexResult,
    Role,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.watch import WatchCreateRequest

LOCAL = RangeRequest(b"a", serializable=True)
DATA = (
    LOCAL,
    RangeRequest(b"a"),
    HashKVRequest(),
    SnapshotReadRequest(),
    LeaseLeasesRequest(),
    UserListRequest(),
    ChildrenRequest(serializable=True),
    TxnRequest((), (LOCAL,)),
)
NEW_LOG = LeaderInfo(0, 0, Role.FOLLOWER, is_recovering=True, serves_from=None)


def entry_of(*requests) -> Propose:
    """Return a proposal that originates from another member."""
    origin = Origin(NODE + 1, ActorRole.GATEWAY, 0, 1)
    return Propose(0, encode(ProposalBatch(origin, 1, requests, is_internal=True)))


class Rebuild:
    """Gives a running gateway an empty store, as the apply actor does when it cannot trust the old one."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        stage.backend = MemoryBackend()
        initialise(stage.backend, Identity(77, NODE), MEMBERS)
        stage.applier = Applier(stage.backend, Lessor(), ApplierOptions(NODE))
        self.index = 0
        stage.restart(ActorRole.APPLY)
        stage.gateway.service.set_backend(None)
        stage.gateway.service.set_backend(stage.backend)

    def replay(self, *entries: Propose) -> None:
        stage = self.stage
        for each in entries:
            self.index += 1
            entry = LogEntry(EntryType.NORMAL, TERM, self.index, each.data)
            stage.applier.apply_entries([entry], stage.now)
        stage.step_node(AuthChanged(0))
        for _ in range(50):
            stage.turn()


class EmptyStage(Stage):
    """A member that has lost its disk and has no leader."""

    def step_node(self, message) -> None:
        is_first = message == LeaderInfo(0, 0, Role.FOLLOWER)
        super().step_node(NEW_LOG if is_first else message)


@pytest.fixture
def stage() -> Stage:
    stage = Stage()
    stage.hello()
    return stage


def probe(stage: EtcdStage, path: str) -> bytes:
    number = stage.connect(request_of("GET", path).encode())
    stage.finish()
    return stage.body_of(number)


# --- preconditions for reads ------------------------------------------------------------------------


def test_a_transaction_with_nothing_but_compares_sees_what_was_acknowledged(stage):
    is_there = Compare(CompareResult.GREATER, CompareTarget.VERSION, b"a", 0)
    txn = stage.request_and_turn(TxnRequest((is_there,)))
    stage.commit(entry_of(PutRequest(b"a")))
    stage.confirm()
    assert stage.answer(txn).succeeded


def test_a_read_keeps_its_index_while_the_store_is_rebuilt(stage):
    old, new = entry_of(PutRequest(b"a", b"old")), entry_of(PutRequest(b"a", b"new"))
    stage.commit(old)
    read = stage.request_and_turn(RangeRequest(b"a"))
    [question] = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, 2))
    stage.turn()
    stage.commit(new)
    # The read is unblocked, but the store is replaced before the read executes.
    stage.reach()
    rebuild = Rebuild(stage)
    rebuild.replay(old)
    assert not stage.has_answer(read)
    rebuild.replay(new)
    assert stage.answer(read).kvs[0].value == b"new"


@pytest.mark.slow
def test_a_long_read_continues_only_in_a_store_that_is_as_far(stage):
    entries = [
        entry_of(*(PutRequest(b"k%d/%04d" % (part, each)) for each in range(3_000)))
        for part in range(2)
    ]
    whole = Stage()
    whole.hello()
    for each in (stage, whole):
        each.commit(*entries)
    read = stage.request_and_turn(HashKVRequest())
    assert not stage.has_answer(read)
    rebuild = Rebuild(stage)
    rebuild.replay(entries[0])
    assert not stage.has_answer(read)
    rebuild.replay(entries[1])
    assert stage.answer(read) == whole.do(HashKVRequest())


def test_a_replay_serves_nothing_older_than_the_log_had_and_needs_no_quorum():
    stage = Stage(has_leader=False)
    stage.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER, serves_from=2))
    stage.hello()
    stage.commit(entry_of(PutRequest(b"a", b"old")))
    impatient = stage.request(LOCAL, deadline_ms=100)
    read, _ = stage.request(LOCAL), stage.request(SnapshotReadRequest())
    stage.turn(0.2)
    assert stage.error(impatient).number == TimeoutWaitAppliedIndex.number
    assert not stage.has_answer(read)
    assert not stage.snapshot_reads
    stage.commit(entry_of(PutRequest(b"a", b"new")))
    stage.reach()
    stage.turn()
    assert stage.answer(read).kvs[0].value == b"new"
    assert [each.needed_index for each in stage.snapshot_reads] == [2]


def test_a_snapshot_has_what_was_acknowledged_if_a_quorum_can_say(stage):
    stage.request_and_turn(SnapshotReadRequest())
    stage.advance_to(3)
    stage.confirm()
    assert [each.needed_index for each in stage.snapshot_reads] == [3]
    stage.request_and_turn(SnapshotReadRequest())
    stage.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER))
    stage.turn()
    assert len(stage.snapshot_reads) == 2


# --- members with no data to serve ------------------------------------------------------------------


@pytest.mark.parametrize("asked", [*DATA, MemberRemoveRequest(7)], ids=type)
def test_an_empty_member_gives_no_data(asked):
    stage = EmptyStage(has_leader=False)
    stage.hello()
    error = stage.error(stage.request_and_turn(asked))
    assert (error.number, error.retry) == (Unhealthy.number, RetryClass.SAFE)
    assert "has not caught up" in error.detail


def test_an_empty_member_gives_its_status():
    stage = EmptyStage(has_leader=False)
    stage.hello()
    stage.request_and_turn(StatusRequest())
    assert stage.taken(RaftStatusRequest)


def test_a_new_log_serves_once_it_has_a_read_index_even_without_a_vote():
    stage = EmptyStage(has_leader=False)
    stage.hello()
    stage.step_node(LeaderInfo(TERM, NODE + 1, Role.FOLLOWER, is_recovering=True, serves_from=None))
    read, admitted = stage.request_and_turn(LOCAL), []
    stage.gateway.service.gate.admit(Requirement.CURRENT, stage.now, admitted.append)
    assert not admitted
    stage.commit(entry_of(PutRequest(b"a", b"1")))
    stage.confirm()
    assert stage.answer(read).kvs[0].value == b"1"
    assert admitted == [None]


def test_whoever_waits_at_the_gate_is_told_at_the_deadline(stage):
    stage.step_node(LeaderInfo(TERM, NODE, Role.LEADER, serves_from=9))
    gate, told = stage.gateway.service.gate, []
    gate.admit(Requirement.CURRENT, stage.now, told.append)
    gate.confirm(stage.now, stage.now + 1, told.append, awaits_leader=True)
    stage.turn(60)
    stage.confirm()
    assert [type(told[0]), *told[1:]] == [Unhealthy, False]


@pytest.mark.parametrize("asked", [*DATA, PutRequest(b"a")], ids=type)
def test_a_member_that_contradicts_the_leader_is_silent(stage, asked):
    stage.step_node(LeaderInfo(TERM, NODE + 1, Role.FOLLOWER, contradiction="it has other entries"))
    error = stage.error(stage.request_and_turn(asked))
    assert error.retry == RetryClass.SAFE
    assert "it has other entries" in error.detail


@pytest.mark.parametrize(
    ("serves_from", "contradiction", "reason"),
    [(9, "", b"and has applied 0 of 9 entries"), (0, "it has other entries", b"other entries")],
)
def test_a_member_that_serves_no_data_is_alive_and_not_ready(serves_from, contradiction, reason):
    stage = EtcdStage()
    stage.step_node(
        LeaderInfo(TERM, NODE, Role.LEADER, serves_from=serves_from, contradiction=contradiction)
    )
    stage.reach = lambda: None
    for path in ("/readyz/serializable_read", "/readyz/linearizable_read", "/health"):
        assert reason in probe(stage, path)
    assert probe(stage, "/livez") == b"ok\n"
    assert b'"health":"true"' in probe(stage, "/health?serializable=true")


def test_a_contradicted_member_that_has_ended_its_streams_is_not_stopping():
    stage = EtcdStage()
    stage.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER, contradiction="it has other entries"))
    stage.gateway.close_clients()
    assert probe(stage, "/livez") == b"ok\n"
    assert b"other entries" in probe(stage, "/readyz/serializable_read")


# --- users and roles during a store rebuild ---------------------------------------------------------


def test_a_store_from_before_the_users_authorizes_nobody():
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    rebuild = Rebuild(stage)
    removal = stage.request(MemberRemoveRequest(7), BOB)
    rebuild.replay()
    assert not stage.taken(ChangeMember)
    rebuild.replay(entry_of(*SCENE, GRANT, ENABLE))
    stage.confirm()
    assert stage.error(removal, BOB).number == UserEmpty.number


def test_a_store_from_before_a_permission_ends_no_watch():
    stage = GuardedStage(*SCENE, ENABLE)
    stage.change(GRANT)
    stage.step_node(AuthChanged(2))
    stage.frame(ALICE, pack_frame(FrameType.WATCH, 1001, encode(WatchCreateRequest(1001, b"a"))))
    stage.settle()
    assert stage.to_watch
    rebuild = Rebuild(stage)
    rebuild.replay(entry_of(*SCENE, ENABLE))
    rebuild.replay(entry_of(GRANT))
    assert not [body for _, body in stage.received() if isinstance(body, ErrorBody)]


# --- rejections -------------------------------------------------------------------------------------


def test_an_old_member_table_refuses_no_fence():
    stage = Stage()
    stage.step_node(members_of(2, 2, 2))
    secret = stage.hello(ALICE, ASKING).fence_secret
    assert stage.do(FenceRequest(secret, 1)).number == NotCapable.number
    fence = stage.request_and_turn(FenceRequest(secret, 1))
    stage.step_node(members_of(3, 3, 3))
    stage.settle()
    assert isinstance(stage.answer(fence), FenceResponse)


def test_without_a_quorum_no_refusal_of_a_fence_is_final():
    stage = Stage(has_leader=False)
    stage.step_node(members_of(2, 2, 2))
    secret = stage.hello(ALICE, ASKING).fence_secret
    error = stage.error(stage.request_and_turn(FenceRequest(secret, 1)))
    assert error.retry == RetryClass.SAFE
    assert "fences need every member" in error.detail


def test_a_member_that_has_not_applied_a_compaction_raises_no_alarm():
    stage = almost_full()
    stage.turn(1.0)
    put = stage.request_and_turn(PutRequest(b"b"))
    assert not stage.proposals()
    stage.commit(entry_of(DeleteRangeRequest(b"a"), PutRequest(b"c"), CompactionRequest(4)))
    while stage.applier.is_compacting:
        stage.applier.compact_step(100)
    stage.settle()
    assert isinstance(stage.answer(put), PutResponse)


def test_a_learner_that_was_promoted_takes_the_write(stage):
    stage.become_learner()
    put = stage.request_and_turn(PutRequest(b"a"))
    stage.step_node(MemberTable(MEMBERS))
    stage.settle()
    assert isinstance(stage.answer(put), PutResponse)


def test_a_hash_of_a_revision_that_another_member_has_waits_for_it(stage):
    asked = stage.request_and_turn(HashKVRequest(2))
    stage.commit(entry_of(PutRequest(b"a")))
    stage.settle()
    assert stage.answer(asked).hash_revision == 2


def test_a_serializable_read_is_not_denied_by_old_permissions():
    stage = GuardedStage(*SCENE, ENABLE)
    assert stage.do(LOCAL).number == PermissionDenied.number
    read = stage.request_and_turn(LOCAL)
    stage.change(GRANT)
    stage.settle()
    assert not isinstance(stage.answer(read), ErrorBody)


def test_a_request_that_is_wrong_by_itself_is_refused_at_once():
    stage = Stage(replace(options_of(), txn_ops_max=1), has_leader=False)
    stage.hello()
    error = stage.error(stage.request_and_turn(TxnRequest((), (LOCAL, LOCAL))))
    assert error.retry == RetryClass.NEVER
