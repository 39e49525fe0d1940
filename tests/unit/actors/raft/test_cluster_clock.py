"""Tests that members with different clocks agree on a common cluster time."""

from __future__ import annotations

import pytest

from zetcd.actors.raft.cluster_clock import clock_offset
from zetcd.messages.health import ClusterView, Distance, MemberReport, ReportTimes


def view_of(own: int, clocks: list[float], *others: MemberReport) -> ClusterView:
    peers = [each for each in range(len(clocks)) if each != own]
    distances = tuple(Distance(each, 0, int(1000 * (clocks[each] - clocks[own]))) for each in peers)
    reports = [MemberReport(each, "", "", times=ReportTimes(0, 0)) for each in peers]
    return ClusterView(1, MemberReport(own, "", "", distances=distances), (), (*reports, *others))


@pytest.mark.parametrize(
    ("clocks", "agreed"),
    [([0, 0, 600], 0), ([0, -600, 0], 0), ([0, -600], 0), ([900, 5, 0, -600, 7], 5)],
)
def test_all_members_take_the_median_clock(clocks, agreed) -> None:
    for own, clock in enumerate(clocks):
        assert clock + clock_offset(view_of(own, clocks), before=42) == agreed


@pytest.mark.parametrize("clocks", [[600], [600.7, 0, 0]], ids=["cut off", "noise"])
def test_the_offset_stays_without_news(clocks) -> None:
    assert clock_offset(view_of(0, clocks), before=-600) == -600


def test_beside_an_earlier_release_a_member_keeps_its_own_clock() -> None:
    assert clock_offset(view_of(0, [0, 600], MemberReport(9, "old", "0.4.0")), before=600) == 0
