"""Checks store-wide data, namely the store state, the small tables, the key counts and the usage totals."""

from __future__ import annotations

from itertools import islice
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.limits import Limits
from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.key_blocks import (
    BLOCK,
    COUNTED_AT,
    COUNTED_AT_KEY,
    FIRST,
    UNCOUNTED,
    live_count,
)
from zetcd.core.mvcc.state import load_consistent_index, load_state
from zetcd.core.mvcc.usage import UsageCounter, UsageTracker
from zetcd.core.repair.scrub.rows import Check, Finding, Walk

#: Maximum number of rows counted in one transaction (about 20 ms). Larger tables are not counted.
COUNTED_ROWS_MAX: Final = 250_000
#: Blocks with more index keys than this are not checked, because the apply actor is about to split them.
_BLOCK_KEYS_MAX: Final = 4_096


class StateCheck(Check):
    """Checks that the store's state is consistent, and that there are as many index entries as records."""

    def __init__(self, findings: list[Finding]) -> None:
        super().__init__(Table.META, findings)

    def step(self, transaction: ReadTransaction, rows_max: int) -> bool:
        state = load_state(transaction)
        is_ascending = (
            state.compact_finished_revision <= state.compact_revision <= state.current_revision
        )
        if not is_ascending or not state.current_revision:
            self.record_damage(f"the store state is inconsistent: {state}")
        records, entries = (transaction.table(each).count() for each in (Table.REV, Table.INDEX))
        if records != entries:
            self.record_damage(f"found {entries} index entries for {records} records", Table.INDEX)
        return True


class SmallTableCheck(Walk):
    """Checks that every row in a small table can be looked up by its key, and that no rows are missing."""

    def begin_slice(self, transaction: ReadTransaction) -> None:
        self._table = table = transaction.table(self.table)
        if not self.rows:
            counted, there = table.count(), table.count_keys(COUNTED_ROWS_MAX)
            if there != min(counted, COUNTED_ROWS_MAX):
                self.record_damage(f"found {there} rows, but the stored row count is {counted}")

    def visit(self, key: bytes, value: bytes) -> int:
        if self._table.find(key) != value:
            self.record_damage(f"row {self.rows + 1} cannot be looked up by its key")
        return len(value)


class KeyCountCheck(Check):
    """Checks that the number of live keys in each index block matches the stored count."""

    def __init__(self, findings: list[Finding]) -> None:
        super().__init__(Table.COUNT, findings)
        self._next = FIRST
        self._last_key: bytes | None = None

    def step(self, transaction: ReadTransaction, rows_max: int) -> bool:
        table = transaction.table(Table.COUNT)
        blocks = list(islice(table.scan(self._next, None), 2))
        if not blocks or not _are_counts_current(transaction):
            return True
        start, stop = blocks[0][0], blocks[1][0] if len(blocks) > 1 else None
        if self._last_key is None:
            self._last_key = table.last_key() or b""
            if start != FIRST:
                self.record_damage("the first block is missing")
        self.rows += 1
        live = BLOCK.unpack(blocks[0][1])[0]
        entries, rest = transaction.table(Table.INDEX).first_values(start, stop, _BLOCK_KEYS_MAX)
        if live != UNCOUNTED and rest is None and live != live_count(entries):
            self.record_damage(
                f"block {self.rows}: the stored count is {live} keys, but {live_count(entries)} are present"
            )
        # If the blocks are out of order, stop without reporting a problem, because `SmallTableCheck` reports it.
        if stop is None or not self._next < stop <= self._last_key:
            return True
        self._next = stop
        return False


def _are_counts_current(transaction: ReadTransaction) -> bool:
    """Return whether the key counts are up to date. Version 0.1.0 does not update them when it writes."""
    packed = transaction.table(Table.META).get(COUNTED_AT_KEY)
    index = load_consistent_index(transaction)
    return packed is not None and COUNTED_AT.unpack(packed)[0] == index


class UsageSums:
    """Recomputes the usage for each limit at a fixed revision by walking the index."""

    def __init__(self, transaction: ReadTransaction) -> None:
        """Read the stored usage and the revision from ``transaction``."""
        usage = Limits(AuthTables(transaction)).usage
        self._stored = [] if usage is None else usage.counters
        self._sums = UsageTracker(
            [UsageCounter(use.holder, use.spans, resume_key=use.resume_key) for use in self._stored]
        )
        self._revision = load_state(transaction).current_revision
        #: The key most recently added to the totals. Older changes to this key are skipped.
        self._key = b""
        #: Whether usage is being totaled. False if there are no limits or the revision has been compacted.
        self.is_adding = bool(self._stored)

    def begin_slice(self, transaction: ReadTransaction) -> None:
        """Stop totaling usage if the revision being checked has been compacted."""
        if self.is_adding and load_state(transaction).compact_revision > self._revision:
            self.is_adding = False

    def add(self, key: bytes, main: Revision, size: int) -> None:
        """Add a change to the totals if it is the latest change to its key as of the revision being checked.

        Pass each key's changes from newest to oldest, and use a ``size`` of 0 for a deletion.
        """
        if main <= self._revision and key != self._key:
            self._key = key
            self._sums.record(key, 0, size)

    def findings(self) -> list[Finding]:
        """Return a finding for each limit whose stored usage is incorrect. Call this after adding the last key."""
        pairs = zip(self._stored, self._sums.counters, strict=True) if self.is_adding else ()
        return [
            Finding(
                Table.AUTH,
                f"the usage counted against a limit is recorded as {use.keys} keys and {use.stored_bytes} bytes "
                f"at revision {self._revision}, but the actual usage is {found.keys} keys and "
                f"{found.stored_bytes} bytes",
            )
            for use, found in pairs
            if (use.keys, use.stored_bytes) != (found.keys, found.stored_bytes)
        ]
