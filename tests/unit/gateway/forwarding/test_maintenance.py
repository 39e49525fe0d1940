"""Tests for per-member maintenance requests: status, leadership transfer, defragmentation and snapshots."""

from __future__ import annotations

import pytest

from tests.datadriven.health_text import described, view_of
from tests.unit.gateway.stage import ALICE, NODE, TERM, Stage
from zetcd.errors import (
    BadLeaderTransferee,
    DefragmentFailed,
    NotLeader,
    RetryClass,
    SnapshotUnavailable,
    TimeoutLeaderTransfer,
    UnfitTransferee,
)
from zetcd.health.verdict import from_json
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.cluster import (
    AlarmRequest,
    DefragmentRequest,
    DefragmentResponse,
    HealthRequest,
    MoveLeaderRequest,
    MoveLeaderResponse,
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import (
    ActorRole,
    Defragmented,
    LeaderInfo,
    RaftStatus,
    RaftStatusRequest,
    Role,
    SnapshotDrop,
    SnapshotPart,
    TransferLeader,
    TransferObstacle,
    TransferRefused,
)

OTHER = NODE + 1
LEARNER = NODE + 2


def test_status_is_answered_without_a_leader() -> None:
    stage = Stage(has_leader=False)
    stage.hello()
    ids = [stage.request(StatusRequest()) for _ in range(2)]
    stage.turn()
    [question] = stage.taken(RaftStatusRequest)
    assert isinstance(question, RaftStatusRequest)
    stage.step_node(RaftStatus(question.request_id, NODE, 7, 0, Role.FOLLOWER, 11, 10, 12))
    stage.turn()
    for request_id in ids:
        status = stage.answer(request_id)
        assert isinstance(status, StatusResponse)
        assert (status.leader, status.raft_index, status.raft_applied_index) == (0, 11, 10)
        assert status.errors == ("etcdserver: no leader",)
        assert status.header == ResponseHeader(1, 7)


def test_status_is_asked_again_after_a_restart_of_raft(stage: Stage) -> None:
    stage.request(StatusRequest())
    stage.turn()
    stage.taken(RaftStatusRequest)
    stage.restart(ActorRole.RAFT)
    stage.turn()
    assert len(stage.taken(RaftStatusRequest)) == 1


@pytest.mark.parametrize("target", [LEARNER, 404, 0])
def test_leadership_moves_only_to_a_voter(stage: Stage, target: int) -> None:
    request_id = stage.request(MoveLeaderRequest(target))
    stage.confirm()
    assert stage.error(request_id).text == BadLeaderTransferee.text
    assert not stage.to_raft


def test_leadership_is_with_the_leader_already(stage: Stage) -> None:
    request_id = stage.request(MoveLeaderRequest(NODE))
    stage.turn()
    assert isinstance(stage.answer(request_id), MoveLeaderResponse)
    assert not stage.to_raft


def test_only_the_leader_moves_leadership(stage: Stage) -> None:
    stage.step_node(LeaderInfo(TERM, OTHER, Role.FOLLOWER))
    request_id = stage.request(MoveLeaderRequest(OTHER))
    stage.turn()
    assert stage.error(request_id).text == NotLeader.text


def test_a_move_is_answered_when_the_target_leads(stage: Stage) -> None:
    request_id = stage.request(MoveLeaderRequest(OTHER))
    stage.turn()
    assert stage.taken(TransferLeader) == [TransferLeader(OTHER)]
    stage.step_node(LeaderInfo(TERM + 1, 0, Role.FOLLOWER))
    stage.turn()
    assert not stage.has_answer(request_id)
    stage.step_node(LeaderInfo(TERM + 1, OTHER, Role.FOLLOWER))
    stage.turn()
    assert isinstance(stage.answer(request_id), MoveLeaderResponse)


def test_a_move_that_takes_too_long_has_a_text_of_its_own(stage: Stage) -> None:
    request_id = stage.request(MoveLeaderRequest(OTHER), deadline_ms=200)
    stage.turn()
    stage.turn(0.3)
    assert stage.error(request_id).text == TimeoutLeaderTransfer.text


def test_a_move_has_time_for_the_test_of_its_target(stage):
    request_id = stage.request(MoveLeaderRequest(OTHER))
    stage.turn()
    stage.turn(stage.options.request_timeout_seconds + 5 * stage.options.election_timeout_seconds)
    assert not stage.has_answer(request_id)
    stage.turn(2 * stage.options.election_timeout_seconds)
    assert stage.error(request_id).text == TimeoutLeaderTransfer.text


def test_background_work_may_be_throttled_for_a_tenth_of_the_time_that_its_client_waits(
    stage: Stage,
) -> None:
    for deadline_ms in (0, 2_000, 120_000, 3_600_000):
        stage.request(DefragmentRequest(), deadline_ms=deadline_ms)
    stage.turn()
    assert [each.throttle_seconds for each in stage.defragments] == pytest.approx(
        [0.5, 0.2, 12, 60]
    )


def test_a_defragmentation_is_applys_matter_and_may_take_as_long_as_it_takes(stage: Stage) -> None:
    done, failed, lost = [stage.request(DefragmentRequest()) for _ in range(3)]
    stage.turn(3600.0)
    first, second, _ = stage.defragments
    stage.step_node(Defragmented(first.request_id))
    stage.step_node(Defragmented(second.request_id, "no space left on device"))
    stage.step_node(Defragmented(99))
    stage.restart(ActorRole.APPLY)
    stage.turn()
    assert isinstance(stage.answer(done), DefragmentResponse)
    error = stage.error(failed)
    assert (error.number, error.detail) == (DefragmentFailed.number, "no space left on device")
    assert stage.error(lost).number == DefragmentFailed.number


def test_parts_of_a_snapshot_are_the_snapshot_actors_matter(stage: Stage) -> None:
    first = stage.request(SnapshotReadRequest())
    stage.confirm()
    second, lost = (
        stage.request(SnapshotReadRequest(7, 100)),
        stage.request(SnapshotReadRequest(7, 200)),
    )
    stage.turn(3600.0)
    asked = stage.snapshot_reads
    assert [(each.snapshot_id, each.offset) for each in asked] == [(0, 0), (7, 100), (7, 200)]
    stage.step_node(SnapshotPart(asked[0].request_id, 9, 1000, b"blob"))
    stage.step_node(SnapshotPart(asked[1].request_id, 7, failure="not there any more"))
    stage.step_node(SnapshotPart(99, 1))
    stage.restart(ActorRole.SNAPSHOT)
    stage.turn()
    answer = stage.answer(first)
    assert isinstance(answer, SnapshotReadResponse)
    assert (answer.id, answer.total_bytes, answer.blob) == (9, 1000, b"blob")
    assert answer.version == "3.6.0"
    error = stage.error(second)
    assert (error.detail, error.retry) == ("not there any more", RetryClass.NEVER)
    assert stage.error(lost).number == SnapshotUnavailable.number


def test_a_verdict_that_is_asked_for_late_gets_a_question_of_its_own(stage: Stage) -> None:
    stage.request(StatusRequest())
    stage.turn()
    [first] = stage.taken(RaftStatusRequest)
    request_id = stage.request(HealthRequest())
    stage.step_node(RaftStatus(first.request_id, NODE, 7, 0, Role.FOLLOWER, 11, 10, 12))
    stage.turn()
    [second] = stage.taken(RaftStatusRequest)
    assert (first.wants_view, second.wants_view) == (False, True)
    view = view_of(described("a leader\nb\nc down"))
    stage.step_node(RaftStatus(second.request_id, NODE, 7, 0, Role.LEADER, 11, 10, 12, view=view))
    stage.turn()
    assert from_json(stage.answer(request_id).verdict).status == "at-risk"


def test_a_member_without_a_vote_refuses_the_alarm_list_of_endpoint_health(stage: Stage) -> None:
    stage.step_node(LeaderInfo(7, NODE + 1, Role.FOLLOWER, is_recovering=True))
    request_id = stage.request(AlarmRequest())
    stage.turn()
    assert "cannot vote" in stage.answer(request_id).detail


def test_snapshots_are_dropped_with_their_first_request_or_their_session(stage: Stage) -> None:
    first, later = stage.request(SnapshotReadRequest()), stage.request(SnapshotReadRequest(7, 100))
    stage.confirm()
    stage.turn()
    (call,) = {each.call for each in stage.snapshot_reads}
    # A client that knows the snapshot's id may ask for the canceled part again.
    for request_id in (later, first):
        stage.frame(ALICE, pack_frame(FrameType.CANCEL, request_id))
    stage.gateway.connection_closed(ALICE)
    stage.turn()
    assert stage.snapshot_drops == [SnapshotDrop(call, first), SnapshotDrop(call, can_resume=True)]
    assert first in {each.client_request_id for each in stage.snapshot_reads}


@pytest.mark.parametrize("obstacle", TransferObstacle)
def test_a_refusal_fails_only_the_moves_to_its_target(stage, obstacle):
    request_id = stage.request(MoveLeaderRequest(OTHER))
    stage.turn()
    stage.step_node(TransferRefused(LEARNER, obstacle))
    stage.turn()
    assert not stage.has_answer(request_id)
    stage.step_node(TransferRefused(OTHER, obstacle))
    stage.turn()
    error = stage.error(request_id)
    assert error.text == UnfitTransferee.text
    assert f"{OTHER:x}" in error.detail
