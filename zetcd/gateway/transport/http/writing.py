"""Writes HTTP responses: all at once, as a stream of JSON lines, or incrementally for large lists."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache
from http import HTTPStatus
from typing import Final

import h11
import msgspec
from google.protobuf.message import Message

from zetcd.errors import Code
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.gateway.transport.http.backlog import work_of
from zetcd.gateway.transport.http.connection import HttpConnection, Job
from zetcd.gateway.transport.http.exchange import Exchange, HttpResponse, Request
from zetcd.gateway.transport.http.json_messages import to_json
from zetcd.gateway.transport.http.json_writer import STEP_BYTES, JsonWriter

JSON: Final = "application/json"
TEXT: Final = "text/plain; charset=utf-8"
NO_SNIFF: Final = (("X-Content-Type-Options", "nosniff"),)
#: The escape sequences that Go uses for special characters in HTML.
_HTML: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&#34;", "'": "&#39;"})
#: Messages up to this size are translated in full and then sent as a single body, chunk or frame, because some clients
#: assume that each chunk of a watch stream contains exactly one response, and others read only one chunk of a list.
_UNSPLIT_BYTES_MAX: Final = 16 * 1024 * 1024
#: Maximum total size of the messages that are being translated in memory.
_COLLECTING_BYTES_MAX: Final = 32 * 1024 * 1024
#: Messages up to this size are exempt from `_COLLECTING_BYTES_MAX`.
_SMALL_BYTES_MAX: Final = 256 * 1024
#: A list of small keys is about this many times larger in JSON than in protobuf.
_JSON_GROWTH: Final = 4
_WAITING_WORK: Final = 20
#: The status with which a WebSocket is closed when its call ends.
_NORMAL_CLOSURE: Final = 1000
#: The number of recent stream messages whose JSON is kept. Each message has at most `STEP_BYTES`.
_CACHED_LINES_MAX: Final = 256
_REASONS: Final = {each.value: each.phrase for each in HTTPStatus} | {499: "Client Closed Request"}
_STATUSES: Final[Mapping[Code, int]] = {
    Code.OK: 200,
    Code.CANCELED: 499,
    Code.UNKNOWN: 500,
    Code.INVALID_ARGUMENT: 400,
    Code.DEADLINE_EXCEEDED: 504,
    Code.NOT_FOUND: 404,
    Code.ALREADY_EXISTS: 409,
    Code.PERMISSION_DENIED: 403,
    Code.RESOURCE_EXHAUSTED: 429,
    Code.FAILED_PRECONDITION: 400,
    Code.ABORTED: 409,
    Code.OUT_OF_RANGE: 400,
    Code.UNIMPLEMENTED: 501,
    Code.INTERNAL: 500,
    Code.UNAVAILABLE: 503,
    Code.DATA_LOSS: 500,
    Code.UNAUTHENTICATED: 401,
}


def text_error(status: int, text: str, headers: tuple[tuple[str, str], ...] = ()) -> HttpResponse:
    """Return a plain-text error response, in the format of Go's ``http.Error``."""
    return HttpResponse(status, TEXT, text.encode(), (*NO_SNIFF, *headers))


def redirect(request: Request, location: str) -> HttpResponse:
    """Return a redirect response in the same format as Go's ``http.Redirect``.

    Status 307 makes the client resend the same method and body to the new location.
    """
    headers = (("Location", location),)
    if request.method not in ("GET", "HEAD"):
        return HttpResponse(307, "", b"", headers)
    body = f'<a href="{location.translate(_HTML)}">Temporary Redirect</a>.\n\n'
    return HttpResponse(307, "text/html; charset=utf-8", body.encode(), headers)


def call_error(status: GrpcStatus, http: int = 0) -> HttpResponse:
    """Return the JSON error response for a failed call."""
    return HttpResponse(http or http_status(status.code), JSON, error_body(status))


def begin_response(connection: HttpConnection, exchange: Exchange, answer: HttpResponse) -> None:
    """Send the response headers, which also determine how the body is framed."""
    assert connection.frames is None, "cannot send HTTP headers after a WebSocket upgrade"
    exchange.has_sent_headers = True
    kind = (("Content-Type", answer.content_type),) if answer.content_type else ()
    headers = [*kind, *exchange.cors, *answer.headers]
    if not exchange.has_ended or exchange.is_last or connection.shared.is_draining:
        headers.append(("Connection", "close"))
    reason = _REASONS.get(answer.status, "")
    response = h11.Response(
        status_code=answer.status, headers=headers, reason=reason.encode("ascii")
    )
    connection.write(connection.machine.send(response))


def respond(connection: HttpConnection, exchange: Exchange, response: HttpResponse) -> None:
    """Send a complete response, and end the exchange."""
    length = (("Content-Length", str(len(response.body))),)
    begin_response(connection, exchange, response._replace(headers=(*length, *response.headers)))
    if response.body and not exchange.is_head:
        connection.write(connection.machine.send(h11.Data(data=response.body)))
    end_response(connection, exchange)


def end_response(connection: HttpConnection, exchange: Exchange) -> None:
    """Finish the response, then either prepare for the next request or close the connection."""
    if connection.frames is not None:
        close_web_socket(connection, exchange, _NORMAL_CLOSURE)
        return
    shared = connection.shared
    connection.write(connection.machine.send(h11.EndOfMessage()))
    forget(connection, exchange)
    connection.since = shared.now
    if not exchange.has_ended:
        linger(connection)
    elif connection.machine.our_state is h11.DONE and connection.machine.their_state is h11.DONE:
        connection.machine.start_next_cycle()
        connection.has_partial = bool(connection.machine.trailing_data[0])
        connection.set_timer()
    else:
        connection.close()


def linger(connection: HttpConnection) -> None:
    """Close the connection after a short delay.

    Closing the connection while the client is still sending could cause the response to be lost.
    """
    connection.since = connection.shared.now
    connection.is_lingering = True
    connection.set_timer()


def close_web_socket(
    connection: HttpConnection, exchange: Exchange, code: int, reason: str = ""
) -> None:
    """Send a WebSocket CLOSE frame, then close the connection after a short delay if the client has not done so."""
    assert connection.frames is not None
    connection.write(connection.frames.close(code, reason))
    forget(connection, exchange)
    linger(connection)


def abort(connection: HttpConnection, exchange: Exchange) -> None:
    """Close the connection mid-response, so that the client can tell that the response is incomplete."""
    forget(connection, exchange)
    connection.close()


def forget(connection: HttpConnection, exchange: Exchange) -> None:
    """Release the call token associated with a request."""
    shared = connection.shared
    shared.open.pop(exchange.token, None)
    drop_body(connection, exchange)
    connection.drop_backlog()
    exchange.is_open = False
    connection.exchange = None


def drop_body(connection: HttpConnection, exchange: Exchange) -> None:
    """Discard any buffered request body data."""
    connection.shared.body_bytes -= exchange.buffered_bytes
    exchange.body.clear()
    if exchange.splitter is not None:
        exchange.splitter.drop()


# --- calls -----------------------------------------------------------------------------------------


def count_end(exchange: Exchange, code: Code) -> None:
    """Record the completion of a call in the metrics."""
    if exchange.binding is not None:
        exchange.binding.method.metrics.end(code, exchange.started_at)


def respond_to_call(connection: HttpConnection, exchange: Exchange, message: bytes) -> None:
    """Send a call's single response message. The message must be small."""
    assert exchange.binding is not None
    if exchange.binding.method.server_streams:
        send_line(connection, exchange, message)
        finish_call(connection, exchange, GrpcStatus(Code.OK))
    else:
        _respond_with(connection, exchange, _text_of(connection, exchange, message))


def send_line(connection: HttpConnection, exchange: Exchange, message: bytes) -> int:
    """Send one message of a streaming response, and return the work that it took. The message must be small."""
    assert exchange.binding is not None
    kind: type = exchange.binding.response  # mypy does not see that a message class is hashable.
    line, work = _line_of(kind, message)
    connection.shared.iteration_work += work
    _begin_line(connection, exchange)
    _write_line(connection, line)
    return work


@lru_cache(_CACHED_LINES_MAX)
def _line_of(kind: type[Message], message: bytes) -> tuple[bytes, int]:
    """Translate a message once for all watchers that receive it, and return its line and the estimated work."""
    text = msgspec.json.encode(to_json(kind.FromString(message)))
    return b'{"result":' + text + b"}", work_of(text)


def _text_of(connection: HttpConnection, exchange: Exchange, message: bytes) -> bytes:
    assert exchange.binding is not None
    text = msgspec.json.encode(to_json(exchange.binding.response.FromString(message)))
    connection.shared.iteration_work += work_of(text)
    return text


def _respond_with(connection: HttpConnection, exchange: Exchange, text: bytes) -> None:
    assert exchange.binding is not None
    exchange.binding.method.metrics.messages_sent += 1
    count_end(exchange, Code.OK)
    respond(connection, exchange, HttpResponse(200, JSON, text))


def _begin_line(connection: HttpConnection, exchange: Exchange) -> None:
    assert exchange.binding is not None
    if not exchange.has_sent_headers:
        begin_response(connection, exchange, HttpResponse(200, JSON, b""))
    exchange.binding.method.metrics.messages_sent += 1


def _write_line(connection: HttpConnection, text: bytes) -> None:
    """Send one message of a stream, as a line or as a WebSocket frame."""
    if connection.frames is not None:
        connection.write(connection.frames.text(text))
    else:
        connection.write(connection.machine.send(h11.Data(data=text + b"\n")))


def finish_call(connection: HttpConnection, exchange: Exchange, status: GrpcStatus) -> None:
    """Finish a call with the given status."""
    binding = exchange.binding
    assert binding is not None
    count_end(exchange, status.code)
    is_good = status.code is Code.OK
    if exchange.part_left or (exchange.has_sent_headers and not binding.method.server_streams):
        _finish_parts(connection, exchange, is_good=is_good)
    elif exchange.has_sent_headers:
        if not is_good:
            _write_line(connection, stream_error(status))
        end_response(connection, exchange)
    elif is_good:
        body = b"" if binding.method.server_streams else b"{}"
        respond(connection, exchange, HttpResponse(200, JSON, body))
    elif binding.method.server_streams:
        line = stream_error(status) + b"\n"
        response = HttpResponse(_stream_status(exchange.request, status.code), JSON, line)
        respond(connection, exchange, response)
    else:
        respond(connection, exchange, call_error(status))


# --- incrementally translated messages ---------------------------------------------------------------


def respond_in_steps(connection: HttpConnection, exchange: Exchange, message: bytes) -> Job:
    """Incrementally translate and send a call's single response message."""
    assert exchange.binding is not None
    if exchange.binding.method.server_streams:
        yield from line_in_steps(connection, exchange, message)
    elif len(message) > _UNSPLIT_BYTES_MAX:
        begin_parts(connection, exchange, len(message))
        yield from part_in_steps(connection, exchange, message)
    else:
        chunks = [b"{"]
        yield from _collect(connection, exchange, message, chunks)
        _respond_with(connection, exchange, b"".join(chunks))
        return
    finish_call(connection, exchange, GrpcStatus(Code.OK))


def line_in_steps(connection: HttpConnection, exchange: Exchange, message: bytes) -> Job:
    """Incrementally translate and send one message of a streaming response."""
    assert exchange.binding is not None
    if len(message) <= STEP_BYTES:
        yield send_line(connection, exchange, message)
        return
    opening = b'{"result":{'
    if len(message) <= _UNSPLIT_BYTES_MAX:
        chunks = [opening]
        yield from _collect(connection, exchange, message, chunks)
        _begin_line(connection, exchange)
        _write_line(connection, b"".join([*chunks, b"}"]))
        return
    _begin_line(connection, exchange)
    _write_chunk(connection, opening)
    exchange.part_left = len(message)
    exchange.writer = JsonWriter(exchange.binding.response, len(message))
    yield from part_in_steps(connection, exchange, message)
    if connection.frames is not None:
        connection.write(connection.frames.text(b"}"))
    else:
        _write_chunk(connection, b"}\n")


def _collect(
    connection: HttpConnection, exchange: Exchange, message: bytes, chunks: list[bytes]
) -> Job:
    """Wait until enough memory is available, then translate a message to JSON and append it to ``chunks``."""
    assert exchange.binding is not None
    shared = connection.shared
    while len(message) > _SMALL_BYTES_MAX and shared.collecting_bytes > _COLLECTING_BYTES_MAX:
        yield _WAITING_WORK
    shared.collecting_bytes += len(message)
    connection.is_collecting = True
    try:
        for text in _texts(JsonWriter(exchange.binding.response, len(message)), message):
            chunks.append(text)
            yield work_of(text)
    finally:
        shared.collecting_bytes -= len(message)
        connection.is_collecting = False


def _texts(writer: JsonWriter, part: bytes) -> Iterator[bytes]:
    view = memoryview(part)
    for at in range(0, len(part) or 1, STEP_BYTES):
        yield writer.feed(view[at : at + STEP_BYTES])


def begin_message(connection: HttpConnection, exchange: Exchange, length: int) -> None:
    """Start a unary response that is supplied in parts. It is sent as one body if its size and the memory allow."""
    shared = connection.shared
    free_bytes = shared.options.process_queue_bytes_max // _JSON_GROWTH - shared.queued_bytes
    if length > min(_UNSPLIT_BYTES_MAX, free_bytes):
        begin_parts(connection, exchange, length)
        return
    connection.parts = []
    connection.backlog_bytes += length
    shared.queued_bytes += length


def begin_parts(connection: HttpConnection, exchange: Exchange, length: int) -> None:
    """Start a unary response that is translated and sent in chunks."""
    assert exchange.binding is not None
    exchange.part_left = length
    exchange.writer = JsonWriter(exchange.binding.response, length)
    _begin_line(connection, exchange)
    _write_chunk(connection, b"{")


def part_in_steps(connection: HttpConnection, exchange: Exchange, part: bytes) -> Job:
    """Translate and send the next part of the current message."""
    assert exchange.writer is not None
    assert len(part) <= exchange.part_left, "the message exceeds its declared length"
    for text in _texts(exchange.writer, part):
        if text:
            _write_chunk(connection, text)
        yield work_of(text)
    exchange.part_left -= len(part)


def _write_chunk(connection: HttpConnection, text: bytes) -> None:
    if connection.frames is not None:
        connection.write(connection.frames.text(text, is_final=False))
    else:
        connection.write(connection.machine.send(h11.Data(data=text)))


def _finish_parts(connection: HttpConnection, exchange: Exchange, *, is_good: bool) -> None:
    if not is_good or exchange.part_left:
        abort(connection, exchange)
    else:
        end_response(connection, exchange)


# --- call errors, with the same status and body as in grpc-gateway --------------------------------


def http_status(code: Code) -> int:
    """Return the HTTP status that corresponds to a gRPC status code."""
    return _STATUSES[code]


def _stream_status(request: Request, code: Code) -> int:
    """Return the HTTP status for a stream that fails before its first message.

    Patroni 3.0 never logs in again after a keep-alive fails with 401, so an expired token would demote PostgreSQL for
    good. If the error arrives with 200, as it does later in a stream, Patroni logs in and takes a new lease.
    """
    is_keep_alive = request.path.endswith("/lease/keepalive")
    is_patroni = request.header("user-agent").startswith("Patroni/")
    if code is Code.UNAUTHENTICATED and is_keep_alive and is_patroni:
        return HTTPStatus.OK.value
    return http_status(code)


def error_body(status: GrpcStatus) -> bytes:
    """Return the body of an error response."""
    # etcd 3.5 and earlier used the `error` field. Send the text in both fields to support old and new clients.
    text, code = status.message, int(status.code)
    hint = {"hint": status.hint} if status.hint else {}
    return msgspec.json.encode({"error": text, "code": code, "message": text, **hint})


def stream_error(status: GrpcStatus) -> bytes:
    """Return the final line of a stream that has failed."""
    fields = {"code": int(status.code), "message": status.message}
    return msgspec.json.encode({"error": fields})
