"""A short selection of the fault tests that covers each class of fault at least once."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.robustness.catalogue import SHORT, FaultFactory, all_faults
from tests.robustness.round import Verdict, run_round

_ROWS = set(range(1, 26))


@pytest.mark.robustness
@pytest.mark.integration
@pytest.mark.timeout(300)
@pytest.mark.parametrize("make", SHORT, ids=lambda make: make().name)
def test_every_promise_holds_when(make: FaultFactory, tmp_path: Path) -> None:
    """Run one round, which counts as passed only if there was traffic and the fault took effect."""
    report = run_round(make(), seed=1, directory=tmp_path / "first")
    if report.verdict is Verdict.VOID:
        # Retry once in case the machine was busy. Two void rounds in a row indicate a real problem.
        report = run_round(make(), seed=2, directory=tmp_path / "second")
    report.assert_passed()


def test_the_short_selection_has_every_row_but_the_longest() -> None:
    assert {make().row for make in SHORT} == _ROWS - {21}
    assert {make().row for make in all_faults()} == _ROWS


def test_every_fault_of_the_selection_is_one_of_the_whole() -> None:
    whole = [make().name for make in all_faults()]
    assert len(set(whole)) == len(whole)
    assert {make().name for make in SHORT} <= set(whole)
