"""Encodes and decodes WebSocket frames (RFC 6455), without I/O.

Payloads are delivered in chunks as they arrive, so this module buffers only small amounts of data: incomplete headers
and control frames. The consumer is responsible for interpreting the chunks and limiting their total size.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

CONTINUATION: Final = 0x0
TEXT_FRAME: Final = 0x1
BINARY_FRAME: Final = 0x2
CLOSE: Final = 0x8
PING: Final = 0x9
PONG: Final = 0xA
_CONTROLS: Final = frozenset({CLOSE, PING, PONG})
_OPCODES: Final = _CONTROLS | {CONTINUATION, TEXT_FRAME, BINARY_FRAME}

#: Status codes for CLOSE frames.
NORMAL: Final = 1000
PROTOCOL_ERROR: Final = 1002

_FINAL: Final = 0x80
_RESERVED: Final = 0x70
_MASKED: Final = 0x80
_CONTROL_BYTES_MAX: Final = 125
_SHORT: Final = struct.Struct(">H")
_LONG: Final = struct.Struct(">Q")


class WebSocketFault(Exception):
    """Raised when the peer violates the WebSocket protocol."""


class FramePart(NamedTuple):
    """A chunk of message data. Message boundaries are found by scanning the JSON content."""

    data: bytes


class Control(NamedTuple):
    """A control frame."""

    opcode: int
    payload: bytes


# --- encoding --------------------------------------------------------------------------------------


def frame(opcode: int, payload: bytes, *, is_final: bool = True) -> bytes:
    """Encode a server frame: a whole message, a message fragment, or a control frame."""
    size = len(payload)
    first = bytes((_FINAL | opcode if is_final else opcode,))
    if size <= _CONTROL_BYTES_MAX:
        return first + bytes((size,)) + payload
    if size < 1 << 16:
        return first + b"\x7e" + _SHORT.pack(size) + payload
    return first + b"\x7f" + _LONG.pack(size) + payload


def close_frame(code: int, reason: str = "") -> bytes:
    """Return a CLOSE frame."""
    text = reason.encode()[: _CONTROL_BYTES_MAX - 2].decode("utf-8", "ignore")
    return frame(CLOSE, _SHORT.pack(code) + text.encode())


# --- decoding --------------------------------------------------------------------------------------


class FrameReader:
    """Incrementally parses a client's frames. The input may be split at any byte boundary.

    Invariant: `_buffer` contains at most an incomplete frame header or an incomplete control frame.
    """

    __slots__ = ("_buffer", "_is_in_message", "_left", "_mask", "_offset")

    def __init__(self) -> None:
        self._buffer = b""
        #: The number of payload bytes remaining in the current data frame.
        self._left = 0
        self._mask = b""
        #: The number of payload bytes received so far, modulo the mask length.
        self._offset = 0
        #: Whether a fragmented message is in progress and its final frame has not arrived yet.
        self._is_in_message = False

    def feed(self, data: bytes) -> Iterator[FramePart | Control]:
        """Yield the message parts and control frames in ``data``.

        Raises:
            WebSocketFault: the bytes are not a valid client frame.
        """
        data = self._buffer + data
        self._buffer = b""
        position = 0
        while position < len(data):
            if self._left:
                payload = data[position : position + self._left]
                position += len(payload)
                yield FramePart(unmask(payload, self._mask, self._offset))
                self._left -= len(payload)
                self._offset = (self._offset + len(payload)) % 4
                continue
            header = _read_header(data, position)
            if header is None:
                break
            if header.opcode in _CONTROLS:
                end = header.end + header.length
                if end > len(data):
                    break
                yield Control(header.opcode, unmask(data[header.end : end], header.mask, 0))
                position = end
            else:
                position = header.end
                self._begin(header)
        self._buffer = data[position:]

    def _begin(self, header: _Header) -> None:
        """Start reading a data frame whose header has been parsed."""
        if (header.opcode == CONTINUATION) != self._is_in_message:
            raise WebSocketFault("missing or unexpected continuation frame")
        self._is_in_message = not header.is_final
        self._mask = header.mask
        self._left = header.length
        self._offset = 0


class _Header(NamedTuple):
    opcode: int
    is_final: bool
    length: int
    mask: bytes
    #: The offset at which the payload starts.
    end: int


def _read_header(data: bytes, start: int) -> _Header | None:
    """Return the header at ``start``, or None if it is incomplete."""
    if len(data) < start + 2:
        return None
    first, second = data[start], data[start + 1]
    opcode = first & 0xF
    is_final = bool(first & _FINAL)
    length = second & ~_MASKED
    if first & _RESERVED or opcode not in _OPCODES:
        raise WebSocketFault("frame uses an extension that was not negotiated")
    if not second & _MASKED:
        raise WebSocketFault("client frames must be masked")
    if opcode in _CONTROLS and (not is_final or length > _CONTROL_BYTES_MAX):
        raise WebSocketFault("control frame is fragmented or too large")
    extended = {126: _SHORT, 127: _LONG}.get(length)
    at = start + 2
    end = at + (extended.size if extended else 0) + 4
    if len(data) < end:
        return None
    if extended is not None:
        (length,) = extended.unpack_from(data, at)
        if length >> 63:
            raise WebSocketFault("invalid frame length")
    return _Header(opcode, is_final, length, data[end - 4 : end], end)


def unmask(payload: bytes, mask: bytes, offset: int) -> bytes:
    """Unmask a chunk that starts ``offset`` bytes into a client's payload."""
    size = len(payload)
    keys = (mask[offset:] + mask[:offset]) * (size // 4 + 1)
    both = int.from_bytes(payload, "big") ^ int.from_bytes(keys[:size], "big")
    return both.to_bytes(size, "big")
