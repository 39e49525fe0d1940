"""Runs the program of ``zetcdctl lock``, and waits for all of its work if the command is stopped.

See "Jobs under a lock" in docs/internals/serving.md for the reasons for this design.
"""

from __future__ import annotations

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from queue import Empty, SimpleQueue
from typing import Final

from zetcd.commands.zetcdctl.exits import CtlError, Exit, warn
from zetcd.commands.zetcdctl.job_guard import Deadlines, Guard
from zetcd.commands.zetcdctl.job_steps import send_signal, with_descendants

_PR_SET_CHILD_SUBREAPER: Final = 36
_POLL_SECONDS: Final = 0.2
#: How long a sender such as timeout(1) or systemd may take to signal the other processes after this one.
_SENDER_SECONDS: Final = 0.2
#: Signals that follow the first one within this time belong to the same request to stop.
_REPEAT_SECONDS: Final = 1.0

#: Brings the guard up to date, and returns whether the process group was sent the given signal.
type _Consult = Callable[[int], bool]


class Job:
    """A program and its steps, which are the processes that it starts. This class reaps all child processes."""

    def __init__(self, program: Sequence[str]) -> None:
        """Prepare to run ``program``. The caller must direct `signals` to `on_signal` before it calls `run`."""
        self._program = program
        self.name = program[0]
        # A signal that is ignored, as under nohup(1), must stay ignored for the program.
        others = [
            each
            for each in (signal.SIGHUP, signal.SIGQUIT)
            if signal.getsignal(each) != signal.SIG_IGN
        ]
        self.signals = (signal.SIGINT, signal.SIGTERM, signal.SIGCHLD, *others)
        self._wakeups: SimpleQueue[None] = SimpleQueue()
        #: The signals that have yet to be passed on.
        self._pending: set[int] = set()
        self._is_stopping = False
        self._stopped_at = 0.0
        self._must_kill = False
        #: Whether the program was stopped for the lock's sake.
        self.was_stopped = False
        #: The guard, the witness, and any children inherited from a shell that ran ``exec zetcdctl``.
        self._unrelated: set[int] = set()

    def on_signal(self, number: int, _frame: object) -> None:
        if number == signal.SIGHUP:
            # Many programs reload on SIGHUP, so it is not a request to stop.
            self._pending.add(number)
        elif number != signal.SIGCHLD:
            if not self._is_stopping:
                self._stopped_at = time.monotonic()
                self._is_stopping = True
                self._pending.add(number)
            elif self._is_overdue():
                self._must_kill = True
        self._wakeups.put(None)

    def run(self, key: bytes, token: int, deadlines: Callable[[], Deadlines]) -> int:
        """Run the program within ``deadlines``, which can move, and return the exit code as a shell would report it."""
        variables = {**os.environb, b"ETCD_LOCK_KEY": key, b"ETCD_LOCK_REV": b"%d" % token}
        with closing(Guard()) as guard:
            guard.order(0, Deadlines())
            first = deadlines()
            if time.monotonic() >= first.terminate_at:
                raise CtlError(f"the lock was lost before {self.name} was started")
            guard.order(0, first)
            process = self._start({**variables, guard.variable: b"1"}, guard)

            def consult(number: int) -> bool:
                pid = process.pid if process.returncode is None else 0
                guard.order(pid, deadlines())
                self._must_kill |= guard.is_dead
                self.was_stopped = guard.has_fired or guard.is_dead
                return bool(number) and guard.has_group_received(number)

            consult(0)
            while process.returncode is None and not (self._pending or self.was_stopped):
                self._wait(process, consult)
            is_ending = self._pending or self.was_stopped
            code = self._await_steps(process, consult) if is_ending else process.wait()
            if not self.was_stopped:
                guard.dismiss()
        return code if code >= 0 else 128 - code

    def _start(self, variables: dict[bytes, bytes], guard: Guard) -> subprocess.Popen[bytes]:
        if sys.platform == "linux":
            ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
        self._unrelated = self._steps(set())
        if guard.is_dead:
            raise CtlError(f"cannot start the process that guards {self.name}")
        if self._pending:
            raise self.not_started()
        try:
            return subprocess.Popen(self._program, env=variables)  # noqa: S603 - the user's own
        except OSError as error:
            raise CtlError(f"{self.name}: {error.strerror}") from None

    def not_started(self) -> CtlError:
        """Return the error for a signal that arrives before the program starts."""
        return CtlError(f"interrupted before {self.name} was started", Exit.INTERRUPTED)

    def _wait(self, process: subprocess.Popen[bytes], consult: _Consult) -> None:
        with suppress(Empty):
            self._wakeups.get(timeout=_POLL_SECONDS)
        with suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == process.pid:
                    process.returncode = os.waitstatus_to_exitcode(ended[1])
        consult(0)

    def _pass_on(self, process: subprocess.Popen[bytes], consult: _Consult) -> None:
        """Pass on a pending signal, unless the program has received it too."""
        number = max(self._pending.copy())
        time.sleep(_SENDER_SECONDS)
        is_for_group = consult(number)
        self._pending.remove(number)
        with suppress(OSError):
            if not is_for_group or os.getpgid(process.pid) != os.getpgrp():
                process.send_signal(number)

    def _await_steps(self, process: subprocess.Popen[bytes], consult: _Consult) -> int:
        """Pass on signals until no step is left."""
        known = {process.pid}
        has_warned = has_killed = False
        while process.returncode is None or self._steps(known):
            if self._must_kill:
                has_killed = True
                running = {process.pid} if process.returncode is None else set()
                send_signal(self._steps(known) | running, signal.SIGKILL)
            elif self._pending:
                known = self._steps(known)
                self._pass_on(process, consult)
            elif not has_warned and self._is_overdue():
                has_warned = True
                warn(
                    f"waiting for the processes of {self.name} to end. Send another signal to kill them."
                )
            self._wait(process, consult)
        return process.wait() or (-signal.SIGKILL if has_killed else 0)

    def _is_overdue(self) -> bool:
        return self._is_stopping and time.monotonic() - self._stopped_at > _REPEAT_SECONDS

    def _steps(self, known: set[int]) -> set[int]:
        """Return this process's descendants, except for daemons: orphans in another session that are not ``known``.

        Zombies count until they are reaped, because they may have started a process that this scan misses.
        """
        own, unrelated = os.getpid(), self._unrelated
        return set(with_descendants(lambda x: x.is_step_of(own, known) and x.pid not in unrelated))
