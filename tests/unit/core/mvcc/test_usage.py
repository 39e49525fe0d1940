"""Tests that per-prefix usage matches the store's contents, even if the store changes during counting."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.doubles.backend import MemoryBackend
from zetcd.core.mvcc.compaction import compact_step, schedule_compaction
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.span_map import prefix_span, spans_of
from zetcd.core.mvcc.state import StoreState
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.mvcc.usage import UsageCounter, UsageTracker
from zetcd.core.mvcc.view import View
from zetcd.errors import LimitReached
from zetcd.messages.kv import DeleteRangeRequest, PutRequest

LONG = b"ab" + b"x" * PLAIN_BYTES_MAX
keys = st.sampled_from([b"a", b"ab", b"ab1", b"abc", b"b", b"\xff\xff1", LONG + b"1", LONG + b"2"])
prefixes = st.sampled_from([b"a", b"ab", b"b", b"\xff", LONG[:PLAIN_BYTES_MAX]])
changes = st.lists(
    st.one_of(st.tuples(keys, st.binary(max_size=3)), st.tuples(keys, st.none()), st.none()),
    max_size=30,
)


def below(prefix: bytes, place: bytes | None = None, **numbers: int) -> UsageCounter:
    use = UsageCounter(("", prefix), [prefix_span(prefix)], resume_key=place)
    for name, number in numbers.items():
        setattr(use, name, number)
    return use


def writer() -> StoreWriter:
    return StoreWriter(MemoryBackend().write(), StoreState())


def change(store: StoreWriter, key: bytes, value: bytes | None) -> None:
    if value is None:
        store.execute_delete_range(DeleteRangeRequest(key))
    else:
        store.execute_put(PutRequest(key, value))
    store.end()


def held(view: View, prefix: bytes) -> tuple[int, int]:
    """Return the actual number and total size of the keys under a prefix."""
    kvs = view.kvs(list(view.live(prefix, prefix_span(prefix)[1] or b"\0")))
    return len(kvs), sum(len(each.key) + len(each.value) for each in kvs)


@given(changes, st.sets(prefixes, min_size=1), changes, st.integers(1, 3))
def test_counts_are_what_the_store_holds(
    before: list[tuple[bytes, bytes | None] | None],
    limited: set[bytes],
    after: list[tuple[bytes, bytes | None] | None],
    slice_keys: int,
) -> None:
    store = writer()
    for each in before:
        if each is not None:
            change(store, *each)
    usage = store.usage = UsageTracker(below(each, keys_max=99, place=each) for each in limited)
    for each in after:
        # A None step counts one slice of the preexisting keys between two changes.
        if each is None:
            usage.count_slice(store.view, slice_keys)
        else:
            change(store, *each)
    while usage.is_counting:
        usage.count_slice(store.view, slice_keys)
    for use in usage.counters:
        assert (use.keys, use.stored_bytes) == held(store.view, use.holder[1])


@given(changes, st.integers(1, 3))
def test_a_user_is_counted_in_all_spans(
    steps: list[tuple[bytes, bytes | None] | None], slice_keys: int
) -> None:
    store = writer()
    use = UsageCounter(("al", b""), spans_of([(b"ab", b"ac"), (b"\xff", None)]), resume_key=b"")
    usage = store.usage = UsageTracker([use])
    for each in steps:
        if each is None:
            usage.count_slice(store.view, slice_keys)
        else:
            change(store, *each)
    while usage.is_counting:
        usage.count_slice(store.view, slice_keys)
    first, second = held(store.view, b"ab"), held(store.view, b"\xff")
    assert (use.keys, use.stored_bytes) == (first[0] + second[0], first[1] + second[1])


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_slice_ends_at_the_same_key_however_far_a_compaction_is(is_removed: bool) -> None:
    transaction = MemoryBackend().write()
    store = StoreWriter(transaction, StoreState())
    for key in (b"a1", b"a2", b"a3", b"a4"):
        change(store, key, b"")
    change(store, b"a1", None)
    # This tombstone is at the compact revision, so it is retained.
    change(store, b"a2", None)
    schedule_compaction(store.state, store.state.current_revision)
    if is_removed:
        compact_step(transaction, store.state, records_max=99)
    assert (store.view.index.get(b"a1") is None) is is_removed
    use = below(b"a", place=b"a", skips_compacted=True)
    UsageTracker([use]).count_slice(store.view, 2)
    assert (use.keys, use.resume_key) == (1, b"a3\0")


def test_a_slice_ends_after_many_bytes_too() -> None:
    store = writer()
    for key in (b"a1", b"a2", b"a3"):
        change(store, key, b"12345678")
    usage = store.usage = UsageTracker([below(b"a", bytes_max=1, place=b"a")])
    usage.count_slice(store.view, bytes_max=10)
    assert (usage.counters[0].keys, usage.is_counting) == (1, True)


PUTS = [
    # Initially, a1 uses 4 bytes including its key. Each case is (puts, deletes, exceeds a 2-key limit, exceeds an
    # 8-byte limit).
    ([PutRequest(b"a2")], [], False, False),
    ([PutRequest(b"a2"), PutRequest(b"a3")], [], True, False),
    ([PutRequest(b"a2"), PutRequest(b"a3")], [DeleteRangeRequest(b"a1")], False, False),
    ([PutRequest(b"a1", b"123456")], [], False, False),
    ([PutRequest(b"a1", b"1234567")], [], False, True),
    ([PutRequest(b"a2", b"123")], [], False, True),
    ([PutRequest(b"a1", ignore_value=True)], [], False, False),
    ([PutRequest(b"b", b"1234567890")], [], False, False),
]


@pytest.mark.parametrize(("puts", "deletes", "has_keys", "has_bytes"), PUTS)
def test_what_would_be_too_much_is_refused(
    puts: list[PutRequest], deletes: list[DeleteRangeRequest], has_keys: bool, has_bytes: bool
) -> None:
    store = writer()
    change(store, b"a1", b"12")
    for use, is_refused, limit in (
        (
            below(b"a", keys_max=2, keys=1, stored_bytes=4),
            has_keys,
            "1 of 2 keys below a are in use, and this request requires 2 more",
        ),
        (
            below(b"a", bytes_max=8, keys=1, stored_bytes=4),
            has_bytes,
            "4 of 8 bytes below a are in use",
        ),
    ):
        if is_refused:
            with pytest.raises(LimitReached) as caught:
                UsageTracker([use]).check(store.view, puts, deletes)
            assert limit in caught.value.detail
        else:
            UsageTracker([use]).check(store.view, puts, deletes)


def test_whoever_has_too_much_may_have_less() -> None:
    store = writer()
    change(store, b"a1", b"12345")
    usage = UsageTracker([below(b"a", keys_max=1, bytes_max=1, keys=9, stored_bytes=99)])
    usage.check(store.view, [PutRequest(b"a1", b"1")])
    with pytest.raises(LimitReached):
        usage.check(store.view, [PutRequest(b"a1", b"123456")])


def test_users_with_equal_spans_share_a_scan() -> None:
    store = writer()
    for key in (b"a1", b"a2", b"a3"):
        change(store, key, b"")
    places = {"al": b"", "bo": b"a2", "cy": b""}
    usage = UsageTracker(
        UsageCounter((name, b""), [prefix_span(b"a")], resume_key=at) for name, at in places.items()
    )
    usage.count_slice(store.view, 2)
    assert [(use.keys, use.resume_key) for use in usage.counters] == [
        (2, b"a2\0"),
        (0, b"a2"),
        (2, b"a2\0"),
    ]
    assert len(usage.changed_counters) == 2
