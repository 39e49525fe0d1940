"""Iterates over a table's rows and checks their order, using a separate transaction for each slice."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, ReadTransaction, Table
from zetcd.core.mvcc.key_blocks import FIRST

#: Number of rows per slice. A slice takes about a millisecond if its rows are cached; otherwise it costs one disk read
#: per row.
SLICE_ROWS: Final = 256
#: Reading this many bytes counts as the same amount of work as reading one row.
BYTES_PER_ROW: Final = 4 * 1024


class Finding(NamedTuple):
    """A problem found by a scrub. The text is logged, so it must not contain client keys or values."""

    table: Table
    text: str
    #: Whether the damage aborted the check, leaving the rest of the table unread.
    is_final: bool = False

    def __str__(self) -> str:
        return f"table {self.table.name.lower()}: {self.text}"


class Check:
    """One of the checks that make up a scrub round."""

    def __init__(self, table: Table, findings: list[Finding]) -> None:
        """Create a check for ``table`` that appends any damage it detects to ``findings``."""
        self.table = table
        self.findings = findings
        #: Number of rows checked so far.
        self.rows = 0

    def step(self, transaction: ReadTransaction, rows_max: int) -> bool:
        """Check the next slice of rows, and return whether it was the last one."""
        raise NotImplementedError

    def record_damage(self, text: str, table: Table | None = None) -> None:
        """Record damage in ``table``, which defaults to the table being checked."""
        self.findings.append(Finding(self.table if table is None else table, text))

    def abort(self, text: str) -> None:
        """Record damage that prevents this check from continuing."""
        self.findings.append(Finding(self.table, text, is_final=True))


class Walk(Check):
    """A check that visits every row in a table.

    The table's last key is recorded at the start and the walk stops there, so new writes cannot prolong it.
    """

    def __init__(self, table: Table, findings: list[Finding], start: bytes = FIRST) -> None:
        """Start at the first row whose key is at least ``start``."""
        super().__init__(table, findings)
        #: The row at which the next slice starts. This row may be deleted before the slice is read.
        self._next = (start, b"")
        self._last_key: bytes | None = None

    def begin_slice(self, transaction: ReadTransaction) -> None:
        """Load the data that `visit` needs from ``transaction``."""
        raise NotImplementedError

    def visit(self, key: bytes, value: bytes) -> int:
        """Check one row, and return the number of bytes read."""
        raise NotImplementedError

    def step(self, transaction: ReadTransaction, rows_max: int) -> bool:
        if self._last_key is None:
            self._last_key = transaction.table(self.table).last_key() or b""
        self.begin_slice(transaction)
        has_many = self.table in MULTI_VALUE_TABLES
        last_key = self._last_key
        least = self._next
        before = None
        bytes_left = rows_max * BYTES_PER_ROW
        for count, row in enumerate(self._rows(transaction, rows_max + 1)):
            place = row if has_many else (row[0], b"")
            if place < least or place == before:
                self.abort(f"rows are out of order after row {self.rows}")
                return True
            if count == rows_max or bytes_left <= 0:
                self._next = place
                return row[0] > last_key
            least = before = place
            try:
                bytes_left -= self.visit(row[0], row[1])
            except struct.error:
                self.record_damage(f"row {self.rows + 1} cannot be decoded")
            self.rows += 1
        return True

    def _rows(self, transaction: ReadTransaction, rows_max: int) -> Iterator[tuple[bytes, bytes]]:
        table = transaction.table(self.table)
        if self.table in MULTI_VALUE_TABLES:
            return iter(table.pairs_from(self._next, None, rows_max))
        return islice(table.scan(self._next[0], None), rows_max)
