"""Validates arguments before a request is sent, so that both transports reject the same invalid input.

A request that survives an encode/decode round trip has the correct field types. Any other request is checked field by
field, either to encode strings as UTF-8 or to identify the invalid argument.
"""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable
from enum import Enum, IntEnum
from functools import cache
from types import UnionType
from typing import Final, cast, get_args, get_origin, get_type_hints

from zetcd.errors import InvalidArgument, TxnTooDeep
from zetcd.messages.base import Message
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import Compare, CompareTarget, RequestOp, TxnRequest

_DESCRIPTIONS: Final[dict[object, str]] = {
    bytes: "bytes or str",
    int | bytes: "int, bytes or str",
    Compare: "a condition, such as version(key) > 0 or value(key) == b'x', as passed to when()",
    RequestOp: "an operation created with put, get or delete from zetcd.client",
}


class WrongType(InvalidArgument, TypeError):
    """Raised when an argument has the wrong type. The request is not sent."""

    def __init__(self, detail: str = "", *, field: str = "", limit: str = "") -> None:
        super().__init__(detail, field=field, limit=limit)
        self.number = InvalidArgument.number


def wrong_type(field: str, value: object, limit: str) -> WrongType:
    """Build a `WrongType` error. The message includes only the type, because the value may be a secret."""
    detail = f"{field} must be {limit}, not {type(value).__name__}"
    return WrongType(detail, field=field, limit=limit)


def as_bytes(field: str, value: object) -> bytes:
    """Convert the argument named ``field`` to bytes. Strings are encoded as UTF-8."""
    if type(value) is bytes:
        return value
    value = _plain(value)
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if not isinstance(value, str):
        raise wrong_type(field, value, _DESCRIPTIONS[bytes])
    try:
        return value.encode()
    except UnicodeEncodeError:
        raise InvalidArgument(field=field, value=value, limit="valid Unicode text") from None


def _plain(value: object) -> object:
    """Convert an enum member to its value, or a UUID, decimal or date to a string.

    Any other value is returned unchanged.

    The message encoder converts the value to text, as it did in earlier zetcd releases, so that programs can still find
    the keys that they wrote with those releases.
    """
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, str | bytes | int | tuple | list | Message):
        return value
    try:
        return _decoder(str)(encode(value))
    except TypeError, ValueError, OverflowError, BufferError:
        return value


def as_seconds(timeout: object, default: float = math.inf, field: str = "timeout") -> float:
    """Return the given timeout in seconds, falling back to ``default`` if the timeout is None."""
    if timeout is None:
        return default
    try:
        seconds = 0.0 + cast(float, timeout)
    except TypeError:
        raise wrong_type(field, timeout, "a number of seconds") from None
    if math.isnan(seconds):
        raise InvalidArgument(field=field, value=timeout, limit="a number of seconds")
    return seconds


def check_function(field: str, function: object) -> None:
    """Reject a callback that is not callable or is a coroutine function."""
    if not callable(function):
        raise wrong_type(field, function, "a function")
    if inspect.iscoroutinefunction(function):
        raise WrongType(
            f"{field} must be a regular function, not a coroutine function", field=field
        )


def validate_and_encode[M: Message](request: M) -> tuple[M, bytes]:
    """Convert a request's text fields to bytes, and return both the request and its encoded form.

    Raises:
        InvalidArgument: a field's type or value cannot be encoded in a message.
    """
    if not isinstance(cast(object, request), Message):
        raise wrong_type("request", request, "a request object from zetcd.messages")
    kind: type = type(request)
    try:
        try:
            body = encode(request)
            result = _decoder(kind)(body)
        except TypeError, ValueError, OverflowError, BufferError:
            result, body = None, b""
        if result is None:
            result = _convert("request", request, kind)
            body = encode(result)
        if type(result) is TxnRequest:
            _check_operands(result)
    except RecursionError:
        raise TxnTooDeep from None
    return cast(M, result), body


@cache
def _decoder(kind: type) -> Callable[[bytes], object]:
    return decoder_of(kind).decode


@cache
def _fields(kind: type) -> tuple[tuple[str, object], ...]:
    hints = get_type_hints(kind)
    return tuple((name, hints[name]) for name in cast(type[Message], kind).__struct_fields__)


def _convert(field: str, value: object, hint: object) -> object:
    """Convert ``value`` to the type ``hint``, or raise an error that identifies ``field``."""
    if type(value) is hint and not isinstance(value, Message):
        return _encodable(field, value)
    value = _plain(value)
    if get_origin(hint) is tuple:
        if not isinstance(value, tuple | list | set | frozenset):
            raise wrong_type(field, value, "a tuple or a list")
        inner = get_args(hint)[0]
        return tuple(_convert(field, each, inner) for each in value)
    for kind in get_args(hint) if isinstance(hint, UnionType) else (cast(type, hint),):
        if kind is bytes and isinstance(value, bytes | str | bytearray | memoryview):
            return as_bytes(field, value)
        if issubclass(kind, IntEnum) and type(value) is int:
            return _member(field, value, kind)
        if isinstance(value, kind) and isinstance(value, Message):
            return kind(*[_convert(name, getattr(value, name), of) for name, of in _fields(kind)])
        if isinstance(value, kind) and isinstance(value, bool) == (kind is bool):
            return _encodable(field, value)
    raise wrong_type(field, value, _DESCRIPTIONS.get(hint) or str(getattr(hint, "__name__", hint)))


def _member(field: str, value: int, kind: type[IntEnum]) -> IntEnum:
    try:
        return kind(value)
    except ValueError:
        raise InvalidArgument(field=field, value=value, limit=f"a {kind.__name__}") from None


def _encodable(field: str, value: object) -> object:
    try:
        encode(value)
    except OverflowError:
        raise InvalidArgument(field=field, value=value, limit="a 64-bit integer") from None
    except UnicodeEncodeError:
        raise InvalidArgument(field="text", value=value, limit="valid Unicode text") from None
    except TypeError:
        raise wrong_type(field, value, "an instance of a built-in type") from None
    return value


def _check_operands(request: TxnRequest) -> None:
    """Reject operands of the wrong type, as in ``version(key) == b"1"``.

    The etcd API would treat such an operand as zero.
    """
    for each in request.compare:
        is_value = each.target is CompareTarget.VALUE
        if is_value != isinstance(each.operand, bytes):
            limit = _DESCRIPTIONS[bytes] if is_value else "int"
            raise wrong_type("operand", each.operand, f"{limit} for {each.target.name}")
    for operation in request.success + request.failure:
        if type(operation) is TxnRequest:
            _check_operands(operation)
