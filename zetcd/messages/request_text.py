"""Formats requests for logging in the same way as etcd, showing keys but never values.

    >>> from zetcd.messages.kv import PutRequest
    >>> request_text(PutRequest(b"a", b"secret", lease=7))
    'key:"a" value_size:6 lease:7'

Passwords, password hashes, secret keys and tokens are omitted entirely. Control characters in keys are escaped so that
clients cannot forge log lines.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import IntEnum
from functools import cache
from typing import Final

from msgspec.structs import fields

from zetcd.messages.base import SECRET_FIELDS, Message
from zetcd.messages.kv import Compare, CompareTarget, KeyValue

#: The maximum number of characters to show for each key.
_KEY_MAX: Final = 256
#: The maximum length of the formatted request, in characters. The request itself can be several megabytes in size.
_TEXT_MAX: Final = 4_000
#: The limit for slow requests, of which many can be logged each second.
SLOW_TEXT_MAX: Final = 1_000
#: Maps each comparison target to the field name used for its operand.
_TARGETS: Final = {
    CompareTarget.VERSION: "version",
    CompareTarget.CREATE: "create_revision",
    CompareTarget.MOD: "mod_revision",
    CompareTarget.VALUE: "value",
    CompareTarget.LEASE: "lease",
}
_ESCAPES: Final = {
    **{number: f"\\{number:03o}" for number in range(256) if not 32 <= number < 127},
    **{ord(each): f"\\{each}" for each in "\"'\\"},
    10: r"\n",
    13: r"\r",
    9: r"\t",
}


def request_text(request: Message, length_max: int = _TEXT_MAX) -> str:
    """Format a request for logging, omitting any values."""
    parts: list[str] = []
    length = 0
    for part in _fields(request):
        parts.append(part)
        length += len(part)
        if length > length_max:
            # Stop early, since a transaction can contain a hundred thousand operations.
            return f"{''.join(parts)[:length_max]}..."
    return "".join(parts)


def operation_name(request: Message) -> str:
    """Return the name that etcd logs for a request, such as ``put``, ``delete_range`` or ``lease_grant``."""
    name = type(request).__name__.removesuffix("Request")
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()


@cache
def _fields_of(kind: type[Message]) -> tuple[tuple[str, object], ...]:
    return tuple(
        (field.name, field.default) for field in fields(kind) if field.name not in SECRET_FIELDS
    )


def _fields(message: Message) -> Iterator[str]:
    gap = ""
    for name, default in _fields_of(type(message)):
        value = getattr(message, name)
        if isinstance(message, Compare) and name == "operand":
            name = _TARGETS[message.target]
        elif value == default and name != "value":
            continue
        yield gap
        yield from _field(name, value)
        gap = " "


def _field(name: str, value: object) -> Iterator[str]:
    if isinstance(value, tuple):
        yield f"{name}:<"
        for number, each in enumerate(value):
            yield " " if number else ""
            yield from _inner(each)
        yield ">"
    elif isinstance(value, bytes):
        yield f"value_size:{len(value)}" if name == "value" else f'{name}:"{escaped(value)}"'
    elif isinstance(value, str):
        yield f"{name}:{printable(value[:_TEXT_MAX])}"
    elif isinstance(value, KeyValue):
        yield from _field(name, (value,))
    elif isinstance(value, IntEnum):
        yield f"{name}:{value.name}"
    else:
        yield f"{name}:{str(value).lower() if isinstance(value, bool) else value}"


def _inner(value: object) -> Iterator[str]:
    if isinstance(value, tuple):
        yield from _field("events", value)
    elif not isinstance(value, Message):
        yield printable(str(value)[:_TEXT_MAX])
    elif type(value).__name__.endswith("Request"):
        yield f"request_{operation_name(value)}:<"
        yield from _fields(value)
        yield ">"
    else:
        yield from _fields(value)


def printable(text: str) -> str:
    r"""Return the text with line breaks and terminal control characters escaped.

    >>> print(printable("ä\x1b[2J"))
    ä\x1b[2J
    """
    if text.isprintable():
        return text
    return "".join([each if each.isprintable() else ascii(each)[1:-1] for each in text])


def escaped(data: bytes) -> str:
    """Escape client input so that it prints on a single line, and truncate it if it is too long."""
    text = data[:_KEY_MAX].decode("latin-1").translate(_ESCAPES)
    return text if len(data) <= _KEY_MAX else f"{text}..."
