"""Iterates over the live keys in a range, in ascending or descending order, in batches of limited cost.

Each batch visits a limited number of index keys, so it may be empty if all of those keys have been deleted. In that
case, the scan skips over blocks that contain only deleted keys (`key_blocks`). Long keys with a common prefix, called
their *head*, are indexed in hash order (`index_key`) and have to be sorted. Small groups are sorted within a batch, and
large groups use a `Sorter`.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from zetcd.core.mvcc.index_key import (
    LONG_BYTES,
    PLAIN_BYTES_MAX,
    TO_END,
    has_plain_bounds,
    scan_bounds,
)
from zetcd.core.mvcc.key_count import BLOCK_KEYS
from zetcd.core.mvcc.reading import BYTES_PER_WORK, SCANNED_KEYS_PER_WORK, ReadContext
from zetcd.core.mvcc.record import key_of
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.core.mvcc.sorter import Sorter, inverted, terminated, unterminated
from zetcd.core.mvcc.view import IndexHit

#: Maximum number of long keys in a batch. Each long key must be read from its record, and a record can be as large as
#: an entire request.
LONG_KEYS_MAX: Final = 16
#: Suffix that turns the common prefix of a group of long keys into an upper bound for the group's index keys.
_GROUP_END: Final = b"\xff" * (LONG_BYTES - PLAIN_BYTES_MAX + 1)
#: Number of keys that can be counted per unit of work by scanning the index.
_COUNTED_KEYS_PER_WORK: Final = 16
#: Number of keys that can be counted per unit of work by summing block counts.
_ADDED_KEYS_PER_WORK: Final = 16 * BLOCK_KEYS
#: Maximum number of keys to visit per step when counting at a past revision.
_PAST_KEYS_MAX: Final = 4 * BLOCK_KEYS
#: If a batch contains at least this many keys and all of them are deleted, the scan uses the block counts to skip
#: ahead.
_DEAD_KEYS_MIN: Final = LONG_KEYS_MAX // 2


class KeyScan:
    """A scan of the live keys in ``[key, range_end)``, at the revision specified by a `ReadContext`.

    Invariant: the keys left to scan are those in ``_group``, followed by the index keys in ``[_start, _stop)``.
    """

    def __init__(
        self, reading: ReadContext, key: bytes, range_end: bytes, *, is_descending: bool = False
    ) -> None:
        self._reading = reading
        self._key = key
        self._range_end = range_end
        self._is_descending = is_descending
        self._is_plain = has_plain_bounds(key, range_end)
        start, stop = scan_bounds(key, range_end)
        self._start: bytes = start
        self._stop: bytes | None = stop
        #: Limits the batch that follows one with long keys, so that few keys are read in vain. Otherwise, it is 0.
        self._next_keys_max = 0
        self._group: Sorter | None = None
        self._group_head = b""
        self._is_index_done = bool(range_end) and stop is not None and stop <= start
        #: Number of keys returned or counted so far.
        self.live_count = 0

    @property
    def is_done(self) -> bool:
        """Whether the scan is complete."""
        return self._is_index_done and self._group is None

    @property
    def next_index_key(self) -> bytes | None:
        """The index key at which an ascending scan will resume, or None while it is inside a group of long keys."""
        return self._start if self._group is None else None

    def take(self, keys_max: int) -> list[IndexHit]:
        """Visit up to ``keys_max`` more keys and return those that are live."""
        if self._group is not None:
            found = self._take_from_group(self._group, keys_max)
        elif self._range_end:
            found = self._take_from_index(keys_max)
        else:
            self._is_index_done = True
            entry = self._reading.view.entry(self._key, self._reading.revision)
            found = [] if entry is None else [(self._key, entry)]
        if self._range_end and not self._is_plain:
            found = [item for item in found if self._is_within(item[0])]
        self._reading.work += 1
        self.live_count += len(found)
        return found

    def skip(self, keys_max: int) -> None:
        """Count keys without returning them, visiting at most ``keys_max``. `take` must not be called afterward."""
        reading = self._reading
        if not self._range_end or not self._is_plain or self._group is not None:
            self.take(keys_max // SCANNED_KEYS_PER_WORK + 1)
            return
        is_past = self._is_past()
        if is_past:
            keys_max = min(keys_max, _PAST_KEYS_MAX)
        counted, following = reading.view.count_some(
            self._start, self._stop, reading.revision, keys_max
        )
        self.live_count += counted
        visited = keys_max if following is not None else min(counted, keys_max)
        if not is_past:
            visited //= _COUNTED_KEYS_PER_WORK
        reading.work += 1 + visited + counted // _ADDED_KEYS_PER_WORK
        if following is None:
            self._is_index_done = True
        else:
            self._start = following

    def _is_past(self) -> bool:
        """Return whether the scan reads a past revision, where each key may require a separate index lookup."""
        revision = self._reading.revision
        return revision is not None and revision < self._reading.view.state.current_revision

    def _is_within(self, key: bytes) -> bool:
        return key >= self._key and (self._range_end == TO_END or key < self._range_end)

    def _take_from_index(self, keys_max: int) -> list[IndexHit]:
        reading = self._reading
        wanted = keys_max
        if self._next_keys_max:
            wanted = max(LONG_KEYS_MAX, min(keys_max, self._next_keys_max))
        items = self._next_items(wanted)
        reading.work += len(items) if self._is_past() else len(items) // SCANNED_KEYS_PER_WORK
        is_end = len(items) < wanted
        long_at = [at for at, item in enumerate(items) if len(item[0]) > PLAIN_BYTES_MAX]
        self._next_keys_max = 0
        if long_at:
            if len(long_at) > LONG_KEYS_MAX:
                items, is_end = items[: long_at[LONG_KEYS_MAX]], False
            whole = items if is_end else _complete_groups(items)
            self._next_keys_max = len(items) * LONG_KEYS_MAX // min(len(long_at), LONG_KEYS_MAX)
            if not whole:
                if len(items) >= LONG_KEYS_MAX:
                    self._begin_group(items[0][0][:PLAIN_BYTES_MAX])
                return []
            items = whole
        self._is_index_done = is_end
        if items:
            self._advance_past(items[-1][0])
        found = reading.view.live_of(items, reading.revision)
        if not found and not is_end and len(items) >= _DEAD_KEYS_MIN:
            self._skip_empty_blocks()
        if long_at:
            return sorted(_with_full_keys(reading, found), reverse=self._is_descending)
        return found

    def _next_items(self, wanted: int) -> list[IndexHit]:
        """Return the next batch of index keys, each with its newest entry."""
        view = self._reading.view
        start = self._start
        stop = self._stop
        if self._is_descending:
            items = view.index.last_items(start, stop, wanted)
            if len(items) == wanted:
                start = items[-1][0]
        else:
            items = view.index.first_items(start, stop, wanted)
            if len(items) == wanted:
                stop = items[-1][0] + b"\0"
        if view.recent is not None:
            view.recent.check_range(view.index, start, stop, items)
        return items

    def _skip_empty_blocks(self) -> None:
        reading = self._reading
        left = reading.view.blocks().without_empty_edges(self._start, self._stop, reading.revision)
        if left is None:
            self._is_index_done = True
        else:
            # Truncate the block's start key, because `next_index_key` must not point into a group of long keys.
            self._start = max(self._start, left[0][:PLAIN_BYTES_MAX])
            self._stop = left[1]

    def _advance_past(self, place: bytes) -> None:
        """Move the scan past an index key."""
        if self._is_descending:
            self._stop = place
        else:
            self._start = place + b"\0"

    def _begin_group(self, head: bytes) -> None:
        reading = self._reading
        source = partial(_records_of_group, reading, head, self._is_descending)
        self._group = Sorter(source, reading, reading.sort_bytes_max // 4)
        self._group_head = head
        self._advance_past(head + (b"\0" if self._is_descending else _GROUP_END))

    def _take_from_group(self, group: Sorter, keys_max: int) -> list[IndexHit]:
        found: list[IndexHit] = []
        for record in group.take(keys_max):
            field = record[:-ENTRY_BYTES]
            tail = unterminated(inverted(field) if self._is_descending else field)
            found.append((self._group_head + tail, record[-ENTRY_BYTES:]))
        if group.is_done:
            self._group = None
        return found


def _complete_groups(items: list[IndexHit]) -> list[IndexHit]:
    """Drop the trailing group of long keys from a batch of index keys, because the group may be incomplete."""
    head, end = items[-1][0][:PLAIN_BYTES_MAX], len(items)
    while end and len(items[end - 1][0]) > PLAIN_BYTES_MAX and items[end - 1][0].startswith(head):
        end -= 1
    return items[:end]


def _with_full_keys(reading: ReadContext, found: list[IndexHit]) -> list[IndexHit]:
    whole: list[IndexHit] = []
    for place, entry in found:
        if len(place) > PLAIN_BYTES_MAX:
            record = reading.view.record(place, entry)
            reading.work += 2 + len(record) // BYTES_PER_WORK
            place = key_of(record)
        whole.append((place, entry))
    return whole


def _records_of_group(
    reading: ReadContext, head: bytes, is_descending: bool
) -> Iterator[list[bytes]]:
    """Yield sort records for the live long keys that start with ``head``.

    Each sort record consists of the part of the key after the prefix, followed by the key's index entry.
    """
    start = head + b"\0"
    while True:
        items = reading.view.index.first_items(start, head + _GROUP_END, LONG_KEYS_MAX)
        if not items:
            return
        start = items[-1][0] + b"\0"
        reading.work += len(items)
        records: list[bytes] = []
        for key, entry in _with_full_keys(reading, reading.view.live_of(items, reading.revision)):
            field = terminated(key[PLAIN_BYTES_MAX:])
            records.append((inverted(field) if is_descending else field) + entry)
        yield records
