"""Implements HPACK (RFC 7541): a decoder for incoming header blocks and a stateless encoder.

We never add headers to the peer's dynamic table. We send only static table entries and literals without indexing.
Neither depends on the dynamic table, so response header blocks can be constants.

Invariants:
    - `table_bytes` is the dynamic table size as defined in RFC 7541 §4.1. It never exceeds `_table_bytes_max`, which in
      turn never exceeds the negotiated limit.
"""

from __future__ import annotations

from typing import Final

from zetcd.api.http2.codes import ConnectionFault, ErrorCode
from zetcd.api.http2.huffman import decode_huffman

#: A header's name and value. The type is a variable-length tuple because compiled code copies fixed-length tuples, and
#: a small block may reference one large table entry thousands of times.
Field = tuple[bytes, ...]

#: SETTINGS_HEADER_TABLE_SIZE; we leave it at its default.
TABLE_BYTES_AGREED: Final = 4096
#: The overhead added to the name and value lengths when computing the size of a table entry.
ENTRY_OVERHEAD_BYTES: Final = 32
#: The maximum size of an encoded integer. Five bytes hold 28 bits, which exceeds any length that we accept.
_INTEGER_BYTES_MAX: Final = 5

_STATIC_NAMES: Final = (
    b":authority|:method GET|:method POST|:path /|:path /index.html|:scheme http|:scheme https|"
    b":status 200|:status 204|:status 206|:status 304|:status 400|:status 404|:status 500|"
    b"accept-charset|accept-encoding gzip, deflate|accept-language|accept-ranges|accept|"
    b"access-control-allow-origin|age|allow|authorization|cache-control|content-disposition|"
    b"content-encoding|content-language|content-length|content-location|content-range|content-type|"
    b"cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range|"
    b"if-unmodified-since|last-modified|link|location|max-forwards|proxy-authenticate|"
    b"proxy-authorization|range|referer|refresh|retry-after|server|set-cookie|"
    b"strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate"
)


def _static_table() -> list[Field]:
    """Return the static table defined in RFC 7541 Appendix A. Index 0 is unused."""
    table: list[Field] = [(b"", b"")]
    for row in _STATIC_NAMES.split(b"|"):
        name, _, value = row.partition(b" ")
        table.append((name, value))
    return table


_STATIC: Final = _static_table()
_STATIC_LAST: Final = 61
assert len(_STATIC) == _STATIC_LAST + 1


def _fault(reason: str) -> ConnectionFault:
    return ConnectionFault(ErrorCode.COMPRESSION_ERROR, reason)


class HeaderDecoder:
    """Decodes header blocks from a single peer and maintains the associated dynamic table."""

    __slots__ = ("_table", "_table_bytes_max", "has_changed", "table_bytes")

    def __init__(self) -> None:
        #: The dynamic table, stored oldest first so that new entries can be appended.
        self._table: list[Field] = []
        self._table_bytes_max = TABLE_BYTES_AGREED
        self.table_bytes = 0
        #: Whether the last block modified the dynamic table. If so, the same bytes may now decode differently.
        self.has_changed = False

    def decode(self, block: bytes) -> list[Field]:
        """Decode a complete header block and return its fields.

        Raises:
            ConnectionFault: decoding failed (COMPRESSION_ERROR), so our table may no longer match the peer's.
        """
        self.has_changed = False
        try:
            return self._decode(block)
        except IndexError:
            raise _fault("header block is truncated or references an unknown table entry") from None

    def _decode(self, block: bytes) -> list[Field]:
        # Inlined for speed. Decoding the headers takes about 5 us for a call that has a deadline.
        fields: list[Field] = []
        position, end = 0, len(block)
        while position < end:
            byte = block[position]
            position += 1
            if byte >= 0x80:
                index = byte & 0x7F
                if index == 0x7F:
                    index, position = _integer(block, position, 0x7F)
                fields.append(self._entry(index))
                continue
            if byte & 0xE0 == 0x20:
                if fields:
                    raise _fault("table size update must precede all header fields")
                size = byte & 0x1F
                if size == 0x1F:
                    size, position = _integer(block, position, 0x1F)
                self._resize(size)
                continue
            is_indexed = byte >= 0x40
            mask = 0x3F if is_indexed else 0x0F
            index = byte & mask
            if index == mask:
                index, position = _integer(block, position, mask)
            if index:
                name = self._entry(index)[0]
            else:
                name, position = _string(block, position)
            value, position = _string(block, position)
            fields.append((name, value))
            if is_indexed:
                self._insert((name, value))
        return fields

    def _entry(self, index: int) -> Field:
        if index > _STATIC_LAST:
            # The newest entry is last. An index beyond the oldest entry raises IndexError.
            return self._table[_STATIC_LAST - index]
        if index == 0:
            raise _fault("index 0")
        return _STATIC[index]

    def _insert(self, field: Field) -> None:
        self.has_changed = True
        self._table.append(field)
        self.table_bytes += len(field[0]) + len(field[1]) + ENTRY_OVERHEAD_BYTES
        if self.table_bytes > self._table_bytes_max:
            self._evict()

    def _resize(self, size: int) -> None:
        if size > TABLE_BYTES_AGREED:
            raise _fault("table size exceeds the negotiated limit")
        self.has_changed = True
        self._table_bytes_max = size
        self._evict()

    def _evict(self) -> None:
        """Evict the oldest entries until the table is within its size limit. An oversized entry empties the table."""
        count = 0
        for name, value in self._table:
            if self.table_bytes <= self._table_bytes_max:
                break
            self.table_bytes -= len(name) + len(value) + ENTRY_OVERHEAD_BYTES
            count += 1
        del self._table[:count]


def _integer(block: bytes, position: int, prefix: int) -> tuple[int, int]:
    """Decode an integer that overflows its prefix, and return it with its end offset (RFC 7541 §5.1)."""
    value, shift = prefix, 0
    for _ in range(_INTEGER_BYTES_MAX):
        byte = block[position]
        position += 1
        value += (byte & 0x7F) << shift
        if byte < 0x80:
            return value, position
        shift += 7
    raise _fault("encoded integer is too long")


def _string(block: bytes, position: int) -> tuple[bytes, int]:
    """Decode a string literal, and return it with its end offset (RFC 7541 §5.2)."""
    byte = block[position]
    position += 1
    length = byte & 0x7F
    if length == 0x7F:
        length, position = _integer(block, position, 0x7F)
    end = position + length
    if end > len(block):
        raise _fault("string extends past the end of the header block")
    literal = block[position:end]
    return (decode_huffman(literal) if byte & 0x80 else literal), end


# --- encoding -----------------------------------------------------------------------------------

#: A table size update to 0. A peer that lowers its table's limit expects an update at the start of the next header
#: block, even if the table is empty (RFC 9113 §4.3.1). This one satisfies every limit.
NO_TABLE: Final = b"\x20"
_STATUS_INDEXED: Final = {200: b"\x88", 400: b"\x8c", 404: b"\x8d"}
_STATUS_NAME_INDEX: Final = 8


def _pack_string(text: bytes) -> bytes:
    length = len(text)
    if length < 0x7F:
        return bytes((length,)) + text
    data = bytearray((0x7F,))
    length -= 0x7F
    while length >= 0x80:
        data.append(length & 0x7F | 0x80)
        length >>= 7
    data.append(length)
    return bytes(data) + text


def pack_status(status: int) -> bytes:
    """Encode the ``:status`` pseudo-header."""
    indexed = _STATUS_INDEXED.get(status)
    return indexed or bytes((_STATUS_NAME_INDEX,)) + _pack_string(b"%d" % status)


def pack_field(name: bytes, value: bytes) -> bytes:
    """Encode a field other than ``:status`` as a literal that is not added to the peer's dynamic table."""
    return b"\x00" + _pack_string(name) + _pack_string(value)
