"""Tests when the hub asks a gateway for room, and who gets that room."""

from __future__ import annotations

from tests.unit.core.watch.stage import Stage
from zetcd.core.watch.room import RoomRequests
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest
from zetcd.messages.watch_feed import WatchRead

SIZE = 100_000


def crowded(slow=()):
    """Return a stage in which session 1 holds the whole budget, and sessions 2 and 3 wait."""
    stage = Stage()
    stage.hub.step(WatchRead(SIZE))
    for each in (1, 2, 3):
        stage.say(WatchCreateRequest(1, b"a"), session_id=each)
    stage.hub.step(WatchRead(SIZE, tuple((each, SIZE) for each in slow), slow))
    stage.put(b"a", bytes(SIZE))
    stage.settle()
    return stage, RoomRequests(stage.hub)


def read(stage, session, size=2 * SIZE):
    stage.hub.step(WatchRead(SIZE, ((session, size),)))
    stage.settle()
    return [key[1] for key, response in stage.fresh if response.events]


def test_room_is_requested_only_while_a_shortage_stands_still():
    stage, room = crowded()
    assert [len(room.take(now)) for now in (0, 0.25)] == [0, 1]
    read(stage, 1)
    assert [len(room.take(now)) for now in (0.5, 0.75)] == [0, 1]
    stage.say(WatchCancelRequest(1, 0), session_id=3)
    assert (room.take(4), room.due_at()) == ([], float("inf"))


def test_no_room_is_requested_for_slow_sessions():
    _, room = crowded(slow=(2, 3))
    assert room.take(0) == room.take(1) == []


def test_a_slow_session_is_served_after_one_that_keeps_up():
    stage, room = crowded(slow=(2,))
    room.take(0)
    assert read(stage, 1) == read(stage, 3) == [1, 3]
    room.take(1)
    assert read(stage, 3) == [1, 3, 2]


def test_a_session_that_has_filled_its_own_share_holds_nobody_back():
    stage, room = crowded(slow=(3,))
    stage.say(WatchCreateRequest(2, b"b"), session_id=2)
    for _ in range(2):
        stage.put(b"b", bytes(SIZE // 20))
        stage.settle()
    assert room.take(0) == room.take(1) == []
    assert read(stage, 1, SIZE // 2) == [1, 2, 2, 3]


def test_a_pass_opens_the_margin_until_its_session_is_slow():
    stage, room = crowded(slow=(3,))
    for now in (0, 1):
        room.take(now)
        stage.settle()
    for slow in ((), (2,)):
        stage.hub.step(WatchRead(SIZE, ((2, 2 * SIZE),), slow))
        stage.put(b"a", bytes(SIZE))
        stage.settle()
        assert len([each for each in stage.received[0, 2, 1] if each.events]) == 2


def test_the_small_events_of_its_stream_do_not_restart_a_wait():
    stage, room = crowded(slow=(3,))
    stage.say(WatchCreateRequest(1, b"b"), session_id=2)
    for now in (0, 0.5, 1):
        stage.put(b"b")
        stage.settle()
        room.take(now)
    stage.settle()
    events = [event for each in stage.received[0, 2, 1] for event in each.events]
    assert [each.kv.key for each in events] == [b"b", b"b", b"b", b"a"]
