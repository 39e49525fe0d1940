"""Tests for the rule that decides whether a member may serve requests, and its effect on the verdict."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.errors import RetryClass
from zetcd.health import MemberState, Status, assess
from zetcd.health.serving import Obstacle, Requirement, ServingState
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.standby import Phase, StandbyRecord

WITHOUT_STORE = {Requirement.STATUS, Requirement.FORWARDING, Requirement.RENEWAL}


def standing_of(store_index: int | None = 5, **info) -> ServingState:
    standing = ServingState()
    standing.record_raft(replace(LeaderInfo(2, 1, Role.FOLLOWER, serves_from=5), **info))
    standing.record_store(store_index)
    return standing


@pytest.mark.parametrize(
    ("standing", "allowed"),
    [
        (standing_of(), set(Requirement)),
        (standing_of(leader=0), set(Requirement) - {Requirement.QUORUM_NOW}),
        (standing_of(4), {*WITHOUT_STORE, Requirement.VOTE}),
        (standing_of(None), {*WITHOUT_STORE, Requirement.VOTE}),
        (standing_of(serves_from=None, is_recovering=True), WITHOUT_STORE),
        (
            standing_of(is_learner=True),
            {Requirement.STATUS, Requirement.LOCAL, Requirement.READING, Requirement.QUORUM_NOW},
        ),
        (standing_of(contradiction="it has other entries"), {Requirement.STATUS}),
    ],
)
def test_what_a_member_may_answer(standing: ServingState, allowed: set[Requirement]) -> None:
    assert {need for need in Requirement if standing.obstacle(need) is None} == allowed | {
        Requirement.PRIMARY,
        Requirement.CLIENTS,
    }


def test_a_rebuilt_store_does_not_take_a_role_back() -> None:
    standing = standing_of()
    standing.record_role(StandbyRecord(is_standby=True, phase=Phase.HELD), 8)
    standing.record_role(StandbyRecord(), 7)
    assert standing.obstacle(Requirement.PRIMARY) is Obstacle.HELD
    standing.record_role(StandbyRecord(is_standby=True), 9)
    assert standing.obstacle(Requirement.PRIMARY) is Obstacle.STANDBY


def test_neither_a_new_raft_nor_a_new_store_lowers_the_index() -> None:
    standing = standing_of(9)
    standing.record_raft(LeaderInfo(0, 0, Role.FOLLOWER, serves_from=None))
    assert standing.obstacle(Requirement.LOCAL) is None
    standing.record_raft(LeaderInfo(2, 0, Role.FOLLOWER, serves_from=3))
    standing.record_store(8)
    assert standing.obstacle(Requirement.LOCAL) is Obstacle.BEHIND


def test_only_the_refusals_of_learners_and_standbys_are_final() -> None:
    final = [each for each in Obstacle if ServingState().refusal(each).retry is RetryClass.NEVER]
    assert final == [Obstacle.LEARNER, Obstacle.STANDBY]


@pytest.mark.parametrize(
    ("reported", "state", "code", "words"),
    [
        ({"serves_from": 10**9}, MemberState.BEHIND, "member-behind", "n2 is replaying"),
        (
            {"contradiction": "it has other entries"},
            MemberState.FOREIGN,
            "member-contradicts",
            "n2 is not serving data: it has other entries.",
        ),
    ],
)
def test_a_member_that_serves_no_data_does_not_count(reported, state, code, words) -> None:
    view = view_of(described("n0 leader\nn1\nn2"))
    reports = [replace(each, **reported) if each.name == "n2" else each for each in view.reports]
    verdict = assess(replace(view, reports=tuple(reports)), NOW)
    assert (verdict.status, verdict.members[2].state) == (Status.AT_RISK, state)
    [finding] = verdict.findings
    assert finding.code == code
    assert words in finding.text
