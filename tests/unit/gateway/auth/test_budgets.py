"""Tests for request budgets, per-user connection limits and the lease renewals that are exempt from limits."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, KEY, SCENE, WALL, GuardedStage
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, BOB, MEMBERS, Stage, client_id, options_of
from tests.unit.gateway.transport.http.browser import request_of
from tests.wording import mentions
from zetcd.core.apply.tables import IDENTITY_KEY, Identity
from zetcd.core.auth.tokens import make_token
from zetcd.core.mvcc.backend import Table
from zetcd.errors import InvalidArgument, LimitReached, PermissionDenied, RateLimited
from zetcd.gateway.auth.limit_accounts import RENEWAL_SECONDS
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3lock_pb2
from zetcd.messages.client import ClientHello, ErrorBody, FrameType, pack_frame
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    SortOrder,
    SortTarget,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest
from zetcd.messages.limits import Budget, BudgetLimitSetRequest, Limit, LimitSetRequest
from zetcd.messages.node import AuthChanged, MemberTable, ProposalBatch

PUTS = [PutRequest(b"a%02d" % number, bytes(100)) for number in range(20)]
EVERY = Compare(CompareResult.GREATER, CompareTarget.MOD, b"a", 0, b"b")


def limited(**numbers):
    stage = GuardedStage(*SCENE, GRANT, ENABLE, LeaseGrantRequest(60, 7), *PUTS)
    stage.step_node(MemberTable(MEMBERS))
    stage.change(BudgetLimitSetRequest(Limit("al", **numbers)))
    stage.step_node(AuthChanged(2))
    return stage


@pytest.mark.parametrize(
    "request_",
    [
        RangeRequest(b"a", b"b"),
        RangeRequest(b"a", b"b", 1, 0, SortOrder.ASCEND, SortTarget.MOD),
        RangeRequest(b"a", b"b", 1, min_mod_revision=999),
        TxnRequest((EVERY,)),
        TxnRequest(success=(RangeRequest(b"a", b"b", 6),) * 2),
        TxnRequest((EVERY,), (PutRequest(b"a"),)),
        DeleteRangeRequest(b"a", b"b"),
    ],
)
def test_a_request_beyond_the_keys_of_its_user_is_refused_with_limit_and_value(request_):
    error = limited(request_keys=10).do(request_)
    assert error.number == LimitReached.number
    assert mentions(error.detail, "keys", "limit", "10")
    assert not isinstance(limited(request_keys=40).do(request_), ErrorBody)


def test_a_page_and_a_count_visit_only_what_they_return():
    stage = limited(request_keys=10)
    assert stage.do(RangeRequest(b"a", b"b", 10, sort_order=SortOrder.DESCEND)).count == 20
    assert stage.do(RangeRequest(b"a", b"b", count_only=True)).count == 20


@pytest.mark.parametrize(
    "request_",
    [RangeRequest(b"a01"), RangeRequest(b"a", b"b"), PutRequest(b"a01", prev_kv=True)],
)
def test_a_response_beyond_the_bytes_of_its_user_is_refused(request_):
    stage = limited(response_bytes=100)
    assert mentions(stage.do(request_).detail, "bytes", "limit", "100")
    assert stage.do(RangeRequest(b"a01", keys_only=True)).count == 1


def test_a_lowered_setting_limits_ranges_too():
    stage = Stage(options_of(request_keys_max=1))
    stage.hello(ALICE)
    for put in PUTS[:2]:
        stage.do(put)
    assert stage.do(RangeRequest(b"a", b"b")).number == LimitReached.number


@pytest.mark.parametrize(
    ("request_", "budgets"),
    [(DeleteRangeRequest(b"a"), (Budget(5, 1 << 30),)), (PutRequest(b"a"), ())],
)
def test_an_entry_has_budgets_if_it_needs_them(request_, budgets):
    stage = limited(request_keys=5)
    stage.request_and_turn(request_)
    (proposal,) = stage.proposals()
    assert decoder_of(ProposalBatch).decode(proposal.data).budgets == budgets


def schema_version(stage):
    with stage.backend.read() as transaction:
        stored = transaction.table(Table.META).get(IDENTITY_KEY)
    return decoder_of(Identity).decode(stored).schema_version


def test_such_a_limit_keeps_earlier_releases_from_the_store():
    stage = GuardedStage(*SCENE)
    request = LimitSetRequest(Limit("al", connections=1))
    assert (
        stage.do(LimitSetRequest(Limit(prefix=b"a", connections=1))).number
        == InvalidArgument.number
    )
    assert stage.do(request).before is None
    assert schema_version(stage) == 5
    assert stage.do(LimitSetRequest(Limit("al"))).before == request.limit
    assert schema_version(stage) == 1


def test_a_connection_counts_from_its_first_request_until_it_closes():
    stage = limited(connections=2)
    for routing_id in (BOB, client_id(3)):
        stage.hello(routing_id, ClientHello(token=stage.token))
    get = RangeRequest(b"a01")
    assert [stage.do(get, each).count for each in (ALICE, BOB, ALICE)] == [1, 1, 1]
    assert mentions(stage.do(get, client_id(3)).detail, "2 of 2 connections", "user al")
    stage.frame(BOB, pack_frame(FrameType.GOAWAY, 0))
    assert stage.do(get, client_id(3)).count == 1


def test_calls_streams_and_json_share_the_connections_of_a_user():
    stage = EtcdStage(
        replace(options_of(), tokens=SimpleTokens(300, lambda: WALL, lambda: bytes(8)))
    )
    stage.store([*SCENE, GRANT, ENABLE, BudgetLimitSetRequest(Limit("al", connections=1))])
    stage.step_node(AuthChanged(1))
    revision = stage.applier.permissions.revision
    token = make_token(KEY, "al", issued_at=WALL, auth_revision=revision, nonce=bytes(8))
    get = request_of("POST", "/v3/kv/range", '{"key":"YQ=="}', {"Authorization": token})
    first = stage.connect(get.encode())
    stage.finish()
    assert stage.heard[first].startswith(b"HTTP/1.1 200")
    peer, full = stage.peer(), "1 of 1 connections for user al"
    calls = [
        stage.begin(peer, "KV/Put", pb.PutRequest(key=b"a"), token=token),
        stage.begin(peer, "Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=7), token=token),
        stage.begin(peer, "/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"a"), token=token),
    ]
    watch = stage.begin(
        peer, "Watch/Watch", pb.WatchRequest(create_request={"key": b"a"}), token=token
    )
    stage.finish()
    assert [full in peer.status(each)[1] for each in calls] == [True] * 3
    assert full in stage.messages(peer, watch, pb.WatchResponse)[0].cancel_reason
    stage.gateway.http.lost(first)
    assert stage.call("KV/Put", pb.PutRequest(key=b"a"), pb.PutResponse, token).header.revision == 2


def test_a_user_without_requests_left_renews_a_lease_but_not_in_a_loop():
    stage = limited(requests=1, connections=9)

    def refused(*leases):
        asked = [stage.request(LeaseKeepAliveRequest(lease)) for lease in leases]
        stage.turn()
        stage.turn(RENEWAL_SECONDS * 2)
        stage.request(RangeRequest(b"a"))
        return [
            stage.has_answer(each) and stage.error(each).number == RateLimited.number
            for each in asked
        ]

    stage.request(RangeRequest(b"a"))
    assert refused(7, 7) == [False, True]
    assert refused(7) == [False]
    assert refused(8) == [True]


def test_the_list_of_leases_is_for_who_may_read_all_their_keys():
    stage = limited(request_keys=1_000)
    stage.change(PutRequest(b"a", lease=7))
    assert stage.do(LeaseLeasesRequest()).leases == (7,)
    stage.change(PutRequest(b"z", lease=7))
    assert stage.do(LeaseLeasesRequest()).number == PermissionDenied.number
