"""Translates protobuf to JSON incrementally, so that even very large messages are processed in short steps.

The input may be split at any byte boundary. Complete fields are collected and translated by `json_messages`, and large
nested messages are likewise translated one field at a time. The output is the same as if the message had been
translated all at once.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message as ProtoMessage
from google.protobuf.message_factory import GetMessageClass

from zetcd.gateway.transport.http.json_messages import field_json

#: Number of protobuf bytes to translate per step. With minimum-size keys, a step takes about 3 ms.
STEP_BYTES: Final = 16 * 1024
#: The wire type for messages, bytes and strings. The only other wire type in etcd's API is varint.
_DELIMITED: Final = 2

_encode: Final = msgspec.json.encode


@dataclass(slots=True)
class _Level:
    """The state of a partially translated message at one nesting level."""

    kind: type[ProtoMessage]
    #: The number of bytes in the message that have not been translated yet.
    left: int
    #: The name of the list that is currently open, or empty if there is none.
    open_list: str = ""
    is_first: bool = True

    def opening(self, field: FieldDescriptor) -> bytes:
        """Return the JSON text that precedes a field's value."""
        if field.is_repeated and self.open_list == field.name:
            return b","
        before = (b"]" if self.open_list else b"") + (b"" if self.is_first else b",")
        self.open_list = field.name if field.is_repeated else ""
        self.is_first = False
        return before + _encode(field.name) + (b":[" if field.is_repeated else b":")


class JsonWriter:
    """Translates one protobuf message to JSON incrementally. The caller writes the opening brace."""

    def __init__(self, kind: type[ProtoMessage], length: int) -> None:
        """Create a writer for a ``length``-byte protobuf message.

        The items of each repeated field must be contiguous.
        """
        self._levels = [_Level(kind, length)]
        self._buffer = bytearray()

    def feed(self, part: bytes | memoryview) -> bytes:
        """Consume protobuf bytes, and return the JSON for the completed fields.

        Once the last byte has been consumed, the result also includes the closing braces.
        """
        self._buffer += part
        chunks: list[bytes] = []
        while self._levels:
            level = self._levels[-1]
            end, inner = self._complete_fields_end(level)
            if end:
                chunks += _text_of(level, level.kind.FromString(bytes(self._buffer[:end])))
                self._drop(level, end)
            if inner is not None:
                field, head_bytes, length = inner
                assert field.message_type is not None
                chunks += (level.opening(field), b"{")
                self._drop(level, head_bytes)
                level.left -= length
                self._levels.append(_Level(GetMessageClass(field.message_type), length))
            elif level.left:
                break
            else:
                chunks.append(b"]}" if level.open_list else b"}")
                self._levels.pop()
        return b"".join(chunks)

    def _drop(self, level: _Level, size: int) -> None:
        del self._buffer[:size]
        level.left -= size

    def _complete_fields_end(
        self, level: _Level
    ) -> tuple[int, tuple[FieldDescriptor, int, int] | None]:
        """Return the end offset of the last complete field in the buffer.

        If the next field is a large nested message, also return a (field, prefix size, length) tuple for it.
        """
        buffer, end = self._buffer, 0
        size = min(len(buffer), level.left)
        while end < size:
            try:
                tag, at = _varint(buffer, end)
                number, at = _varint(buffer, at)
            except IndexError:
                break
            length = number if tag & 7 == _DELIMITED else 0
            if length > STEP_BYTES:
                field = level.kind.DESCRIPTOR.fields_by_number[tag >> 3]
                if field.message_type is not None:
                    return end, (field, at - end, length)  # type: ignore[return-value]
            if at + length > size:
                break
            end = at + length
        return end, None


def _text_of(level: _Level, message: ProtoMessage) -> list[bytes]:
    chunks: list[bytes] = []
    for field, value in message.ListFields():
        text = _encode(field_json(field, value))
        chunks += (level.opening(field), text[1:-1] if field.is_repeated else text)
    return chunks


def _varint(buffer: bytearray, at: int) -> tuple[int, int]:
    """Decode a varint, and return its value and its end offset."""
    number = shift = 0
    while buffer[at] & 0x80:
        number |= (buffer[at] & 0x7F) << shift
        shift += 7
        at += 1
    return number | buffer[at] << shift, at + 1
