"""Tests for the members and severity that the verdict reports for clock skew and slow round trips."""

from __future__ import annotations

import pytest

from zetcd.health.verdict.network import network_findings
from zetcd.health.verdict.roster import roster_of
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, Distance, MemberReport


@pytest.mark.parametrize(
    ("second", "third", "expected"),
    [
        ((80, 900), (200, -900), []),
        ((1, 2_000), (1, 0), [("clock-off", "note", ("2",))]),
        ((1, 0), (1, -600_000), [("clock-off", "warning", ("3",))]),
        ((1, -600_000), (1, -600_000), [("clock-off", "warning", ("1",))]),
        ((300, 0), (1, 0), [("round-trip-long", "note", ("1", "2"))]),
        ((300, 0), (400, 0), [("round-trip-long", "warning", ("1", "3"))]),
    ],
)
def test_findings(second: tuple[int, int], third: tuple[int, int], expected: list[object]) -> None:
    distances = (Distance(2, *second), Distance(3, *third))
    own = MemberReport(1, "a", "0.5.0", distances=distances, election_ms=1000)
    view = ClusterView(7, own, (Member(1, "a"), Member(2, "b"), Member(3, "c")))
    found = network_findings(roster_of(view))
    assert [(each.code, each.severity, each.members) for each in found] == expected
