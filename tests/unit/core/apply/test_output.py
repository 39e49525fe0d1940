"""Tests that the outputs of separate calls share no mutable state."""

from zetcd.core.apply.output import ApplyOutput


def test_outputs_are_independent_and_start_empty() -> None:
    first, second = ApplyOutput(), ApplyOutput()
    first.compactions.append(3)
    first.counts.errors += 1
    assert (second.compactions, second.counts.errors) == ([], 0)
