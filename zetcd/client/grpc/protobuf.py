"""Our messages as the protobuf messages of the etcd API, in both directions.

Our structs have the fields of etcd's messages in etcd's order, so the number of a field follows from its
place. The few exceptions are in the tables below. Without protobuf's library a command starts 40 ms sooner.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from functools import cache
from types import UnionType
from typing import Final, NamedTuple, TypeVar, get_args, get_origin, get_type_hints

from zetcd.messages.auth import UserAddRequest, UserChangePasswordRequest
from zetcd.messages.base import Message
from zetcd.messages.cluster import DowngradeResponse, Member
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
from zetcd.messages.lease import LeaseLeasesResponse
from zetcd.messages.watch import WatchCreateRequest, WatchResponse
from zetcd.varint import bytes_field, number_field, read_fields, signed, varint

M = TypeVar("M", bound=Message)

#: Fields whose numbers do not follow from their places; what is missing in a row has no number.
_NUMBERS: Final[dict[type[Message], dict[str, int]]] = {
    ResponseHeader: {"revision": 3, "raft_term": 4},
    Member: {"id": 1, "name": 2, "peer_urls": 3, "client_urls": 4, "is_learner": 5},
    # etcd takes a hash too, as text: only its own tools give one.
    UserChangePasswordRequest: {"name": 1, "password": 2},
    WatchCreateRequest: {
        "key": 1,
        "range_end": 2,
        "start_revision": 3,
        "progress_notify": 4,
        "filters": 5,
        "prev_kv": 6,
        "watch_id": 7,
        "fragment": 8,
    },
    DowngradeResponse: {"header": 1, "is_enabled": 100},
    WatchResponse: {
        "header": 1,
        "watch_id": 2,
        "created": 3,
        "canceled": 4,
        "compact_revision": 5,
        "cancel_reason": 6,
        "fragment": 7,
        "events": 11,
    },
}
#: Fields of RequestOp and ResponseOp.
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
#: Fields of Compare that hold what it compares with.
_OPERANDS: Final = {
    CompareTarget.VERSION: 4,
    CompareTarget.CREATE: 5,
    CompareTarget.MOD: 6,
    CompareTarget.VALUE: 7,
    CompareTarget.LEASE: 8,
}
_COMPARE_RANGE_END: Final = 64


class _Field(NamedTuple):
    """One field of a struct, as protobuf has it."""

    name: str
    number: int
    is_repeated: bool
    #: Returns the value of what stands in a message.
    read: Callable[[int | bytes], object]
    #: What a message without the field means.
    missing: object


# --- requests -------------------------------------------------------------------------------------


def encode(message: Message) -> bytes:
    """Return the protobuf message of one of our requests."""
    if isinstance(message, Compare):
        return _compare(message)
    if isinstance(message, UserAddRequest):
        return _user_add(message)
    return b"".join(
        [
            _written(field.number, getattr(message, field.name), is_repeated=field.is_repeated)
            for field in _fields(type(message))
        ]
    )


def _written(number: int, value: object, *, is_repeated: bool) -> bytes:
    if isinstance(value, tuple) and is_repeated:
        if value and isinstance(value[0], int):
            return bytes_field(number, b"".join(map(varint, value)))
        return b"".join([bytes_field(number, _to_bytes(each)) for each in value])
    if isinstance(value, int):
        return number_field(number, value)
    return bytes_field(number, _to_bytes(value)) if value else b""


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
            # One of several fields: it is written even if it is 0.
            bytes_field(number, operand)
            if isinstance(operand, bytes)
            else number_field(number, operand) or bytes((number << 3, 0)),
            bytes_field(_COMPARE_RANGE_END, compare.range_end) if compare.range_end else b"",
        )
    )


def _user_add(request: UserAddRequest) -> bytes:
    options = bytes_field(3, number_field(1, 1)) if request.no_password else b""
    return (
        bytes_field(1, request.name.encode()) + bytes_field(2, request.password.encode()) + options
    )


# --- responses ------------------------------------------------------------------------------------


def decode(kind: type[M], data: bytes) -> M:
    """Return our response that a protobuf message stands for.

    Raises:
        ValueError: it is no such message.
    """
    plan = _plan(kind)
    values = plan.missing.copy()
    repeated: dict[int, list[object]] = {}
    for number, raw in read_fields(data):
        found = plan.places.get(number)
        if found is None:
            continue  # A later version of etcd may say more.
        place, read, is_repeated = found
        if is_repeated:
            repeated.setdefault(place, []).append(read(raw))
        else:
            values[place] = read(raw)
    for place, elements in repeated.items():
        values[place] = tuple(elements)
    return kind(*values)


def _key_value(raw: int | bytes) -> KeyValue:
    """Return what most responses consist of, in a third of the time that `decode` takes."""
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


class _Plan(NamedTuple):
    """How messages of one kind are read."""

    #: By number of the field: place in the struct, how it is read, whether there may be many.
    places: dict[int, tuple[int, Callable[[int | bytes], object], bool]]
    #: What the struct has where a message has nothing.
    missing: list[object]


@cache
def _plan(kind: type[Message]) -> _Plan:
    fields = _fields(kind, has_all=True)
    places = {
        field.number: (place, field.read, field.is_repeated)
        for place, field in enumerate(fields)
        if field.number
    }
    return _Plan(places, [field.missing for field in fields])


@cache
def _fields(kind: type[Message], *, has_all: bool = False) -> tuple[_Field, ...]:
    """Return the fields of a struct; with ``has_all`` also those that protobuf does not have."""
    numbers = _NUMBERS.get(kind)
    types = get_type_hints(kind)
    fields = []
    for place, name in enumerate(kind.__struct_fields__, 1):
        number = place if numbers is None else numbers.get(name, 0)
        if number or has_all:
            # Ids of members are the one kind of number with 64 bits and no sign.
            is_unsigned = "NodeID" in str(kind.__annotations__[name])
            fields.append(_field(kind, name, number, types[name], is_unsigned=is_unsigned))
    return tuple(fields)


def _field(
    kind: type[Message], name: str, number: int, hint: object, *, is_unsigned: bool
) -> _Field:
    if get_origin(hint) is tuple:
        if kind is LeaseLeasesResponse:
            return _Field(name, number, True, _lease_status, ())
        return _Field(name, number, True, _reader(get_args(hint)[0], is_unsigned=is_unsigned), ())
    if isinstance(hint, UnionType):
        # Optional messages, and nothing else.
        return _Field(name, number, False, _reader(get_args(hint)[0], is_unsigned=False), None)
    read = _reader(hint, is_unsigned=is_unsigned)
    missing = read(b"" if hint in (bytes, str) or _is_message(hint) else 0)
    return _Field(name, number, False, read, missing)


def _is_message(hint: object) -> bool:
    return isinstance(hint, type) and issubclass(hint, Message)


def _reader(hint: object, *, is_unsigned: bool) -> Callable[[int | bytes], object]:
    """Return the function that turns what stands in a message into a value of the type ``hint``."""
    if isinstance(hint, UnionType):
        return _operation
    assert isinstance(hint, type)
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
    return _as_number if is_unsigned else lambda raw: signed(_as_number(raw))


def _as_bytes(raw: int | bytes) -> bytes:
    if isinstance(raw, int):
        raise ValueError("a number where bytes are expected")  # noqa: TRY004 - of the message, not the caller
    return raw


def _as_number(raw: int | bytes) -> int:
    if isinstance(raw, bytes):
        raise ValueError("bytes where a number is expected")  # noqa: TRY004 - as above
    return raw


def _operation(raw: int | bytes) -> Message:
    """Return the one response that a ResponseOp holds."""
    for number, data in read_fields(_as_bytes(raw)):
        if number in _RESPONSE_OPERATIONS:
            return decode(_RESPONSE_OPERATIONS[number], _as_bytes(data))
    raise ValueError("an operation without a response")


def _lease_status(raw: int | bytes) -> int:
    """Return the id of a lease, which is all that a LeaseStatus holds."""
    fields = dict(read_fields(_as_bytes(raw)))
    return signed(_as_number(fields.get(1, 0)))
