"""Tests that the write rate limit counts the bytes that are actually written."""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from tests.unit.gateway.auth.limited_requests import LARGE, limit, refusal
from tests.unit.gateway.stage import ALICE, Stage
from zetcd.errors import NoLeader, RateLimited
from zetcd.gateway.auth.limit_accounts import REFUSAL_SECONDS
from zetcd.gateway.pending import NO_CREDENTIALS, Pending
from zetcd.messages.base import Message
from zetcd.messages.kv import PutRequest, PutResponse, TxnRequest
from zetcd.messages.limits import ExtendedLimitSetRequest, Limit
from zetcd.messages.node import ProposeRefused

COPY = PutRequest(LARGE.key, ignore_value=True)
SMALL = PutRequest(LARGE.key)


def limited(write_rate: int) -> Stage:
    stage = Stage()
    stage.hello(ALICE)
    limit(stage, Limit(prefix=b"/a/", write_rate=write_rate))
    return stage


def assert_used_up(stage: Stage, request: Message) -> None:
    request_id = stage.request(request)
    stage.settle()
    stage.turn(REFUSAL_SECONDS)
    assert stage.error(request_id).number == RateLimited.number


def test_a_copy_pays_for_the_value_that_it_wrote() -> None:
    stage = limited(5000)
    requests = [stage.request(each) for each in (LARGE, COPY, SMALL)]
    stage.settle()
    assert all(isinstance(stage.answer(each), PutResponse) for each in requests)
    assert_used_up(stage, SMALL)


def test_copies_pass_one_at_a_time() -> None:
    stage = limited(100_000)
    stage.request(LARGE)
    stage.request(COPY)
    assert_used_up(stage, TxnRequest((), (COPY,)))
    assert refusal(stage, COPY) is None


@pytest.mark.parametrize(
    "wrong", [TxnRequest((), (LARGE, LARGE)), PutRequest(LARGE.key, LARGE.value, lease=7), COPY]
)
def test_a_refused_write_costs_nothing(wrong: Message) -> None:
    stage = limited(10)
    assert refusal(stage, wrong) is not None
    assert refusal(stage, SMALL) is None


def test_a_write_that_raft_refuses_costs_nothing() -> None:
    stage = limited(10)
    stage.request(LARGE)
    stage.turn(0.1)
    [proposal] = stage.proposals()
    stage.step_node(ProposeRefused(proposal.batch_id, NoLeader.number))
    assert refusal(stage, SMALL) is None


def test_a_write_pays_at_a_member_that_learns_its_permission_late() -> None:
    stage = GuardedStage(*SCENE, ExtendedLimitSetRequest(Limit("al", write_rate=9)), ENABLE)
    first = stage.request(PutRequest(b"a"))
    stage.turn()
    stage.change(GRANT)
    stage.settle()
    assert isinstance(stage.answer(first), PutResponse)
    assert_used_up(stage, PutRequest(b"a"))


def test_a_copy_pays_for_the_known_value_before_its_result() -> None:
    stage = limited(5000)
    stage.do(LARGE)
    stage.request(COPY)
    assert_used_up(stage, SMALL)


def test_a_call_pays_with_its_steps_and_is_refused_only_at_its_start() -> None:
    limits, now = limited(10).gateway.service.limits, 1000.0
    for _ in range(2):
        limits.charge_call(NO_CREDENTIALS, LARGE, now)
    for step in (-1, -2):
        assert limits.charge_write(Pending(None, step, LARGE, started=now, deadline=now + 1))
    with pytest.raises(RateLimited):
        limits.charge_call(NO_CREDENTIALS, SMALL, now)


def test_a_refusal_comes_before_the_deadline_of_a_grpc_client() -> None:
    limits, now = limited(10).gateway.service.limits, 1000.0
    first, second = (Pending(None, each, LARGE, started=now, deadline=now + 7) for each in (1, 2))
    second.client_deadline = now + 0.05
    assert limits.charge_write(first)
    assert not limits.charge_write(second)
    assert limits.wake_at() < second.client_deadline
