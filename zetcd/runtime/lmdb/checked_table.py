"""Reads and writes the raw rows of a store on disk, where any page can come back with a flipped bit.

Each operation verifies the pages that it depends on (`trees`), and the rows that it returns or that bound its result
(`row_checks`). `find`, `count` and `count_keys` are not verified, because their callers look for damage themselves.

Invariant: a change is made only between genuine rows, because a row that is inserted next to a damaged one would hide
the damage from later searches.
"""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Iterator
from itertools import islice
from typing import Final

import lmdb

from zetcd.core.mvcc.backend import Table
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.read_ahead import ReadAhead
from zetcd.runtime.lmdb.row_checks import RowChecks
from zetcd.runtime.lmdb.table import LmdbWriteTable, Pair
from zetcd.runtime.lmdb.trees import END

_INDEX: Final = Table.INDEX
_REV: Final = Table.REV
_OUT_OF_ORDER: Final = "the rows are out of order"
_FIRST_PAIR: Final = (b"", b"")
_END_PAIR: Final = (END, END)


class CheckedTable(LmdbWriteTable):
    """One table in a transaction on a store on disk. It can be modified only within a write transaction."""

    __slots__ = ("_checks", "_number", "_trees")

    def __init__(
        self,
        transaction: lmdb.Transaction[bytes],
        database: lmdb._Database,
        read_ahead: ReadAhead,
        table: Table,
        checks: RowChecks,
    ) -> None:
        super().__init__(transaction, database, read_ahead, table)
        self._number = int(table)
        self._checks = checks
        self._trees = checks.trees

    @property
    def is_checked(self) -> bool:
        return True

    # --- reading by key ---------------------------------------------------------------------------

    def get(self, key: bytes) -> bytes | None:
        # A record never changes and has a checksum, so it does not matter which page it comes from.
        if self._table is not _REV:
            self._trees.check_keys(self._number, key, key)
        value = super().get(key)
        if value is not None:
            self._checks.verify(self._table, (key, value))
        return value

    def neighbours(self, key: bytes) -> list[Pair]:
        self._trees.check_keys(self._number, key, key)
        rows = super().neighbours(key)
        low = rows[0][0] if rows and rows[0][0] < key else b""
        high = rows[-1][0] if rows and rows[-1][0] >= key else END
        self._trees.check_keys(self._number, low, high)
        for row in rows:
            self._checks.verify(self._table, row)
        return rows

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[Pair]:
        self.neighbours(start or b"\0")
        return self._verified(super().scan(start, None), start, stop)

    def _verified(self, rows: Iterator[Pair], low: bytes, stop: bytes | None) -> Iterator[Pair]:
        for row in rows:
            key = row[0]
            if key < low:
                raise damage(_OUT_OF_ORDER)
            self._trees.check_keys(self._number, low, key)
            self._checks.verify(self._table, row)
            if stop is not None and key >= stop:
                return
            yield row
            low = key
        self._trees.check_keys(self._number, low, END)

    def first_items(self, start: bytes, stop: bytes | None, keys_max: int) -> list[Pair]:
        items, count = self._items_from(start, stop, keys_max)
        is_at_end = count == len(items) < keys_max
        del items[count + 1 :]
        self._trees.check_keys(self._number, start, END if is_at_end else _last(items, start))
        self._checks.verify_all(self._table, items)
        del items[count:]
        return items

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        self.neighbours(start)
        if not self._cursor.set_range(start):
            return [], None
        items: list[Pair] = list(islice(self._cursor.iternext_nodup(True, True), keys_max + 1))
        # A misplaced page beyond the range could otherwise be taken for its end.
        _check_order(items)
        within = len(items) if stop is None else bisect_left(items, (stop, b""))
        count = min(within, keys_max)
        edge = items[max(count - 1, 0) : count + 1]
        self._checks.verify_all(self._table, edge)
        last = END if count == len(items) else edge[-1][0]
        # A flipped page number can give a key the values of another key.
        for key in self._trees.check_keys(self._number, start, last):
            at = bisect_left(items, (key, b""))
            self._checks.verify_all(self._table, items[at : at + 1])
        following = items[count][0] if within > count else None
        del items[count:]
        values = [value for _, value in items]
        self._checks.verify_liveness(items, values)
        return values, following

    def last_key(self) -> bytes | None:
        self._trees.check_keys(self._number, END[1:], END)
        return super().last_key()

    # --- reading the values of a key ----------------------------------------------------------------

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        if value and self._table is _INDEX and self._cursor.set_key_dup(key, value):
            # The caller has made the whole entry from its record.
            return value
        found = self._seek((key, value))
        return found[1] if found is not None and found[0] == key else None

    def values(self, key: bytes) -> list[bytes]:
        return self.values_from(key, b"", sys.maxsize)

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        found = self._seek((key, value))
        if found is None or found[0] != key:
            return []
        values: list[bytes] = list(islice(self._cursor.iternext_dup(), values_max))
        last = (key, values[-1] if values and len(values) == values_max else END)
        self._check_run(found, [(key, each) for each in values], last)
        return values

    def pairs_from(self, first: Pair, stop: bytes | None, pairs_max: int) -> list[Pair]:
        found = self._seek(first)
        if found is None or not pairs_max:
            return []
        self._read_ahead.record_read(pairs_max)
        pairs: list[Pair] = list(islice(self._cursor.iternext(True, True), pairs_max))
        count = len(pairs) if stop is None else bisect_left(pairs, (stop, b""))
        is_at_end = count == len(pairs) < pairs_max
        del pairs[count + 1 :]
        self._check_run(found, pairs, _END_PAIR if is_at_end else pairs[-1])
        del pairs[count:]
        return pairs

    def _seek(self, pair: Pair) -> Pair | None:
        """Move to the first pair at or after ``pair`` and return it. It and the pair before it are verified."""
        self._trees.check_pairs(self._number, pair, pair)
        cursor = self._cursor = self.transaction.cursor(self.database)
        is_found = self._move_to(pair)
        after = cursor.item() if is_found else None
        before = cursor.item() if (cursor.prev() if is_found else cursor.last()) else None
        if (before is not None and before >= pair) or (after is not None and after < pair):
            raise damage(_OUT_OF_ORDER)
        self._trees.check_pairs(self._number, before or _FIRST_PAIR, after or _END_PAIR)
        if before is not None:
            self._checks.verify(self._table, before)
        if after is not None:
            self._checks.verify(self._table, after)
            if not (cursor.first() if before is None else cursor.next()) or cursor.item() != after:
                raise damage(_OUT_OF_ORDER)
        return after

    def _check_run(self, first: Pair, pairs: list[Pair], last: Pair) -> None:
        """Verify consecutive pairs, and the pages from ``first`` through ``last``."""
        _check_order(pairs)
        self._trees.check_pairs(self._number, first, last)
        self._checks.verify_all(self._table, pairs)

    # --- writing ----------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes) -> None:
        self._trees.check_keys(self._number, key, key)
        super().put(key, value)

    def append(self, key: bytes, value: bytes) -> None:
        self._trees.check_keys(self._number, key, key)
        super().append(key, value)

    def add(self, key: bytes, value: bytes) -> None:
        if self._table is _INDEX:
            # The writer has just read the key's newest entry, or verified that it has none.
            self._trees.check_keys(self._number, key, key)
            super().add(key, value)
            if self._cursor.get(key) != value:
                raise damage("a new index entry is not the newest one of its key")
        else:
            self._seek((key, value))
            super().add(key, value)
        self._checks.remember((key, value))

    def delete(self, key: bytes) -> bool:
        self._trees.check_removal(self._number, key, b"")
        return super().delete(key)

    def discard(self, key: bytes, value: bytes) -> bool:
        self._trees.check_removal(self._number, key, value)
        cursor = self._cursor
        # LMDB removes a key when the stored number of its values reaches 0. If that happens early, values are lost. If
        # it does not happen, a key without values remains, at which every scan ends.
        if cursor.set_key(key) and (cursor.count() == 1) == cursor.next_dup():
            raise damage("the stored number of a key's values is wrong")
        self._checks.forget((key, value))
        return super().discard(key, value)


def _check_order(pairs: list[Pair]) -> None:
    if sorted(pairs) != pairs:
        raise damage(_OUT_OF_ORDER)


def _last(items: list[Pair], default: bytes) -> bytes:
    return items[-1][0] if items else default
