"""Measures this machine's baseline socket and disk I/O cost for one client of a three-member cluster.

Each simulated member is a single process with blocking TCP sockets and no parsing, logic or store. For a put, all three
members write and sync, and the leader waits for one follower. For a get, the leader only waits for one follower.
"""

from __future__ import annotations

import multiprocessing
import os
import select
import socket
import tempfile
import time
from pathlib import Path
from typing import Final

from bench.results import Report

_REQUEST: Final = b"v" * 300
_LOG_BYTES: Final = 64 << 20


def _connection() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for each in ends:
        each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return ends


def _serve(asker: socket.socket, followers: list[socket.socket], kind: str, folder: Path) -> None:
    answers, asked = dict.fromkeys(followers, 0), 0
    with tempfile.TemporaryFile(dir=folder, buffering=0) as log:
        os.posix_fallocate(log.fileno(), 0, _LOG_BYTES)
        while request := asker.recv(len(_REQUEST), socket.MSG_WAITALL):
            asked += 1
            for each in followers:
                each.sendall(request)
            if kind == "put":
                log.write(request)
                os.fdatasync(log)
            while followers and max(answers.values()) < asked:
                for each in select.select(followers, [], [])[0]:
                    answers[each] += len(each.recv(4096))
            asker.sendall(b"!")


def measure_floor(kind: str, seconds: float, folder: Path) -> Report:
    """Send puts or gets from a single caller for ``seconds``, with the logs on the same disk as ``folder``."""
    (caller, leader), first, second = _connection(), _connection(), _connection()
    members = [
        multiprocessing.get_context("fork").Process(target=_serve, args=(*each, kind, folder))
        for each in ((leader, [first[0], second[0]]), (first[1], []), (second[1], []))
    ]
    for member in members:
        member.start()
    try:
        caller.settimeout(10.0)
        calls, cpu, end = 0, time.process_time(), time.monotonic() + seconds
        while time.monotonic() < end:
            caller.sendall(_REQUEST)
            calls += len(caller.recv(1))
        return Report(calls, calls, seconds, time.process_time() - cpu)
    finally:
        for member in members:
            member.kill()
            member.join()
        for each in (caller, leader, *first, *second):
            each.close()
