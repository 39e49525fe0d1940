"""Tests for reading past changes in batches that never split a revision."""

from __future__ import annotations

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc.past_changes import find_changes, read_past_changes
from zetcd.errors import Compacted
from zetcd.messages.kv import EventType


@pytest.fixture
def store() -> SmallStore:
    store = SmallStore()
    store.put(b"a", b"1")
    store.put(b"b", b"2")
    store.delete(b"a", b"z")
    store.put(b"a", b"4")
    return store


def test_a_revision_is_never_torn(store: SmallStore) -> None:
    with store.view() as view:
        first = read_past_changes(view, 4, events_max=1, bytes_max=1000)
        assert [each.revision for each in first.revisions] == [4]
        assert [event.type for event in first.revisions[0].events] == [EventType.DELETE] * 2
        assert first.next_revision == 5
        rest = read_past_changes(view, 5, events_max=1, bytes_max=1000)
        assert [each.revision for each in rest.revisions] == [5]
        assert rest.next_revision == 6
        assert read_past_changes(view, 6, events_max=1, bytes_max=1000) == ((), 6)


def test_bytes_end_a_slice_too(store: SmallStore) -> None:
    with store.view() as view:
        assert len(read_past_changes(view, 0, events_max=99, bytes_max=1).revisions) == 1
        assert len(read_past_changes(view, 0, events_max=99, bytes_max=1000).revisions) == 4


def test_a_future_start_has_nothing_yet(store: SmallStore) -> None:
    with store.view() as view:
        assert read_past_changes(view, 9, events_max=9, bytes_max=1000) == ((), 9)


def test_the_compact_revision_itself_can_be_read(store: SmallStore) -> None:
    store.compact(4)
    with store.view() as view:
        found = read_past_changes(view, 4, events_max=99, bytes_max=1000)
        assert [each.revision for each in found.revisions] == [4, 5]
        assert len(found.revisions[0].events) == 2
        with pytest.raises(Compacted):
            read_past_changes(view, 3, events_max=99, bytes_max=1000)


def test_the_index_finds_deletions_at_the_compact_revision(store: SmallStore) -> None:
    store.compact(4)
    with store.view() as view:
        assert find_changes(view, b"b", b"", 4, 5, count_max=9) == [(4, 1)]
        assert find_changes(view, b"a", b"z", 4, 5, count_max=9) == [(5, 0), (4, 0), (4, 1)]
        found = read_past_changes(view, 4, events_max=9, bytes_max=1000, only=[(4, 1)])
    [(event,)] = [each.events for each in found.revisions]
    assert (event.type, event.kv.key) == (EventType.DELETE, b"b")


def test_the_index_finds_long_keys() -> None:
    store, key = SmallStore(), b"k" * 600
    store.put(key, b"")
    store.put(b"z", b"")
    with store.view() as view:
        for range_end in (b"", key + b"\0"):
            assert find_changes(view, key, range_end, 1, 3, count_max=9) == [(2, 0)]
