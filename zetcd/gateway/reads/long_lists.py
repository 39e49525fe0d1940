"""Stores long response lists as encoded MessagePack and processes them in slices.

A million keys take hundreds of megabytes as Python objects, and creating or encoding them takes seconds. A *large
response* therefore stores such a list as a `msgspec.Raw` in place of the usual tuple. The native protocol sends the
list unchanged, while the etcd API converts it one slice at a time. A large response is indicated by a nonzero
`Pending.parts_bytes`, which is the size of the encoded lists.

This module is not compiled, because it stores values that do not match the declared field types.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from typing import Final, cast, get_args

import msgpack  # type: ignore[import-untyped]
import msgspec
from msgspec.structs import astuple

from zetcd.errors import LimitReached
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    DeleteRangeResponse,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    ResponseOp,
    TxnResponse,
)
from zetcd.messages.lease import LeaseLeasesResponse, LeaseTimeToLiveResponse

#: Size threshold for large responses.
LARGE_BYTES: Final = 32 * 1024
#: The maximum number of items in one slice.
_SLICE_ITEMS: Final = 512
#: A slice is cut short once it reaches this size.
_SLICE_BYTES: Final = 256 * 1024

#: The header of a MessagePack array with a 32-bit length.
_ARRAY: Final = struct.Struct(">BI")
_ARRAY_MARK: Final = 0xDD
#: For arrays with fewer than 16 items, the first byte is this value plus the item count.
_SHORT_ARRAY_MARK: Final = 0x90
_WITH_LISTS: Final = (RangeResponse, TxnResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse)
_EMPTY: Final = msgspec.Raw(b"\x90")


class ResponseSize:
    """Tracks the total size of the lists in a response."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self.bytes = 0
        #: Size of the list items that have already been encoded.
        self.encoded_bytes = 0

    def add(self, size: int) -> None:
        """Add ``size`` bytes to the total.

        Raises:
            LimitReached: the response is too large to hold in memory.
        """
        self.bytes += size
        if self.bytes > self._bytes_max:
            raise LimitReached(
                f"the response is at least {self.bytes} bytes, but the limit for responses built in memory is "
                f"{self._bytes_max} ([gateway] write-response-bytes-max); request less data at a time, or use a "
                "plain range request"
            )


class LongList[T]:
    """Collects list items as objects, and switches to encoding them once the response becomes large."""

    def __init__(self, size: ResponseSize) -> None:
        """Create an empty list. ``size`` is shared by all lists in the same response."""
        self._size = size
        self._items: list[T] = []
        self._encoded = bytearray(_ARRAY.size)
        self._count = 0

    def extend(self, items: Sequence[T], size: int) -> None:
        """Append items totaling about ``size`` bytes. Raise `LimitReached` if the response becomes too large."""
        self._size.add(size)
        self._items += items
        if self._size.bytes >= LARGE_BYTES and self._items:
            count = len(self._items)
            head_bytes = 1 if count < 16 else 3 if count < 1 << 16 else _ARRAY.size
            encoded = memoryview(encode(self._items))[head_bytes:]
            self._encoded += encoded
            self._size.encoded_bytes += len(encoded)
            self._count += count
            self._items = []

    def field(self) -> tuple[T, ...]:
        """Return the list as a response field, which is either a tuple or encoded MessagePack."""
        if not self._count:
            return tuple(self._items)
        _ARRAY.pack_into(self._encoded, 0, _ARRAY_MARK, self._count)
        return cast(tuple[T, ...], msgspec.Raw(self._encoded))


def chunks_of(value: object) -> list[memoryview]:
    """Encode a large response as `encode` does, but in chunks and without copying its lists."""
    if isinstance(value, msgspec.Raw):
        return [memoryview(value)]
    if isinstance(value, _WITH_LISTS):
        items = (value.__struct_config__.tag, *astuple(value))
        head = bytes([_SHORT_ARRAY_MARK + len(items)])
    elif isinstance(value, tuple) and value and isinstance(value[0], get_args(ResponseOp)):
        items, head = value, _ARRAY.pack(_ARRAY_MARK, len(value))
    else:
        return [memoryview(encode(value))]
    return [memoryview(head), *[chunk for item in items for chunk in chunks_of(item)]]


class _Source:
    """A file-like reader over a buffer that avoids copying the entire buffer."""

    def __init__(self, content: memoryview) -> None:
        self._content = content

    def read(self, size: int) -> bytes:
        chunk = self._content[:size]
        self._content = self._content[size:]
        return bytes(chunk)


def slices_of(field: object) -> Iterator[bytes]:
    """Split a list field, which may already be encoded, into short encoded lists."""
    content = memoryview(field if isinstance(field, msgspec.Raw) else encode(field))
    if len(content) <= LARGE_BYTES:
        yield bytes(content)
        return
    unpacker = msgpack.Unpacker(_Source(content), read_size=LARGE_BYTES, max_buffer_size=0)
    left = unpacker.read_array_header()
    skip = unpacker.skip
    tell = unpacker.tell
    while left:
        start, count = tell(), 0
        while count < min(left, _SLICE_ITEMS) and tell() - start < _SLICE_BYTES:
            skip()
            count += 1
        left -= count
        yield _ARRAY.pack(_ARRAY_MARK, count) + content[start : tell()]


class _Range(Message, frozen=True, tag=RangeResponse.__struct_config__.tag):
    header: ResponseHeader
    kvs: msgspec.Raw = _EMPTY
    more: bool = False
    count: int = 0


class _DeleteRange(Message, frozen=True, tag=DeleteRangeResponse.__struct_config__.tag):
    header: ResponseHeader
    deleted: int = 0
    prev_kvs: msgspec.Raw = _EMPTY


class _Txn(Message, frozen=True, tag=TxnResponse.__struct_config__.tag):
    header: ResponseHeader
    succeeded: bool = False
    responses: tuple[_Range | _DeleteRange | _Txn | PutResponse, ...] = ()


_decode_outline: Final = msgspec.msgpack.Decoder(_DeleteRange | _Txn).decode


def large_response(body: bytes | msgspec.Raw) -> ResponseOp:
    """Decode a transaction or delete response from the apply actor, leaving its key lists encoded."""
    return _response_of(_decode_outline(body))


def _response_of(outline: _Range | _DeleteRange | _Txn | PutResponse) -> ResponseOp:
    if isinstance(outline, _Range):
        kvs = cast(tuple[KeyValue, ...], outline.kvs)
        return RangeResponse(outline.header, kvs, outline.more, outline.count)
    if isinstance(outline, _DeleteRange):
        kvs = cast(tuple[KeyValue, ...], outline.prev_kvs)
        return DeleteRangeResponse(outline.header, outline.deleted, kvs)
    if isinstance(outline, _Txn):
        responses = tuple([_response_of(each) for each in outline.responses])
        return TxnResponse(outline.header, outline.succeeded, responses)
    return outline
