"""Sends responses and stream messages, and schedules streams subject to flow control.

The fast path sends the headers, message and trailers together if they can all be sent immediately. All other output is
queued per stream. `pump` serves the ready streams round-robin, sending about 16 KiB from each, so a large list response
delays a small event by no more than one frame.

Two messages never share a DATA frame. gRPC allows that, but Erlang's eetcd decodes only one message for each frame.
"""

from __future__ import annotations

import struct
from collections import deque
from enum import IntEnum
from typing import Final

from zetcd.api.http2.codes import OK, ErrorCode, GrpcStatus
from zetcd.api.http2.frames import (
    DATA,
    END_HEADERS,
    END_STREAM,
    FRAME_HEADER,
    HEADERS,
    pack_frame,
    pack_goaway,
    pack_rst_stream,
)
from zetcd.api.http2.message import PREFIX, PREFIX_BYTES
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.answers import OK_TRAILERS, RESPONSE_HEADERS, trailers_of
from zetcd.gateway.transport.grpc.connection import Connection
from zetcd.gateway.transport.grpc.events import Closed, CloseReason, Writable
from zetcd.gateway.transport.grpc.intake import count_waiting, end_grant
from zetcd.gateway.transport.grpc.stream import NON_GRPC, Stream

#: Maximum number of streams to remember after the server has reset them. Any later frames on these streams are ignored.
_RESET_IDS_MAX: Final = 1024
#: The largest message that gRPC clients accept (etcd: math.MaxInt32).
MESSAGE_BYTES_MAX: Final = 2**31 - 1

#: A DATA frame smaller than this increments `Connection.useful_count` only if it ends a message or the queue.
_USEFUL_BYTES_MIN: Final = 1024

#: The binary layout at the start of a response: the HEADERS frame, a DATA frame header and the gRPC message prefix.
_RESPONSE: Final = struct.Struct(f">IBI{len(RESPONSE_HEADERS)}sIBIBI")
_HEADERS_FIRST: Final = len(RESPONSE_HEADERS) << 8 | HEADERS
_OK_END: Final = struct.Struct(f">IBI{len(OK_TRAILERS)}s")
_OK_END_FIRST: Final = len(OK_TRAILERS) << 8 | HEADERS
_OK_END_FLAGS: Final = END_HEADERS | END_STREAM


class SendResult(IntEnum):
    """The result of sending a message on a stream."""

    #: The message has been sent or queued.
    TAKEN = 0
    #: The stream's queue is full, so the message was not accepted. Retry after the `Writable` event.
    FULL = 1
    #: The call has already ended.
    GONE = 2


# --- complete responses -------------------------------------------------------------------------


def respond_unary(connection: Connection, stream: Stream, message: bytes) -> None:
    """Send a single message followed by an OK status.

    The response is never rejected, because the call has already been admitted.
    """
    size = len(message) + PREFIX_BYTES
    if (
        stream.has_headers
        or connection.owes_table_size
        or size > connection.payload_bytes_max
        or size > stream.send_window
        or size > connection.send_window
        or connection.is_paused
        or connection.ready
        or not stream.is_remote_closed
        or connection.output_bytes > connection.options.iteration_bytes_max
    ):
        _queue_message(connection, stream, message)
        finish(connection, stream, OK)
        return
    stream_id = stream.id
    frames = (
        _RESPONSE.pack(
            *(_HEADERS_FIRST, END_HEADERS, stream_id, RESPONSE_HEADERS),
            *(size << 8, 0, stream_id, 0, size - PREFIX_BYTES),
        )
        + message
        + _OK_END.pack(_OK_END_FIRST, _OK_END_FLAGS, stream_id, OK_TRAILERS)
    )
    connection.output.append(frames)
    connection.output_bytes += len(frames)
    connection.send_window -= size
    connection.useful_count += 1
    connection.has_responded = True
    metrics = stream.head.method.metrics
    metrics.messages_sent += 1
    metrics.end(Code.OK, stream.started_at)
    forget(connection, stream)


def finish(connection: Connection, stream: Stream, status: GrpcStatus) -> None:
    """Finish a call with ``status`` once its queued output has been sent."""
    assert not stream.part_left or status.code is not Code.OK, (
        "a call must not finish successfully in the middle of a message"
    )
    stream.head.method.metrics.end(status.code, stream.started_at)
    if not stream.has_headers:
        # If a call has no response message, gRPC sends the headers and trailers in a single block.
        stream.trailers = RESPONSE_HEADERS + trailers_of(status)
    else:
        stream.trailers = trailers_of(status)
    stream.has_trailers = True
    if not stream.queued_bytes:
        _send_end(connection, stream)


def respond_non_grpc(connection: Connection, stream: Stream) -> None:
    """Respond to a non-gRPC request once it has been fully received."""
    assert stream.non_grpc_body is not None
    block, body = stream.non_grpc_body
    connection.put_headers(END_HEADERS, stream.id, block)
    stream.has_headers = True
    stream.has_trailers = True
    _enqueue(connection, stream, body)
    if not body:
        _send_end(connection, stream)


def begin_response(connection: Connection, stream: Stream, block: bytes) -> None:
    """Send the headers of a plain HTTP response."""
    connection.put_headers(END_HEADERS, stream.id, block)
    stream.has_headers = connection.has_responded = True


def send_bytes(connection: Connection, stream: Stream, data: bytes) -> SendResult:
    """Send a chunk of a plain HTTP response, unless the queue is full."""
    if not has_capacity(connection, stream):
        stream.wants_writable = True
        return SendResult.FULL
    _enqueue(connection, stream, data)
    return SendResult.TAKEN


def end_response(connection: Connection, stream: Stream) -> None:
    """Finish a plain HTTP response once its queued output has been sent."""
    stream.has_trailers = True
    if not stream.queued_bytes:
        _send_end(connection, stream)


def _send_end(connection: Connection, stream: Stream) -> None:
    """Send the final frame of a stream whose queue is empty."""
    if stream.trailers:
        connection.put_headers(_OK_END_FLAGS, stream.id, stream.trailers)
    else:
        connection.put(pack_frame(DATA, END_STREAM, stream.id, b""))
    connection.has_responded = True
    if not stream.is_remote_closed:
        # Tell the client to stop sending. Data that is already in transit is ignored (RFC 9113 §8.1).
        connection.put(pack_rst_stream(stream.id, ErrorCode.NO_ERROR))
        _record_reset(connection, stream.id)
    forget(connection, stream)


# --- streaming responses --------------------------------------------------------------------------


def send(connection: Connection, stream: Stream, message: bytes) -> SendResult:
    """Send one message of a streaming response, unless the queue is full."""
    assert not stream.has_trailers, "cannot send a message after the call has ended"
    if not has_capacity(connection, stream):
        stream.wants_writable = True
        return SendResult.FULL
    _queue_message(connection, stream, message)
    return SendResult.TAKEN


def begin_message(connection: Connection, stream: Stream, length: int) -> SendResult:
    """Start a message whose contents will be supplied through `send_part`."""
    assert not stream.has_trailers, "cannot start a message after the call has ended"
    assert not stream.part_left, "the previous message is incomplete"
    assert 0 <= length <= MESSAGE_BYTES_MAX
    if not has_capacity(connection, stream):
        stream.wants_writable = True
        return SendResult.FULL
    send_headers(connection, stream)
    stream.head.method.metrics.messages_sent += 1
    stream.part_left = length
    _enqueue(connection, stream, PREFIX.pack(0, length))
    return SendResult.TAKEN


def send_part(connection: Connection, stream: Stream, part: bytes) -> SendResult:
    """Send the next part of the message started by `begin_message`, unless the queue is full."""
    assert len(part) <= stream.part_left, "the message exceeds its declared length"
    if not has_capacity(connection, stream):
        stream.wants_writable = True
        return SendResult.FULL
    stream.part_left -= len(part)
    _enqueue(connection, stream, part)
    return SendResult.TAKEN


def has_capacity(connection: Connection, stream: Stream) -> bool:
    """Return whether a stream may queue more output. A queue can exceed its limit by at most one message."""
    options = connection.options
    if stream.queued_bytes >= options.stream_queue_bytes_max:
        return False
    # A stream with an empty queue may always send, even if other streams are stalled.
    return not stream.queued_bytes or (
        connection.queued_bytes < options.connection_queue_bytes_max
        and connection.shared.queued_bytes < options.process_queue_bytes_max
    )


def send_headers(connection: Connection, stream: Stream) -> None:
    """Send the response headers, unless they have already been sent."""
    if not stream.has_headers:
        stream.has_headers = True
        connection.put_headers(END_HEADERS, stream.id, RESPONSE_HEADERS)
        connection.has_responded = True


def _queue_message(connection: Connection, stream: Stream, message: bytes) -> None:
    assert len(message) <= MESSAGE_BYTES_MAX
    assert not stream.part_left, "the previous message is incomplete"
    send_headers(connection, stream)
    stream.head.method.metrics.messages_sent += 1
    prefix = PREFIX.pack(0, len(message))
    size = len(message) + PREFIX_BYTES
    if (
        not stream.queued_bytes
        and size <= connection.payload_bytes_max
        and size <= stream.send_window
        and size <= connection.send_window
        and not connection.is_paused
        and not connection.ready
        and connection.output_bytes <= connection.options.iteration_bytes_max
    ):
        # Fast path: nothing is queued, and the whole message can be sent immediately.
        connection.useful_count += 1
        connection.has_responded = True
        stream.send_window -= size
        connection.send_window -= size
        connection.put(FRAME_HEADER.pack(size << 8, 0, stream.id) + prefix + message)
        return
    if size <= connection.payload_bytes_max:
        _enqueue(connection, stream, prefix + message)
    else:
        _enqueue(connection, stream, prefix)
        _enqueue(connection, stream, message)
    if stream.message_ends is None:
        stream.message_ends = deque()
    stream.message_ends.append(stream.sent_bytes + stream.queued_bytes)


def _enqueue(connection: Connection, stream: Stream, chunk: bytes) -> None:
    if not chunk:
        return
    if stream.queue is None:
        stream.queue = deque()
    stream.queue.append(chunk)
    _count_queued(connection, stream, len(chunk))
    schedule(connection, stream)


def _count_queued(connection: Connection, stream: Stream, change: int) -> None:
    stream.queued_bytes += change
    connection.queued_bytes += change
    connection.shared.queued_bytes += change


# --- stream scheduling ----------------------------------------------------------------------------


def schedule(connection: Connection, stream: Stream) -> None:
    """Schedule a stream for sending if it has queued output and an open window."""
    if not stream.is_scheduled and stream.queued_bytes and stream.send_window > 0:
        stream.is_scheduled = True
        connection.ready.append(stream)


def pump(connection: Connection) -> None:
    """Send queued data round-robin across streams, until the windows or the per-iteration budget are exhausted."""
    ready = connection.ready
    turn_bytes_max = connection.options.iteration_bytes_max
    while (
        ready
        and connection.send_window > 0
        and not connection.is_paused
        and connection.output_bytes < turn_bytes_max
    ):
        stream = ready.popleft()
        stream.is_scheduled = False
        _send_share(connection, stream)
        if stream.queued_bytes:
            schedule(connection, stream)
        elif stream.has_trailers:
            _send_end(connection, stream)
        if stream.wants_writable and is_below_low_watermark(stream, connection):
            stream.wants_writable = False
            connection.shared.events.append(Writable(stream.token))


def is_below_low_watermark(stream: Stream, connection: Connection) -> bool:
    """Return whether the queue has drained enough to notify the application."""
    return stream.queued_bytes <= connection.options.stream_queue_bytes_max // 2 and has_capacity(
        connection, stream
    )


def has_more(connection: Connection) -> bool:
    """Return whether `pump` could send more data immediately."""
    return bool(connection.ready) and connection.send_window > 0 and not connection.is_paused


def _send_share(connection: Connection, stream: Stream) -> None:
    """Send a stream's share of one round: a full frame, or small frames that add up to one."""
    until = stream.sent_bytes + min(
        connection.payload_bytes_max,
        connection.send_window,
        stream.send_window,
        stream.queued_bytes,
    )
    _send_frame(connection, stream, until - stream.sent_bytes)
    while stream.message_ends and stream.message_ends[0] <= until:
        _send_frame(connection, stream, until - stream.sent_bytes)


def _send_frame(connection: Connection, stream: Stream, size: int) -> None:
    """Send one DATA frame of ``size`` bytes from the stream's queue, or less if a message ends sooner."""
    is_useful = size >= _USEFUL_BYTES_MIN or size == stream.queued_bytes
    if stream.message_ends and stream.message_ends[0] <= stream.sent_bytes + size:
        size, is_useful = stream.message_ends.popleft() - stream.sent_bytes, True
    assert size > 0
    payload = _take_queued(stream, size)
    connection.put(FRAME_HEADER.pack(size << 8, 0, stream.id))
    connection.put(payload)
    stream.send_window -= size
    connection.send_window -= size
    connection.has_responded = True
    stream.sent_bytes += size
    connection.reading.consumed_bytes += size
    _count_queued(connection, stream, -size)
    if is_useful:
        # Tiny frames are not counted, so a client cannot evade the flood limit with tiny window updates.
        connection.useful_count += 1


def _take_queued(stream: Stream, size: int) -> bytes:
    """Remove and return ``size`` bytes from the queue. The queue must contain at least that many bytes."""
    queue = stream.queue
    assert queue is not None
    start = stream.sent_of_first
    taken = queue[0][start : start + size]
    if start + len(taken) < len(queue[0]):
        stream.sent_of_first = start + len(taken)
        return taken
    queue.popleft()
    stream.sent_of_first = 0
    if len(taken) == size:
        return taken
    parts, missing = [taken], size - len(taken)
    while missing >= len(queue[0]) if missing else False:
        parts.append(queue.popleft())
        missing -= len(parts[-1])
    if missing:
        parts.append(queue[0][:missing])
        stream.sent_of_first = missing
    return b"".join(parts)


def release_acks(connection: Connection) -> None:
    """Add the delayed PING acknowledgments to the output."""
    for ack in connection.acks:
        connection.put(ack)
    connection.acks.clear()
    del connection.shared.holding[connection.number]


# --- closing streams and connections --------------------------------------------------------------


def forget(connection: Connection, stream: Stream) -> None:
    """Remove a stream from its connection, and release its resources."""
    shared = connection.shared
    stream.is_open = False
    del connection.streams[stream.id]
    shared.stream_count -= 1
    if stream.deadline_slot:
        shared.deadlines.remove(stream.token, stream.deadline_slot)
    if stream.queued_bytes:
        drop_queue(connection, stream)
    if stream.assembly is not None:
        end_grant(connection, stream)
        count_assembling(connection, -len(stream.assembly))
        stream.assembly = None
    if stream.only_message:
        count_assembling(connection, -len(stream.only_message))
        stream.only_message = None


def drop_queue(connection: Connection, stream: Stream) -> None:
    """Discard a stream's queued output."""
    _count_queued(connection, stream, -stream.queued_bytes)
    stream.queue = None
    stream.message_ends = None
    stream.sent_of_first = 0
    stream.part_left = 0
    if stream.is_scheduled:
        connection.ready.remove(stream)
        stream.is_scheduled = False


def count_assembling(connection: Connection, change: int) -> None:
    """Update the total size of partially received messages."""
    connection.assembling_bytes += change
    connection.shared.assembling_bytes += change


def reset(connection: Connection, stream_id: int, code: ErrorCode) -> None:
    """Reset a stream, regardless of any data in transit."""
    connection.put(pack_rst_stream(stream_id, code))
    _record_reset(connection, stream_id)


def _record_reset(connection: Connection, stream_id: int) -> None:
    ids = connection.reset_ids
    ids[stream_id] = None
    if len(ids) > _RESET_IDS_MAX:
        del ids[next(iter(ids))]


def announce_end(connection: Connection, stream: Stream, ending: CloseReason, code: Code) -> None:
    """Record the end of a call in the metrics, and notify the application if the call was delivered to it."""
    if stream.has_trailers or stream.head is NON_GRPC:
        # The application has either finished the call already or never received it.
        return
    stream.head.method.metrics.end(code, stream.started_at)
    if stream.is_announced:
        connection.shared.events.append(Closed(stream.token, ending))
        connection.shared.cancelled[stream.token] = None


def refuse_call(
    connection: Connection, stream: Stream, status: GrpcStatus, ending: CloseReason
) -> None:
    """Abort a call at the transport level by discarding its queued output and sending ``status``."""
    if stream.has_trailers:
        # The application has already finished the call, but its output is still blocked by flow control.
        reset(connection, stream.id, ErrorCode.CANCEL)
        forget(connection, stream)
        return
    if stream.is_announced:
        connection.shared.events.append(Closed(stream.token, ending))
        connection.shared.cancelled[stream.token] = None
    if stream.queued_bytes:
        drop_queue(connection, stream)
    finish(connection, stream, status)


def close_connection(connection: Connection, code: ErrorCode, reason: str) -> None:
    """Send GOAWAY and terminate all calls on the connection. Data already in `output` will still be written."""
    if connection.is_closed:
        return
    if code is ErrorCode.ENHANCE_YOUR_CALM:
        connection.shared.refusals["flood"] += 1
    if connection.acks:
        release_acks(connection)
    if connection.is_http2:
        # No further frames are sent on this connection.
        connection.put(pack_goaway(connection.last_stream_id, code, reason))
    end_connection(connection, reason)


def end_connection(connection: Connection, reason: str) -> None:
    """Terminate all calls on a connection that has been closed or lost."""
    if connection.is_closed:
        return
    connection.is_closed = True
    connection.close_reason = reason
    for stream in list(connection.streams.values()):
        announce_end(connection, stream, CloseReason.LOST, Code.CANCELED)
        forget(connection, stream)
    if connection.acks:
        release_acks(connection)
    count_waiting(connection, -connection.waiting_bytes)
    connection.fragments.clear()
    connection.partial = b""
    shared = connection.shared
    shared.wide.pop(connection.number, None)
    shared.connection_timers.remove(connection.number, connection.timer_slot)
    shared.dirty[connection.number] = connection
