"""Parses incoming bytes into frames, and frames into calls and messages (RFC 9113).

The input to `receive` may be split at any byte boundary. A `ConnectionFault` closes the connection, and a `StreamFault`
resets the stream. Any action that a peer could repeat indefinitely is rate-limited by a token bucket.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.api.http2.codes import ConnectionFault, ErrorCode, GrpcStatus, StreamFault
from zetcd.api.http2.frames import (
    ACK,
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    FRAME_HEADER,
    FRAME_HEADER_BYTES,
    FRAME_PAYLOAD_BYTES_MAX,
    GOAWAY,
    HAS_PRIORITY,
    HEADERS,
    LOW_31_BITS,
    PADDED,
    PING,
    PRIORITY,
    PUSH_PROMISE,
    RST_STREAM,
    SETTINGS,
    SETTINGS_ACK,
    SETTINGS_ENABLE_PUSH,
    SETTINGS_HEADER_TABLE_SIZE,
    SETTINGS_INITIAL_WINDOW_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
    SETTINGS_MAX_FRAME_SIZE,
    SETTINGS_MAX_HEADER_LIST_SIZE,
    WINDOW_BYTES_DEFAULT,
    WINDOW_BYTES_MAX,
    WINDOW_UPDATE,
    pack_settings,
    pack_window_update,
    unpack_number,
    unpack_settings,
)
from zetcd.api.http2.hpack import TABLE_BYTES_AGREED
from zetcd.api.http2.message import PREFIX_BYTES, BadMessage, take_message
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.connection import Connection
from zetcd.gateway.transport.grpc.events import Call, CloseReason, HalfClosed, Opened, StreamMessage
from zetcd.gateway.transport.grpc.head import REQUEST, Head, RefusedRequest, has_valid_trailers
from zetcd.gateway.transport.grpc.intake import (
    end_grant,
    exceeds_memory_share,
    narrow,
    open_connection_window,
    open_window,
    request_window,
    widen,
)
from zetcd.gateway.transport.grpc.liveness import receive_ping
from zetcd.gateway.transport.grpc.options import UNLIMITED_STREAMS
from zetcd.gateway.transport.grpc.sending import (
    announce_end,
    close_connection,
    count_assembling,
    forget,
    refuse_call,
    reset,
    respond_non_grpc,
    schedule,
)
from zetcd.gateway.transport.grpc.stream import NON_GRPC, Stream

#: Window updates smaller than this count toward the rate limit for frames that carry no data.
_TINY_WINDOW_BYTES: Final = 1024
#: The number of control frames allowed per message: a PING, its ACK, and two window updates.
_IDLE_FRAMES_PER_USEFUL: Final = 4
_ENHANCE_YOUR_CALM: Final = ErrorCode.ENHANCE_YOUR_CALM
_PROTOCOL: Final = ErrorCode.PROTOCOL_ERROR
_NO_MESSAGE = GrpcStatus(
    Code.INTERNAL,
    "cardinality violation: received no request message from non-client-streaming RPC",
)
_SECOND_MESSAGE = GrpcStatus(
    Code.INTERNAL,
    "cardinality violation: received multiple request messages for non-client-streaming RPC",
)
_TRUNCATED = GrpcStatus(Code.INTERNAL, "unexpected EOF")
_OVER_MEMORY_LIMIT = GrpcStatus(Code.RESOURCE_EXHAUSTED, "too many partially received messages")


def start_http2(connection: Connection) -> None:
    """Send the server's connection preface, followed by an update that enlarges the connection window."""
    options = connection.options
    settings = {
        SETTINGS_INITIAL_WINDOW_SIZE: options.stream_window_bytes,
        SETTINGS_MAX_HEADER_LIST_SIZE: options.header_list_bytes_max,
    }
    if options.streams_max != UNLIMITED_STREAMS:
        settings[SETTINGS_MAX_CONCURRENT_STREAMS] = options.streams_max
    connection.is_http2 = True
    connection.put(
        pack_settings(settings)
        + pack_window_update(0, options.connection_window_bytes - WINDOW_BYTES_DEFAULT)
    )


def receive(connection: Connection, data: bytes, now: float) -> None:
    """Process data received on an HTTP/2 connection after the client's preface."""
    connection.now = now
    connection.received_at = now
    try:
        _read_frames(connection, data)
    except ConnectionFault as fault:
        close_connection(connection, fault.code, fault.reason)
    if connection.partial and connection.is_closed:
        connection.partial = b""


def _read_frames(connection: Connection, data: bytes) -> None:
    if connection.partial:
        data = connection.partial + data
    position, end = 0, len(data)
    unpack = FRAME_HEADER.unpack_from
    while end - position >= FRAME_HEADER_BYTES:
        length_and_type, flags, stream_id = unpack(data, position)
        length = length_and_type >> 8
        if length > FRAME_PAYLOAD_BYTES_MAX:
            raise ConnectionFault(
                ErrorCode.FRAME_SIZE_ERROR, "frame exceeds the maximum frame size"
            )
        start = position + FRAME_HEADER_BYTES
        if start + length > end:
            break
        position = start + length
        kind = length_and_type & 0xFF
        if connection.continued_id or not connection.has_settings:
            _check_expected(connection, kind, flags, stream_id & LOW_31_BITS)
        handler = _HANDLERS.get(kind, _receive_unknown)
        try:
            handler(connection, flags, stream_id & LOW_31_BITS, data[start:position])
        except StreamFault as fault:
            _reset_faulty(connection, fault)
        if connection.is_closed:
            return
    connection.partial = data[position:]


def _check_expected(connection: Connection, kind: int, flags: int, stream_id: int) -> None:
    """Validate the frame type when the protocol requires the next frame to be SETTINGS or CONTINUATION."""
    if not connection.has_settings:
        if kind != SETTINGS or flags & ACK:
            raise ConnectionFault(_PROTOCOL, "the first frame must be SETTINGS")
    elif kind != CONTINUATION or stream_id != connection.continued_id:
        raise ConnectionFault(
            _PROTOCOL, "expected a CONTINUATION frame for the current header block"
        )


def _reset_faulty(connection: Connection, fault: StreamFault) -> None:
    # Resets caused by client errors count toward the same rate limit as resets that the client sends.
    _spend_reset(connection)
    stream = connection.streams.get(fault.stream_id)
    reset(connection, fault.stream_id, fault.code)
    if stream is not None:
        announce_end(connection, stream, CloseReason.REFUSED, Code.INTERNAL)
        forget(connection, stream)


def _spend_reset(connection: Connection) -> None:
    if not connection.resets.spend(1, connection.now):
        raise ConnectionFault(_ENHANCE_YOUR_CALM, "too many resets")


def _spend_idle(connection: Connection, count: float = 1) -> None:
    if connection.useful_count:
        connection.idle_frames.tokens += connection.useful_count * _IDLE_FRAMES_PER_USEFUL
        connection.useful_count = 0
    if not connection.idle_frames.spend(count, connection.now):
        raise ConnectionFault(_ENHANCE_YOUR_CALM, "too many control or empty frames")


def _strip_padding(payload: bytes, start: int) -> bytes:
    """Strip the padding and return the payload from offset ``start``. The first byte is the padding length."""
    if not payload or payload[0] > len(payload) - 1 - start:
        raise ConnectionFault(_PROTOCOL, "padding is longer than the payload")
    return payload[1 + start : len(payload) - payload[0]]


# --- requests -------------------------------------------------------------------------------------


def _receive_headers(connection: Connection, flags: int, stream_id: int, payload: bytes) -> None:
    if flags & (PADDED | HAS_PRIORITY):
        payload = _strip_headers(stream_id, flags, payload)
    if flags & END_HEADERS:
        _receive_block(connection, flags, stream_id, payload)
        return
    if stream_id == 0:
        raise ConnectionFault(_PROTOCOL, "HEADERS on stream 0")
    connection.continued_id = stream_id
    connection.continued_flags = flags
    connection.fragments = [payload]


def _strip_headers(stream_id: int, flags: int, payload: bytes) -> bytes:
    """Return the header block fragment of a HEADERS frame, with the padding and priority fields removed."""
    priority_bytes = 5 if flags & HAS_PRIORITY else 0
    at = 1 if flags & PADDED else 0
    if len(payload) < at + priority_bytes:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "HEADERS frame is truncated")
    if priority_bytes and unpack_number(payload[at:]) & LOW_31_BITS == stream_id:
        # The protocol also allows a stream error here, but that would still require decoding the header block.
        raise ConnectionFault(_PROTOCOL, "a stream cannot depend on itself")
    return _strip_padding(payload, priority_bytes) if at else payload[priority_bytes:]


def _receive_continuation(connection: Connection, flags: int, _: int, payload: bytes) -> None:
    if not connection.continued_id:
        raise ConnectionFault(_PROTOCOL, "CONTINUATION frame without a preceding HEADERS frame")
    fragments, options = connection.fragments, connection.options
    if not fragments:
        raise ConnectionFault(
            _ENHANCE_YOUR_CALM, "too many clients are sending large header blocks at once"
        )
    fragments.append(payload)
    if (
        len(fragments) > options.continuations_max + 1
        or sum(map(len, fragments)) > options.header_block_bytes_max
    ):
        raise ConnectionFault(_ENHANCE_YOUR_CALM, "header block is too large")
    if flags & END_HEADERS:
        stream_id = connection.continued_id
        connection.continued_id = 0
        connection.fragments = []
        connection.shared.long_blocks.pop(connection.number, None)
        _receive_block(connection, connection.continued_flags, stream_id, b"".join(fragments))
    elif len(fragments) > 2:
        blocks = connection.shared.long_blocks
        blocks[connection.number] = fragments
        if len(blocks) > options.long_blocks_max:
            # Drop the oldest header block. Its connection will be closed when the next frame arrives.
            blocks.pop(next(iter(blocks))).clear()


def _receive_block(connection: Connection, flags: int, stream_id: int, block: bytes) -> None:
    if stream_id <= connection.last_stream_id or not stream_id & 1:
        _receive_late_block(connection, flags, stream_id, block)
        return
    if stream_id > connection.last_stream_id + 2:
        connection.skipped.append((connection.last_stream_id + 2, stream_id))
    connection.last_stream_id = stream_id
    # The HPACK table must stay in sync even if the stream will not be served.
    head, timeout = connection.routes.read(block)
    if not _may_open(connection, stream_id):
        return
    if isinstance(head, RefusedRequest):
        _refuse_request(connection, flags, stream_id, head)
        return
    shared = connection.shared
    stream = _open(connection, stream_id, head)
    stream.started_at = head.method.metrics.begin()
    if timeout is not None:
        stream.deadline = connection.now + timeout
        stream.deadline_slot = shared.deadlines.add(
            stream.token, stream.token, stream.deadline, connection.now
        )
    if head.method.client_streams:
        stream.is_announced = True
        shared.events.append(Opened(stream.token, head, stream.deadline))
    if flags & END_STREAM:
        _end_request(connection, stream)


def _open(connection: Connection, stream_id: int, head: Head) -> Stream:
    stream = Stream(
        stream_id,
        connection.token_of(stream_id),
        head,
        send_window=connection.stream_send_window,
        receive_window=connection.options.stream_window_bytes,
    )
    connection.streams[stream_id] = stream
    connection.shared.stream_count += 1
    return stream


def _may_open(connection: Connection, stream_id: int) -> bool:
    """Return whether the client may open another stream. If a limit would be exceeded, reset the new stream."""
    if connection.is_last_call_over or connection.unread_ids:
        return False
    shared, options = connection.shared, connection.options
    if len(connection.streams) >= options.streams_max or (
        shared.stream_count >= options.process_streams_max
        and len(connection.streams) >= options.process_streams_max // len(shared.connections)
    ):
        shared.refusals["streams"] += 1
        # Repeatedly exceeding the stream limit is treated as flooding.
        _spend_reset(connection)
        reset(connection, stream_id, ErrorCode.REFUSED_STREAM)
        return False
    return True


def _refuse_request(
    connection: Connection, flags: int, stream_id: int, refusal: RefusedRequest
) -> None:
    if refusal.block is None:
        raise StreamFault(stream_id, _PROTOCOL)
    if refusal.request is not None and connection.shared.serves_requests:
        _open_request(connection, flags, stream_id, refusal.request)
        return
    if refusal.is_non_grpc:
        # HTTP clients expect their request to be read in full, so the body is counted and discarded.
        stream = _open(connection, stream_id, NON_GRPC)
        stream.non_grpc_body = refusal.block, refusal.body
        stream.content_left = refusal.content_length
        if flags & END_STREAM:
            _end_request(connection, stream)
        return
    connection.put_headers(END_HEADERS | END_STREAM, stream_id, refusal.block)
    if not flags & END_STREAM:
        reset(connection, stream_id, ErrorCode.NO_ERROR)


def _open_request(connection: Connection, flags: int, stream_id: int, head: Head) -> None:
    """Start handling a plain HTTP request. Its body is delivered as a byte stream."""
    stream = _open(connection, stream_id, head)
    stream.is_announced = True
    connection.shared.request_count += 1
    connection.shared.events.append(Opened(stream.token, head, None))
    if flags & END_STREAM:
        _end_request(connection, stream)


def _receive_late_block(connection: Connection, flags: int, stream_id: int, block: bytes) -> None:
    """Handle a header block that does not open a new stream. Anything other than trailers is a protocol error."""
    fields = connection.routes.read_trailers(block)
    stream = connection.streams.get(stream_id)
    if stream is not None:
        if stream.is_remote_closed:
            raise StreamFault(stream_id, ErrorCode.STREAM_CLOSED)
        if not flags & END_STREAM or not has_valid_trailers(fields):
            raise StreamFault(stream_id, _PROTOCOL)
        _end_request(connection, stream)
    elif stream_id in connection.reset_ids:
        return
    elif stream_id & 1 and not any(low <= stream_id < high for low, high in connection.skipped):
        raise ConnectionFault(ErrorCode.STREAM_CLOSED, "HEADERS on a closed stream")
    else:
        raise ConnectionFault(_PROTOCOL, "HEADERS frame with an invalid id for a new stream")


def _end_request(connection: Connection, stream: Stream) -> None:
    """Handle END_STREAM from the client."""
    if stream.content_left:
        raise StreamFault(stream.id, _PROTOCOL)
    stream.is_remote_closed = True
    if stream.non_grpc_body is not None:
        respond_non_grpc(connection, stream)
    else:
        end_request(connection, stream)


def _receive_data(connection: Connection, flags: int, stream_id: int, payload: bytes) -> None:
    size = len(payload)
    options = connection.options
    window = connection.receive_window - size
    if window < 0:
        raise ConnectionFault(
            ErrorCode.FLOW_CONTROL_ERROR, "received DATA in excess of the flow-control window"
        )
    connection.receive_window = window
    if window < options.connection_window_bytes >> 1:
        open_connection_window(connection)
    stream = connection.streams.get(stream_id)
    if stream is None:
        _receive_late_data(connection, stream_id)
        return
    if stream.is_remote_closed:
        raise StreamFault(stream_id, ErrorCode.STREAM_CLOSED)
    stream.receive_window -= size
    if stream.receive_window < -connection.extra_window:
        raise StreamFault(stream_id, ErrorCode.FLOW_CONTROL_ERROR)
    if flags & PADDED:
        payload = _strip_padding(payload, 0)
    if stream.content_left is not None:
        stream.content_left -= len(payload)
        if stream.content_left < 0:
            raise StreamFault(stream_id, _PROTOCOL)
    if flags & END_STREAM:
        if _is_complete_request(stream, payload, options.message_bytes_max):
            stream.is_remote_closed = stream.is_announced = True
            stream.head.method.metrics.messages_received += 1
            connection.useful_count += 1
            connection.shared.events.append(
                Call(stream.token, stream.head, payload[PREFIX_BYTES:], stream.deadline)
            )
            return
    elif not payload:
        _spend_idle(connection)
    if payload and stream.non_grpc_body is None:
        buffer_data(connection, stream, payload)
    if not stream.is_open:
        return
    if flags & END_STREAM:
        _end_request(connection, stream)
    elif not stream.head.method.client_streams:
        request_window(connection, stream)
    elif stream.is_held:
        narrow(connection)
    else:
        open_window(connection, stream)


def _is_complete_request(stream: Stream, payload: bytes, bytes_max: int) -> bool:
    """Return whether this final DATA frame contains the call's entire request as one uncompressed message.

    Most calls arrive this way.
    """
    return (
        PREFIX_BYTES <= len(payload) <= PREFIX_BYTES + bytes_max
        and payload[0] == 0
        and stream.assembly is None
        and not stream.content_left
        and not stream.head.method.client_streams
        and stream.non_grpc_body is None
        and int.from_bytes(payload[1:PREFIX_BYTES], "big") == len(payload) - PREFIX_BYTES
    )


def _receive_late_data(connection: Connection, stream_id: int) -> None:
    if stream_id in connection.reset_ids or connection.is_last_call_over or connection.unread_ids:
        _spend_idle(connection)
        return
    if stream_id > connection.last_stream_id or not stream_id & 1:
        raise ConnectionFault(_PROTOCOL, "DATA on an idle stream")
    raise StreamFault(stream_id, ErrorCode.STREAM_CLOSED)


# --- control frames -------------------------------------------------------------------------------


def _receive_priority(connection: Connection, _: int, stream_id: int, payload: bytes) -> None:
    if stream_id == 0:
        raise ConnectionFault(_PROTOCOL, "PRIORITY on stream 0")
    _spend_idle(connection)
    if len(payload) != 5:
        raise StreamFault(stream_id, ErrorCode.FRAME_SIZE_ERROR)
    if unpack_number(payload) & LOW_31_BITS == stream_id:
        raise StreamFault(stream_id, _PROTOCOL)


def _receive_rst_stream(connection: Connection, _: int, stream_id: int, payload: bytes) -> None:
    _check_length(payload, 4)
    if stream_id == 0 or stream_id > connection.last_stream_id:
        raise ConnectionFault(_PROTOCOL, "RST_STREAM on an idle stream")
    stream = connection.streams.get(stream_id)
    if stream is None:
        _spend_idle(connection)
        return
    if not stream.has_headers:
        # Streaming calls normally end with a reset, so count this as a rapid reset only if no response has been sent
        # yet.
        _spend_reset(connection)
    announce_end(connection, stream, CloseReason.CANCELLED, Code.CANCELED)
    forget(connection, stream)


def _receive_settings(connection: Connection, flags: int, stream_id: int, payload: bytes) -> None:
    if stream_id:
        raise ConnectionFault(_PROTOCOL, "SETTINGS frame with a nonzero stream id")
    if flags & ACK:
        _check_length(payload, 0)
        _spend_idle(connection)
        connection.round_trip = connection.round_trip or connection.now - connection.connected_at
        return
    if len(payload) % 6:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS frame is truncated")
    connection.has_settings = True
    settings = unpack_settings(payload)
    # Changing the window size requires visiting every stream.
    _spend_idle(connection, 1 + len(settings) + len(connection.streams) / 64)
    for key, value in settings:
        if key == SETTINGS_INITIAL_WINDOW_SIZE:
            _resize_windows(connection, value)
        elif key == SETTINGS_HEADER_TABLE_SIZE and value < TABLE_BYTES_AGREED:
            connection.owes_table_size = True
        elif key == SETTINGS_MAX_FRAME_SIZE:
            # The value is validated but not used, because the server never sends frames larger than the default size.
            if not FRAME_PAYLOAD_BYTES_MAX <= value <= 0xFF_FFFF:
                raise ConnectionFault(_PROTOCOL, "SETTINGS_MAX_FRAME_SIZE out of range")
        elif key == SETTINGS_ENABLE_PUSH and value > 1:
            raise ConnectionFault(_PROTOCOL, "SETTINGS_ENABLE_PUSH out of range")
    connection.put(SETTINGS_ACK)


def _resize_windows(connection: Connection, size: int) -> None:
    """Apply a new initial window size to all open streams. This can make their windows negative."""
    if size > WINDOW_BYTES_MAX:
        raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "SETTINGS_INITIAL_WINDOW_SIZE")
    change = size - connection.stream_send_window
    connection.stream_send_window = size
    if change == 0:
        return
    for stream in connection.streams.values():
        stream.send_window += change
        if stream.send_window > WINDOW_BYTES_MAX:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "flow-control window is too large")
        if stream.send_window > 0:
            schedule(connection, stream)
        elif stream.is_scheduled:
            connection.ready.remove(stream)
            stream.is_scheduled = False


def _receive_ping(connection: Connection, flags: int, stream_id: int, payload: bytes) -> None:
    if stream_id:
        raise ConnectionFault(_PROTOCOL, "PING frame with a nonzero stream id")
    _check_length(payload, 8)
    _spend_idle(connection)
    receive_ping(connection, payload, is_ack=bool(flags & ACK))


def _receive_goaway(connection: Connection, _: int, stream_id: int, payload: bytes) -> None:
    if stream_id:
        raise ConnectionFault(_PROTOCOL, "GOAWAY frame with a nonzero stream id")
    if len(payload) < 8:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "GOAWAY frame is truncated")
    # A client's GOAWAY applies only to server-initiated streams, and there are none. The client will close the
    # connection itself.
    _spend_idle(connection)


def _receive_window_update(connection: Connection, _: int, stream_id: int, payload: bytes) -> None:
    _check_length(payload, 4)
    increment = unpack_number(payload) & LOW_31_BITS
    if increment < _TINY_WINDOW_BYTES:
        _spend_idle(connection)
    if stream_id == 0:
        connection.send_window += increment
        if increment == 0:
            raise ConnectionFault(_PROTOCOL, "window update with an increment of 0")
        if connection.send_window > WINDOW_BYTES_MAX:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "flow-control window is too large")
        return
    stream = connection.streams.get(stream_id)
    if stream is None:
        if stream_id > connection.last_stream_id or not stream_id & 1:
            raise ConnectionFault(_PROTOCOL, "WINDOW_UPDATE on an idle stream")
        return
    if increment == 0:
        raise StreamFault(stream_id, _PROTOCOL)
    stream.send_window += increment
    if stream.send_window > WINDOW_BYTES_MAX:
        raise StreamFault(stream_id, ErrorCode.FLOW_CONTROL_ERROR)
    schedule(connection, stream)


def _receive_push_promise(connection: Connection, _: int, __: int, ___: bytes) -> None:
    raise ConnectionFault(
        _PROTOCOL, f"connection {connection.number}: clients must not send PUSH_PROMISE"
    )


def _receive_unknown(connection: Connection, _: int, __: int, ___: bytes) -> None:
    """Ignore an unknown extension frame (RFC 9113 §5.5)."""
    _spend_idle(connection)


def _check_length(payload: bytes, length: int) -> None:
    if len(payload) != length:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "invalid frame length")


_Handler = Callable[[Connection, int, int, bytes], None]

_HANDLERS: Final[dict[int, _Handler]] = {
    DATA: _receive_data,
    HEADERS: _receive_headers,
    PRIORITY: _receive_priority,
    RST_STREAM: _receive_rst_stream,
    SETTINGS: _receive_settings,
    PUSH_PROMISE: _receive_push_promise,
    PING: _receive_ping,
    GOAWAY: _receive_goaway,
    WINDOW_UPDATE: _receive_window_update,
    CONTINUATION: _receive_continuation,
}


# --- messages -------------------------------------------------------------------------------------


def buffer_data(connection: Connection, stream: Stream, payload: bytes) -> None:
    """Buffer a DATA payload and deliver any complete messages, enforcing stream, connection and process limits."""
    shared = connection.shared
    if stream.head.method is REQUEST:
        connection.useful_count += 1
        shared.events.append(StreamMessage(stream.token, payload))
        return
    assembly = stream.assembly
    if assembly is None:
        assembly = stream.assembly = bytearray()
    assembly += payload
    count_assembling(connection, len(payload))
    try:
        while stream.is_open and (message := _take(connection, stream, assembly)) is not None:
            _receive_message(connection, stream, message)
    except BadMessage as bad:
        refuse_call(connection, stream, bad.status, CloseReason.REFUSED)
        return
    if stream.is_open and (assembly or stream.only_message) and exceeds_memory_share(connection):
        shared.refusals["request-memory"] += 1
        refuse_call(connection, stream, _OVER_MEMORY_LIMIT, CloseReason.REFUSED)


def _take(connection: Connection, stream: Stream, assembly: bytearray) -> bytes | None:
    before = len(assembly)
    try:
        return take_message(
            assembly, connection.options.message_bytes_max, is_gzip=stream.head.is_gzip
        )
    finally:
        count_assembling(connection, len(assembly) - before)


def _receive_message(connection: Connection, stream: Stream, message: bytes) -> None:
    method = stream.head.method
    method.metrics.messages_received += 1
    stream.message_count += 1
    connection.useful_count += 1
    if method.client_streams:
        connection.shared.events.append(StreamMessage(stream.token, message))
    elif stream.message_count > 1:
        refuse_call(connection, stream, _SECOND_MESSAGE, CloseReason.REFUSED)
    else:
        # The message still counts toward the memory limits, because the client can delay ending its request.
        stream.only_message = message
        end_grant(connection, stream)
        if PREFIX_BYTES + len(message) > connection.options.stream_window_bytes:
            widen(connection)
        count_assembling(connection, len(message))


def end_request(connection: Connection, stream: Stream) -> None:
    """Handle the end of the client's request stream."""
    if stream.assembly:
        refuse_call(connection, stream, _TRUNCATED, CloseReason.REFUSED)
    elif stream.head.method.client_streams:
        connection.shared.events.append(HalfClosed(stream.token))
    elif stream.only_message is None:
        refuse_call(connection, stream, _NO_MESSAGE, CloseReason.REFUSED)
    else:
        message, stream.only_message = stream.only_message, None
        count_assembling(connection, -len(message))
        stream.is_announced = True
        connection.shared.events.append(Call(stream.token, stream.head, message, stream.deadline))
