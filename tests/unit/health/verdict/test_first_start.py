"""Tests the comparisons of member lists that tests/integration/test_first_start.py does not reach."""

from __future__ import annotations

from zetcd.health.verdict.assessment import assess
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


def test_an_empty_node_has_no_history_even_if_an_earlier_release_reports_one():
    early = OtherCluster(8, 4, (member(1, has_served=False), member(4, has_served=False)))
    earlier = MemberReport(2, "m2", "0.12.0", foreign=((4, "without an id"),))
    codes = {each.code for each in findings((member(1), member(2)), early, (earlier,))}
    assert codes & {"member-not-joined", "foreign-history"} == {"member-not-joined"}
