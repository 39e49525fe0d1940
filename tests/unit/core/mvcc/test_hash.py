"""Tests that the HashKV result does not depend on how much compacted history has been physically removed."""

from __future__ import annotations

import pytest

from tests.unit.core.apply.machine import Machine
from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.common.version import LOG_VERSION
from zetcd.core.mvcc.hash import HashKV, HashResult
from zetcd.errors import Compacted, FutureRev
from zetcd.messages.cluster import ClusterVersionRequest
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest


def filled() -> SmallStore:
    store = SmallStore()
    for number in range(12):
        store.put(b"%d" % (number % 3), b"v%d" % number)
    store.delete(b"0")
    store.delete(b"1")
    return store


def hash_of(store: SmallStore | Machine, revision: int = 0, records_max: int = 100) -> HashResult:
    cursor = HashKV(revision)
    while True:
        with store.backend.read() as transaction:
            result = cursor.step(transaction, records_max=records_max)
        if result is not None:
            return result


def test_slices_do_not_matter() -> None:
    store = filled()
    assert hash_of(store) == hash_of(store, records_max=1) == hash_of(store, records_max=14)


def test_it_depends_on_the_revision_and_on_content() -> None:
    store, other = filled(), filled()
    assert hash_of(store) == hash_of(other)
    assert hash_of(store, 14).hash != hash_of(store, 15).hash
    store.put(b"x", b"1")
    other.put(b"x", b"2")
    assert hash_of(store).hash != hash_of(other).hash
    assert hash_of(store, 15).hash == hash_of(other, 15).hash


def test_removal_does_not_matter() -> None:
    # One tombstone is exactly at the compact revision, and another is before it.
    quick, slow = filled(), filled()
    quick.compact(15)
    slow.schedule(15)
    expected = hash_of(quick)
    assert expected.compact_revision == 15
    while True:
        assert hash_of(slow, records_max=2) == expected
        if slow.step(records_max=2).is_finished:
            break
    assert hash_of(slow) == expected


def test_a_compaction_meanwhile_starts_the_hash_over() -> None:
    store = filled()
    cursor = HashKV(15)
    with store.backend.read() as transaction:
        assert cursor.step(transaction, records_max=5) is None
    store.compact(10)
    result = None
    while result is None:
        with store.backend.read() as transaction:
            result = cursor.step(transaction, records_max=5)
    assert result == hash_of(store, 15)
    assert result.compact_revision == 10


def test_revisions_that_cannot_be_read() -> None:
    store = filled()
    store.compact(10)
    assert hash_of(store, 10).hash_revision == 10
    with pytest.raises(Compacted):
        hash_of(store, 9)
    with pytest.raises(FutureRev):
        hash_of(store, 16)


def test_the_response_carries_all_three_revisions() -> None:
    store = filled()
    store.compact(10)
    result = hash_of(store, 12)
    response = result.response(raft_term=4)
    assert (response.header.revision, response.header.raft_term) == (15, 4)
    assert (response.compact_revision, response.hash_revision) == (10, 12)
    assert response.hash == result.hash


def raised_then_filled() -> Machine:
    """Return a store at revision 16 in which the cluster's version was set at revision 3."""
    machine = Machine()
    machine.ask(PutRequest(b"0"), PutRequest(b"0"), ClusterVersionRequest(LOG_VERSION))
    machine.ask(*(PutRequest(b"%d" % (at % 3), b"v%d" % at) for at in range(11)))
    machine.ask(DeleteRangeRequest(b"0"), DeleteRangeRequest(b"1"))
    return machine


def test_compacting_a_revision_does_not_change_the_answer_for_it() -> None:
    machine, hashes = raised_then_filled(), set()
    for revision in (5, 9, 15, 16):
        before = hash_of(machine, revision)
        machine.ask(CompactionRequest(revision))
        assert hash_of(machine, revision, records_max=2) == before
        machine.applier.compact_step(100)
        assert hash_of(machine, revision) == before
        assert hash_of(machine).compact_revision == revision
        hashes.add(before.hash)
    assert len(hashes) == 4


def test_compactions_meanwhile_do_not_start_a_hash_of_live_keys_over() -> None:
    machine, cursor = raised_then_filled(), HashKV(16)
    expected = hash_of(machine).hash
    for revision in range(2, 17):
        machine.ask(CompactionRequest(revision))
        machine.applier.compact_step(100)
        with machine.backend.read() as transaction:
            if result := cursor.step(transaction, records_max=2):
                break
    assert (result.hash, result.compact_revision) == (expected, 9)


def test_earlier_revisions_and_earlier_releases_get_the_hash_with_history() -> None:
    machine = raised_then_filled()

    def with_history(revision: int) -> int:
        with machine.backend.read() as transaction:
            return HashKV(revision, has_history=True).step(transaction, records_max=99).hash

    assert hash_of(machine, 3).hash == with_history(3)
    assert hash_of(machine, 4).hash != with_history(4)
    machine.ask(ClusterVersionRequest(LOG_VERSION - 1, is_downgrade=True))
    assert hash_of(machine, 4).hash == with_history(4)
