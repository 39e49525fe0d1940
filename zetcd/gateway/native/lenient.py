"""Decodes requests that use the MessagePack ``str`` type where the protocol specifies ``bin``.

Some languages use the same type for text and bytes and send both as ``str``. Requests that decode normally incur no
extra cost. The rest are rewritten to match their field types and then decoded again.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from types import UnionType
from typing import Annotated, Final, get_args, get_origin, get_type_hints

import msgspec

from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.tags import TAGS

#: Maximum number of nested messages to rewrite in a single request body.
MESSAGES_MAX: Final = 4096
#: Every block of this many bytes counts as one additional message toward `MESSAGES_MAX`.
_BYTES_PER_MESSAGE: Final = 4096
#: Maps the first byte of a ``str`` with a length field to the first byte of the equivalent ``bin``.
_BIN_OF_STR: Final = {0xD9: b"\xc4", 0xDA: b"\xc5", 0xDB: b"\xc6"}
_NIL: Final = 0xC0

_decode_items: Final = msgspec.msgpack.Decoder(
    Annotated[list[msgspec.Raw], msgspec.Meta(max_length=MESSAGES_MAX)]
).decode
_decode_tag: Final = msgspec.msgpack.Decoder(int).decode


class LenientDecoder:
    """A decoder for a union of message types. It accepts ``str`` in place of ``bin``."""

    def __init__(self, union: UnionType) -> None:
        self._union = union
        self._strict: Callable[[msgspec.Raw | memoryview], Message] = UnionDecoder(union).decode

    def decode(self, body: memoryview) -> Message:
        """Decode a message. Invalid input raises the usual msgspec errors."""
        try:
            return self._strict(body)
        except msgspec.ValidationError as error:
            if "bytes`, got `str`" not in str(error):
                raise
        return self._strict(_Rewriter().value(msgspec.Raw(body), self._union))


class _Rewriter:
    """Replaces ``str`` with ``bin`` in a request body, doing a bounded amount of work."""

    def __init__(self) -> None:
        self._left = MESSAGES_MAX

    def value(self, raw: msgspec.Raw, hint: object) -> msgspec.Raw:
        """Return ``raw`` with ``str`` replaced by ``bin`` wherever the type ``hint`` expects bytes."""
        choices = get_args(hint) if isinstance(hint, UnionType) else (hint,)
        if bytes in choices:
            return _as_bin(raw)
        if get_origin(hint) is tuple:
            inner = get_args(hint)[0]
            return msgspec.Raw(encode([self.value(each, inner) for each in self._items(raw)]))
        kinds = [each for each in choices if isinstance(each, type) and issubclass(each, Message)]
        if not kinds or memoryview(raw)[0] == _NIL:
            return raw
        return self._message(self._items(raw), kinds[0])

    def _message(self, items: list[msgspec.Raw], kind: type[Message]) -> msgspec.Raw:
        start = 0
        if kind.__struct_config__.tag is not None and items:
            kind, start = TAGS.get(_decode_tag(items[0]), Message), 1
        for position, hint in _fields_with_bytes(kind):
            if start + position < len(items):
                items[start + position] = self.value(items[start + position], hint)
        return msgspec.Raw(encode(items))

    def _items(self, raw: msgspec.Raw) -> list[msgspec.Raw]:
        items: list[msgspec.Raw] = _decode_items(raw)
        self._left -= 1 + len(raw) // _BYTES_PER_MESSAGE + len(items) // 16
        if self._left < 0:
            raise ValueError(
                f"requests that encode bytes as str are limited to {MESSAGES_MAX} parts; use bin instead"
            )
        return items


@cache
def _fields_with_bytes(kind: type[Message]) -> list[tuple[int, object]]:
    """Return the position and type of each field that is not a plain number, boolean or string."""
    hints = get_type_hints(kind)
    fields = [(position, hints[name]) for position, name in enumerate(kind.__struct_fields__)]
    return [each for each in fields if each[1] not in (int, bool, str)]


def _as_bin(raw: msgspec.Raw) -> msgspec.Raw:
    view = memoryview(raw)
    if 0xA0 <= view[0] <= 0xBF:
        return msgspec.Raw(bytes([0xC4, view[0] - 0xA0]) + view[1:])
    first = _BIN_OF_STR.get(view[0])
    return raw if first is None else msgspec.Raw(first + view[1:])
