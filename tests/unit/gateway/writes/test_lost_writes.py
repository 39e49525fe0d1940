"""Tests that a gateway proposes a write again only if it can never commit, and its client still waits."""

import pytest
from msgspec.structs import replace

from tests.unit.gateway.stage import ALICE, ASKING, MEMBERS, NODE, TERM, Stage
from zetcd.errors import LeaderChanged, RetryClass
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.messages.node import (
    ActorRole,
    ApplyReached,
    LeaderInfo,
    MemberTable,
    ProposalBatch,
    ProposeRefused,
    Role,
)

PUT = PutRequest(b"k", b"v")
decode = decoder_of(ProposalBatch).decode


@pytest.fixture
def stage():
    stage = Stage()
    stage.step_node(MemberTable(MEMBERS, log_version=4))
    stage.follow(TERM)
    stage.hello(hello=ASKING)
    return stage


def send(stage, request=PUT, **options):
    request_id = stage.request(request, **options)
    stage.turn()
    (proposal,) = stage.proposals()
    return request_id, proposal


def assert_unknown(stage, request_id, **options):
    stage.begin_term(TERM + 1, seconds=2, **options)
    assert not stage.proposals()
    assert stage.error(request_id).retry == RetryClass.AMBIGUOUS


def test_a_lost_write_is_repeated_unchanged_under_each_new_leader(stage):
    request_id, first = send(stage)
    assert first.bound_term == TERM
    assert decode(first.data).write_ids
    for term in (TERM + 1, TERM + 2):
        stage.begin_term(term)
        (again,) = stage.proposals()
        assert again.bound_term == term
        assert decode(again.data) == replace(decode(first.data), batch_id=again.batch_id)
    stage.commit(again)
    stage.turn()
    assert stage.answer(request_id).header.revision == 2


def test_a_write_that_survives_the_election_is_not_repeated(stage):
    request_id, proposal = send(stage)
    stage.follow(TERM + 1)
    stage.turn()
    stage.confirm_reads()
    stage.step_node(ApplyReached(stage.index, TERM))
    stage.commit(proposal)
    stage.begin_term(TERM + 1)
    assert not stage.proposals()
    assert stage.answer(request_id).header.revision == 2


def test_a_write_that_meets_a_new_term_in_the_raft_actor_is_bound_to_that_term(stage):
    _, proposal = send(stage)
    stage.step_node(ProposeRefused(proposal.batch_id, LeaderChanged.number))
    stage.begin_term(TERM + 1)
    assert [each.bound_term for each in stage.proposals()] == [TERM + 1]


def test_a_write_is_not_repeated_after_its_deadline(stage):
    request_id, _ = send(stage, deadline_ms=500)
    stage.begin_term(TERM + 1, seconds=0.5)
    assert not stage.proposals()
    assert stage.error(request_id).retry == RetryClass.SAFE


def test_a_canceled_write_is_not_repeated(stage):
    request_id, _ = send(stage)
    stage.frame(ALICE, pack_frame(FrameType.CANCEL, request_id, b""))
    stage.begin_term(TERM + 1)
    assert not stage.proposals()


def test_a_physical_compaction_is_not_repeated(stage):
    request_id, _ = send(stage, CompactionRequest(1, physical=True))
    assert_unknown(stage, request_id)


def test_a_write_whose_result_could_not_be_sent_is_not_repeated(stage):
    request_id, proposal = send(stage)
    assert_unknown(stage, request_id, unsent_batch_id=proposal.batch_id)


@pytest.mark.parametrize("actor", [ActorRole.APPLY, ActorRole.RAFT])
def test_a_write_is_not_repeated_after_an_actor_has_restarted(stage, actor):
    request_id, _ = send(stage)
    stage.restart(actor)
    assert_unknown(stage, request_id)


def test_writes_are_not_bound_until_a_new_apply_actor_can_send_their_results(stage):
    stage.restart(ActorRole.APPLY)
    request_id, _ = send(stage)
    stage.step_node(MemberTable(MEMBERS, log_version=4))
    assert_unknown(stage, request_id)
    assert send(stage)[1].bound_term == TERM + 1


def values_of(proposals):
    return [request.value for each in proposals for request in decode(each.data).requests]


@pytest.mark.parametrize("refused", [(), (1, 2), (2,), (0, 1, 2)])
def test_lost_refused_and_new_writes_keep_their_order(stage, refused):
    sent = [send(stage, PutRequest(b"k", b"%d" % number))[1] for number in range(3)]
    stage.follow(TERM + 1)
    for number in refused:
        stage.step_node(ProposeRefused(sent[number].batch_id, LeaderChanged.number))
        stage.turn()
    stage.request(PutRequest(b"k", b"3"))
    stage.begin_term(TERM + 1)
    assert values_of(stage.proposals()) == [b"0", b"1", b"2", b"3"]


def test_a_write_that_cannot_be_repeated_holds_up_no_other(stage):
    _, proposal = send(stage)
    stage.begin_term(TERM + 1, unsent_batch_id=proposal.batch_id)
    assert send(stage)[1].bound_term == TERM + 1


def test_a_new_connection_frees_the_slots_but_time_alone_does_not(stage):
    sent = [send(stage) for _ in range(4)]
    stage.request(PutRequest(b"k", b"later"))
    stage.turn(2.0)
    assert not stage.proposals()
    stage.step_node(LeaderInfo(TERM, NODE + 1, Role.FOLLOWER, reconnect_count=1))
    stage.turn()
    assert values_of(stage.proposals()) == [b"later"]
    request_id, proposal = sent[0]
    stage.commit(proposal)
    stage.turn()
    assert stage.answer(request_id).header.revision == 2
