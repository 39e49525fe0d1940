"""The guard, a process that stops the job of ``zetcdctl lock`` in time, even if zetcdctl is frozen or dead.

It has its own process group, so that it survives a signal to zetcdctl's. Another process, the witness, stays in that
group, and tells which signals were sent to it. Both block all signals.
See "Jobs under a lock" in docs/internals/serving.md for the reasons for this design.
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

from zetcd.commands.zetcdctl.job_steps import (
    Process,
    new_mark,
    send_signal,
    set_mark,
    variable_of,
    with_descendants,
)
from zetcd.common.process_list import show_command_line

_POLL_SECONDS: Final = 0.05
#: The job's process id and the two `Deadlines`.
_ORDER: Final = struct.Struct("idd")
_PROGRAM: Final = "import sys; sys.path[:] = sys.argv[1:]; from {} import *; {}"


class Deadlines(NamedTuple):
    """When a job gets SIGTERM and SIGKILL, in monotonic seconds."""

    terminate_at: float = math.inf
    kill_at: float = math.inf


def _start(call: str, process_group: int | None) -> subprocess.Popen[bytes]:
    """Start a process that blocks all signals, and evaluates ``call`` in this module."""
    paths = (str(Path(__file__).parents[3]), *filter(None, sys.path))
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        return subprocess.Popen(  # noqa: S603 - our own code
            [sys.executable, "-I", "-S", "-c", _PROGRAM.format(__name__, call), *paths],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            process_group=process_group,
        )
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _ask(process: subprocess.Popen[bytes], question: bytes) -> bool | None:
    """Return a process's answer, or None if it is dead."""
    assert process.stdin is not None
    assert process.stdout is not None
    with suppress(OSError):
        process.stdin.write(question)
        if answer := process.stdout.read(1):
            return bool(answer[0])
    return None


class Guard:
    """Starts the guard and the witness, and talks to them."""

    def __init__(self) -> None:
        """Start a guard for a job, and mark all later child processes."""
        mark = new_mark()
        # The witness comes first, so that the guard does not take it for a step.
        self._witness = _start("witness()", None)
        self._process = _start(f"serve({mark})", 0)
        set_mark(mark)
        #: The variable that the job must get.
        self.variable = variable_of(mark)
        self.has_fired = False
        self.is_dead = False

    def order(self, pid: int, deadlines: Deadlines) -> None:
        """Replace the deadlines, and update `has_fired` and `is_dead`."""
        has_fired = _ask(self._process, _ORDER.pack(pid, *deadlines))
        self.is_dead |= has_fired is None
        self.has_fired |= bool(has_fired)

    def has_group_received(self, number: int) -> bool:
        """Return whether the process group was sent a signal since the last question about that signal."""
        return bool(_ask(self._witness, bytes([number])))

    def dismiss(self) -> None:
        """End the guard without stopping what the job has left in the background."""
        self._process.kill()

    def close(self) -> None:
        """Wait for the guard to end. Unless it was dismissed, it stops the job first."""
        self._process.communicate()
        self._witness.kill()
        self._witness.communicate()


class _Steps:
    """The job's running processes, as the guard sees them."""

    def __init__(self, mark: int) -> None:
        self._owner = os.getppid()
        self._mark = mark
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
        # The orphans that zetcdctl had adopted have moved on, so only what they inherited identifies them.
        return process.is_in_session and process.has_mark(self._mark)


def witness() -> None:
    """For each signal number on stdin, report whether that signal is pending, and clear it."""
    show_command_line("witness of a job's signals")  # A signal by name must reach only zetcdctl.
    while question := os.read(0, 1):
        os.write(1, bytes([question[0] in signal.sigpending() and signal.sigwait(question)]))


def serve(mark: int) -> None:
    """Follow the orders on stdin. When they end, stop the job, unless it has no deadlines."""
    show_command_line(
        "guard of a job under a lock"
    )  # Killing zetcdctl by name must spare the guard.
    steps, deadlines = _Steps(mark), Deadlines()
    inputs, has_fired = [0], False
    while inputs or steps.find():
        if select.select(inputs, [], [], _POLL_SECONDS)[0]:
            if order := os.read(0, _ORDER.size):
                pid, terminate_at, kill_at = _ORDER.unpack(order)
                if not has_fired:
                    steps.known, deadlines = {pid}, Deadlines(terminate_at, kill_at)
                with suppress(BrokenPipeError):
                    os.write(1, bytes([has_fired]))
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
