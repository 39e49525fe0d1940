"""The client side of a gRPC connection. Encodes calls and decodes their responses.

This module does no I/O; the owner of the socket sends and receives the bytes. It follows RFC 9113 and "gRPC over
HTTP2".

Invariants
    - `CallEnded` is always the last event for a call, after which its stream is discarded.
    - The server is always allowed to finish a message that it has started sending. Flow control blocks further messages
      once a call has accumulated `UNREAD_BYTES_MAX` bytes of unread data.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple
from urllib.parse import unquote

from zetcd.api.http2.codes import ConnectionFault, ErrorCode, GrpcStatus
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
    PREFACE,
    RST_STREAM,
    SETTINGS,
    SETTINGS_ACK,
    SETTINGS_ENABLE_PUSH,
    SETTINGS_INITIAL_WINDOW_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
    WINDOW_BYTES_DEFAULT,
    WINDOW_UPDATE,
    pack_frame,
    pack_ping,
    pack_rst_stream,
    pack_settings,
    pack_window_update,
    unpack_number,
    unpack_settings,
)
from zetcd.api.http2.hpack import NO_TABLE, HeaderDecoder, pack_field
from zetcd.api.http2.message import PREFIX, PREFIX_BYTES, BadMessage, take_message
from zetcd.errors import Code

#: The flow-control window size for each call.
_CALL_WINDOW_BYTES: Final = 4 * 1024 * 1024
#: The flow-control window size for the entire connection.
_CONNECTION_WINDOW_BYTES: Final = 64 * 1024 * 1024
#: Once a call has this many bytes of complete but unread messages, its flow-control window is no longer replenished.
UNREAD_BYTES_MAX: Final = 8 * 1024 * 1024
#: The maximum message size. This matches etcdctl's limit.
_MESSAGE_BYTES_MAX: Final = 2**31 - 1
_PING_PAYLOAD: Final = b"zetcdctl"
#: Maps RST_STREAM error codes to gRPC status codes ("gRPC over HTTP2", HTTP2 errors).
_CODES_OF_RESETS: Final = {
    ErrorCode.REFUSED_STREAM: Code.UNAVAILABLE,
    ErrorCode.CANCEL: Code.CANCELED,
    ErrorCode.ENHANCE_YOUR_CALM: Code.RESOURCE_EXHAUSTED,
    ErrorCode.INADEQUATE_SECURITY: Code.PERMISSION_DENIED,
}
#: Maps the HTTP status of a response without a gRPC status, such as a proxy's, to a gRPC status code ("HTTP to gRPC
#: Status Code Mapping"). Any other is UNKNOWN.
_CODES_OF_HTTP: Final = {
    "400": Code.INTERNAL,
    "401": Code.UNAUTHENTICATED,
    "403": Code.PERMISSION_DENIED,
    "404": Code.UNIMPLEMENTED,
    "429": Code.UNAVAILABLE,
    "502": Code.UNAVAILABLE,
    "503": Code.UNAVAILABLE,
    "504": Code.UNAVAILABLE,
}
#: The beginning of the status message for such a response.
NOT_GRPC: Final = "not a gRPC response"


class MessageReceived(NamedTuple):
    """A message received from the server as part of a call."""

    stream_id: int
    message: bytes


class CallEnded(NamedTuple):
    """Signals that a call has finished."""

    stream_id: int
    status: GrpcStatus
    #: Whether the server reported that it did not process the call at all.
    is_untouched: bool = False


class Pong(NamedTuple):
    """The server's response to a ping."""


class GoAwayReceived(NamedTuple):
    """Signals that the server is no longer accepting new calls on this connection."""

    reason: str


Event = MessageReceived | CallEnded | Pong | GoAwayReceived


class _Stream:
    """The HTTP/2 stream state for a single call."""

    __slots__ = (
        "assembly",
        "fields",
        "is_ended",
        "pending",
        "receive_window",
        "send_window",
        "unread",
    )

    def __init__(self, send_window: int) -> None:
        self.assembly = bytearray()
        #: The header fields received from the server so far.
        self.fields: dict[bytes, bytes] = {}
        #: Outgoing bytes that are blocked by flow control.
        self.pending = bytearray()
        #: Whether to close the client side of the stream once ``pending`` has been sent.
        self.is_ended = False
        self.send_window = send_window
        self.receive_window = _CALL_WINDOW_BYTES
        self.unread = 0


class Connection:
    """The HTTP/2 state of one connection to a server."""

    def __init__(self, *, authority: str, scheme: str, agent: str) -> None:
        """Queue the connection preface in `output`."""
        settings = {
            SETTINGS_ENABLE_PUSH: 0,
            SETTINGS_INITIAL_WINDOW_SIZE: _CALL_WINDOW_BYTES,
        }
        more = _CONNECTION_WINDOW_BYTES - WINDOW_BYTES_DEFAULT
        #: Bytes waiting to be sent. The caller is responsible for sending and clearing this buffer.
        self.output = bytearray(PREFACE + pack_settings(settings) + pack_window_update(0, more))
        # Headers common to all calls. Pseudo-headers must come first (RFC 9113 §8.3), and each call adds its own path.
        self._head = (
            pack_field(b":method", b"POST")
            + pack_field(b":scheme", scheme.encode())
            + pack_field(b":authority", authority.encode())
        )
        self._common_headers = (
            pack_field(b"content-type", b"application/grpc")
            + pack_field(b"te", b"trailers")
            + pack_field(b"user-agent", agent.encode())
        )
        self._decoder = HeaderDecoder()
        self._input = bytearray()
        #: The stream id, flags and data of an incomplete header block that continues in the next frame.
        self._block: tuple[int, int, bytes] | None = None
        self._streams: dict[int, _Stream] = {}
        self._last_id = -1
        self._send_window = WINDOW_BYTES_DEFAULT
        self._stream_send_window = WINDOW_BYTES_DEFAULT
        self._receive_window = _CONNECTION_WINDOW_BYTES
        self._events: list[Event] = []
        #: The number of concurrent calls that the server allows.
        self.calls_max = 2**31 - 1

    # --- calls ------------------------------------------------------------------------------------

    def call(
        self, path: str, message: bytes, metadata: Mapping[str, str], *, ends: bool = True
    ) -> int:
        """Start a call, send its first message, and return its stream id.

        Args:
            path: the gRPC method path, in the form ``/package.Service/Method``.
            message: the encoded protobuf message.
            metadata: the request metadata, with lowercase keys.
            ends: whether this is the client's last message.
        """
        self._last_id += 2
        stream_id = self._last_id
        self._streams[stream_id] = _Stream(self._stream_send_window)
        block = self._head + pack_field(b":path", path.encode()) + self._common_headers
        block += b"".join(pack_field(k.encode(), v.encode()) for k, v in metadata.items())
        if stream_id == 1:
            block = NO_TABLE + block
        for start in range(0, len(block), FRAME_PAYLOAD_BYTES_MAX):
            part = block[start : start + FRAME_PAYLOAD_BYTES_MAX]
            is_last = start + len(part) == len(block)
            kind = CONTINUATION if start else HEADERS
            self.output += pack_frame(kind, END_HEADERS if is_last else 0, stream_id, part)
        self.send(stream_id, message, ends=ends)
        return stream_id

    def send(self, stream_id: int, message: bytes, *, ends: bool = False) -> None:
        """Send another message on a call. Do nothing if the call has already finished."""
        stream = self._streams.get(stream_id)
        if stream is not None:
            stream.pending += PREFIX.pack(0, len(message)) + message
            stream.is_ended = ends
            self._flush(stream_id, stream)

    def cancel(self, stream_id: int) -> None:
        """Cancel a call and discard its stream."""
        if self._streams.pop(stream_id, None) is not None:
            self.output += pack_rst_stream(stream_id, ErrorCode.CANCEL)

    def consumed(self, stream_id: int, size: int) -> None:
        """Record that the caller has consumed ``size`` bytes of message data."""
        stream = self._streams.get(stream_id)
        if stream is not None:
            stream.unread -= size
            self._open_window(stream_id, stream)

    def ping(self) -> None:
        """Send a ping to check that the server is alive."""
        self.output += pack_ping(_PING_PAYLOAD, is_ack=False)

    @property
    def is_busy(self) -> bool:
        """Whether any call is in progress."""
        return bool(self._streams)

    def _flush(self, stream_id: int, stream: _Stream) -> None:
        """Send a call's pending data, up to the flow-control limits of the stream and the connection."""
        while stream.pending:
            size = min(
                len(stream.pending), self._send_window, stream.send_window, FRAME_PAYLOAD_BYTES_MAX
            )
            if size <= 0:
                return
            payload = bytes(stream.pending[:size])
            del stream.pending[:size]
            self._send_window -= size
            stream.send_window -= size
            flags = END_STREAM if stream.is_ended and not stream.pending else 0
            self.output += pack_frame(DATA, flags, stream_id, payload)

    # --- input from the server ----------------------------------------------------------------------

    def receive(self, data: bytes) -> list[Event]:
        """Process data received from the server, and return the resulting events.

        Raises:
            ConnectionFault: the data is not valid HTTP/2. The caller must close the connection.
        """
        self._input += data
        position = 0
        while len(self._input) - position >= FRAME_HEADER_BYTES:
            length_and_kind, flags, stream_id = FRAME_HEADER.unpack_from(self._input, position)
            length, kind = length_and_kind >> 8, length_and_kind & 0xFF
            if length > FRAME_PAYLOAD_BYTES_MAX:
                raise ConnectionFault(
                    ErrorCode.FRAME_SIZE_ERROR, "frame exceeds the maximum frame size"
                )
            start = position + FRAME_HEADER_BYTES
            if len(self._input) < start + length:
                break
            position = start + length
            payload = bytes(self._input[start:position])
            self._frame(kind, flags, stream_id & LOW_31_BITS, payload)
        del self._input[:position]
        events, self._events = self._events, []
        return events

    def _frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if kind == DATA:
            self._data(flags, stream_id, payload)
        elif kind == HEADERS:
            payload = _without_padding(flags, payload)
            self._headers(flags, stream_id, payload[5:] if flags & HAS_PRIORITY else payload)
        elif kind == CONTINUATION and self._block is not None:
            stream_id, first_flags, block = self._block
            self._headers(first_flags | flags & END_HEADERS, stream_id, block + payload)
        elif kind == SETTINGS and not flags & ACK:
            self._settings(payload)
        elif kind == WINDOW_UPDATE:
            self._window_update(stream_id, unpack_number(payload) & LOW_31_BITS)
        elif kind == RST_STREAM:
            code = ErrorCode(number) if (number := unpack_number(payload)) <= 13 else None
            self._end(
                stream_id,
                GrpcStatus(
                    _CODES_OF_RESETS.get(code or ErrorCode.NO_ERROR, Code.INTERNAL),
                    f"the server aborted the call: {code.name if code is not None else number}",
                ),
                is_untouched=code is ErrorCode.REFUSED_STREAM,
            )
        elif kind == PING:
            if flags & ACK:
                self._events.append(Pong())
            else:
                self.output += pack_ping(payload, is_ack=True)
        elif kind == GOAWAY:
            reason = (
                payload[8:].decode("utf-8", "replace") or "the server is no longer accepting calls"
            )
            self._on_goaway(unpack_number(payload) & LOW_31_BITS, reason)

    def _data(self, flags: int, stream_id: int, payload: bytes) -> None:
        size = len(payload)
        self._receive_window -= size
        if self._receive_window < _CONNECTION_WINDOW_BYTES // 2:
            self.output += pack_window_update(0, _CONNECTION_WINDOW_BYTES - self._receive_window)
            self._receive_window = _CONNECTION_WINDOW_BYTES
        stream = self._streams.get(stream_id)
        if stream is None:
            return  # The call has already been canceled.
        stream.receive_window -= size
        stream.assembly += _without_padding(flags, payload)
        try:
            while (
                message := take_message(stream.assembly, _MESSAGE_BYTES_MAX, is_gzip=False)
            ) is not None:
                stream.unread += len(message)
                self._events.append(MessageReceived(stream_id, message))
        except BadMessage as error:
            self.cancel(stream_id)
            self._events.append(CallEnded(stream_id, error.status))
            return
        if flags & END_STREAM:
            self._end(stream_id, GrpcStatus(Code.INTERNAL, "the call ended without a status"))
        else:
            self._open_window(stream_id, stream)

    def _open_window(self, stream_id: int, stream: _Stream) -> None:
        more = _window_increment(stream)
        if more:
            self.output += pack_window_update(stream_id, more)
            stream.receive_window += more

    def _headers(self, flags: int, stream_id: int, block: bytes) -> None:
        if not flags & END_HEADERS:
            self._block = (stream_id, flags, block)
            return
        self._block = None
        fields = self._decoder.decode(block)
        stream = self._streams.get(stream_id)
        if stream is None:
            return
        stream.fields.update((name, value) for name, value in fields)
        if flags & END_STREAM or stream.fields.get(b":status") != b"200":
            self._end(stream_id, _status_of(stream.fields))

    def _settings(self, payload: bytes) -> None:
        for key, value in unpack_settings(payload):
            if key == SETTINGS_INITIAL_WINDOW_SIZE:
                for stream in self._streams.values():
                    stream.send_window += value - self._stream_send_window
                self._stream_send_window = value
            elif key == SETTINGS_MAX_CONCURRENT_STREAMS:
                self.calls_max = value
        self.output += SETTINGS_ACK
        self._flush_all()

    def _window_update(self, stream_id: int, more: int) -> None:
        if not stream_id:
            self._send_window += more
            self._flush_all()
        elif stream_id in self._streams:
            self._streams[stream_id].send_window += more
            self._flush(stream_id, self._streams[stream_id])

    def _flush_all(self) -> None:
        for stream_id, stream in self._streams.items():
            self._flush(stream_id, stream)

    def _on_goaway(self, last_stream_id: int, reason: str) -> None:
        for stream_id in [each for each in self._streams if each > last_stream_id]:
            self._end(stream_id, GrpcStatus(Code.UNAVAILABLE, reason), is_untouched=True)
        self._events.append(GoAwayReceived(reason))

    def _end(self, stream_id: int, status: GrpcStatus, *, is_untouched: bool = False) -> None:
        if self._streams.pop(stream_id, None) is not None:
            self._events.append(CallEnded(stream_id, status, is_untouched))


def _window_increment(stream: _Stream) -> int:
    """Return the number of bytes to add to the stream's receive window."""
    if stream.unread < UNREAD_BYTES_MAX:
        more = _CALL_WINDOW_BYTES - stream.receive_window
        return more if more > _CALL_WINDOW_BYTES // 2 else 0
    # There is too much unread data, so only open the window enough to finish the current message.
    size = len(stream.assembly)
    if not size:
        return 0
    length = PREFIX.unpack_from(stream.assembly)[1] if size >= PREFIX_BYTES else 0
    return max(PREFIX_BYTES + length - size - stream.receive_window, 0)


def _without_padding(flags: int, payload: bytes) -> bytes:
    if not flags & PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "padding is longer than the frame payload")
    return payload[1 : len(payload) - payload[0]]


def _status_of(fields: Mapping[bytes, bytes]) -> GrpcStatus:
    """Return a call's final status, from its trailers or from a non-gRPC response."""
    code = fields.get(b"grpc-status", b"")
    if not code.isdigit():
        http = fields.get(b":status", b"").decode("latin-1")
        return GrpcStatus(
            _CODES_OF_HTTP.get(http, Code.UNKNOWN), f"{NOT_GRPC}: HTTP status {http or 'missing'}"
        )
    number = int(code)
    message = unquote(fields.get(b"grpc-message", b"").decode("latin-1"))
    hint = unquote(fields.get(b"zetcd-hint", b"").decode("latin-1"))
    return GrpcStatus(Code(number) if number <= max(Code) else Code.UNKNOWN, message, hint=hint)
