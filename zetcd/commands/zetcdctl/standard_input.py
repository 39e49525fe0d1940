"""Reads stdin up to a limit, so that a wrong file or an endless stream cannot exhaust memory."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from select import select
from typing import Final

from zetcd.commands.zetcdctl.exits import CtlError

#: This is twice the size of the largest request that a member can accept (32 MiB) with every byte escaped.
INPUT_BYTES_MAX: Final = 256 << 20
_BLOCK_BYTES: Final = 1 << 20


def read_input(*, by_line: bool) -> Iterator[bytes]:
    """Yield stdin in lines or in blocks.

    Raises:
        CtlError: the input exceeds `INPUT_BYTES_MAX`.
    """
    if sys.__stdin__ is None:
        # Empty input would mean an empty value or password, which nobody asks for in this way.
        raise CtlError("standard input is closed")
    stream, left = sys.stdin.buffer, INPUT_BYTES_MAX
    while part := stream.readline(left + 1) if by_line else stream.read(_BLOCK_BYTES):
        left -= len(part)
        if left < 0:
            raise CtlError(
                f"standard input exceeds {INPUT_BYTES_MAX >> 20} MiB. A request must fit the cluster's "
                "max-request-bytes, which is 1.5 MiB by default"
            )
        yield part
        # A short block ends the input. At a terminal, another read would wait for a second Ctrl-D.
        if not by_line and len(part) < _BLOCK_BYTES:
            return


def waiting_line() -> bytes:
    """Return the next line that is not blank, or nothing if that would mean waiting for the writer."""
    stream, left = sys.stdin.buffer, _BLOCK_BYTES
    while left > 0 and select([stream], [], [], 0)[0] and (part := stream.read1(_BLOCK_BYTES)):  # type: ignore[union-attr]
        if text := part.lstrip():
            return bytes(text.splitlines()[0])
        left -= len(part)
    return b""
