"""Tests that the events from several catch-up rounds share a response, within limits and in order."""

from __future__ import annotations

import pytest

from tests.unit.core.watch.stage import Stage, events_of
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
)

CREATE = WatchCreateRequest(1, b"a", start_revision=2)


def missed(count=3, value=b"v", **options):
    """Return a stage on which revisions 2, 12, 22 and so on have changed the watched key."""
    stage = Stage(sync_revisions_max=4, **options)
    stage.store.has_many_keys = True
    for at in range(10 * count):
        stage.commit((b"other", b"") if at % 10 else (b"a", value))
    stage.settle()
    return stage


def shape(responses):
    return [[it.kv.mod_revision for it in each.events] for each in responses if not each.created]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, [[2, 12, 22, 32], [42]]),
        ({"sync_bytes_max": 2_500}, [[2, 12], [22, 32], [42]]),
        ({"collected_bytes_max": 5_000}, [[2, 12, 22], [32, 42]]),
    ],
)
def test_only_matching_events_count_toward_the_limits(options, expected):
    stage = missed(5, bytes(1_000), **options)
    stage.say(CREATE)
    responses = stage.settle()
    assert shape(responses) == expected
    assert (responses[-1].header.revision, stage.hub.collected_bytes) == (51, 0)


def test_all_watchers_share_one_budget():
    stage = missed(3, bytes(1_000), collected_bytes_max=10_000)
    for _ in range(20):
        stage.say(CREATE)
    responses = stage.turn()
    assert 0 < stage.hub.collected_bytes <= 10_000
    responses += stage.settle()
    assert all(events_of(responses, at) == [(2, b"a"), (12, b"a"), (22, b"a")] for at in range(20))


def test_a_collection_includes_revisions_that_the_hub_has_not_been_told_of():
    stage = missed()
    for key in [b"other"] * 10 + [b"a"]:
        stage.store.commit((key, b""))
    stage.say(CREATE)
    assert shape(stage.settle()) == [[2, 12, 22, 42]]


def test_new_writes_do_not_hold_a_collection_back():
    stage = missed()
    stage.say(CREATE)
    responses = []
    for _ in range(8):
        responses += stage.turn()
        for _ in range(4):
            stage.put(b"other")
    assert shape(responses) == [[2, 12, 22]]


def test_no_progress_notification_overtakes_a_collection():
    stage = missed()
    stage.say(CREATE)
    responses = []
    for _ in range(8):
        stage.say(WatchProgressRequest(1))
        responses += stage.turn()
    assert shape(responses) == [[2, 12, 22], []]


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_collection_precedes_a_cancellation(is_compacted):
    stage = missed()
    stage.say(CREATE)
    assert shape(stage.turn()) == []
    if is_compacted:
        stage.store.compact_revision = 20
    else:
        stage.say(WatchCancelRequest(1, 0))
    responses = stage.settle()
    assert shape(responses) == [[2], []]
    assert responses[-1].canceled


@pytest.mark.parametrize(("budget", "passes"), [(100_000, 1), (20_000, 2)])
def test_a_watcher_without_credit_reads_again_only_if_memory_is_short(budget, passes):
    stage = missed(3, bytes(1_000), credit_initial=(4, 1 << 20), collected_bytes_max=budget)
    for _ in range(3):
        stage.say(CREATE)
    assert shape(stage.settle()) == [[2, 12, 22]]
    assert stage.hub.collected_bytes <= budget // 2
    reads_count = stage.store.reads_count
    stage.say(WatchCredit(1, 2, 0))
    assert shape(stage.settle()) == [[2, 12, 22]] * 2
    assert (stage.store.reads_count, stage.hub.collected_bytes) == (passes * reads_count, 0)


@pytest.mark.parametrize(("key", "expected"), [(b"b", [[2, 13]]), (b"a", [[2], [12], [13]])])
def test_a_large_revision_ends_a_collection_only_if_it_matches(key, expected):
    stage = missed(1)
    stage.store.part_events = 2
    stage.commit((b"0", b""), (b"1", b""), (key, b""))
    stage.put(b"a")
    stage.settle()
    stage.say(CREATE)
    assert shape(stage.settle()) == expected


@pytest.mark.parametrize("is_hub_told", [False, True])
@pytest.mark.parametrize("messages", [3, 100])
def test_a_collection_precedes_a_new_revision_that_exceeds_a_response(is_hub_told, messages):
    stage = missed(1, response_bytes_max=1_000, credit_initial=(messages, 1 << 20))
    stage.say(CREATE)
    stage.say(WatchCreateRequest(1, b"a", b"b", start_revision=2))
    responses = stage.turn()
    large = stage.store.commit((b"a1", bytes(1_000)), (b"a2", bytes(1_000)))
    if is_hub_told:
        stage.hub.step(stage.store.batch(large))
    responses += stage.settle()
    stage.say(WatchCredit(1, 100, 0))
    stage.hub.step(stage.store.batch(large))
    responses += stage.settle()
    assert events_of(responses, 0) == [(2, b"a")]
    assert events_of(responses, 1) == [(2, b"a"), (12, b"a1"), (12, b"a2")]
