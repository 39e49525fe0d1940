"""Tests for planning a member's recovery and ranking the members."""

from __future__ import annotations

import pytest

from zetcd.health.survivor import LogRun, RecoverySource, StateCopy, plan_recovery, rank_survivors
from zetcd.health.verdict import MemberHealth, MemberState
from zetcd.health.verdict.survivors import survivor_step
from zetcd.messages.recovery import Recoverable


@pytest.mark.parametrize(
    ("runs", "index"),
    [
        pytest.param([LogRun(((5, 2),), 20)], 20, id="overlap"),
        pytest.param([LogRun(((12, 2),), 20)], 10, id="gap"),
        pytest.param([LogRun(((5, 1),), 20)], 10, id="entries that were replaced"),
        pytest.param([LogRun(((11, 2),), 20)], 20, id="adjacent, of the same leader"),
        pytest.param([LogRun(((11, 3),), 20)], 10, id="adjacent, without proof"),
        pytest.param([LogRun(((11, 3),), 20, committed=11)], 20, id="adjacent and committed"),
        pytest.param([LogRun(((11, 3),), 20, previous_term=1)], 10, id="after another entry"),
        pytest.param([LogRun(((18, 2), (25, 3)), 30), LogRun(((5, 2),), 20)], 30, id="two runs"),
        pytest.param(
            [LogRun(((5, 2),), 20), LogRun(((5, 2), (12, 3)), 13)], 13, id="a later leader"
        ),
    ],
)
def test_only_entries_that_provably_follow_are_replayed(runs, index):
    assert plan_recovery([StateCopy(10, 2, RecoverySource.STORE)], runs).recoverable.index == index


def test_the_verdict_names_a_survivor_only_when_all_members_in_reach_have_reported():
    def advice(end):
        intact = MemberHealth(
            id="a", name="alpha", state=MemberState.OK, recoverable=Recoverable(10, 2)
        )
        damaged = MemberHealth(id="b", name="beta", state=MemberState.RECOVERING, recoverable=end)
        text = survivor_step([intact, damaged]).text
        return [name for name in ("alpha", "beta") if name in text]

    assert advice(None) == []
    assert advice(Recoverable(110, 2)) == ["beta"]


def test_a_copy_that_was_set_aside_is_used_only_if_it_reaches_further():
    log = LogRun(((1, 1),), 20)
    for index, source in ((20, RecoverySource.LOG), (21, RecoverySource.STORE_SET_ASIDE)):
        found = plan_recovery(
            [StateCopy(index, 1, RecoverySource.STORE_SET_ASIDE)], [log], log_counts=True
        )
        assert found.recoverable.sources == (source,)
        assert found.recoverable.is_intact == (source is RecoverySource.LOG)


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        pytest.param(
            Recoverable(110, 2, 110), Recoverable(10, 2, 10, is_intact=True), id="damaged but ahead"
        ),
        pytest.param(Recoverable(11, 3, 9), Recoverable(50, 2, 9), id="later term"),
        pytest.param(Recoverable(50, 2, 50), Recoverable(11, 3, 9), id="committed entries"),
        pytest.param(
            Recoverable(9, 2, 8, is_intact=True), Recoverable(9, 2, 9), id="equal but intact"
        ),
    ],
)
def test_members_are_ranked(better, worse):
    assert rank_survivors({"empty": Recoverable(3, 1, 3), "worse": worse, "better": better}) == [
        "better",
        "worse",
    ]
