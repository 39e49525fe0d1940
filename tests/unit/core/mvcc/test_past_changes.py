"""Tests for reading past changes in batches that never split a revision."""

from __future__ import annotations

from contextlib import closing
from random import Random

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from tests.unit.runtime.lmdb.bit_flips import open_store
from zetcd.core.mvcc.past_changes import find_changes, read_past_changes
from zetcd.core.watch.watcher import KeyRange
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


def test_the_index_on_disk_finds_what_a_scan_finds(tmp_path) -> None:
    rng, long = Random(1), b"k" * 600
    keys = [b"a", b"b", long[:470], long, long + b"a", b"z"]
    ends = [b"", b"\0", *keys]
    ranges = [each for key in keys for end in ends if not (each := KeyRange(key, end)).is_empty]
    with closing(open_store(tmp_path)) as backend:
        store = SmallStore(backend)
        for _ in range(40):
            store.put(rng.choice(keys))
            store.delete(*rng.choice(ranges))
        store.compact(20)
        with store.view() as view:

            def events(key_range, first, last, only):
                read = read_past_changes(view, first, events_max=999, bytes_max=1 << 20, only=only)
                found = (
                    it for each in read.revisions if each.revision <= last for it in each.events
                )
                return [each for each in found if key_range.contains(each.kv.key)]

            for key_range in ranges:
                for first, last in ((20, 99), (30, 40), (41, 41)):
                    only = sorted(find_changes(view, *key_range, first, last, count_max=99))
                    assert events(key_range, first, last, only) == events(
                        key_range, first, last, None
                    )
