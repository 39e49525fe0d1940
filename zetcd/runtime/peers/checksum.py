"""Adds a checksum to a frame between members, and verifies it.

The body of a frame is a MessagePack array. A *sealed* frame has the CRC32C of all its earlier bytes as one more element
of that array, and gives the array's length in 32 bits, which no encoder does for a short array:

    head | 0xDD, length + 1 (4 bytes) | elements | 0xCE, checksum (4 bytes, little-endian)

Releases before 0.13.0 do not seal their frames, which is how a member recognizes a peer that is too old.
"""

from __future__ import annotations

from typing import Final

import google_crc32c
import msgspec

from zetcd.messages.codec import DECODE_ERRORS

_crc: Final = google_crc32c.value
_FIXARRAY: Final = 0x90
_ARRAY16: Final = 0xDC
_ARRAY32: Final = 0xDD
_ARRAY32_BYTES: Final = 5
_UINT32: Final = b"\xce"
_TRAILER_BYTES: Final = 5
#: Checks an array, and skips its elements.
_ANY_ARRAY: Final = msgspec.msgpack.Decoder(msgspec.defstruct("AnyArray", [], array_like=True))
#: The CRC32C of any bytes that end with their own little-endian CRC32C.
_RESIDUE: Final = 0x48674BC7
#: The start of an array of each length, as a sealed frame and as an encoder writes it.
_SEALED_STARTS: Final = [b"\xdd" + (length + 1).to_bytes(4, "big") for length in range(255)]
_PLAIN_STARTS: Final = [
    bytes((_FIXARRAY + length,) if length < 16 else (_ARRAY16, 0, length)) for length in range(256)
]


def seal(head: bytes, message: bytes) -> tuple[bytes, bytes]:
    """Return the frame that holds ``head`` and an encoded message, and the checksum that must follow it."""
    is_long = message[0] == _ARRAY16
    length = message[2] if is_long else message[0] - _FIXARRAY
    assert 0 <= length < (255 if is_long else 16), "a message is a short array"
    elements = memoryview(message)[3 if is_long else 1 :]
    content = b"".join((head, _SEALED_STARTS[length], elements, _UINT32))
    checksum: int = _crc(content)
    return content, checksum.to_bytes(4, "little")


def unseal(frame: bytes, body_start: int, message_start: int) -> memoryview | None:
    """Return a frame from ``body_start`` on, as it was before `seal`, or None if it has no valid checksum.

    The encoded message begins at ``message_start``.
    """
    elements_start = message_start + _ARRAY32_BYTES
    if len(frame) < elements_start + _TRAILER_BYTES or _crc(frame) != _RESIDUE:
        return None
    start = _PLAIN_STARTS[frame[elements_start - 1] - 1]
    elements = memoryview(frame)[elements_start:-_TRAILER_BYTES]
    return memoryview(b"".join((frame[body_start:message_start], start, elements)))


def was_never_sealed(message: memoryview) -> bool:
    """Return whether ``message`` is one whole array as an encoder writes it, and so not a damaged sealed message."""
    # A seal leaves the byte 0xDD and two zero bytes after it, so no single flipped bit can hide it. An unsealed message
    # never has those zeros, because neither its length nor its tag is 0.
    if len(message) < 3 or message[0] == _ARRAY32 or not message[1] | message[2]:
        return False
    try:
        _ANY_ARRAY.decode(message)
    except DECODE_ERRORS:
        return False
    return True
