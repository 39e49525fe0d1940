"""Tests that the writer detects tables that are missing its recent writes, as happens with a stale page."""

from __future__ import annotations

import pytest

from tests.unit.core.apply.machine import Machine
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.recent_changes import CACHED_MAX
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    SortOrder,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest


def undo(machine, table, key):
    with machine.backend.write() as transaction:
        rows = transaction.table(table)
        assert rows.discard(key, rows.get(key))


@pytest.mark.parametrize(
    "history",
    [[PutRequest(b"k")], [PutRequest(b"k")] * 2, [PutRequest(b"k"), DeleteRangeRequest(b"k")]],
    ids=["creation", "update", "deletion"],
)
@pytest.mark.parametrize(
    "asked",
    [
        PutRequest(b"k"),
        DeleteRangeRequest(b"k"),
        DeleteRangeRequest(b"a", b"\0"),
        RangeRequest(b"a", b"z", sort_order=SortOrder.DESCEND),
    ],
)
def test_a_lost_change_of_a_key_is_damage(history, asked):
    machine = Machine()
    machine.ask(PutRequest(b"b"), RangeRequest(b"a", b"z"), *history)
    undo(machine, Table.INDEX, b"k")
    with pytest.raises(AssertionError, match="change is missing from the index"):
        machine.ask(asked)


@pytest.mark.parametrize("keys", [1, 3])
def test_a_revocation_misses_no_key(keys):
    machine = Machine()
    machine.ask(LeaseGrantRequest(60, 7), *[PutRequest(b"%d" % n, b"", 7) for n in range(keys)])
    undo(machine, Table.LEASE_KEYS, pack_lease(7))
    with pytest.raises(AssertionError, match="missing from the lease's key list"):
        machine.ask(LeaseRevokeRequest(7))


def test_a_revocation_deletes_no_key_that_has_left_its_lease():
    machine = Machine()
    machine.ask(LeaseGrantRequest(60, 7), PutRequest(b"k"))
    with machine.backend.write() as transaction:
        transaction.table(Table.LEASE_KEYS).add(pack_lease(7), b"k")
    with pytest.raises(AssertionError, match="not attached to that lease"):
        machine.ask(LeaseRevokeRequest(7))


def test_compacted_tombstones_are_not_missed():
    machine = Machine()
    machine.ask(PutRequest(b"k"), DeleteRangeRequest(b"k"), PutRequest(b"l"), CompactionRequest(4))
    assert machine.applier.compact_step(10).removed == 2
    assert machine.ask_one(DeleteRangeRequest(b"a", b"z")).deleted == 1


@pytest.mark.slow
def test_the_oldest_keys_and_leases_are_forgotten():
    machine, numbers = Machine(), range(1, CACHED_MAX + 2)
    machine.ask(*[LeaseGrantRequest(60, n) for n in numbers])
    machine.ask(*[PutRequest(b"%05d" % n, b"", n) for n in numbers])
    undo(machine, Table.INDEX, b"00001")
    undo(machine, Table.LEASE_KEYS, pack_lease(1))
    _, deletion = machine.ask(LeaseRevokeRequest(1), DeleteRangeRequest(b"0", b"1"))
    assert deletion.deleted == CACHED_MAX
