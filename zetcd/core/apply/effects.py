"""Computes a checksum of each entry's writes, as input for `zetcd.core.apply.running_digest`.

This module wraps the tables while entries are being executed, so new entry types are included in the checksum
automatically. Background work bypasses the wrapper, as does the state that the applier saves at the end of a
transaction.

All members must include exactly the same writes in the checksum, or they would report each other as corrupt.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import TracebackType
from typing import Final

import google_crc32c

from zetcd.core.apply import tables
from zetcd.core.apply.auth_tables import USAGE_PREFIXES
from zetcd.core.apply.fences import FENCE_PREFIX
from zetcd.core.mvcc.backend import ReadTable, Table, WriteTable, WriteTransaction

_extend: Final = google_crc32c.extend

#: Tables that are derived from the records in REV. The scrubber verifies that they are consistent with REV.
_DERIVED_TABLES: Final = frozenset({Table.INDEX, Table.LEASE_KEYS, Table.COUNT})
#: META rows that are specific to a member or that depend on its upgrade history.
_LOCAL_META: Final = (tables.IDENTITY_KEY, tables.LOG_VERSION_PREFIX, FENCE_PREFIX)
#: Added to the table number when hashing a deletion, to distinguish it from a put of an empty value.
_DELETED: Final = 256


def hashed_part(table: Table, key: bytes, value: bytes) -> bytes | None:
    """Return the part of a row's value that is identical on all members, or None if the row is not hashed."""
    if table is Table.LEASE:
        # After a migration from etcd, members may have different remaining TTLs for the same lease.
        return tables.without_remaining_ttl(value)
    if table is Table.MEMBER:
        # Each initial member stores its peers' URLs as written in its own configuration, so the values can differ
        # between members.
        return b""
    if table is Table.AUTH:
        # Exclude usage rows, because they are written once per transaction rather than per entry, and because in
        # release 0.2.0 their values depend on compaction progress.
        return None if key.startswith(USAGE_PREFIXES) else value
    if table is Table.META and key.startswith(tables.REMOVED_PREFIX):
        return b""
    return None if table is Table.META and key.startswith(_LOCAL_META) else value


class Effects:
    """An order-independent checksum, computed as the sum of the rows' CRCs."""

    __slots__ = ("total",)

    def __init__(self) -> None:
        self.total = 0

    def add(self, table: Table, key: bytes, value: bytes, *, is_deleted: bool = False) -> int:
        """Add a written or deleted row to the checksum, and return the number of value bytes hashed."""
        part = value if table is Table.REV else hashed_part(table, key, value)
        if part is None:
            return 0
        seed = int(table) + (_DELETED if is_deleted else 0)
        self.total += _extend(_extend(seed, key), part)
        return len(part)


class HashingTransaction:
    """Wraps a write transaction and records its changes in `Effects`.

    The caller is responsible for committing the underlying transaction.
    """

    __slots__ = ("_effects", "_transaction")

    def __init__(self, transaction: WriteTransaction, effects: Effects) -> None:
        self._transaction = transaction
        self._effects = effects

    def table(self, table: Table) -> WriteTable:
        stored = self._transaction.table(table)
        return stored if table in _DERIVED_TABLES else HashingTable(stored, table, self._effects)

    def __enter__(self) -> HashingTransaction:  # noqa: PYI034 - the class is final
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        return


class HashingTable:
    """Wraps a table in a `HashingTransaction` and records its changes. Implements `WriteTable`."""

    __slots__ = ("_effects", "_stored", "_table")

    def __init__(self, stored: WriteTable, table: Table, effects: Effects) -> None:
        self._stored = stored
        self._table = table
        self._effects = effects

    def put(self, key: bytes, value: bytes) -> None:
        table = self._table
        # The checksum ignores writes that only change a lease's remaining TTL, because some members might not perform
        # them.
        before = self._stored.get(key) if table is Table.LEASE else None
        if before is None or hashed_part(table, key, before) != hashed_part(table, key, value):
            self._effects.add(table, key, value)
        self._stored.put(key, value)

    def append(self, key: bytes, value: bytes) -> None:
        self._effects.add(self._table, key, value)
        self._stored.append(key, value)

    def add(self, key: bytes, value: bytes) -> None:
        self._effects.add(self._table, key, value)
        self._stored.add(key, value)

    def delete(self, key: bytes) -> bool:
        self._effects.add(self._table, key, b"", is_deleted=True)
        return self._stored.delete(key)

    def discard(self, key: bytes, value: bytes) -> bool:
        self._effects.add(self._table, key, value, is_deleted=True)
        return self._stored.discard(key, value)

    def get(self, key: bytes) -> bytes | None:
        return self._stored.get(key)

    def find(self, key: bytes) -> bytes | None:
        return self._stored.find(key)

    def count_keys(self, keys_max: int) -> int:
        return self._stored.count_keys(keys_max)

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        return self._stored.get_many(keys)

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        return self._stored.scan(start, stop)

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        return self._stored.first_values(start, stop, keys_max)

    def first_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        return self._stored.first_items(start, stop, keys_max)

    def last_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        return self._stored.last_items(start, stop, keys_max)

    def last_key(self) -> bytes | None:
        return self._stored.last_key()

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        return self._stored.seek_value(key, value)

    def values(self, key: bytes) -> list[bytes]:
        return self._stored.values(key)

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        return self._stored.values_from(key, value, values_max)

    def pairs_from(
        self, first: tuple[bytes, bytes], stop: bytes | None, pairs_max: int
    ) -> list[tuple[bytes, bytes]]:
        return self._stored.pairs_from(first, stop, pairs_max)

    def count(self) -> int:
        return self._stored.count()

    def left_compressed(self) -> ReadTable:
        return self._stored.left_compressed()

    def damaged(self, reason: str) -> Exception:
        return self._stored.damaged(reason)
