"""The HTTP/1.1 transport, which is driven in the same way as `zetcd.gateway.transport.grpc.Transport`.

JSON gateway calls produce the same events as gRPC calls and use the same response methods, so the application does not
need to know which protocol a call uses. HTTP call tokens are always greater than `HTTP_TOKENS`.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from functools import partial
from typing import Final

from zetcd.common.defects import Defects
from zetcd.errors import Code
from zetcd.gateway.transport.grpc import OK, GrpcStatus, Output, SendResult, Writable
from zetcd.gateway.transport.http import backlog
from zetcd.gateway.transport.http.connection import HttpConnection, HttpEvent, HttpShared
from zetcd.gateway.transport.http.exchange import Binding, Exchange, HttpResponse
from zetcd.gateway.transport.http.json_writer import STEP_BYTES
from zetcd.gateway.transport.http.options import HttpOptions, ListenerKind
from zetcd.gateway.transport.http.reading import (
    continue_reading,
    expire,
    fail,
    on_disconnect,
    receive,
    release,
    retry_switch,
)
from zetcd.gateway.transport.http.writing import (
    begin_message,
    finish_call,
    line_in_steps,
    part_in_steps,
    respond,
    respond_in_steps,
    respond_to_call,
    send_line,
)

#: The memory overhead of each queued job, in bytes.
_JOB_BYTES: Final = 512


class HttpTransport:
    """Manages a process's HTTP/1.1 connections.

    Invariants:
        - Connection numbers and tokens are never reused.
        - A connection number is no longer valid after `lost` is called or the final `Output` is returned.
    """

    def __init__(
        self,
        bindings: Mapping[str, Binding],
        endpoints: Mapping[ListenerKind, frozenset[str]],
        options: HttpOptions | None = None,
        defects: Defects | None = None,
    ) -> None:
        """Serve the JSON calls in ``bindings``. Requests for ``endpoints`` are passed to the application."""
        self.options = options or HttpOptions()
        self._shared = HttpShared(self.options, bindings, endpoints, defects or Defects())
        self._connections: dict[int, HttpConnection] = {}
        self._last_number = 0
        #: Whether the JSON translation jobs are suspended.
        self.is_suspended = False
        #: Counters for status and metrics.
        self.received_bytes = 0
        self.sent_bytes = 0

    # --- connections ------------------------------------------------------------------------------

    @property
    def handshake_timeout(self) -> float:
        """The TLS handshake timeout, in seconds."""
        return self.options.handshake_timeout

    def set_auth_enabled(self, *, is_guarded: bool) -> None:
        """Record whether authentication is enabled."""
        self._shared.is_auth_enabled = is_guarded

    def connect(
        self,
        now: float,
        surface: ListenerKind = ListenerKind.CLIENT,
        *,
        is_secure: bool = False,
        has_user: bool = False,
    ) -> int | None:
        """Register a new connection. Return its number, or None if there are too many connections.

        Args:
            now: the monotonic time in seconds.
            surface: the set of paths that the listener serves.
            is_secure: whether the connection uses TLS.
            has_user: whether the client's certificate would identify a user over gRPC.
        """
        if len(self._connections) >= self.options.connections_max:
            self._shared.refusals["connections"] += 1
            return None
        self._shared.now = now
        self._last_number += 1
        connection = HttpConnection(self._last_number, self._shared, surface, is_secure=is_secure)
        connection.has_user = has_user
        self._connections[connection.number] = connection
        connection.set_timer()
        return connection.number

    def receive(self, number: int, data: bytes, now: float) -> bytes | None:
        """Process received data. This always returns None, because no other protocol can take over the connection."""
        self._shared.now = now
        connection = self._connections.get(number)
        if connection is not None:
            self.received_bytes += len(data)
            receive(connection, data)
        return None

    def end_input(self, number: int, now: float) -> None:
        """Record that a client has closed its sending half. The connection closes once nothing is left to send."""
        self._shared.now = now
        connection = self._connections.get(number)
        if connection is not None:
            connection.has_input_ended = True
            continue_reading(connection)

    def is_connected(self, number: int) -> bool:
        """Return whether a connection is open."""
        return number in self._connections

    def is_web_socket(self, number: int) -> bool:
        """Return whether a connection has switched to WebSocket."""
        connection = self._connections.get(number)
        return connection is not None and connection.frames is not None

    def lost(self, number: int) -> None:
        """Remove a connection whose socket has closed, and terminate its call."""
        connection = self._connections.pop(number, None)
        if connection is not None:
            on_disconnect(connection)
            self._shared.dirty.pop(number, None)

    def pause(self, number: int, now: float) -> None:
        """Pause output because the socket's write buffer is full."""
        connection = self._connections.get(number)
        if connection is not None and not connection.is_paused:
            self._shared.now = now
            connection.is_paused = True
            connection.paused_at = now
            connection.set_timer()

    def record_reading(self, number: int, now: float) -> None:
        """Record that the client of a paused connection has read some of the socket's buffer."""
        connection = self._connections.get(number)
        if connection is not None:
            connection.paused_at = now
            connection.sent_bytes += 1

    def resume(self, number: int) -> None:
        """Resume output after the socket's write buffer has drained."""
        connection = self._connections.get(number)
        if connection is not None:
            connection.is_paused = False
            self._shared.dirty[number] = connection
            backlog.wake(connection)

    def drain(self, now: float, grace_seconds: float) -> None:
        """Close idle connections immediately, and close the rest once they have sent their current response."""
        self._shared.now = now
        self._shared.is_draining = True
        for connection in list(self._connections.values()):
            if connection.exchange is None:
                connection.close()

    def drain_connection(self, token: int) -> None:
        """Close a call's connection once the response has been sent."""
        found = self._find(token)
        if found is not None:
            found[1].is_last = True

    def refuse(self, token: int, status: GrpcStatus) -> None:
        """Reject a call that the client should retry at another member."""
        found = self._find_unfinished(token)
        if found is not None and found[1].request.header("user-agent").startswith("Patroni"):
            # Patroni 4.0.5 and earlier leave a member after a transport error, but not after an HTTP error.
            found[0].close()
        else:
            self.finish(token, status)

    @property
    def is_drained(self) -> bool:
        """Whether draining is complete.

        This means that all requests in progress have been delivered to the application and no JSON translation is
        pending.
        """
        if self.has_events or self.has_jobs:
            return False
        exchanges = (connection.exchange for connection in self._connections.values())
        return all(each.has_ended or each.splitter is not None for each in exchanges if each)

    # --- events for the application ---------------------------------------------------------------

    def take_events(self) -> list[HttpEvent]:
        """Return and clear the pending events, oldest first."""
        shared = self._shared
        events, shared.events = shared.events, []
        return events

    @property
    def has_events(self) -> bool:
        """Whether there are pending events for `take_events` to return."""
        return bool(self._shared.events)

    # --- responses from the application -----------------------------------------------------------

    def respond(self, token: int, response: HttpResponse) -> None:
        """Respond to a request for an HTTP endpoint. This does nothing if the client has disconnected."""
        found = self._find(token)
        if found is not None:
            respond(*found, response)
            continue_reading(found[0])

    def respond_unary(self, token: int, message: bytes) -> None:
        """Send a single response message and status OK. This does nothing if the call has ended."""
        found = self._find_unfinished(token)
        if found is None:
            return
        if self._is_quick(found[0], message):
            respond_to_call(*found, message)
            continue_reading(found[0])
        else:
            found[1].is_finished = True
            backlog.add(found[0], respond_in_steps(*found, message), len(message))

    def finish(self, token: int, status: GrpcStatus = OK) -> None:
        """Finish a call once its queued output has been sent. This does nothing if the call has already ended."""
        found = self._find_unfinished(token)
        if found is None:
            return
        if (parts := found[0].parts) is not None and status.code is Code.OK:
            found[0].drop_backlog()
            self.respond_unary(token, b"".join(parts))
        elif found[0].backlog:
            found[1].is_finished = True
            backlog.add(found[0], backlog.once(partial(finish_call, *found, status)), 0)
        else:
            finish_call(*found, status)
            continue_reading(found[0])

    def send(self, token: int, message: bytes) -> SendResult:
        """Send one message of a streaming response."""
        found = self._find_unfinished(token)
        if found is None:
            return SendResult.GONE
        if self._is_full(*found):
            return SendResult.FULL
        if self._is_quick(found[0], message):
            send_line(*found, message)
        else:
            backlog.add(found[0], line_in_steps(*found, message), len(message) + _JOB_BYTES)
        return SendResult.TAKEN

    def begin_message(self, token: int, length: int) -> SendResult:
        """Start a unary response of ``length`` bytes. Use `send_part` to supply the contents."""
        found = self._find_unfinished(token)
        if found is None:
            return SendResult.GONE
        begin_message(*found, length)
        return SendResult.TAKEN

    def send_part(self, token: int, part: bytes) -> SendResult:
        """Send the next part of the current message."""
        found = self._find_unfinished(token)
        if found is None:
            return SendResult.GONE
        if found[0].parts is not None:
            found[0].parts.append(part)
            return SendResult.TAKEN
        if self._is_full(*found):
            return SendResult.FULL
        backlog.add(found[0], part_in_steps(*found, part), len(part) + _JOB_BYTES)
        return SendResult.TAKEN

    def _is_quick(self, connection: HttpConnection, message: bytes) -> bool:
        """Return whether a message can be translated immediately instead of as a job."""
        has_time = self._shared.iteration_work < backlog.ITERATION_WORK_MAX
        return has_time and len(message) <= STEP_BYTES and not connection.backlog

    def send_headers(self, token: int) -> None:
        """Do nothing, because the HTTP status is not known until the first message."""

    def hold(self, token: int) -> None:
        """Pause delivery of a client's messages. A limited amount of data is buffered in the meantime."""
        found = self._find(token)
        if found is not None:
            found[1].is_held = True

    def release(self, token: int) -> None:
        """Resume message delivery on a stream that was paused by `hold`."""
        found = self._find(token)
        if found is not None and found[1].is_held:
            release(*found)

    def hold_call(self, token: int, size: int) -> bool:
        """Count a queued call's ``size`` bytes against the memory limit. Return False if the limit is exceeded."""
        if self._shared.body_bytes + size > self.options.process_body_bytes_max:
            return False
        self._shared.body_bytes += size
        return True

    def release_call(self, token: int, size: int) -> None:
        """Release the memory reserved by `hold_call`, even if the call has already ended."""
        self._shared.body_bytes -= size

    def connection_call_count(self, token: int) -> int:
        """Return the number of open calls on the same connection as the given call."""
        return 1

    @property
    def refusals(self) -> Mapping[str, int]:
        """The number of calls or connections terminated by each limit."""
        return self._shared.refusals

    def queued_bytes(self, token: int) -> int:
        """Return the size of a call's queued output, or 0 if the call has ended."""
        found = self._find(token)
        return 0 if found is None else found[0].queued_bytes

    def can_accept_response(self, token: int, now: float, *, is_small: bool = False) -> bool:
        """Always return True, because an HTTP/1.1 connection handles only one request at a time."""
        return True

    def consumed_bytes(self, token: int) -> int:
        """Return a counter that increases as the call's client reads."""
        found = self._find(token)
        return 0 if found is None else found[0].sent_bytes

    # --- socket output ----------------------------------------------------------------------------

    @property
    def has_output(self) -> bool:
        """Whether there may be pending output for `take_output` to return."""
        return bool(self._shared.dirty or self._shared.busy)

    @property
    def has_jobs(self) -> bool:
        """Whether any JSON translation jobs are pending."""
        return bool(self._shared.busy)

    def take_output(self) -> list[Output]:
        """Return one chunk of output for each connection."""
        shared = self._shared
        if not self.is_suspended:
            backlog.work(shared, _after_jobs)
        self._shed()
        dirty, shared.dirty = shared.dirty, {}
        outputs: list[Output] = []
        for number, connection in dirty.items():
            if connection.is_paused and not connection.is_done:
                continue
            if connection.output or connection.is_closed:
                is_ending = connection.is_done or connection.is_lingering
                data = connection.take_output(
                    sys.maxsize if is_ending else self.options.iteration_bytes_max
                )
                if connection.output:
                    shared.dirty[number] = connection
                self.sent_bytes += len(data)
                outputs.append(Output(number, data, connection.is_done))
            if connection.is_done:
                self._connections.pop(number, None)
            self._notify_writable(connection)
        return outputs

    # --- timers -----------------------------------------------------------------------------------

    def next_timer(self) -> float | None:
        """Return the time at which `handle_timer` should next be called, or None if no timer is set."""
        times = (self._shared.deadlines.next_due(), self._shared.timers.next_due())
        return min((time for time in times if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Handle expired deadlines and connection timeouts."""
        shared = self._shared
        shared.now = now
        for token in shared.deadlines.take_due(now):
            found = self._find(token)
            if found is not None:
                expire(*found)
        for number in shared.timers.take_due(now):
            connection = self._connections.get(number)
            if connection is None:
                continue
            connection.timer_at = float("inf")
            if now >= connection.due():
                on_disconnect(connection)
                connection.close()
            else:
                retry_switch(connection)
                connection.set_timer()

    # --- metrics ----------------------------------------------------------------------------------

    @property
    def connection_count(self) -> int:
        return len(self._connections)

    @property
    def stream_count(self) -> int:
        """The number of requests that are being served."""
        return len(self._shared.open)

    @property
    def queued_bytes_total(self) -> int:
        """Total number of output bytes queued across all connections."""
        return self._shared.queued_bytes

    # --- internal helpers -------------------------------------------------------------------------

    def connection_of(self, token: int) -> int:
        """Return the connection number for a call, or 0 if the call has ended."""
        found = self._find(token)
        return 0 if found is None else found[0].number

    def _find(self, token: int) -> tuple[HttpConnection, Exchange] | None:
        connection = self._shared.open.get(token)
        if connection is None or connection.exchange is None:
            return None
        return connection, connection.exchange

    def _find_unfinished(self, token: int) -> tuple[HttpConnection, Exchange] | None:
        found = self._find(token)
        return None if found is None or found[1].is_finished else found

    def _is_full(self, connection: HttpConnection, exchange: Exchange) -> bool:
        if connection.queued_bytes <= self.options.queue_bytes_max:
            return False
        exchange.wants_writable = True
        return True

    def _notify_writable(self, connection: HttpConnection) -> None:
        """Emit `Writable` if a call previously received FULL and its queue now has space."""
        exchange = connection.exchange
        has_capacity = connection.queued_bytes <= self.options.queue_bytes_max
        if exchange is not None and exchange.wants_writable and has_capacity:
            exchange.wants_writable = False
            self._shared.events.append(Writable(exchange.token))

    def _shed(self) -> None:
        """Close the connections with the most queued output until the total is within the limit."""
        while self._shared.queued_bytes > self.options.process_queue_bytes_max:
            largest = max(self._connections.values(), key=lambda each: each.queued_bytes)
            on_disconnect(largest)
            largest.close()


def _after_jobs(connection: HttpConnection, error: Exception | None) -> None:
    if error is None:
        continue_reading(connection)
    else:
        fail(connection, error)
