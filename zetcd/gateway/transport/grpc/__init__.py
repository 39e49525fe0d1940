r"""A sans-I/O server implementation of gRPC over HTTP/2.

The server turns received bytes into calls, and encodes the responses back into bytes. The caller supplies the current
time.

How it works
    gRPC uses only a small subset of HTTP/2 and sends the same header blocks repeatedly. This package is optimized for
    that pattern rather than built on a general-purpose HTTP/2 library. Request header blocks are looked up by their raw
    bytes, a call that fits in one DATA frame becomes an event without repeated copying, and a response consists of
    three frames built mostly from constants. Everything else (padding, windows, continuations, resets and flood
    protection) is fully implemented but takes a slower path.

    This package does not use sockets, a clock or an event loop. Its driver (`zetcd.gateway.transport.grpc_server`)
    makes the following calls in each event loop iteration:

        receive(number, data, now)       for any number of connections; data may be split anywhere
        take_events() → [Event]          this iteration's batch of events for the application
        answer, send, finish, …          now or in a later iteration
        take_output() → [Output]         one chunk of bytes per connection
        next_timer, handle_timer(now)    deadlines, keep-alives, timeouts

    Each call is identified by a *token*, an integer that is never reused. Output for a call that has already ended is
    discarded, so the application does not need to check before sending.

        unary, server stream     Call(token, head, message, deadline)
        client stream, bidi      Opened, StreamMessage…, HalfClosed
        any                      Closed(token, ending) on cancellation, deadline expiry, connection
                                 loss or rejection; never after the application finishes the call

Worked example
    >>> from zetcd.api.http2.frames import *
    >>> from zetcd.api.http2.hpack import pack_field
    >>> transport = Transport([Method("/echo.Echo/Say")])
    >>> number = transport.connect(now=0.0)
    >>> block = b"".join(pack_field(*field) for field in (
    ...     (b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/echo.Echo/Say"),
    ...     (b"content-type", b"application/grpc"), (b"hasleader", b"true")))
    >>> message = b"\0\0\0\0\5hello"
    >>> transport.receive(number, PREFACE + pack_settings({})
    ...     + pack_frame(HEADERS, END_HEADERS, 1, block)
    ...     + pack_frame(DATA, END_STREAM, 1, message), now=0.0)
    >>> (call,) = transport.take_events()
    >>> call.head.method.path, call.head.get("hasleader"), call.message
    ('/echo.Echo/Say', 'true', b'hello')
    >>> transport.respond_unary(call.token, b"hello yourself")
    >>> (output,) = transport.take_output()
    >>> b"hello yourself" in output.data, output.is_last
    (True, False)

Flow control
    A slow client does not delay other clients. Data that does not fit in the window is queued on its stream. Sending is
    scheduled round-robin, with one frame (16 KiB) at a time per stream and 128 KiB at a time per connection. Stream
    queues are bounded. When a queue is full, `send` returns FULL, and a `Writable` event later signals that sending can
    resume. Messages of any size can be sent in parts (`begin_message`, `send_part`), so a 100 MB range response only
    needs one queue's worth of memory. A response that is built all at once remains in memory until it has been sent, so
    the application calls `can_accept_response` before building one that could be large. In the receive direction,
    `hold` prevents a client from sending more than one window of data.

    ============  ======================  ====================  ===================================
    limit on      per stream              per connection        per process
    ============  ======================  ====================  ===================================
    unsent        FULL                    FULL, large responses the connection with the largest
                                          are deferred          backlog is closed
    received      RESOURCE_EXHAUSTED      closed windows, then  closed windows, then
                                          RESOURCE_EXHAUSTED    RESOURCE_EXHAUSTED
    streams                               REFUSED_STREAM        REFUSED_STREAM
    resets, empty                         GOAWAY
    frames, pings                         ENHANCE_YOUR_CALM
    ============  ======================  ====================  ===================================

    All limits are defined in `options`, along with the rationale for each.

Why caching header blocks is safe
    How a header block decodes depends on its bytes and on the HPACK dynamic table. A block is cached only if decoding
    it did not modify the table, and the cache is cleared whenever the table changes. A cached block therefore always
    decodes to the same fields.

Frames, header blocks and messages are encoded by `zetcd.api.http2`, which is shared with the client.

Sources
    RFC 9113 (HTTP/2), RFC 7541 (HPACK), "gRPC over HTTP2", gRPC proposals A8 and A9 (keep-alive).

Limits
    Responses are never compressed, since all clients must accept the identity encoding. Requests compressed with
    anything other than gzip are rejected with UNIMPLEMENTED, as the gRPC specification requires. The only response
    metadata is the status code, message and details. RFC 7540 priorities are ignored, as RFC 9113 recommends, and
    server push is not supported. Non-gRPC requests are passed to the application if `serve_requests` has been called,
    and otherwise receive a 415 or 405 response. Frames are limited to 16 KiB in both directions.
"""

from zetcd.api.http2.codes import OK, ErrorCode, GrpcStatus
from zetcd.gateway.transport.grpc.connection import connection_of
from zetcd.gateway.transport.grpc.events import (
    Call,
    Closed,
    CloseReason,
    Event,
    HalfClosed,
    Opened,
    StreamMessage,
    Writable,
)
from zetcd.gateway.transport.grpc.head import Head, Method
from zetcd.gateway.transport.grpc.metrics import HandlingTimes, MethodMetrics
from zetcd.gateway.transport.grpc.options import TransportOptions
from zetcd.gateway.transport.grpc.sending import SendResult
from zetcd.gateway.transport.grpc.transport import Output, Transport

__all__ = [
    "OK",
    "Call",
    "CloseReason",
    "Closed",
    "ErrorCode",
    "Event",
    "GrpcStatus",
    "HalfClosed",
    "HandlingTimes",
    "Head",
    "Method",
    "MethodMetrics",
    "Opened",
    "Output",
    "SendResult",
    "StreamMessage",
    "Transport",
    "TransportOptions",
    "Writable",
    "connection_of",
]
