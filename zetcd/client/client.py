"""The blocking `Client`. Threads that are waiting for responses take turns handling the connection's I/O.

Invariants
    - The session and transport are only accessed with the mutex held, and no thread blocks while holding it.
    - Every send is followed by a read, because ZeroMQ's file descriptors are edge-triggered and a send may consume the
      notification.
    - If an exception such as `KeyboardInterrupt` interrupts I/O processing, the connection is closed, because frames
      may have been lost.
    - The client only does work while a thread is waiting on it. If it is idle for longer than the server's idle
      timeout, the next call starts a new session, and watches resume where they left off.
"""

from __future__ import annotations

import math
import time
import weakref
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from zetcd.client.arguments import WrongType, as_bytes, as_seconds, check_function
from zetcd.client.call import Call, at_deadline, closed_error
from zetcd.client.calls import Calls, Txn
from zetcd.client.connection import RECEIVE_FRAMES_MAX, SessionState
from zetcd.client.forks import keep_inherited
from zetcd.client.requests import Request, Response
from zetcd.client.waiters import Waiter, Waiters, poll
from zetcd.client.watch import Watch
from zetcd.client.watch_stream import WatchStream
from zetcd.errors import Canceled, ZetcdError
lazy from zetcd.client.lead import lead
lazy from zetcd.client.leadership import Candidacy, Leadership
lazy from zetcd.client.leased_lock import LeasedLock
lazy from zetcd.client.lock import held_lock

#: The maximum time that a call can overrun its deadline, even if an exception during I/O processing caused the session
#: to lose track of it.
_GRACE_SECONDS: Final = 1.0


class Client(Calls):
    """A thread-safe synchronous client. After a fork, the child process opens its own connection."""

    def _prepare_waiting(self) -> None:
        self._waiters = Waiters()
        weakref.finalize(self, _close_waiters, self._waiters).atexit = False
        #: Whether to read from the sockets without waiting for a notification. Set when the sockets are new or the
        #: previous read hit the frame limit.
        self._has_backlog = False
        #: The time at which the current poll will time out.
        self._poll_until = math.inf

    def close(self) -> None:
        """Close the session and its sockets, and cancel any calls and watches that other threads are waiting on."""
        with self._locked():
            if self.is_closed:
                return
            self._session.close()
            self._waiters.close()
            self._transport.send(self._session.outbox)
            self._transport.close()

    def call_any(self, request: Request, timeout: float | None = None) -> Response:
        call = Call(request, self._deadline(timeout))
        self._complete((call,))
        return call.unwrap()

    def call_many(
        self, requests: Sequence[Request], timeout: float | None = None
    ) -> list[Response | ZetcdError]:
        """Pipeline several requests, and return a response or an error for each one, in request order.

        The requests may be executed in any order.
        """
        deadline = self._deadline(timeout)
        calls: list[Call | ZetcdError] = []
        for request in requests:
            try:
                calls.append(Call(request, deadline))
            except WrongType as error:
                calls.append(error)
        self._complete([each for each in calls if isinstance(each, Call)])
        return [(each.error or each.unwrap()) if isinstance(each, Call) else each for each in calls]

    def lock(self, name: bytes | str, *, ttl: int = 60, timeout: float | None = None) -> LeasedLock:
        """Hold the lock ``name`` during a ``with`` block, with a lease of its own that lasts ``ttl`` seconds.

        The block waits for the lock for up to ``timeout`` seconds, by default without a limit. Threads and tasks
        can share the returned object, and its holder can nest blocks. A block on a second object waits like any other.

        Raises:
            DeadlineExceeded: the lock did not become available in time.
            SessionExpired: the lease expired while waiting.
        """
        return LeasedLock(
            partial(held_lock, self, as_bytes("name", name), ttl, as_seconds(timeout))
        )

    def lead[T](
        self,
        name: bytes | str,
        function: Callable[[Leadership], T],
        *,
        value: bytes | str = b"",
        ttl: int = 20,
        grace: float | None = None,
    ) -> T:
        """Campaign in the election ``name``, and call ``function`` whenever this process leads it.

        The function is canceled ``grace`` seconds before the lease could expire (by default a fifth of ``ttl``), or
        when its key is deleted. It runs in this thread, and must return once `Leadership.canceled` is set.
        Once it has ended, the client campaigns again. If it ends by itself, the client resigns, and returns its
        result or raises its error.
        """
        check_function("function", function)
        return lead(self, Candidacy(name, value, ttl, grace), function)

    def wait(self, seconds: float) -> None:
        """Sleep while continuing to service the session and its watches."""
        self._wait_for(lambda: False, time.monotonic() + as_seconds(seconds, field="seconds"))

    def _wait_readable(
        self, stream: WatchStream, until: float, *, is_opening: bool = False
    ) -> None:
        self._wait_for(lambda: stream.is_readable or (is_opening and stream.is_created), until)

    def _end_watch(self, stream: WatchStream) -> None:
        if not self.is_closed:
            self._session.watches.close(stream)
            self._flush()
            self._waiters.notify()

    def _complete(self, calls: Sequence[Call]) -> None:
        """Send the calls and wait for all of them to complete."""
        try:
            for call in calls:
                self._submit(call)
            for call in calls:
                self._wait_for(lambda: call.is_done, call.deadline + _GRACE_SECONDS)  # noqa: B023 - used at once
                if not call.is_done:
                    self._expire(call)
        except BaseException as error:
            if isinstance(error, Canceled) and self.is_closed:
                raise closed_error(calls) from None
            with self._locked():
                if not self.is_closed:
                    for call in calls:
                        self._session.cancel(call, time.monotonic())
                    self._flush()
            raise

    def _expire(self, call: Call) -> None:
        with self._locked():
            self._check_open()
            self._run_once()
            if not call.is_done:
                call.error = at_deadline(call.timeout_error(None))
                self._session.cancel(call, time.monotonic())
            self._flush()

    def _submit(self, call: Call) -> None:
        with self._locked():
            self._check_open()
            session = self._session
            waiters = self._waiters
            now = self._now()
            # First, process any frames received since the last call, because they may show that the session has been
            # closed.
            if session.state is SessionState.READY and not waiters.polling:
                is_turn_due = now >= self._due_at() or poll(waiters.watched, 0)
                waiters.owner.halt_if_inherited()
                if is_turn_due:
                    self._run_once()
            session.submit(call, now)
            self._flush()

    def _wait_for(self, is_over: Callable[[], bool], until: float) -> None:
        """Block until ``is_over`` returns true or the time ``until`` is reached.

        While waiting, handle the session's I/O unless another thread is already doing so.
        """
        mutex = self._locked()
        waiters = self._waiters
        waiter = Waiter(is_over)
        is_turn_due = is_late = False
        try:
            while True:
                with mutex:
                    waiters.leave(waiter)
                    if is_turn_due and not self.is_closed:
                        self._run_once()
                        self._flush()
                    if is_over() or is_late:
                        return
                    self._check_open()
                    if is_polling := waiters.enter(waiter):
                        self._poll_until = min(self._due_at(), until)
                    descriptors = (waiters.descriptor, *waiters.watched)
                if is_polling:
                    poll(descriptors, self._poll_until - time.monotonic())
                is_turn_due = is_polling or not waiter.sleep(until - time.monotonic())
                waiters.owner.halt_if_inherited()
                is_late = time.monotonic() >= until
        finally:
            with mutex:
                waiters.finish(waiter)

    # --- event handling (the mutex must be held) ----------------------------------------------------

    def _now(self) -> float:
        now = time.monotonic()
        self._session.wake(now, self._transport.receive)
        return now

    def _due_at(self) -> float:
        """Return the time at which the session must next be serviced, even if no input arrives."""
        return 0.0 if self._has_backlog else self._session.wake_at

    def _run_once(self) -> None:
        """Read the available frames and process any expired timers."""
        session = self._session
        transport = self._transport
        now = time.monotonic()
        self._has_backlog = False
        try:
            # The order matters: frames received before a disconnect must be processed before the disconnect itself.
            loss = transport.disconnect_reason()
            self._read(now)
            if loss:
                session.lost(transport.number, loss, now, has_other_keys=transport.has_other_keys)
            if now >= session.wake_at:
                session.handle_timer(now)
                if now >= session.search_at:
                    session.searched(transport.search(session.members, now), now)
        except BaseException:
            self._recover()
            raise

    def _recover(self) -> None:
        """Reconnect after an exception, so that watches resume and unacknowledged writes are fenced."""
        if not self.is_closed:
            self._session.interrupted(time.monotonic())
            self._reconnect()

    def _read(self, now: float) -> None:
        session, number = self._session, self._transport.number
        frames = self._transport.receive()
        self._has_backlog |= len(frames) >= RECEIVE_FRAMES_MAX
        for frame in frames:
            if session.connection is None or session.connection.number != number:
                break
            session.receive(frame, now)

    def _flush(self) -> None:
        """Carry out the session's pending actions, and wake the affected threads."""
        session = self._session
        transport = self._transport
        waiters = self._waiters
        while session.state is not SessionState.CLOSED:
            try:
                if (session.connection.number if session.connection else 0) != transport.number:
                    self._reconnect()
                if not session.outbox:
                    break
                frames = session.outbox.copy()
                session.outbox.clear()
                transport.send(frames)
                if transport.is_edge_triggered:
                    self._read(time.monotonic())
            except BaseException:
                self._recover()
                raise
        if session.completed or session.watches.woken:
            session.completed.clear()
            session.watches.woken.clear()
            waiters.notify()
        if waiters.polling and self._due_at() < self._poll_until:
            waiters.interrupt_poll()

    def _reconnect(self) -> None:
        connection = self._session.connection
        if connection is None:
            self._transport.disconnect()
        else:
            self._transport.open(connection.number, connection.endpoint)
        self._has_backlog = True
        self._waiters.watch(each.fileno() for each in self._transport.sockets)


def _close_waiters(waiters: Waiters) -> None:
    """Close the sockets of a client that was garbage-collected."""
    if waiters.owner.is_parent:
        keep_inherited(waiters)
    else:
        waiters.close()


__all__ = ["Client", "Txn", "Watch"]
