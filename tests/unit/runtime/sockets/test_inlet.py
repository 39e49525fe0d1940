"""Tests that waiting never blocks while a socket has input. A hang indicates a lost wakeup."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from random import Random
from types import SimpleNamespace

import zmq

from zetcd.runtime.sockets.inlet import Inlet, Waiter

FOR_EVER = 3_600.0


def test_what_is_beyond_the_limit_comes_with_the_next_wait(pair):
    inbox, sender = pair()
    inlet = Inlet(inbox)
    waiter = Waiter([inlet])
    waiter.wait(0, 2)
    assert inlet.take(2) == []
    for frame in (b"a", b"b", b"c"):
        sender.send(frame)
    waiter.wait(FOR_EVER, 2)
    assert (inlet.take(2), inlet.has_more) == ([[b"a"], [b"b"]], True)
    waiter.wait(FOR_EVER, 2)
    assert (inlet.take(2), inlet.has_more) == ([[b"c"]], False)


def test_another_socket_ends_every_wait_until_its_owner_reads_it(pair):
    inlet = Inlet(pair()[0])
    inbox, sender = pair()
    waiter = Waiter([inlet, SimpleNamespace(inbox=inbox)])
    sender.send(b"a")
    for _ in range(3):
        waiter.wait(FOR_EVER, 2)
        assert inlet.take(2) == []
    assert inbox.recv(zmq.NOBLOCK) == b"a"


def test_a_readable_descriptor_ends_a_wait(pair):
    inlet = Inlet(pair()[0])
    near, far = socket.socketpair()
    with near, far:
        far.send(b"a")
        Waiter([inlet, SimpleNamespace(inbox=near.fileno())]).wait(FOR_EVER, 2)
        assert (inlet.take(2), near.recv(9)) == ([], b"a")


def test_frames_of_another_thread_all_arrive_in_order(pair):
    inboxes, senders = zip(pair(frames_max=2), pair(frames_max=2), strict=True)
    inlets = [Inlet(each) for each in inboxes]
    waiter, rng = Waiter(inlets), Random(1)
    plan = [(rng.randrange(2), b"%d" % number) for number in range(2_000)]
    seen = []
    with ThreadPoolExecutor(1) as other:
        other.submit(lambda: [senders[to].send(frame) for to, frame in plan])
        while len(seen) < len(plan):
            limit = rng.randint(1, 5)
            waiter.wait(FOR_EVER, limit)
            seen += [(to, frame) for to in (0, 1) for (frame,) in inlets[to].take(limit)]
    assert sorted(seen, key=lambda each: each[0]) == sorted(plan, key=lambda each: each[0])
