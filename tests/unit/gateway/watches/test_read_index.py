"""A watcher "from now" gets no change that was acknowledged before it, and revisions in a stream never fall."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.gateway.stage import MEMBERS, NODE, TERM
from tests.unit.gateway.watches.stage import PROGRESS, GrpcStage, NativeStage, cancel, create
from zetcd.apply.tables import Identity, initialise
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import LeaderInfo, ReadIndex, ReadIndexResult, Role

PUT = PutRequest(b"a")


@pytest.fixture(params=[NativeStage, GrpcStage])
def stage(request):
    return request.param(ping_interval=60.0)


def answer_with_next_entry(stage):
    """Say that an entry is committed which this member has not applied."""
    (question,) = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, stage.index + 1))


def wait(stage, seconds):
    for _ in range(seconds):
        stage.turn(1.0)
        stage.run(has_quorum=False)


def test_a_write_that_the_member_has_not_applied_is_not_delivered(stage):
    client = stage.client()
    client.send(create())
    stage.run(has_quorum=False)
    answer_with_next_entry(stage)
    # However long apply takes.
    wait(stage, 8)
    assert client.read() == []
    stage.store([PUT])
    stage.run()
    stage.store([PUT])
    stage.run()
    assert client.read() == [("created", 0, 2, ()), ("events", 0, 3, (3,))]


def test_new_watchers_share_an_index_that_was_asked_for_after_they_came(stage):
    early, late = stage.client(), [stage.client() for _ in range(20)]
    early.send(create())
    stage.run(has_quorum=False)
    for client in (early, *late):
        client.send(create(), create())
    for count in (1, 41, 43):
        assert stage.confirm_reads() == 1
        stage.turn()
        stage.reach()
        stage.run(has_quorum=False)
        assert stage.watchers_count == count


@pytest.mark.parametrize("leader", [0, NODE + 1])
def test_without_an_index_a_watcher_begins_locally_after_a_while(stage, leader):
    stage.step_node(LeaderInfo(TERM, leader, Role.FOLLOWER))
    client = stage.client()
    client.send(create())
    stage.run(has_quorum=False)
    wait(stage, 2)
    assert client.read() == []
    wait(stage, 1)
    assert client.read() == [("created", 0, 1, ())]


def test_a_watcher_from_a_revision_needs_no_index(stage):
    client = stage.client()
    client.send(create(start_revision=1))
    stage.run(has_quorum=False)
    assert client.read() == [("created", 0, 1, ())]
    assert not stage.taken(ReadIndex)


def test_requests_stay_behind_a_creation_that_waits(stage):
    client = stage.client()
    client.send(create(watch_id=7), cancel(7), create(watch_id=7, start_revision=1), PROGRESS)
    stage.run(has_quorum=False)
    assert client.read() == []
    stage.run()
    assert [each[:2] for each in client.read()] == [
        ("created", 7),
        ("canceled", 7),
        ("created", 7),
        ("progress", -1),
    ]


def test_a_watch_actor_whose_store_is_rebuilt_begins_at_the_confirmed_revision(stage):
    stage.store([PUT, PUT])
    stage.history.backend = MemoryBackend()
    initialise(stage.history.backend, Identity(77, NODE), MEMBERS)
    stage.restart_watch()
    client = stage.client()
    client.send(create(), create(), cancel(1), create(start_revision=2), cancel(2), PROGRESS)
    stage.run()
    assert {each.revision for each in client.read()} == {3}
    stage.history.backend = stage.backend
    stage.run()
    assert client.read() == [("progress", -1, 3, ())]


def test_no_header_of_the_etcd_api_falls_while_a_watcher_catches_up():
    stage = GrpcStage()
    stage.store([PUT] * 1_500)
    client = stage.client()
    client.send(create(start_revision=2))
    stage.run()
    assert [(each.revision, len(each.events)) for each in client.read()] == [
        (1_501, 0),
        (1_501, 1_000),
        (1_501, 500),
    ]
