"""Tests that a list reaches a client that keeps reading, and is dropped if the client stops."""

from __future__ import annotations

import dataclasses

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

ALL = pb.RangeRequest(key=b"k", range_end=b"l")
WIDE = 2**30
#: The ways of sending a list, each with its method, its request and the member's free memory.
WAYS = {
    "buffered": ("KV/Range", ALL, 2**32),
    "read twice": ("KV/Range", ALL, 0),
    "stream": ("KV/RangeStream", ALL, 0),
    "transaction": ("KV/Txn", pb.TxnRequest(success=[pb.RequestOp(request_range=ALL)]), 0),
}


class Listing:
    """A list of 6 MB whose client has used up its first windows."""

    def __init__(self, way, **limits):
        path, request, free_bytes = WAYS[way]
        self.stage = EtcdStage(dataclasses.replace(options_of(**limits), free_bytes=free_bytes))
        self.stage.fill(12, bytes(500_000))
        self.peer = self.stage.peer(reads=False)
        self.stream = self.stage.begin(self.peer, path, request)
        self.wait(1)

    def wait(self, seconds):
        for _ in range(25):
            self.stage.turn(seconds / 25)
            self.stage.gateway.transport.handle_timer(self.stage.now)
            self.stage.confirm_reads()

    def arrives(self):
        """Read the rest at full speed, and return whether the list is complete."""
        self.peer.open_window(0, WIDE // 2)
        self.peer.open_window(self.stream, WIDE // 2)
        self.stage.finish()
        is_good = self.peer.status(self.stream)[0] == Code.OK
        return is_good and len(self.peer.body(self.stream)) > 6_000_000


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("narrow", ["stream", "connection"])
def test_a_list_arrives_through_a_window_that_opens_slowly(way, narrow):
    listing = Listing(way)
    slow, fast = (listing.stream, 0) if narrow == "stream" else (0, listing.stream)
    listing.peer.open_window(fast, WIDE)
    for _ in range(4):
        listing.wait(50)
        listing.peer.open_window(slow, 2_000)
    assert listing.arrives()


@pytest.mark.parametrize("way", WAYS)
def test_a_list_arrives_through_a_socket_that_drains_slowly(way):
    listing = Listing(way)
    transport, number = listing.stage.gateway.transport, listing.peer.number
    transport.pause(number, listing.stage.now)
    listing.peer.open_window(listing.stream, WIDE)
    for _ in range(4):
        listing.wait(50)
        transport.record_reading(number, listing.stage.now)
    transport.resume(number)
    assert listing.arrives()


@pytest.mark.parametrize("way", WAYS)
def test_an_unread_list_is_dropped_although_its_connection_is_busy(way):
    listing = Listing(way)
    listing.peer.open_window(0, WIDE)
    other = listing.stage.begin(listing.peer, "KV/Range", pb.RangeRequest(key=b"k000001"))
    for _ in range(7):
        listing.wait(10)
        listing.peer.open_window(other, 2_000)
    assert listing.stage.gateway.facts()["pending"] == 0
    assert listing.stage.gateway.waiting_bytes < 4_000_000
    assert not listing.arrives()


@pytest.mark.parametrize(("missed", "seconds"), [(3, 40), (50, 80)])
def test_a_buffered_list_is_dropped_when_its_client_stops_reading(missed, seconds):
    listing = Listing("buffered", dead_after_missed=missed)
    for stalled in (1, 0):
        listing.wait(seconds)
        assert listing.stage.gateway.facts()["stalled"] == stalled


def test_an_unread_list_gives_way_when_another_needs_its_memory():
    stage = EtcdStage(options_of(read_memory_bytes_max=32_000_000))
    stage.fill(100, bytes(70_000))
    for reads, end in ((False, b"l"), (True, b"k000050")):
        peer = stage.peer(reads=reads)
        request = pb.RangeRequest(key=b"k", range_end=end, sort_target="VALUE")
        stream = stage.begin(peer, "KV/Range", request)
        for _ in range(150):
            stage.turn(0.1)
            stage.confirm_reads()
    assert peer.status(stream)[0] == Code.OK
