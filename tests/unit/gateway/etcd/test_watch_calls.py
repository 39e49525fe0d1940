"""Tests how the etcd API divides a watcher's events into responses."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.gateway.watches.stage import GO_AGENT, GO_CLIENT, GrpcStage, NativeStage, create
from zetcd.errors import Code
from zetcd.gateway.etcd.outbox import ITERATION_WORK_MAX
from zetcd.messages.kv import DeleteRangeRequest, PutRequest

PUT = PutRequest(b"a")


def watching(stage, *requests):
    client = stage.client()
    client.send(*requests)
    stage.run()
    assert [each.what for each in client.read()] == ["created"] * len(requests)
    return client


def shape_after(stage, client, writes):
    """Apply the writes as one batch, and return each response's watch id, header revision and event revisions."""
    stage.store(writes)
    # The client reads only 128 KiB in each iteration.
    for _ in range(6):
        stage.run()
    return [each[1:] for each in client.read() if each.events]


@pytest.mark.parametrize("size", [1, 400_000])
def test_each_watcher_of_a_stream_gets_a_response_per_revision(size):
    stage = GrpcStage()
    client = watching(stage, create(), create(watch_id=-7, fragment=True))
    (session,) = stage.gateway.watches.sessions()
    shape = shape_after(stage, client, [PutRequest(b"a", bytes(size))] * 3)
    assert shape == [(each, at, (at,)) for each in (0, -7) for at in (2, 3, 4)]
    assert session.stream.sequence == 4, "a batch uses one message of credit for each watcher"


def test_a_revision_that_spans_several_steps_stays_whole():
    stage = GrpcStage()
    stage.store([PutRequest(b"a%040d" % at) for at in range(1_100)])
    client = watching(stage, create(range_end=b"b"))
    assert shape_after(stage, client, [PUT, DeleteRangeRequest(b"a", b"b"), PUT]) == [
        (0, 1_102, (1_102,)),
        (0, 1_103, (1_103,) * 1_101),
        (0, 1_104, (1_104,)),
    ]


def test_a_catch_up_is_not_split_and_its_headers_skip_no_event():
    stage = GrpcStage()
    stage.hub.options = replace(stage.hub.options, sync_revisions_max=2)
    client = stage.client()
    client.send(create(start_revision=2))
    assert shape_after(stage, client, [PUT] * 4) == [(0, 3, (2, 3)), (0, 5, (4, 5))]
    assert shape_after(stage, client, [PUT] * 2) == [(0, 6, (6,)), (0, 7, (7,))]


def test_fragments_are_not_split():
    stage = GrpcStage()
    stage.hub.options = replace(stage.hub.options, fragment_bytes=2_500)
    client = watching(stage, create(fragment=True))
    writes = [PutRequest(b"a", bytes(1_000))] * 4
    assert shape_after(stage, client, writes) == [(0, 5, (2, 3)), (0, 5, (4, 5))]
    assert shape_after(stage, client, [PUT] * 2) == [(0, 6, (6,)), (0, 7, (7,))]


def after_a_large_deletion(*metadata, size, is_restarted=False, **fields):
    """Return a client whose watcher is due ten previous values of ``size`` bytes in revision 12."""
    stage = GrpcStage()
    stage.store([PutRequest(b"a%d" % at, bytes(size)) for at in range(10)])
    client = stage.client("", *metadata)
    client.send(create(range_end=b"b", prev_kv=True, **fields))
    stage.run()
    if is_restarted:
        stage.restart_watch()
    limits = {"response_bytes_max": 2_000, "whole_bytes_max": 8_000, "fragment_bytes": 1_500}
    stage.hub.options = replace(stage.hub.options, **limits)
    stage.store([DeleteRangeRequest(b"a", b"b")])
    stage.run()
    stage.hub.check()
    return client


@pytest.mark.parametrize("is_restarted", [False, True])
def test_an_unknown_client_gets_a_large_revision_whole(is_restarted):
    client = after_a_large_deletion(size=500, is_restarted=is_restarted)
    assert [(len(each.events), each.fragment) for each in client.responses()[1:]] == [(10, False)]


def test_an_unknown_client_is_told_if_a_revision_is_too_large_for_one_response():
    client = after_a_large_deletion(size=1_000)
    _, ended = client.responses()
    assert (ended.canceled, ended.header.revision, len(ended.events)) == (True, 11, 0)
    assert all(each in ended.cancel_reason for each in ("12", "8000", "response-bytes-max"))
    assert client.peer.status(client.stream) == (Code.UNAVAILABLE, ended.cancel_reason)
    assert client.stage.watchers_count == client.stage.hub.watchers_total == 0


@pytest.mark.parametrize(
    ("metadata", "asks"),
    [([GO_CLIENT], False), ([(b"user-agent", b"zetcdctl/1")], False), ([], True)],
)
def test_a_client_that_joins_fragments_gets_a_revision_of_any_size(metadata, asks):
    client = after_a_large_deletion(*metadata, size=1_000, fragment=asks)
    shape = [(len(each.events), each.fragment) for each in client.responses()[1:]]
    assert shape == [(1, True)] * 9 + [(1, False)]


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize("agent", [GO_AGENT, (b"user-agent", b"shop/1 grpc-go/1.80.0")])
@pytest.mark.parametrize(("size", "counts"), [(500, [10]), (1_000, [1] * 10)])
def test_a_go_program_without_clientv3s_metadata_gets_fragments_instead_of_an_error(
    size, counts, agent, is_restarted
):
    client = after_a_large_deletion(agent, size=size, is_restarted=is_restarted)
    assert [len(each.events) for each in client.responses()[1:]] == counts


def test_the_native_protocol_is_not_split():
    stage = NativeStage()
    assert shape_after(stage, watching(stage, create()), [PUT] * 2) == [(0, 3, (2, 3))]


def test_the_responses_for_a_standby_are_not_split():
    stage = GrpcStage()
    client = stage.client("", (b"user-agent", b"zetcd-standby/0.7.0"))
    client.send(create())
    stage.run()
    assert shape_after(stage, client, [PUT] * 2) == [(0, 3, (2, 3))]


def test_revisions_are_merged_only_while_a_client_is_behind():
    stage = GrpcStage()
    client = watching(stage, *[create()] * 40)
    stage.store([PutRequest(b"a", bytes(500))] * 30)
    stage.serve_watch()
    stage.store([PUT] * 2)
    stage.serve_watch()
    stage.run()
    events = [each.events for each in client.read() if each.watch_id == 0]
    assert events == [*[(at,) for at in range(2, 32)], (32, 33)]
    assert len(shape_after(stage, client, [PUT] * 2)) == 80


@pytest.mark.parametrize("is_deferred", [False, True])
def test_a_client_falls_behind_within_one_delivery(is_deferred):
    stage = GrpcStage()
    client = watching(stage, *[create()] * 40)
    assert len(shape_after(stage, client, [PUT] * 25)) == 1_000
    stage.store([PUT] * 50)
    stage.gateway._watch.encoder.work = is_deferred * ITERATION_WORK_MAX
    stage.serve_watch()
    assert [len(each[2]) for each in shape_after(stage, client, [])] == [1] * 1_050 + [50] * 19
    assert len(shape_after(stage, client, [PUT] * 2)) == 80


def test_events_are_encoded_once_for_all_watchers():
    def work_for(count):
        stage = GrpcStage()
        watching(stage, *[create()] * count)
        stage.store([PUT] * 2)
        stage.serve_watch()
        return stage.gateway._watch.encoder.work

    # Each further watcher costs only its additional message.
    assert work_for(21) - work_for(1) == 20


def test_only_a_call_that_asks_gets_progress_every_second():
    stage = GrpcStage()
    plain = watching(stage, create())
    asking = stage.client("", (b"zetcd-progress", b"true"))
    asking.send(create())
    stage.run()
    asking.read()
    for revision in (2, 3):
        stage.store([PutRequest(b"elsewhere")])
        stage.run()
        assert asking.read() == []
        assert stage.gateway.wake_at() <= stage.now + 1
        stage.now += 1
        stage.run()
        assert [each[1:] for each in asking.read()] == [(-1, revision, ())]
    assert plain.read() == []
