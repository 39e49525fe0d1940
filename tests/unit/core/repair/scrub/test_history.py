"""Tests for how the scrub reports inconsistencies between records, index entries and lease keys."""

from __future__ import annotations

from tests.unit.core.repair.scrub.stores import filled, found_in
from tests.wording import mentions
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.state import load_state, save_state


def test_a_flipped_bit_in_an_index_key():
    backend = filled().backend
    with backend.write() as transaction:
        index = transaction.table(Table.INDEX)
        index.add(b"othes", index.get(b"other"))
        index.delete(b"other")
    missing, wrong = found_in(backend)
    assert mentions(missing, "table index", "11.0", "no index entry")
    assert mentions(wrong, "table index", "11.0", "its record")


def test_a_key_at_the_wrong_lease():
    backend = filled().backend
    with backend.write() as transaction:
        attached = transaction.table(Table.LEASE_KEYS)
        assert attached.discard(pack_lease(7), b"k/0004")
        attached.add(pack_lease(8), b"k/0004")
    extra, missing = found_in(backend)
    assert mentions(extra, "table lease_keys", "lease 0000000000000008")
    assert mentions(missing, "table lease_keys", "revision 6.0", "lease 7")


def test_a_key_may_name_a_lease_that_is_gone_as_in_files_of_etcd():
    backend = filled().backend
    with backend.write() as transaction:
        assert transaction.table(Table.LEASE).delete(pack_lease(7))
    assert found_in(backend) == []


def test_a_state_that_is_older_than_the_records():
    backend = filled().backend
    with backend.write() as transaction:
        state = load_state(transaction)
        state.current_revision -= 1
        save_state(transaction, state)
    (finding,) = found_in(backend)
    assert mentions(finding, "table rev", "revision 11.0", "10")
