"""Tests that the cache of recently listed keys avoids repeated reads and never returns a stale value."""

from __future__ import annotations

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc import recent as recent_module
from zetcd.core.mvcc.range import RangeCursor
from zetcd.core.mvcc.recent import RecentKeys
from zetcd.messages.kv import KeyValue, RangeRequest


def values(store: SmallStore, recent: RecentKeys, revision: int = 0) -> list[bytes]:
    cursor = RangeCursor(RangeRequest(b"k", b"l", revision=revision), recent=recent)
    with store.view() as view:
        chunk = cursor.next_chunk(view, keys_max=100, bytes_max=100_000)
    return [kv.value for kv in chunk.kvs]


def test_a_list_shows_what_has_changed_since_the_last_one() -> None:
    store, recent = SmallStore(), RecentKeys()
    for number in range(20):
        store.put(b"k%02d" % number, b"old")
    assert values(store, recent) == [b"old"] * 20
    store.put(b"k07", b"new")
    store.delete(b"k09")
    store.put(b"k09", b"again")
    assert values(store, recent) == [b"old"] * 7 + [b"new", b"old", b"again"] + [b"old"] * 10
    assert values(store, recent, 21) == [b"old"] * 20


@pytest.mark.interpreted
def test_what_is_remembered_has_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recent_module, "_BYTES_MAX", 1_000)
    recent = RecentKeys()
    entries = [b"%d" % number for number in range(20)]
    for entry in entries:
        recent.put(entry, KeyValue(entry))
    known = [kv for kv in recent.get_many(entries) if kv is not None]
    assert 0 < len(known) < 6
    recent.put(b"large", KeyValue(b"large", value=bytes(100_000)))
    assert recent.get_many([b"large"]) == [None]
