"""Finds the object boundaries in a client's stream of JSON objects.

The objects' contents are not parsed. Each byte is scanned once, no matter how small the chunks are.
"""

from __future__ import annotations

import re
from typing import Final

from zetcd.gateway.transport.http.json_messages import BadJson

#: Matches the characters that are relevant to finding the end of a JSON object.
_MARK: Final = re.compile(rb'["{}\\]')
_CONTENT: Final = re.compile(rb"[^ \t\r\n]")
_WHITE_SPACE: Final = b" \t\r\n"


class JsonSplitter:
    """Splits a byte stream into JSON objects.

    Invariant: `_buffer` begins with the incomplete object, and its first `_scanned` bytes have been scanned.
    """

    __slots__ = ("_buffer", "_bytes_max", "_depth", "_is_in_text", "_scanned")

    def __init__(self, bytes_max: int) -> None:
        """Create a splitter that accepts objects of up to ``bytes_max`` bytes."""
        self._bytes_max = bytes_max
        self._buffer = bytearray()
        self._scanned = 0
        self._depth = 0
        self._is_in_text = False

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes buffered for the incomplete object."""
        return len(self._buffer)

    def drop(self) -> None:
        """Discard the incomplete object."""
        self._buffer.clear()

    def feed(self, data: bytes) -> list[bytes]:
        """Process more input, and return any objects that it completes.

        Raises:
            BadJson: a value is not an object, or is too large.
        """
        self._buffer += data
        objects: list[bytes] = []
        while (end := self._find_end()) is not None:
            objects.append(bytes(self._buffer[:end]))
            del self._buffer[:end]
            self._scanned = 0
        if len(self._buffer) > self._bytes_max:
            raise BadJson(f"JSON object is larger than {self._bytes_max} bytes")
        return objects

    def end(self) -> None:
        """Handle the end of the stream.

        Raises:
            BadJson: the last object is incomplete.
        """
        if self._buffer.strip(_WHITE_SPACE):
            raise BadJson("unexpected end of stream")

    def _find_end(self) -> int | None:
        """Return the end offset of the first object, or None if the object is incomplete."""
        buffer = self._buffer
        if not self._depth:
            first = _CONTENT.search(buffer)
            del buffer[: len(buffer) if first is None else first.start()]
            if not buffer:
                return None
            if buffer[0] != ord("{"):
                raise BadJson(
                    f"invalid character {chr(buffer[0])!r}, expected the start of an object"
                )
        position = self._scanned
        while (mark := _MARK.search(buffer, position)) is not None:
            position = mark.end()
            byte = mark[0]
            if byte == b"\\":
                if position == len(buffer):
                    # The escaped byte has not arrived yet, so the next scan starts at the backslash.
                    self._scanned = mark.start()
                    return None
                position += 1
            elif byte == b'"':
                self._is_in_text = not self._is_in_text
            elif not self._is_in_text:
                self._depth += 1 if byte == b"{" else -1
                if not self._depth:
                    return position
        self._scanned = max(position, len(buffer))
        return None
