"""Tests for the text of a recovery plan."""

import re
from pathlib import Path

import pytest

from zetcd.commands.recovery.steps import Situation, plan_lines
from zetcd.core.archive.growth import Rivalry
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.plan import ArchiveEnd, Kinship, Obstacles, Plan, Remedy, advise


def test_a_serving_cluster_is_not_cleared_while_a_copy_is_unread():
    seen = Situation("zetcd recover", Path("data"))
    assert "no recovery" in next(plan_lines(Plan(Remedy.NONE), seen))
    seen.unread.append("the archive")
    assert "no recovery" not in next(plan_lines(Plan(Remedy.NONE), seen))


def text_of(remedy, **facts):
    return "\n".join(plan_lines(Plan(remedy), Situation("zetcd recover", Path("data"), **facts)))


def test_a_serving_cluster_is_not_cleared_while_the_one_that_it_replaced_writes():
    said = text_of(Remedy.NONE, rivalry=Rivalry("c0ffee", "decade", 1))
    assert ("c0ffee" in said, "no recovery" in said) == (True, False)


def test_a_serving_cluster_is_told_how_to_undo_a_mistake():
    assert "zetcd backup revert" in text_of(Remedy.NONE)


def test_a_machine_that_was_set_up_is_told_how_to_renew():
    found = Candidates("c1", (Candidate("a1", findings=("certificate-expired",)),))
    assert "zetcd renew --dir '/a b'" in text_of(Remedy.UNBLOCK, found=found, setup=Path("/a b"))


OWN = Candidate("a1", "a", Recoverable(9, 2, revision=5), data_dir="/data")


def advice_for(members, folders, keep=None, url=""):
    found = Candidates("c1", members)
    seen = Situation("zetcd recover", Path("data"), url=url, found=found, folders=folders)
    return "\n".join(plan_lines(advise(found, folders, Obstacles(), keep), seen))


@pytest.mark.parametrize("other", [None, Recoverable(8, 2)], ids=["force", "rejoin"])
def test_a_plan_exceeds_the_revisions_of_recoveries_that_the_member_missed(other):
    later = ArchiveEnd("x", Kinship.LATER, 30, revision=10**14)
    said = advice_for((OWN, Candidate("b2", "b", other)), [later], "a")
    assert int(re.search(r"--above-revision (\d+)", said)[1]) == 10**14


def test_a_forced_or_restored_cluster_takes_over_the_archive():
    members, end = (OWN, Candidate("b2", "b")), ArchiveEnd("x", Kinship.SAME, 30)
    assert "backup take-over --data-dir /data\n" in advice_for(members, [end], "a", "/archive")
    assert "take-over" not in advice_for(members, [], "a")
    assert "--to-entry 30 --take-over" in advice_for(members, [end], "x", "/archive")


def test_another_machine_is_given_the_same_archive():
    members = Candidate("b2", "b", Recoverable(9, 2)), Candidate("c3", "c")
    assert advice_for(members, [], "b", "/a b").endswith("recover --archive '/a b' --keep b")


@pytest.mark.parametrize(
    ("kinship", "advice"),
    [(Kinship.SAME, "catches up"), (Kinship.FORK, "diverged"), (Kinship.LATER, "left out")],
)
def test_the_folder_that_grows_decides_how_a_member_returns(kinship, advice):
    abandoned = ArchiveEnd("y", Kinship.LATER, 5)
    assert advice in advice_for((OWN,), [ArchiveEnd("x", kinship, 30, is_growing=True), abandoned])


def test_an_unreadable_member_points_to_the_others():
    assert "their machines" in text_of(Remedy.UNBLOCK, obstacles=Obstacles(unreadable=("data",)))
