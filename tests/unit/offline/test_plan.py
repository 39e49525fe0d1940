"""Tests which copy a recovery plan keeps, and when it leaves the choice to the administrator."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from zetcd.errors import InvalidArgument
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates, merge_candidates
from zetcd.offline.plan import ArchiveEnd, Kinship, Obstacles, Remedy, advise, plan_for, propose


def member(name, index, *starts, is_intact=False, findings=()):
    """Return a running member whose log has term 2, and then the terms in ``starts``."""
    terms = ((2, 4, "first"), *starts)
    end = Recoverable(index, terms[-1][0], index, is_intact=is_intact, terms=terms)
    return Candidate(name, name, end, is_running=True, findings=findings)


def cluster(*members, has_quorum=False):
    return merge_candidates([Candidates("c1", members, has_quorum=has_quorum)])


def summary(plan):
    return plan.remedy, plan.kept and plan.kept.label, "".join(each.label for each in plan.rivals)


OLD = member("a", 20), member("b", 30), member("c", 40)
ELECTED = (3, 21, "second")


@pytest.mark.parametrize(
    ("kinship", "index", "expected"),
    [
        (Kinship.SAME, 40, (Remedy.REJOIN, "c", "")),
        (Kinship.SAME, 41, (Remedy.RESTORE, "x", "")),
        (Kinship.EARLIER, 99, (Remedy.REJOIN, "c", "")),
        (Kinship.LATER, 5, (Remedy.CHOOSE, "c", "x")),
        (Kinship.FORK, 35, (Remedy.CHOOSE, "c", "x")),
        (Kinship.UNKNOWN, 99, (Remedy.CHOOSE, "c", "x")),
    ],
)
def test_the_archive_is_compared_by_history_before_index(kinship, index, expected):
    assert summary(propose(cluster(*OLD), [ArchiveEnd("x", kinship, index)])) == expected


@pytest.mark.parametrize(
    ("index", "newest", "expected"),
    [
        (23, OLD[2], (Remedy.CHOOSE, "c", "ab")),
        (90, OLD[2], (Remedy.CHOOSE, "a", "c")),
        (90, member("c", 40, (3, 21, "another")), (Remedy.CHOOSE, "a", "c")),
        (90, member("c", 20), (Remedy.REJOIN, "a", "")),
    ],
)
def test_older_images_that_elected_a_leader_never_displace_the_newest(index, newest, expected):
    found = cluster(member("a", index, ELECTED), member("b", index, ELECTED), newest)
    assert summary(propose(found, [])) == expected


@pytest.mark.parametrize("has_quorum", [False, True])
def test_a_member_that_contradicts_a_serving_cluster_is_a_choice(has_quorum):
    serving = (Candidate(each, each, is_running=True) for each in "ab")
    newest = member("c", 40, findings=("member-contradicts",))
    found = cluster(*serving, newest, has_quorum=has_quorum)
    assert summary(propose(found, [])) == (Remedy.CHOOSE, "a", "c")
    assert summary(plan_for("a", found, [])) == (Remedy.REFILL, "a", "c")
    assert summary(plan_for("c", found, [])) == (Remedy.REJOIN, "c", "ab")


def test_a_serving_cluster_is_never_replaced_unasked():
    plan = propose(cluster(*OLD, has_quorum=True), [ArchiveEnd("x", Kinship.SAME, 99)])
    assert summary(plan) == (Remedy.NONE, "c", "x")


@pytest.mark.parametrize(
    ("ends", "is_running", "remedy"),
    [
        ((20, 30, 30), False, Remedy.START),
        ((20, 30, 30), True, Remedy.WAIT),
        ((20, 20, 30), False, Remedy.REJOIN),
    ],
)
def test_intact_members_elect_a_leader_unless_most_are_older(ends, is_running, remedy):
    members = (member(name, end, is_intact=True) for name, end in zip("abc", ends, strict=True))
    assert (
        propose(cluster(*(replace(e, is_running=is_running) for e in members)), []).remedy is remedy
    )


def test_a_chosen_copy_names_all_that_it_loses():
    folders = [ArchiveEnd("x", Kinship.SAME, 35)]
    assert summary(plan_for("b", cluster(*OLD), folders)) == (Remedy.REJOIN, "b", "cx")
    assert summary(plan_for("x", cluster(*OLD), folders)) == (Remedy.RESTORE, "x", "c")
    with pytest.raises(InvalidArgument, match="c, b, a, x"):
        plan_for("d", cluster(*OLD), folders)


def test_no_plan_empties_a_contradicting_member_before_it_has_reported():
    found = cluster(
        *OLD[:2], Candidate("c", "c", findings=("member-contradicts",)), has_quorum=True
    )
    assert propose(found, []).remedy is plan_for("a", found, []).remedy is Remedy.WAIT


def intact(name, index, voters):
    return replace(member(name, index, is_intact=True), voters=tuple(voters))


def test_a_copy_from_before_the_cluster_grew_is_not_simply_started():
    found = cluster(intact("a", 7, "a"), intact("b", 37, "abc"), intact("c", 37, "abc"))
    assert summary(propose(found, [])) == (Remedy.REJOIN, "b", "")


def test_a_learner_does_not_replace_a_lost_voter():
    found = cluster(Candidate("a", "a"), intact("b", 37, "ab"), intact("c", 37, "ab"))
    assert plan_for("b", found, []).remedy is Remedy.FORCE


@pytest.mark.parametrize("keep", [None, "a", "x"])
@pytest.mark.parametrize("members", [OLD, (OLD[0], Candidate("b"), Candidate("c"))])
@pytest.mark.parametrize("kinship", Kinship)
def test_growth_withholds_every_plan_unless_it_is_a_replaced_clusters(keep, members, kinship):
    folder = ArchiveEnd("x", kinship, 99, is_growing=True)
    plan = advise(cluster(*members), [folder], Obstacles(), keep)
    assert (plan.remedy is Remedy.ALIVE) == (kinship is not Kinship.EARLIER)


def test_old_copies_that_serve_and_archive_can_still_be_replaced():
    folders = [
        ArchiveEnd("x", Kinship.FORK, 99),
        ArchiveEnd("y", Kinship.SAME, 41, is_growing=True),
    ]
    plan = advise(cluster(*OLD, has_quorum=True), folders, Obstacles(), "x")
    assert plan.remedy is Remedy.RESTORE


@pytest.mark.parametrize("obstacles", [Obstacles(unreadable=("d",)), Obstacles(full_disks=("d",))])
def test_only_a_choice_overrides_an_obstacle(obstacles):
    assert advise(cluster(*OLD), [], obstacles).remedy is Remedy.UNBLOCK
    assert advise(cluster(*OLD), [], obstacles, "c").remedy is Remedy.REJOIN
