"""Forks a node's actor processes quickly and safely, and reaps them when they exit.

A process that has a ZeroMQ context must not fork, because the child would inherit the context's sockets but not its
threads. The supervisor therefore forks the *spawner* before creating its own context. The spawner is a small process
that has already imported all modules and does nothing but fork on request. Restarting an actor then takes only a fork,
with no need to start an interpreter or import anything.

    supervisor ──SPAWN number name──► spawner ──fork──► actor
               ◄─FORKED number pid──
               ──KILL pid──────────►          ──SIGKILL─► actor
               ◄─EXITED pid code────          ◄─SIGCHLD──

The supervisor and the spawner communicate over a SOCK_SEQPACKET socket pair, so messages arrive intact and in order.

Invariants
    - Actors die when the spawner dies, and the spawner dies when the supervisor dies, so even SIGKILL leaves no
      orphans. Each child sets PDEATHSIG and then rechecks its parent, in case the parent had already died.
    - Only the spawner reaps or signals its children, so a signal is never sent to a pid that has been reused.
    - A process's FORKED event always precedes its EXITED event.
"""

from __future__ import annotations

import contextlib
import errno
import gc
import os
import select
import signal
import socket
import struct
import sys
import traceback
from collections.abc import Callable
from enum import IntEnum
from typing import Final, NamedTuple, NoReturn

from zetcd.errors import ExitCode
from zetcd.runtime.processes.crash_log import report_crash
from zetcd.runtime.processes.process import die_with_parent, set_process_name
from zetcd.runtime.processes.shortage import is_shortage

#: A function that runs in a forked process and returns the exit code for that process.
Work = Callable[[str, int], int]

_REQUEST: Final = struct.Struct(">BI")
_EVENT: Final = struct.Struct(">BIi")
#: The maximum size of a request, which consists of a header and a name.
_REQUEST_BYTES_MAX: Final = 256
#: The exit code used when the work function raises an exception. It matches Python's exit code for uncaught exceptions.
_EXIT_RAISED: Final = 1


class _RequestKind(IntEnum):
    SPAWN = 0
    KILL = 1


class EventKind(IntEnum):
    """The types of events that the spawner reports."""

    #: A fork was attempted. ``key`` is the number passed to `Spawner.spawn`. ``value`` is the new pid, or 0 if the fork
    #: failed.
    FORKED = 0
    #: A process exited. ``key`` is its pid. ``value`` is its exit code, or the negative signal number if it was killed
    #: by a signal.
    EXITED = 1


class SpawnerEvent(NamedTuple):
    """A notification that a process has started or exited."""

    kind: EventKind
    key: int
    value: int


class SpawnerDied(Exception):
    """Raised when the spawner has died. All of the processes that it forked die with it."""


class Spawner:
    """The supervisor's non-blocking connection to the spawner, used for sending requests and reading events."""

    def __init__(self, pid: int, link: socket.socket) -> None:
        """Wrap ``link``, a socket connected to the spawner process with the given ``pid``."""
        self.pid = pid
        self._link = link

    @classmethod
    def start(cls, work: Work, label: str = "") -> Spawner:
        """Fork the spawner process.

        Call this after importing all modules and before creating any ZeroMQ context.

        Args:
            work: the function to run in each forked process. It receives the name and number passed to `spawn`.
            label: a prefix for the process names shown by ``ps``.
        """
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        # Exclude existing objects from garbage collection, so that their pages stay shared with the actors.
        gc.collect()
        gc.freeze()
        parent = os.getpid()
        pid = os.fork()
        if pid == 0:
            near.close()
            _in_child(lambda: _Server(far, work, label).serve(parent))
        far.close()
        near.setblocking(False)  # noqa: FBT003
        return cls(pid, near)

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when events are pending."""
        return self._link.fileno()

    def spawn(self, name: str, number: int) -> None:
        """Ask the spawner to fork a process that runs the work function with ``name`` and ``number``.

        The result is reported in a FORKED event.
        """
        self._send(_RequestKind.SPAWN, number, name.encode())

    def kill(self, pid: int) -> None:
        """Ask the spawner to send SIGKILL to a process if it is still running.

        The exit is reported in an EXITED event.
        """
        self._send(_RequestKind.KILL, pid, b"")

    def events(self) -> list[SpawnerEvent]:
        """Return the events received since the last call, in order.

        Raises:
            SpawnerDied: the spawner has died and all of its events have already been returned.
        """
        events: list[SpawnerEvent] = []
        while True:
            try:
                packet = self._link.recv(_EVENT.size)
            except BlockingIOError:
                return events
            except OSError as error:
                raise SpawnerDied(str(error)) from error
            if not packet:
                # Return the pending events first. The next call will report that the spawner has died.
                if events:
                    return events
                raise SpawnerDied("the spawner's socket was closed")
            kind, key, value = _EVENT.unpack(packet)
            events.append(SpawnerEvent(EventKind(kind), key, value))

    def close(self) -> None:
        """Kill the spawner and all of its children immediately, then reap the spawner."""
        self._link.close()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self.pid, 0)

    def _send(self, kind: _RequestKind, key: int, body: bytes) -> None:
        try:
            # Resume the spawner in case it has been suspended, because no other process can start or kill actors.
            os.kill(self.pid, signal.SIGCONT)
            self._link.send(_REQUEST.pack(kind, key) + body)
        except OSError as error:
            # If the socket is full of unread requests, the spawner is stuck, so treat it as dead.
            raise SpawnerDied(str(error)) from error


def _in_child(function: Callable[[], int]) -> NoReturn:
    """Run ``function`` and then exit, so that the child never returns to the code that forked it."""
    code = _EXIT_RAISED
    try:
        code = function()
    except SystemExit as error:
        code = error.code if isinstance(error.code, int) else _EXIT_RAISED
    except BaseException as error:  # noqa: BLE001 - the last frame of a process: nothing above could report it
        code = ExitCode.SHORTAGE if is_shortage(error) else _EXIT_RAISED
        report_crash("a process crashed", error)
        traceback.print_exc()
    finally:
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(OSError, ValueError, AttributeError):
                stream.flush()
        os._exit(code)


class _Server:
    """The main loop of the spawner process."""

    def __init__(self, link: socket.socket, work: Work, label: str) -> None:
        self._link = link
        self._work = work
        self._label = label
        self._children: dict[int, int] = {}
        #: A pipe that becomes readable when SIGCHLD is received.
        self._wake, self._wake_writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)

    def serve(self, parent: int) -> int:
        die_with_parent(parent)
        self._set_name("spawner")
        # Ignore stop signals. Ctrl-C is delivered to the whole process group, but the supervisor must control the
        # shutdown order.
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        signal.set_wakeup_fd(self._wake_writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, _on_sigchld)
        poll = select.poll()
        poll.register(self._link, select.POLLIN)
        poll.register(self._wake, select.POLLIN)
        # If the supervisor exits while a message is under way, the link is reset or broken instead of just closed.
        with contextlib.suppress(ConnectionError):
            while True:
                ready = {descriptor for descriptor, _ in poll.poll()}
                if self._wake in ready:
                    with contextlib.suppress(BlockingIOError):
                        os.read(self._wake, 4096)
                    self._reap()
                if self._link.fileno() in ready and not self._serve_request():
                    break
        return 0

    def _serve_request(self) -> bool:
        """Serve one request. Return False if the supervisor has exited."""
        packet = self._link.recv(_REQUEST_BYTES_MAX)
        if not packet:
            return False
        kind, key = _REQUEST.unpack_from(packet)
        if kind == _RequestKind.SPAWN:
            self._report(EventKind.FORKED, key, self._fork(packet[_REQUEST.size :].decode(), key))
        elif key in self._children:
            # The child has not been reaped yet, so its pid cannot have been reused.
            os.kill(key, signal.SIGKILL)
        return True

    def _fork(self, name: str, number: int) -> int:
        parent = os.getpid()
        try:
            pid = os.fork()
        except OSError as error:
            if error.errno not in (errno.EAGAIN, errno.ENOMEM):
                raise
            return 0
        if pid == 0:
            self._become_child(name, parent)
            _in_child(lambda: self._work(name, number))
        self._children[pid] = number
        return pid

    def _become_child(self, name: str, parent: int) -> None:
        """Reset the state that a newly forked child has inherited from the spawner."""
        die_with_parent(parent)
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        self._link.close()
        os.close(self._wake)
        os.close(self._wake_writer)
        self._set_name(name)

    def _set_name(self, name: str) -> None:
        set_process_name(f"zetcd:{name}", f"zetcd: {self._label} {name}".replace("  ", " "))

    def _reap(self) -> None:
        while self._children:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if pid == 0:
                return
            del self._children[pid]
            self._report(EventKind.EXITED, pid, os.waitstatus_to_exitcode(status))

    def _report(self, kind: EventKind, key: int, value: int) -> None:
        self._link.send(_EVENT.pack(kind, key, value))


def _on_sigchld(_signal: int, _frame: object) -> None:
    """Do nothing, because Python has already written the signal to the wakeup file descriptor."""
