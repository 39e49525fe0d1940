"""Builds the frame of a very large response over several turns: copying a gigabyte at once takes a second."""

from __future__ import annotations

from collections import deque
from io import BytesIO
from typing import Final

from zetcd.gateway.native.session import Session

#: Bytes that are copied in one turn; a smaller response needs nothing of this.
TURN_BYTES_MAX: Final = 4 * 1024 * 1024


class LargeFrames:
    """The frames that are being built, oldest first."""

    def __init__(self) -> None:
        """Start without any."""
        self._waiting: deque[tuple[Session, deque[memoryview]]] = deque()
        self._frame = BytesIO()
        #: Not yet copied.
        self.left_bytes = 0

    def add(self, session: Session, chunks: list[memoryview]) -> None:
        """Build a frame of these chunks for a session."""
        self._waiting.append((session, deque(chunks)))
        self.left_bytes += sum([len(chunk) for chunk in chunks])

    def step(self) -> tuple[Session, bytes] | None:
        """Copy for one turn; return a frame if it is complete and its session is still open."""
        session, chunks = self._waiting[0]
        room = TURN_BYTES_MAX
        while chunks and (room > 0 or not session.is_open):
            chunk = chunks.popleft()
            if session.is_open:
                if len(chunk) > room:
                    chunks.appendleft(chunk[room:])
                    chunk = chunk[:room]
                room -= self._frame.write(chunk)
            self.left_bytes -= len(chunk)
        if chunks:
            return None
        self._waiting.popleft()
        # CPython hands the buffer over without a copy.
        frame, self._frame = self._frame.getvalue(), BytesIO()
        return (session, frame) if session.is_open else None
