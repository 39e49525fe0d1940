"""Turns protobuf into JSON as it comes, cut anywhere, so that a message of any size costs short steps.

Whole fields are collected and translated by `json_messages`. A large message within the message is entered instead, and
its fields are treated alike. The text is the same as if the message had been translated at once.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message as ProtoMessage
from google.protobuf.message_factory import GetMessageClass

from zetcd.gateway.transport.http.json_messages import field_json

#: Bytes of protobuf for one step: about 3 ms if they are the smallest keys.
STEP_BYTES: Final = 16 * 1024
#: The wire type of messages, bytes and texts. etcd's API has no other beside varints.
_DELIMITED: Final = 2

_encode: Final = msgspec.json.encode


@dataclass(slots=True)
class _Level:
    """A message whose end has not come."""

    kind: type[ProtoMessage]
    #: Bytes of the message that are not translated yet.
    left: int
    #: Name of the list that is not closed; empty: none.
    open_list: str = ""
    is_first: bool = True

    def opening(self, field: FieldDescriptor) -> bytes:
        """Return what precedes a value of a field."""
        if field.is_repeated and self.open_list == field.name:
            return b","
        before = (b"]" if self.open_list else b"") + (b"" if self.is_first else b",")
        self.open_list, self.is_first = field.name if field.is_repeated else "", False
        return before + _encode(field.name) + (b":[" if field.is_repeated else b":")


class JsonWriter:
    """The JSON of one message, without its opening brace."""

    def __init__(self, kind: type[ProtoMessage], length: int) -> None:
        """Expect ``length`` bytes, in which the items of each list follow each other."""
        self._levels = [_Level(kind, length)]
        self._buffer = bytearray()

    def feed(self, part: bytes | memoryview) -> bytes:
        """Return the text of the fields that are now complete; after the last byte, the closing braces too."""
        self._buffer += part
        chunks: list[bytes] = []
        while self._levels:
            level = self._levels[-1]
            end, inner = self._whole_fields(level)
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

    def _whole_fields(self, level: _Level) -> tuple[int, tuple[FieldDescriptor, int, int] | None]:
        """Return where the complete fields end, and a large message behind them: field, size of its head, length."""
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
    """Return a number, and where it ends."""
    number = shift = 0
    while buffer[at] & 0x80:
        number |= (buffer[at] & 0x7F) << shift
        shift += 7
        at += 1
    return number | buffer[at] << shift, at + 1
