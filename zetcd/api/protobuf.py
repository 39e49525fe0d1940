"""Encodes and decodes our structs as protobuf, using the field numbers from `zetcd.api.fields`.

The client uses this module for its requests and responses. Gateways use it for all responses that contain no keys.
Avoiding the protobuf library cuts command startup time by 40 ms.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import IntEnum
from functools import cache
from typing import Final, NamedTuple

from zetcd.api.fields import Field, fields_of, is_message
from zetcd.common.varint import bytes_field, number_field, read_fields, signed, varint
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    Compare,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)

#: The field number of each operation in RequestOp and ResponseOp.
_OPERATIONS: Final[dict[type[Message], int]] = {
    RangeRequest: 1,
    PutRequest: 2,
    DeleteRangeRequest: 3,
    TxnRequest: 4,
    RangeResponse: 1,
    PutResponse: 2,
    DeleteRangeResponse: 3,
    TxnResponse: 4,
}
_RESPONSE_OPERATIONS: Final[dict[int, type[Message]]] = {
    number: kind for kind, number in _OPERATIONS.items() if kind.__name__.endswith("Response")
}
#: Maps each compare target to the field number of its operand in the Compare message.
_OPERANDS: Final = {
    CompareTarget.VERSION: 4,
    CompareTarget.CREATE: 5,
    CompareTarget.MOD: 6,
    CompareTarget.VALUE: 7,
    CompareTarget.LEASE: 8,
}
_COMPARE_RANGE_END: Final = 64


# --- writing --------------------------------------------------------------------------------------


def encode(message: Message) -> bytes:
    """Encode one of our structs as protobuf. A response is encoded without its header."""
    if isinstance(message, Compare):
        return _compare(message)
    return b"".join(
        [
            _encode_field(each, getattr(message, each.name))
            for each in _encoded_fields(type(message))
        ]
    )


@cache
def _encoded_fields(kind: type[Message]) -> tuple[Field, ...]:
    """Return the fields that `encode` writes.

    The header is omitted, because our struct lacks the cluster and member ids.
    """
    return tuple(
        [each for each in fields_of(kind) if each.number and each.hint is not ResponseHeader]
    )


def _encode_field(field: Field, value: object) -> bytes:
    number = field.number
    if not value:
        return b""
    if isinstance(value, int):
        return _wrap(number, value) if field.is_wrapped else number_field(number, value)
    if not (field.is_repeated and isinstance(value, Sequence)):
        return bytes_field(number, _to_bytes(value))
    if field.is_wrapped:
        return b"".join([_wrap(number, each) for each in value])
    if isinstance(value[0], int):
        return bytes_field(number, b"".join(map(varint, value)))
    return b"".join([bytes_field(number, _to_bytes(each)) for each in value])


def _wrap(number: int, value: int) -> bytes:
    return bytes_field(number, number_field(1, value))


def _to_bytes(value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, str):
        return value.encode()
    assert isinstance(value, Message)
    operation = _OPERATIONS.get(type(value))
    return encode(value) if operation is None else bytes_field(operation, encode(value))


def _compare(compare: Compare) -> bytes:
    operand, number = compare.operand, _OPERANDS[CompareTarget(compare.target)]
    return b"".join(
        (
            number_field(1, compare.result),
            number_field(2, compare.target),
            bytes_field(3, compare.key),
            # This field is part of a oneof, so it is written even if it is 0.
            bytes_field(number, operand)
            if isinstance(operand, bytes)
            else number_field(number, operand) or bytes((number << 3, 0)),
            bytes_field(_COMPARE_RANGE_END, compare.range_end) if compare.range_end else b"",
        )
    )


# --- reading --------------------------------------------------------------------------------------


def decode[M: Message](kind: type[M], data: bytes) -> M:
    """Decode a protobuf message into our response struct.

    Raises:
        ValueError: the message is malformed.
    """
    plan = _plan(kind)
    values = plan.missing.copy()
    repeated: dict[int, list[object]] = {}
    for number, raw in read_fields(data):
        found = plan.fields_by_number.get(number)
        if found is None:
            continue  # A later version of etcd may add fields.
        place, read, is_repeated = found
        if is_repeated:
            repeated.setdefault(place, []).append(read(raw))
        else:
            values[place] = read(raw)
    for place, elements in repeated.items():
        values[place] = tuple(elements)
    return kind(*values)


def _key_value(raw: int | bytes) -> KeyValue:
    """Decode a key-value pair.

    Key-value pairs make up the bulk of most responses, and this function is three times as fast as `decode`.
    """
    found = dict(read_fields(_as_bytes(raw)))
    get = found.get
    return KeyValue(
        _as_bytes(get(1, b"")),
        _as_number(get(2, 0)),
        _as_number(get(3, 0)),
        _as_number(get(4, 0)),
        _as_bytes(get(5, b"")),
        signed(_as_number(get(6, 0))),
    )


class _DecodePlan(NamedTuple):
    """The precomputed tables for decoding one message type."""

    #: Maps a field number to the field's position in the struct, its reader, and whether it is repeated.
    fields_by_number: dict[int, tuple[int, Callable[[int | bytes], object], bool]]
    #: The default values for fields that are absent from a message.
    missing: list[object]


@cache
def _plan(kind: type[Message]) -> _DecodePlan:
    fields = fields_of(kind)
    places = {
        field.number: (place, _reader(field), field.is_repeated)
        for place, field in enumerate(fields)
        if field.number
    }
    return _DecodePlan(places, [_default_value(field) for field in fields])


def _default_value(field: Field) -> object:
    """Return the default value of an omitted field."""
    if field.is_repeated:
        return ()
    if field.is_optional:
        return None
    is_number = field.hint not in (bytes, str) and not is_message(field.hint)
    return _reader(field)(0 if is_number else b"")


def _reader(field: Field) -> Callable[[int | bytes], object]:
    """Return a function that converts a single raw protobuf value to the field's type."""
    hint = field.hint
    if field.is_wrapped:
        return _unwrap
    if not isinstance(hint, type):
        return _operation  # Transaction operations are the only union type.
    if hint is KeyValue:
        return _key_value
    if issubclass(hint, Message):
        return lambda raw: decode(hint, _as_bytes(raw))
    if hint is bytes:
        return _as_bytes
    if hint is str:
        return lambda raw: _as_bytes(raw).decode()
    if hint is bool or issubclass(hint, IntEnum):
        return lambda raw: hint(_as_number(raw))
    return _as_number if field.is_unsigned else lambda raw: signed(_as_number(raw))


def _as_bytes(raw: int | bytes) -> bytes:
    if isinstance(raw, int):
        raise ValueError("expected bytes, got a number")  # noqa: TRY004 - of the message, not the caller
    return raw


def _as_number(raw: int | bytes) -> int:
    if isinstance(raw, bytes):
        raise ValueError("expected a number, got bytes")  # noqa: TRY004 - as above
    return raw


def _operation(raw: int | bytes) -> Message:
    """Decode the response contained in a ResponseOp."""
    for number, data in read_fields(_as_bytes(raw)):
        if number in _RESPONSE_OPERATIONS:
            return decode(_RESPONSE_OPERATIONS[number], _as_bytes(data))
    raise ValueError("transaction operation contains no response")


def _unwrap(raw: int | bytes) -> int:
    """Extract the number from a single-field wrapper message."""
    fields = dict(read_fields(_as_bytes(raw)))
    return signed(_as_number(fields.get(1, 0)))
