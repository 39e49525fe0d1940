"""Tests that the in-memory test store and the real store both implement `PastRevisions`."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.core.watch.stage import MemoryStore
from zetcd.actors.stored_revisions import StoredRevisions
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.watch.past_revisions import PastRevisions
from zetcd.core.watch.watcher import KeyRange
from zetcd.messages.kv import PutRequest


def both(count: int) -> list[PastRevisions]:
    """Apply the same puts to both stores and return the stores."""
    memory = MemoryStore()
    backend = MemoryBackend()
    with backend.write() as transaction:
        state = load_state(transaction)
        writer = StoreWriter(transaction, state)
        for number in range(count):
            key = b"k%d" % (number % 7)
            memory.commit((key, b"%d" % number))
            writer.execute_put(PutRequest(key, b"%d" % number))
            writer.end()
        save_state(transaction, state)
    stored = StoredRevisions()
    stored.backend = backend
    return [memory, stored]


def test_both_read_the_same() -> None:
    memory, stored = both(2500)
    assert memory.current_revision == stored.current_revision == 2501
    assert memory.compact_revision == stored.compact_revision == 0
    for first, last in ((1, 1), (2, 2), (2, 2501), (1200, 1300), (2400, 9999)):
        assert list(memory.events(first, last)) == list(stored.events(first, last))
    for revision in (1, 2, 8, 500, 2501):
        assert memory.get_at(b"k0", revision) == stored.get_at(b"k0", revision)


@pytest.mark.parametrize("key_range", [(b"k0", b""), (b"k1", b"k3"), (b"k", b"\0"), (b"x", b"y")])
@pytest.mark.parametrize("count_max", [3, 16])
def test_both_look_up_the_same(key_range, count_max) -> None:
    memory, stored = both(100)
    for first, last in ((1, 1), (1, 22), (2, 23), (9, 9), (50, 64), (95, 101), (2, 101)):
        expected = memory.changes(KeyRange(*key_range), first, last, count_max)
        found = stored.changes(KeyRange(*key_range), first, last, count_max)
        assert (found and sorted(found)) == expected
        assert list(stored.events(first, last, expected)) == list(
            memory.events(first, last, expected)
        )


def test_a_snapshot_is_kept_until_it_is_released() -> None:
    _, stored = both(3)
    assert isinstance(stored, StoredRevisions)
    assert stored.current_revision == 4
    stored.release()
    assert stored.backend is not None
    backend = stored.backend
    with backend.write() as transaction:
        state = load_state(transaction)
        state.current_revision = 9
        save_state(transaction, state)
    assert stored.current_revision == 9
    stored.release()
