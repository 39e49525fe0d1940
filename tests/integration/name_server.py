"""Provides a test-controlled DNS server and an isolated network in which it is the only name server."""

from __future__ import annotations

import os
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final, Self

_A, _AAAA = 1, 28
#: Directories to hide, so that other services cannot resolve names.
_SERVICES: Final = ("/run/nscd", "/run/systemd/resolve")


class NameServer:
    """A DNS server that resolves the names in `addresses`, and can be made slow or unresponsive."""

    def __init__(self) -> None:
        self.addresses: dict[str, str] = {}
        self.is_silent = False
        self.delay_seconds = 0.0
        self.questions_count = 0
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 53))
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def _serve(self) -> None:
        while True:
            try:
                question, client = self._socket.recvfrom(512)
            except OSError:
                return
            self.questions_count += 1
            if self.is_silent:
                continue
            threading.Timer(self.delay_seconds, self._answer, (question, client)).start()

    def _answer(self, question: bytes, client: tuple[str, int]) -> None:
        self._socket.sendto(self._reply(question), client)

    def _reply(self, question: bytes) -> bytes:
        labels, at = [], 12
        while question[at]:
            labels.append(question[at + 1 : at + 1 + question[at]].decode())
            at += 1 + question[at]
        (kind,) = struct.unpack_from(">H", question, at + 1)
        address = self.addresses.get(".".join(labels), "")
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        is_found = address and kind == (_AAAA if family == socket.AF_INET6 else _A)
        packed = socket.inet_pton(family, address) if is_found else b""
        # The record has a pointer to the name in the question section, and a TTL of 0.
        record = struct.pack(">HHHIH", 0xC00C, kind, 1, 0, len(packed)) + packed if packed else b""
        flags = 0x8180 if address else 0x8183
        head = question[:2] + struct.pack(">HHHHH", flags, 1, bool(packed), 0, 0)
        return head + question[12 : at + 5] + record


def has_namespaces() -> bool:
    """Return whether the current user can create network and mount namespaces."""
    command = ["unshare", "--map-root-user", "--net", "--mount", "ip", "link", "set", "lo", "up"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def run_apart(module: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a module that calls `in_network_of_its_own` in a new set of namespaces."""
    command = ["unshare", "--map-root-user", "--net", "--mount", sys.executable, "-m", module]
    return subprocess.run(
        [*command, *arguments], capture_output=True, text=True, check=False, timeout=110
    )


def in_network_of_its_own(directory: Path, scenario: Callable[[NameServer], None]) -> None:
    """Make a `NameServer` the only DNS server, and run a scenario."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for path, content in (
        ("/etc/resolv.conf", "nameserver 127.0.0.1\n"),
        ("/etc/nsswitch.conf", "hosts: files dns\n"),
    ):
        source = directory / Path(path).name
        source.write_text(content)
        subprocess.run(["mount", "--bind", source, os.path.realpath(path)], check=True)
    for service in filter(os.path.isdir, _SERVICES):
        if not os.path.realpath("/etc/resolv.conf").startswith(service):
            subprocess.run(["mount", "-t", "tmpfs", "none", service], check=True)
    with NameServer() as server:
        scenario(server)


def pause_of(condition: Callable[[], bool]) -> float:
    """Wait up to a minute for a condition to become true, and return the elapsed time in seconds."""
    began = time.monotonic()
    while not condition():
        assert time.monotonic() < began + 60, "waited too long"
        time.sleep(0.01)
    return time.monotonic() - began
