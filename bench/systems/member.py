"""Starts, stops and kills a member of etcd or zetcd, for both the benchmarks and the tests.

This module launches a member from a command line. Tests that need a configured member, with its own disk, network or
memory limit, use `tests.rig.node.Node`.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import psutil

from bench.guard import Directory, end_if_interrupted
from bench.systems.slow_disk import SlowDisk
from zetcd.runtime.processes.process import die_with_parent

#: How long to wait for a member to stop. This is longer than the drain timeout of either system.
_STOP_SECONDS_MAX = 15.0
_LOG_TAIL_MAX = 2000


def founder_flags(
    name: str, peer_urls: Mapping[str, str], client_url: str, *, listen_url: str = ""
) -> list[str]:
    """Return the flags with which ``etcd`` or ``zetcd etcd`` runs as one of the founders in ``peer_urls``.

    The member advertises ``client_url``. It also listens there, unless ``listen_url`` is given.
    """
    return [
        *("--name", name),
        *("--initial-advertise-peer-urls", peer_urls[name]),
        *("--listen-peer-urls", peer_urls[name]),
        *("--listen-client-urls", listen_url or client_url),
        *("--advertise-client-urls", client_url),
        *("--initial-cluster", ",".join(f"{each}={url}" for each, url in peer_urls.items())),
    ]


def dead_actors(log: Path) -> list[str]:
    """Return the log lines about actors that died. The supervisor restarts them, so the member does not exit."""
    lines = log.read_text(errors="replace").splitlines() if log.exists() else []
    return [line for line in lines if "actor died" in line]


class MemberProcess(subprocess.Popen[bytes]):
    """One run of a member. Leaving a ``with`` block kills it."""

    def __init__(
        self,
        command: Sequence[str | Path],
        log: Path | None = None,
        *,
        environment: Mapping[str, str] | None = None,
        directory: Path | None = None,
        has_own_session: bool = False,
        dies_with_thread: bool = False,
    ) -> None:
        """Start the member.

        Args:
            command: the program and its arguments.
            log: the file to which the output is appended. The default is the caller's output.
            environment: all of the member's variables. The default is the caller's environment, which selects the
                build and the crash log.
            directory: the working directory.
            has_own_session: whether the member leaves the caller's session and process group. It then survives the
                signal that ends a test run, such as Ctrl-C.
            dies_with_thread: whether the kernel kills the member when the calling thread exits. This runs Python
                between fork and exec, which is unsafe in a process that uses grpcio, such as pytest.
        """
        with log.open("ab") if log else contextlib.nullcontext() as output:
            super().__init__(
                [str(each) for each in command],
                cwd=directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=has_own_session,
                preexec_fn=partial(die_with_parent, os.getpid()) if dies_with_thread else None,
            )

    def __exit__(self, *_: object) -> None:
        self.end(signal.SIGKILL)

    def end(self, number: signal.Signals, seconds_max: float | None = None) -> int:
        """Send a signal to the top-level process only, wait for it to exit, and return its exit code."""
        self.send_signal(number)
        return self.wait(seconds_max)

    def tree(self) -> list[psutil.Process]:
        """Return the process and its descendants, or an empty list if it is gone."""
        try:
            own = psutil.Process(self.pid)
            return [own, *own.children(recursive=True)]
        except psutil.NoSuchProcess:
            return []


@dataclass(frozen=True)
class MemberPlan:
    """The command line and endpoints of a member."""

    name: str
    command: tuple[str, ...]
    #: The host and port of the member's etcd API, preceded by ``https://`` if it uses TLS.
    endpoint: str
    #: The endpoint for ZeroMQ clients, or an empty string if there is none.
    native: str = ""
    #: The data directory, or None if unspecified. Its parent directory is used only by this member.
    data_dir: Path | None = None


class Member:
    """A member that can be started repeatedly, and that does not outlive the benchmark."""

    def __init__(self, plan: MemberPlan, directory: Directory) -> None:
        """Set up the member without starting it."""
        self.plan = plan
        self._directory = directory
        self._process: MemberProcess | None = None
        self._is_asked = False
        #: A description of each exit that was not requested. `stop` notices such an exit.
        self.unplanned_exits: list[str] = []
        #: To delay the member's fdatasync calls, set this before starting the member.
        self.disk: SlowDisk | None = None
        #: The file that receives the member's output.
        self.log = directory.path / f"{plan.name}.log"

    @property
    def pid(self) -> int:
        """Return the member's PID, or 0 if it is not running."""
        return self._process.pid if self._process is not None else 0

    def start(self) -> None:
        """Start the member without waiting for it to serve."""
        assert self._process is None, f"{self.plan.name} runs already"
        before = self.disk.command() if self.disk is not None else []
        command = [*before, *self.plan.command]
        self._process = MemberProcess(
            command, self.log, has_own_session=True, dies_with_thread=True
        )
        self._directory.remember(self._process.pid)
        end_if_interrupted()

    def processes(self) -> list[psutil.Process]:
        """Return the member's processes, or an empty list if it is not running."""
        return self._process.tree() if self._process is not None else []

    def has_ended(self) -> bool:
        """Return whether the process has exited on its own."""
        return self._process is not None and self._process.poll() is not None

    def ask_to_stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Send the signal that ends the member, without waiting for it to exit."""
        if self._process is not None and not self._is_asked:
            self._is_asked = True
            if (code := self._process.poll()) is not None:
                what = f"{self.plan.name} exited with code {code}"
                self.unplanned_exits.append(f"{what}:\n{self.log_tail()}")
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(number)

    def kill(self) -> None:
        """Kill all of the member's processes without warning."""
        self.ask_to_stop(signal.SIGKILL)
        self.stop(0)

    def stop(self, seconds_max: float = _STOP_SECONDS_MAX) -> None:
        """Stop the member, wait for it to exit, and kill any remaining processes."""
        self.ask_to_stop()
        process, self._process = self._process, None
        self._is_asked = False
        if process is None:
            return
        try:
            process.wait(timeout=seconds_max)
        except subprocess.TimeoutExpired:
            process.kill()
        finally:
            # The member has its own process group, which includes every process that it started.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait(timeout=_STOP_SECONDS_MAX)

    def log_tail(self) -> str:
        """Return the tail of the member's log, for use in error messages."""
        return self.log.read_text(errors="replace")[-_LOG_TAIL_MAX:] if self.log.exists() else ""
