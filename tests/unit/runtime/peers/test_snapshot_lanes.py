"""Tests for snapshot transfers between peer ports.

Frames are sent on dedicated sockets and received through the raft actor.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest
import zmq

from tests.unit.runtime.peers.addresses import free_url
from tests.waiting import PATIENCE_SECONDS
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.node import MemberTable
from zetcd.messages.snapshot import SnapshotChunk, SnapshotFrame, SnapshotRequest
from zetcd.runtime.peers.links import KIND_SNAPSHOT, ZmqPeerLinks
from zetcd.runtime.peers.snapshot_lanes import (
    LaneFetcher,
    LaneListener,
    SnapshotLanes,
    is_member_url,
)
from zetcd.runtime.peers.snapshot_socket import ZmqSnapshotFetcher, ZmqSnapshotListener

REQUEST = SnapshotRequest(0xC, 1, 10, 2, 0, 100)
CHUNK = SnapshotChunk(10, 2, 0, 3, b"digest", b"abc")


class End:
    """The parts of a member's raft and snapshot actors that transfer snapshots."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], node_id: int) -> None:
        self.url = free_url()
        self.links = ZmqPeerLinks(
            context, (self.url,), cluster_id=0xC, node_id=node_id, frame_bytes_max=1 << 20
        )
        self.lanes = SnapshotLanes(context, cluster_id=0xC, node_id=node_id)
        self.port = ZmqSnapshotListener(context, ("tcp://127.0.0.1:0",))
        self.no_port = ZmqSnapshotListener(context, ())
        self.listener = LaneListener(self.lanes, self.no_port)
        self.port_fetcher = ZmqSnapshotFetcher(context, 1 << 20)
        self.fetcher = LaneFetcher(self.lanes, self.port_fetcher)

    def carry(self) -> None:
        """Forward a frame from the peer port to the snapshot lanes, as the raft actor does."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not (frames := self.links.receive(1)):
            assert time.monotonic() < deadline, "waited too long"
            self.links.inbox.poll(10)
        assert frames[0].kind == KIND_SNAPSHOT
        self.lanes.enqueue(SnapshotFrame(frames[0].sender, bytes(frames[0].body)))

    def close(self) -> None:
        self.links.close()
        self.lanes.close()
        self.listener.close()
        self.port.close()
        self.port_fetcher.destroy()


@pytest.fixture
def ends() -> Iterator[tuple[End, End]]:
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    ends = End(context, 1), End(context, 2)
    table = MemberTable(tuple(Member(each, "", (end.url,)) for each, end in enumerate(ends, 1)))
    for end in ends:
        end.lanes.set_members(table)
    yield ends
    for end in ends:
        end.close()
    context.term()


def test_a_snapshot_is_fetched_at_the_peer_port(ends: tuple[End, End]) -> None:
    receiver, sender = ends
    receiver.fetcher.connect(next(filter(is_member_url, sender.listener.urls)))
    assert receiver.fetcher.send(REQUEST)
    sender.carry()
    ((who, request),) = sender.listener.receive(10)
    assert request == REQUEST
    assert sender.listener.send(who, CHUNK)
    receiver.carry()
    assert receiver.fetcher.receive(10) == [CHUNK]


def test_what_an_earlier_try_had_asked_for_is_dropped(ends: tuple[End, End]) -> None:
    receiver, sender = ends
    url = next(filter(is_member_url, sender.listener.urls))
    for _ in range(2):
        receiver.fetcher.connect(url)
        assert receiver.fetcher.send(REQUEST)
        sender.carry()
    first, second = sender.listener.receive(10)
    assert first.receiver != second.receiver, "the sender must tell them apart"
    sender.listener.send(first.receiver, CHUNK)
    receiver.carry()
    assert receiver.fetcher.receive(10) == []


def test_a_new_try_is_not_answered_on_a_blocked_connection(ends: tuple[End, End]) -> None:
    _, sender = ends
    sender.lanes.set_members(MemberTable((Member(1, "", (free_url(),)),)))
    first, second = (SnapshotFrame(1, each.to_bytes(4, "big") + encode(REQUEST)) for each in (1, 2))
    sender.lanes.enqueue(first)
    while sender.lanes.send(1, 1, CHUNK):
        pass
    sender.lanes.enqueue(first)
    assert not sender.lanes.send(1, 1, CHUNK)
    sender.lanes.enqueue(second)
    assert sender.lanes.send(1, 2, CHUNK)


def test_a_snapshot_is_fetched_at_a_chosen_port(ends: tuple[End, End]) -> None:
    receiver, sender = ends
    listener = LaneListener(sender.lanes, sender.port)
    receiver.fetcher.connect(listener.urls[0])
    assert receiver.fetcher.send(REQUEST)
    assert sender.port.inbox.poll(int(PATIENCE_SECONDS * 1000))
    ((who, request),) = listener.receive(10)
    assert request == REQUEST
    assert listener.send(who, CHUNK)
    assert receiver.port_fetcher.inbox.poll(int(PATIENCE_SECONDS * 1000))
    assert receiver.fetcher.receive(10) == [CHUNK]


def test_a_port_that_somebody_has_chosen_is_the_only_one_offered(ends: tuple[End, End]) -> None:
    _, sender = ends
    listener = LaneListener(sender.lanes, sender.port)
    assert listener.urls == sender.port.urls


def test_who_is_not_known_is_not_sent_to_and_nonsense_is_ignored(ends: tuple[End, End]) -> None:
    receiver, _ = ends
    receiver.fetcher.connect("member://7")
    assert not receiver.fetcher.send(REQUEST)
    for body in (b"", b"\0\0\0\1", b"\0\0\0\1\xc1", b"\0\0\0\1" + encode(MemberTable(()))):
        receiver.lanes.enqueue(SnapshotFrame(2, body))
    assert receiver.fetcher.receive(10) == []
    assert receiver.listener.receive(10) == []
