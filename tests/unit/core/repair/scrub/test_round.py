"""Tests for a complete scrub round.

A valid history must never produce a finding. Any change to a row that can be checked against another table must produce
one.
"""

from __future__ import annotations

from random import Random

import pytest

from tests.unit.core.repair.scrub.stores import filled, found_in, write_something
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import HEADER_BYTES, key_of
from zetcd.core.repair.scrub import Scrub, check_newest
from zetcd.core.repair.scrub.round import FINDINGS_MAX
from zetcd.messages.kv import PutRequest
from zetcd.runtime.lmdb.backend import LmdbBackend


@pytest.mark.parametrize("size", [10, 100_000])
def test_a_start_finds_that_a_lease_lacks_a_recent_key_of_a_large_store(size):
    machine = filled(keys=1_500)
    machine.ask(*[PutRequest(b"before", bytes(size))] * 50)
    machine.ask(PutRequest(b"new", b"", 7))
    with machine.backend.read() as transaction:
        check_newest(transaction)
    with machine.backend.write() as transaction:
        transaction.table(Table.LEASE_KEYS).discard(pack_lease(7), b"new")
    with (
        machine.backend.read() as transaction,
        pytest.raises(AssertionError, match="not attached to lease 7"),
    ):
        check_newest(transaction)


def test_rounds_end_and_find_nothing_under_writes_and_compactions(tmp_path):
    rng, backend = Random(1), LmdbBackend(tmp_path, map_bytes=1 << 26)
    machine = filled(backend, keys=1_500)
    for _ in range(3):
        scrub, is_over = Scrub(slice_rows=40), False
        while not is_over:
            write_something(machine, rng)
            with backend.read() as transaction:
                is_over = scrub.step(transaction)
        assert scrub.findings == []
    backend.close()


def flips(content, end=None):
    for position in range(len(content[:end]))[-48:]:
        yield content[:position] + bytes([content[position] ^ 1]) + content[position + 1 :]


def changes_of(table, key, value):
    """Yield corrupted variants of a row, where None means that the row is deleted.

    A client's value is protected only by its checksum.
    """
    yield None
    yield from ((each, value) for each in flips(key))
    if table is not Table.REV:
        yield from ((key, each) for each in flips(value))
        return
    # Flip bits in the header, the key length and the key.
    for end in (HEADER_BYTES, HEADER_BYTES + len(key_of(value))):
        yield from ((key, each) for each in flips(value, end))


class Undone(Exception):
    """Raised to roll back a transaction."""


def findings_after(backend, table, row, changed):
    scrub = Scrub()
    with pytest.raises(Undone), backend.write() as transaction:  # noqa: PT012 - the store is to stay as it is
        rows, has_many = transaction.table(table), table in MULTI_VALUE_TABLES
        assert rows.discard(*row) if has_many else rows.delete(row[0])
        if changed is not None:
            (rows.add if has_many else rows.put)(*changed)
        while not scrub.step(transaction):
            pass
        raise Undone
    return scrub.findings


@pytest.mark.parametrize("table", [Table.REV, Table.INDEX, Table.LEASE_KEYS])
def test_any_single_change_of_a_row_is_found(table):
    backend = filled(keys=3).backend
    assert found_in(backend) == []
    with backend.read() as transaction:
        rows = transaction.table(table).pairs_from((b"", b""), None, 100)
    assert len(rows) >= 2
    missed = [
        (row, changed)
        for row in rows
        for changed in changes_of(table, *row)
        if not findings_after(backend, table, row, changed)
    ]
    # No other table records the lease of an old version, so only the record's checksum protects that field.
    lease = slice(16, 24)
    assert not [
        (row, to)
        for row, to in missed
        if not (row[1].endswith((b"v1", b"v2")) and row[1][lease] != to[1][lease])
    ]


def test_a_round_stops_at_many_findings_and_says_how_far_it_is():
    backend = filled(keys=1_000).backend
    with backend.write() as transaction:
        for number in range(0, 1_000, 3):
            transaction.table(Table.INDEX).delete(b"k/%04d" % number)
    scrub = Scrub(slice_rows=3)
    with backend.read() as transaction:
        while not scrub.step(transaction):
            pass
    assert [each.is_final for each in scrub.findings] == [False] * FINDINGS_MAX + [True]
    assert 0.1 < scrub.progress < 0.9
