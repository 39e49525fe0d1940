"""Encodes and decodes varints and message fields in the protobuf wire format."""

from __future__ import annotations

from typing import Final

#: The lookup table for the final byte of a varint.
_LAST: Final = tuple([bytes((bits,)) for bits in range(0x80)])
#: The lookup table for the continuation bytes of a varint.
_MORE: Final = tuple([bytes((bits | 0x80,)) for bits in range(0x80)])

#: The protobuf wire types, stored in the low three bits of a field's tag.
VARINT: Final = 0
_FIXED64: Final = 1
LENGTH_DELIMITED: Final = 2
_FIXED32: Final = 5
_MASK64: Final = 2**64 - 1
_SIGN64: Final = 2**63
#: The bit offset of the last byte in a maximum-length (10-byte) varint.
_SHIFT_MAX: Final = 63


def varint(value: int) -> bytes:
    """Encode a non-negative integer as a varint."""
    assert value >= 0
    if value < 0x80:
        return _LAST[value]
    data = _MORE[value & 0x7F]
    value >>= 7
    while value >= 0x80:
        data += _MORE[value & 0x7F]
        value >>= 7
    return data + _LAST[value]


def number_field(field: int, value: int) -> bytes:
    """Encode an integer field. Negative values are allowed, and the field is omitted if the value is 0."""
    if not value:
        return b""
    return varint(field << 3 | VARINT) + varint(value if value > 0 else value & _MASK64)


def bytes_field(field: int, value: bytes) -> bytes:
    """Encode a length-delimited field (bytes, text or a message), even if it is empty."""
    return varint(field << 3 | LENGTH_DELIMITED) + varint(len(value)) + value


def signed(value: int) -> int:
    """Interpret a 64-bit value as a signed integer."""
    return value - 2**64 if value >= _SIGN64 else value


def read_varint(content: bytes, offset: int) -> tuple[int, int]:
    """Decode the varint at ``offset``, and return its value and the offset of the next byte.

    Raises:
        ValueError: the varint is truncated or too long.
    """
    value = shift = 0
    while offset < len(content) and shift <= _SHIFT_MAX:
        byte = content[offset]
        offset += 1
        value |= (byte & 0x7F) << shift
        if not byte & 0x80:
            return value & _MASK64, offset
        shift += 7
    raise ValueError("truncated varint")


def read_fields(content: bytes) -> list[tuple[int, int | bytes]]:
    """Decode a message into an ordered list of (field number, value) pairs. Values are integers or bytes.

    Fixed-length fields are skipped, because etcd's messages do not use them.

    Raises:
        ValueError: the message is malformed.
    """
    fields: list[tuple[int, int | bytes]] = []
    offset, end = 0, len(content)
    while offset < end:
        tag = content[offset]
        offset += 1
        if tag >= 0x80:
            tag, offset = read_varint(content, offset - 1)
        kind = tag & 7
        if kind in (VARINT, LENGTH_DELIMITED):
            # Most varints are a single byte. Decoding those inline halves the time it takes to decode a long list.
            value = content[offset] if offset < end else 0x80
            offset += 1
            if value >= 0x80:
                value, offset = read_varint(content, offset - 1)
            if kind == VARINT:
                fields.append((tag >> 3, value))
            else:
                fields.append((tag >> 3, content[offset : offset + value]))
                offset += value
        elif kind in (_FIXED64, _FIXED32):
            offset += 8 if kind == _FIXED64 else 4
        else:
            raise ValueError(f"unsupported wire type {kind}")
    if offset != end:
        raise ValueError("truncated message")
    return fields
