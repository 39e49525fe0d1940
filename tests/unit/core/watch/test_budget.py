"""Tests that unread responses stay within a gateway's budget, and that clients which read are still served."""

from __future__ import annotations

from random import Random

import pytest

from tests.unit.core.watch.stage import Stage
from zetcd.config.sections import GIB, MIB
from zetcd.core.watch.budget import budget_bytes
from zetcd.messages.node import WatchSessionClosed
from zetcd.messages.watch import WatchCreateRequest
from zetcd.messages.watch_feed import WatchRead

BUDGET = MIB
STALLED = range(1, 31)
READER = 99


def stage_with(sessions, **options):
    stage = Stage(**options)
    stage.hub.step(WatchRead(BUDGET))
    watch(stage, sessions)
    return stage


def watch(stage, sessions, key=b"a"):
    for each in sessions:
        stage.say(WatchCreateRequest(1, key, key + b"z", 2), session_id=each)


def revisions(stage, session):
    responses = stage.received.get((0, session, 1), [])
    return [event.kv.mod_revision for each in responses for event in each.events]


def read(stage, sessions):
    """Let these sessions read until nothing more arrives."""
    stage.settle()
    while True:
        assert stage.hub.gateway(0).budget.used_bytes < 1.4 * BUDGET
        stage.hub.step(WatchRead(BUDGET, tuple((each, GIB) for each in sessions)))
        if not stage.settle():
            return


def test_the_budget_follows_the_memory_and_the_number_of_gateways():
    cases = [(512 * MIB, 1), (512 * MIB, 4), (2 * GIB, 2), (4 * GIB, 2)]
    assert [budget_bytes(*each) // MIB for each in cases] == [64, 32, 256, 0]


def test_a_reader_catches_up_while_stalled_clients_wait():
    stage = stage_with(())
    for _ in range(40):
        stage.put(b"a", bytes(2_500))
    stage.settle()
    watch(stage, [*STALLED, READER])
    read(stage, [READER])
    assert revisions(stage, READER) == list(range(2, 42))
    assert len(stage.received[0, 1, 1]) == 2, "a catch-up stays whole while there is room"
    assert len(revisions(stage, 30)) < 10
    read(stage, STALLED)
    assert all(revisions(stage, each) == list(range(2, 42)) for each in STALLED)


def test_stalled_catch_ups_leave_room_for_the_large_events_of_a_synced_watcher():
    stage = stage_with(())
    stage.put(b"a", bytes(100_000))
    watch(stage, [READER], b"b")
    stage.settle()
    watch(stage, STALLED)
    stage.settle()
    stage.put(b"b", bytes(100_000))
    read(stage, [READER])
    assert (revisions(stage, READER), revisions(stage, 30)) == ([3], [])


def test_the_stalled_watchers_of_one_range_do_not_take_the_reserve():
    stage = stage_with(STALLED)
    watch(stage, [READER], b"b")
    for key in (b"a", b"b"):
        stage.put(key, bytes(100_000))
        stage.settle()
    assert (revisions(stage, READER), revisions(stage, 30)) == ([3], [])


@pytest.mark.parametrize(("group", "readers"), [(2, 1), (3, 2), (5, 1), (5, 3)])
def test_a_crowd_on_many_ranges_leaves_room_for_a_range_with_fewer_watchers(group, readers):
    stage, healthy = stage_with(()), range(1_000, 1_000 + readers)
    keys = [b"%d." % each for each in range(200 // group)]
    for at, key in enumerate(keys):
        watch(stage, range(1 + at * group, 1 + (at + 1) * group), key)
    watch(stage, healthy, b"b")
    for key in (*keys, b"b"):
        stage.put(key, bytes(12_500))
        stage.settle()
    read(stage, healthy)
    assert revisions(stage, group * len(keys)) == []
    assert [revisions(stage, each) for each in healthy] == [[len(keys) + 2]] * readers


def test_a_second_watcher_on_each_session_does_not_open_the_reserve_to_a_crowd():
    stage = stage_with(STALLED)
    for each in STALLED:
        stage.say(WatchCreateRequest(2, b"own-%d." % each), session_id=each)
    watch(stage, [READER], b"b")
    stage.put(b"a", bytes(100_000))
    stage.settle()
    stage.commit(*[(b"own-%d." % each, b"") for each in STALLED])
    stage.settle()
    stage.advance(2)
    stage.put(b"b", bytes(100_000))
    stage.settle()
    assert (revisions(stage, READER), revisions(stage, 30)) == ([4], [])


def test_a_crowd_that_reads_its_event_from_the_store_does_not_take_the_reserve():
    stage = stage_with(STALLED)
    watch(stage, [READER], b"b")
    stage.store.commit((b"a", bytes(100_000)))
    stage.hub.resynchronise()
    stage.settle()
    stage.put(b"b", bytes(100_000))
    stage.settle()
    assert (revisions(stage, READER), revisions(stage, 30)) == ([3], [])


def test_small_events_pass_a_full_budget_and_closed_sessions_free_it():
    stage = stage_with(STALLED)
    stage.put(b"a", bytes(100_000))
    stage.settle()
    watch(stage, [READER], b"b")
    stage.put(b"b")
    read(stage, [READER])
    assert (revisions(stage, READER), revisions(stage, 30)) == ([3], [])
    for each in STALLED[:-1]:
        stage.hub.step(WatchSessionClosed(each))
    stage.settle()
    assert revisions(stage, 30) == [2]


def test_a_full_budget_admits_more_than_a_share_if_there_are_few_sessions():
    stage = stage_with(STALLED[:6])
    stage.put(b"a", bytes(220_000))
    stage.settle()
    stage.put(b"b", bytes(30_000))
    watch(stage, [READER], b"b")
    read(stage, [READER])
    stage.put(b"b", bytes(30_000))
    read(stage, [READER])
    assert (revisions(stage, READER), revisions(stage, 6)) == ([3, 4], [])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
def test_every_event_arrives_once_in_whatever_order_clients_read(seed):
    rng, sessions = Random(seed), range(1, 21)
    stage = stage_with(sessions[:10], events_max=3, response_bytes_max=150_000)
    stage.store.part_events = 3
    for step in range(20):
        size = rng.choice((10, 3_000, 40_000))
        stage.commit(*[(b"a%d" % at, bytes(size)) for at in range(rng.choice((1, 1, 2, 5)))])
        watch(stage, sessions[10 + step : 11 + step])
        stage.hub.step(WatchRead(BUDGET, ((rng.choice(sessions), rng.randrange(200_000)),)))
        stage.now += rng.random()
        stage.turn()
    read(stage, sessions)
    expected = [each.revision for each in stage.store.history for _ in each.events]
    assert all(revisions(stage, each) == expected for each in sessions)
