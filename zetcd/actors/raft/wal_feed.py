"""Sends log writes to the wal actor in order, and buffers them while the disk is far behind.

A write that is buffered here shares its entries with the core's log. Sending the write down the pipe copies them. The
core limits the number and total size of pending writes (`zetcd.core.raft.persistence`).
"""

from __future__ import annotations

from collections import deque

from zetcd.actors.actor import WAL
from zetcd.core.raft.log_tail import entries_bytes
from zetcd.messages.raft import StorageAppendResp
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.mailbox import Mailbox


class WalFeed:
    """The queue of writes for the wal actor."""

    def __init__(self, mailbox: Mailbox, bytes_max: int) -> None:
        """Writes are held back once ``bytes_max`` bytes are waiting to be acknowledged by the wal actor."""
        self._mailbox = mailbox
        self._bytes_max = bytes_max
        self._waiting: deque[StorageAppend] = deque()
        #: The size of each write that the wal actor has not acknowledged yet.
        self._sizes: deque[int] = deque()
        #: The total size of the unacknowledged writes.
        self._bytes_total = 0

    def add(self, append: StorageAppend) -> None:
        """Send a write immediately if possible, or queue it until earlier writes have been acknowledged."""
        self._waiting.append(append)
        self._send_waiting()

    def confirmed(self) -> None:
        """Record that the wal actor has acknowledged a write with `StorageAppendResp`."""
        self._bytes_total -= self._sizes.popleft()
        self._send_waiting()

    def _send_waiting(self) -> None:
        while self._waiting and self._bytes_total < self._bytes_max:
            append = self._waiting.popleft()
            is_sent = self._mailbox.send(WAL, append)
            assert is_sent, "failed to send a log write to the wal actor"
            if type(append.responses[0]) is StorageAppendResp:
                size = entries_bytes(append.entries)
                self._sizes.append(size)
                self._bytes_total += size
