"""Tests for the cost of each operation.

These costs determine how log entries are applied, so changing them requires a new log version.
"""

import pytest

from tests.unit.core.mvcc.small_store import filled
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.cost import check_cost
from zetcd.core.mvcc.slices import Slicer
from zetcd.errors import LimitReached
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest, SortOrder, SortTarget
from zetcd.messages.limits import Budget

#: The response sizes of a small key and of the large key, including the value and the numeric fields.
SMALL, LARGE = 5 + 1 + 16, 3 + 40_000 + 16


@pytest.fixture(scope="module")
def store():
    store = filled([b"k%04d" % number for number in range(1_100)])
    store.delete(b"k1030", b"l")
    store.put(b"big", bytes(40_000))
    return store


@pytest.mark.parametrize(
    ("operations", "keys", "size"),
    [
        ([PutRequest(b"big")], 0, 0),
        ([PutRequest(b"big", prev_kv=True)], 3, LARGE),
        ([PutRequest(b"big", ignore_value=True)], 3, 0),
        ([DeleteRangeRequest(b"k", b"l")], 1_030, 0),
        ([DeleteRangeRequest(b"k", b"l", prev_kv=True)], 1_030, 1_030 * SMALL),
        ([RangeRequest(b"big")] * 2, 2, 2 * LARGE),
        ([RangeRequest(b"k", b"l", limit=5)], 5 + 2, 5 * SMALL),
        ([RangeRequest(b"k", b"l", limit=1, sort_order=SortOrder.DESCEND)], 1 + 2, SMALL),
        ([RangeRequest(b"k", b"l", count_only=True)], 2, 0),
        ([RangeRequest(b"k", b"l", count_only=True, revision=2)], 1_100, 0),
        ([RangeRequest(b"k", b"l", limit=1, revision=1)], 1_030, 0),
        ([RangeRequest(b"k", b"l", limit=1, sort_target=SortTarget.MOD)], 1_030, SMALL),
        ([RangeRequest(b"b", b"c", keys_only=True, sort_target=SortTarget.VALUE)], 3, 3 + 16),
        ([RangeRequest(b"k", b"l", min_mod_revision=9)], 1_030, 0),
        ([PutRequest(b"new", bytes(100)), RangeRequest(b"n", b"\0")], 1, 3 + 100 + 16),
        ([RangeRequest(b"new"), PutRequest(b"new", bytes(100))], 0, 0),
    ],
)
def test_the_cost_of_operations(store, operations, keys, size):
    meter = Meter(Budget())
    with store.view() as view:
        check_cost(view, operations, meter, Slicer())
    assert (meter.keys, meter.response_bytes) == (keys, size)


def test_ranges_over_newer_keys_are_refused_before_any_is_read(store):
    then, now = RangeRequest(b"k", b"l", revision=2), RangeRequest(b"k", b"l", revision=1)
    meter = Meter(Budget(keys=3_000))
    with store.view() as view, pytest.raises(LimitReached):
        check_cost(view, [then, now, now], meter, Slicer())
    assert meter.response_bytes == 0
