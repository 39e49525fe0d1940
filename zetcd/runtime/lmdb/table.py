"""Reads and writes the raw rows of one LMDB table within a transaction.

A misplaced page makes keys unreachable, and LMDB does not detect this. However, searching from the root for a key on
such a page leads to a different position in the tree. `LmdbReadTable.neighbours` and `first_items` rely on this to
detect the damage. `zetcd.runtime.lmdb.checked_table` adds the checks for a store on disk.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final

import lmdb

from zetcd.core.mvcc.backend import KEY_BYTES_MAX, ReadTable, Table
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.read_ahead import ReadAhead

#: A key and one of its values.
Pair = tuple[bytes, bytes]

#: Cache these enum members because enum lookups are slow.
_INDEX: Final = Table.INDEX
_LEASE_KEYS: Final = Table.LEASE_KEYS
_LEASE_BYTES: Final = len(pack_lease(0))
_LAST: Final = b"\xff" * KEY_BYTES_MAX
_MISPLACED: Final = "a page contains keys that belong on another page"


class LmdbReadTable:
    """One table in a read transaction. All lookups share a single cursor."""

    __slots__ = ("_cursor", "_read_ahead", "_table", "database", "transaction")

    def __init__(
        self,
        transaction: lmdb.Transaction[bytes],
        database: lmdb._Database,
        read_ahead: ReadAhead,
        table: Table,
    ) -> None:
        self._table = table
        self._read_ahead = read_ahead
        self.transaction = transaction
        self.database = database
        self._cursor = transaction.cursor(database)

    @property
    def is_checked(self) -> bool:
        """Whether every operation is verified, because the pages can come from a disk at any time."""
        return False

    def get(self, key: bytes) -> bytes | None:
        value = self._cursor.get(key)
        if value is None and self._table is _INDEX:
            self.neighbours(key)
        return value

    def neighbours(self, key: bytes) -> list[Pair]:
        """Return the last row before ``key`` and the first row at or after it, if they exist.

        Raises:
            lmdb.CorruptedError: the two rows are not adjacent when they are looked up separately.
        """
        cursor = self._cursor
        after = cursor.item() if cursor.set_range(key) else None
        before = cursor.item() if (cursor.prev_nodup() if after else cursor.last()) else None
        rows = [row for row in (before, after) if row is not None]
        if (before is not None and before[0] >= key) or (after is not None and after[0] < key):
            raise damage(_MISPLACED)
        if any(self._is_foreign(key, value) for key, value in rows):
            raise damage(_MISPLACED)
        self._check_adjacent(before[0] if before else b"", after[0] if after else b"")
        return rows

    def _is_foreign(self, key: bytes, value: bytes) -> bool:
        """Return whether a row is obviously invalid for this table. This check does not use checksums."""
        if self._table is _LEASE_KEYS:
            return len(key) != _LEASE_BYTES
        return not key or (self._table is _INDEX and len(value) != ENTRY_BYTES)

    def _check_adjacent(self, before: bytes, after: bytes) -> None:
        """Check that two keys are adjacent.

        An empty key means the start or end of the table. The cursor must be positioned on ``before``.
        """
        # A cursor searches its current page first, so it could fail to notice that the page is misplaced. To avoid
        # this, start the search for each of the two keys from the other one, or from the opposite end of the table.
        cursor = self._cursor
        if after:
            if not before:
                cursor.last()
            if (
                not cursor.set_key(after)
                or (cursor.key() if cursor.prev_nodup() else b"") != before
            ):
                raise damage(_MISPLACED)
        if before:
            _ = cursor.next_nodup() if after else cursor.first()
            if (cursor.key() if cursor.set_range(before + b"\0") else b"") != after:
                raise damage(_MISPLACED)

    def find(self, key: bytes) -> bytes | None:
        return self.transaction.get(key, None, self.database)

    def count_keys(self, keys_max: int) -> int:
        if not self._cursor.first():
            return 0
        return len(list(islice(self._cursor.iternext_nodup(True, False), keys_max)))

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        self._read_ahead.record_read(len(keys))
        found = self._cursor.getmulti(keys)
        if len(found) != len(keys):
            raise damage("an index entry refers to a missing record")
        return [value for _, value in found]

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        """See `ReadTable.scan`. Each scan uses its own cursor."""
        cursor = self.transaction.cursor(self.database)
        if not cursor.set_range(start):
            return iter(())
        # In a table without duplicate keys, iternext_nodup is equivalent to iternext.
        items = self._read_ahead.track(cursor.iternext_nodup(True, True))
        return items if stop is None else _until(items, stop)

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        cursor = self._cursor
        if not cursor.set_range(start):
            return [], None
        values = list(islice(cursor.iternext_nodup(False, True), keys_max))
        # The cursor is on the last row that was read. If it ran past the end of the table, it has no position.
        has_next = len(values) == keys_max and cursor.next_nodup()
        if stop is None:
            return values, cursor.key() if has_next else None
        if has_next and cursor.key() < stop:
            return values, cursor.key()
        if (cursor.prev_nodup() if has_next else cursor.last()) and cursor.key() < stop:
            return values, None
        # The end of the range falls within the rows that were just read.
        cursor.set_range(start)
        keys = list(islice(cursor.iternext_nodup(True, False), keys_max))
        return values[: bisect_left(keys, stop)], None

    def first_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        items, count = self._items_from(start, stop, keys_max)
        return items if count == len(items) else items[:count]

    def _items_from(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[Pair], int]:
        """Return the first ``keys_max`` pairs from ``start`` on, and how many of them are before ``stop``."""
        # Use a new cursor, because the old one may be on a misplaced page that also contains this key.
        self._cursor = self.transaction.cursor(self.database)
        self.neighbours(start)
        if not self._cursor.set_range(start):
            return [], 0
        items = list(islice(self._cursor.iternext_nodup(True, True), keys_max))
        if sorted(items) != items:
            raise damage(_MISPLACED)
        count = len(items) if stop is None else bisect_left(items, (stop, b""))
        # Also check the last row. A misplaced last page with larger keys would leave the rows looking sorted.
        last = min(count, len(items) - 1)
        if last > 0 and self._key_before(items[last][0], last) != items[0][0]:
            raise damage(_MISPLACED)
        return items, count

    def _key_before(self, key: bytes, steps: int) -> bytes | None:
        """Search for ``key`` from the root, and return the key that is ``steps`` positions before it."""
        cursor = self.transaction.cursor(self.database)
        if not cursor.set_key(key):
            return None
        return next(islice(cursor.iterprev_nodup(True, False), steps, None), None)

    def last_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        cursor = self._cursor
        self.neighbours(_LAST if stop is None else stop)
        is_inside = stop is not None and cursor.set_range(stop)
        if not (cursor.prev_nodup() if is_inside else cursor.last()):
            return []
        # Read the values in a separate forward pass, because a reverse scan yields each key's last value instead of its
        # first.
        keys = list(islice(cursor.iterprev_nodup(True, False), keys_max))
        items = self.first_items(max(keys[-1], start), stop, len(keys))
        items.reverse()
        if [key for key, _ in items] != [key for key in keys if key >= start]:
            raise damage(_MISPLACED)
        return items

    def last_key(self) -> bytes | None:
        return self._cursor.key() if self._cursor.last() else None

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        # LMDB rejects an empty value in a table with duplicates, so use the smallest possible value instead.
        is_found = self._cursor.set_range_dup(key, value or b"\0")
        return self._cursor.value() if is_found else None

    def values(self, key: bytes) -> list[bytes]:
        if not self._cursor.set_key(key):
            return []
        return list(self._cursor.iternext_dup())

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        if not self._cursor.set_range_dup(key, value or b"\0"):
            self.neighbours(key)
            return []
        return list(islice(self._cursor.iternext_dup(), values_max))

    def pairs_from(
        self, first: tuple[bytes, bytes], stop: bytes | None, pairs_max: int
    ) -> list[tuple[bytes, bytes]]:
        cursor = self._cursor
        if not self._move_to(first):
            return []
        self._read_ahead.record_read(pairs_max)
        pairs = list(islice(cursor.iternext(True, True), pairs_max))
        return pairs if stop is None else pairs[: bisect_left(pairs, (stop, b""))]

    def _move_to(self, pair: Pair) -> bool:
        """Move to the first pair at or after ``pair``, and return whether there is one."""
        key, value = pair
        if key and self._cursor.set_range_dup(key, value or b"\0"):
            return True
        return self._cursor.set_range(key + b"\0")

    def count(self) -> int:
        return self.transaction.stat(self.database)["entries"]

    def left_compressed(self) -> ReadTable:
        return self

    def damaged(self, reason: str) -> Exception:
        return damage(reason)


class LmdbWriteTable(LmdbReadTable):
    """A table opened in a write transaction."""

    __slots__ = ("mirror",)

    def __init__(
        self,
        transaction: lmdb.Transaction[bytes],
        database: lmdb._Database,
        read_ahead: ReadAhead,
        table: Table,
    ) -> None:
        super().__init__(transaction, database, read_ahead, table)
        #: A callback that receives the key and value of each change, and whether it is a removal. The value is None if
        #: the whole key is removed.
        self.mirror: Callable[[bytes, bytes | None, bool], None] | None = None

    def _changed(self, key: bytes, value: bytes | None, *, is_removed: bool) -> None:
        if self.mirror is not None:
            self.mirror(key, value, is_removed)

    def put(self, key: bytes, value: bytes) -> None:
        self._cursor.put(key, value)
        self._changed(key, value, is_removed=False)

    def append(self, key: bytes, value: bytes) -> None:
        # The positional arguments are dupdata, overwrite and append. If they were passed by keyword, argument parsing
        # would take a quarter of the call time.
        if not self._cursor.put(key, value, True, True, True):
            raise damage("a table already contains a key that sorts after the key being appended")
        self._changed(key, value, is_removed=False)

    def add(self, key: bytes, value: bytes) -> None:
        self._cursor.put(key, value)
        self._changed(key, value, is_removed=False)

    def delete(self, key: bytes) -> bool:
        self._changed(key, None, is_removed=True)
        if not self._cursor.set_key(key):
            return False
        return self._cursor.delete(True)

    def discard(self, key: bytes, value: bytes) -> bool:
        self._changed(key, value, is_removed=True)
        return self._cursor.set_key_dup(key, value) and self._cursor.delete()


def _until(items: Iterator[tuple[bytes, bytes]], stop: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield items until the key ``stop`` is reached or passed."""
    for item in items:
        if item[0] >= stop:
            return
        yield item
