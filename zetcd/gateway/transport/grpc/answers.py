"""Builds response header blocks, precomputing them where possible, and implements gRPC's percent encoding."""

from __future__ import annotations

import base64
from functools import lru_cache
from typing import Final

from zetcd.api.http2.codes import GrpcStatus
from zetcd.api.http2.frames import FRAME_PAYLOAD_BYTES_MAX
from zetcd.api.http2.hpack import pack_field, pack_status
from zetcd.errors import Code

#: Headers sent with every response that contains a message.
RESPONSE_HEADERS: Final = pack_status(200) + pack_field(b"content-type", b"application/grpc")
#: Trailers sent for every successful call.
OK_TRAILERS: Final = pack_field(b"grpc-status", b"0")
#: The encodings that the server accepts.
ACCEPTED_ENCODINGS: Final = b"identity,gzip"
#: Maximum size of a status message. The message fits in one frame even if percent encoding triples its size.
_MESSAGE_BYTES_MAX: Final = 4096

_PLAIN: Final = frozenset(range(0x20, 0x7F)) - {ord("%")}


def percent_encode(message: str) -> bytes:
    """Percent-encode a string for the ``grpc-message`` trailer."""
    data = message.encode("utf-8", "replace")[:_MESSAGE_BYTES_MAX]
    # Truncation may have split a multibyte character. Drop the remainder so that the result can be decoded.
    data = data.decode("utf-8", "ignore").encode()
    return b"".join(bytes((byte,)) if byte in _PLAIN else b"%%%02X" % byte for byte in data)


def trailers_of(status: GrpcStatus) -> bytes:
    """Return the encoded trailer block for ``status``."""
    if status.details:
        return _trailers(status)
    return OK_TRAILERS if status.code is Code.OK else _cached_trailers(status)


def _trailers(status: GrpcStatus) -> bytes:
    block = pack_field(b"grpc-status", b"%d" % status.code)
    if status.message:
        block += pack_field(b"grpc-message", percent_encode(status.message))
    if status.hint:
        block += pack_field(b"zetcd-hint", percent_encode(status.hint))
    if status.details:
        details = base64.b64encode(status.details).rstrip(b"=")
        detailed = block + pack_field(b"grpc-status-details-bin", details)
        # Drop the details if they would require a second frame, since the status itself is more important.
        block = detailed if len(detailed) <= FRAME_PAYLOAD_BYTES_MAX // 2 else block
    return block


#: Trailers are cached because most error messages are the same for every request.
_cached_trailers: Final = lru_cache(maxsize=256)(_trailers)


def http_headers(status: int, content_type: str) -> bytes:
    """Return the response headers for a non-gRPC request."""
    return pack_status(status) + pack_field(b"content-type", content_type.encode())
