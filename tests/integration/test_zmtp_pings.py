"""Checks that members avoid a libzmq abort by never letting a connection's queue fill up.

libzmq aborts if it processes a ZMTP PING on a connection that broke while its queue was full.
"""

from __future__ import annotations

import socket
import struct

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of
from zetcd.config.sections import GatewayConfig

pytestmark = pytest.mark.integration

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x01" + b"NULL".ljust(52, b"\0")
FRAME, PING = b"\x00\x01x", b"\x04\x07\x04PING\x00\x00"
#: Twice the limit on a session's in-flight requests, which is also twice the size of a member's urgent message queue.
FRAMES = 2 * GatewayConfig().session_requests_max


def send_and_reset(port, kind):
    ready = b"\x05READY\x0bSocket-Type" + struct.pack(">I", len(kind)) + kind
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as connection:
        connection.sendall(GREETING)
        with connection.makefile("rb") as answers:
            answers.read(len(GREETING))
            connection.sendall(bytes([4, len(ready)]) + ready)
            answers.read(answers.read(2)[1])
            connection.sendall((FRAME * 128 + PING) * (FRAMES // 128))
            # Wait for the first PONG, which shows that libzmq is partway through the frames.
            answers.read(1)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def test_senders_with_zmtp_pings_that_are_far_ahead_and_break_end_no_actor(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        actors = node.actors()
        for _ in range(15):
            send_and_reset(node.native_port, b"DEALER")
            send_and_reset(node.peer_port, b"PUSH")
        with client_of(cluster, PATIENCE_SECONDS) as client:
            client.put(b"key")
        assert node.actors() == actors
        assert "_io_error" not in node.log()
