"""Hypothesis strategies that generate any message from its type annotations."""

from __future__ import annotations

import types
from collections.abc import Callable
from enum import Enum
from functools import cache
from typing import Annotated, Any, Union, get_args, get_origin, get_type_hints

import msgspec
from hypothesis import strategies as st

from zetcd.common.scalars import UNSIGNED
from zetcd.messages.base import Message
from zetcd.messages.codec import encode

#: Maximum nesting depth for generated messages. Anything nested more deeply is empty.
DEPTH_MAX = 3
_SCALARS: dict[type, st.SearchStrategy[Any]] = {
    int: st.integers(-(2**63), 2**64 - 1) | st.integers(0, 300),
    bool: st.booleans(),
    bytes: st.binary(max_size=40),
    str: st.text(max_size=20),
    float: st.floats(allow_nan=False),
    type(None): st.none(),
    msgspec.Raw: st.integers(0, 300).map(encode).map(msgspec.Raw),
}


@cache
def strategy_of(kind: Any, depth: int = 0) -> st.SearchStrategy[Any]:
    """Return a strategy that generates values of the given field type."""
    origin, arguments = get_origin(kind), get_args(kind)
    if origin in (Union, types.UnionType):
        return st.one_of([strategy_of(each, depth) for each in arguments])
    if origin is tuple and arguments[-1] is ...:
        items = strategy_of(arguments[0], depth)
        return st.lists(items, max_size=0 if depth >= DEPTH_MAX else 3).map(tuple)
    if origin is tuple:
        return st.tuples(*(strategy_of(each, depth) for each in arguments))
    if origin is Annotated and arguments[1] is UNSIGNED:
        return strategy_of(int, depth)
    if origin is Annotated:
        return st.integers(arguments[1].ge, arguments[1].le)
    if origin is frozenset:
        # Use at most one item, because larger sets may be encoded in different orders even if they are equal.
        return st.frozensets(strategy_of(arguments[0], depth), max_size=1)
    if origin is dict:
        return st.dictionaries(*(strategy_of(each, depth) for each in arguments), max_size=2)
    if issubclass(kind, Enum):
        return st.sampled_from(kind)
    if issubclass(kind, msgspec.Struct):
        return message_of(kind, depth + 1)
    return _SCALARS[kind]


def message_of(kind: type[Message], depth: int) -> st.SearchStrategy[Any]:
    """Return a strategy for one message class. It is deferred because transactions can be nested."""
    make: Callable[..., Message] = kind

    def build() -> st.SearchStrategy[Message]:
        hints = get_type_hints(kind, include_extras=True)
        fields = {name: strategy_of(hints[name], depth) for name in kind.__struct_fields__}
        return st.builds(make, **fields)

    return st.deferred(build)
