"""Checks `children` and `history` against a model.

The tests use arbitrary keys, separators, deletions, revisions and compactions.
"""

from __future__ import annotations

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.unit.gateway.etcd.stage import EtcdStage
from zetcd.config.sections import GatewayConfig
from zetcd.core.auth.ranges import Ranges
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.view import View
from zetcd.gateway.reads.children import list_children
from zetcd.gateway.reads.records import list_changes
from zetcd.gateway.reads.turn import ReadIteration
from zetcd.messages.browse import ChildrenRequest, HistoryRequest
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.limits import Budget

#: The long part produces keys that the index stores by hash.
PARTS = st.sampled_from([b"a", b"b", b"/", b"/", b"\xff", b"\0", b"L" * 470])
TEXTS = st.lists(PARTS, max_size=2).map(b"".join)
KEYS = st.lists(PARTS, min_size=1, max_size=5).map(b"".join)
#: Each change is a key and the size of its new value, or None to delete the key.
CHANGES = st.lists(st.tuples(KEYS, st.none() | st.integers(0, 9)), max_size=40)


def stored(changes):
    """Apply the changes, and return the store and a model that maps keys to value sizes at each revision."""
    stage, states = EtcdStage(), {1: {}}
    for key, size in changes:
        state = dict(states[max(states)])
        stage.store([DeleteRangeRequest(key) if size is None else PutRequest(key, bytes(size))])
        if size is not None:
            states[max(states) + 1] = state | {key: size}
        elif state.pop(key, None) is not None:
            states[max(states) + 1] = state
    return stage, states


def answer(stage, read, request, budget, *more):
    turn = ReadIteration(GatewayConfig())
    with stage.backend.read() as turn.transaction:
        turn.view = View(turn.transaction)
        *_, last = read(turn, request, Meter(budget), *more)
    return last.response


def model_child(key, prefix, separator):
    rest = key[len(prefix) :] if prefix or not separator else key.lstrip(separator)
    _, found, tail = rest.partition(separator) if separator else (b"", b"", b"")
    return (key[: len(key) - len(tail)], True) if found else (key, False)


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
