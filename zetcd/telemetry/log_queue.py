"""Queues log lines from all of a member's processes, so that a slow output cannot block them.

    actors, supervisor ──one packet per line──► receiver thread ──► one queue and thread per output

The threads run in the supervisor process. Once a line has been sent, it is buffered by the kernel and is not lost if
the actor crashes. If the socket buffer or a queue is full, lines are dropped and counted.
"""

from __future__ import annotations

import socket
import struct
import threading
from collections import deque
from collections.abc import Iterable
from typing import Final

import structlog

from zetcd.common.threads import keep_running
from zetcd.telemetry.outputs import Output

#: The maximum total size of the lines that are queued for one output.
QUEUE_BYTES_MAX: Final = 2 * 1024 * 1024
#: The maximum size of a log line. Longer lines are dropped. With the default Linux limits, the socket buffer has room
#: for two lines of this size.
LINE_BYTES_MAX: Final = 192 * 1024
#: Each packet begins with the number of lines that its sender has dropped since its last packet.
_HEADER: Final = struct.Struct(">Q")
#: How often an idle output checks whether its file has been rotated.
_REOPEN_SECONDS: Final = 1.0
#: How long to wait at shutdown for an output to accept the remaining lines.
_FLUSH_TIMEOUT_SECONDS: Final = 2.0


class LogQueue:
    """A log queue shared by all of a member's processes.

    Create the queue before forking the spawner so that all processes inherit it, and call `start` after the fork.
    """

    def __init__(self, *, is_terminal: bool = False) -> None:
        """Create the socket pair. ``is_terminal`` indicates whether all outputs are terminals."""
        self.is_terminal = is_terminal
        self._sender, self._receiver = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, QUEUE_BYTES_MAX)
        self._sender.setblocking(False)  # noqa: FBT003
        self._unsent_count = 0
        self._buffer = memoryview(bytearray(_HEADER.size + LINE_BYTES_MAX))
        self._writers: list[_Writer] = []
        self._thread = threading.Thread(target=keep_running, args=(self._receive,), daemon=True)

    def write(self, line: bytes) -> None:
        """Queue one line without blocking, or drop it if there is no room."""
        is_sent = len(line) <= LINE_BYTES_MAX and self._send(line)
        self._unsent_count = 0 if is_sent else self._unsent_count + 1

    def _send(self, line: bytes) -> bool:
        try:
            self._sender.send(_HEADER.pack(self._unsent_count) + line, socket.MSG_NOSIGNAL)
        except OSError:
            return False
        return True

    @property
    def dropped_count(self) -> int:
        """The largest number of lines dropped for any single output."""
        return max((each.dropped_count for each in self._writers), default=0)

    def start(self, outputs: Iterable[Output]) -> None:
        """Start writing lines to ``outputs``. The queue takes ownership of the outputs and will close them."""
        self._writers = [_Writer(each) for each in outputs]
        self._thread.start()

    def _receive(self) -> None:
        while packet := self._buffer[: self._receiver.recv_into(self._buffer)].tobytes():
            (unsent_count,) = _HEADER.unpack_from(packet)
            for writer in self._writers:
                writer.add(packet[_HEADER.size :], unsent_count)

    def close(self) -> None:
        """Stop accepting lines from all processes, and flush the queue to any outputs that are not blocked."""
        self._sender.shutdown(socket.SHUT_WR)
        if self._thread.is_alive():
            self._thread.join()
        for writer in self._writers:
            writer.finish()
        self._sender.close()
        self._receiver.close()


class _Writer:
    """Gives an output its own queue and thread, so that a blocked output cannot hold up the others."""

    def __init__(self, output: Output) -> None:
        self._output = output
        self._changed = threading.Condition()
        self._lines: deque[bytes] = deque()
        self._bytes_count = 0
        self._is_closing = False
        self.dropped_count = self._reported_count = 0
        self._thread = threading.Thread(target=keep_running, args=(self._run,), daemon=True)
        self._thread.start()

    def add(self, line: bytes, unsent_count: int) -> None:
        """Queue a line. On overflow, drop the oldest lines, since the newest are needed to diagnose a crash."""
        with self._changed:
            self._lines.append(line)
            self._bytes_count += len(line)
            self.dropped_count += unsent_count
            while self._bytes_count > QUEUE_BYTES_MAX:
                self._bytes_count -= len(self._lines.popleft())
                self.dropped_count += 1
            self._changed.notify()

    def _take(self) -> bytes:
        with self._changed:
            self._changed.wait_for(lambda: self._lines or self._is_closing, _REOPEN_SECONDS)
            line = self._lines.popleft() if self._lines else b""
            self._bytes_count -= len(line)
            return line

    def _run(self) -> None:
        while not self._is_closing or self._lines:
            self._output.write(self._take())
            if not self._lines and (count := self.dropped_count - self._reported_count):
                self._reported_count += count
                structlog.get_logger().warning(
                    "log lines were dropped", lines=count, output=self._output.name
                )
        self._output.close()

    def finish(self) -> None:
        with self._changed:
            self._is_closing = True
            self._changed.notify()
        self._thread.join(_FLUSH_TIMEOUT_SECONDS)
