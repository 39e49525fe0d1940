"""Tracks the window of `Append` messages that a peer has not acknowledged yet."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from zetcd.common.scalars import Index

#: Maximum number of bytes that a peer may have waiting to be synced, as a multiple of the window size.
UNSYNCED_WINDOWS: Final = 2
#: The same limit in bytes, for entries that a peer missed while it was away. These arrive faster than any disk can sync
#: them, and the peer holds several copies of each until then.
CATCH_UP_BYTES_MAX: Final = 16 * 1024 * 1024


class Inflights:
    """A FIFO window of in-flight messages, limited by both message count and total size.

    A message leaves the window once the peer has received it, but its size counts against a second, larger limit until
    the peer has synced it. This limits the memory usage of a peer whose disk has stalled.

    Invariants:
        * The indexes are strictly increasing.
        * ``bytes_total`` is the total size of the messages in the window.
        * The window never contains more than ``messages_max`` messages. Only the last message may take the total over
          ``bytes_max``, so that an entry larger than the window can still be sent.
    """

    __slots__ = (
        "_is_catching_up",
        "_received",
        "_received_bytes",
        "_window",
        "bytes_max",
        "bytes_total",
        "catch_up_index",
        "messages_max",
    )

    def __init__(self, *, messages_max: int, bytes_max: int) -> None:
        assert messages_max > 0
        assert bytes_max > 0
        self.messages_max = messages_max
        self.bytes_max = bytes_max
        self.bytes_total = 0
        #: The last index and size in bytes of each in-flight message, oldest first.
        self._window: deque[tuple[Index, int]] = deque()
        #: Messages that the peer has received but not synced, as (last index, bytes). One item may cover several
        #: messages.
        self._received: deque[tuple[Index, int]] = deque()
        self._received_bytes = 0
        #: The leader's last index at the time when replication to the peer resumed.
        self.catch_up_index: Index = 0
        self._is_catching_up = False

    def __len__(self) -> int:
        """Return the number of messages in flight."""
        return len(self._window)

    @property
    def is_full(self) -> bool:
        """Whether the window is full, in which case no more appends may be sent until the peer responds."""
        unsynced_bytes = self.bytes_total + self._received_bytes
        return (
            len(self._window) >= self.messages_max
            or self.bytes_total >= self.bytes_max
            or unsynced_bytes >= UNSYNCED_WINDOWS * self.bytes_max
            or (self._is_catching_up and unsynced_bytes >= CATCH_UP_BYTES_MAX)
        )

    def oldest(self) -> tuple[Index, int]:
        """Return the last index and size of the oldest in-flight message. The window must not be empty."""
        return self._window[0]

    def add(self, last_index: Index, bytes_count: int) -> None:
        """Record that a message with entries up to ``last_index`` was sent."""
        assert not self.is_full, "a message was sent while the inflight window was full"
        assert not self._window or self._window[-1][0] < last_index, (
            "inflight indexes must be strictly increasing"
        )
        self._window.append((last_index, bytes_count))
        self.bytes_total += bytes_count
        self._is_catching_up = last_index < self.catch_up_index

    def record_received(self, index: Index) -> None:
        """Record that the peer has received the entries up to ``index``, although they may not be durable yet."""
        window = self._window
        last_index = 0
        bytes_count = 0
        while window and window[0][0] <= index:
            last_index, count = window.popleft()
            bytes_count += count
        if last_index:
            self._received.append((last_index, bytes_count))
            self._received_bytes += bytes_count
            self.bytes_total -= bytes_count

    def free_le(self, index: Index) -> None:
        """Release all messages whose last index is less than or equal to ``index``."""
        window, received = self._window, self._received
        while received and received[0][0] <= index:
            self._received_bytes -= received.popleft()[1]
        while window and window[0][0] <= index:
            self.bytes_total -= window.popleft()[1]

    def reset(self) -> None:
        self._received.clear()
        self._window.clear()
        self.bytes_total = self._received_bytes = 0

    def check(self) -> None:
        """Assert the invariants."""
        held = [*self._received, *self._window]
        indexes = [index for index, _ in held]
        assert indexes == sorted(set(indexes)), "inflight indexes must be strictly increasing"
        assert self.bytes_total == sum(count for _, count in self._window)
        assert self._received_bytes == sum(count for _, count in self._received)
        assert len(self._window) <= self.messages_max
        assert sum(count for _, count in list(self._window)[:-1]) < self.bytes_max
