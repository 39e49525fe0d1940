"""Tests the verdict about members whose release is too old."""

from zetcd.health import assess, most_informed
from zetcd.health.verdict import Severity
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, Follower, MemberReport

MEMBERS = tuple(Member(each, f"m{each}", (f"http://m{each}:2380",)) for each in (1, 2, 3))


def led_by_two(version, **fields):
    followers = (Follower(1, is_active=False), Follower(3))
    own = MemberReport(2, "m2", version, term=2, leader=2, followers=followers, **fields)
    third = MemberReport(3, "m3", version, term=2, leader=2)
    return assess(ClusterView(7, own, MEMBERS, (third,), reached=(3,)), 0)


def found(verdict):
    return {each.code: each.members for each in verdict.findings}


def test_an_old_member_is_not_taken_for_a_stopped_one():
    verdict = led_by_two("0.14.0", too_old=(1,))
    assert found(verdict) == {"member-too-old": ("1",)}
    assert verdict.findings[0].severity is Severity.WARNING


def test_an_old_member_is_named_even_if_a_leader_of_the_last_release_talks_to_it():
    leader = MemberReport(2, "m2", "0.13.0", term=2, leader=2, followers=(Follower(1), Follower(3)))
    own = MemberReport(3, "m3", "0.14.0", term=2, leader=2, too_old=(1,))
    verdict = assess(ClusterView(7, own, MEMBERS, (leader,), reached=(2,)), 0)
    assert found(verdict)["member-too-old"] == ("1",)


def test_the_first_upgraded_member_suggests_no_recovery_and_explains_the_old_leaders_verdict():
    own = MemberReport(1, "m1", "0.14.0", term=2, too_old=(2, 3))
    upgraded, old = assess(ClusterView(7, own, MEMBERS), 0), led_by_two("0.12.0")
    assert found(upgraded) == {"member-too-old": ("2", "3"), "no-quorum": ("2", "3")}
    assert not any(step.command for each in upgraded.findings for step in each.steps)
    assert found(old) == {"member-missing": ("1",)}
    together = most_informed([upgraded, old])
    assert (found(together), together.writes) == ({"member-too-old": ("2", "3")}, old.writes)
