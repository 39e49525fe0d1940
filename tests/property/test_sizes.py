"""Checks `sizes` and `search` against a model, with arbitrary keys, deletions, permissions and budgets."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.property.browse_model import KEYS, TEXTS, answer, model_child, stored
from zetcd.api.sizes import LargestChildren
from zetcd.core.auth.ranges import Ranges
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.gateway.reads.search import search_keys
from zetcd.gateway.reads.sizes import measure_children
from zetcd.messages.browse import ChildSize, FoundKey, SearchRequest, SizesRequest
from zetcd.messages.limits import Budget

#: Each change is a key and the size of its new value, or None to delete the key. Only a few keys are used, so that each
#: builds up a history.
CHANGES = st.lists(KEYS, min_size=1, max_size=10).flatmap(
    lambda keys: st.lists(
        st.tuples(st.sampled_from(keys), st.none() | st.integers(0, 9)), max_size=25
    )
)
PREFIXES = st.just(b"") | TEXTS
GRANTED = st.just([(b"\0", b"\0")]) | st.lists(st.tuples(KEYS, TEXTS), max_size=3)
BUDGETS = st.builds(Budget, st.integers(0, 3), st.sampled_from([0, 2_500]))


def history_of(changes):
    """Return the revision, key and size of each change, skipping changes that had no effect."""
    history, live = [], set()
    for key, size in changes:
        if size is not None or key in live:
            history.append((len(history) + 2, key, size))
        live = live - {key} if size is None else live | {key}
    return history


def child_of(key, prefix, separator):
    if len(key) <= PLAIN_BYTES_MAX:
        return model_child(key, prefix, separator)
    return model_child(key[: max(PLAIN_BYTES_MAX, len(prefix))], prefix, separator)[0], True


def model_sizes(history, prefix, separator):
    newest = {key: revision for revision, key, _ in history}
    sums = {}
    for revision, key, size in history:
        numbers = sums.setdefault(child_of(key, prefix, separator), [0, 0, 0, 0])
        at = 0 if size is not None and revision == newest[key] else 2
        numbers[at] += 1
        numbers[at + 1] += len(key) + (size or 0)
    return [ChildSize(*child, *sums[child]) for child in sorted(sums)]


@pytest.mark.slow
@given(
    CHANGES,
    st.tuples(PREFIXES, st.sampled_from([b"/", b"/", b"\xff", b""])),
    st.sampled_from([1, 2, 50]),
    BUDGETS,
    GRANTED,
)
def test_the_pages_of_sizes_add_up_to_the_largest_readable_children(
    changes, place, limit, budget, granted
):
    stage, _ = stored(changes)
    ranges = Ranges(granted)
    history = [e for e in history_of(changes) if e[1].startswith(place[0]) and ranges.covers(e[1])]
    expected = model_sizes(history, *place)
    largest = LargestChildren(SizesRequest(*place), limit)
    while largest.request:
        largest.add(answer(stage, measure_children, largest.request, budget, ranges.bounds()))
    expected.sort(key=lambda each: -each.live_bytes - each.history_bytes)
    assert largest.children == expected[:limit]
    assert largest.child_count == len(expected)
    for field in ("keys", "live_bytes", "old_revisions", "history_bytes"):
        assert getattr(largest.total, field) == sum(getattr(each, field) for each in expected)


@pytest.mark.slow
@given(
    CHANGES,
    st.tuples(PREFIXES, st.sampled_from([b"", b"a", b"/b", b"L\xff"]), st.booleans()),
    st.integers(0, 3),
    BUDGETS,
    GRANTED,
    st.data(),
)
def test_the_pages_of_a_search_are_the_readable_keys_with_the_text(
    changes, wanted, limit, budget, granted, data
):
    stage, states = stored(changes)
    revision = data.draw(st.sampled_from([0, *states]))
    prefix, text, deleted = wanted
    ranges = Ranges(granted)
    last = {
        key: FoundKey(key, at, size is None)
        for at, key, size in history_of(changes)
        if at <= (revision or at) and key.startswith(prefix) and ranges.covers(key)
    }
    expected = [
        each
        for key, each in sorted(last.items())
        if text in key[len(prefix) :] and (deleted or not each.is_deleted)
    ]
    request, found = SearchRequest(*wanted, b"", limit, revision), []
    while True:
        page = answer(stage, search_keys, request, budget, ranges.bounds())
        assert len(page.keys) <= (limit or 100)
        found += page.keys
        if not page.next:
            break
        request = replace(request, start=page.next)
    assert sorted(found, key=lambda each: each.key) == expected
    heads = [each.key[:PLAIN_BYTES_MAX] for each in found]
    assert heads == sorted(heads)
