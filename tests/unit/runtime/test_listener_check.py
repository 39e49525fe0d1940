"""Tests for querying the kernel to find out why clients cannot connect."""

from __future__ import annotations

import socket
import subprocess
import sys

from zetcd.runtime.listener_check import descriptor_problem, listener_problem


def test_a_socket_that_does_not_listen_is_found():
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        assert listener_problem(listener) == "its socket is not listening"
        listener.listen()
        assert not listener_problem(listener)


def test_a_unix_socket_without_its_file_is_found(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("clients")
        listener.listen()
        assert not listener_problem(listener)
        (tmp_path / "clients").unlink()
        assert "is missing" in listener_problem(listener)


def test_a_process_without_descriptors_is_found():
    program = (
        "import resource; from zetcd.runtime.listener_check import descriptor_problem\n"
        "resource.setrlimit(resource.RLIMIT_NOFILE, (0, 0)); print(descriptor_problem())"
    )
    assert b"out of file descriptors" in subprocess.check_output([sys.executable, "-c", program])
    assert not descriptor_problem()
