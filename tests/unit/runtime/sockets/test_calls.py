"""Tests for the socket calls that actors make on every turn.

The calls use pyzmq when run from source, and the extension module under `make suite NAME=test-compiled`.
"""

from __future__ import annotations

import sys

import pytest
import zmq

from zetcd.runtime.sockets.calls import receive, receive_routed, send, send_routed, wait


@pytest.mark.parametrize("size", [0, 1, 33, 34, 3_000_000])
def test_head_and_body_arrive_as_one_frame(pair, size):
    inbox, sender = pair()
    assert send(sender, b"", b"b" * size)
    assert send(sender, b"head", b"b" * size)
    assert receive(inbox, 0) == []
    assert receive(inbox, 5) == [[b"b" * size], [b"head" + b"b" * size]]


def test_a_message_of_many_frames_is_cut_and_the_next_one_is_whole(pair):
    inbox, sender = pair()
    sender.send_multipart([b"%d" % number for number in range(100)])
    sender.send(b"next")
    assert receive(inbox, 5) == [[b"0", b"1", b"2"], [b"next"]]


def test_a_full_pipe_refuses_and_keeps_what_it_took(pair):
    inbox, sender = pair(frames_max=1)
    assert [send(sender, b"", each) for each in (b"a", b"b", b"c")] == [True, True, False]
    assert receive(inbox, 5) == [[b"a"], [b"b"]]


def test_a_router_tells_a_full_pipe_from_a_missing_peer(pair):
    router, dealer = pair(zmq.ROUTER, zmq.DEALER, frames_max=2)
    router.router_mandatory = 1
    dealer.send(b"hello")
    ((routing_id, _),) = receive(router, 5)
    taken = [send_routed(router, routing_id, b"answer") for _ in range(10)]
    assert (taken[0], taken[-1]) == (True, False)
    assert receive(dealer, 10) == [[b"answer"]] * sum(taken)
    with pytest.raises(zmq.ZMQError) as raised:
        send_routed(router, b"nobody", b"answer")
    assert raised.value.errno == zmq.EHOSTUNREACH


def test_a_closed_socket_is_an_error(pair):
    inbox, sender = pair()
    inbox.close()
    sender.close()
    for call in (lambda: receive(inbox, 1), lambda: send(sender, b"", b"")):
        with pytest.raises(zmq.ZMQError) as raised:
            call()
        assert raised.value.errno == zmq.ENOTSOCK


@pytest.mark.slow
def test_calls_leave_no_objects_behind(pair):
    inbox, sender = pair()
    before = sys.getallocatedblocks()
    for _ in range(10_000):
        send(sender, b"head", b"body")
        assert wait([inbox], [], 5, 0, False) == [[[b"headbody"]]]
    assert sys.getallocatedblocks() - before < 5_000


def test_a_router_says_where_messages_of_one_kind_are_from():
    with (
        zmq.Context() as context,
        context.socket(zmq.ROUTER) as router,
        context.socket(zmq.DEALER) as dealer,
    ):
        dealer.connect(f"tcp://127.0.0.1:{router.bind_to_random_port('tcp://127.0.0.1')}")
        for message in ([b"..k"], [b"..x"], [b""], [b"", b"..k"]):
            dealer.send_multipart(message)
        messages = []
        while len(messages) < 4 and router.poll(60_000):
            messages += receive_routed(router, 5, ord("k"))
    assert [len(each) for each in messages] == [4, 2, 2, 3]
    assert int(messages[0][2]) > 2
    assert messages[0][3] == b"127.0.0.1"
