"""Tracks key and byte usage for each limit, and rejects writes that would exceed a limit.

All keys in a limit's spans count toward the limit, regardless of who wrote them. A prefix limit is enforced for all
users, whereas a user limit is enforced only for that user's writes.

Only the latest value of each key counts toward a limit. History is excluded because all members must compute the same
usage, but they compact at different times.

Keys that already exist when a limit is set are counted in slices, one slice per log entry, so that counting a large
prefix does not block other requests. `UsageCounter.resume_key` tracks the progress of this scan, and is the same on all
members at a given log index::

    keys below /a/     /a/1   /a/2   /a/3   /a/4   /a/5
                       counted       ▲ place: later keys are counted when the scan reaches them

    put /a/1           is counted immediately
    put /a/4           is not counted yet, because the scan will pick up its latest value
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.interval import IntervalSet
from zetcd.core.mvcc.revision import ENTRY_FLAGS, TOMBSTONE, entry_bound
from zetcd.core.mvcc.slices import Slicer, live_slices
from zetcd.core.mvcc.span_map import Span, SpanMap
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.errors import LimitReached
from zetcd.messages.kv import DeleteRangeRequest, PutRequest
from zetcd.messages.limits import Holder

#: Size limits for one slice of the initial usage count. They must be the same on all members and in all versions. They
#: do not limit how long a slice takes, because it may also have to skip any number of compacted tombstones that have
#: not been removed yet.
SLICE_KEYS: Final = 10_000
SLICE_BYTES: Final = 16 * 1024 * 1024


def holder_text(holder: Holder) -> str:
    """Describe the user or prefix that a limit applies to, for use in an error message."""
    user, prefix = holder
    return f"for user {user}" if user else f"below {prefix.decode('utf-8', 'backslashreplace')}"


class UsageCounter:
    """Tracks the number of keys and bytes in use under one limit, along with the maximums allowed."""

    __slots__ = (
        "bytes_max",
        "holder",
        "keys",
        "keys_max",
        "resume_key",
        "skips_compacted",
        "spans",
        "stored_bytes",
    )

    def __init__(
        self,
        holder: Holder,
        spans: list[Span],
        *,
        keys: int = 0,
        stored_bytes: int = 0,
        resume_key: bytes | None = None,
        skips_compacted: bool = False,
    ) -> None:
        """Initialize the counts. ``resume_key`` is the next index key to count, or None if counting is complete."""
        self.holder = holder
        #: The non-overlapping spans that the limit covers, in ascending order.
        self.spans = spans
        #: The maximum number of keys and bytes allowed. A value of 0 means unlimited.
        self.keys_max = 0
        self.bytes_max = 0
        self.keys = keys
        self.stored_bytes = stored_bytes
        self.resume_key = resume_key
        #: Whether the initial usage count ignores compacted tombstones, which some members may already have removed.
        #: This is False only for prefix limits that were set under log version 1.
        self.skips_compacted = skips_compacted or bool(holder[0])

    def check(self, keys: int, size: int) -> None:
        """Check that adding keys or bytes would not exceed the limit. Reducing usage is always allowed.

        Raises:
            LimitReached: the limit would be exceeded.
        """
        if 0 < self.keys_max < self.keys + keys and keys > 0:
            self._refuse("keys", self.keys, self.keys_max, keys)
        if 0 < self.bytes_max < self.stored_bytes + size and size > 0:
            self._refuse("bytes", self.stored_bytes, self.bytes_max, size)

    def _refuse(self, what: str, used: int, allowed: int, more: int) -> None:
        shown = holder_text(self.holder)
        raise LimitReached(
            f"{used} of {allowed} {what} {shown} are in use, and this request requires {more} more; delete some "
            "keys first"
        )


class UsageTracker:
    """Tracks and enforces a store's key and byte limits.

    Invariant: a counter includes a live key if and only if the key is in one of its spans and the index key precedes
    ``place``.
    """

    __slots__ = ("_by_span", "_counters", "changed_counters", "is_counting")

    def __init__(self, counters: Iterable[UsageCounter] = ()) -> None:
        self._counters = {each.holder: each for each in counters}
        self._by_span = SpanMap([(span, use) for use in self.counters for span in use.spans])
        #: Whether the initial count of existing keys is still in progress for any limit.
        self.is_counting = any(each.resume_key is not None for each in self._counters.values())
        #: The usage counts that have unsaved changes.
        self.changed_counters: dict[Holder, UsageCounter] = {}

    @property
    def counters(self) -> list[UsageCounter]:
        """The usage for each limit, sorted with prefix limits before user limits."""
        return [self._counters[holder] for holder in sorted(self._counters)]

    def record(self, key: bytes, before: int, after: int) -> None:
        """Update the usage counts after a key-value pair changes size. A size of 0 means that the key is absent."""
        place = index_key(key)
        for use in self._by_span.matching(place):
            if use.resume_key is None or place < use.resume_key:
                use.keys += (after > 0) - (before > 0)
                use.stored_bytes += after - before
                self.changed_counters[use.holder] = use

    def check(
        self,
        view: View,
        puts: Sequence[PutRequest],
        deletes: Sequence[DeleteRangeRequest] = (),
        user: str = "",
        slicer: Slicer | None = None,
    ) -> None:
        """Check that the combined effect of these writes by ``user`` would not exceed any limit.

        Raises:
            LimitReached: a limit would be exceeded. The error message identifies the limit.
        """
        growth: dict[Holder, tuple[int, int]] = {}
        for put in puts:
            if uses := self._limits_for(put.key, user):
                entry = view.entry(put.key)
                before = 0 if entry is None else view.stored_bytes(entry)
                after = before if put.ignore_value else len(put.key) + len(put.value)
                _grow(growth, uses, int(not before), after - before)
        if not growth:
            return
        if deletes:
            self._shrink(view, growth, deletes, user, slicer or Slicer())
        for holder, (keys, size) in growth.items():
            self._counters[holder].check(keys, size)

    def _shrink(
        self,
        view: View,
        growth: dict[Holder, tuple[int, int]],
        deletes: Sequence[DeleteRangeRequest],
        user: str,
        slicer: Slicer,
    ) -> None:
        """Subtract the deleted keys from ``growth``, counting each key once even if the ranges overlap."""
        deleted = IntervalSet()
        for each in deletes:
            deleted.add(each.key, each.range_end)
        for start, end in deleted.ranges():
            for found in live_slices(view, start, end, slicer):
                for key, entry in found:
                    if uses := self._limits_for(key, user):
                        _grow(growth, uses, -1, -view.stored_bytes(entry))

    def _limits_for(self, key: bytes, user: str) -> list[UsageCounter]:
        """Return the limits that apply when ``user`` writes to ``key``."""
        return [
            use for use in self._by_span.matching(index_key(key)) if use.holder[0] in ("", user)
        ]

    def count_slice(
        self,
        view: View,
        keys_max: int = SLICE_KEYS,
        bytes_max: int = SLICE_BYTES,
        slicer: Slicer | None = None,
    ) -> None:
        """Count the next slice of keys that existed before their limit was set.

        All members must count exactly the same slice.
        """
        keys_left, bytes_left = keys_max, bytes_max
        for place, uses in self._scans():
            if keys_left > 0 and bytes_left > 0:
                entries = _entries(view, uses[0], place, slicer or Slicer())
                scanned, size = _count(view, uses, entries, keys_left, bytes_left)
                keys_left -= scanned
                bytes_left -= size
                self.changed_counters.update({use.holder: use for use in uses})
        self.is_counting = any(use.resume_key is not None for use in self._counters.values())

    def _scans(self) -> list[tuple[bytes, list[UsageCounter]]]:
        """Group the limits whose initial counts can share a scan, and return each group with its next index key."""
        scans: dict[tuple[bytes, bool, tuple[Span, ...]], list[UsageCounter]] = {}
        for use in self.counters:
            if use.resume_key is not None:
                scans.setdefault(
                    (use.resume_key, use.skips_compacted, tuple(use.spans)), []
                ).append(use)
        return [(scan[0], uses) for scan, uses in scans.items()]


def _grow(
    growth: dict[Holder, tuple[int, int]], uses: list[UsageCounter], keys: int, size: int
) -> None:
    for use in uses:
        known = growth.get(use.holder, (0, 0))
        growth[use.holder] = (known[0] + keys, known[1] + size)


def _count(
    view: View, uses: list[UsageCounter], entries: Iterator[IndexHit], keys_max: int, bytes_max: int
) -> tuple[int, int]:
    """Count ``entries`` toward ``uses``. Return the number of keys scanned and the total size of the live ones."""
    scanned = keys = size = 0
    following: bytes | None = None
    for place, entry in entries:
        scanned += 1
        if not entry[ENTRY_FLAGS] & TOMBSTONE:
            keys += 1
            size += view.stored_bytes(entry)
        if scanned == keys_max or size >= bytes_max:
            following = place + b"\0"
            break
    for use in uses:
        use.keys += keys
        use.stored_bytes += size
        use.resume_key = following
    return scanned, size


def _entries(view: View, use: UsageCounter, first: bytes, slicer: Slicer) -> Iterator[IndexHit]:
    """Yield the index keys that count toward a slice, with their newest entries, starting at ``first``."""
    compacted = entry_bound(max(view.state.compact_revision - 1, 0))
    for start, stop in use.spans:
        if stop is None or first < stop:
            for place, entry in view.index.scan(max(start, first), stop):
                slicer.record_work(1)
                if (
                    not use.skips_compacted
                    or entry < compacted
                    or not entry[ENTRY_FLAGS] & TOMBSTONE
                ):
                    yield place, entry
