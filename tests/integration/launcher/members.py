"""Starts members with `zetcd etcd`, in the same way that a user would start etcd."""

from __future__ import annotations

import signal
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

import psutil

from bench.systems.member import MemberProcess, founder_flags
from tests.environment import build_variables
from tests.integration.cluster import PATIENCE_SECONDS, has_ended, wait_until
from tests.logs import json_lines
from tests.ports import free_ports

READY = "ready to serve client requests"


class Member(MemberProcess):
    """A `zetcd etcd` process with its own directory and log file."""

    def __init__(
        self,
        directory: Path,
        arguments: Sequence[str],
        environment: Mapping[str, str] | None = None,
        prefix: Sequence[str] = (),
        program: Sequence[str] = ("zetcd", "etcd"),
    ) -> None:
        """Start the process without a terminal and with a minimal environment."""
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory
        self._log_path = directory / "log"
        super().__init__(
            [*prefix, sys.executable, "-m", *program, *arguments],
            self._log_path,
            environment={"PATH": "/usr/bin:/bin", **build_variables(), **(environment or {})},
            directory=directory,
            has_own_session=True,
        )

    @property
    def process(self) -> Self:
        """The top-level process."""
        return self

    def lines(self) -> list[dict[str, object]]:
        """Return the parsed log, asserting that every line is JSON in zap's format."""
        lines = json_lines(self._log_path)
        assert all(list(line)[:4] == ["level", "ts", "caller", "msg"] for line in lines)
        return lines

    def messages(self) -> list[str]:
        return [str(line["msg"]) for line in self.lines()]

    def wait_for(self, message: str) -> None:
        """Wait until ``message`` appears in the log."""

        def is_there() -> bool:
            code = self.poll()
            assert code is None, f"ended with {code}:\n{self._log_path.read_text()[-4000:]}"
            return message in self.messages()

        wait_until(is_there, f"{message!r} in the log of {self.directory.name}")

    def processes(self) -> list[psutil.Process]:
        return self.tree()

    def end(self, number: signal.Signals, seconds_max: float | None = PATIENCE_SECONDS) -> int:
        """Send a signal to the top-level process only, and wait until it and all its descendants have exited."""
        processes = self.processes()
        code = super().end(number, seconds_max)
        wait_until(lambda: all(map(has_ended, processes)), "no process is left behind")
        return code

    def __exit__(self, *_: object) -> None:
        super().end(signal.SIGKILL)


def cluster_arguments(
    scheme: str = "http", peer_scheme: str = "http", extra: Sequence[str] = (), size: int = 3
) -> tuple[list[list[str]], list[str]]:
    """Return each member's flags, as given in etcd's clustering guide, and the members' client URLs."""
    ports = free_ports(2 * size)
    peers = {f"infra{each}": f"{peer_scheme}://127.0.0.1:{ports[each]}" for each in range(size)}
    clients = [f"{scheme}://127.0.0.1:{port}" for port in ports[size:]]
    shared = ["--initial-cluster-token", "etcd-cluster-1", "--initial-cluster-state", "new", *extra]
    arguments = [
        founder_flags(name, peers, url) + shared for name, url in zip(peers, clients, strict=True)
    ]
    return arguments, clients


def start_again(directory: Path, arguments: Sequence[str]) -> Member:
    """Restart a member with an empty log file."""
    (directory / "log").unlink()
    return Member(directory, arguments)
