"""Encodes and decodes messages. This module contains the single shared encoder."""

from __future__ import annotations

from collections.abc import Callable
from types import UnionType
from typing import Any, Final, get_args

import msgspec

_ENCODER: Final = msgspec.msgpack.Encoder()

#: Serializes a message: ``encode(message) -> bytes``.
encode = _ENCODER.encode

#: The exceptions that prove that the input is invalid. RecursionError occurs if a message is nested too deeply.
INVALID_INPUT: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
#: The exceptions that can be raised while decoding untrusted input, which may declare an impossible length.
DECODE_ERRORS: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError, MemoryError)


class UnionDecoder:
    """Decodes any of the message types in a union, using the tag to select the type."""

    __slots__ = ("decode",)

    def __init__(self, union: UnionType) -> None:
        """Create a decoder for ``union``, which must be a union of `Message` classes."""
        for member in get_args(union):
            assert isinstance(member.__struct_config__.tag, int), f"{member.__name__} has no tag"
        decoder: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(union)
        #: ``decode(bytes) -> message``. Raises one of `DECODE_ERRORS` if the input is invalid.
        self.decode = decoder.decode


def decoder_of[T](kind: type[T]) -> msgspec.msgpack.Decoder[T]:
    """Return a decoder for a single struct or tuple type."""
    return msgspec.msgpack.Decoder(kind)


def decode_stored[T](decode: Callable[[bytes], T], content: bytes) -> T:
    """Decode data from a file, without mistaking a lack of memory for damage.

    Invalid content raises one of `INVALID_INPUT`. MemoryError is raised only if the content is well-formed.
    """
    try:
        return decode(content)
    except MemoryError:
        # This checks every declared length without allocating memory for it.
        msgspec.msgpack.decode(content, type=msgspec.Raw)
        raise
