"""Caches parsed request headers, so that repeated headers are not decoded again.

There are two caches. Both are plain dictionaries that are cleared when they fill up:
    by bytes  (per connection) maps an encoded header block to its parsed head.
               A block is cached only if decoding it did not modify the dynamic table. The cache is cleared whenever a
               later block modifies the table. This ensures that identical bytes decode to identical fields.
    by fields  (per process) maps the header fields, excluding the timeout, to the parsed head.
               If a client sets deadlines, every call modifies the dynamic table, so the client benefits only from the
               per-process cache.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from zetcd.api.http2.codes import GrpcStatus
from zetcd.api.http2.hpack import Field, HeaderDecoder
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.head import (
    MALFORMED,
    Head,
    Method,
    RefusedRequest,
    has_valid_fields,
    header_list_bytes,
    is_call,
    needed_fields,
    parse_timeout,
    read_head,
    refuse,
)

Route = tuple[Head | RefusedRequest, float | None]

_ROUTES_MAX: Final = 256
_HEADS_MAX: Final = 2048
#: Header lists larger than this are not cached.
_CACHED_BYTES_MAX: Final = 1024
#: Maximum size of the headers retained for a call.
_CALL_BYTES_MAX: Final = 16 * 1024
_TIMEOUT: Final = b"grpc-timeout"


class HeadReader:
    """Parses header fields into `Head` objects and caches the results. All connections share one instance."""

    __slots__ = ("_heads", "_list_bytes_max", "_methods")

    def __init__(self, methods: Mapping[bytes, Method], list_bytes_max: int) -> None:
        self._methods = methods
        self._list_bytes_max = list_bytes_max
        self._heads: dict[tuple[Field, ...], Head | RefusedRequest] = {}

    def read(self, fields: list[Field]) -> Route:
        """Parse a request's header fields."""
        timeout: float | None = None
        for position, (name, value) in enumerate(fields):
            if name == _TIMEOUT:
                timeout = parse_timeout(value)
                if timeout is None:
                    text = value[:_CACHED_BYTES_MAX].decode("latin-1")
                    status = GrpcStatus(Code.INTERNAL, f'malformed grpc-timeout: "{text}"')
                    return refuse(status), None
                del fields[position]
                break
        key = tuple(fields)
        head = self._heads.get(key)
        if head is None:
            head = self._read(key)
        return head, timeout

    def _read(self, fields: tuple[Field, ...]) -> Head | RefusedRequest:
        size = header_list_bytes(fields)
        if size > self._list_bytes_max:
            return _too_large("header list", size, self._list_bytes_max)
        if size > _CALL_BYTES_MAX and is_call(fields):
            return self._read_long(fields)
        head = read_head(fields, self._methods)
        if size <= _CACHED_BYTES_MAX:
            if len(self._heads) >= _HEADS_MAX:
                self._heads.clear()
            self._heads[fields] = head
        return head

    def _read_long(self, fields: tuple[Field, ...]) -> Head | RefusedRequest:
        """Parse a large header list, dropping headers added by proxies so that the stream does not retain them."""
        if not has_valid_fields(fields):
            return MALFORMED
        needed = needed_fields(fields)
        size = header_list_bytes(needed)
        if size > _CALL_BYTES_MAX:
            return _too_large(
                "header list (excluding unrecognized metadata)", size, _CALL_BYTES_MAX
            )
        return read_head(needed, self._methods)


def _too_large(what: str, size: int, limit: int) -> RefusedRequest:
    text = f"{what} of {size} bytes is larger than max ({limit})"
    return refuse(GrpcStatus(Code.RESOURCE_EXHAUSTED, text))


class RouteReader:
    """Decodes the header blocks of one connection, and caches the results."""

    __slots__ = ("_common_name", "_decoder", "_heads", "_routes")

    def __init__(self, heads: HeadReader, common_name: str = "") -> None:
        """Start with an empty dynamic table. ``common_name`` comes from the client's certificate; see `Head`."""
        self._heads = heads
        self._common_name = common_name
        self._decoder = HeaderDecoder()
        self._routes: dict[bytes, Route] = {}

    def read(self, block: bytes) -> Route:
        """Decode and parse a request's header block.

        Raises:
            ConnectionFault: the header block cannot be decoded (COMPRESSION_ERROR).
        """
        return self._routes.get(block) or self._decode(block)

    def _decode(self, block: bytes) -> Route:
        route = self._heads.read(self._decode_fields(block))
        if self._common_name and isinstance(route[0], Head):
            # The cached `Head` may be shared with other clients, so copy it before adding the common name.
            route = replace(route[0], common_name=self._common_name), route[1]
        if not self._decoder.has_changed and len(block) <= _CACHED_BYTES_MAX:
            if len(self._routes) >= _ROUTES_MAX:
                self._routes.clear()
            self._routes[block] = route
        return route

    def read_trailers(self, block: bytes) -> list[Field]:
        """Return the fields of a header block that does not start a request.

        Raises:
            ConnectionFault: the header block cannot be decoded (COMPRESSION_ERROR).
        """
        return self._decode_fields(block)

    def _decode_fields(self, block: bytes) -> list[Field]:
        fields = self._decoder.decode(block)
        if self._decoder.has_changed:
            self._routes.clear()
        return fields
