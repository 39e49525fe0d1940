"""Tests for a gateway's per-user request and watch limits, and the errors returned when they are exceeded."""

from __future__ import annotations

import re

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from tests.unit.gateway.auth.limited_requests import LARGE, limit, refusal, watch
from tests.unit.gateway.stage import ALICE, BOB, Stage
from tests.wording import mentions
from zetcd.core.mvcc.validation import TXN_DEPTH_MAX, is_too_deep
from zetcd.errors import (
    InvalidArgument,
    LimitReached,
    PermissionDenied,
    RateLimited,
    RetryClass,
    TxnTooDeep,
    UserEmpty,
)
from zetcd.gateway.auth import limit_accounts
from zetcd.gateway.auth.limit_accounts import REFUSAL_SECONDS, REFUSAL_SECONDS_MAX
from zetcd.gateway.auth.limits import (
    REFUSED_BYTES_MAX,
    REFUSED_BYTES_MIN,
)
from zetcd.gateway.etcd.proto import v3election_pb2
from zetcd.gateway.etcd.unary import COUNTED_AS
from zetcd.messages.auth import (
    Permission,
    PermissionType,
    RoleGrantPermissionRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, FrameType, pack_frame
from zetcd.messages.cluster import StatusRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseLeasesRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)
from zetcd.messages.limits import (
    ExtendedLimitSetRequest,
    Limit,
    LimitListRequest,
    LimitListResponse,
    LimitSetRequest,
    LimitUse,
)
from zetcd.messages.node import Proposal
from zetcd.messages.watch import WatchCreateRequest

SLOW = Limit(prefix=b"/a/", requests=2)


def test_a_refusal_names_the_limit_and_when_to_try_again(stage: Stage) -> None:
    limit(stage, SLOW)
    requests = [stage.request(PutRequest(b"/a/1")) for _ in range(3)]
    stage.settle()
    assert [stage.has_answer(each) for each in requests] == [True, True, False]
    stage.turn(REFUSAL_SECONDS)
    error = stage.error(requests[2])
    assert (error.number, error.retry) == (RateLimited.number, RetryClass.SAFE)
    found = re.fullmatch(
        r"at most 2 requests a second below /a/; try again in (\S+) s", error.detail
    )
    assert found is not None
    [count] = [
        each.value
        for each in stage.gateway.service.metrics()
        if each.name == "zetcd_limits_refused_total"
    ]
    assert count == 1
    assert isinstance(stage.do(PutRequest(b"/b/1")), PutResponse)
    stage.now += float(found[1])
    assert isinstance(stage.do(PutRequest(b"/a/1")), PutResponse)


@pytest.mark.parametrize("depth", [TXN_DEPTH_MAX + 1, 1_500])
def test_a_transaction_that_is_too_deep_is_refused_before_it_is_counted(
    stage: Stage, depth
) -> None:
    limit(stage, SLOW)
    body = b"\x93\x04\x90\x91" * depth + encode(PutRequest(b"/a/1"))
    requests = [stage.raw_request(body) for _ in range(3)]
    stage.turn()
    assert [stage.error(each).number for each in requests] == [TxnTooDeep.number] * 3
    assert isinstance(stage.do(PutRequest(b"/a/1")), PutResponse)


def test_the_deepest_transaction_that_can_be_configured_is_not_too_deep() -> None:
    deepest = PutRequest(b"/a/1")
    for _ in range(TXN_DEPTH_MAX):
        deepest = TxnRequest((), (deepest,))
    assert not is_too_deep(deepest)
    assert is_too_deep(TxnRequest((), (), (deepest,)))


def test_refusals_of_large_requests_do_not_collect(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/a/", requests=1))
    large = PutRequest(b"/a/1", bytes(90_000))
    requests = [stage.request(large) for _ in range(1 + REFUSED_BYTES_MAX // 90_000 + 1)]
    stage.turn()
    assert [stage.has_answer(each) for each in requests[-2:]] == [False, True]
    stage.turn(REFUSAL_SECONDS_MAX)
    stage.request(large)
    assert all(stage.has_answer(each) for each in requests[1:])
    again = stage.request(large)
    stage.turn()
    assert not stage.has_answer(again)


@pytest.mark.parametrize(
    ("request_", "is_counted"),
    [
        (RangeRequest(b"/a/1"), True),
        (PutTTLRequest(b"/a/1", b"", 9), True),
        (DeleteRangeRequest(b"/a/", b"/a0"), True),
        (TxnRequest((), (), (TxnRequest((), (PutRequest(b"/a/1"),)),)), True),
        (TxnRequest((Compare(CompareResult.EQUAL, CompareTarget.MOD, b"/a/1"),)), True),
        (RangeRequest(b"/", b"0"), False),
        (LeaseGrantRequest(9), False),
        (LimitListRequest(), False),
    ],
)
def test_what_counts_below_a_prefix(stage: Stage, request_: Message, is_counted: bool) -> None:
    limit(stage, Limit(prefix=b"/a/", requests=1))
    stage.do(PutRequest(b"/a/1"))
    request_id = stage.request(request_)
    stage.turn(REFUSAL_SECONDS)
    if is_counted:
        assert stage.error(request_id).number == RateLimited.number
    else:
        stage.settle()
        assert not isinstance(stage.answer(request_id), ErrorBody)


@pytest.mark.parametrize(
    "write",
    [
        LARGE,
        PutTTLRequest(LARGE.key, LARGE.value, 9),
        PutRequest(LARGE.key, ignore_value=True),
        TxnRequest((), (LARGE, PutRequest(b"/b/1", bytes(9000))), (LARGE,)),
        TxnRequest((), (), (TxnRequest((), (LARGE,)),)),
    ],
)
def test_puts_wait_until_written_bytes_are_paid_for(stage: Stage, write: Message) -> None:
    stage.do(LARGE)
    limit(stage, Limit(prefix=b"/a/", write_rate=1000))
    started = stage.now
    for each in (write, RangeRequest(b"/a/1"), DeleteRangeRequest(b"/a/1"), PutRequest(b"/b/1")):
        assert refusal(stage, each) is None
    second = stage.request(PutRequest(b"/a/1"))
    stage.turn(REFUSAL_SECONDS)
    left = started + 2 - stage.now
    assert mentions(stage.error(second).detail, "1000 bytes written", "/a/", f"{left:.2f} s")
    stage.now += left + 0.01
    assert refusal(stage, PutRequest(b"/a/1")) is None


def test_an_election_counts_with_its_values_as_written_bytes() -> None:
    leader = v3election_pb2.LeaderKey(key=b"e/1")
    for name, call, counted in (
        (
            "Campaign",
            v3election_pb2.CampaignRequest(name=b"e", value=b"v"),
            PutRequest(b"e/", b"v"),
        ),
        (
            "Proclaim",
            v3election_pb2.ProclaimRequest(leader=leader, value=b"v"),
            PutRequest(b"e/1", b"v"),
        ),
        ("Resign", v3election_pb2.ResignRequest(leader=leader), DeleteRangeRequest(b"e/1")),
    ):
        assert COUNTED_AS[f"/v3electionpb.Election/{name}"](call.SerializeToString()) == counted


def test_a_user_has_a_write_rate() -> None:
    stage = GuardedStage(*SCENE, GRANT, ExtendedLimitSetRequest(Limit("al", write_rate=9)), ENABLE)
    assert refusal(stage, PutRequest(b"a")) is None
    second = stage.request(PutRequest(b"a"))
    stage.turn(REFUSAL_SECONDS)
    assert mentions(stage.error(second).detail, "9 bytes written", "user al")


def test_a_limit_on_keys_is_proposed_as_an_extended_limit(stage: Stage) -> None:
    keys = Limit(prefix=b"a", keys=1)
    stage.request(LimitSetRequest(keys))
    stage.turn()
    [proposal] = stage.proposals()
    assert encode(ExtendedLimitSetRequest(keys)) in proposal.data


def test_a_limit_that_stops_everything_can_be_removed(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/", requests=1, keys=1))
    stage.do(PutRequest(b"/a"))
    limit(stage, Limit(prefix=b"/"))
    assert refusal(stage, PutRequest(b"/b")) is None


def test_users_have_limits_of_their_own() -> None:
    limits: tuple[Proposal, ...] = (
        LimitSetRequest(Limit("al", requests=1, leases=1)),
        LimitSetRequest(Limit("root", requests=1)),
    )
    stage = GuardedStage(*SCENE, GRANT, *limits, ENABLE)
    request_ids = [stage.request(each) for each in (PutRequest(b"a"), LeaseGrantRequest(9))]
    stage.settle()
    stage.turn(REFUSAL_SECONDS)
    answers = [stage.answer(each) for each in request_ids]
    errors = [each.detail if isinstance(each, ErrorBody) else None for each in answers]
    assert errors[0] is None
    assert mentions(str(errors[1]), "1 requests", "user al", "try again")


def test_only_the_end_of_an_own_lease_is_free() -> None:
    """Revoking a lease that the user does not own counts against the rate limit.

    Each such request uses a log entry and can be repeated indefinitely.
    """
    foreign = LeaseGrantRequest(9, 2)
    stage = GuardedStage(*SCENE, foreign, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    assert refusal(stage, LeaseGrantRequest(9, 1)) is None
    assert refusal(stage, LeaseRevokeRequest(1)) is None
    refused = [stage.request(LeaseRevokeRequest(each)) for each in (1, 2, 3)]
    stage.turn()
    assert not stage.proposals()
    stage.turn(REFUSAL_SECONDS_MAX)
    assert {stage.error(each).number for each in refused} == {RateLimited.number}


def test_a_limited_user_revokes_an_id_that_no_lease_can_have() -> None:
    stage = GuardedStage(*SCENE, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    assert stage.error_of(LeaseRevokeRequest(2**63), ALICE) == InvalidArgument.number


def test_what_only_administrators_may_ask_counts_for_other_users() -> None:
    stage = GuardedStage(*SCENE, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    assert stage.refusal(LimitListRequest()) is PermissionDenied
    second = stage.request(LimitSetRequest(Limit("al")))
    stage.settle()
    stage.turn(REFUSAL_SECONDS)
    assert stage.error(second).number == RateLimited.number


def test_an_administrator_without_requests_left_removes_the_limit() -> None:
    admin = UserGrantRoleRequest("al", "root")
    stage = GuardedStage(*SCENE, admin, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    assert refusal(stage, PutRequest(b"a")) is None
    assert refusal(stage, LimitListRequest()) is None
    assert refusal(stage, LimitSetRequest(Limit("al"))) is None


@pytest.mark.parametrize(
    "question", [LeaseLeasesRequest(), LeaseTimeToLiveRequest(1), StatusRequest()]
)
def test_questions_without_keys_count_for_their_user(question: Message) -> None:
    stage = GuardedStage(*SCENE, LimitSetRequest(Limit("al", requests=1)), ENABLE)
    stage.request(question)
    second = stage.request(question)
    stage.turn(REFUSAL_SECONDS)
    assert stage.error(second).number == RateLimited.number


def test_who_may_not_make_a_request_takes_nothing_from_its_prefix() -> None:
    reading = RoleGrantPermissionRequest("ra", Permission(PermissionType.READ, b"a", b"b"))
    stage = GuardedStage(*SCENE, reading, LimitSetRequest(Limit(prefix=b"a", requests=1)), ENABLE)
    assert stage.refusal(RangeRequest(b"a"), BOB) is UserEmpty
    assert stage.refusal(PutRequest(b"a")) is PermissionDenied
    assert refusal(stage, RangeRequest(b"a")) is None
    # The error does not reveal the limit to the anonymous client.
    assert stage.refusal(RangeRequest(b"a"), BOB) is UserEmpty
    second = stage.request(RangeRequest(b"a"))
    stage.turn(REFUSAL_SECONDS)
    assert stage.error(second).number == RateLimited.number


def test_the_others_do_not_wait_for_a_refused_request(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/a/", requests=1))
    for _ in range(2):
        stage.request(PutRequest(b"/a/1"))
        stage.request(PutRequest(b"/b/1"), BOB)
        stage.turn()
        [proposal] = stage.proposals()
        stage.commit(proposal)
        stage.turn()


def test_many_who_are_refused_together_are_answered_apart(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/a/", requests=1))
    stage.do(PutRequest(b"/a/1"))
    waiting = {stage.request(PutRequest(b"/a/1")) for _ in range(100)}
    for _ in range(101):
        stage.turn(REFUSAL_SECONDS_MAX / 100)
        answered = set(filter(stage.has_answer, waiting))
        assert len(answered) <= 4
        waiting -= answered
    assert not waiting


@pytest.mark.slow
def test_small_refused_requests_leave_room_for_those_of_others(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/a/", requests=1))
    stage.do(PutRequest(b"/a/1"))
    for _ in range(REFUSED_BYTES_MAX // REFUSED_BYTES_MIN):
        stage.request(PutRequest(b"/a/1"))
    last = stage.request(PutRequest(b"/a/1"), BOB)
    stage.turn()
    assert stage.error(last, BOB).number == RateLimited.number


def refused_streams(stage: Stage, routing_id: bytes = ALICE) -> list[tuple[int, str]]:
    return [
        (header.request_id, body.detail)
        for header, body in stage.received(routing_id)
        if isinstance(body, ErrorBody) and body.number == LimitReached.number
    ]


def test_watches(stage: Stage) -> None:
    limit(stage, Limit(prefix=b"/a/", watches=2))
    for stream_id, key in ((1001, b"/a/1"), (1002, b"/a/2"), (1003, b"/b/1"), (1004, b"/a/3")):
        watch(stage, stream_id, key)
    stage.confirm()
    [(stream_id, detail)] = refused_streams(stage)
    assert stream_id == 1004
    assert "2 of 2 watches below /a/ are already open" in detail
    watch(stage, 1005, b"/a/4", BOB)
    stage.confirm()
    assert refused_streams(stage, BOB)
    # Once a client disconnects, its watches no longer count against the limit.
    stage.frame(ALICE, pack_frame(FrameType.GOAWAY, 0))
    stage.now += 1
    watch(stage, 1006, b"/a/4", BOB)
    assert not refused_streams(stage, BOB)


@pytest.mark.interpreted
def test_watches_resume_all_at_once_and_then_at_the_rate_of_requests(
    stage: Stage, monkeypatch
) -> None:
    monkeypatch.setattr(limit_accounts, "BURST_RESUMED_WATCHES", 20)
    limit(stage, Limit(prefix=b"/a/", requests=2))
    for stream_id in range(1001, 1022):
        request = WatchCreateRequest(key=b"/a/1", start_revision=1, stream_id=stream_id)
        stage.frame(ALICE, pack_frame(FrameType.WATCH, stream_id, encode(request)))
        stage.turn()
    refused = [e.request_id for e, body in stage.received(ALICE) if isinstance(body, ErrorBody)]
    assert refused == [1021]
    assert refusal(stage, PutRequest(b"/a/1")) is None


def test_limits_are_listed_with_what_is_used(stage: Stage) -> None:
    first, second = Limit(prefix=b"/a/", keys=5), Limit(prefix=b"/b/", watches=5)
    limit(stage, second, first)
    stage.do(PutRequest(b"/a/1", b"12"))
    listed = stage.do(LimitListRequest())
    assert isinstance(listed, LimitListResponse)
    assert listed.limits == (LimitUse(first, 0, 1, 6), LimitUse(second))
