"""Finishes a write that the fast path has sent, but has not seen succeed.

A client session is shown what the member has sent so far, as if it had made the two calls itself, and then takes over
the connection. So the session alone decides what an answer or a silence means, and whether the write may be repeated.

Invariant: this module sends no call on that connection. A write is repeated only if the session would repeat it.
"""

from __future__ import annotations

import time
from random import Random
from typing import Final

from zetcd.api.http2.codes import ConnectionFault
from zetcd.client import ClientOptions
from zetcd.client.call import Call, at_deadline
from zetcd.client.grpc.carrier import why_lost
from zetcd.client.grpc.connection import Connection
from zetcd.client.grpc.translation import GrpcAdapter
from zetcd.client.requests import Request, Response
from zetcd.client.session import ClientSession
from zetcd.commands.zetcdctl.cli import Cli
from zetcd.commands.zetcdctl.quick_grpc import SentWrite
from zetcd.errors import NotConnected

#: Even after the deadline, a response that arrived while this module was loading is read.
_WAIT_SECONDS_MIN: Final = 0.001
_READ_BYTES: Final = 1 << 16


def finish_write[T: Response](cli: Cli, sent: SentWrite, request: Request, kind: type[T]) -> T:
    """Return the response to ``request``, which ``sent`` has carried.

    Raises:
        ZetcdError: the error that the regular client would have raised, had it sent the request.
    """
    call = Call(request, sent.deadline)
    with sent.connection:
        _Takeover(cli.options(), sent, call).wait()
    if call.is_done:
        response = call.unwrap()
        assert isinstance(response, kind)
        return response
    cli.spent_seconds = cli.flags.command_timeout - (sent.deadline - time.monotonic())
    try:
        return cli.client.call(request, kind)
    except NotConnected as error:
        raise at_deadline(call.timeout_error(error)) from error


class _Takeover:
    """A session that continues the fast path's connection."""

    def __init__(self, options: ClientOptions, sent: SentWrite, call: Call) -> None:
        self._sent, self._call = sent, call
        self._session = ClientSession(options, Random())  # noqa: S311 - jitter
        self._http2 = Connection(authority="", scheme="", agent="")
        self._adapter = GrpcAdapter(self._http2)
        self._session.submit(call, sent.sent_at)
        self._receive(b"", sent.sent_at)
        self._receive(sent.handshake, sent.sent_at)
        assert call.is_sent, "the session needs more than the fast path's handshake"

    def wait(self) -> None:
        """Return once the call is done, or the member has said that it had no effect."""
        sent, session = self._sent, self._session
        try:
            self._receive(sent.handled, time.monotonic())
            self._http2.output.clear()  # The fast path has sent all of this.
            self._receive(sent.unhandled, time.monotonic())
            while self._is_pending() and sent.loss is None and self._exchange():
                if self._is_pending() and (now := time.monotonic()) >= session.wake_at:
                    session.handle_timer(now)
                    self._receive(b"", now)
            reason = why_lost(sent.loss)
        except OSError as error:
            reason = why_lost(error)
        except ConnectionFault as error:
            reason = error.reason
        if self._is_pending():
            session.lost(session.connections_count, reason, time.monotonic())

    def _is_pending(self) -> bool:
        return self._call.is_sent and not self._call.is_done

    def _exchange(self) -> bool:
        """Send pings and the rest of a large value, and read until the next timer. Return False at the end of input."""
        connection, output = self._sent.connection, self._http2.output
        connection.settimeout(max(self._session.wake_at - time.monotonic(), _WAIT_SECONDS_MIN))
        if output:
            connection.sendall(output)
            output.clear()
        try:
            data = connection.recv(_READ_BYTES)
        except TimeoutError:
            return True
        self._receive(data, time.monotonic())
        return bool(data)

    def _receive(self, data: bytes, now: float) -> None:
        session = self._session
        for frame in self._adapter.receive(data):
            session.receive(frame, now)
        self._adapter.send(session.outbox)
        session.outbox.clear()
