"""Tests for the text of a recovery plan."""

from pathlib import Path

from zetcd.commands.recovery_steps import Situation, plan_lines
from zetcd.core.archive.growth import Rivalry
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.plan import Plan, Remedy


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
