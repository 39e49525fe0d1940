"""Tests that iterating in slices visits every user exactly once, wherever the slice boundaries fall."""

import pytest

from tests.unit.core.auth.cast import records
from zetcd.core.auth.slices import SLICE_RECORDS, in_slices
from zetcd.messages.auth import User


@pytest.mark.parametrize("count", [SLICE_RECORDS - 1, SLICE_RECORDS, SLICE_RECORDS + 1, 2_500])
def test_slices_hold_each_user_once(count):
    tables = records()
    for number in range(count - len(list(tables.users()))):
        tables.save_user(User(f"ü{number}", b"", ()))
    slices = list(in_slices(tables.users))
    assert [user for found, _ in slices for user in found] == list(tables.users())
    assert max(len(found) for found, _ in slices) <= SLICE_RECORDS
    assert [has_more for _, has_more in slices] == [True] * ((count - 1) // SLICE_RECORDS) + [False]
