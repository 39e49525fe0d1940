"""Tests for the text of a recovery plan."""

from pathlib import Path

from zetcd.commands.recovery_steps import Situation, plan_lines
from zetcd.offline.plan import Plan, Remedy


def test_a_serving_cluster_is_not_cleared_while_a_copy_is_unread():
    seen = Situation("zetcd recover", Path("data"))
    assert "no recovery" in next(plan_lines(Plan(Remedy.NONE), seen))
    seen.unread.append("the archive")
    assert "no recovery" not in next(plan_lines(Plan(Remedy.NONE), seen))
