"""Runs the program of ``zetcdctl lock``, and waits for all of its work if the command is stopped.

docs/internals/client-libraries.md gives the reasons for this design.
"""

from __future__ import annotations

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Final

from zetcd.commands.zetcdctl.exits import CtlError, Exit, warn
from zetcd.common.process_list import stat_fields

_PR_SET_CHILD_SUBREAPER: Final = 36
_POLL_SECONDS: Final = 0.2
#: How long a sender such as timeout(1) or systemd may take to signal the other processes after this one.
_SENDER_SECONDS: Final = 0.2
#: Signals that follow the first one within this time belong to the same request to stop.
_REPEAT_SECONDS: Final = 1.0
_WITNESS: Final = """import os, signal
while asked := os.read(0, 1):
    os.write(1, bytes([asked[0] in signal.sigpending() and signal.sigwait(asked)]))
"""


class Job:
    """A program and its steps, which are the processes that it starts. This class reaps all child processes."""

    def __init__(self, program: Sequence[str]) -> None:
        """Prepare to run ``program``. The caller must direct `signals` to `on_signal` before it calls `run`."""
        self._program = program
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
        #: The witness, and any children inherited from a shell that ran ``exec zetcdctl``.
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

    def run(self, variables: Mapping[bytes, bytes], check: Callable[[], None]) -> int:
        """Run the program, call ``check`` regularly, and return the exit code as a shell would report it."""
        with _witness(self.signals) as witness:
            process = self._start(variables)
            while process.returncode is None and not self._pending:
                self._wait(process, check)
            code = self._await_steps(process, witness, check) if self._pending else process.wait()
        return code if code >= 0 else 128 - code

    def _start(self, variables: Mapping[bytes, bytes]) -> subprocess.Popen[bytes]:
        if sys.platform == "linux":
            ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
        self._unrelated = self._steps(set())
        if self._pending:
            raise self.not_started()
        try:
            return subprocess.Popen(self._program, env=variables)  # noqa: S603 - the user's own
        except OSError as error:
            raise CtlError(f"{self._program[0]}: {error.strerror}") from None

    def not_started(self) -> CtlError:
        """Return the error for a signal that arrives before the program starts."""
        return CtlError(f"interrupted before {self._program[0]} was started", Exit.INTERRUPTED)

    def _wait(self, process: subprocess.Popen[bytes], check: Callable[[], None]) -> None:
        with suppress(Empty):
            self._wakeups.get(timeout=_POLL_SECONDS)
        with suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == process.pid:
                    process.returncode = os.waitstatus_to_exitcode(ended[1])
        check()

    def _pass_on(self, process: subprocess.Popen[bytes], witness: subprocess.Popen[bytes]) -> None:
        """Pass on a pending signal, unless the program has received it too."""
        number = max(self._pending.copy())
        time.sleep(_SENDER_SECONDS)
        is_for_group = _has_received(witness, number)
        self._pending.remove(number)
        with suppress(OSError):
            if not is_for_group or os.getpgid(process.pid) != os.getpgrp():
                process.send_signal(number)

    def _await_steps(
        self,
        process: subprocess.Popen[bytes],
        witness: subprocess.Popen[bytes],
        check: Callable[[], None],
    ) -> int:
        """Pass on signals until no step is left."""
        known = {process.pid}
        has_warned = has_killed = False
        while process.returncode is None or self._steps(known):
            if self._must_kill:
                has_killed = True
                running = {process.pid} if process.returncode is None else set()
                for pid in sorted(self._steps(known) | running):
                    with suppress(OSError):
                        os.kill(pid, signal.SIGKILL)
            elif self._pending:
                known = self._steps(known)
                self._pass_on(process, witness)
            elif not has_warned and self._is_overdue():
                has_warned = True
                warn(
                    f"waiting for the processes of {self._program[0]} to end. Send another signal to kill them."
                )
            self._wait(process, check)
        return process.wait() or (-signal.SIGKILL if has_killed else 0)

    def _is_overdue(self) -> bool:
        return self._is_stopping and time.monotonic() - self._stopped_at > _REPEAT_SECONDS

    def _steps(self, known: set[int]) -> set[int]:
        """Return this process's descendants, except for daemons: orphans in another session that are not ``known``.

        Zombies count until they are reaped, because they may have started a process that this scan misses.
        """
        own, own_session = os.getpid(), os.getsid(0)
        children = defaultdict(list)
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError, ValueError):
                pid = int(path.name)
                parent, _, session = map(int, stat_fields(pid)[1:4])
                is_daemon = parent == own and session != own_session and pid not in known
                if not is_daemon and pid not in self._unrelated:
                    children[parent].append(pid)
        found = children.pop(own, [])
        for pid in found:
            found.extend(children.pop(pid, []))
        return set(found)


def _has_received(witness: subprocess.Popen[bytes], number: int) -> bool:
    """Return whether the witness was sent a signal since it was last asked about it."""
    with suppress(OSError):
        if witness.stdin and witness.stdout and witness.poll() is None:
            os.write(witness.stdin.fileno(), bytes([number]))
            return number in witness.stdout.read(1)
    return False


@contextmanager
def _witness(signals: Sequence[int]) -> Iterator[subprocess.Popen[bytes]]:
    """Run an idle process in this process group, which keeps the signals that it is sent pending."""
    command = [sys.executable, "-I", "-S", "-c", _WITNESS]
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    try:
        witness = subprocess.Popen(  # noqa: S603 - a constant
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    with witness:
        try:
            yield witness
        finally:
            witness.kill()
