"""Tests for how the scrub reports incorrect store state, counts and usage."""

from __future__ import annotations

from msgspec.structs import replace

from tests.unit.core.repair.scrub.stores import filled, found_in
from tests.wording import mentions
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.key_blocks import BLOCK, COUNTED_AT, COUNTED_AT_KEY, FIRST
from zetcd.core.mvcc.state import STATE_KEY, load_state, save_state


def test_a_state_that_contradicts_itself_or_cannot_be_decoded():
    backend = filled().backend
    with backend.write() as transaction:
        state = load_state(transaction)
        state.compact_revision = 99
        save_state(transaction, state)
    [finding] = found_in(backend)
    assert mentions(finding, "table meta", "is inconsistent")
    with backend.write() as transaction:
        transaction.table(Table.META).put(STATE_KEY, b"short")
    assert mentions(found_in(backend)[0], "table meta", "decoded")


def test_a_wrong_count_is_damage_unless_nobody_believes_it():
    backend = filled().backend
    with backend.write() as transaction:
        transaction.table(Table.COUNT).put(FIRST, BLOCK.pack(8, 8, 0))
    (finding,) = found_in(backend)
    assert mentions(finding, "table count", "block 1", "8", "7")
    with backend.write() as transaction:
        transaction.table(Table.META).put(COUNTED_AT_KEY, COUNTED_AT.pack(1, 1))
    assert found_in(backend) == []


def test_blocks_that_have_vanished():
    backend = filled(keys=1_200).backend
    with backend.write() as transaction:
        counts = transaction.table(Table.COUNT)
        assert counts.delete(counts.last_key())
        assert counts.delete(FIRST)
    missing, wrong = found_in(backend)
    assert mentions(missing, "table count", "first block")
    assert mentions(wrong, "table count", "block 1", "512", "690")


def test_wrong_usage():
    backend = filled().backend
    with backend.write() as transaction:
        tables = WritableAuthTables(transaction)
        [(holder, use)] = tables.usages().items()
        tables.save_usage(holder, replace(use, stored_bytes=use.stored_bytes + 1))
    (finding,) = found_in(backend)
    assert mentions(finding, "table auth", "6 keys", "550 bytes", "revision 11", "6", "549")
