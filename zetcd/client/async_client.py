"""The asyncio client. Multiple tasks can use it concurrently without blocking each other.

ZeroMQ signals input through a single edge-triggered file descriptor. The descriptor becomes readable once per state
change, and any send or receive may consume that notification. The client therefore checks for input after every send,
and keeps reading until no input remains.

Invariants
    - A client is bound to the event loop in which its first call was made.
    - All available input is read in a single pass, so a thousand responses require only one wakeup.
"""

# ruff: noqa: ASYNC109 - a timeout travels with the request, so that the server gives up too

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import cast

from zetcd.client.arguments import as_bytes, as_seconds, wrong_type
from zetcd.client.async_calls import AsyncCalls, AsyncTxn
from zetcd.client.async_watch import AsyncWatch
from zetcd.client.call import Call, closed_error
from zetcd.client.connection import RECEIVE_FRAMES_MAX, SessionState
from zetcd.client.requests import Request, Response
from zetcd.client.watch_stream import WatchStream
from zetcd.errors import Canceled, InvalidArgument, ZetcdError
lazy from zetcd.client.async_lead import lead
lazy from zetcd.client.async_lock import held_lock
lazy from zetcd.client.leadership import Candidacy, Leadership
lazy from zetcd.client.leased_lock import AsyncLeasedLock


class WrongLoop(InvalidArgument, RuntimeError):
    """Raised when the client cannot work in the running event loop. The request is not sent."""

    def __init__(self, detail: str = "") -> None:
        super().__init__(detail)
        self.number = InvalidArgument.number


class AsyncClient(AsyncCalls):
    """An asyncio client that can be shared by any number of concurrent tasks."""

    def _prepare_waiting(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        #: The file descriptors that this client has registered with the event loop.
        self._descriptors: tuple[int, ...] = ()
        self._is_turn_planned = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = float("inf")

    def close(self) -> None:
        """Close the session and its sockets, and cancel pending calls and watches."""
        self._check_fork()
        if self._session.state is SessionState.CLOSED:
            return
        self._unwatch()
        if self._timer is not None:
            self._timer.cancel()
        for waiter in self._session.close():
            if isinstance(waiter, asyncio.Future) and not waiter.done():
                waiter.set_exception(Canceled("the client was closed"))
        self._transport.send(self._session.outbox)
        self._transport.close()

    async def call_any(self, request: Request, timeout: float | None = None) -> Response:
        self._check_fork()
        self._check_open()
        call = Call(request, self._deadline(timeout))
        now = self._now()
        loop = self._loop
        assert loop is not None
        call.waiter = future = loop.create_future()
        self._session.submit(call, now)
        try:
            self._flush()
            return cast(Response, await future)
        except Canceled:
            if call.is_done:
                raise
            raise closed_error((call,)) from None
        except ZetcdError:
            raise
        except asyncio.CancelledError, Exception:
            self._session.cancel(call, time.monotonic())
            self._flush()
            raise

    def lock(
        self, name: bytes | str, *, ttl: int = 60, timeout: float | None = None
    ) -> AsyncLeasedLock:
        """Hold the lock ``name`` during an ``async with`` block, with a lease of its own that lasts ``ttl`` seconds.

        The block waits for the lock for up to ``timeout`` seconds, by default without a limit. Threads and tasks
        can share the returned object, and its holder can nest blocks. A block on a second object waits like any other.

        Raises:
            DeadlineExceeded: the lock did not become available in time.
            SessionExpired: the lease expired while waiting.
        """
        return AsyncLeasedLock(
            partial(held_lock, self, as_bytes("name", name), ttl, as_seconds(timeout))
        )

    async def lead[T](
        self,
        name: bytes | str,
        function: Callable[[Leadership], Awaitable[T]],
        *,
        value: bytes | str = b"",
        ttl: int = 20,
        grace: float | None = None,
    ) -> T:
        """Campaign in the election ``name``, and run ``function`` whenever this process leads it.

        The function is canceled ``grace`` seconds before the lease could expire (by default a fifth of ``ttl``), or
        when its key is deleted. It runs in a task of its own, which also ends before this call does.
        Once it has ended, the client campaigns again. If it ends by itself, the client resigns, and returns its
        result or raises its error.
        """
        if not callable(function):
            raise wrong_type("function", function, "an async function")
        return await lead(self, Candidacy(name, value, ttl, grace), function)

    async def wait(self, seconds: float) -> None:
        """Sleep without blocking other tasks."""
        await asyncio.sleep(seconds)

    async def _wait_readable(
        self, stream: WatchStream, until: float, *, is_opening: bool = False
    ) -> None:
        self._check_open()
        loop = asyncio.get_running_loop()
        stream.waiter = waiter = loop.create_future()
        timer = None
        if until != float("inf"):
            timer = loop.call_later(max(until - time.monotonic(), 0.0), _wake, waiter)
        try:
            await waiter
        finally:
            if timer is not None:
                timer.cancel()

    def _end_watch(self, stream: WatchStream) -> None:
        if self._session.state is not SessionState.CLOSED:
            self._session.watches.close(stream)
            self._flush()
        _wake(stream.waiter)

    # --- event handling ---------------------------------------------------------------------------

    def _now(self) -> float:
        """Return the current time. Also bind to the event loop and check whether the session expired while idle."""
        if (loop := asyncio.get_running_loop()) is not self._loop:
            self._bind(loop)
        now = time.monotonic()
        self._session.wake(now, self._transport.receive)
        return now

    def _bind(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._loop is not None:
            raise WrongLoop(
                "this AsyncClient belongs to another event loop; create one client for each loop"
            )
        if type(loop).add_reader is asyncio.AbstractEventLoop.add_reader:
            raise WrongLoop(
                f"{type(loop).__name__} cannot wait for sockets; use asyncio.SelectorEventLoop"
            )
        self._loop = loop

    def _run_once(self) -> None:
        """Read all available frames and process any expired timers."""
        self._is_turn_planned = False
        session, transport = self._session, self._transport
        if session.state is SessionState.CLOSED:
            return
        number, now = transport.number, time.monotonic()
        # The order matters: frames received before a disconnect must be processed before the disconnect itself.
        loss = transport.disconnect_reason()
        frames = transport.receive()
        for frame in frames:
            if session.connection is None or session.connection.number != number:
                break
            session.receive(frame, now)
        if loss:
            session.lost(number, loss, now, has_other_keys=transport.has_other_keys)
        if now >= session.wake_at:
            session.handle_timer(now)
            if now >= session.search_at:
                session.searched(transport.search(session.members, now), now)
        if len(frames) >= RECEIVE_FRAMES_MAX:
            self._schedule_iteration()
        self._flush()

    def _schedule_iteration(self) -> None:
        if not self._is_turn_planned and self._loop is not None:
            self._is_turn_planned = True
            self._loop.call_soon(self._run_once)

    def _flush(self) -> None:
        """Open a new connection if the session has requested one, and send any queued frames."""
        session, transport = self._session, self._transport
        if session.state is SessionState.CLOSED:
            return
        connection = session.connection
        try:
            if (connection.number if connection is not None else 0) != transport.number:
                self._reconnect()
            if session.outbox:
                transport.send(session.outbox)
                session.outbox.clear()
                # Check for input, because sending may have consumed ZeroMQ's edge-triggered notification.
                self._schedule_iteration()
        finally:
            # Calls must meet their deadlines even if no socket can be opened.
            if session.completed:
                self._finish_calls()
            if session.watches.woken:
                for stream in session.watches.woken:
                    _wake(stream.waiter)
                session.watches.woken.clear()
            if session.wake_at < self._timer_at:
                self._set_timer()

    def _finish_calls(self) -> None:
        for call in self._session.completed:
            future = call.waiter
            assert isinstance(future, asyncio.Future)
            if future.done():
                continue
            if call.error is None:
                future.set_result(call.result)
            else:
                future.set_exception(call.error)
        self._session.completed.clear()

    def _reconnect(self) -> None:
        assert self._loop is not None
        self._unwatch()
        connection = self._session.connection
        if connection is None:
            self._transport.disconnect()
            return
        self._transport.open(connection.number, connection.endpoint)
        for socket in self._transport.sockets:
            descriptor = socket.fileno()
            self._descriptors += (descriptor,)
            self._loop.add_reader(descriptor, self._run_once)
        self._schedule_iteration()

    def _unwatch(self) -> None:
        for descriptor in self._descriptors:
            assert self._loop is not None
            self._loop.remove_reader(descriptor)
        self._descriptors = ()

    def _set_timer(self) -> None:
        assert self._loop is not None
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = self._session.wake_at
        pause = max(self._timer_at - time.monotonic(), 0.0)
        self._timer = self._loop.call_later(pause, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._timer_at = float("inf")
        try:
            self._run_once()
        except Exception:
            self._flush()  # Without a new timer, no call would ever time out.
            raise


def _wake(waiter: object) -> None:
    if isinstance(waiter, asyncio.Future) and not waiter.done():
        waiter.set_result(None)


__all__ = ["AsyncClient", "AsyncTxn", "AsyncWatch"]
