"""Per-connection state, and the state shared by all connections.

This module only defines the state. The functions that modify it are in `receiving`, `sending` and `liveness`.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from collections.abc import Mapping
from enum import IntEnum
from typing import Final

from zetcd.api.http2.frames import (
    FRAME_PAYLOAD_BYTES_MAX,
    HEADERS,
    PREFACE,
    WINDOW_BYTES_DEFAULT,
    pack_frame,
)
from zetcd.api.http2.hpack import NO_TABLE
from zetcd.common.token_bucket import TokenBucket
from zetcd.gateway.transport.grpc.events import Event
from zetcd.gateway.transport.grpc.head import Method
from zetcd.gateway.transport.grpc.options import TransportOptions
from zetcd.gateway.transport.grpc.routes import HeadReader, RouteReader
from zetcd.gateway.transport.grpc.stream import Stream
from zetcd.gateway.transport.grpc.timers import TimerWheel

#: Number of low-order token bits used for the stream id. The remaining bits contain the connection number.
STREAM_ID_BITS: Final = 31
#: A stream is considered stalled if it has been unable to send anything for this long.
_CHECK_SECONDS: Final = 1.0
#: The queue limit is multiplied by this factor for single-key reads, so that they are not held up by range reads.
SMALL_RESPONSE_FACTOR: Final = 4


def connection_of(token: int) -> int:
    """Return the number of the connection that a call belongs to."""
    return token >> STREAM_ID_BITS


class SharedState:
    """State shared by all connections in a process: limits, totals, events and deadlines."""

    __slots__ = (
        "assembling_bytes",
        "awaiting_grant",
        "cancelled",
        "connection_timers",
        "connections",
        "deadlines",
        "dirty",
        "events",
        "granted",
        "head_reader",
        "holding",
        "intake_bytes",
        "keeps_windows_open",
        "long_blocks",
        "options",
        "queued_bytes",
        "refusals",
        "request_count",
        "serves_requests",
        "stream_count",
        "waiting_bytes",
        "wide",
    )

    def __init__(self, options: TransportOptions, methods: Mapping[bytes, Method]) -> None:
        self.options = options
        self.head_reader = HeadReader(methods, options.header_list_bytes_max)
        self.connections: dict[int, Connection] = {}
        #: Number of calls and connections terminated by each limit.
        self.refusals: Counter[str] = Counter()
        #: Events that the application has not collected yet.
        self.events: list[Event] = []
        #: Calls that arrived and ended within the same event loop iteration. These do not need to be reported to the
        #: application.
        self.cancelled: dict[int, None] = {}
        #: Connections that may have pending output.
        self.dirty: dict[int, Connection] = {}
        #: Connections with delayed PING acknowledgments, oldest first.
        self.holding: dict[int, Connection] = {}
        #: Fragments of long header blocks that are still incomplete, keyed by connection, oldest first.
        self.long_blocks: dict[int, list[bytes]] = {}
        #: Whether plain HTTP requests are served.
        self.serves_requests = False
        #: The number of plain HTTP requests that have arrived since the last check.
        self.request_count = 0
        self.stream_count = 0
        self.queued_bytes = 0
        self.assembling_bytes = 0
        #: Queue of connections waiting for a window grant. See `intake`.
        self.awaiting_grant: OrderedDict[int, Connection] = OrderedDict()
        #: Connections whose window grants count toward the limit, ordered by `Connection.granted_at`.
        self.granted: OrderedDict[int, Connection] = OrderedDict()
        #: The connections with enlarged stream windows, ordered by the time of their last large request.
        self.wide: OrderedDict[int, Connection] = OrderedDict()
        self.intake_bytes = 0
        self.waiting_bytes = 0
        #: Whether to keep connection windows open even when many calls are waiting to be processed.
        self.keeps_windows_open = False
        #: Deadline timers, keyed by call token.
        self.deadlines: TimerWheel[int] = TimerWheel()
        #: Timers for each connection's next liveness check, keyed by connection number.
        self.connection_timers: TimerWheel[int] = TimerWheel()


class ReadProgress:
    """Tracks whether the client is reading its queued output; see `can_accept_response`."""

    __slots__ = ("checked_at", "consumed_bytes", "sent_bytes", "stalled_bytes")

    def __init__(self) -> None:
        #: The total number of bytes sent from the queues so far, plus one for each `Transport.record_reading`.
        self.consumed_bytes = 0
        #: Number of bytes queued on stalled streams as of the last check.
        self.stalled_bytes = 0
        #: The time at which the streams were last checked for stalls.
        self.checked_at = float("-inf")
        #: Bytes sent so far on each stream whose window was closed at the last check.
        self.sent_bytes: dict[int, int] = {}


class Connection:
    """The state of a single HTTP/2 connection.

    Invariants:
        - `queued_bytes` and `assembling_bytes` are sums over `streams`, and are included in `shared`'s totals.
        - A stream is in `ready` if and only if `is_scheduled` is set. Such streams have queued output and an open
          window.
        - Once `is_closed` is set, `streams` is empty and only `output` remains to be written.
        - The connection is in `shared.holding` if and only if `acks` is not empty.
    """

    def __init__(self, number: int, shared: SharedState, now: float, common_name: str = "") -> None:
        """Initialize a new connection. See `Head` for ``common_name``."""
        options = shared.options
        self.number = number
        self.shared = shared
        self.options = options
        #: The current time, as passed in by the caller.
        self.now = now
        # Input state. The first bytes are buffered here until the client's protocol has been detected.
        self.preface = b""
        self.is_http2 = False
        self.has_settings = False
        #: Output is delayed until this time or until a request arrives. A value of 0 means no delay.
        self.silent_until = 0.0
        #: Buffer for a partially received frame.
        self.partial = b""
        self.routes = RouteReader(shared.head_reader, common_name)
        #: Id of the stream that is expecting a CONTINUATION frame, or 0 if there is none.
        self.continued_id = 0
        self.continued_flags = 0
        self.fragments: list[bytes] = []
        self.receive_window = options.connection_window_bytes

        # The open streams, keyed by stream id.
        self.streams: dict[int, Stream] = {}
        self.last_stream_id = 0
        #: The most recent ranges of stream ids below `last_stream_id` that the client skipped.
        self.skipped: deque[tuple[int, int]] = deque(maxlen=32)
        #: Streams that the server recently closed. The client may still be sending on them.
        self.reset_ids: dict[int, None] = {}
        self._start_intake(now)

        # Output waiting to be written to the socket.
        self.output: list[bytes] = []
        #: PING acknowledgments waiting to be sent with other output, and the time when the oldest was queued.
        self.acks: list[bytes] = []
        self.acks_since = 0.0
        self.output_bytes = 0
        #: Whether the client has lowered its header table's limit since the last header block was sent.
        self.owes_table_size = False
        self.send_window = WINDOW_BYTES_DEFAULT
        self.stream_send_window = WINDOW_BYTES_DEFAULT
        #: Maximum outgoing DATA payload size, which is the unit of fair scheduling. Never exceeds the peer's limit.
        self.payload_bytes_max = FRAME_PAYLOAD_BYTES_MAX
        self.ready: deque[Stream] = deque()
        self.queued_bytes = 0
        self.reading = ReadProgress()
        #: Whether the socket's send buffer is full, and when it became full or the client last read from it.
        self.is_paused = False
        self.paused_at = 0.0
        #: Whether to close the socket once `output` has been written, and the reason for closing it.
        self.is_closed = False
        self.close_reason = ""

        # State used for liveness checks.
        self.connected_at = now
        #: How long the client took to acknowledge the server's settings, or 0 until it has.
        self.round_trip = 0.0
        self.received_at = now
        #: When the server's outstanding PING was sent, or None if there is none.
        self.pinged_at: float | None = None
        self.client_pinged_at = float("-inf")
        self.ping_strikes = 0
        #: Whether a response has been sent since the client's last PING. If so, `ping_strikes` will be reset.
        self.has_responded = False
        #: The time at which `liveness.check` will next run. `timer_slot` is that check's slot in the timer wheel.
        self.timer_at = float("inf")
        self.timer_slot = 0
        self._init_shutdown_state()
        #: Number of recent messages and full DATA frames. For each one, the client may send a few frames that carry no
        #: data.
        self.useful_count = 0
        self.resets = TokenBucket(options.resets_per_second, options.resets_burst)
        self.idle_frames = TokenBucket(options.idle_frames_per_second, options.idle_frames_burst)

    def _init_shutdown_state(self) -> None:
        """Initialize the graceful shutdown state."""
        self.is_draining = False
        self.drain_until = float("inf")
        #: Whether the final GOAWAY has been sent. New streams are ignored after that point.
        self.is_last_call_over = False
        #: Streams that the final GOAWAY will report as unprocessed. New streams are ignored once this is non-empty.
        self.unread_ids: dict[int, None] = {}
        #: The highest stream id that was accepted. Only valid if `unread_ids` is non-empty.
        self.last_taken_id = 0

    def _start_intake(self, now: float) -> None:
        """Initialize the counters that track received request data."""
        self.assembling_bytes = 0
        #: The streams that are waiting for a window grant; see `intake`.
        self.wanting: OrderedDict[int, Stream] = OrderedDict()
        #: Size of each stream's window grant.
        self.grants: dict[int, int] = {}
        #: The last time a window grant was released.
        self.granted_at = now
        #: Number of bytes that `widen` added to each stream's window. This many extra bytes are still accepted after
        #: `narrow`, because they may already be in flight.
        self.extra_window = 0
        self.intake_bytes = 0
        #: Total size of the fully received calls that are waiting to be processed.
        self.waiting_bytes = 0

    def token_of(self, stream_id: int) -> int:
        """Return the call token for a stream."""
        return self.number << STREAM_ID_BITS | stream_id

    def put(self, frame: bytes) -> None:
        """Queue output that is not subject to flow control."""
        self.output.append(frame)
        self.output_bytes += len(frame)

    def put_headers(self, flags: int, stream_id: int, block: bytes) -> None:
        """Queue a header block, preceded by a table size update if one is due."""
        if self.owes_table_size:
            self.owes_table_size = False
            block = NO_TABLE + block
        self.put(pack_frame(HEADERS, flags, stream_id, block))


class Protocol(IntEnum):
    """The protocol detected from a connection's first bytes."""

    UNDECIDED = 0
    HTTP2 = 1
    OTHER = 2


def protocol_of(seen: bytes) -> Protocol:
    """Detect a connection's protocol from the bytes received so far.

    Every HTTP/1.1 method differs from ``PRI`` within the first two bytes, so the first packet is enough to tell the two
    protocols apart.
    """
    if seen.startswith(PREFACE):
        return Protocol.HTTP2
    return Protocol.UNDECIDED if PREFACE.startswith(seen) else Protocol.OTHER


def can_accept_response(connection: Connection, now: float, *, is_small: bool) -> bool:
    """Return whether the connection can accept another response. If not, the caller should retry shortly.

    A response remains in memory until it has been sent, so the application checks before building one and waits if the
    connection has too much queued output. Stalled streams are not counted, because a proxy multiplexes many clients
    over one connection and a client that has stopped reading must not block the others.
    """
    options, shared = connection.options, connection.shared
    if shared.queued_bytes >= options.process_queue_bytes_max and connection.queued_bytes:
        return False
    bytes_max = options.connection_queue_bytes_max * (SMALL_RESPONSE_FACTOR if is_small else 1)
    reading = connection.reading
    if connection.queued_bytes - reading.stalled_bytes < bytes_max:
        return True
    if now >= reading.checked_at + _CHECK_SECONDS:
        reading.checked_at = now
        _count_stalled(connection)
    return connection.queued_bytes - reading.stalled_bytes < bytes_max


def _count_stalled(connection: Connection) -> None:
    """Sum the bytes queued on streams that have been blocked by flow control since the last check."""
    reading = connection.reading
    before, reading.sent_bytes = reading.sent_bytes, {}
    reading.stalled_bytes = 0
    for stream in connection.streams.values():
        if stream.queued_bytes and stream.send_window <= 0:
            reading.sent_bytes[stream.id] = stream.sent_bytes
            if before.get(stream.id) == stream.sent_bytes:
                reading.stalled_bytes += stream.queued_bytes
