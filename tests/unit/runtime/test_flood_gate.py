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


@pytest.mark.parametrize("is_accepted_late", [False, True])
def test_a_handshake_that_ends_at_a_closed_gate_works_once_it_opens(monkeypatch, is_accepted_late):
    # An unknown option fails as the filter does on a kernel that refuses it.
    monkeypatch.setattr("zetcd.runtime.flood_gate._SO_ATTACH_FILTER", 9_999)
    gate = FloodGate(16 * MIB)
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket() as client:
        # The listener completes the handshake only when the first byte arrives.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 60)
        client.connect(listener.getsockname())
        gate.record_read(FULL, FULL)
        with grown(64 * MIB):
            gate.record_read(FULL, FULL)
        assert gate.is_closed
        client.sendall(b"x")
        assert select.select([listener], [], [], 60)[0]
        if is_accepted_late:
            gate.record_read(0, FULL)
        with listener.accept()[0] as accepted:
            assert gate.is_active
            gate.record_read(0, FULL)
            accepted.settimeout(20)
            client.sendall(b"y")
            assert accepted.recv(1) + accepted.recv(1) == b"xy"
