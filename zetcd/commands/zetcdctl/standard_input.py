"""Reads stdin up to a limit, so that a wrong file or an endless stream cannot exhaust memory."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from io import BufferedIOBase
from select import select
from typing import Final, cast

from zetcd.commands.zetcdctl.exits import CtlError

#: This is twice the size of the largest request that a member can accept (32 MiB) with every byte escaped.
INPUT_BYTES_MAX: Final = 256 << 20
_BLOCK_BYTES: Final = 1 << 20
_PASSWORD_BYTES_MAX: Final = 64 << 10


def _stream() -> BufferedIOBase:
    if sys.__stdin__ is None:
        # Empty input would mean an empty value or password, which nobody asks for in this way.
        raise CtlError("standard input is closed")
    return cast(BufferedIOBase, sys.stdin.buffer)


def read_input(*, by_line: bool) -> Iterator[bytes]:
    """Yield stdin in lines or in blocks.

    Raises:
        CtlError: the input exceeds `INPUT_BYTES_MAX`.
    """
    stream, left = _stream(), INPUT_BYTES_MAX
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


def read_password_line() -> bytes:
    """Return one line, without reading ahead, because the rest of the input may belong to a program that we start."""
    stream, line = _stream(), bytearray()
    while (byte := stream.read1(1)) not in (b"", b"\n"):
        line += byte
        if len(line) > _PASSWORD_BYTES_MAX:
            raise CtlError(
                f"the password on standard input exceeds {_PASSWORD_BYTES_MAX >> 10} KiB"
            )
    return bytes(line.rstrip(b"\r"))


def next_line(seconds: float) -> bytes | None:
    """Wait up to ``seconds`` for a line that is not blank. Return b"" if the input ends, and None if it stays open."""
    stream, deadline = _stream(), time.monotonic() + seconds
    while (rest := _arrived(stream)) != b"":
        if rest and not rest.isspace():
            return rest.lstrip().partition(b"\n")[0].rstrip()
        left = deadline - time.monotonic()
        if left <= 0:
            return None
        select([stream], [], [], left)
    return b""


def _arrived(stream: BufferedIOBase) -> bytes | None:
    """Read without waiting. Polling the descriptor would miss what is already in the stream's buffer."""
    was_blocking = os.get_blocking(stream.fileno())
    os.set_blocking(stream.fileno(), False)
    try:
        return stream.read(_BLOCK_BYTES)
    finally:
        os.set_blocking(stream.fileno(), was_blocking)
