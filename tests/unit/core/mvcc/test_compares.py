"""Tests that a compare is charged for each live key up to the first mismatch, even if its result is cached."""

import pytest

from tests.unit.core.mvcc.small_store import filled
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.compares import Compares
from zetcd.core.mvcc.slices import Slicer
from zetcd.messages.kv import Compare, CompareResult, CompareTarget
from zetcd.messages.limits import Budget


@pytest.mark.parametrize(
    ("target", "operand", "holds", "cost"),
    [
        (CompareTarget.VALUE, b"v", False, 41),
        (CompareTarget.VERSION, 1, False, 41),
        (CompareTarget.CREATE, 2, True, 90),
        (CompareTarget.LEASE, 0, True, 90),
    ],
)
def test_each_evaluation_counts_and_only_the_first_one_works(target, operand, holds, cost):
    store = filled([b"k%02d" % number for number in range(100)])
    store.delete(b"k10", b"k20")
    store.put(b"k50", b"other")
    meter, slicer = Meter(Budget()), Slicer(slice_keys=1)
    compares, compare = (
        Compares(slicer, meter),
        Compare(CompareResult.EQUAL, target, b"k", operand, b"l"),
    )
    with store.view() as view:
        assert (compares.holds(view, compare), meter.keys) == (holds, cost)
        pauses = slicer.pauses
        assert (compares.holds(view, compare), meter.keys) == (holds, 2 * cost)
    assert slicer.pauses == pauses > 0
