"""Tests for what a member tells its clients while it rebuilds its store."""

from __future__ import annotations

import json

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import MEMBERS, NODE, TERM, Stage
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2.frames import PREFACE, pack_settings
from zetcd.errors import Code, NoLeader
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.cluster import REBUILDING, StatusRequest
from zetcd.messages.node import (
    ApplyReached,
    LeaderInfo,
    MemberTable,
    RaftStatus,
    RaftStatusRequest,
    Role,
)

LEADER = NODE + 1
OWN_CLIENT = (b"user-agent", b"zetcd-operator/0.10.0")


class StartingStage(EtcdStage):
    """A member whose raft actor has not reported yet."""

    def __init__(self) -> None:
        self._has_raft = False
        super().__init__()
        self._has_raft = True

    def step_node(self, message) -> None:
        if self._has_raft or type(message) is not LeaderInfo:
            super().step_node(message)


def replay(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER, serves_from=3))


def replace_store(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER))
    stage.gateway.service.set_backend(None)


def new_log(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER, is_recovering=True, serves_from=None))


def repair(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER))
    stage.gateway.serving_state.record_repair("store")
    stage.gateway.update_redirection(stage.now)


def start(stage, leader):
    """Leave the member waiting for its raft actor."""


def finish_rebuild(stage):
    stage.gateway.service.set_backend(stage.backend)
    for _ in range(3):
        stage.fill(1)
    stage.step_node(LeaderInfo(TERM, LEADER, Role.FOLLOWER, serves_from=3))
    stage.step_node(ApplyReached(stage.index))
    stage.gateway.serving_state.record_repair("")
    stage.gateway.update_redirection(stage.now)


def run(stage, seconds=0.1):
    """Let time pass while the raft actor answers status queries."""
    for passed in (seconds, 0.1, 0.1):
        stage.turn(passed)
        leader = stage.gateway.service.info.leader
        for query in stage.taken(RaftStatusRequest):
            stage.step_node(
                RaftStatus(query.request_id, NODE, TERM, leader, Role.FOLLOWER, 3, stage.index, 3)
            )


def ask_status(stage, *metadata):
    stage.gateway.transport.delay_handshakes(0.0)
    peer = stage.peer()
    peer.now = stage.now
    peer.send(headers(1, header_block("/etcdserverpb.Maintenance/Status", *metadata)))
    peer.send(data(1, message(b""), is_last=True))
    run(stage)
    return peer


def status_of(stage, peer):
    [status] = stage.messages(peer, 1, pb.StatusResponse)
    return status


REBUILDS = [
    (replay, LEADER),
    (replay, 0),
    (replace_store, LEADER),
    (replace_store, 0),
    (start, 0),
    (new_log, LEADER),
    (repair, LEADER),
]


@pytest.mark.parametrize(("rebuild", "leader"), REBUILDS)
def test_status_waits_for_the_data_beyond_the_request_timeout(rebuild, leader):
    stage = StartingStage()
    rebuild(stage, leader)
    peer, number = ask_status(stage), stage.post("/v3/maintenance/status", "{}")
    run(stage)
    run(stage, 60.0)
    assert not stage.has_ended(peer, 1)
    assert not stage.heard[number]
    finish_rebuild(stage)
    run(stage)
    status = status_of(stage, peer)
    assert (status.header.revision, status.errors) == (4, [])
    assert json.loads(stage.body_of(number))["header"]["revision"] == "4"


@pytest.mark.parametrize(("rebuild", "leader"), REBUILDS)
def test_our_own_clients_are_answered_and_told_of_the_rebuild(rebuild, leader):
    stage = StartingStage()
    rebuild(stage, leader)
    assert REBUILDING in status_of(stage, ask_status(stage, OWN_CLIENT)).errors


def test_a_native_client_is_answered_and_told_of_the_rebuild():
    stage = Stage()
    stage.hello()
    replay(stage, LEADER)
    request_id = stage.request(StatusRequest())
    run(stage)
    assert stage.answer(request_id).errors == (REBUILDING,)


@pytest.mark.parametrize("rebuild", [new_log, repair])
def test_status_stops_waiting_when_the_leader_that_the_rebuild_needs_is_lost(rebuild):
    stage = StartingStage()
    rebuild(stage, LEADER)
    before = ask_status(stage)
    rebuild(stage, 0)
    after = ask_status(stage)
    assert [status_of(stage, each).errors for each in (before, after)] == [[NoLeader.text]] * 2


def test_a_waiting_status_call_ends_at_the_deadline_of_its_client():
    stage = StartingStage()
    replay(stage, LEADER)
    peer = ask_status(stage, (b"grpc-timeout", b"20S"))
    run(stage, 19.0)
    assert not stage.has_ended(peer, 1)
    run(stage, 1.0)
    assert peer.status(1)[0] in (Code.DEADLINE_EXCEEDED, Code.UNAVAILABLE)


def test_a_status_call_is_forgotten_when_its_client_leaves():
    stage = StartingStage()
    replay(stage, LEADER)
    peer = ask_status(stage)
    assert stage.gateway.facts()["pending"] == 1
    stage.gateway.transport.lost(peer.number)
    run(stage, 1.0)
    assert stage.gateway.facts()["pending"] == 0
    assert stage.gateway.service.gate.due_at == float("inf")


def is_greeted(stage) -> bool:
    """Connect as a gRPC client does, and return whether the handshake completes at once."""
    transport = stage.gateway.transport
    number = transport.connect(stage.now)
    transport.receive(number, PREFACE + pack_settings({}), stage.now)
    return number in [each.number for each in transport.take_output()]


@pytest.mark.parametrize(("rebuild", "leader"), REBUILDS)
def test_handshakes_are_delayed_from_the_first_connection_until_the_store_is_rebuilt(
    rebuild, leader
):
    stage = StartingStage()
    rebuild(stage, leader)
    stage.turn()
    assert not is_greeted(stage)
    finish_rebuild(stage)
    stage.turn()
    assert is_greeted(stage)


def test_a_delayed_handshake_ends_with_the_replay():
    stage = StartingStage()
    replay(stage, LEADER)
    stage.turn()
    assert not is_greeted(stage)
    stage.advance_to(3)
    stage.reach()
    stage.gateway.ready(stage.now)
    assert stage.gateway.transport.take_output()


def test_the_only_voter_delays_no_handshake():
    stage = StartingStage()
    stage.step_node(MemberTable((MEMBERS[0], MEMBERS[2])))
    replay(stage, NODE)
    stage.turn()
    assert is_greeted(stage)
