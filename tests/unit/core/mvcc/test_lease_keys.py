"""Tests that a lease's keys are returned in order.

Checking whether all of the keys lie within given ranges must require reading only a few of them.
"""

from random import Random

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.lease_keys import keys_to_authorize, lease_slices
from zetcd.core.mvcc.slices import STEP_KEYS_MAX, Slicer
from zetcd.core.mvcc.view import View
from zetcd.messages.kv import PutRequest

HEAD = b"m" * PLAIN_BYTES_MAX


def leased(keys):
    store = SmallStore()
    with store.writer() as writer:
        for key in keys:
            writer.execute_put(PutRequest(key, lease=7))
        writer.end()
    return store.backend


def test_slices_are_in_key_order_although_one_ends_among_long_keys():
    keys = [b"a%d" % number for number in range(STEP_KEYS_MAX - 5)]
    keys += [HEAD + b"%d" % number for number in range(50)] + [b"z"]
    with leased(keys).read() as transaction:
        attached = transaction.table(Table.LEASE_KEYS)
        slices = list(lease_slices(View(transaction), attached, 7, Slicer()))
    assert len(slices) == 2
    assert [key for some in slices for key in some] == sorted(keys)


def test_the_deciding_keys_do_not_grow_with_the_lease():
    with leased([b"/a/%d" % number for number in range(2_000)]).read() as transaction:
        assert keys_to_authorize(View(transaction), transaction, 7, [(b"/a/", b"/a0")]) == [b"/a/0"]


@pytest.mark.slow
@pytest.mark.parametrize("head", [b"m", HEAD])
def test_the_deciding_keys_lie_in_the_ranges_exactly_if_all_do(head):
    random, verdicts = Random(1), set()
    names = [b"a", *[head + b"%02d" % number for number in range(40)], b"z"]
    for _ in range(200):
        bounds = sorted(random.sample(names, 6))
        ranges = [*zip(bounds[:4:2], bounds[1:4:2], strict=True), (bounds[4], None)]

        def is_inside(key, ranges=ranges):
            return any(start <= key and (end is None or key < end) for start, end in ranges)

        keys = {*filter(is_inside, names), random.choice(names)}
        with leased(sorted(keys)).read() as transaction:
            deciding = keys_to_authorize(View(transaction), transaction, 7, ranges)
        assert set(deciding) <= keys
        assert all(map(is_inside, deciding)) == all(map(is_inside, keys))
        verdicts.add((len(keys) > 16, all(map(is_inside, keys))))
    assert {(True, True), (True, False)} <= verdicts
