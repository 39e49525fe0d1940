"""Tests the comparisons of member lists that tests/integration/test_first_start.py does not reach."""

from __future__ import annotations

import pytest

from zetcd.health.verdict import Severity
from zetcd.health.verdict.assessment import assess
from zetcd.health.verdict.first_start import first_start_findings
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, Follower, MemberReport, OtherCluster


def member(number, *, has_served=True):
    served = (f"http://m{number}:2379",) * has_served
    return Member(number, f"m{number}", (f"http://m{number}:2380",), served)


def findings(members, other, reports=()):
    followers = tuple(Follower(e.id, is_active=e.id != other.sender) for e in members[1:])
    own = MemberReport(
        1, "m1", "0.13.0", term=2, leader=1, followers=followers, other_clusters=(other,)
    )
    return assess(ClusterView(7, own, members, reports), 0).findings


def test_a_member_that_was_restored_alone_is_not_told_to_give_up_its_data():
    old = OtherCluster(8, 2, (member(1), member(2), member(3)))
    assert not findings((member(1),), old)


def test_a_member_whose_place_another_cluster_has_taken_is_reported():
    found = findings((member(1), member(2), member(3)), OtherCluster(8, 2, (member(2),)))
    assert "member-not-joined" not in {each.code for each in found}
    assert ("member-missing", ("2",)) in {(each.code, each.members) for each in found}


def added(number):
    return Member(9, "", member(number).peer_urls)


def not_joined(found):
    return next(each for each in found if each.code == "member-not-joined")


def test_a_mistyped_member_add_elsewhere_does_not_ask_a_cluster_for_its_data():
    other = OtherCluster(8, 5, (member(5), added(1)))
    finding = not_joined(findings((member(1), member(2), member(3)), other))
    assert finding.severity is Severity.NOTE
    assert "`zetcdctl member remove 9` against m5" in finding.steps[0].text
    assert not any("aside" in each.text for each in finding.steps)


def test_a_cluster_that_added_a_member_of_another_does_not_ask_it_for_its_data():
    other = OtherCluster(8, 5, (member(5), member(6), member(7)))
    finding = not_joined(findings((member(1), added(5)), other))
    assert not any("aside" in each.text for each in finding.steps)


def test_a_lone_member_that_has_served_is_first_told_how_to_keep_its_data():
    namesake = Member(5, "m1", ("http://m5:2380",), ("http://m5:2379",))
    finding = not_joined(findings((member(1),), OtherCluster(8, 5, (namesake, added(1)))))
    assert finding.severity is Severity.WARNING
    assert finding.steps[0].text.startswith("If m1 at http://m1:2380 should stay")
    assert finding.steps[0].text.endswith("against m1 at http://m5:2380.")


@pytest.mark.parametrize("has_served", [False, True])
def test_a_member_that_may_have_been_restored_is_first_told_how_to_keep_its_data(has_served):
    other = OtherCluster(8, 5, (member(5, has_served=has_served),))
    own = MemberReport(1, "m1", "0.13.0", term=1, other_clusters=(other,))
    members = (member(1, has_served=False), member(5, has_served=False))
    (finding,) = first_start_findings(ClusterView(7, own, members))
    assert finding.steps[0].text.startswith("If you were restoring")
