"""Tests bursts of native watches and "from now" watches on a follower, using real processes.

To run the bursts at full size, use ``ZETCD_WATCHES=100000`` and ``--timeout=0``. The gRPC burst tests are in
`tests/rig/stories.py`.
"""

from __future__ import annotations

import os
from contextlib import ExitStack

import pytest
import zmq

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.load import Watcher, Writer
from zetcd.client import Client
from zetcd.gateway.watches.body import decode_body
from zetcd.messages.client import HEADER_BYTES, ClientHello, FrameType, pack_frame, unpack_header
from zetcd.messages.codec import encode
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest

WATCHES = int(os.environ.get("ZETCD_WATCHES", "3000"))


class Sessions:
    """Native sessions that pipeline their requests. Like zetcd's clients, they use one stream per watch."""

    def __init__(self, stack, endpoint, count):
        context = stack.enter_context(zmq.Context())
        self._poller = zmq.Poller()
        self._sockets = [stack.enter_context(context.socket(zmq.DEALER)) for _ in range(count)]
        for socket in self._sockets:
            socket.linger = socket.sndhwm = socket.rcvhwm = 0
            socket.connect(endpoint)
            socket.send(pack_frame(FrameType.HELLO, 0, encode(ClientHello())))
            self._poller.register(socket, zmq.POLLIN)

    def exchange(self, requests):
        """Send the requests on every session and return all of the responses."""
        frames = [pack_frame(FrameType.WATCH, each.stream_id, encode(each)) for each in requests]
        for socket in self._sockets:
            for frame in frames:
                socket.send(frame)
        responses = []
        while len(responses) < len(frames) * len(self._sockets):
            readable = self._poller.poll(PATIENCE_SECONDS * 1000)
            assert readable, f"nothing more after {len(responses)} responses"
            for socket, _ in readable:
                while socket.poll(0):
                    responses += _take(socket)
        return responses


def _take(socket):
    frame = socket.recv()
    header = unpack_header(frame)
    if header.type == FrameType.PING:
        socket.send(pack_frame(FrameType.PONG, header.request_id))
    assert header.type in {FrameType.WELCOME, FrameType.PING, FrameType.WATCH}, frame
    return [decode_body(frame[HEADER_BYTES:])] if header.type == FrameType.WATCH else []


@pytest.mark.parametrize("clients", [1, WATCHES // 200], ids=["one client", "many clients"])
def test_watches_are_opened_cancelled_and_dropped_at_once(tmp_path, clients):
    streams = range(1, WATCHES // clients + 1)
    creations = [WatchCreateRequest(each, b"idle/%d" % each, watch_id=7) for each in streams]
    with (
        Cluster(tmp_path, size=1) as cluster,
        Writer(cluster.endpoints) as writer,
        Watcher(cluster.endpoints) as watcher,
    ):
        (node,) = cluster.nodes
        with ExitStack() as stack:
            sessions = Sessions(stack, node.endpoint, clients)
            for requests in (
                creations,
                [WatchCancelRequest(each, 7) for each in streams],
                creations,
            ):
                is_creation = requests is creations
                told = {(each.created, each.canceled) for each in sessions.exchange(requests)}
                assert told == {(is_creation, not is_creation)}
        wait_until(lambda: node.actor("watch-0").facts.get("streams") == "1", "the streams end")
        writer.stop()
        with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            writer.assert_kept(client)
            kvs = client.get_prefix(writer.prefix).kvs
        watcher.wait_revision(max(kv.mod_revision for kv in kvs))
        watcher.assert_saw(kvs)


def test_a_watch_from_now_at_a_follower_begins_after_every_acknowledged_write(tmp_path):
    with Cluster(tmp_path) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        with (
            Client(leader.endpoint, timeout=PATIENCE_SECONDS) as writer,
            Client(follower.endpoint, timeout=PATIENCE_SECONDS) as reader,
        ):
            for _ in range(30):
                writer.put(b"k", b"old")
                with reader.watch(b"k") as watch:
                    writer.put(b"k", b"new")
                    assert watch.next(timeout=PATIENCE_SECONDS).events[0].kv.value == b"new"
