"""The synchronous client: waits for one thing at a time, serves its session meanwhile.

Invariants
    - One thread per client. Nothing happens between calls: a client that did nothing for longer than
      the server's patience begins a new session with its next call, and watches resume where they were.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

import zmq

from zetcd.client.call import Call
from zetcd.client.calls import Calls, Txn
from zetcd.client.connection import SessionState
from zetcd.client.requests import Request, Response
from zetcd.client.watch import Watch
from zetcd.client.watch_stream import WatchStream
from zetcd.errors import ZetcdError


class Client(Calls):
    """A synchronous client; use one per thread, best as a context manager."""

    #: Polls the sockets of the connection.
    _poller: zmq.Poller

    def close(self) -> None:
        """Say goodbye and close the sockets; the client cannot be used afterwards."""
        if self._session.state is SessionState.CLOSED:
            return
        self._session.close()
        self._transport.send(self._session.outbox)
        self._transport.close()

    def call_any(self, request: Request, timeout: float | None = None) -> Response:
        """Send a request, return its response."""
        call = self._submit(request, self._deadline(timeout))
        try:
            while not call.is_done:
                self._turn(float("inf"))
        except BaseException:
            self._session.cancel(call, time.monotonic())
            self._flush()
            raise
        return call.unwrap()

    def call_many(
        self, requests: Sequence[Request], timeout: float | None = None
    ) -> list[Response | ZetcdError]:
        """Send many requests without waiting in between; return what each came to, in order.

        They may be executed in any order.
        """
        deadline = self._deadline(timeout)
        calls = [self._submit(request, deadline) for request in requests]
        try:
            for call in calls:
                while not call.is_done:
                    self._turn(float("inf"))
        except BaseException:
            now = time.monotonic()
            for call in calls:
                self._session.cancel(call, now)
            self._flush()
            raise
        return [call.error if call.error is not None else call.unwrap() for call in calls]

    def wait(self, seconds: float) -> None:
        """Let time pass while the session is served."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self._turn(until)

    def _wait_news(self, stream: WatchStream, until: float) -> None:
        self._turn(until)

    def _end_watch(self, stream: WatchStream) -> None:
        if self._session.state is not SessionState.CLOSED:
            self._session.watches.close(stream)
            self._flush()

    # --- turns ------------------------------------------------------------------------------------

    def _now(self) -> float:
        now = time.monotonic()
        self._session.wake(now)
        return now

    def _submit(self, request: Request, deadline: float) -> Call:
        call = Call(request, deadline)
        now = self._now()
        session = self._session
        if session.state is SessionState.READY:
            # What came since the last call may be the end of the session.
            self._receive(now)
        session.submit(call, now)
        self._flush()
        return call

    def _turn(self, until: float) -> None:
        """Wait for input, the session's timer or ``until``, then do what is due."""
        session = self._session
        self._flush()
        if not session.completed and not session.watches.woken:
            now = time.monotonic()
            pause = max(min(session.wake_at, until) - now, 0.0)
            if self._transport.number:
                # Rounded up: waking too early would mean to turn without anything to do.
                self._poller.poll(None if pause == float("inf") else int(pause * 1000) + 1)
            else:
                time.sleep(min(pause, 60.0))
        self._receive(time.monotonic())
        session.completed.clear()
        session.watches.woken.clear()
        self._flush()

    def _receive(self, now: float) -> None:
        session, transport = self._session, self._transport
        number = transport.number
        # In this order: what arrived before the end of the connection counts.
        loss = transport.loss()
        for frame in transport.receive():
            if session.connection is None or session.connection.number != number:
                break
            session.receive(frame, now)
        if loss:
            session.lost(number, loss, now)
        if now >= session.wake_at:
            session.handle_timer(now)

    def _flush(self) -> None:
        """Do what the session asks for."""
        session, transport = self._session, self._transport
        connection = session.connection
        if (connection.number if connection else 0) != transport.number:
            if connection is None:
                transport.shut()
            else:
                transport.open(connection.number, connection.endpoint)
                self._poller = zmq.Poller()
                for socket in transport.sockets:
                    self._poller.register(socket, zmq.POLLIN)
        if session.outbox:
            transport.send(session.outbox)
            session.outbox.clear()


__all__ = ["Client", "Txn", "Watch"]
