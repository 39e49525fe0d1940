"""Counts keys without scanning them, by summing the counts stored for blocks of adjacent keys.

The COUNT table divides the index into blocks of a few hundred index keys. Each block has one record, keyed by the
block's lower bound:

    live key count │ upper bound on the index key count │ revision of the last create or delete

For example, if blocks start at keys a, f and m, the range [c, z) is counted as follows:

    now             scan from c to f, add the stored count of block f, then scan from m to z
    at revision 8   the same, but block f is also scanned if it changed at revision 9

A count at a revision never changes, so a reader keeps a copy of the blocks for each revision at which it counts
(`KeyBlocks.at`). It scans only the blocks that had changed before it made the copy, and each of them only once.
Undoing the later changes would need no copy, but each page of a list would then read every write since its revision.

`KeyCounts` (`zetcd.core.mvcc.key_count`) maintains the counts. It also records, in the META table, the last log entry
that the counts reflect. Version 0.1.0 does not maintain the counts. If the recorded entry is not the last one applied,
version 0.1.0 has since written to the store, and the counts are ignored.
"""

from __future__ import annotations

import struct
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.revision import ENTRY_BYTES, ENTRY_FLAGS, TOMBSTONE
from zetcd.core.mvcc.state import StoreState

#: The lower bound of the first block. This is the smallest possible key.
FIRST: Final = b"\0"
#: Placeholder for the live key count of a block that has not been counted yet.
UNCOUNTED: Final = -1

#: The key of the `COUNTED_AT` record in the META table.
COUNTED_AT_KEY: Final = b"key_counts"
#: Layout of the record that shows whether the key counts are up to date. It contains the index of the last log entry
#: that they reflect, and a version number that increases whenever a block changes.
COUNTED_AT: Final = struct.Struct(">QQ")
#: Layout of a block's record: number of live keys, number of index keys, and revision of the last change.
BLOCK: Final = struct.Struct(">qQQ")

#: The total size of a reader's copies, in blocks of about 128 bytes. Scans can split a block into a few more.
_PAST_BLOCKS_MAX: Final = 65_536
#: The memory that an empty copy takes, in blocks.
_COPY_BLOCKS: Final = 16

#: All values of the flags byte that mark an entry as a tombstone.
_DEAD_FLAGS: Final = bytes([flags for flags in range(256) if flags & TOMBSTONE])


def live_count(entries: Sequence[bytes]) -> int:
    """Return how many of these index entries are not tombstones."""
    flags = b"".join(entries)[ENTRY_FLAGS::ENTRY_BYTES]
    return len(flags.translate(None, _DEAD_FLAGS))


class KeyBlocks:
    """A reader's cache of the per-block key counts, reused across transactions.

    Invariant: block i covers the index keys from ``_starts[i]`` up to ``_starts[i + 1]``. The last block has no upper
    bound.
    """

    __slots__ = ("_changed", "_live", "_past", "_past_blocks", "_sizes", "_starts", "_version")

    def __init__(self) -> None:
        self._forget()
        #: The copy for each revision and range end, and its initial size. The least recently used comes first.
        self._past: dict[tuple[Revision, bytes | None], tuple[KeyBlocks, int]] = {}
        self._past_blocks = 0

    def _forget(self) -> None:
        #: The version number of the loaded counts, or 0 if there are no valid counts.
        self._version = 0
        self._starts: list[bytes] = [FIRST]
        self._live: list[int] = [UNCOUNTED]
        self._sizes: list[int] = [0]
        self._changed: list[Revision] = [0]

    def refresh(self, transaction: ReadTransaction | WriteTransaction, state: StoreState) -> None:
        """Reload the block counts if they have changed. ``state`` must be the store state in ``transaction``."""
        counted_at = transaction.table(Table.META).get(COUNTED_AT_KEY)
        index, version = (0, 0) if counted_at is None else COUNTED_AT.unpack(counted_at)
        if counted_at is None or index != state.consistent_index:
            self._forget()
        elif version != self._version:
            self._load(transaction, version)

    def _load(self, transaction: ReadTransaction | WriteTransaction, version: int) -> None:
        blocks = list(transaction.table(Table.COUNT).scan(FIRST, None))
        if not blocks:
            # Version 0.1.0 drops the COUNT table when it defragments the store.
            self._forget()
            return
        self._version = version
        numbers = struct.unpack(f">{'qQQ' * len(blocks)}", b"".join([value for _, value in blocks]))
        self._starts = [start for start, _ in blocks]
        self._live = list(numbers[::3])
        self._sizes = list(numbers[1::3])
        self._changed = list(numbers[2::3])

    def kept(self, revision: Revision | None, start: bytes, stop: bytes | None) -> KeyBlocks | None:
        """Return the copy that covers ``[start, stop)`` at ``revision``, if any. It needs no `refresh`."""
        if revision is None or (found := self._past.pop((revision, stop), None)) is None:
            return None
        self._past[revision, stop] = found
        return found[0] if start >= found[0]._starts[0] else None

    def at(self, revision: Revision | None, start: bytes, stop: bytes | None) -> KeyBlocks:
        """Return the blocks with which to count ``[start, stop)`` at ``revision``, which may be a new copy."""
        first = bisect_right(self._starts, start) - 1
        end = len(self._starts) if stop is None else bisect_left(self._starts, stop)
        if revision is None or end - first < 2:
            return self
        copy, size = self._copy(revision, first, end, stop), end - first + _COPY_BLOCKS
        self._past_blocks += size - self._past.pop((revision, stop), (copy, 0))[1]
        while self._past and self._past_blocks > _PAST_BLOCKS_MAX:
            self._past_blocks -= self._past.pop(next(iter(self._past)))[1]
        self._past[revision, stop] = copy, size
        return copy

    def _copy(self, revision: Revision, first: int, end: int, stop: bytes | None) -> KeyBlocks:
        copy = _PastBlocks()
        copy._starts = self._starts[first:end]
        copy._live = [
            self._live[at] if self._changed[at] <= revision else UNCOUNTED
            for at in range(first, end)
        ]
        if stop is not None:
            # The last block is cut off at the range's end.
            copy._live[-1] = UNCOUNTED
            copy._starts.append(stop)
            copy._live.append(UNCOUNTED)
        copy._changed = [0] * len(copy._live)
        return copy

    def record(self, start: bytes, end: bytes | None, live: int) -> None:
        """Note the result of a scan of ``[start, end)``. Only a copy for one revision has a use for it."""

    def sum_full_blocks(
        self, place: bytes, stop: bytes | None, revision: Revision | None
    ) -> tuple[int, bytes | None, bytes | None]:
        """Sum the stored counts of the leading blocks that lie entirely within ``[place, stop)``.

        Returns:
            The number of live keys in those blocks at ``revision`` (None means the current revision), followed by the
            start and end of the next subrange to scan. The start is None if the entire range has been counted.
        """
        starts = self._starts
        first = bisect_left(starts, place)
        # The block that contains `stop` extends beyond the range.
        last = len(starts) if stop is None else bisect_right(starts, stop) - 1
        if first >= last:
            return 0, place, stop
        if starts[first] != place:
            return 0, place, starts[first]
        total = 0
        for position in range(first, last):
            live = self._live[position]
            if live < 0 or (revision is not None and self._changed[position] > revision):
                return total, starts[position], self._end(position)
            total += live
        rest = None if last == len(starts) or starts[last] == stop else starts[last]
        return total, rest, stop

    def without_empty_edges(
        self, start: bytes, stop: bytes | None, revision: Revision | None
    ) -> tuple[bytes, bytes | None] | None:
        """Trim empty blocks from both ends of ``[start, stop)``. Return None if none of its blocks has live keys."""
        starts = self._starts
        first = max(0, bisect_right(starts, start) - 1)
        last = len(starts) - 1 if stop is None else bisect_left(starts, stop) - 1
        while first <= last and self._is_empty(first, revision):
            first += 1
        if first > last:
            return None
        while self._is_empty(last, revision):
            last -= 1
        end = self._end(last)
        is_cut = end is not None and (stop is None or end < stop)
        return max(start, starts[first]), end if is_cut else stop

    def _is_empty(self, position: int, revision: Revision | None) -> bool:
        is_known = revision is None or self._changed[position] <= revision
        return is_known and self._live[position] == 0

    def _end(self, position: int) -> bytes | None:
        """Return a block's upper bound, or None for the last block."""
        return self._starts[position + 1] if position + 1 < len(self._starts) else None


class _PastBlocks(KeyBlocks):
    """The blocks of one range at one revision. Those that were uncounted are filled in as they are scanned."""

    __slots__ = ()

    def record(self, start: bytes, end: bytes | None, live: int) -> None:
        """Store the count if the scan began with a block. If it ended earlier, the rest becomes a new block."""
        position = bisect_right(self._starts, start) - 1
        if self._starts[position] != start or self._live[position] != UNCOUNTED:
            return
        block_end = self._end(position)
        if end == block_end:
            self._live[position] = live
        elif end is not None and (block_end is None or end < block_end):
            self._starts.insert(position + 1, end)
            self._live.insert(position, live)
            self._changed.append(0)
