"""Tests that the leader absence timer fires only once, and only if the absence persists."""

from __future__ import annotations

from zetcd.gateway.admission.leader_absence import LeaderAbsence


def test_it_is_due_once_after_three_election_timeouts() -> None:
    absence = LeaderAbsence(1.0)
    assert not absence.is_due(1000.0)
    absence.record(10.0, has_leader=False)
    absence.record(12.0, has_leader=False)
    assert not absence.is_due(12.9)
    assert absence.due_at == 13.0
    assert absence.is_due(13.0)
    assert not absence.is_due(14.0)
    absence.record(15.0, has_leader=False)
    assert not absence.is_due(99.0)


def test_a_leader_that_comes_back_ends_it() -> None:
    absence = LeaderAbsence(1.0)
    absence.record(10.0, has_leader=False)
    assert absence.is_leaderless
    absence.record(12.0, has_leader=True)
    assert not absence.is_leaderless
    assert not absence.is_due(99.0)
    absence.record(100.0, has_leader=False)
    assert absence.is_due(103.0)
