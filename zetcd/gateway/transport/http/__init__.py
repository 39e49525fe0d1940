r"""A sans-I/O HTTP/1.1 server that decodes requests and calls, and encodes their responses.

The caller supplies the received data and the current time.

How it works
    h11 parses each request, and this package routes it. The driver processes one batch of events per event loop
    iteration, like the gRPC driver (`zetcd.gateway.transport.grpc`). JSON gateway calls produce the same events as gRPC
    calls, and the application responds to both through the same methods. JSON is converted only on input and output:

        bytes ─► h11 ─► exchange ─► screened ─┬─► JSON ─► protobuf ─► Call, Opened, StreamMessage …
                                               └─► HttpRequest          for endpoints such as /health
        bytes ◄─ h11 ◄─ JSON ◄─ protobuf ◄────┬── answer, send, finish …
                                               └── respond

    A put over HTTP therefore goes into the same batch as a put over gRPC, and each call has a single implementation.
    `zetcd.gateway.etcd.endpoints` produces the responses for /health, /readyz, /livez and /metrics.

Worked example
    >>> from zetcd.gateway.transport.http import HttpTransport, ListenerKind
    >>> transport = HttpTransport({}, {ListenerKind.CLIENT: frozenset({"/health"})})
    >>> number = transport.connect(now=0.0)
    >>> transport.receive(number, b"GET /health?serializable=true HTTP/1.1\r\nHost: a\r\n\r\n", 0.0)
    >>> (asked,) = transport.take_events()
    >>> asked.request.path, asked.request.query_values("serializable")
    ('/health', ('true',))
    >>> transport.respond(asked.token, HttpResponse(200, "text/plain", b"fine"))
    >>> (output,) = transport.take_output()
    >>> output.data.partition(b"\r\n")[0], output.data[-4:], output.is_last
    (b'HTTP/1.1 200 OK', b'fine', False)

Streams
    The body of a client-streaming call is a sequence of JSON objects, which are processed as they arrive. A
    server-streaming call returns one ``{"result":{…}}`` line per message. If the call fails after the first line, the
    response ends with ``{"error":{…}}``. Range responses can be arbitrarily large, and are sent in chunks as they are
    read.

    Server-streaming calls also work over WebSocket, with one message per frame. After the upgrade, `frames` replaces
    h11 and the rest of the pipeline is unchanged.

Resource limits
    `options` defines the size limits and timeouts for headers, for request bodies (individually and in total) and for
    queued responses. A client that stops reading does not block other clients, and pipelined requests are limited to a
    small buffer. If a request is rejected before it has been fully received, the server responds and then waits briefly
    before closing the connection, because closing immediately could cause the response to be lost.

Limits
    This package does not implement HTTP/2; `zetcd.gateway.transport.stream_requests` translates HTTP/2 requests for it.
    WebSocket extensions, WebSocket subprotocols and compressed request or response bodies are not supported. Responses
    do not include a Date header.
"""

from zetcd.gateway.transport.http.connection import HttpEvent
from zetcd.gateway.transport.http.exchange import (
    HTTP_TOKENS,
    Binding,
    HttpRequest,
    HttpResponse,
    Request,
)
from zetcd.gateway.transport.http.options import HttpOptions, ListenerKind
from zetcd.gateway.transport.http.transport import HttpTransport

__all__ = [
    "HTTP_TOKENS",
    "Binding",
    "HttpEvent",
    "HttpOptions",
    "HttpRequest",
    "HttpResponse",
    "HttpTransport",
    "ListenerKind",
    "Request",
]
