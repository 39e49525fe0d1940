"""Tests for lease and member requests, which depend on the leader and the cluster membership."""

from __future__ import annotations

from tests.unit.gateway.stage import ALICE, BOB, MEMBERS, TERM, Stage
from zetcd.errors import LeaseNotFound, NotLeader
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import MemberListRequest, MemberListResponse
from zetcd.messages.kv import RangeRequest, RangeResponse, ResponseHeader
from zetcd.messages.lease import (
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)


def test_lease_questions_of_a_turn_travel_together(stage: Stage) -> None:
    first = stage.request(LeaseKeepAliveRequest(1), ALICE)
    second = stage.request(LeaseTimeToLiveRequest(2), BOB)
    stage.turn()
    [question] = stage.questions()
    header = ResponseHeader(1, TERM)
    stage.answer_questions(
        question,
        LeaseKeepAliveResponse(header, 1, 30),
        ErrorBody(LeaseNotFound.number, 5, LeaseNotFound.text, 2),
    )
    stage.turn()
    assert stage.answer(first, ALICE) == LeaseKeepAliveResponse(header, 1, 30)
    assert stage.error(second, BOB).number == LeaseNotFound.number


def test_a_lease_question_is_asked_again_until_somebody_answers(stage: Stage) -> None:
    asked = stage.request(LeaseTimeToLiveRequest(2))
    stage.turn()
    [refused] = stage.questions()
    stage.answer_questions(refused, error=NotLeader.number)
    stage.turn(0.06)
    [lost] = stage.questions()
    stage.turn(0.6)
    [repeated] = stage.questions()
    assert refused.request_id != lost.request_id
    assert repeated == lost, (
        "the answer of a distant leader comes after the repetition, and must count"
    )
    header = ResponseHeader(1, TERM)
    stage.answer_questions(refused, LeaseTimeToLiveResponse(header, 2, 11))
    stage.turn()
    assert not stage.has_answer(asked)
    stage.answer_questions(lost, LeaseTimeToLiveResponse(header, 2, 10, 30))
    stage.turn()
    assert stage.answer(asked) == LeaseTimeToLiveResponse(header, 2, 10, 30)


# --- cluster --------------------------------------------------------------------------------------


def test_the_member_list_waits_for_applys_own_word(stage: Stage) -> None:
    local = stage.request(MemberListRequest(linearizable=False))
    stage.turn()
    answer = stage.answer(local)
    assert isinstance(answer, MemberListResponse)
    assert answer.members == MEMBERS
    request_id = stage.request(MemberListRequest())
    stage.turn()
    stage.confirm_reads()
    stage.turn()
    assert not stage.has_answer(request_id)
    stage.reach()
    stage.turn()
    assert isinstance(stage.answer(request_id), MemberListResponse)


def test_a_member_list_waits_also_beside_reads_that_need_not(stage: Stage) -> None:
    members = stage.request(MemberListRequest())
    read = stage.request(RangeRequest(b"a"))
    stage.turn()
    assert stage.confirm_reads() == 1
    stage.turn()
    assert isinstance(stage.answer(read), RangeResponse)
    assert not stage.has_answer(members)
    stage.reach()
    stage.turn()
    assert isinstance(stage.answer(members), MemberListResponse)
