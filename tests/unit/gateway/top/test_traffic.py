"""Tests for the gateway's ``top`` counters, which are exact under light load and sampled under heavy load.

The number of samples is bounded.
"""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, BOB, NODE, TERM, Stage
from tests.unit.gateway.watches.stage import GrpcStage, NativeStage, create
from zetcd.errors import PermissionDenied, UserEmpty
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.pending import Pending
from zetcd.gateway.top import traffic_report
from zetcd.gateway.top.traffic import CALL_BYTES, TrafficSampler, _put_key
from zetcd.health.top import from_json
from zetcd.health.top.flows import sum_by_key, total_of
from zetcd.messages.kv import PutRequest, RangeRequest, TxnRequest
from zetcd.messages.node import AuthChanged, LeaderInfo, Role
from zetcd.messages.top import MemberTraffic, TopQuery, TopRequest, TopResult


def report(stage):
    *_, last = traffic_report.report_of(stage.gateway, 64, stage.now)
    return last


def test_a_quiet_gateway_counts_each_call_by_user_and_prefix_for_a_minute():
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.gateway.service.failures.origin_of = lambda _call, _shown: ("grpc", "[::1]:4711")
    stage.do(PutRequest(b"a/1", bytes(1000)))
    stage.do(RangeRequest(b"a/1"))
    stage.do(TxnRequest(success=(TxnRequest(success=(PutRequest(b"a/b/2"),)),)))
    assert stage.refusal(RangeRequest(b"c/1"), BOB) is UserEmpty
    flows = {(each.user, each.address, each.prefix): each.usage for each in report(stage).flows}
    assert {source: usage.calls for source, usage in flows.items()} == {
        ("al", "::1", b"a/"): 2,
        ("al", "::1", b"a/b/"): 1,
        ("", "::1", b"c/"): 1,
    }
    usage = flows["al", "::1", b"a/"]
    assert 1000 < usage.received_bytes < 1100
    assert 1000 < usage.sent_bytes < 1100
    assert not usage.is_estimated
    stage.now += 55
    assert total_of(report(stage).flows).calls == 4
    stage.now += 15
    assert report(stage).flows == ()


def test_a_flood_of_reads_hides_no_write():
    stage = EtcdStage()
    for _ in range(600):
        stage.call("/etcdserverpb.KV/Range", pb.RangeRequest(key=b"read/1"), pb.RangeResponse)
    for _ in range(5):
        stage.call("/etcdserverpb.KV/Put", pb.PutRequest(key=b"written/1"), pb.PutResponse)
    flows = {each.prefix: each.usage for each in report(stage).flows}
    assert (flows[b"read/"].is_estimated, flows[b"read/"].writes) == (True, 0)
    assert (flows[b"written/"].writes, flows[b"written/"].reads) == (5, 0)


def test_the_first_put_is_found_beyond_the_recursion_limit():
    """Python 3.13 can decode a request nested this deeply, and sampling happens before the depth check."""
    request = PutRequest(b"first")
    for _ in range(2000):
        request = TxnRequest(success=(RangeRequest(b"read"), request), failure=(PutRequest(b"b"),))
    assert _put_key(request) == b"first"


def test_the_etcd_gateway_counts_what_it_sends():
    stage = EtcdStage()
    stage.store([PutRequest(b"a/1", bytes(5000))])
    stage.call("/etcdserverpb.KV/Range", pb.RangeRequest(key=b"a/1"), pb.RangeResponse)
    (flow,) = report(stage).flows
    assert (flow.prefix, flow.usage.calls, flow.usage.sent_bytes // 100) == (b"a/", 1, 50)


def test_a_flood_is_estimated_from_few_samples_and_rare_large_requests_are_seen():
    traffic = TrafficSampler(FailureLog())
    small = Pending(None, 1, PutRequest(b"small/1"), started=0, deadline=1, body_bytes=100)
    large = Pending(None, 1, PutRequest(b"large/1"), started=0, deadline=1, body_bytes=10**6)
    samples = 0
    for second in range(60):
        traffic.advance(second, has_users=False)
        for pending in [small] * 3_000 + [large]:
            traffic.changes.left -= pending.body_bytes + CALL_BYTES
            if traffic.changes.left < 0:
                traffic.sample_call(pending, traffic.changes)
                samples += 1
    traffic.advance(60, has_users=False)
    found = sum_by_key(
        (key[2], usage) for _, each in traffic.periods for key, usage in each.items()
    )
    assert found[b"small/"].calls == pytest.approx(180_000, rel=0.15)
    assert found[b"small/"].is_estimated
    assert found[b"large/"].received_bytes == pytest.approx(60 * 10**6, rel=0.5)
    assert samples < 1_800


@pytest.mark.parametrize("kind", [NativeStage, GrpcStage])
def test_watchers_and_their_events_count_for_their_prefix(kind):
    stage = kind()
    stage.client().send(create(b"a/1"), create(b"a/1"), create(b"b/1"))
    stage.run()
    stage.store([PutRequest(b"a/1", bytes(1000))])
    stage.run()
    flows = {each.prefix: each.usage for each in report(stage).flows}
    assert (flows[b"a/"].watchers, flows[b"b/"].watchers) == (2, 1)
    assert (flows[b"a/"].calls, flows[b"b/"].calls) == (2, 1)
    assert flows[b"a/"].sent_bytes > 2000 > flows[b"b/"].sent_bytes


def test_a_client_that_grants_no_credit_falls_behind():
    stage = NativeStage()
    stage.client().send(create(b"a/1"))
    stage.run()
    for _ in range(42):
        stage.store([PutRequest(b"a/1", bytes(2**20))])
        stage.run()
    (flow,) = report(stage).flows
    assert 0 < flow.usage.revisions_behind < 10


def test_events_that_a_client_does_not_read_are_its_backlog():
    stage = GrpcStage()
    peer = stage.peer(reads=False)
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a/1"))
    stage.begin(peer, "Watch/Watch", request, is_last=False)
    stage.run()
    for _ in range(12):
        stage.store([PutRequest(b"a/1", bytes(2**20))])
        stage.run()
    (flow,) = report(stage).flows
    assert flow.usage.backlog_bytes > 2**20
    assert flow.usage.revisions_behind > 0


def test_of_many_watchers_some_stand_for_all(monkeypatch):
    monkeypatch.setattr(traffic_report, "WATCHERS_VISITED", 4)
    stage = NativeStage()
    stage.client().send(*[create(b"many/1")] * 40)
    stage.run()
    (flow,) = report(stage).flows
    assert (flow.usage.watchers, flow.usage.is_estimated) == (40, True)


def test_top_is_for_administrators():
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    assert stage.refusal(TopRequest(), ALICE) is PermissionDenied
    assert stage.refusal(TopRequest(), BOB) is UserEmpty


def test_top_waits_until_the_store_has_replayed_its_users():
    stage = GuardedStage(*SCENE)
    stage.step_node(LeaderInfo(TERM, NODE, Role.LEADER, serves_from=stage.index + 1))
    request_id = stage.request(TopRequest(), BOB)
    assert TopQuery() not in stage.turn().to_apply
    stage.change(ENABLE)
    stage.step_node(AuthChanged(stage.index))
    stage.settle()
    assert stage.error(request_id, BOB).number == UserEmpty.number


def test_top_needs_no_leader_and_does_not_count_itself():
    stage = Stage(has_leader=False)
    stage.hello()
    request_id = stage.request(TopRequest())
    assert stage.turn().to_apply == [TopQuery()]
    stage.step_node(TopResult((MemberTraffic("node0", (report(stage),)),)))
    stage.turn()
    found = from_json(stage.answer(request_id).top)
    assert (found.members, found.total.calls, found.advice.command) == (("node0",), 0, "")
