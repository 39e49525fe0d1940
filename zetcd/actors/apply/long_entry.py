"""Tracks long-running transactions, and records any entry that might crash the apply actor."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import structlog

from zetcd.actors.apply.entry_mark import EntryMark
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.scalars import Index
from zetcd.core.apply import Applier
from zetcd.core.apply.backlog import Backlog
from zetcd.core.apply.encrypted_entries import decrypt_entries
from zetcd.messages.raft import LogEntry

#: An entry is considered long-running once it has paused this many times. A normal batch pauses at most once.
_LONG_PAUSES: Final = 4
#: Once a transaction has paused this many times, LMDB may have allocated so much memory that freeing it is worthwhile.
_LARGE_PAUSES: Final = 32
_LOG_SECONDS: Final = 5.0


class Interrupted(Exception):
    """Raised if the member shuts down while applying a long-running entry.

    The entry's changes are discarded, and it is applied again at the next startup.
    """


class LongEntry:
    """Tracks the progress of the open transaction as it pauses and resumes."""

    def __init__(
        self, applier: Applier, mark: EntryMark, keys: EncryptionKeys | None, timeout_seconds: float
    ) -> None:
        """Read the `EntryMark` left by a previous process. ``timeout_seconds`` is the gateways' request timeout."""
        self._timeout_seconds = timeout_seconds
        self._applier = applier
        self._mark = mark
        self._keys = keys
        self._marked: Index = mark.read()
        applier.failed_before = self._marked
        #: The decrypted entries that are being applied in the open transaction.
        self.entries: Sequence[LogEntry] = ()
        self.pauses = 0
        #: The time elapsed between the transaction's first pause and its most recent one.
        self.seconds = 0.0
        self._started_at = 0.0
        self._next_log = 0.0
        self._backlog: Backlog | None = None
        self.ended()

    @property
    def is_long(self) -> bool:
        """Whether applying the entry has already taken several time slices."""
        return self.pauses >= _LONG_PAUSES

    @property
    def is_large(self) -> bool:
        """Whether the entry may have changed a large number of pages."""
        return self.pauses >= _LARGE_PAUSES

    def paused(self, now: float) -> bool:
        """Record a pause, and log progress periodically.

        Return True if the entry has just become long-running.
        """
        self.pauses += 1
        if self.pauses == 1:
            self._started_at = now
            self._next_log = now + _LOG_SECONDS
        self.seconds = now - self._started_at
        if self.pauses == _LONG_PAUSES:
            self._mark_entry()
        if self.seconds > self._timeout_seconds:
            self._applier.discard_responses()
        if now >= self._next_log:
            self._next_log = now + _LOG_SECONDS
            structlog.get_logger().warning(
                "still executing a long entry: writes and linearizable reads wait for it",
                index=self._applier.executing,
                revision_before=self._applier.revision_before,
                seconds=round(self.seconds, 1),
            )
        return self.pauses == _LONG_PAUSES

    def backlog(self, queued: Sequence[LogEntry]) -> Backlog:
        """Return a summary of how the open transaction and the ``queued`` entries could affect leases."""
        if self._backlog is None:
            self._backlog = Backlog(self._applier.state.consistent_index)
            self._backlog.add([it for it in self.entries if it.index >= self._applier.executing])
        last = self._backlog.last_index
        if queued and queued[-1].index > last:
            self._backlog.add(decrypt_entries([it for it in queued if it.index > last], self._keys))
        return self._backlog

    def failed(self, error: Exception) -> None:
        """Record which entry, if any, was being applied when this process failed."""
        if self._applier.executing:
            self._mark_entry()
            structlog.get_logger().error(
                "failed to apply a log entry",
                index=self._applier.executing,
                revision_before=self._applier.revision_before,
                error=type(error).__name__,
            )

    def ended(self) -> None:
        """Record that the transaction has been committed and its results sent."""
        self.entries = ()
        self.pauses = 0
        self.seconds = 0.0
        self._backlog = None
        if 0 < self._marked <= self._applier.state.consistent_index:
            self._marked = 0
            self._mark.clear()

    def _mark_entry(self) -> None:
        self._marked = self._applier.executing
        self._mark.write(self._marked)
