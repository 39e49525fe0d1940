"""The guard, a process that stops the job of ``zetcdctl lock`` in time, even if zetcdctl is frozen or dead.

It stays in zetcdctl's process group and blocks all signals, so it can also tell which ones were sent to the group.
docs/internals/client-libraries.md gives the reasons for this design.
"""

from __future__ import annotations

import math
import os
import select
import signal
import struct
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.commands.zetcdctl.job_steps import Process, send_signal, with_descendants
from zetcd.common.process_list import show_command_line

_POLL_SECONDS: Final = 0.05
#: The job's process id, a signal to ask about, and the two `Deadlines`.
_ORDER: Final = struct.Struct("iidd")
#: Whether that signal was pending, and whether the guard has begun to stop the job.
_REPORT: Final = struct.Struct("??")
_PROGRAM: Final = (
    f"import sys; sys.path[:] = sys.argv[2:]; from {__name__} import serve; serve(sys.argv[1])"
)


class Deadlines(NamedTuple):
    """When a job gets SIGTERM and SIGKILL, in monotonic seconds."""

    terminate_at: float = math.inf
    kill_at: float = math.inf


class Guard:
    """Starts the guard, and gives it orders."""

    def __init__(self, lock_key: bytes) -> None:
        """Start a guard for the job whose ``ETCD_LOCK_KEY`` is ``lock_key``."""
        paths = (str(Path(__file__).parents[3]), *filter(None, sys.path))
        command = [sys.executable, "-I", "-S", "-c", _PROGRAM, lock_key.hex(), *paths]
        before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            self._process = subprocess.Popen(  # noqa: S603 - a constant
                command,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
        self.has_fired = False
        self.is_dead = False

    def order(self, pid: int, deadlines: Deadlines, number: int = 0) -> bool:
        """Replace the deadlines, and return whether the guard was sent a signal since it was last asked about it."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        try:
            self._process.stdin.write(_ORDER.pack(pid, number, *deadlines))
            has_signal, self.has_fired = _REPORT.unpack(self._process.stdout.read(_REPORT.size))
        except (OSError, struct.error):
            self.is_dead = True
            return False
        return bool(has_signal)

    def dismiss(self) -> None:
        """End the guard without stopping what the job has left in the background."""
        self._process.kill()

    def close(self) -> None:
        """Wait for the guard to end. Unless it was dismissed, it stops the job first."""
        self._process.communicate()


class _Steps:
    """The job's running processes, as the guard sees them."""

    def __init__(self, lock_key: bytes) -> None:
        self._owner = os.getppid()
        self._variable = b"ETCD_LOCK_KEY=" + lock_key
        self._unrelated = with_descendants(lambda each: each.parent == self._owner).keys()
        self.known: set[int] = set()

    def find(self) -> set[int]:
        self.known = {
            pid for pid, each in with_descendants(self._is_root).items() if not each.is_zombie
        }
        return self.known

    def _is_root(self, process: Process) -> bool:
        if process.pid in self._unrelated:
            return False
        if process.pid in self.known:
            return True
        if os.getppid() == self._owner:
            return process.is_step_of(self._owner, self.known)
        # The orphans that zetcdctl had adopted have moved on, so only their environment identifies them.
        return process.is_in_session and process.has_variable(self._variable)


def serve(hex_key: str) -> None:
    """Follow the orders on stdin. When they end, stop the job, unless it has no deadlines."""
    show_command_line(
        "guard of a job under a lock"
    )  # Killing zetcdctl by name must spare the guard.
    steps, deadlines = _Steps(bytes.fromhex(hex_key)), Deadlines()
    inputs, has_fired = [0], False
    while inputs or steps.find():
        if select.select(inputs, [], [], _POLL_SECONDS)[0]:
            if order := os.read(0, _ORDER.size):
                pid, number, terminate_at, kill_at = _ORDER.unpack(order)
                if not has_fired:
                    steps.known, deadlines = {pid}, Deadlines(terminate_at, kill_at)
                has_signal = number in signal.sigpending() and signal.sigwait([number])
                with suppress(BrokenPipeError):
                    os.write(1, _REPORT.pack(has_signal, has_fired))
            elif deadlines == Deadlines():
                return
            else:
                inputs = []
        if not has_fired and (not inputs or time.monotonic() >= deadlines.terminate_at):
            has_fired = True
            send_signal(steps.find(), signal.SIGTERM)
        elif has_fired:
            running = steps.find()
            if time.monotonic() >= deadlines.kill_at:
                send_signal(running, signal.SIGKILL)
