"""Converts messages to and from proto3 JSON, using the same options as etcd's gateway. Performs no I/O.

    out    Field names match the .proto file, and fields that have their default value are omitted.
           64-bit integers are written as strings, bytes as base64, and enum values by name.
    in     Field names may match the .proto file or be in lower camel case. Unknown fields are ignored.
           Numbers are parsed exactly; they may be quoted, and may have an exponent or a zero fractional part. Both
           base64 alphabets are accepted, with or without padding. Enum values may be given by name or number. A null
           field is treated as omitted, but null is not valid as the whole message or as a list item.

The protobuf package also implements the JSON mapping, but its parser accepts invalid base64 and silently drops the
invalid characters. With that parser, a client that forgot to encode a key would write to a different key.
"""

from __future__ import annotations

import base64
import binascii
import json
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal, InvalidOperation
from functools import cache
from typing import Final, NoReturn, cast

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message as ProtoMessage

from zetcd.errors import TooManyOps
from zetcd.gateway.transport.http.options import HttpOptions

#: A value as parsed by the `json` module.
JsonValue = None | bool | int | Decimal | str | list["JsonValue"] | dict[str, "JsonValue"]

#: Maximum nesting depth for messages. Only transactions can be nested.
DEPTH_MAX: Final = 100

#: Maximum amount of work per `JsonReader` step, in the units used by `backlog`.
_STEP_WORK: Final = 2_000
#: The fixed cost of reading one message, in units of work.
_MESSAGE_WORK: Final = 6
_DEFAULT_OPTIONS: Final = HttpOptions()

#: Matches a JSON number, which may also be given as a string.
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
#: The number of digits in the largest 64-bit integer.
_DIGITS_MAX: Final = 20
_LIMITS: Final[Mapping[int, tuple[int, int]]] = {
    FieldDescriptor.TYPE_INT32: (-(2**31), 2**31 - 1),
    FieldDescriptor.TYPE_INT64: (-(2**63), 2**63 - 1),
    FieldDescriptor.TYPE_UINT32: (0, 2**32 - 1),
    FieldDescriptor.TYPE_UINT64: (0, 2**64 - 1),
}


class BadJson(Exception):
    """Raised when the input is invalid JSON or does not match the message type.

    The error message includes the location and the reason.
    """


# --- encoding --------------------------------------------------------------------------------------


def to_json(message: ProtoMessage) -> dict[str, JsonValue]:
    """Convert a message to its JSON representation."""
    return {field.name: field_json(field, value) for field, value in message.ListFields()}


def field_json(field: FieldDescriptor, value: object) -> JsonValue:
    """Convert a field value to its JSON representation."""
    write = _writer(field)
    if field.is_repeated:
        return [write(each) for each in cast(Sequence[object], value)]
    return write(value)


@cache
def _writer(field: FieldDescriptor) -> Callable[[object], JsonValue]:
    if field.type == FieldDescriptor.TYPE_MESSAGE:
        return lambda value: to_json(cast(ProtoMessage, value))
    if field.type == FieldDescriptor.TYPE_BYTES:
        return lambda value: base64.b64encode(cast(bytes, value)).decode("ascii")
    if field.type in (FieldDescriptor.TYPE_INT64, FieldDescriptor.TYPE_UINT64):
        return str
    if field.type == FieldDescriptor.TYPE_ENUM:
        assert field.enum_type is not None
        names = {number: each.name for number, each in field.enum_type.values_by_number.items()}
        return lambda value: names.get(cast(int, value), cast(int, value))
    return lambda value: cast(JsonValue, value)


# --- decoding --------------------------------------------------------------------------------------


def read_json[P: ProtoMessage](
    data: bytes, kind: type[P], options: HttpOptions = _DEFAULT_OPTIONS
) -> P:
    """Parse a message of type ``kind`` from the start of ``data``. Empty input produces an empty message.

    As in etcd, anything after the first value is ignored.

    Raises:
        BadJson: the input is not valid JSON for this message type, or exceeds a limit in ``options``.
    """
    reader = JsonReader(data, kind, options)
    while not reader.is_done:
        reader.step()
    return reader.message


class JsonReader[P: ProtoMessage]:
    """An incremental version of `read_json`."""

    def __init__(self, data: bytes, kind: type[P], options: HttpOptions) -> None:
        """Parse the JSON text. Raises the same errors as `read_json`."""
        if len(data) > options.json_values_max:
            count = data.count(b"{") + data.count(b"[") + data.count(b",")
            if count > options.json_values_max:
                raise BadJson(
                    f"the message contains {count} objects, lists and commas, but at most "
                    f"{options.json_values_max} are allowed"
                )
        self.message = kind()
        self._items_max = options.json_list_items_max
        #: The messages that still need to be populated, as (message, JSON value, path, depth) tuples.
        self._left: deque[tuple[ProtoMessage, JsonValue, str, int]] = deque()
        self._left.append((self.message, _parse(data), "", 0))

    @property
    def is_done(self) -> bool:
        """Whether the message is complete."""
        return not self._left

    def step(self) -> int:
        """Populate the next batch of nested messages, and return the amount of work done.

        Raises the same errors as `read_json`.
        """
        work = 0
        while self._left and work < _STEP_WORK:
            before = len(self._left)
            self._fill(*self._left.popleft())
            work += _MESSAGE_WORK + 1 + len(self._left) - before
        return work

    def _fill(self, message: ProtoMessage, value: JsonValue, path: str, depth: int) -> None:
        if not isinstance(value, dict):
            raise _invalid_value(path or "the message", value, "an object")
        if depth > DEPTH_MAX:
            raise BadJson(f"{path}: nested too deeply")
        fields = _fields(message.DESCRIPTOR)
        seen: dict[str, str] = {}
        for name, given in value.items():
            field = fields.get(name)
            if field is None or given is None:
                continue
            oneof = field.containing_oneof
            slot = field.name if oneof is None else oneof.name
            if slot in seen:
                raise BadJson(f"{path}{name}: cannot be set together with {seen[slot]}")
            seen[slot] = name
            if field.is_repeated:
                self._set_list(message, field, given, f"{path}{name}", depth)
            elif field.type == FieldDescriptor.TYPE_MESSAGE:
                inner = getattr(message, field.name)
                # An empty object still marks the message field as present.
                inner.SetInParent()
                self._fill(inner, given, f"{path}{name}.", depth + 1)
            elif (scalar := _scalar(field, given, f"{path}{name}")) is not None:
                setattr(message, field.name, scalar)

    def _set_list(
        self, message: ProtoMessage, field: FieldDescriptor, value: JsonValue, path: str, depth: int
    ) -> None:
        if not isinstance(value, list):
            raise _invalid_value(path, value, "a list")
        has_messages = field.type == FieldDescriptor.TYPE_MESSAGE
        if len(value) > self._items_max:
            # Transactions are the only requests that contain lists of messages.
            too_long = f"{path}: the list has {len(value)} items, but at most {self._items_max} are allowed"
            raise BadJson(TooManyOps.text if has_messages else too_long)
        target = getattr(message, field.name)
        for position, each in enumerate(value):
            where = f"{path}[{position}]"
            if has_messages:
                self._left.append((target.add(), each, f"{where}.", depth + 1))
            elif (scalar := _scalar(field, each, where)) is not None:
                target.append(scalar)


def _parse(data: bytes) -> JsonValue:
    try:
        text = data.decode().lstrip(" \t\r\n")
        if not text:
            return {}
        return cast(JsonValue, _DECODER.raw_decode(text)[0])
    except UnicodeDecodeError as error:
        raise BadJson(f"invalid UTF-8 at byte {error.start}") from None
    except RecursionError:
        raise BadJson("nested too deep") from None
    except ValueError as error:
        raise BadJson(f"invalid JSON: {error}") from None


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a valid JSON value")


def _object(pairs: list[tuple[str, JsonValue]]) -> dict[str, JsonValue]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("duplicate key in object")
    return found


def _decimal(text: str) -> Decimal:
    try:
        return Decimal(text)
    except InvalidOperation:
        raise ValueError(f"{text[:60]} is out of range") from None


_DECODER: Final = json.JSONDecoder(
    # Parse numbers that have a fraction or exponent without losing precision, because some libraries write large ids
    # that way.
    parse_float=_decimal,
    object_pairs_hook=_object,
    parse_constant=_refuse_constant,
)


@cache
def _fields(descriptor: Descriptor) -> Mapping[str, FieldDescriptor]:
    """Map both the proto name and the JSON name of each field to its descriptor."""
    by_name = {field.json_name: field for field in descriptor.fields}
    return by_name | {field.name: field for field in descriptor.fields}


def _scalar(field: FieldDescriptor, value: JsonValue, path: str) -> bool | int | str | bytes | None:
    """Convert a JSON value to a field's type. Return None for an unknown enum name."""
    if field.type == FieldDescriptor.TYPE_BOOL:
        if not isinstance(value, bool):
            raise _invalid_value(path, value, "true or false")
        return value
    if field.type == FieldDescriptor.TYPE_STRING:
        if not isinstance(value, str) or not _is_text(value):
            raise _invalid_value(path, value, "a text")
        return value
    if field.type == FieldDescriptor.TYPE_BYTES:
        return _bytes(value, path)
    if field.type == FieldDescriptor.TYPE_ENUM:
        return _enum(field, value, path)
    return _parse_integer(value, *_LIMITS[field.type], path)


def _is_text(value: str) -> bool:
    try:
        value.encode()
    except UnicodeEncodeError:
        return False
    return True


def _bytes(value: JsonValue, path: str) -> bytes:
    if not isinstance(value, str):
        raise _invalid_value(path, value, "base64")
    plain = value.translate(_TO_PLAIN_BASE64).rstrip("=")
    try:
        return base64.b64decode(plain + "=" * (-len(plain) % 4), validate=True)
    except binascii.Error, ValueError:
        raise _invalid_value(path, value, "base64") from None


#: Like etcd, zetcd accepts the URL-safe alphabet, and ignores the line breaks that many encoders insert.
_TO_PLAIN_BASE64: Final = str.maketrans("-_", "+/", "\r\n")


def _enum(field: FieldDescriptor, value: JsonValue, path: str) -> int | None:
    assert field.enum_type is not None
    if isinstance(value, str) and not _NUMBER.fullmatch(value):
        known = field.enum_type.values_by_name.get(value) if value.isidentifier() else None
        return None if known is None else known.number
    return _parse_integer(value, *_LIMITS[FieldDescriptor.TYPE_INT32], path)


def _parse_integer(value: JsonValue, low: int, high: int, path: str) -> int:
    number: int | None = None
    if isinstance(value, int) and not isinstance(value, bool):
        number = value
    elif isinstance(value, Decimal):
        number = _exact_integer(value)
    elif isinstance(value, str) and _NUMBER.fullmatch(value):
        try:
            number = _exact_integer(_decimal(value))
        except ValueError:
            number = None
    if number is None or not low <= number <= high:
        raise _invalid_value(path, value, f"an integer between {low} and {high}")
    return number


def _exact_integer(value: Decimal) -> int | None:
    """Convert a number to an integer. Return None if it has a fractional part or is too large for any field."""
    if not value:
        return 0
    if not 0 <= value.adjusted() < _DIGITS_MAX:
        # Reject the number without converting it, because a huge exponent could expand to more digits than fit in
        # memory.
        return None
    whole = int(value)
    return whole if whole == value else None


def _invalid_value(path: str, value: JsonValue, wanted: str) -> BadJson:
    if isinstance(value, dict):
        shown = "an object"
    elif value is None or isinstance(value, bool):
        shown = json.dumps(value)
    else:
        shown = "a list" if isinstance(value, list) else f"{value!r:.60}"
        shown = f"{value!s:.60}" if isinstance(value, Decimal) else shown
    return BadJson(f"{path.rstrip('.')}: expected {wanted}, got {shown}")
