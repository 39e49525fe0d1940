"""Tests that new connections are held back while memory usage is growing and the socket never drains."""

from __future__ import annotations

import mmap
import select
import socket

import pytest

from zetcd.runtime.flood_gate import FloodGate

MIB = 1024 * 1024
FULL = 4_096


def grown(size):
    memory = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    memory[:: mmap.PAGESIZE] = b"x" * (size // mmap.PAGESIZE)
    return memory


def is_accepted(listener, seconds):
    with socket.socket() as client:
        client.setblocking(False)
        client.connect_ex(listener.getsockname())
        return bool(select.select([], [client], [], seconds)[1])


@pytest.mark.parametrize("end", ["socket is empty", "memory is free"])
def test_new_connections_wait_and_others_are_served(end):
    gate = FloodGate(16 * MIB)
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as earlier,
        listener.accept()[0] as accepted,
    ):
        gate.record_read(FULL, FULL)
        gate.record_read(FULL, FULL)
        assert is_accepted(listener, 60)
        with grown(64 * MIB) as memory:
            try:
                gate.record_read(FULL, FULL)
                assert not is_accepted(listener, 0.05)
                earlier.sendall(b"x")
                assert accepted.recv(1) == b"x"
                if end == "memory is free":
                    memory.close()
                gate.record_read(FULL if memory.closed else 1, FULL)
                assert is_accepted(listener, 60)
            finally:
                gate.record_read(0, FULL)


def test_growth_is_no_flood_if_the_socket_was_empty_meanwhile():
    gate = FloodGate(16 * MIB)
    gate.record_read(FULL, FULL)
    with grown(64 * MIB):
        gate.record_read(1, FULL)
        gate.record_read(FULL, FULL)
        assert not gate.is_closed
