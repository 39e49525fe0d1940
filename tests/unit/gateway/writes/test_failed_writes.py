"""Tests which writes ``etcd_server_proposals_failed_total`` counts."""

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, MEMBERS, TERM, Stage
from tests.unit.telemetry.metrics.values import value_of
from zetcd.errors import LeaseNotFound, NoLeader
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.node import ActorRole, LeaderInfo, MemberTable, ProposeRefused, Role

PUT = PutRequest(b"k", b"v")


@pytest.fixture
def stage():
    stage = Stage()
    stage.step_node(MemberTable(MEMBERS, log_version=4))
    stage.follow(TERM)
    stage.hello()
    return stage


def failed(stage):
    return value_of(stage.gateway.metrics(), "etcd_server_proposals_failed_total")


def propose(stage, count=3):
    ids = [stage.request(PUT) for _ in range(count)]
    stage.turn()
    (proposal,) = stage.proposals()
    assert failed(stage) == 0
    return ids, proposal


def test_each_write_that_waits_in_vain_for_a_leader_counts():
    stage = EtcdStage()
    peer = stage.peer()
    stage.step_node(LeaderInfo(TERM, 0, Role.PRE_CANDIDATE))
    for _ in range(30):
        stage.begin(peer, "/etcdserverpb.KV/Put", pb.PutRequest(key=b"k"))
    stage.begin(peer, "/etcdserverpb.KV/Range", pb.RangeRequest(key=b"k"))
    stage.turn()
    assert failed(stage) == 0
    stage.turn(60)
    assert failed(stage) == 30


@pytest.mark.parametrize(
    "end",
    [
        lambda stage, batch: stage.step_node(ProposeRefused(batch, NoLeader.number)),
        lambda stage, _: stage.restart(ActorRole.RAFT),
        lambda stage, _: stage.turn(60),
    ],
    ids=["refused", "restart", "timeout"],
)
def test_each_write_of_a_failed_batch_counts_once(stage, end):
    _, proposal = propose(stage)
    end(stage, proposal.batch_id)
    assert failed(stage) == 3
    stage.commit(proposal)
    stage.turn(60)
    assert failed(stage) == 3


def test_a_write_counts_if_its_client_gave_up_before_the_result(stage):
    ids, proposal = propose(stage)
    stage.frame(ALICE, pack_frame(FrameType.CANCEL, ids[0], b""))
    stage.commit(proposal)
    assert failed(stage) == 1


def test_a_write_that_succeeds_under_the_next_leader_does_not_count(stage):
    propose(stage)
    stage.begin_term(TERM + 1)
    (again,) = stage.proposals()
    stage.commit(again)
    assert failed(stage) == 0


def test_an_ordinary_error_does_not_count(stage):
    request_id = stage.request(PutRequest(b"k", b"v", lease=7))
    stage.request(PutRequest(b""))
    stage.request(RangeRequest(b"k", revision=99))
    stage.settle()
    assert stage.error(request_id).number == LeaseNotFound.number
    assert failed(stage) == 0
