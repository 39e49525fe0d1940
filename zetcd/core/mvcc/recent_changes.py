"""Detects stale pages by tracking the writer's recent changes to the INDEX and LEASE_KEYS tables.

The INDEX and LEASE_KEYS tables have no checksums, and an old copy of a page appears intact even though it is missing
the latest changes. A member that used such a page while applying the log would diverge from the other members.

Invariant: this cache is used only to detect damage, never to serve reads, so eviction cannot affect any result.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from itertools import islice
from typing import Final

from zetcd.common.scalars import LeaseID
from zetcd.core.mvcc.backend import ReadTable
from zetcd.core.mvcc.revision import ENTRY_FLAGS, TOMBSTONE

#: Maximum number of keys to track. The same limit applies separately to leases. When it is exceeded, the older half is
#: evicted. With typical keys, the cache uses less than a megabyte.
CACHED_MAX: Final = 2_048


class RecentChanges:
    """Tracks a writer's recent changes across transactions. It becomes invalid if a transaction is aborted."""

    __slots__ = ("_attached", "_entries", "_sorted")

    def __init__(self) -> None:
        #: Maps each index key to its newest entry.
        self._entries: dict[bytes, bytes] = {}
        #: The keys of `_entries` in sorted order, or None until they are needed for a range check.
        self._sorted: list[bytes] | None = None
        #: A lower bound on the number of keys attached to each lease. Counts of 0 are not stored.
        self._attached: dict[LeaseID, int] = {}

    def record_write(self, place: bytes, entry: bytes) -> None:
        """Record the entry that was just written for an index key."""
        if self._entries.pop(place, None) is None and self._sorted is not None:
            insort(self._sorted, place)
        self._entries[place] = entry
        if len(self._entries) > CACHED_MAX:
            self._entries = dict(islice(self._entries.items(), CACHED_MAX // 2, None))
            self._sorted = None

    def record_attached(self, lease: LeaseID, keys: int) -> None:
        """Adjust a lease's attached key count by ``keys``, which is negative if keys were detached."""
        count = self._attached.pop(lease, 0) + keys
        if count > 0:
            self._attached[lease] = count
        if len(self._attached) > CACHED_MAX:
            self._attached = dict(islice(self._attached.items(), CACHED_MAX // 2, None))

    def check_entry(self, index: ReadTable, place: bytes, entry: bytes | None) -> None:
        """Raise `ReadTable.damaged` if the entry read from the index is not the one last written for its key.

        ``entry`` is None if the index has no entry for the key.
        """
        written = self._entries.get(place)
        if written is None or written == entry:
            return
        # A missing tombstone does not indicate damage, because compaction may have removed it.
        if entry is not None or not written[ENTRY_FLAGS] & TOMBSTONE:
            raise index.damaged("a recently written change is missing from the index")

    def check_range(
        self, index: ReadTable, start: bytes, stop: bytes | None, items: list[tuple[bytes, bytes]]
    ) -> None:
        """Check each cached key in ``[start, stop)`` against the ``items`` read from the index (see `check_entry`)."""
        places = self._sorted
        if places is None:
            places = self._sorted = sorted(self._entries)
        end = len(places) if stop is None else bisect_left(places, stop)
        within = places[bisect_left(places, start) : end]
        if within:
            found = dict(items)
            for place in within:
                self.check_entry(index, place, found.get(place))

    def check_lease(self, lease_keys: ReadTable, lease: LeaseID, keys: int) -> None:
        """Raise `ReadTable.damaged` if the table lists fewer keys for a lease than are known to be attached to it."""
        if self._attached.get(lease, 0) > keys:
            raise lease_keys.damaged(
                "a key that was attached to a lease is missing from the lease's key list"
            )
