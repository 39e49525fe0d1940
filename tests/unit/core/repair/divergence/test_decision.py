"""Tests for how a member records comparison results and acts on them."""

from __future__ import annotations

from zetcd.core.repair.divergence import ComparisonOutcome, Comparisons, RoundResult
from zetcd.core.repair.divergence.decision import REPAIRS_MAX, Decision
from zetcd.core.repair.divergence.round import Comparison
from zetcd.messages.digest import DigestResult

THIRD_DIFFERS = RoundResult(5, Comparison(ComparisonOutcome.DIFFERENT, (3,)), (), 3, 90, (1, 2))


def test_only_a_complete_digest_vouches_for_checkpoints() -> None:
    comparisons = Comparisons()
    comparisons.record(DigestResult(1, 2, 70, (1, 2, 3)))
    assert comparisons.decide(THIRD_DIFFERS) == Decision(((3, 0),))
    comparisons.record(DigestResult(1, 2, 80, (1, 2, 3), is_complete=True))
    assert comparisons.decide(THIRD_DIFFERS) == Decision(((3, 81),))


def test_repairs_are_counted_until_the_member_agrees() -> None:
    comparisons = Comparisons()
    for _ in range(REPAIRS_MAX):
        comparisons.record(DigestResult(1, 2, 80, (1, 2), ((3, 0),)))
    assert comparisons.decide(THIRD_DIFFERS) == Decision(alarms=(3,))
    comparisons.record(DigestResult(1, 2, 85, (1, 2, 3)))
    assert comparisons.decide(THIRD_DIFFERS).alarms == ()


def test_a_missing_member_delays_the_alarm_by_one_round() -> None:
    unclear = RoundResult(5, Comparison(ComparisonOutcome.DIFFERENT, (0,)), ((3, "away"),), 2, 90)
    comparisons = Comparisons()
    assert comparisons.decide(unclear) == Decision()
    assert comparisons.decide(unclear) == Decision(alarms=(0,))
