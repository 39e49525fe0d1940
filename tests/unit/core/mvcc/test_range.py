"""Tests that range requests behave as in etcd. The property test covers every combination of fields."""

from __future__ import annotations

from operator import attrgetter
from random import Random

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc import range as range_module
from zetcd.core.mvcc import view as view_module
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.range import RangeCursor, execute_range
from zetcd.errors import Compacted
from zetcd.messages.kv import PutRequest, RangeRequest, RangeResponse, SortOrder, SortTarget


@pytest.fixture
def store() -> SmallStore:
    store = SmallStore()
    for number in (3, 1, 2, 5, 4):
        store.put(b"k%d" % number, b"v%d" % (9 - number))
    return store


def ask(store: SmallStore, request: RangeRequest) -> RangeResponse:
    with store.view() as view:
        return execute_range(view, request, raft_term=6)


def keys(response: RangeResponse) -> list[bytes]:
    return [kv.key for kv in response.kvs]


def test_a_limit_cuts_but_count_does_not(store: SmallStore) -> None:
    response = ask(store, RangeRequest(b"k", b"l", limit=2))
    assert keys(response) == [b"k1", b"k2"]
    assert response.more
    assert response.count == 5
    assert response.header.revision == 6
    assert response.header.raft_term == 6


def test_a_limit_that_is_just_enough_leaves_nothing(store: SmallStore) -> None:
    assert not ask(store, RangeRequest(b"k", b"l", limit=5)).more


def test_count_only_returns_no_keys_and_no_more(store: SmallStore) -> None:
    response = ask(store, RangeRequest(b"k", b"l", limit=2, count_only=True))
    assert (response.kvs, response.more, response.count) == ((), False, 5)


def test_descending_with_a_limit_returns_the_last_keys(store: SmallStore) -> None:
    request = RangeRequest(b"k", b"l", limit=2, sort_order=SortOrder.DESCEND)
    response = ask(store, request)
    assert keys(response) == [b"k5", b"k4"]
    assert response.more


@pytest.mark.parametrize(
    ("target", "first"),
    [
        (SortTarget.VALUE, b"k5"),
        (SortTarget.MOD, b"k3"),
        (SortTarget.CREATE, b"k3"),
        (SortTarget.VERSION, b"k1"),
    ],
)
def test_no_order_with_a_target_sorts_ascending(
    store: SmallStore, target: SortTarget, first: bytes
) -> None:
    response = ask(store, RangeRequest(b"k", b"l", sort_target=target))
    assert keys(response)[0] == first
    assert not response.more
    assert response.kvs[0].value


def test_a_limit_without_an_order_cuts_before_it_is_sorted(store: SmallStore) -> None:
    """Like etcd, zetcd reads limit + 1 keys in key order, sorts them, and then truncates to the limit."""
    request = RangeRequest(b"k", b"l", limit=2, sort_target=SortTarget.VALUE)
    response = ask(store, request)
    assert keys(response) == [b"k3", b"k2"]
    assert (response.more, response.count) == (True, 5)
    ascending = RangeRequest(
        b"k", b"l", limit=2, sort_order=SortOrder.ASCEND, sort_target=SortTarget.VALUE
    )
    assert keys(ask(store, ascending)) == [b"k5", b"k4"]
    filtered = RangeRequest(b"k", b"l", limit=2, sort_target=SortTarget.VALUE, min_mod_revision=1)
    assert keys(ask(store, filtered)) == [b"k5", b"k4"]


def test_sorting_by_value_works_without_returning_values(store: SmallStore) -> None:
    request = RangeRequest(b"k", b"l", sort_target=SortTarget.VALUE, keys_only=True)
    response = ask(store, request)
    assert keys(response) == [b"k5", b"k4", b"k3", b"k2", b"k1"]
    assert {kv.value for kv in response.kvs} == {b""}


def test_filters_do_not_change_the_count(store: SmallStore) -> None:
    response = ask(store, RangeRequest(b"k", b"l", min_mod_revision=3, max_mod_revision=4))
    assert keys(response) == [b"k1", b"k2"]
    assert response.count == 5
    assert not response.more


def test_a_cursor_stays_at_its_revision_while_the_store_moves(store: SmallStore) -> None:
    cursor = RangeCursor(RangeRequest(b"k", b"l"))
    with store.view() as view:
        first = cursor.next_chunk(view, keys_max=2, bytes_max=1000)
    assert [kv.key for kv in first.kvs] == [b"k1", b"k2"]
    assert not first.is_last
    store.put(b"k35")
    store.delete(b"k4")
    with store.view() as view:
        rest = cursor.next_chunk(view, keys_max=10, bytes_max=1000)
    assert [kv.key for kv in rest.kvs] == [b"k3", b"k4", b"k5"]
    assert (rest.is_last, rest.count, rest.more) == (True, 5, False)
    assert cursor.revision == 6


def test_a_cursor_whose_revision_is_compacted_says_so(store: SmallStore) -> None:
    cursor = RangeCursor(RangeRequest(b"k", b"l"))
    with store.view() as view:
        cursor.next_chunk(view, keys_max=2, bytes_max=1000)
    store.put(b"k9")
    store.compact(7)
    with store.view() as view, pytest.raises(Compacted):
        cursor.next_chunk(view, keys_max=2, bytes_max=1000)


def test_a_chunk_ends_at_its_bytes_but_has_a_key(store: SmallStore) -> None:
    cursor = RangeCursor(RangeRequest(b"k", b"l"))
    with store.view() as view:
        assert len(cursor.next_chunk(view, keys_max=9, bytes_max=8).kvs) == 2
        assert len(cursor.next_chunk(view, keys_max=9, bytes_max=1).kvs) == 1


@pytest.mark.interpreted
def test_a_cursor_counts_on_in_steps_beyond_its_limit(
    store: SmallStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(range_module, "COUNT_STEP_KEYS_MAX", 2)
    cursor = RangeCursor(RangeRequest(b"k", b"l", limit=1))
    with store.view() as view:
        chunks = [cursor.next_chunk(view, keys_max=9, bytes_max=1000) for _ in range(2)]
    assert [len(chunk.kvs) for chunk in chunks] == [1, 0]
    assert [chunk.is_last for chunk in chunks] == [False, True]
    assert (chunks[-1].count, chunks[-1].more) == (5, True)


@pytest.mark.parametrize("revision", [0, 5, 7])
def test_counting_agrees_with_listing_whatever_was_deleted(
    store: SmallStore, revision: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(view_module, "_COUNT_BATCH_KEYS", 2)
    long = b"k" + b"y" * PLAIN_BYTES_MAX
    for key in (long + b"1", long + b"2", b"k2", b"l1"):
        store.put(key)
    store.delete(b"k3")
    store.delete(long + b"2")
    bounds = (b"a", b"k", b"k2\0", b"k9", long, long + b"2", b"l", b"m", b"\0")
    with store.view() as view:
        for key in bounds[:-1]:
            for end in (*bounds, b""):
                expected = len(list(view.live(key, end, revision or None)))
                assert view.count(key, end, revision or None) == expected, (key, end)


def drained(store, request, **options):
    """Read a cursor to the end, and return its result, work per step, peak memory use and live key count."""
    cursor = RangeCursor(request, **options)
    kvs, work, held = [], [], 0
    while True:
        with store.view() as view:
            chunk = cursor.next_chunk(view, keys_max=50, bytes_max=10_000)
        kvs += chunk.kvs
        work.append(chunk.visited)
        held = max(held, cursor.held_bytes)
        if chunk.is_last:
            return (kvs, chunk.more, chunk.count), work, held, cursor.live_count


@pytest.fixture(scope="module")
def large():
    """Return a store of 20,000 keys with random revisions, versions and values, and the middle half deleted."""
    store, rng = SmallStore(), Random(1)
    for _ in range(300):
        with store.writer() as writer:
            for number in rng.sample(range(20_000), 200):
                value = bytes(rng.choices(b"\0\1\xff", k=rng.randrange(4)))
                writer.execute_put(PutRequest(b"k%05d" % number, value))
            writer.end()
    store.delete(b"k05", b"k15")
    return store


FIELDS = {
    SortTarget.KEY: "key",
    SortTarget.VERSION: "version",
    SortTarget.CREATE: "create_revision",
    SortTarget.MOD: "mod_revision",
    SortTarget.VALUE: "value",
}


@pytest.mark.slow
@pytest.mark.parametrize("target", SortTarget)
@pytest.mark.parametrize(
    ("order", "limit", "newest"),
    [(SortOrder.ASCEND, 0, 0), (SortOrder.DESCEND, 3, 0), (SortOrder.DESCEND, 5_000, 280)],
)
def test_every_order_is_read_in_short_steps_and_little_memory(large, target, order, limit, newest):
    with large.view() as view:
        live = view.kvs(list(view.live(b"k", b"l")))
    passed = [kv for kv in live if not newest or kv.mod_revision <= newest]
    passed.sort(key=attrgetter(FIELDS[target]), reverse=order is SortOrder.DESCEND)
    request = RangeRequest(b"k", b"l", limit, 0, order, target, max_mod_revision=newest)
    answer, work, held, counted = drained(large, request, sort_bytes_max=60_000)
    assert answer == (passed[: limit or None], bool(limit), len(live))
    assert max(work) < 3_000
    assert held < 500_000
    assert counted == (3 if limit == 3 and target is SortTarget.KEY else len(live))


def test_the_last_key_costs_what_the_first_one_costs(large):
    first = drained(large, RangeRequest(b"k", b"l", 1))[1]
    last = drained(large, RangeRequest(b"k", b"l", 1, sort_order=SortOrder.DESCEND))[1]
    assert len(last) == len(first)
    assert sum(last) <= sum(first) * 1.1


def test_deleted_keys_are_passed_in_steps(large):
    answer, work, _, _ = drained(large, RangeRequest(b"k05", b"k15"))
    assert answer == ([], False, 0)
    assert len(work) > 2


@pytest.mark.parametrize("count_only", [False, True])
def test_keys_that_are_newer_than_the_revision_count_as_work(large, count_only):
    answer, work, _, _ = drained(large, RangeRequest(b"k", b"l", revision=1, count_only=count_only))
    assert answer == ([], False, 0)
    assert sum(work) > 17_000
    assert max(work) < 3_000
