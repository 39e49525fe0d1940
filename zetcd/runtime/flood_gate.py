"""Delays new connections while a ZeroMQ socket's queues are using too much memory.

libzmq limits the size of each connection's queue, but retains a closed connection's queue until it has been read. A
sender could therefore consume unlimited memory by repeatedly connecting, filling its queue and disconnecting. Because
libzmq does not report queue sizes, this module instead checks whether memory usage keeps growing while the socket has a
continuous backlog.

While memory usage is too high, a socket filter drops the first packet of each new connection, just as a full accept
queue would, and the client retries. Existing connections are not affected.
"""

from __future__ import annotations

import ctypes
import mmap
import select
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import structlog

from zetcd.runtime.processes.process import trim_heap

#: New connections are delayed if memory usage grows by more than this while the socket has a continuous backlog.
GROWTH_BYTES_MAX: Final = 128 * 1024 * 1024
#: The number of frames to read between memory measurements.
_STEP_FRAMES: Final = 4_096
_SO_ATTACH_FILTER: Final = 26
_SO_DETACH_FILTER: Final = 27
_IP_MINTTL: Final = 21
_IPV6_MINHOPCOUNT: Final = 73
_TTL_MAX: Final = 255
#: A classic BPF program that loads the TCP flags, drops the packet if SYN is set, and otherwise accepts it.
_DROP_SYN: Final = ((0x30, 0, 0, 13), (0x45, 0, 1, 0x02), (0x06, 0, 0, 0), (0x06, 0, 0, 2**32 - 1))


class FloodGate:
    """Throttles new connections on a process's TCP listeners, all of which belong to a single ZeroMQ socket."""

    def __init__(self, growth_bytes_max: int = GROWTH_BYTES_MAX) -> None:
        self._growth_bytes_max = growth_bytes_max
        #: The number of frames read since the socket was last empty.
        self.frames = 0
        self._first_bytes = 0
        self.is_closed = False
        self._listeners: list[int] = []
        #: Whether a warning has already been logged for the current backlog.
        self._has_warned = False
        #: Whether a connection may have inherited a minimum TTL, by completing its handshake at a closed gate.
        self._may_be_inherited = False
        #: Whether `record_read` must also be called for a read that drains the socket.
        self.is_active = False

    def record_read(self, count: int, limit: int) -> None:
        """Record that ``count`` frames were read. Reading fewer than ``limit`` means that the socket is drained."""
        if count < limit:
            self.frames = self._first_bytes = 0
            self._has_warned = False
            if self.is_closed:
                trim_heap()
                self._set(is_closed=False)
        else:
            self._count(count)
        if self._may_be_inherited and not self.is_closed:
            with suppress(OSError):
                self._clear_inherited()
        self.is_active = self.frames > 0 or self._may_be_inherited

    def _clear_inherited(self) -> None:
        """Clear the minimum TTL of every connection. One that has not been accepted yet needs another call."""
        poller = select.poll()
        for descriptor in self._listeners:
            poller.register(descriptor, select.POLLIN)
        has_unaccepted = any(events & select.POLLIN for _, events in poller.poll(0))
        for descriptor in _tcp_sockets(are_listening=False):
            with suppress(OSError), _borrow_socket(descriptor) as connection:
                _require_ttl(connection, 0)
        self._may_be_inherited = has_unaccepted

    def _count(self, count: int) -> None:
        before = self.frames
        self.frames += count
        if before // _STEP_FRAMES != self.frames // _STEP_FRAMES:
            # The measurement fails if the process is out of file descriptors, but in that case it cannot accept
            # connections anyway.
            with suppress(OSError):
                self._measure()

    def _measure(self) -> None:
        if self.is_closed:
            trim_heap()
        size = _resident_bytes()
        self._first_bytes = self._first_bytes or size
        is_over = size - self._first_bytes > self._growth_bytes_max
        if is_over != self.is_closed:
            self._set(is_closed=is_over)

    def _set(self, *, is_closed: bool) -> None:
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *it) for it in _DROP_SYN))
        program = struct.pack("HP", len(_DROP_SYN), ctypes.addressof(code))
        if is_closed:
            self._listeners = list(_tcp_sockets(are_listening=True))
        option = _SO_ATTACH_FILTER if is_closed else _SO_DETACH_FILTER
        for descriptor in self._listeners:
            # A sandbox may support neither option.
            with suppress(OSError), _borrow_socket(descriptor) as listener:
                try:
                    listener.setsockopt(socket.SOL_SOCKET, option, program)
                except OSError:
                    _require_ttl(listener, _TTL_MAX if is_closed else 0)
                    self._may_be_inherited = True
        self.is_closed = is_closed
        if is_closed and not self._has_warned:
            self._has_warned = True
            structlog.get_logger().warning(
                "unread frames are using too much memory; pausing new connections",
                limit_bytes=self._growth_bytes_max,
            )


def _require_ttl(listener: socket.socket, ttl: int) -> None:
    """Drop new connections whose packets have a lower TTL, on kernels that refuse filters to ordinary users."""
    listener.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, ttl)
    if listener.family == socket.AF_INET6:
        listener.setsockopt(socket.IPPROTO_IPV6, _IPV6_MINHOPCOUNT, ttl)


@contextmanager
def _borrow_socket(descriptor: int) -> Iterator[socket.socket]:
    """Wrap a libzmq file descriptor in a socket object without taking ownership of it.

    Raise `OSError` if the descriptor is not a socket.
    """
    borrowed = socket.socket(fileno=descriptor)
    try:
        yield borrowed
    finally:
        borrowed.detach()


def _tcp_sockets(*, are_listening: bool) -> Iterator[int]:
    """Yield the file descriptors of this process's TCP listeners, or of its connections."""
    for path in Path("/proc/self/fd").iterdir():
        with suppress(OSError), _borrow_socket(int(path.name)) as each:
            is_tcp = each.family in (socket.AF_INET, socket.AF_INET6)
            if is_tcp and each.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN) == are_listening:
                yield each.fileno()


def _resident_bytes() -> int:
    """Return this process's resident memory, excluding file-backed pages."""
    _, resident, shared, *_ = Path("/proc/self/statm").read_text(encoding="ascii").split()
    return (int(resident) - int(shared)) * mmap.PAGESIZE
