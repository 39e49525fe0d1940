"""Tests how the gateways find out what their watchers have read."""

from __future__ import annotations

import pytest

from tests.unit.gateway.watches.stage import GrpcStage, NativeStage, create
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.native.watch_frames import WATCH_PING
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.kv import PutRequest

PUT = PutRequest(b"a", bytes(100_000))


def with_budget(stage, size):
    stage.gateway.watches.unread.budget.bytes_max = size
    stage.restart_watch()
    return stage


def stalled_call(stage):
    request = pb.WatchRequest(create_request={"key": b"a", "start_revision": 2})
    stage.begin(stage.peer(reads=False), "Watch/Watch", request, is_last=False)
    stage.store([PUT])
    stage.run()


def test_a_native_client_gets_more_once_it_has_answered_a_ping():
    stage = with_budget(NativeStage(), 200_000)
    client = stage.client()
    client.send(create(start_revision=2))
    for _ in range(2):
        stage.store([PUT])
        stage.run()
    _, _, (ping, _) = stage.received(client.id)
    assert ping.type == FrameType.PING
    stage.gateway.step_client(client.id, pack_frame(FrameType.PONG, ping.request_id), stage.now)
    stage.turn(1)
    stage.run()
    assert [each.events for each in client.read()] == [(3,)]


def test_a_stalled_client_is_kept_while_others_have_room():
    stage = with_budget(GrpcStage(), 200_000)
    stalled_call(stage)
    stage.turn(2 * PAUSE_SECONDS_MAX)
    assert stage.watchers_count == 1


def test_a_client_that_holds_a_full_budget_gives_way_after_the_usual_pause():
    stage = with_budget(GrpcStage(), 100_000)
    stalled_call(stage)
    client = stage.client()
    client.send(create(start_revision=2))
    stage.turn(PAUSE_SECONDS_MAX - 1)
    stage.run()
    assert [each.what for each in client.read()] == ["created"]
    stage.turn(2)
    stage.run()
    assert [each.events for each in client.read()] == [(2,)]
    assert stage.gateway.refusals()["slow-clients"] == 1


def test_a_stalled_stream_gives_way_without_its_connection():
    stage = with_budget(GrpcStage(), 100_000)
    stalled_call(stage)
    (peer,) = stage.peers.values()
    other = pb.WatchRequest(create_request={"key": b"b"})
    stage.begin(peer, "Watch/Watch", other, is_last=False)
    stage.run()
    stage.turn(PAUSE_SECONDS_MAX + 1)
    stage.run()
    assert (list(peer.resets()), peer.is_closed, stage.watchers_count) == ([1], False, 1)
    assert stage.gateway.waiting_bytes < 1_000


def wait(stage, seconds):
    for _ in range(4 * seconds):
        stage.turn(0.25)
        stage.run()


def crowd_and_waiter(sizes, budget_bytes):
    """Return a stage in which each size is held by a client that does not read, and a client that watches `PUT`."""
    stage = with_budget(GrpcStage(), budget_bytes)
    for at, size in enumerate(sizes):
        request = pb.WatchRequest(create_request={"key": b"%d" % at})
        stage.begin(stage.peer(reads=False), "Watch/Watch", request, is_last=False)
        stage.run()
        stage.store([PutRequest(b"%d" % at, bytes(size))])
        stage.run()
    client = stage.client()
    client.send(create())
    stage.run()
    return stage, client


def test_stalled_clients_give_way_only_when_and_as_far_as_a_watcher_needs_it():
    stage, client = crowd_and_waiter((700_000, 400_000), 1_000_000)
    wait(stage, 12)
    assert stage.watchers_count == 3
    stage.store([PUT])
    wait(stage, 1)
    assert [each.events for each in client.read()] == [(), (4,)]
    assert [list(each.resets()) for each in stage.peers.values()] == [[1], [], []]


def test_a_crowd_that_leaves_the_reserve_free_may_pause_for_longer():
    stage = with_budget(GrpcStage(), 1_000_000)
    for _ in range(15):
        request = pb.WatchRequest(create_request={"key": b"a"})
        stage.begin(stage.peer(reads=False), "Watch/Watch", request, is_last=False)
    stage.run()
    stage.store([PUT])
    wait(stage, 9)
    assert stage.watchers_count == 15
    wait(stage, 3)
    assert stage.watchers_count == 8


class Crowd:
    """Stands for the sockets of slow clients. Each is sent a value of a size, and reads for some seconds."""

    def __init__(self, clients, keys_count=1_000):
        self.stage = stage = with_budget(GrpcStage(), 4_000_000)
        self._clients, self._calls, self.dropped = clients, {}, []
        self._began = stage.now
        stage.gateway.attach_sockets(self)
        for at in range(len(clients)):
            request = pb.WatchRequest(create_request={"key": b"%d" % (at % keys_count)})
            stage.begin(stage.peer(reads=False), "Watch/Watch", request, is_last=False)
        stage.run()
        for at, (size, _) in enumerate(clients[:keys_count]):
            stage.store([PutRequest(b"%d" % at, bytes(size))])
            stage.run()

    def unsent_bytes(self, call):
        at = self._calls.setdefault(call, len(self._calls))
        if at >= len(self._clients):
            return 0
        return 10_000 - int(10 * min(self.stage.now - self._began, self._clients[at][1]))

    def disconnect(self, call):
        self.dropped.append(self._calls[call])


READS, FROZEN, FALTERS = (200_000, 999), (200_000, 0), (200_000, 1)
#: Is older than the others and reads nothing, but holds too little to be worth dropping.
TINY = (10_000, 0)


@pytest.mark.parametrize(
    ("clients", "keys_count", "delay", "size", "is_live", "dropped"),
    [
        ([READS, TINY, FALTERS, *[FROZEN] * 24], 27, 0, 200_000, True, range(3, 13)),
        ([READS] * 80, 1, 0, 15_000, False, ()),
        ([READS] * 26, 26, 3, 200_000, True, ()),
        ([FROZEN] * 26, 1, 3, 200_000, False, ()),
        ([TINY, *[READS] * 19, (500_000, 999)], 21, 0, 200_000, True, (1,)),
        ([TINY, *[READS] * 18, FALTERS, (500_000, 999)], 21, 0, 200_000, False, (19,)),
    ],
    ids=[
        "one reader does not shield the stalled",
        "a smaller response is no part of a crowd",
        "nor is a later one",
        "a catch-up passes the crowd of one key",
        "a reader gives way if the margin is full",
        "but not before a client that has paused",
    ],
)
def test_a_watcher_of_another_key_is_served_within_five_seconds(
    clients, keys_count, delay, size, is_live, dropped
):
    crowd = Crowd(clients, keys_count)
    stage = crowd.stage
    wait(stage, delay)
    client, revision = stage.client(), 2 + keys_count
    if is_live:
        client.send(create())
        stage.run()
    stage.store([PutRequest(b"a", bytes(size))])
    if not is_live:
        client.send(create(start_revision=revision))
    wait(stage, 5)
    assert [each.events for each in client.read()] == [(), (revision,)]
    assert crowd.dropped == list(dropped)


def test_one_reader_does_not_shield_the_stalled_from_a_crowd_that_catches_up():
    crowd = Crowd([READS, *[FROZEN] * 17], keys_count=1)
    clients = [crowd.stage.client() for _ in range(6)]
    for client in clients:
        client.send(create(b"0", start_revision=2))
    wait(crowd.stage, 12)
    assert [client.read()[-1].events for client in clients] == [(2,)] * 6
    assert 0 not in crowd.dropped


def test_a_crowd_waits_for_its_readers_even_if_their_link_starves_some():
    crowd = Crowd([READS, READS, FROZEN] * 9)
    wait(crowd.stage, int(PAUSE_SECONDS_MAX) + 5)
    assert (crowd.dropped, crowd.stage.watchers_count) == ([], 27)


@pytest.mark.parametrize("step", [1, -1])
def test_a_native_client_is_kept_while_its_socket_shows_that_it_reads(step):
    stage = with_budget(NativeStage(), 100_000)
    stage.gateway._watch.socket_bytes = lambda _: 1_000_000 - step * int(10 * stage.now)
    clients = [stage.client(), stage.client()]
    for client in clients:
        client.send(create())
    stage.run()
    stage.store([PUT])
    for _ in range(int(PAUSE_SECONDS_MAX) + 5):
        for client in clients:
            stage.gateway.step_client(client.id, pack_frame(FrameType.PING, 0), stage.now)
        wait(stage, 1)
    assert (stage.watchers_count == 2) == (step > 0)


@pytest.mark.parametrize(
    ("checked", "unchecked", "is_slow"), [(1, 0, False), (7, 0, True), (1, 7, False)]
)
def test_a_client_is_slow_only_if_checks_found_it_late(checked, unchecked, is_slow):
    stage = with_budget(NativeStage(), 200_000)
    client = stage.client()
    client.send(create(start_revision=2))
    stage.store([PUT])
    for _ in range(checked):
        stage.gateway.step_client(client.id, pack_frame(FrameType.PING, 0), stage.now)
        wait(stage, 1)
    stage.turn(unchecked)
    stage.gateway.step_client(client.id, pack_frame(FrameType.PONG, WATCH_PING), stage.now)
    wait(stage, 2)
    (session,) = stage.hub.gateway(0).sessions.values()
    assert (session.unread_bytes, session.is_slow) == (0, is_slow)


def catch_up_in_a_crowd(value_bytes):
    stage = with_budget(GrpcStage(), 200_000)
    stalled_call(stage)
    stage.store([PutRequest(b"b", bytes(value_bytes))] * 100)
    client = stage.client()
    client.send(create(b"b", start_revision=2))
    wait(stage, 2)
    responses = client.read()[1:]
    assert [event for each in responses for event in each.events] == list(range(3, 103))
    return responses


def test_a_small_catch_up_stays_whole_beside_a_stalled_client():
    assert len(catch_up_in_a_crowd(200)) == 1


def test_no_header_skips_an_event_where_the_budget_splits_a_catch_up():
    responses = catch_up_in_a_crowd(1_000)
    assert len(responses) > 1
    assert all(each.revision == each.events[-1] for each in responses)
