"""Tests that pre-encoded keys match the equivalent `KeyValue` list, and that each change is encoded once."""

from __future__ import annotations

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc.encoded_keys import BYTES_MAX, EncodedKeys
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.range import RangeCursor, execute_range
from zetcd.messages.codec import encode
from zetcd.messages.kv import KeyValue, RangeRequest, SortOrder

EVERYTHING = RangeRequest(b"\0", b"\0")
KEYS = st.sampled_from(
    [b"a", b"b", b"c", b"d", *(b"c" * PLAIN_BYTES_MAX + b"%d" % n for n in range(3))]
)


def steps(store, encoded, request, keys_max=100, bytes_max=1 << 30):
    """Return the encoded keys and byte count from each step, along with the final chunk."""
    cursor, made = RangeCursor(request, encoded=encoded), []
    while True:
        with store.view() as view:
            chunk = cursor.next_chunk(view, keys_max=keys_max, bytes_max=bytes_max)
        assert not chunk.kvs
        made.append((cursor.encoded_kvs, cursor.encoded_bytes))
        if chunk.is_last:
            return made, chunk


@pytest.mark.slow
@given(
    st.lists(st.tuples(KEYS, st.none() | st.binary(max_size=40), st.integers(0, 1)), max_size=15),
    st.integers(0, 4),
    st.sampled_from(SortOrder),
    st.integers(1, 5),
    st.integers(1, 600),
)
def test_every_revision_is_listed_as_without_encoding(changes, limit, order, keys_max, bytes_max):
    store, encoded = SmallStore(), EncodedKeys(encode)
    for key, value, lease in changes:
        store.delete(key) if value is None else store.put(key, value, lease=lease)
    for revision, keys_only in product(range(store.state.current_revision + 1), (True, False)):
        request = RangeRequest(b"\0", b"\0", limit, revision, order, keys_only=keys_only)
        with store.view() as view:
            wanted = execute_range(view, request)
        made, last = steps(store, encoded, request, keys_max, bytes_max)
        assert [encoded_kv for encoded_kvs, _ in made for encoded_kv in encoded_kvs] == list(
            map(encode, wanted.kvs)
        )
        assert sum(size for _, size in made) == sum(len(kv.key + kv.value) for kv in wanted.kvs)
        assert keys_only or all(
            size <= bytes_max or len(encoded_kvs) == 1 for encoded_kvs, size in made
        )
        assert (last.more, last.count) == (wanted.more, wanted.count)


def test_only_what_has_changed_or_is_large_is_encoded_again() -> None:
    written = []

    def write(kv: KeyValue) -> bytes:
        written.append(kv.key)
        return kv.value

    store, encoded = SmallStore(), EncodedKeys(write)
    for number in range(20):
        store.put(b"k%02d" % number, b"old")
    store.put(b"large", bytes(100_000))
    steps(store, encoded, EVERYTHING)
    written.clear()
    store.put(b"k07", b"new")
    steps(store, encoded, EVERYTHING)
    assert written == [b"k07", b"large"]


def test_a_list_larger_than_the_cache_finds_its_first_keys_again():
    written = []
    store, encoded = SmallStore(), EncodedKeys(lambda kv: written.append(kv.key) or kv.value)
    keys = [b"k%04d" % number for number in range(BYTES_MAX // 6_000)]
    for key in keys:
        store.put(key, bytes(8_000))
    steps(store, encoded, EVERYTHING)
    written.clear()
    steps(store, encoded, EVERYTHING)
    assert 0 < len(written) < len(keys) // 2
    assert written == keys[-len(written) :]


def test_what_is_kept_has_a_limit() -> None:
    store, encoded = SmallStore(), EncodedKeys(lambda _kv: bytes(BYTES_MAX // 8))
    for number in range(20):
        store.put(b"k%02d" % number)
    steps(store, encoded, EVERYTHING)
    assert 0 < encoded.held_bytes <= BYTES_MAX
