"""Extracts gRPC's length-prefixed messages from DATA frames, decompresses them, and limits their size."""

from __future__ import annotations

import struct
import zlib
from typing import Final

from zetcd.api.http2.codes import GrpcStatus
from zetcd.errors import Code

#: The prefix of a gRPC message, which holds the compression flag and the length.
PREFIX: Final = struct.Struct(">BI")
PREFIX_BYTES: Final = 5
#: The window bits value that makes zlib expect a gzip header.
_GZIP: Final = 16 + zlib.MAX_WBITS


class BadMessage(Exception):
    """Raised when a gRPC message is invalid. The call fails with the given status."""

    def __init__(self, code: Code, text: str) -> None:
        super().__init__(text)
        self.status = GrpcStatus(code, text)


def take_message(assembly: bytearray, bytes_max: int, *, is_gzip: bool) -> bytes | None:
    """Remove and return the first message of ``assembly``, or return None if it is incomplete.

    Raises:
        BadMessage: the length in the prefix exceeds the limit, or the message uses compression that was not negotiated.
    """
    if len(assembly) < PREFIX_BYTES:
        return None
    flag, length = PREFIX.unpack_from(assembly)
    if length > bytes_max:
        raise BadMessage(
            Code.RESOURCE_EXHAUSTED,
            f"grpc: received message larger than max ({length} vs. {bytes_max})",
        )
    end = PREFIX_BYTES + length
    if len(assembly) < end:
        return None
    message = bytes(assembly[PREFIX_BYTES:end])
    del assembly[:end]
    return _decompress(message, bytes_max, is_gzip=is_gzip) if _is_compressed(flag) else message


def _is_compressed(flag: int) -> bool:
    if flag > 1:
        raise BadMessage(Code.INTERNAL, f"grpc: received unexpected payload format {flag}")
    return flag == 1


def _decompress(message: bytes, bytes_max: int, *, is_gzip: bool) -> bytes:
    if not is_gzip:
        raise BadMessage(Code.INTERNAL, "grpc: compressed flag set with identity or empty encoding")
    inflater = zlib.decompressobj(_GZIP)
    try:
        # Ask for one byte more than the limit, to detect an oversized message.
        plain = inflater.decompress(message, bytes_max + 1)
    except zlib.error as error:
        raise BadMessage(
            Code.INTERNAL, f"grpc: failed to decompress the received message: {error}"
        ) from None
    if len(plain) > bytes_max:
        raise BadMessage(
            Code.RESOURCE_EXHAUSTED,
            f"grpc: received message after decompression larger than max {bytes_max}",
        )
    if not inflater.eof or inflater.unused_data:
        raise BadMessage(
            Code.INTERNAL,
            "grpc: failed to decompress the received message: expected exactly one complete gzip stream",
        )
    return plain
