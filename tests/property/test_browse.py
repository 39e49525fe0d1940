"""Checks `children` and `history` against a model.

The tests use arbitrary keys, separators, deletions, revisions and compactions.
"""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.property.browse_model import KEYS, TEXTS, answer, model_child, stored
from zetcd.core.auth.ranges import Ranges
from zetcd.gateway.reads.children import list_children
from zetcd.gateway.reads.records import list_changes
from zetcd.messages.browse import ChildrenRequest, HistoryRequest
from zetcd.messages.kv import CompactionRequest
from zetcd.messages.limits import Budget

#: Each change is a key and the size of its new value, or None to delete the key.
CHANGES = st.lists(st.tuples(KEYS, st.none() | st.integers(0, 9)), max_size=40)


@pytest.mark.slow
@given(
    CHANGES,
    st.tuples(TEXTS, st.sampled_from([b"/", b"/", b"\xff", b""]), st.sampled_from([b"", b"a"])),
    st.integers(0, 3),
    st.integers(0, 3),
    st.just([(b"\0", b"\0")]) | st.lists(st.tuples(KEYS, TEXTS), max_size=3),
    st.data(),
)
def test_the_pages_of_children_are_one_level_of_the_readable_keys(
    changes, place, limit, keys_max, granted, data
):
    stage, states = stored(changes)
    revision = data.draw(st.sampled_from(sorted(states)))
    prefix, separator, beginning = place
    ranges = Ranges(granted)
    expected = Counter(
        model_child(key, prefix, separator)
        for key in sorted(states[revision])
        if key.startswith(prefix + beginning) and ranges.covers(key)
    )
    request, found = ChildrenRequest(*place, b"", limit, revision), []
    while True:
        page = answer(stage, list_children, request, Budget(keys_max), ranges.bounds())
        assert len(page.children) <= (limit or 100)
        found += page.children
        if not page.next:
            break
        assert page.next > request.start
        request = replace(request, start=page.next)
    assert [(each.key, each.count > 0) for each in found] == list(expected)
    for each in found:
        if each.count:
            count = expected[each.key, True]
            assert each.count <= count if each.is_partial else each.count == count


@pytest.mark.slow
@given(
    st.lists(st.tuples(st.sampled_from([b"a", b"L" * 500]), st.none() | st.integers(0, 9))),
    st.sampled_from([b"a", b"L" * 500]),
    st.integers(0, 3),
    st.data(),
)
def test_the_pages_of_a_history_are_the_changes_that_can_still_be_read(changes, key, limit, data):
    stage, states = stored(changes)
    compacted = data.draw(st.sampled_from([0, *states]))
    if compacted:
        # No records are removed yet, as if the compaction were still in progress.
        stage.store([CompactionRequest(compacted)])
    effective, live = [], set()
    for each, size in changes:
        if size is not None or each in live:
            effective.append((each, size))
        live = live - {each} if size is None else live | {each}
    own = [(at, size) for at, (each, size) in enumerate(effective, 2) if each == key]
    base = [(at, size) for at, size in own if at <= compacted][-1:]
    expected = [(at, size) for at, size in base if size is not None or at == compacted]
    expected += [(at, size) for at, size in own if at > compacted]
    found = []
    while True:
        request = HistoryRequest(key, found[-1].revision if found else 0, limit)
        page = answer(stage, list_changes, request, Budget())
        found += page.changes
        if not page.more:
            break
    assert [(e.revision, e.value_bytes if e.version else None) for e in found] == expected[::-1]
    assert page.compact_revision == compacted
