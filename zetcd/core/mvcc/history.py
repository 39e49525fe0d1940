"""Reads the history up to a given revision in short transactions, while writes to the store continue.

Records are immutable, so every later transaction sees the same records up to a given revision until a compaction
removes them. The reader asks the apply actor to finish compacting up to the reader's compact revision and to hold
compaction there (`zetcd.core.apply.Applier.hold_history`). The reader waits for the hold to take effect, and then
checks in every slice that it is still in place. If the hold request was lost, the reader fails instead of returning an
incomplete history.

To avoid propagating damaged data, the reader checks each record against its index entry and verifies the record count.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Final

from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.compression import head_of
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX, index_key
from zetcd.core.mvcc.record import HEADER_BYTES, unpack_header
from zetcd.core.mvcc.revision import MAIN_MAX, SUB_MAX, pack_entry, pack_key, unpack_key
from zetcd.core.mvcc.state import StoreState, load_state
from zetcd.errors import Compacted

#: Overhead added to the size of each record, so that a slice of small records takes no longer than a slice of large
#: ones.
_RECORD_COST_BYTES: Final = 512
#: A callback that receives each batch of records, along with the transaction that it was read in.
Observer = Callable[[ReadTransaction, list[tuple[bytes, bytes]]], None]


def index_pair(record_key: bytes, record: bytes) -> tuple[bytes, bytes]:
    """Return the index key and index entry for a compressed or uncompressed record."""
    record = head_of(record)
    main, sub = unpack_key(record_key)
    create_revision, version, _, flags, key_length = unpack_header(record)
    key = record[HEADER_BYTES : HEADER_BYTES + key_length]
    return (
        key if key_length <= PLAIN_BYTES_MAX else index_key(key),
        pack_entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags),
    )


class HistoryReader:
    """Reads a store's records as of a single point in time, in revision order."""

    def __init__(self, state: StoreState, *, is_written: bool, decompresses: bool = True) -> None:
        """Prepare to read the records up to the current revision in ``state``.

        Args:
            state: The store's state at the requested point in time. The reader takes ownership of this object.
            is_written: Whether the store has a writer. Without one, an unfinished compaction will never complete.
            decompresses: Whether to decompress records. If False, they are returned as stored.
        """
        if is_written:
            state.compact_finished_revision = state.compact_next_main = state.compact_revision
            state.compact_next_sub = 0
        #: The `StoreState` that corresponds to the records returned by this reader.
        self.state = state
        self._is_written = is_written
        self._decompresses = decompresses
        #: Whether the latest step left the reader waiting for the apply actor to remove compacted history.
        self.is_waiting = False
        #: Whether this reader is blocking a newer compaction.
        self.delays_compaction = False
        self.is_done = False
        self.observe: Observer | None = None
        self._last = b""
        self._stop = pack_key(state.current_revision + 1, 0)
        #: The number of records before ``_counted_stop`` that have not been read yet.
        self._unread_count = 0
        self._count = 0
        #: The key up to which records were counted, or b"" until the first step has counted them.
        self._counted_stop = b""

    @property
    def progress(self) -> tuple[int, int]:
        """The number of records that have been read, and their total number."""
        return self._count - self._unread_count, self._count

    def step(self, transaction: ReadTransaction, bytes_max: int) -> list[tuple[bytes, bytes]]:
        """Return the next batch of (key, record) pairs, about ``bytes_max`` bytes in total.

        The result may be empty even if ``is_done`` is not set yet.

        Raises:
            Compacted: a newer compaction has removed some of the records, so the caller must start over.
            Exception: the records do not match the index. The exception is created by `ReadTable.damaged`.
        """
        now = load_state(transaction)
        if self._is_written and not self._is_readable(now):
            return []
        rev = transaction.table(Table.REV)
        if not self._decompresses:
            rev = rev.left_compressed()
        if not self._counted_stop:
            self._counted_stop = pack_key(now.current_revision + 1, 0)
            self._unread_count = self._count = rev.count()
            entries = transaction.table(Table.INDEX).count()
            if entries != self._unread_count:
                raise rev.damaged(
                    f"the store has {self._unread_count} records but {entries} index entries"
                )
        records: list[tuple[bytes, bytes]] = []
        size = 0
        for item in rev.scan(self._last + b"\0", self._counted_stop):
            if item[0] <= self._last:
                raise rev.damaged("the records are out of order")
            self._last = item[0]
            self._unread_count -= 1
            if item[0] < self._stop:
                records.append(item)
            size += len(item[1]) + _RECORD_COST_BYTES
            if size >= bytes_max:
                break
        self.is_done = size < bytes_max
        if self.is_done and self._unread_count:
            raise rev.damaged(f"the record count is off by {abs(self._unread_count)}")
        _check_index(transaction, records)
        if self.observe is not None:
            self.observe(transaction, records)
        return records

    def _is_readable(self, now: StoreState) -> bool:
        """Return whether compaction has progressed exactly as far as the reader's compact revision."""
        revision = self.state.compact_revision
        self.delays_compaction = now.compact_revision > revision
        self.is_waiting = now.compact_finished_revision < revision
        position = (now.compact_next_main, now.compact_next_sub)
        if self.delays_compaction and not self.is_waiting and position != (revision, 0):
            raise Compacted
        return not self.is_waiting


def _check_index(transaction: ReadTransaction, records: list[tuple[bytes, bytes]]) -> None:
    index = transaction.table(Table.INDEX)
    for record_key, record in records:
        try:
            place, entry = index_pair(record_key, record)
        except struct.error:
            raise index.damaged("a record is truncated") from None
        if not place or index.seek_value(place, entry) != entry:
            main, sub = unpack_key(record_key)
            raise index.damaged(f"the record at revision {main}.{sub} is missing from the index")
