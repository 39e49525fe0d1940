"""Stores the most recent log entries, which are the only ones kept in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index
    from zetcd.messages.raft import LogEntry

#: Overhead added to the size of each entry, because even an empty entry uses memory and bandwidth.
ENTRY_OVERHEAD_BYTES: Final = 32


def entries_bytes(entries: Sequence[LogEntry]) -> int:
    """Return the total size of ``entries``, including per-entry overhead. All size limits use this measure."""
    return sum(len(entry.data) + ENTRY_OVERHEAD_BYTES for entry in entries)


def limit_bytes(entries: Sequence[LogEntry], bytes_max: int) -> Sequence[LogEntry]:
    """Return the longest prefix of ``entries`` that fits in ``bytes_max``, always including the first entry."""
    total = 0
    for place, entry in enumerate(entries):
        total += len(entry.data) + ENTRY_OVERHEAD_BYTES
        if total > bytes_max and place > 0:
            return entries[:place]
    return entries


class LogTail:
    """An in-memory sequence of log entries with the indexes ``[first_index, next_index)``.

    Invariant: ``bytes_total`` is the total size of the entries in the tail.
    """

    __slots__ = ("_entries", "bytes_total", "first_index")

    def __init__(self, entries: Sequence[LogEntry], *, next_index: Index) -> None:
        """Initialize the tail with ``entries``, the last of which must immediately precede ``next_index``."""
        self._entries: list[LogEntry] = list(entries)
        self.first_index: Index = next_index - len(entries)
        self.bytes_total = entries_bytes(entries)

    @property
    def next_index(self) -> Index:
        """The index that follows the last entry in the tail."""
        return self.first_index + len(self._entries)

    def append(self, entries: Sequence[LogEntry], bytes_count: int) -> None:
        """Append ``entries``, whose total size is ``bytes_count``."""
        assert entries[0].index == self.next_index, (
            "appended entries must immediately follow the last log entry"
        )
        self._entries.extend(entries)
        self.bytes_total += bytes_count

    def slice(self, low: Index, high: Index) -> list[LogEntry]:
        """Return the entries in ``[low, high)``, all of which must be in memory."""
        first = self.first_index
        assert first <= low <= high <= first + len(self._entries), (
            "the requested entries are not in memory"
        )
        return self._entries[low - first : high - first]

    def truncate_from(self, index: Index) -> None:
        """Drop the entries from ``index`` onward. If the tail becomes empty, it restarts at ``index``."""
        if index <= self.first_index:
            self.restart(index)
            return
        dropped = self._entries[index - self.first_index :]
        self.bytes_total -= entries_bytes(dropped)
        del self._entries[index - self.first_index :]

    def restart(self, next_index: Index) -> None:
        """Drop all entries, so that the next one is appended at ``next_index``."""
        self._entries.clear()
        self.bytes_total = 0
        self.first_index = next_index

    def trim(self, bytes_max: int, *, through: Index) -> None:
        """Drop the oldest entries until the tail fits in ``bytes_max``, but keep all entries after ``through``."""
        count = 0
        droppable = through - self.first_index + 1
        for entry in self._entries:
            if self.bytes_total <= bytes_max or count >= droppable:
                break
            self.bytes_total -= len(entry.data) + ENTRY_OVERHEAD_BYTES
            count += 1
        del self._entries[:count]
        self.first_index += count

    def drop_before(self, index: Index) -> None:
        """Drop the entries before ``index``, which must not exceed `next_index`."""
        if index > self.first_index:
            count = index - self.first_index
            self.bytes_total -= entries_bytes(self._entries[:count])
            del self._entries[:count]
            self.first_index = index

    def check(self) -> None:
        """Assert the invariants."""
        indexes = [entry.index for entry in self._entries]
        assert indexes == list(range(self.first_index, self.next_index)), (
            "entries must be consecutive"
        )
        assert self.bytes_total == entries_bytes(self._entries)
