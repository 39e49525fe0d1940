"""Tests that check which writes are included in the running digest."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply.effects import Effects, HashingTransaction
from zetcd.core.mvcc.backend import Table


def total_of(*writes: tuple[Table, bytes, bytes | None]) -> int:
    effects = Effects()
    with MemoryBackend().write() as transaction:
        counted = HashingTransaction(transaction, effects)
        for table, key, value in writes:
            if value is None:
                counted.table(table).delete(key)
            else:
                counted.table(table).put(key, value)
            assert transaction.table(table).get(key) == value
    return effects.total


def test_table_key_value_and_deletion_all_count_but_not_their_order() -> None:
    writes = [
        (Table.META, b"new kind", b""),
        (Table.META, b"new kind", None),
        (Table.META, b"new kind", b"1"),
        (Table.META, b"other", b"1"),
        (Table.ALARM, b"other", b"1"),
    ]
    assert len({0, *map(total_of, writes)}) == len(writes) + 1
    assert total_of(*writes) == total_of(*writes[::-1])


@pytest.mark.parametrize(
    ("table", "key"),
    [
        (Table.META, b"identity"),
        (Table.META, b"log_version/0000000000000001"),
        (Table.META, b"fence/floor"),
        (Table.AUTH, b"n/prefix"),
        (Table.AUTH, b"kuser"),
        (Table.COUNT, b"a"),
    ],
)
def test_what_may_differ_between_members_does_not_count(table: Table, key: bytes) -> None:
    assert total_of((table, key, b"1"), (table, key, None)) == 0


@pytest.mark.parametrize(("table", "key"), [(Table.MEMBER, b"7"), (Table.META, b"removed/7")])
def test_of_a_member_only_the_id_counts(table: Table, key: bytes) -> None:
    assert total_of((table, key, b"a,b")) == total_of((table, key, b"b,a")) != 0


def test_a_lease_that_only_gets_another_remaining_time_is_no_effect() -> None:
    granted = (Table.LEASE, b"7", b"granted1" + b"remains1")
    assert total_of(granted, (Table.LEASE, b"7", b"granted1remains2")) == total_of(granted)
    assert total_of(granted, (Table.LEASE, b"7", b"granted2remains1")) != total_of(granted)
