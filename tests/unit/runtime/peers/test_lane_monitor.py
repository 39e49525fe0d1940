"""Tests that lanes reconnect after another kind of server has answered, and are otherwise left alone."""

from contextlib import closing
from functools import partial

import pytest
import zmq
from msgspec.msgpack import encode

from tests.unit.runtime.peers.addresses import free_url
from tests.waiting import wait_until
from tests.wrong_server import answer_wrongly, listen
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberTable
from zetcd.messages.snapshot import SnapshotRequest
from zetcd.runtime.peers.lane_monitor import Lane
from zetcd.runtime.peers.links import KIND_CONTROL, ZmqPeerLinks, ZmqPeerSender
from zetcd.runtime.peers.routes import DIRECT
from zetcd.runtime.peers.snapshot_lanes import LaneFetcher, SnapshotLanes
from zetcd.runtime.peers.snapshot_socket import ZmqSnapshotFetcher, ZmqSnapshotListener

REQUEST = SnapshotRequest(1, 1, 10, 2, 0, 100)


@pytest.fixture
def context():
    context = zmq.Context()
    yield context
    context.destroy(0)


@pytest.fixture
def url():
    return free_url()


def links_of(context, node_id, url):
    return closing(
        ZmqPeerLinks(context, (url,), cluster_id=1, node_id=node_id, frame_bytes_max=1 << 16)
    )


def test_both_lanes_reach_a_member_at_whose_port_a_stranger_had_answered(context, url):
    with links_of(context, 1, free_url()) as one:
        with listen(url) as server:
            one.set_peers({2: (url,)})
            answer_wrongly(server, 2)
        assert not one.send(2, encode(["dropped"]), is_urgent=False)
        with links_of(context, 2, url) as two:
            wait_until(lambda: one.read_events() or one.is_connected(2))
            assert one.link_state(2) == (url, 0, False), "a stranger is no sign of a crash"
            assert one.send(2, encode(["entry"]), is_urgent=False)
            assert [bytes(each.body) for each in wait_until(lambda: two.receive(9))] == [
                encode(["entry"])
            ]


def test_a_single_lane_and_a_lane_to_a_non_member_are_reopened_too(context, url):
    with closing(ZmqPeerSender(context, cluster_id=1, node_id=1)) as one:
        with listen(url) as server:
            one.set_peers({2: (url,)})
            one.send_once((url,), 2, encode(["once"]), kind=KIND_CONTROL)
            answer_wrongly(server, 2)
        with links_of(context, 2, url) as two:

            def exchange():
                one.read_events()
                one.send_once((url,), 2, encode(["once"]), kind=KIND_CONTROL)
                return one.is_connected(2) and two.receive(9)

            assert bytes(wait_until(exchange)[0].body) == encode(["once"])


@pytest.fixture
def lane(context, url):
    with listen(url) as server:
        lane = Lane(partial(context.socket, zmq.PUSH), url, DIRECT)
        yield lane, server
        lane.close(0)


def is_replaced(lane, now):
    before = lane.socket
    lane.maintain(now)
    return lane.socket is not before


def test_the_pause_doubles_up_to_a_limit_while_the_stranger_stays(lane):
    lane, server = lane
    for pause in (0.5, 1, 2, 4, 4):
        answer_wrongly(server)
        wait_until(lambda: lane.maintain(0) or lane.monitor.has_ended)
        assert not is_replaced(lane, pause - 0.1)
        assert is_replaced(lane, pause)


def test_a_slow_handshake_is_left_alone_and_so_is_a_connection_that_libzmq_repeats(lane):
    lane, server = lane
    for hour in range(3):
        with server.accept()[0]:
            assert not is_replaced(lane, hour * 3600)
            assert not is_replaced(lane, hour * 3600 + 1800)


@pytest.mark.parametrize("is_peer_port", [True, False])
def test_the_next_attempt_to_fetch_a_snapshot_has_a_new_connection(context, url, is_peer_port):
    lanes = SnapshotLanes(context, cluster_id=1, node_id=1)
    lanes.set_members(MemberTable((Member(2, "", (url,)),)))
    direct = ZmqSnapshotFetcher(context, 1 << 16)
    fetcher, source = LaneFetcher(lanes, direct), "member://2" if is_peer_port else url
    with listen(url) as server:
        fetcher.connect(source)
        fetcher.send(REQUEST)
        answer_wrongly(server)
    sender = (
        links_of(context, 2, url) if is_peer_port else closing(ZmqSnapshotListener(context, (url,)))
    )
    with sender as two:
        fetcher.connect(source)
        assert fetcher.send(REQUEST)
        assert len(wait_until(lambda: two.receive(9))) == 1
    lanes.close()
    direct.destroy()
