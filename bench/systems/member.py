"""One member as a process: started, stopped, killed, and never left behind."""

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

#: Beyond the drain time that both systems give themselves.
_STOP_SECONDS_MAX = 15.0
_LOG_TAIL_MAX = 2000


@dataclass(frozen=True)
class MemberPlan:
    """How a member is started and reached."""

    name: str
    command: tuple[str, ...]
    #: Where etcd's API is served: host and port.
    endpoint: str
    #: For ZeroMQ clients; empty: there is none.
    native: str = ""
    #: Its parent directory belongs to this member alone; None if the plan does not say.
    data_dir: Path | None = None


class Member:
    """One member, running or not."""

    def __init__(self, plan: MemberPlan, directory: Directory) -> None:
        """Describe it; nothing is started."""
        self.plan = plan
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None
        self._is_asked = False
        #: Set before the start, if its fdatasync is to be delayed.
        self.disk: SlowDisk | None = None
        #: Where its output goes.
        self.log = directory.path / f"{plan.name}.log"

    @property
    def pid(self) -> int:
        """Return its process; 0: it does not run."""
        return self._process.pid if self._process is not None else 0

    def start(self) -> None:
        """Start it, in a session of its own: Ctrl-C is ours to handle."""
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
        """Say whether it ended by itself."""
        return self._process is not None and self._process.poll() is not None

    def ask_to_stop(self) -> None:
        """Ask it to stop, as an administrator would, without waiting for it."""
        if self._process is not None and not self._is_asked:
            self._is_asked = True
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(signal.SIGTERM)

    def stop(self, seconds_max: float = _STOP_SECONDS_MAX) -> None:
        """Return once it has stopped; kill what is left of it."""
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
            # Its session is its process group: whatever it started is in it.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait(timeout=_STOP_SECONDS_MAX)

    def log_tail(self) -> str:
        """Return the end of its log, for a failure's message."""
        return self.log.read_text(errors="replace")[-_LOG_TAIL_MAX:] if self.log.exists() else ""
