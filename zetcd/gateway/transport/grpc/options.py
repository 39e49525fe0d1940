"""Resource limits and timeouts for the gRPC transport."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

KIB: Final = 1024
MIB: Final = 1024 * KIB

#: etcd's default for ``max-concurrent-streams``. This value is not advertised to clients.
UNLIMITED_STREAMS: Final = 2**32 - 1
#: How long a client may read nothing while output is waiting for it. On a congested link, TCP's retransmissions and
#: HTTP/2's window updates can be tens of seconds apart.
PAUSE_SECONDS_MAX: Final = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class TransportOptions:
    """Resource limits per stream, per connection and per process. Times are in seconds."""

    #: Maximum size of a client message, both before and after decompression (etcd: max-request-bytes + 512 KiB).
    message_bytes_max: int = 2 * MIB

    # --- streams and connections

    #: Maximum number of open streams per connection (etcd: ``max-concurrent-streams``).
    streams_max: int = UNLIMITED_STREAMS
    #: Maximum number of streams across all connections. Each stream uses about 0.4 kB. Once the limit is reached, new
    #: streams are refused on connections that exceed their fair share.
    process_streams_max: int = 1_000_000
    #: Maximum number of connections. Each connection uses about 4 kB plus a socket. Connections over the limit are
    #: closed immediately.
    connections_max: int = 100_000

    # --- input

    #: The initial flow-control window for a stream, which limits how much data a client can send before the application
    #: reads it. etcd uses the same initial size. The window is enlarged for connections that send large requests; see
    #: `intake`.
    stream_window_bytes: int = 64 * KIB
    #: The connection-level flow-control window.
    connection_window_bytes: int = 4 * MIB
    #: Per-connection limit on the combined size of two kinds of data: large requests that are still arriving, and calls
    #: that are waiting for the application. Flow-control windows remain closed while the limit is exceeded; see
    #: `intake`.
    intake_bytes_max: int = 16 * MIB
    #: Like `intake_bytes_max`, but across all connections.
    process_intake_bytes_max: int = 128 * MIB
    #: The time allowed for a connection to complete a large request. After that, the connection's flow-control window
    #: grant no longer blocks other connections.
    grant_timeout: float = 5.0
    #: Per-connection limit on buffered request bytes. Calls that exceed it are rejected. Flow control cannot hold back
    #: the first 64 KiB of a call, so the default allows for 8,192 concurrent large calls.
    assembling_bytes_max: int = 512 * MIB
    #: Like `assembling_bytes_max`, but across all connections.
    process_assembling_bytes_max: int = 1024 * MIB
    #: The advertised maximum size of a request's headers. The size of a header is the length of its name and value plus
    #: 32 bytes. For comparison, proxies allow 32 to 96 KiB.
    header_list_bytes_max: int = 256 * KIB
    #: Maximum size of a request's encoded headers, including all CONTINUATION frames.
    header_block_bytes_max: int = 288 * KIB
    #: The maximum number of CONTINUATION frames in one request.
    continuations_max: int = 32
    #: Maximum number of connections whose current header block is incomplete and spans more than two frames. If the
    #: limit is exceeded, the connection with the oldest block is closed.
    long_blocks_max: int = 1_024

    # --- output

    #: Maximum queued output per stream. Once the limit is reached, `send` returns FULL until half of the queue has
    #: drained.
    stream_queue_bytes_max: int = 1 * MIB
    #: Maximum queued output per connection. Once the limit is reached, `can_accept_response` is false and `send`
    #: returns FULL.
    connection_queue_bytes_max: int = 16 * MIB
    #: Maximum queued output across all connections. If the limit is exceeded, the connection with the most queued
    #: output is closed.
    process_queue_bytes_max: int = 256 * MIB
    #: Maximum queued output other than DATA, namely headers and replies to control frames. This protects against a peer
    #: that keeps sending but never reads.
    control_bytes_max: int = 4 * MIB
    #: Maximum number of bytes to write to one connection before moving on to the next.
    iteration_bytes_max: int = 128 * KIB

    # --- liveness

    #: How long a client has to send its first SETTINGS frame after connecting. This allows for more than ten round
    #: trips of 300 ms.
    handshake_timeout: float = 10.0
    #: The minimum interval between a client's pings (etcd: ``grpc-keepalive-min-time``).
    ping_interval_min: float = 5.0
    #: Whether clients with no open calls may also ping as often as `ping_interval_min` allows.
    may_ping_without_stream: bool = False
    #: The number of premature pings that a client may send between two responses (gRPC: 2).
    ping_strikes_max: int = 2
    #: The server pings a client after receiving nothing from it for this long (etcd: ``grpc-keepalive-interval``).
    keepalive_interval: float = 7200.0
    #: How long the server waits for a reply to its ping (etcd: ``grpc-keepalive-timeout``).
    keepalive_timeout: float = 20.0
    #: A connection is closed if its socket buffer is full and the peer does not read anything for this long.
    write_stall_timeout: float = PAUSE_SECONDS_MAX

    # --- flood protection: token buckets

    #: Rate limit for stream resets by a client. The burst size accommodates a busy client whose deadlines all expire at
    #: once.
    resets_per_second: float = 500.0
    resets_burst: int = 100_000
    #: Rate limit for frames that carry no application data: SETTINGS, PING, PRIORITY, empty DATA, very small
    #: WINDOW_UPDATE, and frames of unknown type.
    idle_frames_per_second: float = 500.0
    idle_frames_burst: int = 100_000
