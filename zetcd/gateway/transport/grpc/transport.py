"""Manages a process's gRPC connections, decoding incoming calls and encoding outgoing responses.

This module performs no I/O; the driver owns the sockets and the clock. In each event loop iteration, the driver calls
`receive` any number of times, calls `take_events`, lets the application respond, and finally calls `take_output`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from zetcd.api.http2.codes import OK, ErrorCode, GrpcStatus
from zetcd.api.http2.frames import LOW_31_BITS, PREFACE
from zetcd.api.http2.hpack import pack_field, pack_status
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.connection import (
    STREAM_ID_BITS,
    Connection,
    Protocol,
    SharedState,
    can_accept_response,
    protocol_of,
)
from zetcd.gateway.transport.grpc.events import Call, CloseReason, Event, Opened
from zetcd.gateway.transport.grpc.head import Method
from zetcd.gateway.transport.grpc.intake import (
    count_waiting,
    exceeds_memory_share,
    expire_grants,
    grant_windows,
    grants_due,
    open_connection_window,
    open_window,
)
from zetcd.gateway.transport.grpc.liveness import (
    acks_due,
    check,
    close_if_done,
    drop_unprocessed,
    release_due_acks,
    set_timer,
    start_drain,
)
from zetcd.gateway.transport.grpc.options import TransportOptions
from zetcd.gateway.transport.grpc.receiving import receive, start_http2
from zetcd.gateway.transport.grpc.sending import (
    SendResult,
    announce_end,
    begin_message,
    begin_response,
    close_connection,
    end_connection,
    end_response,
    finish,
    forget,
    has_more,
    pump,
    refuse_call,
    release_acks,
    reset,
    respond_unary,
    send,
    send_bytes,
    send_headers,
    send_part,
)
from zetcd.gateway.transport.grpc.stream import Stream

_DEADLINE_EXCEEDED = GrpcStatus(Code.DEADLINE_EXCEEDED, "context deadline exceeded")


class Output(NamedTuple):
    """The data to write to a connection in the current event loop iteration."""

    number: int
    data: bytes
    #: Whether to close the socket after writing this data. If so, the transport has already removed the connection.
    is_last: bool


class Transport:
    """Manages a process's connections and their calls. See the package docstring for usage.

    Invariants:
        - Connection numbers are never reused, so call tokens are never reused either.
        - A connection number is no longer valid after `lost` is called or the final `Output` is returned.
    """

    def __init__(self, methods: Iterable[Method], options: TransportOptions | None = None) -> None:
        """Create a transport that serves ``methods``. Calls to any other method fail with UNIMPLEMENTED."""
        self.options = options or TransportOptions()
        self.methods = tuple(methods)
        paths = {method.path.encode(): method for method in self.methods}
        assert len(paths) == len(self.methods), "method paths must be unique"
        self._shared = SharedState(self.options, paths)
        self._connections = self._shared.connections
        #: The number of calls or connections terminated by each limit.
        self.refusals = self._shared.refusals
        self._now = 0.0
        self._last_number = 0
        self._is_draining = False
        #: How many seconds to wait before sending SETTINGS on a new connection. During the delay, gRPC load balancers
        #: use other servers.
        self.handshake_delay = 0.0
        #: Byte counts across all connections, exported as ``etcd_network_client_grpc_*_bytes_total``.
        self.received_bytes = 0
        self.sent_bytes = 0

    # --- connections ----------------------------------------------------------------------------

    @property
    def handshake_timeout(self) -> float:
        """The timeout in seconds that applies separately to the TLS handshake and to the first SETTINGS frame."""
        return self.options.handshake_timeout

    def connect(self, now: float, common_name: str = "") -> int | None:
        """Register a new connection. Return its number, or None if there are too many connections.

        ``common_name`` is the common name in the client's certificate, if the certificate identifies a user.
        """
        if self._is_draining:
            return None
        if len(self._connections) >= self.options.connections_max:
            self.refusals["connections"] += 1
            return None
        self._last_number += 1
        connection = Connection(self._last_number, self._shared, now, common_name)
        self._connections[connection.number] = connection
        set_timer(connection, now + self.options.handshake_timeout, now)
        if self.handshake_delay:
            connection.silent_until = now + self.handshake_delay
            set_timer(connection, connection.silent_until, now)
        return connection.number

    def receive(self, number: int, data: bytes, now: float) -> bytes | None:
        """Process data received on a connection. The data may be split at any byte boundary.

        Returns:
            None if the client is using HTTP/2. Otherwise, all data received so far; the transport then removes the
            connection so that another protocol can take it over.
        """
        connection = self._connections.get(number)
        if connection is None or connection.is_closed:
            return None
        self.received_bytes += len(data)
        self._now = now
        if not connection.is_http2:
            connection.preface += data
            protocol = protocol_of(connection.preface)
            if protocol is Protocol.OTHER:
                self.lost(number)
                return connection.preface
            if protocol is Protocol.UNDECIDED:
                return None
            data = connection.preface[len(PREFACE) :]
            connection.preface = b""
            start_http2(connection)
        receive(connection, data, now)
        self._touch(connection)
        if connection.is_paused or connection.silent_until:
            self._check_control_backlog(connection)
        return None

    def is_connected(self, number: int) -> bool:
        """Return whether a connection is open."""
        return number in self._connections

    def lost(self, number: int) -> None:
        """Remove a connection whose socket has closed, and terminate its calls."""
        connection = self._connections.pop(number, None)
        if connection is not None:
            end_connection(connection, "connection lost")
            self._shared.dirty.pop(number, None)

    def pause(self, number: int, now: float) -> None:
        """Pause output because the socket's write buffer is full. DATA remains queued on the streams."""
        connection = self._connections.get(number)
        if connection is not None and not connection.is_paused:
            connection.is_paused = True
            connection.paused_at = now
            set_timer(connection, now + self.options.write_stall_timeout, now)

    def record_reading(self, number: int, now: float) -> None:
        """Record that the client of a paused connection has read some of the socket's buffer."""
        connection = self._connections.get(number)
        if connection is not None:
            connection.paused_at = now
            connection.reading.consumed_bytes += 1

    def resume(self, number: int) -> None:
        """Resume output after the socket's write buffer has drained."""
        connection = self._connections.get(number)
        if connection is not None:
            connection.is_paused = False
            self._touch(connection)

    def drain(self, now: float, grace_seconds: float) -> None:
        """Send GOAWAY to every client. Calls that are still open after the grace period are aborted."""
        self._is_draining = True
        for connection in list(self._connections.values()):
            start_drain(connection, now, now + grace_seconds)
            self._touch(connection)

    def delay_handshakes(self, seconds: float) -> None:
        """Delay the handshakes of new connections. A delay of 0 also completes the handshakes that are waiting."""
        if self.handshake_delay and not seconds:
            for connection in [each for each in self._connections.values() if each.silent_until]:
                connection.silent_until = 0.0
                self._touch(connection)
        self.handshake_delay = seconds

    def has_skipped_handshake(self, token: int) -> bool:
        """Return whether a call was sent without waiting for the delayed handshake, as proxies do."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        return connection is not None and connection.silent_until > 0

    def connected_at(self, token: int) -> float:
        """Return the time at which a call's connection was opened, or 0 if it has closed."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        return 0.0 if connection is None else connection.connected_at

    def round_trip(self, token: int) -> float:
        """Return an upper bound of the round-trip time to a call's client, or 0 if it is unknown."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        return 0.0 if connection is None else connection.round_trip

    def drain_connection(self, token: int, now: float, grace_seconds: float) -> None:
        """Send GOAWAY on a call's connection, and abort any of its calls that outlast the grace period."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        if connection is not None:
            start_drain(connection, now, now + grace_seconds)
            self._touch(connection)

    @property
    def is_drained(self) -> bool:
        """Whether draining is complete.

        This means that no new call can start, all requests have been delivered to the application, and no response is
        only partially sent.
        """
        if self.has_events:
            return False
        for connection in self._connections.values():
            if not connection.is_last_call_over:
                return False
            for stream in connection.streams.values():
                if stream.has_trailers or stream.part_left or not stream.is_announced:
                    return False
        return True

    def disconnect(self, number: int, reason: str) -> None:
        """Close a connection, sending ``reason`` in the GOAWAY frame."""
        connection = self._connections.get(number)
        if connection is not None:
            close_connection(connection, ErrorCode.NO_ERROR, reason)

    # --- events for the application ---------------------------------------------------------------

    def take_events(self) -> list[Event]:
        """Return the pending events. Events that belong to the same call are returned in order."""
        shared = self._shared
        events, shared.events = shared.events, []
        if shared.cancelled:
            # Drop the events for calls that were started and canceled within the same event loop iteration.
            cancelled, shared.cancelled = shared.cancelled, {}
            unseen = {
                event.token
                for event in events
                if event.token in cancelled and isinstance(event, (Call, Opened))
            }
            if unseen:
                events = [event for event in events if event.token not in unseen]
        return events

    @property
    def has_events(self) -> bool:
        """Whether there are pending events for `take_events` to return."""
        return bool(self._shared.events)

    # --- responses from the application -----------------------------------------------------------

    def respond_unary(self, token: int, message: bytes) -> None:
        """Send a single response message and status OK. This does nothing if the call has ended."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        if connection is None:
            return
        stream = connection.streams.get(token & LOW_31_BITS)
        if stream is None or stream.has_trailers:
            return
        respond_unary(connection, stream, message)
        self._shared.dirty[connection.number] = connection

    def finish(self, token: int, status: GrpcStatus = OK) -> None:
        """Finish a call once its queued output has been sent. This does nothing if the call has already ended."""
        found = self._find(token)
        if found is not None:
            finish(*found, status)
            self._touch(found[0])

    def cancel(self, token: int) -> None:
        """Reset a call's stream and discard its queued output. The application receives `Closed`."""
        found = self._find(token)
        if found is not None:
            announce_end(found[0], found[1], CloseReason.REFUSED, Code.INTERNAL)
            self.abort(token)

    def refuse_unprocessed(self, token: int) -> None:
        """Reject a call that has had no effect, so that the gRPC client retries it. Call `drain_connection` first."""
        found = self._find(token)
        if found is not None and not found[1].has_headers:
            drop_unprocessed(found[0], found[1])
            self._touch(found[0])

    def send(self, token: int, message: bytes) -> SendResult:
        """Send one message of a streaming response."""
        found = self._find(token)
        return SendResult.GONE if found is None else self._after(found[0], send(*found, message))

    def begin_message(self, token: int, length: int) -> SendResult:
        """Start a message of ``length`` bytes. It is sent incrementally with `send_part`, so it can be very large."""
        found = self._find(token)
        if found is None:
            return SendResult.GONE
        return self._after(found[0], begin_message(*found, length))

    def send_part(self, token: int, part: bytes) -> SendResult:
        """Send the next part of the current message."""
        found = self._find(token)
        return SendResult.GONE if found is None else self._after(found[0], send_part(*found, part))

    def send_headers(self, token: int) -> None:
        """Send the response headers ahead of the first message, so the client knows that its call was accepted."""
        found = self._find(token)
        if found is not None:
            send_headers(*found)
            self._touch(found[0])

    def hold(self, token: int) -> None:
        """Stop replenishing a stream's window. Messages already in transit are still delivered."""
        found = self._find(token)
        if found is not None:
            found[1].is_held = True

    def release(self, token: int) -> None:
        """Resume replenishing the window of a stream that was paused by `hold`."""
        found = self._find(token)
        if found is not None:
            found[1].is_held = False
            if not found[1].is_remote_closed:
                open_window(*found)
                self._touch(found[0])

    def hold_call(self, token: int, size: int) -> bool:
        """Count a queued call's ``size`` bytes against the memory limit. Return False if the limit is exceeded."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        if connection is None or connection.is_closed:
            return True
        if exceeds_memory_share(connection):
            return False
        count_waiting(connection, size)
        return True

    def release_call(self, token: int, size: int) -> None:
        """Release the memory reserved by `hold_call`, even if the call has already ended."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        if connection is not None and not connection.is_closed:
            count_waiting(connection, -size)
            open_connection_window(connection)
            self._touch(connection)

    def keep_windows_open(self, *, is_wanted: bool) -> None:
        """Set whether clients may keep sending while many of their calls are queued; see `intake`."""
        was_wanted, self._shared.keeps_windows_open = self._shared.keeps_windows_open, is_wanted
        if is_wanted and not was_wanted:
            for connection in self._connections.values():
                if connection.waiting_bytes and not connection.is_closed:
                    open_connection_window(connection)
                    self._touch(connection)

    def connection_call_count(self, token: int) -> int:
        """Return the number of open calls on the same connection as the given call."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        return 0 if connection is None else len(connection.streams)

    def queued_bytes(self, token: int) -> int:
        """Return the size of a call's queued output, or 0 if the call has ended."""
        found = self._find(token)
        return 0 if found is None else found[1].queued_bytes

    # --- plain HTTP requests ----------------------------------------------------------------------

    def serve_requests(self) -> None:
        """Deliver plain HTTP requests as calls to the `REQUEST` method instead of rejecting them."""
        self._shared.serves_requests = True

    def has_new_requests(self) -> bool:
        """Return whether any plain HTTP requests have arrived since the last check."""
        count, self._shared.request_count = self._shared.request_count, 0
        return count > 0

    def respond(self, token: int, status: int, headers: Iterable[tuple[bytes, bytes]]) -> None:
        """Start a plain HTTP response. Header names must be lowercase."""
        found = self._find(token)
        if found is not None:
            block = pack_status(status) + b"".join(pack_field(*field) for field in headers)
            begin_response(*found, block)
            self._touch(found[0])

    def send_bytes(self, token: int, data: bytes) -> SendResult:
        """Send a chunk of a plain HTTP response."""
        found = self._find(token)
        return SendResult.GONE if found is None else self._after(found[0], send_bytes(*found, data))

    def end_response(self, token: int) -> None:
        """Finish a plain HTTP response once its queued output has been sent."""
        found = self._find(token)
        if found is not None:
            end_response(*found)
            self._touch(found[0])

    def abort(self, token: int) -> None:
        """Abort a plain HTTP response so that the client can tell that it is incomplete."""
        found = self._find(token)
        if found is not None:
            reset(found[0], found[1].id, ErrorCode.INTERNAL_ERROR)
            forget(*found)
            self._touch(found[0])

    # --- output backpressure ----------------------------------------------------------------------

    def can_accept_response(self, token: int, now: float, *, is_small: bool = False) -> bool:
        """Return whether a response of any size can be queued for the client. If not, the caller should retry soon."""
        if self._shared.queued_bytes < self.options.connection_queue_bytes_max:
            # In the common case, nothing is queued.
            return True
        connection = self._connections.get(token >> STREAM_ID_BITS)
        return connection is None or can_accept_response(connection, now, is_small=is_small)

    def consumed_bytes(self, token: int) -> int:
        """Return a counter that changes as the call's client reads.

        Unless its own window blocks it, a call only waits for its turn, so all progress of the connection counts.
        """
        connection = self._connections.get(token >> STREAM_ID_BITS)
        if connection is None:
            return 0
        stream = connection.streams.get(token & LOW_31_BITS)
        if stream is not None and stream.queued_bytes and stream.send_window <= 0:
            return stream.sent_bytes
        return connection.reading.consumed_bytes

    # --- socket output ----------------------------------------------------------------------------

    @property
    def has_output(self) -> bool:
        """Whether there may be pending output for `take_output` to return."""
        return bool(self._shared.dirty)

    def take_output(self) -> list[Output]:
        """Return one chunk of output per connection. Large queues are sent over several event loop iterations."""
        shared = self._shared
        self._shed()
        if shared.awaiting_grant:
            grant_windows(shared, self._now)
        dirty, shared.dirty = shared.dirty, {}
        outputs: list[Output] = []
        for number, connection in dirty.items():
            if connection.is_paused and not connection.is_closed:
                continue
            if connection.silent_until and not (connection.last_stream_id or connection.is_closed):
                continue
            if connection.ready and not connection.is_closed:
                pump(connection)
            if connection.is_draining:
                close_if_done(connection)
            if connection.acks and (connection.output or not connection.streams):
                release_acks(connection)
            if connection.output or connection.is_closed:
                data = b"".join(connection.output)
                connection.output.clear()
                connection.output_bytes = 0
                self.sent_bytes += len(data)
                outputs.append(Output(number, data, connection.is_closed))
            if connection.is_closed:
                self._connections.pop(number, None)
                shared.dirty.pop(number, None)
            elif connection.ready and has_more(connection):
                shared.dirty[number] = connection
        return outputs

    # --- timers -----------------------------------------------------------------------------------

    def next_timer(self) -> float | None:
        """Return the time at which `handle_timer` should next be called, or None if no timer is set."""
        shared = self._shared
        times = (
            shared.deadlines.next_due(),
            shared.connection_timers.next_due(),
            acks_due(shared),
            grants_due(shared) if shared.awaiting_grant else None,
        )
        return min((time for time in times if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Handle the deadlines, pings and timeouts that are due."""
        for token in self._shared.deadlines.take_due(now):
            connection = self._connections.get(token >> STREAM_ID_BITS)
            stream = connection and connection.streams.get(token & LOW_31_BITS)
            if connection and stream:
                refuse_call(connection, stream, _DEADLINE_EXCEEDED, CloseReason.DEADLINE)
                self._touch(connection)
        for number in self._shared.connection_timers.take_due(now):
            connection = self._connections.get(number)
            if connection is not None:
                check(connection, now)
                self._touch(connection)
        release_due_acks(self._shared, now)
        self._now = now
        expire_grants(self._shared, now)

    # --- metrics ----------------------------------------------------------------------------------

    @property
    def connection_count(self) -> int:
        return len(self._connections)

    @property
    def stream_count(self) -> int:
        """The number of open calls."""
        return self._shared.stream_count

    @property
    def queued_bytes_total(self) -> int:
        """Total number of output bytes queued across all calls."""
        return self._shared.queued_bytes

    @property
    def assembling_bytes_total(self) -> int:
        """Total size of partially received messages across all calls."""
        return self._shared.assembling_bytes

    # --- internal helpers -------------------------------------------------------------------------

    def _find(self, token: int) -> tuple[Connection, Stream] | None:
        """Return a call's connection and stream, or None if the call can no longer send."""
        connection = self._connections.get(token >> STREAM_ID_BITS)
        stream = connection and connection.streams.get(token & LOW_31_BITS)
        if not connection or not stream or stream.has_trailers:
            return None
        return connection, stream

    def _touch(self, connection: Connection) -> None:
        self._shared.dirty[connection.number] = connection

    def _after(self, connection: Connection, sent: SendResult) -> SendResult:
        self._touch(connection)
        return sent

    def _check_control_backlog(self, connection: Connection) -> None:
        """Disconnect a peer that keeps sending requests without reading the responses."""
        if connection.output_bytes > self.options.control_bytes_max and not connection.is_closed:
            self.refusals["flood"] += 1
            end_connection(connection, "the peer is not reading")

    def _shed(self) -> None:
        """Close the connections with the most queued output until the total is within the limit."""
        limit = self.options.process_queue_bytes_max * 5 // 4
        while self._shared.queued_bytes > limit:
            largest = max(self._connections.values(), key=lambda each: each.queued_bytes)
            close_connection(largest, ErrorCode.ENHANCE_YOUR_CALM, "too much unread response data")
