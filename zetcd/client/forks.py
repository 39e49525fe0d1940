"""Lets an object detect that it was inherited through ``fork``.

The process id is checked on every use, because servers that fork from C code do not run Python's fork hooks.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable


class OwnerProcess:
    """The process that owns an object's sockets, threads and leases."""

    __slots__ = ("_mutexes", "_pid")

    def __init__(self) -> None:
        self._pid = os.getpid()
        #: One mutex per process, because an inherited mutex may be held by a thread that does not exist in the child.
        self._mutexes: dict[int, threading.Lock] = {}

    @property
    def is_parent(self) -> bool:
        """Whether the object was inherited through a fork and is still owned by a parent process."""
        return self._pid != os.getpid()

    def take_over(self, renew: Callable[[], None]) -> None:
        """Make the current process the owner. Only one thread calls ``renew``, while any others block."""
        pid = os.getpid()
        with self._mutexes.setdefault(pid, threading.Lock()):
            if self._pid != pid:
                renew()
                self._pid = pid

    def halt_if_inherited(self) -> None:
        """Never return if the process has forked. Call this after waiting.

        Under gevent, threads are greenlets, which continue in a forked child and would read from the parent's sockets.
        Raising an exception instead would run their cleanup code, which closes the parent's connections.
        """
        if self._pid != os.getpid():
            never = threading.Event()
            keep_inherited(never)
            never.wait()


def wait_in_process(event: threading.Event, seconds: float) -> bool:
    """Wait for ``event`` in a background thread that must not continue in a forked child."""
    owner = OwnerProcess()
    is_set = event.wait(seconds)
    owner.halt_if_inherited()
    return is_set


def keep_inherited(resource: object) -> None:
    """Prevent sockets inherited from the parent process from being garbage-collected.

    Closing them is unsafe, because the child may have reused their file descriptors.
    """
    _INHERITED.append(resource)


_INHERITED: list[object] = []
