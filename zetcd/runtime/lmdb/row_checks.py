"""Verifies the rows of the index and of the lease keys, which have no checksums, against the records.

An index row is genuine if its record yields the same row. A lease's key is genuine if that key's newest record names
the lease. A damaged key misleads a binary search only if the search ends next to it, so a row is absent, or the first
of a range, if the rows on both sides are genuine and `zetcd.runtime.lmdb.trees` accepts the pages between them.
"""

from __future__ import annotations

import mmap
from collections.abc import Callable, Sequence
from typing import Final

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.core.mvcc.backend import ReadTable, Table
from zetcd.core.mvcc.compression import head_of
from zetcd.core.mvcc.history import index_pair
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import lease_of
from zetcd.core.mvcc.revision import ENTRY_BYTES, MAIN_MAX, TOMBSTONE, record_key_of, unpack_entry
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.trees import Trees

#: The number of rows that a process remembers, at about 70 bytes each. It exceeds the number of keys that a gateway
#: caches, so that a list of cached keys reads no record.
_GENUINE_ROWS_MAX: Final = 75_000
#: The number of batches of index rows that it remembers.
_GENUINE_BATCHES_MAX: Final = 4_096
#: Once a transaction has read this many bytes of large records for its checks, it reads only their first pages.
_WHOLE_RECORDS_BYTES: Final = 1024 * 1024
_INDEX: Final = Table.INDEX
_LEASE_KEYS: Final = Table.LEASE_KEYS
_REV: Final = Table.REV


class Genuine:
    """The hashes of what has been verified or written in earlier transactions."""

    __slots__ = ("batches", "rows")

    def __init__(self) -> None:
        self.rows: set[int] = set()
        #: Index rows that were read together. One lookup for a batch is much faster than one for each row.
        self.batches: set[int] = set()

    def clear(self) -> None:
        self.rows.clear()
        self.batches.clear()


class RowChecks:
    """The checks of one transaction. Every method raises `lmdb.CorruptedError` if it finds damage."""

    __slots__ = (
        "_batches",
        "_genuine",
        "_is_writer",
        "_keys",
        "_read_bytes",
        "_records",
        "open_table",
        "trees",
    )

    def __init__(
        self, trees: Trees, genuine: Genuine, keys: EncryptionKeys | None, *, is_writer: bool
    ) -> None:
        """``genuine`` is updated in place."""
        self.trees = trees
        #: Opens a table of the transaction. It is set only while the transaction is open.
        self.open_table: Callable[[Table], ReadTable] | None = None
        self._genuine = genuine.rows
        self._batches = genuine.batches
        self._keys = keys
        self._read_bytes = 0
        self._is_writer = is_writer
        self._records: ReadTable | None = None

    def close(self) -> None:
        """Drop the references to the transaction, so that it is freed without the garbage collector."""
        self.open_table = self._records = None

    def verify(self, table: Table, row: tuple[bytes, bytes]) -> None:
        """Verify a row. The rows of a plain table are left to their checksums."""
        if table is _INDEX:
            if hash(row) not in self._genuine:
                self._record_of(row)
                self.remember(row)
        elif table is _LEASE_KEYS and hash(row) not in self._genuine:
            entry = self._table(_INDEX).get(row[1]) if row[1] else None
            lease = 0 if entry is None else lease_of(head_of(self._record_of((row[1], entry))))
            if not lease or pack_lease(lease) != row[0]:
                raise damage("a lease's key list contains a key that is not attached to that lease")
            # A reader would not learn that the key has been detached.
            if self._is_writer:
                self.remember(row)

    def verify_all(self, table: Table, rows: Sequence[tuple[bytes, bytes]]) -> None:
        """Verify each of the rows."""
        batch = hash(tuple(rows))
        if table is _INDEX and batch in self._batches:
            return
        if not self._genuine.issuperset(map(hash, rows)):
            for row in rows:
                self.verify(table, row)
        if table is _INDEX:
            if len(self._batches) >= _GENUINE_BATCHES_MAX:
                self._batches.clear()
            self._batches.add(batch)

    def verify_liveness(self, rows: Sequence[tuple[bytes, bytes]], entries: list[bytes]) -> None:
        """Verify what a count needs from index rows with these entries, without reading the values of live keys.

        A tombstone's version is 0, so a flipped flag contradicts the version. A live key whose revision has been
        lowered is miscounted only at revisions before its creation, and then contradicts its create revision.
        """
        batch = hash(b"".join(entries))
        if batch in self._genuine:
            return
        for row in rows:
            if len(row[1]) == ENTRY_BYTES:
                main, _, created, version, flags = unpack_entry(row[1])
                if version and not flags & TOMBSTONE and created <= MAIN_MAX - main:
                    continue
            self.verify(_INDEX, row)
        self._add(batch)

    def remember(self, row: tuple[bytes, bytes]) -> None:
        """Note that a row is genuine."""
        self._add(hash(row))

    def forget(self, row: tuple[bytes, bytes]) -> None:
        """Note that a row has been removed."""
        self._genuine.discard(hash(row))
        self._batches.clear()

    def _add(self, hashed: int) -> None:
        if len(self._genuine) >= _GENUINE_ROWS_MAX:
            self._genuine.clear()
        self._genuine.add(hashed)

    def _table(self, table: Table) -> ReadTable:
        assert self.open_table is not None, "the transaction has ended"
        return self.open_table(table)

    def _record_of(self, row: tuple[bytes, bytes]) -> bytes:
        """Verify an index row, and return its record, or the start of it. The value is not decompressed."""
        if len(row[1]) != ENTRY_BYTES:
            raise damage("an index entry has the wrong size")
        if self._records is None:
            self._records = self._table(_REV).left_compressed()
        record_key = record_key_of(row[1])
        if self._read_bytes > _WHOLE_RECORDS_BYTES:
            # One flipped bit cannot change both the row and the record, so their agreement needs no checksum.
            start = self.trees.first_page_of(_REV, record_key)
            if self._keys is not None:
                start = self._keys.peek(start)
            if start and index_pair(record_key, start) == row:
                return start
        record = self._records.get(record_key)
        if record is None:
            raise damage("an index entry refers to a missing record")
        if len(record) > mmap.PAGESIZE:
            self._read_bytes += len(record)
        if index_pair(record_key, record) != row:
            raise damage("an index entry does not match its record")
        return record
