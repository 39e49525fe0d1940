"""Maintains the per-block key counts used by `zetcd.core.mvcc.key_blocks`.

The store's single writer owns a `KeyCounts` object and notifies it whenever a key is created or deleted. The affected
blocks are saved in the same transaction as the change. All other maintenance runs in small steps between other work:

    a store without counts      starts as one uncounted block; each step counts a few thousand keys
    an oversized block          is split into several blocks
    nearly empty blocks         are merged after a compaction
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.key_blocks import (
    BLOCK,
    COUNTED_AT,
    COUNTED_AT_KEY,
    UNCOUNTED,
    KeyBlocks,
    live_count,
)
from zetcd.core.mvcc.revision import decode_entry
from zetcd.core.mvcc.state import StoreState

#: Number of index keys in a new block. Counting a range requires scanning about this many keys in the partial blocks at
#: its ends.
BLOCK_KEYS: Final = 512
#: Number of index keys above which a block is split.
_BLOCK_KEYS_MAX: Final = 2 * BLOCK_KEYS
#: Number of blocks created per step. A step takes less than a millisecond.
_STEP_BLOCKS: Final = 8


class KeyCounts(KeyBlocks):
    """The writer's key counts, including the changes made in its open transaction.

    Invariants:
        - Once a block has been counted, its live key count is exact.
        - ``_due`` contains the start key of every block that is uncounted or too large.
    """

    __slots__ = ("_due", "_is_new", "_touched")

    def __init__(self) -> None:
        super().__init__()
        #: Positions of the blocks that have unsaved changes.
        self._touched: dict[int, None] = {0: None}
        #: Whether the stored COUNT table is invalid and must be rewritten.
        self._is_new = True
        self._due = list(self._starts)

    def restore(self, transaction: ReadTransaction, state: StoreState) -> None:
        """Load the key counts from a newly opened store, provided that they are up to date with ``state``."""
        super().refresh(transaction, state)
        if self._version:
            self._is_new = False
            self._touched.clear()
            self._find_due()

    def refresh(self, transaction: ReadTransaction | WriteTransaction, state: StoreState) -> None:
        """Do nothing, because the writer's counts always match the open transaction."""

    def at(self, revision: Revision | None, start: bytes, stop: bytes | None) -> KeyBlocks:
        """Keep no copy, because the open transaction can still change its revision's keys, or be aborted."""
        return self

    @property
    def total(self) -> int | None:
        """The number of live keys, or None while they are still being counted."""
        return None if UNCOUNTED in self._live else sum(self._live)

    @property
    def counted_keys(self) -> int:
        """The number of live keys counted so far."""
        return sum([live for live in self._live if live != UNCOUNTED])

    @property
    def has_step(self) -> bool:
        """Whether any blocks are waiting to be counted or split by `step`."""
        return bool(self._due)

    def created(self, place: bytes, revision: Revision) -> None:
        """Add a newly created key to its block's count. ``place`` is the index key."""
        position = bisect_right(self._starts, place) - 1
        if self._live[position] == UNCOUNTED:
            return
        self._live[position] += 1
        self._changed[position] = revision
        self._touched[position] = None
        # This overestimates the block size when a deleted key is recreated, but that is harmless.
        self._sizes[position] += 1
        if self._sizes[position] == _BLOCK_KEYS_MAX + 1:
            self._due.append(self._starts[position])

    def deleted(self, place: bytes, revision: Revision) -> None:
        """Subtract a deleted key from its block's count."""
        position = bisect_right(self._starts, place) - 1
        if self._live[position] != UNCOUNTED:
            self._live[position] -= 1
            self._changed[position] = revision
            self._touched[position] = None

    def save(self, transaction: WriteTransaction, state: StoreState) -> None:
        """Write the modified blocks, and mark the counts as up to date with ``state``."""
        if self._touched:
            table = transaction.table(Table.COUNT)
            if self._is_new:
                for start in [start for start, _ in table.scan(b"", None)]:
                    table.delete(start)
                self._is_new = False
            for position in self._touched:
                numbers = self._live[position], self._sizes[position], self._changed[position]
                table.put(self._starts[position], BLOCK.pack(*numbers))
            self._touched.clear()
            self._version += 1
        counted_at = COUNTED_AT.pack(state.consistent_index, self._version)
        transaction.table(Table.META).put(COUNTED_AT_KEY, counted_at)

    def step(self, transaction: WriteTransaction) -> None:
        """Count or split the next pending block.

        Processing a large block takes several steps. The caller must call `save` in the same transaction.
        """
        assert self._is_new or not self._touched, "modified blocks must be saved first"
        start = self._due.pop()
        position = bisect_left(self._starts, start)
        stop, index = self._end(position), transaction.table(Table.INDEX)
        starts: list[bytes] = []
        live: list[int] = []
        sizes: list[int] = []
        changed: list[Revision] = []
        place: bytes | None = start
        while place is not None and len(starts) < _STEP_BLOCKS:
            entries, following = index.first_values(place, stop, BLOCK_KEYS)
            starts.append(place)
            live.append(live_count(entries))
            sizes.append(len(entries))
            # Entries sort newest first, so the smallest one is the newest.
            changed.append(decode_entry(min(entries)).main if entries else 0)
            place = following
        if place is not None:
            was_live = self._live[position]
            starts.append(place)
            live.append(UNCOUNTED if was_live == UNCOUNTED else was_live - sum(live))
            sizes.append(_BLOCK_KEYS_MAX + 1)
            changed.append(self._changed[position])
            self._due.append(place)
        self._starts[position : position + 1] = starts
        self._live[position : position + 1] = live
        self._sizes[position : position + 1] = sizes
        self._changed[position : position + 1] = changed
        self._touched.update(dict.fromkeys(range(position, position + len(starts))))

    def join(self, transaction: WriteTransaction) -> None:
        """Merge adjacent blocks that have few keys left. The caller must save them in the same transaction."""
        assert self._is_new or not self._touched, "modified blocks must be saved first"
        table = transaction.table(Table.COUNT)
        kept: list[int] = []
        for position, live in enumerate(self._live):
            before = self._live[kept[-1]] if kept else UNCOUNTED
            if UNCOUNTED in (before, live) or before + live > BLOCK_KEYS // 2:
                kept.append(position)
                continue
            self._live[kept[-1]] += live
            self._changed[kept[-1]] = max(self._changed[kept[-1]], self._changed[position])
            # The number of remaining index keys is unknown, so force a recount in the next step.
            self._sizes[kept[-1]] = _BLOCK_KEYS_MAX + 1
            self._touched[len(kept) - 1] = None
            table.delete(self._starts[position])
        self._starts = [self._starts[each] for each in kept]
        self._live = [self._live[each] for each in kept]
        self._sizes = [self._sizes[each] for each in kept]
        self._changed = [self._changed[each] for each in kept]
        self._find_due()

    def _find_due(self) -> None:
        self._due = [
            start
            for start, live, size in zip(self._starts, self._live, self._sizes, strict=True)
            if live == UNCOUNTED or size > _BLOCK_KEYS_MAX
        ]
