"""Tests for the gateway's ROUTER socket, using real DEALER sockets."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from socket import socketpair

import pytest
import zmq

from tests.unit.runtime.client_frames import receive
from tests.waiting import wait_until
from zetcd.messages.client import FrameType, pack_frame
from zetcd.runtime.client_socket import ClientFrame, SendResult, ZmqClientSocket

FRAME_BYTES_MAX = 100_000
PATIENCE_SECONDS = 10.0


class Clients:
    """Creates DEALER sockets and closes them when the test finishes."""

    def __init__(self) -> None:
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.sockets: list[zmq.Socket[bytes]] = []

    def connect(self, url: str, hwm: int = 1_000) -> zmq.Socket[bytes]:
        socket = self.context.socket(zmq.DEALER)
        self.sockets.append(socket)
        socket.set_hwm(hwm)
        socket.connect(url)
        return socket


@pytest.fixture
def clients() -> Iterator[Clients]:
    clients = Clients()
    yield clients
    for socket in clients.sockets:
        socket.close(0)
    clients.context.term()


@pytest.fixture
def server(clients: Clients) -> Iterator[ZmqClientSocket]:
    urls = ["tcp://127.0.0.1:0"]
    server = ZmqClientSocket(clients.context, urls, frame_bytes_max=FRAME_BYTES_MAX)
    yield server
    server.close()


def test_a_frame_comes_with_an_id_that_leads_back(
    server: ZmqClientSocket, clients: Clients
) -> None:
    alice, bob = clients.connect(server.endpoints[0]), clients.connect(server.endpoints[0])
    alice.send(b"from alice")
    bob.send(b"from bob")
    ids = {frame: routing_id for routing_id, frame, *_ in receive(server, 2)}
    assert all(len(each) == 5 and each[0] == 0 for each in ids.values())
    assert server.send(ids[b"from bob"], b"to bob") is SendResult.SENT
    assert bob.recv() == b"to bob"


def test_a_very_large_frame_arrives_like_any_other(
    server: ZmqClientSocket, clients: Clients
) -> None:
    client = clients.connect(server.endpoints[0])
    client.send(b"hello")
    (asked,) = receive(server)
    large = bytes(range(256)) * 70_000
    assert server.send(b"\0none", large) is SendResult.GONE
    assert [server.send(asked.routing_id, each) for each in (large, b"after")] == [
        SendResult.SENT
    ] * 2
    assert client.poll(PATIENCE_SECONDS * 1000)
    assert [client.recv(), client.recv()] == [large, b"after"]


def test_nothing_to_receive_does_not_wait(server: ZmqClientSocket) -> None:
    assert server.receive(10) == []


def test_receive_stops_at_its_limit(server: ZmqClientSocket, clients: Clients) -> None:
    client = clients.connect(server.endpoints[0])
    for number in range(10):
        client.send(b"%d" % number)
    frames: list[ClientFrame] = []

    def take() -> bool:
        batch = server.receive(3)
        assert len(batch) <= 3
        frames.extend(batch)
        return len(frames) == 10

    wait_until(take)
    assert [each.frame for each in frames] == [b"%d" % number for number in range(10)]


@pytest.mark.parametrize("parts", [[b"", b"body"], [b"a", b"b", b"c"], [b"x"] * 50])
def test_more_than_one_frame_is_reported_and_discarded(
    server: ZmqClientSocket, clients: Clients, parts: list[bytes]
) -> None:
    client = clients.connect(server.endpoints[0])
    client.send_multipart(parts)
    client.send(b"next")
    frames = [each.frame for each in receive(server, 2)]
    assert frames == [None, b"next"]


def test_an_oversized_frame_costs_its_sender_the_connection(
    server: ZmqClientSocket, clients: Clients
) -> None:
    bad, good = clients.connect(server.endpoints[0]), clients.connect(server.endpoints[0])
    bad.send(b"hello")
    [(bad_id, _, *_)] = receive(server)
    bad.send(bytes(FRAME_BYTES_MAX + 1))
    good.send(bytes(FRAME_BYTES_MAX))
    [(_, frame, *_)] = receive(server)
    assert frame is not None
    assert len(frame) == FRAME_BYTES_MAX
    wait_until(lambda: server.send(bad_id, b"are you there") is SendResult.GONE)


def test_a_client_that_left_is_gone(server: ZmqClientSocket, clients: Clients) -> None:
    client = clients.connect(server.endpoints[0])
    client.send(b"hello")
    [(routing_id, _, *_)] = receive(server)
    client.close(0)
    wait_until(lambda: server.send(routing_id, b"x") is SendResult.GONE)
    assert server.send(b"\0none", b"x") is SendResult.GONE


def test_a_client_that_does_not_read_fills_its_pipe_and_nobody_elses(
    server: ZmqClientSocket, clients: Clients
) -> None:
    slow, good = clients.connect(server.endpoints[0], hwm=1), clients.connect(server.endpoints[0])
    slow.send(b"slow")
    [(slow_id, _, *_)] = receive(server)
    good.send(b"good")
    [(good_id, _, *_)] = receive(server)
    # Send far more than the pipe and the kernel buffers on both sides can hold.
    sent = (server.send(slow_id, bytes(50_000)) for _ in range(20_000))
    assert SendResult.FULL in sent
    assert server.send(good_id, b"fine") is SendResult.SENT
    assert good.recv() == b"fine"
    # Reading frees up buffer space, and none of the accepted messages are lost.
    assert len(slow.recv()) == 50_000

    def drain() -> bool:
        while slow.poll(20):
            slow.recv()
        return server.send(slow_id, b"end") is SendResult.SENT

    wait_until(drain)
    # On a busy machine, messages that were accepted earlier may still be in transit.
    while (frame := slow.recv()) != b"end":
        assert len(frame) == 50_000


def test_it_also_listens_on_ipc(clients: Clients, tmp_path: Path) -> None:
    urls = ["tcp://127.0.0.1:0", f"ipc://{tmp_path}/native"]
    server = ZmqClientSocket(clients.context, urls, frame_bytes_max=FRAME_BYTES_MAX)
    clients.connect(urls[1]).send(b"local")
    [(_, frame, *_)] = receive(server)
    assert frame == b"local"
    server.close()


def test_an_address_in_use_is_an_error(server: ZmqClientSocket, clients: Clients) -> None:
    with pytest.raises(zmq.ZMQError) as caught:
        ZmqClientSocket(clients.context, server.endpoints, frame_bytes_max=FRAME_BYTES_MAX)
    assert caught.value.errno == zmq.EADDRINUSE


def test_tcp_finds_dead_clients_because_a_heartbeat_could_abort_libzmq(
    server: ZmqClientSocket,
) -> None:
    assert server.inbox.getsockopt(zmq.HEARTBEAT_IVL) == 0
    assert server.inbox.getsockopt(zmq.TCP_KEEPALIVE) == 1
    assert server.inbox.getsockopt(zmq.TCP_MAXRT) > 0


@pytest.mark.parametrize(("dead_after", "unsent_ms"), [(6.0, 60_000), (1_800.0, 1_800_000)])
def test_tcp_does_not_give_up_before_a_session_would(dead_after, unsent_ms) -> None:
    with zmq.Context() as context:
        server = ZmqClientSocket(context, [], frame_bytes_max=1_024, dead_after_seconds=dead_after)
        found = server.inbox.getsockopt(zmq.TCP_MAXRT)
        server.close()
    assert found == unsent_ms


def test_a_closed_connection_is_reported_after_its_last_message(
    server: ZmqClientSocket, clients: Clients
) -> None:
    client = clients.connect(server.endpoints[0])
    client.send(pack_frame(FrameType.HELLO, 0))
    (hello,) = receive(server)
    assert hello.address == "127.0.0.1"
    client.send(b"last")
    client.close(10_000)
    frames: list[ClientFrame] = []
    closed: list[bytes] = []

    def is_closed() -> bool:
        frames.extend(server.receive(1))
        closed.extend(server.take_closed())
        return bool(closed)

    wait_until(is_closed)
    assert ([each.frame for each in frames], closed) == ([b"last"], [hello.routing_id])
    assert not server.has_closed


def test_a_reset_spares_the_client_that_inherited_a_descriptor(server: ZmqClientSocket) -> None:
    connections = server.connections
    first, first_peer = socketpair()
    second, second_peer = socketpair()
    with first, first_peer, second, second_peer:
        # A HELLO can be read after its connection's end was reported, and then nothing removes its descriptor.
        connections.record_hello(b"returning", first.fileno())
        connections.record_hello(b"other", first.fileno())
        connections.record_hello(b"returning", second.fileno())
        connections.disconnect(b"returning")
        assert second_peer.recv(1) == b""
        assert first.send(b"x") == 1
