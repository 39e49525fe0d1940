"""Checks whether a process can accept client connections.

The checks query the kernel, because a test connection would show up in metrics and logs.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

#: The layout used to extract the current and maximum accept queue lengths from a listener's ``tcp_info``.
_QUEUE: Final = struct.Struct("24xII")


def descriptor_problem() -> str:
    """Return the reason that this process cannot open another socket, or an empty string if it can."""
    try:
        os.close(os.eventfd(0, os.EFD_CLOEXEC))
    except OSError as error:
        if error.errno in (errno.EMFILE, errno.ENFILE):
            return "it has run out of file descriptors"
    return ""


def file_problem(paths: Iterable[str]) -> str:
    """Return an error message if any Unix socket in ``paths`` is unreachable, and an empty string otherwise."""
    try:
        is_there = all(Path(each).is_socket() for each in paths)
    except OSError:
        is_there = False
    return "" if is_there else "its Unix socket file is missing"


def listener_problem(listener: socket.socket) -> str:
    """Return the reason that clients cannot connect to a listener, or an empty string if none is known."""
    if listener.family == socket.AF_UNIX:
        name = listener.getsockname()
        # A name of type bytes indicates an abstract socket, which has no file to check.
        return file_problem([name] if isinstance(name, str) else [])
    # A sandbox may not support this query.
    with suppress(OSError, struct.error):
        if not listener.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
            return "its socket is not listening"
        info = listener.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _QUEUE.size)
        waiting, waiting_max = _QUEUE.unpack(info)
        if 0 < waiting_max < waiting:
            return "its accept queue is full"
    return ""
