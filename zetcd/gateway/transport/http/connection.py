"""Per-connection and shared state for the HTTP/1.1 transport.

This module only defines the state. The functions that modify it are in `reading` and `writing`.
"""

from __future__ import annotations

import sys
from collections import Counter, deque
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

import h11

from zetcd.common.defects import Defects
from zetcd.gateway.transport.grpc import Event
from zetcd.gateway.transport.grpc.timers import TimerWheel
from zetcd.gateway.transport.http.exchange import HTTP_TOKENS, Binding, Exchange, HttpRequest
from zetcd.gateway.transport.http.options import HttpOptions, ListenerKind

if TYPE_CHECKING:
    from zetcd.gateway.transport.http.frames import Frames

HttpEvent = Event | HttpRequest
#: A task that translates JSON incrementally and yields the cost of each step; see `backlog`.
Job = Iterator[int]
#: How soon an upgrade to WebSocket checks again whether wsproto is loaded.
_SWITCH_RETRY_SECONDS: Final = 0.02


class HttpShared:
    """State shared by all connections in a process: limits, paths, events and deadlines."""

    def __init__(
        self,
        options: HttpOptions,
        bindings: Mapping[str, Binding],
        endpoints: Mapping[ListenerKind, frozenset[str]],
        defects: Defects,
    ) -> None:
        self.options = options
        self.bindings = bindings
        self.endpoints = endpoints
        self.events: list[HttpEvent] = []
        #: Connections that may have pending output.
        self.dirty: dict[int, HttpConnection] = {}
        #: The connections that have runnable jobs.
        self.busy: dict[int, HttpConnection] = {}
        #: The amount of translation work done outside of jobs during the current event loop iteration.
        self.iteration_work = 0
        #: The total size of the messages that are being translated to JSON in memory.
        self.collecting_bytes = 0
        self.defects = defects
        #: Maps the token of each request that the application is handling to its connection.
        self.open: dict[int, HttpConnection] = {}
        self.last_token = HTTP_TOKENS
        #: Total size of incomplete request bodies across all connections.
        self.body_bytes = 0
        #: Total size of queued responses across all connections.
        self.queued_bytes = 0
        #: The current time, as passed in by the caller.
        self.now = 0.0
        self.is_draining = False
        #: The number of calls or connections terminated by each limit.
        self.refusals: Counter[str] = Counter()
        #: Whether authentication is enabled.
        self.is_auth_enabled = False
        #: Deadline timers, keyed by call token.
        self.deadlines: TimerWheel[int] = TimerWheel()
        #: Timers for each connection's next timeout check, keyed by connection number.
        self.timers: TimerWheel[int] = TimerWheel()


class HttpConnection:
    """An HTTP/1.1 connection. Requests are served one at a time.

    Invariants:
        - `exchange` is the request whose response has not been completed yet, if there is one.
        - Once `is_closed` is set, the only remaining work is to flush `output`. Once `is_lingering` is set, all input
          is ignored.
    """

    def __init__(
        self, number: int, shared: HttpShared, listener_kind: ListenerKind, *, is_secure: bool
    ) -> None:
        self.number = number
        self.shared = shared
        self.listener_kind = listener_kind
        #: Whether the connection uses TLS.
        self.is_secure = is_secure
        #: Whether the client's certificate would identify a user over gRPC.
        self.has_user = False
        self.machine = h11.Connection(
            h11.SERVER, max_incomplete_event_size=shared.options.header_bytes_max
        )
        self.exchange: Exchange | None = None
        #: Replaces h11 once the client has switched to WebSocket.
        self.frames: Frames | None = None
        #: Whether part of a request has arrived but its headers are still incomplete.
        self.has_partial = True
        #: The time at which the request's first byte arrived or the previous response was sent.
        self.since = shared.now
        self.is_reading = False
        #: Whether the client has closed its sending half.
        self.has_input_ended = False
        self.output: deque[bytes | memoryview] = deque()
        self.output_bytes = 0
        #: The current request's translation jobs, each paired with its memory usage.
        self.backlog: deque[tuple[Job, int]] = deque()
        #: The memory of those jobs, or the full length of the message in `parts`.
        self.backlog_bytes = 0
        #: The parts of a message that will be sent as one body, or None if no such message has begun.
        self.parts: list[bytes] | None = None
        #: Whether the first job is assembling a complete message in memory. Such a job produces no output until it
        #: finishes, and other jobs may be waiting for it to release its memory.
        self.is_collecting = False
        #: The number of bytes written to the socket, plus one for each `HttpTransport.record_reading`.
        self.sent_bytes = 0
        #: Whether the socket's write buffer is full, and when it filled up or the client last read from it.
        self.is_paused = False
        self.paused_at = 0.0
        self.is_lingering = False
        self.is_closed = False
        #: The time of this connection's next timeout check.
        self.timer_at = float("inf")

    def due(self) -> float:
        """Return the time at which this connection will time out."""
        options = self.shared.options
        if self.is_lingering:
            return self.since + options.linger_timeout
        if self.is_paused:
            return self.paused_at + options.write_stall_timeout
        exchange = self.exchange
        if exchange is None:
            timeout = options.handshake_timeout if self.has_partial else options.idle_timeout
            return max(self.since, self.paused_at) + timeout
        if exchange.has_ended or exchange.splitter is not None:
            return float("inf")
        return self.since + options.body_timeout

    def set_timer(self) -> None:
        """Schedule the connection's next timeout check."""
        due = self.due()
        if self.exchange is not None and self.exchange.is_switching:
            due = self.shared.now + _SWITCH_RETRY_SECONDS
        if due < self.timer_at:
            self.timer_at = due
            self.shared.timers.add(self.number, self.number, due, self.shared.now)

    def write(self, data: bytes | None) -> None:
        """Queue data to be written to the socket."""
        if data:
            self.output.append(data)
            self.output_bytes += len(data)
            self.shared.queued_bytes += len(data)
        self.shared.dirty[self.number] = self

    def take_output(self, bytes_max: int = sys.maxsize) -> bytes:
        """Remove and return up to ``bytes_max`` bytes from the front of the output queue."""
        chunks: list[bytes | memoryview] = []
        size = 0
        while self.output and size < bytes_max:
            chunk = self.output.popleft()
            if len(chunk) > bytes_max - size:
                view = memoryview(chunk)
                chunk = view[: bytes_max - size]
                self.output.appendleft(view[len(chunk) :])
            chunks.append(chunk)
            size += len(chunk)
        self.shared.queued_bytes -= size
        self.sent_bytes += size
        self.output_bytes -= size
        return b"".join(chunks)

    def drop_output(self) -> None:
        """Discard the queued output after the socket has closed."""
        self.output.clear()
        self.shared.queued_bytes -= self.output_bytes
        self.output_bytes = 0

    def drop_backlog(self) -> None:
        """Discard the remaining jobs and parts of a request."""
        self.backlog.clear()
        self.parts = None
        self.shared.queued_bytes -= self.backlog_bytes
        self.backlog_bytes = 0

    @property
    def queued_bytes(self) -> int:
        """The number of bytes queued for the client, including output that has not been translated to JSON yet."""
        return self.output_bytes + self.backlog_bytes

    @property
    def is_done(self) -> bool:
        """Whether to close the socket now. The last response is first sent at the client's pace, like any other."""
        return self.is_closed and (self.exchange is not None or not self.output)

    def close(self) -> None:
        """Close the socket after the queued output is sent."""
        self.is_closed = True
        self.shared.dirty[self.number] = self
