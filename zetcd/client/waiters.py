"""Coordinates threads that are waiting on the same client.

One thread polls the sockets while the others sleep until they are woken.

Because of the leader/followers pattern, a single-threaded program never incurs a thread switch. Everything except
`poll` and `Waiter.sleep` is called with the client's mutex held.
"""

from __future__ import annotations

import contextlib
import select
import socket
import threading
from collections.abc import Callable, Iterable
from typing import Final

from zetcd.client.forks import OwnerProcess
from zetcd.common.deferred import DEFERRED

__lazy_modules__ = DEFERRED

import zmq

#: How long a thread sleeps before it drives the session itself, in case the polling thread is blocked in a signal
#: handler.
_PAUSE_SECONDS_MAX: Final = 1.0
_POLLIN: Final = 1


def poll(descriptors: Iterable[int], seconds: float) -> bool:
    """Wait up to ``seconds`` for input, and return whether any is available."""
    # select.poll is not available on Windows. ZeroMQ's poller has the same interface and the same POLLIN value.
    poller = (getattr(select, "poll", None) or zmq.Poller)()
    for each in descriptors:
        poller.register(each, _POLLIN)
    # Round up, because waking too early would waste a loop iteration.
    return bool(poller.poll(int(min(seconds, _PAUSE_SECONDS_MAX) * 1000) + 1 if seconds > 0 else 0))


class Waiter:
    """Represents a thread that is waiting for a condition to become true."""

    __slots__ = ("_wakeup_lock", "is_done", "thread")

    def __init__(self, is_done: Callable[[], bool]) -> None:
        self.is_done = is_done
        self.thread = threading.get_ident()
        self._wakeup_lock = threading.Lock()
        self._wakeup_lock.acquire()

    def sleep(self, seconds: float) -> bool:
        """Sleep for up to ``seconds``, and return whether `wake` was called."""
        return self._wakeup_lock.acquire(timeout=min(max(seconds, 0), _PAUSE_SECONDS_MAX))

    def wake(self) -> None:
        """Wake the thread. If it is not sleeping, its next sleep returns immediately."""
        if self._wakeup_lock.locked():
            self._wakeup_lock.release()


class Waiters:
    """The set of threads that are waiting on a client.

    Invariant: whenever threads are waiting, one of them is polling or has been woken to take over polling.
    """

    def __init__(self) -> None:
        self.owner = OwnerProcess()
        #: The waiters that are currently polling. There is at most one, unless a signal handler calls the client from
        #: the polling thread.
        self.polling: list[Waiter] = []
        self._sleeping: dict[Waiter, None] = {}
        #: Writing a byte to this socket pair interrupts the poll.
        self._reader, self._writer = socket.socketpair()
        self._reader.setblocking(False)  # noqa: FBT003
        self.descriptor = self._reader.fileno()
        self._is_interrupted = False
        self._is_closed = False
        #: Duplicates of the connection's file descriptors. They stay open while a thread polls them, even if another
        #: thread closes the connection, because gevent aborts the process when it polls a closed descriptor.
        self.watched: tuple[int, ...] = ()
        self._retired: list[int] = []

    def watch(self, descriptors: Iterable[int]) -> None:
        """Poll ``descriptors`` instead of those of the previous connection."""
        previous, self.watched = self.watched, ()
        self._retired += previous
        self._close_retired()
        for each in descriptors:
            self.watched += (socket.dup(each),)
        self.interrupt_poll()

    def _close_retired(self) -> None:
        while self._retired and not self.polling:
            socket.close(self._retired.pop())

    def enter(self, waiter: Waiter) -> bool:
        """Register a thread that is about to wait, and return whether it should poll rather than sleep."""
        if self.polling and self.polling[0].thread != waiter.thread:
            self._sleeping[waiter] = None
            return False
        if self._is_interrupted:
            self._is_interrupted = False
            with contextlib.suppress(BlockingIOError):
                self._reader.recv(64)
        self.polling.append(waiter)
        return True

    def leave(self, waiter: Waiter) -> None:
        """Record that a thread has stopped polling or sleeping."""
        if waiter in self.polling:
            self.polling.remove(waiter)
            self._close_retired()
            self.interrupt_poll()
        else:
            self._sleeping.pop(waiter, None)

    def finish(self, waiter: Waiter) -> None:
        """Unregister a thread that has finished waiting, and hand polling over to another thread."""
        self.leave(waiter)
        if self._is_closed:
            self.close()
        elif self._sleeping and not self.polling:
            next(reversed(self._sleeping)).wake()

    def notify(self) -> None:
        """Wake the threads whose conditions have been met."""
        for waiter in tuple(self._sleeping):
            if waiter.is_done():
                waiter.wake()
        if self.polling and self.polling[-1].is_done():
            self.interrupt_poll()

    def interrupt_poll(self) -> None:
        """Wake the polling thread so that it rechecks the session."""
        if self.polling and not self._is_interrupted:
            self._is_interrupted = True
            self._writer.send(b"\0")

    def close(self) -> None:
        """Wake all threads, and close the sockets as soon as no thread is polling them."""
        self._is_closed = True
        for waiter in self._sleeping:
            waiter.wake()
        self.watch(())
        if not self.polling:
            self._reader.close()
            self._writer.close()
