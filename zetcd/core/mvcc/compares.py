"""Evaluates a transaction's comparisons in slices, while enforcing the transaction's budget."""

from __future__ import annotations

from collections.abc import Sequence

from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.cost import VALUE_BYTES_PER_KEY
from zetcd.core.mvcc.revision import MAIN_MAX, unpack_entry
from zetcd.core.mvcc.slices import Slicer, live_slices, value_batches
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.messages.kv import Compare, CompareResult, CompareTarget


class Compares:
    """Evaluates the comparisons in one transaction.

    All comparisons see the same state, so duplicates are evaluated only once.
    """

    __slots__ = ("_known", "_meter", "_slicer")

    def __init__(self, slicer: Slicer, meter: Meter | None = None) -> None:
        """Create an evaluator that charges visited keys to ``meter``. Pass None if there is no budget."""
        self._slicer = slicer
        self._meter = meter
        #: The cached result and cost of each range comparison.
        self._known: dict[Compare, tuple[bool, int]] = {}

    def holds(self, view: View, compare: Compare) -> bool:
        """Return whether a comparison is true for its key, or for every key in its range.

        Raises:
            LimitReached: the budget is exceeded.
        """
        known = self._known.get(compare) if compare.range_end else None
        if known is not None:
            self._count(known[1])
            return known[0]
        result, total = holds_for_missing(compare), 0
        for found in live_slices(view, compare.key, compare.range_end, self._slicer):
            result, cost = holds_for(view, compare, found, self._slicer)
            self._count(cost)
            total += cost
            if not result:
                break
        if compare.range_end:
            self._known[compare] = (result, total)
        return result

    def _count(self, keys: int) -> None:
        if self._meter is not None:
            self._meter.charge_keys(keys)


def holds_for_missing(compare: Compare) -> bool:
    """Evaluate a comparison for a missing key, which has no value and whose other fields are all 0."""
    return compare.target is not CompareTarget.VALUE and is_true(compare, 0)


def holds_for(
    view: View, compare: Compare, found: list[IndexHit], slicer: Slicer
) -> tuple[bool, int]:
    """Return whether a comparison is true for all of the given keys, along with the cost of evaluating it."""
    target, cost = compare.target, 0
    if target is not CompareTarget.VALUE and target is not CompareTarget.LEASE:
        return _holds_in_index(compare, found)
    for kvs in value_batches(view, found, slicer):
        for kv in kvs:
            cost += 1 + len(kv.value) // VALUE_BYTES_PER_KEY
            if not is_true(compare, kv.value if target is CompareTarget.VALUE else kv.lease):
                return False, cost
    return True, cost


def _holds_in_index(compare: Compare, found: Sequence[IndexHit]) -> tuple[bool, int]:
    """Implement `holds_for` for comparisons whose target field is stored in the index."""
    target = compare.target
    for position, (_, packed) in enumerate(found):
        inverted_main, _, create_revision, version, _ = unpack_entry(packed)
        if target is CompareTarget.MOD:
            actual = MAIN_MAX - inverted_main
        else:
            actual = version if target is CompareTarget.VERSION else create_revision
        if not is_true(compare, actual):
            return False, position + 1
    return True, len(found)


def is_true(compare: Compare, actual: int | bytes) -> bool:
    """Evaluate a comparison against the actual value of its target field."""
    result, operand = compare.result, compare.operand
    if result is CompareResult.EQUAL:
        return actual == operand
    if result is CompareResult.NOT_EQUAL:
        return actual != operand
    return _less(actual, operand) if result is CompareResult.LESS else _less(operand, actual)


def _less(left: int | bytes, right: int | bytes) -> bool:
    """Return ``left < right``. Request validation guarantees that both operands have the same type."""
    if isinstance(left, bytes):
        assert isinstance(right, bytes), "the operand type does not match the comparison target"
        return left < right
    assert isinstance(right, int), "the operand type does not match the comparison target"
    return left < right
