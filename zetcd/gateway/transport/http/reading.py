"""Parses incoming HTTP requests and turns them into events for the application.

A request's host, origin, path and method are checked as soon as its headers arrive, but the request is not served until
it is complete. Streaming requests are the exception: their messages are processed as they arrive.
"""

from __future__ import annotations

from typing import Final

import h11

from zetcd.errors import Code
from zetcd.gateway.transport.grpc import (
    Call,
    Closed,
    CloseReason,
    GrpcStatus,
    HalfClosed,
    Head,
    Opened,
    StreamMessage,
)
from zetcd.gateway.transport.grpc.head import parse_timeout
from zetcd.gateway.transport.http import backlog
from zetcd.gateway.transport.http.access import (
    cors_headers_of,
    host_of,
    is_console_file,
    is_host_allowed,
    is_own_host,
    is_own_page,
    may_call,
    refused_console,
    refused_host,
    refused_origin,
)
from zetcd.gateway.transport.http.connection import HttpConnection, Job
from zetcd.gateway.transport.http.exchange import (
    Exchange,
    HttpRequest,
    HttpResponse,
    Request,
    clean_path,
    read_request,
)
from zetcd.gateway.transport.http.json_messages import BadJson, JsonReader, read_json
from zetcd.gateway.transport.http.json_stream import JsonSplitter
from zetcd.gateway.transport.http.options import ListenerKind
from zetcd.gateway.transport.http.web_socket import (
    bearer_of,
    is_loaded,
    is_upgrade,
    refusal,
    switch,
)
from zetcd.gateway.transport.http.writing import (
    abort,
    call_error,
    close_web_socket,
    drop_body,
    finish_call,
    redirect,
    respond,
    text_error,
)

#: The path prefix for the JSON gateway. Older clients use `_BETA_PREFIX` instead.
GATEWAY_PREFIX: Final = "/v3/"
_GATEWAY_NAME: Final = GATEWAY_PREFIX.removesuffix("/")
_BETA_PREFIX: Final = "/v3beta/"
#: Maximum number of bytes to read and discard from a request body that is not needed.
_DISCARD_BYTES_MAX: Final = 64 * 1024
#: Bodies larger than this are parsed in a background job that is interleaved with other work.
_SMALL_BODY_BYTES: Final = 32 * 1024
#: As in grpc-gateway, headers with this prefix become the call's metadata.
_METADATA_PREFIX: Final = "grpc-metadata-"
#: The error message that etcd returns when a client certificate has a common name, which the JSON gateway would ignore.
_IGNORED_NAME: Final = (
    "CommonName of client sending a request against gateway will be ignored "
    "and not used as expected\n"
)
_TOO_LARGE: Final = GrpcStatus(Code.RESOURCE_EXHAUSTED, "http: request body too large")
_CANCELED: Final = GrpcStatus(Code.CANCELED, "context canceled")
_NO_CAPACITY: Final = GrpcStatus(Code.RESOURCE_EXHAUSTED, "etcdserver: too many requests")


def receive(connection: HttpConnection, data: bytes) -> None:
    """Process data received on a connection. The data may be split at any byte boundary."""
    if connection.is_closed or connection.is_lingering:
        return
    if connection.frames is not None:
        _take_frames(connection, data)
        return
    if connection.exchange is None and not connection.has_partial:
        connection.has_partial = True
        connection.since = connection.shared.now
    connection.machine.receive_data(data)
    continue_reading(connection)


def continue_reading(connection: HttpConnection) -> None:
    """Process the buffered input. This is called again after each response."""
    if connection.is_reading:
        return
    connection.is_reading = True
    try:
        while _is_read_by_h11(connection) and _step(connection):
            pass
    except h11.RemoteProtocolError as error:
        _close_malformed(connection, error.error_status_hint, str(error))
    except Exception as error:
        fail(connection, error)
    finally:
        connection.is_reading = False
    if connection.has_input_ended:
        _close_unless_answering(connection)
    if not connection.is_closed:
        connection.set_timer()


def _close_unless_answering(connection: HttpConnection) -> None:
    """Close a connection whose input has ended, unless a complete request still awaits its response.

    A client that has left looks the same, so a running call is canceled. It must not write or take a lock later. As in
    etcd, a client that still reads is told.
    """
    exchange = connection.exchange
    if exchange is not None:
        if exchange.has_ended and (exchange.binding is None or exchange.is_finished):
            return
        if exchange.is_open and exchange.binding is not None and not exchange.has_sent_headers:
            _cut_short(connection, exchange, CloseReason.LOST, _CANCELED)
        else:
            on_disconnect(connection)
    connection.close()


def _is_read_by_h11(connection: HttpConnection) -> bool:
    return not (connection.is_closed or connection.is_lingering or connection.frames is not None)


def _step(connection: HttpConnection) -> bool:
    """Handle one event, or return False if there is none."""
    machine = connection.machine
    event = machine.next_event()
    if event is h11.NEED_DATA:
        if machine.they_are_waiting_for_100_continue:
            _continue(connection)
        return False
    if event is h11.PAUSED:
        if len(machine.trailing_data[0]) > connection.shared.options.pipelined_bytes_max:
            _close_malformed(
                connection,
                400,
                "too much pipelined data was sent before the previous request completed",
            )
        return False
    if type(event) is h11.Request:
        _begin(connection, event)
    elif type(event) is h11.Data:
        _take_body(connection, bytes(event.data))
    elif type(event) is h11.EndOfMessage:
        _end(connection)
    else:
        connection.close()
    return True


def _close_malformed(connection: HttpConnection, status: int, reason: str) -> None:
    """Close a connection whose input can no longer be parsed."""
    exchange = connection.exchange
    if exchange is not None and exchange.is_open:
        _close_call(connection, exchange, CloseReason.REFUSED)
    if exchange is not None and exchange.has_sent_headers:
        abort(connection, exchange)
        return
    if exchange is None:
        exchange = Exchange(0, Request("", "", (), ()), ())
    exchange.has_ended = False
    if connection.machine.our_state in (h11.IDLE, h11.SEND_RESPONSE):
        respond(connection, exchange, text_error(status, f"{reason}\n"))
    else:
        connection.close()


def _close_call(connection: HttpConnection, exchange: Exchange, ending: CloseReason) -> None:
    """Notify the application that a request was terminated while it was still being handled."""
    shared = connection.shared
    if exchange.is_open:
        exchange.is_open = False
        shared.open.pop(exchange.token, None)
        shared.events.append(Closed(exchange.token, ending))
        if exchange.binding is not None:
            code = Code.DEADLINE_EXCEEDED if ending is CloseReason.DEADLINE else Code.CANCELED
            exchange.binding.method.metrics.end(code, exchange.started_at)


def on_disconnect(connection: HttpConnection) -> None:
    """Clean up a connection after its socket has closed."""
    exchange = connection.exchange
    if exchange is not None:
        _close_call(connection, exchange, CloseReason.LOST)
        drop_body(connection, exchange)
    connection.drop_backlog()
    connection.exchange = None
    connection.is_closed = True
    connection.drop_output()


def fail(connection: HttpConnection, error: Exception) -> None:
    """Close a connection after an unexpected exception."""
    connection.shared.defects.contain("an HTTP request", error)
    on_disconnect(connection)
    connection.close()


def expire(connection: HttpConnection, exchange: Exchange) -> None:
    """Terminate a call whose deadline has expired."""
    status = GrpcStatus(Code.DEADLINE_EXCEEDED, "context deadline exceeded")
    _cut_short(connection, exchange, CloseReason.DEADLINE, status)


def _cut_short(
    connection: HttpConnection, exchange: Exchange, ending: CloseReason, status: GrpcStatus
) -> None:
    connection.shared.events.append(Closed(exchange.token, ending))
    finish_call(connection, exchange, status)
    continue_reading(connection)


# --- request headers ---------------------------------------------------------------------------------


def _begin(connection: HttpConnection, event: h11.Request) -> None:
    """Validate a request once its headers have arrived."""
    shared = connection.shared
    shared.last_token += 1
    connection.has_partial = False
    try:
        request = read_request(event.method, event.target, list(event.headers))
    except ValueError as error:
        exchange = Exchange(shared.last_token, Request("", "", (), ()), ())
        exchange.refusal = text_error(400, f"malformed request: {error}\n")
    else:
        path = request.path
        if path.startswith(_BETA_PREFIX):
            path, raw_path = (
                GATEWAY_PREFIX + each.removeprefix(_BETA_PREFIX)
                for each in (path, request.raw_path)
            )
            request = request._replace(path=path, raw_path=raw_path)
        cors = cors_headers_of(request, shared.options)
        exchange = Exchange(shared.last_token, request, cors)
        exchange.refusal = _screen(connection, exchange)
    if _head_bytes(event) > shared.options.header_bytes_max:
        # h11 does not enforce the size limit on headers that arrive all at once.
        exchange.refusal = text_error(431, "request header fields too large\n")
    exchange.is_head = event.method == b"HEAD"
    connection.exchange = exchange
    if exchange.refusal is not None or exchange.binding is None or exchange.is_web_socket:
        return
    if exchange.binding.method.client_streams:
        _open(connection, exchange)


def _head_bytes(event: h11.Request) -> int:
    return len(event.target) + sum(len(name) + len(value) + 4 for name, value in event.headers)


def _screen(connection: HttpConnection, exchange: Exchange) -> HttpResponse | None:
    """Return an immediate response, such as an error or a redirect, or None if the request should proceed."""
    request, options = exchange.request, connection.shared.options
    host = host_of(request)
    if not is_host_allowed(host, options, is_secure=connection.is_secure):
        return text_error(421, refused_host(host))
    if request.method == "OPTIONS" and connection.listener_kind is ListenerKind.CLIENT:
        return HttpResponse(200, "", b"")
    query = f"?{request.raw_query}" if request.raw_query else ""
    path = clean_path(request.raw_path)
    if request.raw_path not in (path, "*"):
        # Double slashes are common when a client appends an absolute path to a base URL that has a trailing slash.
        return redirect(request, path + query)
    has_gateway = connection.listener_kind is ListenerKind.CLIENT and options.has_json_gateway
    if has_gateway and request.path.startswith(GATEWAY_PREFIX):
        return _screen_call(connection, exchange)
    if has_gateway and request.path == _GATEWAY_NAME:
        return redirect(request, GATEWAY_PREFIX + query)
    if has_gateway and options.console != "off" and is_console_file(request.path):
        is_known = is_own_host(host, options, is_secure=connection.is_secure)
        return None if is_known else text_error(421, refused_console(host))
    if request.path in connection.shared.endpoints[connection.listener_kind]:
        return None
    return text_error(404, "404 page not found\n")


def _is_console_request(connection: HttpConnection, request: Request) -> bool:
    """Return whether a request comes from the web console.

    The console authenticates with a password, and uses the browser's certificate only for TLS.
    """
    return is_own_page(request, connection.shared.options, is_secure=connection.is_secure)


def _screen_call(connection: HttpConnection, exchange: Exchange) -> HttpResponse | None:
    request, shared = exchange.request, connection.shared
    if (
        connection.has_user
        and shared.is_auth_enabled
        and not _is_console_request(connection, request)
    ):
        # As in etcd, reject a client that relies on its certificate for authentication, because the JSON gateway would
        # treat it as anonymous.
        return text_error(400, _IGNORED_NAME)
    binding = shared.bindings.get(request.path)
    if binding is None:
        return call_error(GrpcStatus(Code.NOT_FOUND, "Not Found"))
    # Browsers open a WebSocket without a preflight request, so the origin check below is the only protection.
    wants_socket = binding.method.server_streams and is_upgrade(request)
    if request.method != "POST" and not wants_socket:
        # As in grpc-gateway, derive the HTTP status from the gRPC code instead of returning 405.
        return call_error(GrpcStatus(Code.UNIMPLEMENTED, "Method Not Allowed"))
    if not may_call(request, shared.options, is_secure=connection.is_secure):
        text = refused_origin(request.header("origin"))
        return call_error(GrpcStatus(Code.PERMISSION_DENIED, text))
    timeout = request.header("grpc-timeout")
    if timeout and parse_timeout(timeout.encode("latin-1")) is None:
        return call_error(GrpcStatus(Code.INVALID_ARGUMENT, f"invalid grpc-timeout: {timeout}"))
    exchange.binding = binding
    exchange.is_web_socket = wants_socket
    return refusal(request) if wants_socket else None


def _continue(connection: HttpConnection) -> None:
    """Respond to ``Expect: 100-continue`` by either requesting the body or rejecting the request."""
    exchange = connection.exchange
    assert exchange is not None
    if exchange.refusal is not None:
        respond(connection, exchange, exchange.refusal)
    elif _length(exchange) > connection.shared.options.body_bytes_max:
        respond(connection, exchange, call_error(_TOO_LARGE, 413))
    else:
        informational = h11.InformationalResponse(status_code=100, headers=[], reason=b"Continue")
        connection.write(connection.machine.send(informational))


def _length(exchange: Exchange) -> int:
    text = exchange.request.header("content-length")
    return int(text) if text.isdigit() else 0


# --- request body ------------------------------------------------------------------------------------


def _take_body(connection: HttpConnection, data: bytes) -> None:
    exchange, shared = connection.exchange, connection.shared
    if exchange is None:
        return
    exchange.body_bytes += len(data)
    if exchange.splitter is not None:
        _take_messages(connection, exchange, exchange.splitter, data)
    elif exchange.refusal is not None or exchange.binding is None:
        if exchange.body_bytes > _DISCARD_BYTES_MAX:
            too_large = text_error(413, "request body too large\n")
            respond(connection, exchange, exchange.refusal or too_large)
    elif max(exchange.body_bytes, _length(exchange)) > shared.options.body_bytes_max:
        respond(connection, exchange, call_error(_TOO_LARGE, 413))
    elif shared.body_bytes + len(data) > shared.options.process_body_bytes_max:
        shared.refusals["request-memory"] += 1
        respond(connection, exchange, call_error(_NO_CAPACITY))
    else:
        exchange.body += data
        shared.body_bytes += len(data)


def _take_messages(
    connection: HttpConnection, exchange: Exchange, splitter: JsonSplitter, data: bytes
) -> None:
    """Process a chunk of a streaming request body."""
    shared, kept_bytes = connection.shared, exchange.buffered_bytes
    try:
        try:
            texts = splitter.feed(data)
        finally:
            shared.body_bytes += exchange.buffered_bytes - kept_bytes
        for text in texts:
            if not exchange.has_request_message:
                _take_message(connection, exchange, text)
            if not exchange.is_open:
                return
        if shared.body_bytes > shared.options.process_body_bytes_max:
            shared.refusals["request-memory"] += 1
            _abort_stream(connection, exchange, _NO_CAPACITY)
    except BadJson as error:
        _abort_stream(connection, exchange, GrpcStatus(Code.INVALID_ARGUMENT, str(error)))


def _take_message(connection: HttpConnection, exchange: Exchange, text: bytes) -> None:
    shared, binding = connection.shared, exchange.binding
    assert binding is not None
    message = read_json(text, binding.request, shared.options).SerializeToString()
    if len(message) > shared.options.message_bytes_max:
        raise BadJson(f"message is larger than {shared.options.message_bytes_max} bytes")
    binding.method.metrics.messages_received += 1
    if not binding.method.client_streams:
        exchange.has_request_message = True
        shared.events.append(Call(exchange.token, head_of(exchange), message, exchange.deadline))
    elif not exchange.is_held:
        shared.events.append(StreamMessage(exchange.token, message))
    else:
        exchange.held.append(message)
        exchange.held_bytes += len(message) + 64
        if exchange.held_bytes > shared.options.held_bytes_max:
            shared.refusals["request-memory"] += 1
            _abort_stream(connection, exchange, _NO_CAPACITY)


def _abort_stream(connection: HttpConnection, exchange: Exchange, status: GrpcStatus) -> None:
    """Terminate a stream because the client's input was rejected."""
    connection.shared.events.append(Closed(exchange.token, CloseReason.REFUSED))
    finish_call(connection, exchange, status)


def release(connection: HttpConnection, exchange: Exchange) -> None:
    """Deliver the messages that arrived while the stream was paused."""
    events, token = connection.shared.events, exchange.token
    exchange.is_held = False
    events.extend(StreamMessage(token, message) for message in exchange.held)
    exchange.held.clear()
    exchange.held_bytes = 0
    if exchange.has_ended:
        events.append(HalfClosed(token))


# --- end of the request ------------------------------------------------------------------------------


def _end(connection: HttpConnection) -> None:
    """Serve a request once it has been fully received."""
    exchange, shared = connection.exchange, connection.shared
    if exchange is None:
        return
    exchange.has_ended = True
    if exchange.refusal is not None:
        respond(connection, exchange, exchange.refusal)
    elif exchange.is_web_socket:
        _switch(connection, exchange)
    elif exchange.splitter is not None:
        try:
            exchange.splitter.end()
        except BadJson as error:
            _abort_stream(connection, exchange, GrpcStatus(Code.INVALID_ARGUMENT, str(error)))
            return
        if not exchange.is_held:
            shared.events.append(HalfClosed(exchange.token))
    elif exchange.binding is not None:
        _start(connection, _read_call(connection, exchange))
    else:
        _mark_delivered(connection, exchange)
        event = HttpRequest(
            exchange.token, exchange.request, connection.listener_kind, connection.has_user
        )
        shared.events.append(event)


def _start(connection: HttpConnection, job: Job) -> None:
    """Run a job's first step at once, and any further steps in the background."""
    if next(job, None) is not None:
        backlog.add(connection, job, 0)


def _read_call(connection: HttpConnection, exchange: Exchange) -> Job:
    """Parse a call's request message incrementally. Most messages take only one step."""
    shared, binding = connection.shared, exchange.binding
    assert binding is not None
    if len(exchange.body) > _SMALL_BODY_BYTES:
        # Yield first, so that at most one large body is parsed per event loop iteration.
        yield 1
    try:
        reader = JsonReader(bytes(exchange.body), binding.request, shared.options)
        work = reader.step() + len(exchange.body) // 256
        while not reader.is_done or work > backlog.ITERATION_WORK_MAX // 2:
            yield work
            work = reader.step()
    except BadJson as error:
        respond(connection, exchange, call_error(GrpcStatus(Code.INVALID_ARGUMENT, str(error))))
        if exchange.body_bytes > _SMALL_BODY_BYTES:
            yield backlog.ITERATION_WORK_MAX
        return
    message = reader.message.SerializeToString()
    limit = shared.options.message_bytes_max
    if len(message) > limit:
        text = f"grpc: received message larger than max ({len(message)} vs. {limit})"
        respond(connection, exchange, call_error(GrpcStatus(Code.RESOURCE_EXHAUSTED, text)))
        return
    shared.body_bytes -= len(exchange.body)
    exchange.body.clear()
    deadline = _mark_delivered(connection, exchange)
    binding.method.metrics.messages_received += 1
    call = Call(exchange.token, head_of(exchange), message, deadline)
    shared.events.append(call)


def _open(connection: HttpConnection, exchange: Exchange) -> None:
    """Start a call whose request messages will arrive as a stream."""
    shared, binding = connection.shared, exchange.binding
    assert binding is not None
    exchange.splitter = JsonSplitter(shared.options.body_bytes_max)
    exchange.deadline = _mark_delivered(connection, exchange)
    if binding.method.client_streams:
        shared.events.append(Opened(exchange.token, head_of(exchange), exchange.deadline))


def _mark_delivered(connection: HttpConnection, exchange: Exchange) -> float | None:
    """Mark a request as delivered to the application, and return its deadline."""
    shared = connection.shared
    exchange.is_open = True
    shared.open[exchange.token] = connection
    if exchange.binding is None:
        return None
    exchange.started_at = exchange.binding.method.metrics.begin()
    seconds = parse_timeout(exchange.request.header("grpc-timeout").encode("latin-1"))
    if seconds is None:
        return None
    deadline = shared.now + seconds
    shared.deadlines.add(exchange.token, exchange.token, deadline, shared.now)
    return deadline


# --- WebSocket ---------------------------------------------------------------------------------------


def retry_switch(connection: HttpConnection) -> None:
    """Continue an upgrade to WebSocket that waits for wsproto, if there is one."""
    exchange = connection.exchange
    if exchange is not None and exchange.is_switching:
        try:
            _switch(connection, exchange)
        except Exception as error:
            fail(connection, error)


def _switch(connection: HttpConnection, exchange: Exchange) -> None:
    """Switch to WebSocket frames for both requests and responses, or leave that to `retry_switch`."""
    exchange.is_switching = not is_loaded()
    if exchange.is_switching:
        return
    from zetcd.gateway.transport.http.frames import Frames  # noqa: PLC0415 - see `is_loaded`

    machine = connection.machine
    connection.write(machine.send(switch(exchange.request)))
    connection.frames = Frames()
    exchange.has_sent_headers = True
    exchange.has_ended = False
    _open(connection, exchange)
    _take_frames(connection, machine.trailing_data[0])


def _take_frames(connection: HttpConnection, data: bytes) -> None:
    """Handle a chunk of a client's WebSocket input."""
    exchange, frames = connection.exchange, connection.frames
    assert exchange is not None
    assert exchange.splitter is not None
    assert frames is not None
    for each in frames.feed(data):
        if each.kind == "data":
            _take_messages(connection, exchange, exchange.splitter, each.payload)
        elif each.kind == "ping":
            connection.write(frames.pong(each.payload))
            if connection.output_bytes > 2 * connection.shared.options.queue_bytes_max:
                # A client that keeps sending pings without reading the replies would otherwise exhaust memory.
                on_disconnect(connection)
                connection.close()
        else:
            ending = CloseReason.CANCELLED if each.kind == "close" else CloseReason.REFUSED
            _close_call(connection, exchange, ending)
            close_web_socket(connection, exchange, each.code, each.reason)
        if not exchange.is_open:
            return


def head_of(exchange: Exchange) -> Head:
    """Build a call's `Head`, including the auth token and metadata but not the client certificate."""
    assert exchange.binding is not None
    metadata = tuple(
        (name.removeprefix(_METADATA_PREFIX), value)
        for name, value in exchange.request.headers
        if name == "authorization" or name.startswith(_METADATA_PREFIX)
    )
    bearer = bearer_of(exchange.request) if exchange.is_web_socket else ""
    if bearer:
        metadata = (("authorization", bearer), *metadata)
    return Head(exchange.binding.method, metadata, exchange.request.header("host"))
