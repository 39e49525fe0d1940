"""Tests for client fences, from the incoming frame through to the store."""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, SCENE, GuardedStage
from tests.unit.gateway.stage import ALICE, ASKING, BOB, NODE, Stage, members_of
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.core.lease import Lessor
from zetcd.errors import (
    Fenced,
    InvalidArgument,
    IsStandby,
    NotCapable,
    RateLimited,
    RetryClass,
    UserEmpty,
)
from zetcd.messages.client import FENCE, FrameType, pack_frame
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import PutRequest, PutResponse, RangeRequest
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.standby import RoleChanged, StandbyRecord

PUT = PutRequest(b"a", b"old")


@pytest.fixture
def stage():
    stage = Stage()
    stage.step_node(members_of(3, 3, 3))
    return stage


def test_a_put_that_reaches_the_log_behind_its_fence_does_nothing(stage):
    secret = stage.hello(ALICE, ASKING).fence_secret
    stage.hello(BOB)
    put = stage.request_and_turn(PUT)
    [late] = stage.proposals()
    answer = stage.do(FenceRequest(secret, put, put), BOB)
    assert (answer.is_known, answer.executed) == (True, ())
    stage.commit(late)
    stage.settle()
    assert (stage.error(put).number, secret[:16] in late.data) == (Fenced.number, False)
    assert not stage.do(RangeRequest(b"a")).kvs
    assert isinstance(stage.do(PUT), PutResponse)


def test_fences_and_writes_of_one_batch_get_their_own_answers(stage):
    secret = stage.hello(ALICE, ASKING).fence_secret
    stage.hello(BOB)
    first = stage.request(PUT)
    fence = stage.request(FenceRequest(secret, first, first))
    other = stage.request(PUT, BOB)
    stage.settle()
    assert stage.answer(first).header.revision == 2
    assert stage.answer(fence).executed == (first,)
    assert stage.answer(other, BOB).header.revision == 3


def test_a_client_that_does_not_ask_has_no_secret_and_sessions_share_none(stage):
    assert stage.hello().fence_secret == b""
    assert len({stage.hello(ALICE, ASKING).fence_secret for _ in range(3)}) == 3


def test_a_standby_does_not_claim_to_fence_the_writes_of_its_primary(stage):
    secret = stage.hello(ALICE, ASKING).fence_secret
    stage.step_node(RoleChanged(StandbyRecord(is_standby=True), 1000))
    assert stage.do(FenceRequest(secret, 1)).number == IsStandby.number


def test_a_guessed_secret_fences_nobody(stage):
    secret = stage.hello(ALICE, ASKING).fence_secret
    guess = bytes([secret[0] ^ 1]) + secret[1:]
    assert isinstance(stage.do(FenceRequest(guess, 2**64 - 1, 1, 2**64 - 1)), FenceResponse)
    assert isinstance(stage.do(PUT), PutResponse)


@pytest.mark.parametrize(
    ("request_", "field"),
    [
        (FenceRequest(b"short", 1), "fence_secret"),
        (FenceRequest(bytes(24), -1), "last_id"),
        (FenceRequest(bytes(24), 1, 2), "first_id"),
    ],
)
def test_a_bad_fence_is_refused_by_the_name_of_its_field(stage, request_, field):
    stage.hello()
    error = stage.do(request_)
    assert error.number == InvalidArgument.number
    assert field in error.detail


def test_after_a_flood_of_fences_a_write_is_refused_until_the_client_has_answered_a_ping(stage):
    stage.applier = Applier(stage.backend, Lessor(), ApplierOptions(NODE, fenced_sessions_max=2))
    stage.hello(ALICE, ASKING)
    stage.hello(BOB)
    for number in range(5):
        stage.do(FenceRequest(bytes([number]) * 24, 1), BOB)
    for _ in range(2):
        error = stage.do(PUT)
        assert (error.number, error.retry) == (Fenced.number, RetryClass.SAFE)
    header, _ = stage.received()[0]
    assert header.type == FrameType.PING
    stage.frame(ALICE, pack_frame(FrameType.PONG, header.request_id))
    assert isinstance(stage.do(PUT), PutResponse)
    assert isinstance(stage.do(PUT, BOB), PutResponse)


def test_a_mixed_cluster_says_that_it_has_no_fence_until_it_is_upgraded(stage):
    stage.step_node(members_of(3, 2, 3))
    welcome = stage.hello(ALICE, ASKING)
    assert FENCE not in welcome.features
    error = stage.do(FenceRequest(welcome.fence_secret, 1))
    assert error.number == NotCapable.number
    stage.step_node(members_of(3, 3, 3))
    assert isinstance(stage.do(FenceRequest(welcome.fence_secret, 1)), FenceResponse)
    assert FENCE in stage.hello(BOB).features


def test_a_roll_back_ends_the_sessions_that_count_on_the_fence(stage):
    assert FENCE in stage.hello(ALICE, ASKING).features
    stage.hello(BOB)
    stage.step_node(members_of(3, 2, 3))
    stage.turn()
    assert [header.type for header, _ in stage.received(ALICE)] == [FrameType.GOAWAY]
    assert not stage.received(BOB)
    assert FENCE not in stage.hello(ALICE, ASKING).features
    stage.step_node(members_of(3, 2, 2))
    assert isinstance(stage.do(PUT), PutResponse)


def test_a_learner_lets_the_client_ask_elsewhere(stage):
    stage.become_learner()
    secret = stage.hello(ALICE, ASKING).fence_secret
    assert stage.do(FenceRequest(secret, 1)).retry == RetryClass.SAFE


def test_a_fence_needs_a_user_and_a_limit_only_delays_it():
    stage = GuardedStage(*SCENE, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    stage.step_node(members_of(3, 3, 3))
    fence = FenceRequest(bytes(24), 1)
    assert stage.refusal(fence, BOB) is UserEmpty
    flood = [stage.request(fence) for _ in range(10)]
    stage.settle()
    stage.turn(2)
    error = stage.error(flood[-1])
    assert (error.number, error.retry) == (RateLimited.number, RetryClass.SAFE)
    for _ in range(10):
        stage.request(PUT)
    assert isinstance(stage.do(fence), FenceResponse)
