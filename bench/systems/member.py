"""Starts, stops and kills a member's process, and ensures that it does not outlive the benchmark."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench.guard import Directory, end_if_interrupted
from bench.systems.slow_disk import SlowDisk
from zetcd.runtime.processes.process import die_with_parent

#: How long to wait for a member to stop. This is longer than the drain timeout of either system.
_STOP_SECONDS_MAX = 15.0
_LOG_TAIL_MAX = 2000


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
    """A member process that can be started and stopped."""

    def __init__(self, plan: MemberPlan, directory: Directory) -> None:
        """Set up the member without starting it."""
        self.plan = plan
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None
        self._is_asked = False
        #: To delay the member's fdatasync calls, set this before starting the member.
        self.disk: SlowDisk | None = None
        #: The file that receives the member's output.
        self.log = directory.path / f"{plan.name}.log"

    @property
    def pid(self) -> int:
        """Return the member's PID, or 0 if it is not running."""
        return self._process.pid if self._process is not None else 0

    def start(self) -> None:
        """Start the member in a new session, so that only the benchmark receives Ctrl-C."""
        assert self._process is None, f"{self.plan.name} runs already"
        before = self.disk.command() if self.disk is not None else []
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [*before, *self.plan.command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=partial(die_with_parent, os.getpid()),  # noqa: PLW1509 - one thread
            )
        self._directory.remember(self._process.pid)
        end_if_interrupted()

    def has_ended(self) -> bool:
        """Return whether the process has exited on its own."""
        return self._process is not None and self._process.poll() is not None

    def ask_to_stop(self) -> None:
        """Send SIGTERM to request a graceful shutdown, without waiting for the member to exit."""
        if self._process is not None and not self._is_asked:
            self._is_asked = True
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(signal.SIGTERM)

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
