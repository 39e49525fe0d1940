"""Describes the Python messages in the format of protocol/schema.json, so that tests can compare the two."""

from __future__ import annotations

import inspect
import types
import typing
from enum import IntEnum
from typing import Final, get_args

import msgspec

from zetcd.messages import auth, browse, client, cluster, fence, kv, lease, limits, top, watch
from zetcd.messages.base import Message

#: A field's type: a name, or one kind of type made of others.
Type = str | dict[str, object]

_SCALARS: Final[dict[object, str]] = {int: "int", bool: "bool", bytes: "bin", str: "str"}
#: Fields that are unsigned, in addition to all `NodeID` fields.
_UNSIGNED: Final = ("cluster_id", "stream_id", "first_id", "last_id", "executed")
_MODULES: Final = (auth, browse, client, cluster, fence, kv, lease, limits, top, watch)
CLASSES: Final[dict[str, type]] = {
    each.__name__: each
    for module in _MODULES
    for each in vars(module).values()
    if inspect.isclass(each)
    and issubclass(each, (Message, IntEnum))
    and each.__module__ == module.__name__
}


def type_of(hint: object, *, is_unsigned: bool = False) -> Type:
    """Return the schema type for a field's type hint."""
    if hint in _SCALARS:
        return "uint" if is_unsigned else _SCALARS[hint]
    arguments = get_args(hint)
    if typing.get_origin(hint) is tuple:
        return {"array": type_of(arguments[0], is_unsigned=is_unsigned)}
    if types.NoneType in arguments:
        (other,) = (each for each in arguments if each is not types.NoneType)
        return {"nullable": type_of(other)}
    if arguments:
        return {"one_of": [type_of(each) for each in arguments]}
    assert isinstance(hint, type)
    return {"enum" if issubclass(hint, IntEnum) else "message": hint.__name__}


def fields(kind: type[Message]) -> list[dict[str, object]]:
    """Return a message's fields in the order in which they are encoded."""
    hints = typing.get_type_hints(kind)
    found = []
    for field in msgspec.structs.fields(kind):
        row: dict[str, object] = {"name": field.name}
        alias = inspect.get_annotations(kind)[field.name]
        is_unsigned = alias == "NodeID" or field.name in _UNSIGNED
        row["type"] = type_of(hints[field.name], is_unsigned=is_unsigned)
        if field.default is not msgspec.NODEFAULT:
            default = field.default
            row["default"] = default.decode() if isinstance(default, bytes) else default
        found.append(row)
    return found
