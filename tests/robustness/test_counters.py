"""Tests that the checker of counters finds duplicated, lost and refused puts."""

from __future__ import annotations

import pytest

from tests.robustness.checkers.counters import check_counters
from tests.robustness.history import Operation, Outcome
from zetcd.messages.kv import KeyValue, PutRequest


@pytest.mark.parametrize(
    ("last", "allowed"),
    [(Outcome.OK, {(2, 2)}), (Outcome.REFUSED, {(1, 1)}), (Outcome.UNKNOWN, {(1, 1), (2, 2)})],
)
def test_a_counter_passes_only_if_each_put_was_applied_as_its_outcome_says(last, allowed):
    puts = [
        Operation(0, PutRequest(b"k", b"1"), 0.0, outcome=Outcome.OK),
        Operation(0, PutRequest(b"k", b"2"), 1.0, outcome=last),
    ]
    passed = {
        (version, value)
        for version in (1, 2, 3)
        for value in (1, 2)
        if not list(check_counters(puts, [KeyValue(b"k", 2, 9, version, b"%d" % value)]))
    }
    assert passed == allowed
    assert list(check_counters(puts, []))
