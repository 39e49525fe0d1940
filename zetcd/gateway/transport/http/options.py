"""Resource limits, timeouts and access control options for the HTTP/1.1 transport."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX

KIB: Final = 1024
MIB: Final = 1024 * KIB


class ListenerKind(IntEnum):
    """The set of paths that a listener serves."""

    #: All HTTP endpoints and the JSON gateway.
    CLIENT = 0
    #: Only the monitoring endpoints (``listen-metrics-urls``).
    METRICS = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpOptions:
    """Resource limits per connection and per process. Times are in seconds."""

    #: Maximum size of a message in its protobuf encoding (etcd: max-request-bytes + 512 KiB).
    message_bytes_max: int = 2 * MIB

    # --- access

    #: Host names allowed in non-TLS requests, or "*" to allow all (etcd: ``host-whitelist``).
    host_whitelist: tuple[str, ...] = ("*",)
    #: Origins that are allowed to read responses, or "*" to allow all (etcd: ``cors``).
    cors: tuple[str, ...] = ()
    #: Host names that are known to belong to this member. Pages served by the member itself are always allowed to make
    #: calls.
    own_hosts: tuple[str, ...] = ()
    #: Whether the JSON gateway is enabled (etcd: ``enable-grpc-gateway``).
    has_json_gateway: bool = True
    #: Whether ``/debug/pprof`` is served (etcd: ``enable-pprof``).
    has_debug: bool = False
    #: The value of the ``console`` setting. The console also requires the JSON gateway.
    console: str = "off"

    # --- connections

    #: Maximum number of connections. Each connection uses about 10 kB plus a socket. Connections over the limit are
    #: closed immediately.
    connections_max: int = 100_000

    # --- input

    #: Maximum size of the request line and headers.
    header_bytes_max: int = 64 * KIB
    #: Maximum combined size of all incomplete request bodies and all calls that are waiting for the application.
    process_body_bytes_max: int = 1024 * MIB
    #: Maximum number of pipelined bytes that a client may send before it receives the response to its previous request.
    pipelined_bytes_max: int = 64 * KIB
    #: Maximum number of message bytes that a client may send while its keep-alive stream is paused.
    held_bytes_max: int = 256 * KIB

    #: Maximum number of items in a JSON list. This is never less than ``max-txn-ops``.
    json_list_items_max: int = 1_024
    #: The maximum number of objects, lists and commas in one JSON message. They are counted before parsing.
    json_values_max: int = 250_000

    # --- output

    #: Maximum queued output per connection. `send` returns FULL while the queue exceeds this size.
    queue_bytes_max: int = 1 * MIB
    #: Maximum number of bytes written to a socket per event loop iteration. No other limit covers data that is buffered
    #: in the socket.
    iteration_bytes_max: int = 256 * KIB
    #: Maximum queued output across all connections. If the limit is exceeded, the connection with the most queued
    #: output is closed.
    process_queue_bytes_max: int = 256 * MIB

    # --- timeouts

    #: Timeout for the TLS handshake. The same timeout applies to receiving the request line and headers, starting from
    #: the request's first byte (etcd allows five minutes).
    handshake_timeout: float = 10.0
    #: Timeout for receiving a body that consists of a single message. Streaming bodies have no timeout.
    body_timeout: float = 60.0
    #: How long a connection may remain idle between requests.
    idle_timeout: float = 120.0
    #: A connection is closed if its socket buffer is full and the peer does not read anything for this long.
    write_stall_timeout: float = PAUSE_SECONDS_MAX
    #: How long the connection remains open for the client to read the response, if the server responded without reading
    #: the entire request.
    linger_timeout: float = 2.0

    @property
    def body_bytes_max(self) -> int:
        """Maximum size of a request body, allowing for the overhead of base64 and field names."""
        return self.message_bytes_max * 4 // 3 + 64 * KIB
