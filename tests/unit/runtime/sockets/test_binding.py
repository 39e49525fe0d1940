"""Tests for what a bound ZeroMQ socket accepts."""

from __future__ import annotations

import socket
from contextlib import suppress

import pytest
import zmq

from zetcd.runtime.sockets.binding import bind


@pytest.mark.parametrize(("kind", "sending"), [(zmq.ROUTER, zmq.DEALER), (zmq.PULL, zmq.PUSH)])
def test_the_body_of_a_web_pages_request_is_not_taken_for_frames(kind, sending):
    with zmq.Context() as context, context.socket(kind) as inbox, context.socket(sending) as sender:
        bind(inbox, "tcp://127.0.0.1:0")
        endpoint = inbox.getsockopt_string(zmq.LAST_ENDPOINT)
        address = ("127.0.0.1", int(endpoint.rpartition(":")[2]))
        with socket.create_connection(address, timeout=20) as page, suppress(ConnectionResetError):
            page.sendall(b"POST / HTTP/1.1\r\nContent-Length: 300\r\n\r\n" + b"\x02" * 300)
            while page.recv(100):
                pass
        sender.connect(endpoint)
        sender.send(b"proper")
        assert inbox.poll(20_000)
        assert inbox.recv_multipart()[-1] == b"proper"
