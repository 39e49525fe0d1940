"""Collects the key-value pairs for responses built during a write transaction, using limited memory.

A request with a budget is rejected before it modifies the store if the response would be too large. A request without a
budget must always be executed, so an oversized response is dropped instead.
"""

from __future__ import annotations

import struct
import sys
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from zetcd.core.mvcc.budget import response_bytes
from zetcd.core.mvcc.range import RangeChunk, RangeCursor, execute_range
from zetcd.core.mvcc.range_order import VALUE_BATCH_KEYS
from zetcd.core.mvcc.slices import BYTES_PER_KEY, STEP_KEYS_MAX, Slicer
from zetcd.core.mvcc.view import View
from zetcd.messages.codec import encode
from zetcd.messages.kv import KeyValue, RangeRequest, RangeResponse, ResponseHeader

#: If a response has more keys than this, they are kept in encoded form, which uses a third as much memory.
_DECODED_KEYS_MAX: Final = 4_096
_CHUNK_BYTES: Final = 4 * 1024 * 1024
#: The MessagePack header for an array with a 32-bit length.
_ARRAY_HEADER: Final = struct.Struct(">BI")
_ARRAY_32: Final = 0xDD


class ResponseCapacity:
    """Tracks how many bytes are still available for the responses to one log entry."""

    __slots__ = ("is_exceeded", "left")

    def __init__(self, size: int = sys.maxsize) -> None:
        self.left = size
        #: Whether the current response has exceeded the size limit. If so, it is incomplete and must not be sent.
        self.is_exceeded = False

    def reserve(self, size: int) -> bool:
        """Reserve space for response data, and return whether the current response is still within the limit."""
        self.is_exceeded = self.is_exceeded or size > self.left
        if not self.is_exceeded:
            self.left -= size
        return not self.is_exceeded


class KeyList:
    """Accumulates the key-value pairs for one response."""

    __slots__ = ("_capacity", "_count", "_encoded", "_kvs")

    def __init__(self, capacity: ResponseCapacity) -> None:
        self._capacity = capacity
        self._kvs: list[KeyValue] = []
        #: A placeholder for the array header, followed by the pairs encoded so far. In the response, these precede the
        #: pairs in ``_kvs``.
        self._encoded = bytearray(_ARRAY_HEADER.size)
        self._count = 0

    def add(self, kvs: tuple[KeyValue, ...]) -> bool:
        """Append key-value pairs. If the size limit is exceeded, discard the entire list and return False."""
        if not self._capacity.reserve(response_bytes(kvs)):
            self._kvs = []
            self._encoded = bytearray(_ARRAY_HEADER.size)
            self._count = 0
            return False
        self._kvs += kvs
        if len(self._kvs) > _DECODED_KEYS_MAX:
            self._encode()
        return True

    def finished(self) -> object:
        """Return the collected key-value pairs as a tuple, or in encoded form if the list is large."""
        if not self._count:
            return tuple(self._kvs)
        self._encode()
        _ARRAY_HEADER.pack_into(self._encoded, 0, _ARRAY_32, self._count)
        return msgspec.Raw(self._encoded)

    def _encode(self) -> None:
        self._encoded.extend(b"".join([encode(kv) for kv in self._kvs]))
        self._count += len(self._kvs)
        self._kvs = []


def range_chunks(view: View, request: RangeRequest, slicer: Slicer) -> Iterator[RangeChunk]:
    """Yield the result of a range read in chunks, including writes made earlier in the same request."""
    if not request.range_end:
        whole = execute_range(view, request)
        slicer.record_work(1 + response_bytes(whole.kvs) // BYTES_PER_KEY)
        yield RangeChunk(whole.kvs, is_last=True, count=whole.count, more=whole.more)
        return
    cursor, keys_max = RangeCursor(request, is_pinned=False), VALUE_BATCH_KEYS
    while True:
        chunk = cursor.next_chunk(view, keys_max=keys_max, bytes_max=_CHUNK_BYTES)
        slicer.record_work(1 + chunk.visited + response_bytes(chunk.kvs) // BYTES_PER_KEY)
        yield chunk
        if chunk.is_last:
            return
        keys_max = min(4 * keys_max, STEP_KEYS_MAX)


def range_response(
    view: View,
    request: RangeRequest,
    header: ResponseHeader,
    slicer: Slicer,
    capacity: ResponseCapacity,
) -> RangeResponse:
    """Build the same response as `execute_range`, but for serialization only.

    The keys in the response may already be encoded.
    """
    if not capacity.is_exceeded:
        keys = KeyList(capacity)
        for chunk in range_chunks(view, request, slicer):
            if not keys.add(chunk.kvs):
                break
            if chunk.is_last:
                response = RangeResponse(header, (), chunk.more, chunk.count)
                return replace(response, kvs=keys.finished())
    return RangeResponse(header, (), more=False, count=0)
