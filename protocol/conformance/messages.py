"""Converts between frames and named fields using only protocol/schema.json, as any client could."""

from __future__ import annotations

import json
import struct
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgpack

_SCHEMA: Final = json.loads((Path(__file__).parents[1] / "schema.json").read_text())
_MESSAGES: Final = _SCHEMA["messages"]
_NAMES: Final = {each["tag"]: name for name, each in _MESSAGES.items() if each["tag"]}
_PROTOCOL: Final = _SCHEMA["protocol"]
_HEADER: Final = struct.Struct(">BBBBQI")
FRAME_TYPES: Final[dict[str, int]] = {each["name"]: each["type"] for each in _SCHEMA["frames"]}
_FRAME_NAMES: Final = {number: name for name, number in FRAME_TYPES.items()}
#: The initial credit of a watch stream, in responses and in bytes.
CREDIT: Final[tuple[int, int]] = tuple(_PROTOCOL["watch_credit"].values())
#: The features that current servers support in addition to the first protocol version.
FEATURES: Final[list[str]] = _PROTOCOL["features"]
RETRY: Final[dict[str, int]] = _PROTOCOL["retry_classes"]
ERRORS: Final = {each["name"]: each for each in _SCHEMA["errors"]}


class Frame(NamedTuple):
    """A frame whose body has been decoded into a message name and named fields."""

    kind: str
    request_id: int
    deadline_ms: int
    message: str
    fields: dict[str, Any]


def encode(message: str, fields: dict[str, Any]) -> bytes:
    """Encode a message body, using default values for any omitted fields."""
    return msgpack.packb(_packed(message, fields))


def pack_frame(kind: str, request_id: int, body: bytes = b"") -> bytes:
    """Build a frame from its type, request id and body."""
    magic, major = _PROTOCOL["magic"], _PROTOCOL["major"]
    return _HEADER.pack(magic, major, FRAME_TYPES[kind], 0, request_id, 0) + body


def unpack_frame(frame: bytes) -> Frame:
    """Decode a frame sent by a client.

    Raises:
        ValueError: the data is not a native protocol frame.
    """
    magic, major, kind, _, request_id, deadline_ms = _HEADER.unpack_from(frame)
    if (magic, major) != (_PROTOCOL["magic"], _PROTOCOL["major"]):
        raise ValueError(f"a frame begins with {frame[:2].hex()}")
    name, body = _FRAME_NAMES.get(kind, str(kind)), frame[_HEADER.size :]
    if not body:
        return Frame(name, request_id, deadline_ms, "", {})
    values = msgpack.unpackb(body)
    message = _NAMES[values[0]]
    return Frame(name, request_id, deadline_ms, message, _named(message, values))


def _packed(message: str, fields: dict[str, Any]) -> list[Any]:
    described = _MESSAGES[message]
    unknown = set(fields) - {field["name"] for field in described["fields"]}
    assert not unknown, f"{message} has no {sorted(unknown)}"
    values = [described["tag"]] if described["tag"] else []
    for field in described["fields"]:
        value = fields[field["name"]] if field["name"] in fields else field["default"]
        values.append(_wire(field["type"], value))
    return values


def _wire(kind: Any, value: Any) -> Any:
    """Convert a dialogue value to its MessagePack form. Dialogues use strings for bytes and for some numbers."""
    if isinstance(kind, str):
        if kind in {"int", "uint"}:
            return int(value)
        return value.encode() if kind == "bin" else value
    ((shape, inner),) = kind.items()
    if shape == "array":
        return [_wire(inner, each) for each in value]
    if shape == "nullable":
        return None if value is None else _wire(inner, value)
    if shape == "one_of":
        ((name, fields),) = value.items()
        return _packed(name, fields)
    return _packed(inner, value) if shape == "message" else value


def _named(message: str, values: list[Any]) -> dict[str, Any]:
    """Return a decoded message's fields by name, using default values for any omitted fields."""
    described = _MESSAGES[message]
    values = values[1:] if described["tag"] else values
    found = {}
    for position, field in enumerate(described["fields"]):
        value = values[position] if position < len(values) else field["default"]
        found[field["name"]] = _plain(field["type"], value)
    return found


def _plain(kind: Any, value: Any) -> Any:
    """Convert a decoded value to the form used in dialogues. This is the inverse of `_wire`."""
    if not isinstance(value, list) or isinstance(kind, str):
        return value.decode() if isinstance(value, bytes) else value
    ((shape, inner),) = kind.items()
    if shape == "array":
        return [_plain(inner, each) for each in value]
    if shape == "one_of":
        name = _NAMES[value[0]]
        return {name: _named(name, value)}
    return _named(inner, value) if shape == "message" else _plain(inner, value)
