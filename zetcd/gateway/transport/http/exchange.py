"""The state of one HTTP request and its response."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Final, NamedTuple
from urllib.parse import parse_qsl, unquote

import msgspec
from google.protobuf.message import Message as ProtoMessage

from zetcd.gateway.transport.grpc import Method
from zetcd.gateway.transport.http.json_stream import JsonSplitter
from zetcd.gateway.transport.http.json_writer import JsonWriter
from zetcd.gateway.transport.http.options import ListenerKind

#: HTTP/1.1 calls use tokens above this value, and gRPC calls use tokens below it.
HTTP_TOKENS: Final = 1 << 62
#: The maximum number of query parameters that are parsed.
_QUERY_PAIRS_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Binding:
    """Associates a gRPC method with its request and response types.

    Each JSON gateway path maps to one binding.
    """

    method: Method
    request: type[ProtoMessage]
    response: type[ProtoMessage]


class Request(NamedTuple):
    """The request line and headers of an HTTP request."""

    method: str
    #: The percent-decoded path, without the query.
    path: str
    query: tuple[tuple[str, str], ...]
    #: The headers as (name, value) pairs, with lowercase names.
    headers: tuple[tuple[str, str], ...]
    #: The raw query string without the leading question mark, or an empty string if there is none.
    raw_query: str = ""
    #: The raw path, before percent-decoding.
    raw_path: str = ""

    def header(self, name: str) -> str:
        """Return the value of the first header with this name, or "" if there is none."""
        return next((value for key, value in self.headers if key == name), "")

    def query_values(self, name: str) -> tuple[str, ...]:
        """Return the non-empty values of a query parameter."""
        return tuple(value for key, value in self.query if key == name and value)

    def has_query(self, name: str) -> bool:
        """Return whether a query parameter is present, with or without a value."""
        return any(key == name for key, _ in self.query)


def read_request(method: bytes, target: bytes, headers: list[tuple[bytes, bytes]]) -> Request:
    """Build a `Request` from the raw method, target and headers.

    Raises:
        ValueError: the request target is not a valid path.
    """
    text = target.decode("ascii")
    if not text.startswith("/") and text != "*":
        # Proxies send the request target as an absolute URL. Only the path is needed.
        scheme, found, rest = text.partition("://")
        if not found or scheme not in ("http", "https"):
            raise ValueError("the request target is not a valid path")
        text = f"/{rest.partition('/')[2]}"
    path, _, query = text.partition("?")
    pairs = parse_qsl(query, keep_blank_values=True, max_num_fields=_QUERY_PAIRS_MAX)
    return Request(
        method=method.decode("ascii"),
        path=unquote(path),
        query=tuple(pairs),
        headers=tuple((name.decode("latin-1"), value.decode("latin-1")) for name, value in headers),
        raw_query=query,
        raw_path=path,
    )


def clean_path(path: str) -> str:
    """Remove empty, "." and ".." segments from a path, as Go's ServeMux does."""
    steps: list[str] = []
    for step in path.split("/"):
        if step == "..":
            del steps[-1:]
        elif step not in ("", "."):
            steps.append(step)
    end = "/" if steps and path.endswith("/") else ""
    return f"/{'/'.join(steps)}{end}"


class HttpResponse(NamedTuple):
    """A complete HTTP response, or just the headers if the body is sent separately."""

    status: int
    #: The content type; empty if there is no body.
    content_type: str
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True)
class Exchange:
    """One request and its response, identified by a call token."""

    token: int
    request: Request
    #: The CORS headers, which are sent with every response.
    cors: tuple[tuple[str, str], ...]
    #: The error response to send if the request was rejected, or None if it was accepted.
    refusal: HttpResponse | None = None
    #: The JSON gateway method being called, or None if the request is not a gateway call.
    binding: Binding | None = None
    #: The start time of the call, as returned by the method's metrics.
    started_at: float = 0.0
    #: The number of body bytes received so far, including discarded ones.
    body_bytes: int = 0
    #: The body received so far, if the request is a single message.
    body: bytearray = field(default_factory=bytearray)
    #: Splits a streamed body into messages.
    splitter: JsonSplitter | None = None
    #: Messages that arrived while delivery on the stream was paused.
    held: deque[bytes] = field(default_factory=deque)
    held_bytes: int = 0
    is_held: bool = False
    #: Whether the whole request has arrived.
    has_ended: bool = False
    #: Whether to close the connection after this response.
    is_last: bool = False
    #: Whether the application has received the request and is still handling it.
    is_open: bool = False
    #: Whether the response headers have been sent. After that, errors can no longer be reported in the headers.
    has_sent_headers: bool = False
    #: The number of bytes of the current message that have yet to be passed to `send_part`.
    part_left: int = 0
    #: Translates the current message into JSON.
    writer: JsonWriter | None = None
    #: Whether the application has finished the call while the rest of the response is still queued in the backlog.
    is_finished: bool = False
    #: Whether the application received FULL and is waiting for a `Writable` event.
    wants_writable: bool = False
    #: The call's deadline, or None if it has none.
    deadline: float | None = None
    #: Whether the call's single request message has arrived. Used when the request is sent over a message stream such
    #: as a WebSocket.
    has_request_message: bool = False
    #: Whether this is a WebSocket request. After the upgrade, messages are exchanged in frames.
    is_web_socket: bool = False
    #: Whether the upgrade to WebSocket waits until wsproto is loaded.
    is_switching: bool = False
    #: Whether this is a HEAD request, whose response has no body.
    is_head: bool = False

    @property
    def buffered_bytes(self) -> int:
        """The number of buffered body bytes that count toward the process-wide limit."""
        return len(self.body) + (0 if self.splitter is None else self.splitter.buffered_bytes)


class HttpRequest(msgspec.Struct, frozen=True, gc=False):
    """A request for an HTTP endpoint such as ``/health``. The application replies with `HttpTransport.respond`."""

    token: int
    request: Request
    surface: ListenerKind
    #: Whether the connection has a client certificate that names a user.
    has_user: bool = False
