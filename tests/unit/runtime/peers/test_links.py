"""Tests for TCP peer links: delivery, rejection reasons and behavior across restarts."""

from __future__ import annotations

import struct
from collections.abc import Iterator

import pytest
import zmq
from msgspec.msgpack import decode, encode

from tests import waiting
from tests.unit.runtime.peers.addresses import free_url
from zetcd.errors import PortInUse
from zetcd.runtime.peers.checksum import seal
from zetcd.runtime.peers.links import KIND_CONTROL, KIND_RAFT, PeerFrame, ZmqPeerLinks, pack_header

CLUSTER = 0xC1
FRAME_BYTES_MAX = 1 << 16


class Network:
    """A set of members that communicate over the loopback interface."""

    def __init__(self) -> None:
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.links: list[ZmqPeerLinks] = []
        self.intruders: list[zmq.Socket[bytes]] = []

    def start(self, node_id: int, *urls: str) -> ZmqPeerLinks:
        links = ZmqPeerLinks(
            self.context,
            urls or (free_url(),),
            cluster_id=CLUSTER,
            node_id=node_id,
            frame_bytes_max=FRAME_BYTES_MAX,
        )
        self.links.append(links)
        return links

    def intruder(self, url: str) -> zmq.Socket[bytes]:
        intruder = self.context.socket(zmq.PUSH)
        intruder.connect(url)
        self.intruders.append(intruder)
        return intruder

    def close(self) -> None:
        for links in self.links:
            links.close()
        for intruder in self.intruders:
            intruder.close(0)
        self.context.term()


@pytest.fixture
def network() -> Iterator[Network]:
    network = Network()
    yield network
    network.close()


def wait_until(is_done, links):
    waiting.wait_until(is_done, pause=lambda: links.inbox.poll(10))


def receive(links: ZmqPeerLinks, count: int) -> list[PeerFrame]:
    frames: list[PeerFrame] = []

    def is_done() -> bool:
        frames.extend(links.receive(count - len(frames)))
        return len(frames) == count

    wait_until(is_done, links)
    return frames


def message(content: bytes) -> bytes:
    return encode([content])


def connect(sender: ZmqPeerLinks, to: int, receiver: ZmqPeerLinks) -> None:
    """Wait until both the urgent lane and the regular lane are connected."""
    wait_until(lambda: sender.send(to, message(b"")), receiver)
    wait_until(lambda: sender.send(to, message(b""), is_urgent=False), receiver)
    receive(receiver, 2)


def bodies(frames: list[PeerFrame]) -> list[bytes]:
    return [decode(each.body)[0] for each in frames]


def header(*, magic: int = 0x70, major: int = 1, cluster: int = CLUSTER, to: int = 2) -> bytes:
    return struct.pack(">BBBBQQQ", magic, major, KIND_RAFT, 0, cluster, 1, to)


def sealed(content: bytes = b"", **fields: int) -> bytes:
    return b"".join(seal(header(**fields), message(content)))


def test_frames_arrive_in_the_order_of_their_lane(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({1: ("tcp://127.0.0.1:1",), 2: (url,)})
    connect(one, 2, two)
    for number in range(100):
        assert one.send(2, message(b"%d" % number))
        assert one.send(2, message(b"x%d" % number), is_urgent=False, kind=KIND_CONTROL)
    frames = receive(two, 200)
    urgent = [f for f in frames if f.kind == KIND_RAFT]
    bulk = [f for f in frames if f.kind == KIND_CONTROL]
    assert bodies(urgent) == [b"%d" % number for number in range(100)]
    assert bodies(bulk) == [b"x%d" % number for number in range(100)]
    assert {f.sender for f in frames} == {1}
    assert two.rejections() == ()


def test_a_node_listens_on_each_of_its_urls(network: Network) -> None:
    urls = (free_url(), free_url())
    two = network.start(2, *urls)
    for number, url in enumerate(urls, 3):
        sender = network.start(number)
        sender.set_peers({2: (url,)})
        connect(sender, 2, two)


def test_who_is_no_peer_is_refused(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    assert not one.send(2, message(b""))
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    one.set_peers({})
    assert not one.send(2, message(b""))


def test_a_peer_that_is_not_there_is_refused_at_once(network: Network) -> None:
    one = network.start(1)
    one.set_peers({2: (free_url(),)})
    assert not one.send(2, message(b""))
    assert not one.send(2, message(b""), is_urgent=False)


def test_a_peer_without_urls_is_not_connected(network: Network) -> None:
    one = network.start(1)
    one.set_peers({2: ()})
    assert not one.send(2, message(b""))


def test_a_peer_that_moved_is_reached_all_the_time(network: Network) -> None:
    old_url, new_url = free_url(), free_url()
    one, old = network.start(1), network.start(2, old_url)
    one.set_peers({2: (old_url,)})
    connect(one, 2, old)
    one.set_peers({2: (new_url,)})
    assert one.send(2, message(b"nobody listens at the new URL yet"))
    assert len(receive(old, 1)) == 1
    new = network.start(2, new_url)
    wait_until(lambda: one.send(2, message(b"")) and bool(new.receive(1)), new)
    old.receive(1_000)
    assert one.send(2, message(b"last"))
    wait_until(lambda: b"last" in bodies(new.receive(1)), new)
    assert old.receive(1) == []


def test_a_peer_that_moved_while_it_was_down_is_connected_at_its_new_url(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({2: (free_url(),)})
    assert not one.is_connected(2)
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    assert one.is_connected(2)


def test_a_peer_that_restarts_is_reached_again(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    two.close()
    wait_until(lambda: not one.send(2, message(b"lost")), one)
    two = network.start(2, url)
    wait_until(lambda: one.send(2, message(b"again")), two)
    # Messages sent while the peer was down are not delivered after it restarts.
    assert bodies(receive(two, 1)) == [b"again"]


def test_a_stuck_peer_is_refused_and_does_not_block(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    sent = 0
    while one.send(2, message(bytes(1_000)), is_urgent=False):
        sent += 1
        assert sent < 1_000_000, "a full lane must refuse"
    # The urgent lane is not blocked by the full regular lane.
    assert one.send(2, message(b"heartbeat"))
    assert len(receive(two, sent + 1)) == sent + 1


@pytest.mark.parametrize(
    ("parts", "reason"),
    [
        ([b""], "malformed"),
        ([header()[:-1]], "malformed"),
        ([header(), b""], "malformed"),
        ([sealed(magic=0)], "version 1, but this node uses version 1"),
        ([sealed(major=2)], "version 2, but this node uses version 1"),
        ([sealed(cluster=0xC2)], "belongs to cluster 00000000000000c2"),
        ([sealed(to=3)], "addressed to member 0000000000000003"),
    ],
)
def test_a_frame_that_is_not_for_this_node_is_rejected_with_its_reason(
    network: Network, parts: list[bytes], reason: str
) -> None:
    url = free_url()
    two = network.start(2, url)
    intruder = network.intruder(url)
    for _ in range(3):
        intruder.send_multipart(parts)
    intruder.send(sealed(b"good"))
    # A valid frame that follows the rejected frames is still delivered.
    assert bodies(receive(two, 1)) == [b"good"]
    (said,) = two.rejections()
    assert reason in said
    assert two.rejections() == ()


def test_reasons_of_rejections_are_bounded(network: Network) -> None:
    url = free_url()
    two = network.start(2, url)
    intruder = network.intruder(url)
    for number in range(1_000):
        intruder.send(sealed(to=100 + number))
    intruder.send(sealed(b"good"))
    receive(two, 1)
    assert len(two.rejections()) == 16


def test_an_oversized_frame_costs_its_sender_the_link_and_nobody_else(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    network.intruder(url).send(header() + bytes(FRAME_BYTES_MAX))
    assert one.send(2, message(b"good"))
    assert bodies(receive(two, 1)) == [b"good"]


def test_at_most_the_limit_is_received(network: Network) -> None:
    url = free_url()
    two = network.start(2, url)
    intruder = network.intruder(url)
    for number in range(10):
        intruder.send(header() + message(b"%d" % number))
    wait_until(lambda: bool(two.inbox.poll(0)), two)
    assert bodies(receive(two, 3)) == [b"0", b"1", b"2"]
    assert len(receive(two, 7)) == 7


def test_a_port_in_use_is_named(network: Network) -> None:
    url = free_url()
    network.start(1, url)
    with pytest.raises(PortInUse, match=url):
        network.start(2, free_url(), url)


def test_a_peer_is_reached_at_whichever_url_works(network: Network) -> None:
    urls = (free_url(), free_url())
    one = network.start(1)
    one.set_peers({2: urls})
    for url in reversed(urls):
        two = network.start(2, url)
        wait_until(lambda two=two: one.send(2, message(b"")) and bool(two.receive(1)), two)
        assert one.url_in_use(2) == url
        two.close()


def test_the_first_url_is_used_again_once_it_works(network: Network) -> None:
    urls = (free_url(), free_url())
    one, second = network.start(1), network.start(2, urls[1])
    one.set_peers({2: urls})
    connect(one, 2, second)
    first = network.start(2, urls[0])
    wait_until(lambda: one.url_in_use(2) == urls[0], first)
    connect(one, 2, first)


def test_a_blocked_connection_for_entries_can_be_replaced(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.set_peers({2: (url,)})
    connect(one, 2, two)
    while one.send(2, message(bytes(1_000)), is_urgent=False):
        pass
    one.reconnect_entries(2)
    assert one.send(2, message(b"heartbeat"))
    waiting.wait_until(lambda: one.send(2, message(b"new"), is_urgent=False))
    wait_until(lambda: b"new" in bodies(two.receive(100)), two)


def test_a_stranger_is_answered_at_each_valid_url(network: Network) -> None:
    url = free_url()
    one, two = network.start(1), network.start(2, url)
    one.send_once(("nonsense", free_url(), url), 2, message(b"answer"), kind=KIND_CONTROL)
    assert bodies(receive(two, 1)) == [b"answer"]


def state_of(links, peer):
    links.read_events()
    return links.link_state(peer)


def test_only_a_connection_that_was_open_counts_as_closed(network: Network) -> None:
    url = free_url()
    one = network.start(1)
    one.set_peers({2: (url,)})
    assert state_of(one, 2) == (url, 0, False)
    two = network.start(2, url)
    connect(one, 2, two)
    one.reconnect_entries(2)
    while one.send(2, message(bytes(4096))):
        pass
    assert state_of(one, 2) == (url, 0, False), "neither a reopened lane nor a full queue counts"
    two.close()
    wait_until(lambda: state_of(one, 2) == (url, 1, True), one)
    network.start(2, url)
    wait_until(lambda: state_of(one, 2) == (url, 1, False), one)


def test_a_damaged_frame_is_dropped_and_resets_the_link_at_both_ends(network: Network) -> None:
    urls = {1: (free_url(),), 2: (free_url(),)}
    one, two = network.start(1, *urls[1]), network.start(2, *urls[2])
    for each in (one, two):
        each.set_peers(urls)
    connect(one, 2, two)
    connect(two, 1, one)
    frame = b"".join(seal(pack_header(KIND_RAFT, CLUSTER, 1, 2), message(b"balance=1000")))
    relay = network.intruder(urls[2][0])
    relay.send(frame.replace(b"1000", b"9000"))
    relay.send(frame)
    assert bodies(receive(two, 1)) == [b"balance=1000"]
    (reason,) = two.rejections()
    assert "0000000000000001" in reason
    two.read_events()
    assert two.link_state(1).closed_count == 1
    wait_until(lambda: not one.receive(9) and one.link_state(2).closed_count == 1, one)
    # A closed link would make a follower suspect its leader.
    assert not one.link_state(2).is_closed


def test_a_peer_that_is_too_old_hears_nothing_until_it_is_upgraded(network: Network) -> None:
    urls = {1: (free_url(),), 2: (free_url(),)}
    one, two = network.start(1, *urls[1]), network.start(2, *urls[2])
    for each in (one, two):
        each.set_peers(urls)
    connect(two, 1, one)
    network.intruder(urls[2][0]).send(header() + message(b"from 0.12.0"))
    assert [each.is_too_old for each in receive(two, 1)] == [True]
    assert not two.send(1, message(b"I am healthy"))
    connect(one, 2, two)
    assert two.send(1, message(b"I am healthy"))
