"""Tests for pipes that use the extension module or pyzmq at either end.

Run `make suite NAME=test-compiled` to include the extension.
"""

from __future__ import annotations

import errno
import os
import resource
import select
import socket
import subprocess
import sys
import tempfile
from random import Random

import pytest
import zmq

from tests import waiting
from zetcd.runtime.sockets.pipes import DIRECT, ZmqPipes

MESSAGES_MAX = 2_000
PATIENCE_SECONDS = 60.0
LARGE = Random(1).randbytes(1 << 20) * 32

needs_extension = pytest.mark.skipif(DIRECT is None, reason="needs the compiled wheel")
KINDS = [pytest.param("direct", marks=needs_extension), "pyzmq"]


class Node:
    """Opens pipes in a dedicated directory, because socket paths must be short."""

    def __init__(self, directory):
        self.inbox = f"{directory}/inbox"
        self.opened = {}

    def open(self, kind, path):
        context = zmq.Context()
        if kind == "direct":
            pipes = DIRECT.DirectPipes(path, MESSAGES_MAX)
        else:
            pipes = ZmqPipes(path, MESSAGES_MAX, context)
        self.opened[pipes] = context
        return pipes

    def receiver(self, kind):
        return self.open(kind, self.inbox)

    def sender(self, kind):
        pipes = self.open(kind, f"{self.inbox}-{len(self.opened)}")
        assert pipes.connect(self.inbox) == 0
        return pipes

    def close(self, pipes, linger_ms=0):
        pipes.close(linger_ms)
        self.opened.pop(pipes).term()


@pytest.fixture
def node():
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        node = Node(directory)
        yield node
        # libzmq 4.3.5 aborts if a receiver leaves while a closed socket is still in the middle of a message for it.
        for pipes in reversed(list(node.opened)):
            node.close(pipes)


@pytest.fixture(params=KINDS)
def sending(request):
    return request.param


@pytest.fixture(params=KINDS)
def receiving(request):
    return request.param


def receive(pipes, count):
    """Return the next ``count`` messages, reading only when polling reports that the inbox is readable."""
    frames = []
    while len(frames) < count:
        assert zmq.zmq_poll([(pipes.inbox, zmq.POLLIN)], int(PATIENCE_SECONDS * 1000))
        frames += pipes.receive(count - len(frames))
    return frames


def wait_until(is_done):
    waiting.wait_until(is_done, pause=lambda: select.select([], [], [], 0.001))


def test_frames_of_every_size_arrive_in_order_while_the_sender_does_nothing(
    node, sending, receiving
):
    receiver, sender = node.receiver(receiving), node.sender(sending)
    frames = [LARGE[:size] for size in (0, 1, 255, 256, 65_536, len(LARGE), 7, 500_000, 0)]
    for frame in frames:
        assert sender.send(0, frame[:3], frame[3:])
    assert receive(receiver, len(frames)) == frames
    assert receiver.receive(9) == []


def test_what_is_sent_before_the_receiver_starts_waits_for_it(node, sending, receiving):
    sender = node.sender(sending)
    assert sender.send(0, b"a", b"b")
    assert receive(node.receiver(receiving), 1) == [b"ab"]


def test_a_full_pipe_refuses_and_loses_nothing(node, sending, receiving):
    receiver, sender = node.receiver(receiving), node.sender(sending)
    count = 0
    while sender.send(0, b"%d" % count, bytes(100)):
        count += 1
    assert count >= MESSAGES_MAX
    assert receive(receiver, count) == [b"%d" % each + bytes(100) for each in range(count)]
    wait_until(lambda: sender.send(0, b"", b"more"))
    assert receive(receiver, 1) == [b"more"]


def test_a_sender_finds_a_restarted_receiver_by_itself(node, sending, receiving):
    receiver, sender = node.receiver(receiving), node.sender(sending)
    sender.send(0, b"", b"first")
    assert receive(receiver, 1) == [b"first"]
    sender.send(0, b"", LARGE)
    node.close(receiver)
    receiver, frames = node.receiver(receiving), []

    def has_arrived():
        sender.send(0, b"", b"again")
        frames.extend(receiver.receive(1))
        return b"again" in frames

    wait_until(has_arrived)
    # The large message is lost, unless its transmission had not started yet.
    assert frames in ([b"again"], [LARGE, b"again"])


def test_a_message_that_its_sender_left_unfinished_is_dropped(node, sending, receiving):
    receiver, sender = node.receiver(receiving), node.sender(sending)
    sender.send(0, b"", b"first")
    assert receive(receiver, 1) == [b"first"]
    sender.send(0, b"", LARGE)
    sender.reconnect(0)
    sender.send(0, b"", b"next")
    (frame,) = receive(receiver, 1)
    assert frame == b"next" or (frame == LARGE and receive(receiver, 1) == [b"next"])


def test_what_was_sent_leaves_while_the_pipes_linger(node, sending):
    # libzmq's I/O thread keeps receiving while the test thread is blocked.
    receiver, sender = node.receiver("pyzmq"), node.sender(sending)
    sender.send(0, b"", LARGE)
    sender.send(0, b"", b"last")
    node.close(sender, int(PATIENCE_SECONDS * 1000))
    assert receive(receiver, 2) == [LARGE, b"last"]


def test_a_busy_sender_does_not_keep_another_one_waiting(node, receiving):
    receiver, busy, quiet = node.receiver(receiving), node.sender("pyzmq"), node.sender("pyzmq")
    quiet.send(0, b"", b"quiet")

    def has_arrived():
        for _ in range(10):
            busy.send(0, b"", b"busy")
        return receiver.receive(1) == [b"quiet"]

    wait_until(has_arrived)


def test_only_the_first_frame_of_a_message_counts(node, receiving):
    receiver = node.receiver(receiving)
    with zmq.Context() as context, context.socket(zmq.PUSH) as push:
        push.connect(f"ipc://{node.inbox}")
        push.send_multipart([b"a", b"b", b"c"])
        push.send(b"d")
        assert receive(receiver, 2) == [b"a", b"d"]


@needs_extension
def test_a_receiver_that_was_far_behind_is_read_for_while_it_is_away(node):
    """Simulate the wal actor during a slow fdatasync.

    Its next batch must not be limited by the size of the socket buffer.
    """
    receiver, sender = node.receiver("direct"), node.sender("direct")
    sender.send(0, b"", LARGE)
    assert receive(receiver, 1) == [LARGE]
    frames = [b"%d" % number + bytes(10_000) for number in range(1_000)]
    for frame in frames:
        assert sender.send(0, b"", frame)
    node.close(sender, int(PATIENCE_SECONDS * 1000))
    assert receiver.receive(MESSAGES_MAX) == frames


@needs_extension
def test_a_connection_that_speaks_something_else_is_closed_and_harms_no_other(node):
    receiver, sender = node.receiver("direct"), node.sender("direct")
    with socket.socket(socket.AF_UNIX) as stranger:
        stranger.connect(node.inbox)
        stranger.sendall(b"GET / HTTP/1.1\r\n" * 8)
        sender.send(0, b"", b"a")
        assert receive(receiver, 1) == [b"a"]
        # The invalid connection may not have been accepted yet, and its data is read only during receive calls.
        hang_up = select.poll()
        hang_up.register(stranger, select.POLLRDHUP)
        wait_until(lambda: not receiver.receive(1) and hang_up.poll(0))
        assert stranger.makefile("rb").read().endswith(b"PULL")


@needs_extension
def test_pipes_connect_once_descriptors_are_free_again(node):
    receiver, sender = node.receiver("direct"), node.sender("direct")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    lowest_free = os.dup(receiver.inbox)
    os.close(lowest_free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (lowest_free, limits[1]))
    try:
        pipe = sender.connect(node.inbox)
        assert sender.send(pipe, b"", b"a")
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert receive(receiver, 1) == [b"a"]


_FORKING = """
import os, select, sys
from zetcd.runtime.sockets.pipes import DIRECT
pipes = DIRECT.DirectPipes(sys.argv[1], 10)
pipes.connect(sys.argv[1])
if os.fork() == 0:
    pipes.close(1000)
    os._exit(0)
assert os.wait()[1] == 0
pipes.send(0, b"", b"alive")
while not (frames := pipes.receive(1)):
    select.select([pipes.inbox], [], [])
print(frames)
"""


@needs_extension
def test_a_forked_child_that_closes_the_pipes_leaves_those_of_its_parent_working(node):
    output = subprocess.check_output([sys.executable, "-c", _FORKING, node.inbox], text=True)
    assert output == "[b'alive']\n"


@needs_extension
def test_wrong_calls_raise(node):
    with pytest.raises(OSError, match="File name too long"):
        node.receiver("direct").connect("x" * 200)
    with pytest.raises(FileNotFoundError, match="nowhere"):
        DIRECT.DirectPipes(f"{node.inbox}-nowhere/inbox", 1)
    sender = node.sender("direct")
    for pipe in (-1, 1):
        with pytest.raises(OSError, match="Invalid argument"):
            sender.send(pipe, b"", b"")
    node.close(sender)
    with pytest.raises(ValueError, match="the pipes are closed"):
        sender.receive(1)


def test_a_message_that_does_not_fit_into_memory_is_not_skipped(node, receiving):
    program = f"""
import psutil, resource, zmq
from zetcd.runtime.sockets.pipes import open_pipes
pipes = open_pipes({node.inbox!r}, 10, zmq.Context())
while not pipes.receive(1):
    zmq.zmq_poll([(pipes.inbox, zmq.POLLIN)], 10)
resource.setrlimit(resource.RLIMIT_DATA, (psutil.Process().memory_info().data + (16 << 20),) * 2)
print(flush=True)
try:
    while b"later" not in pipes.receive(1):
        zmq.zmq_poll([(pipes.inbox, zmq.POLLIN)], 10)
except (OSError, zmq.ZMQError) as error:
    raise SystemExit(error.errno)
except MemoryError:
    raise SystemExit({errno.ENOMEM})
"""
    environment = os.environ | {"ZETCD_EXTENSION": str(int(receiving == "direct"))}
    sender = node.sender(receiving)
    sender.send(0, b"first", b"")
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as receiver:
        receiver.stdout.readline()
        sender.send(0, b"", LARGE)

        def has_ended():
            sender.send(0, b"later", b"")
            return receiver.poll() is not None

        waiting.poll(has_ended, PATIENCE_SECONDS)
        receiver.kill()
    assert receiver.returncode == errno.ENOMEM
