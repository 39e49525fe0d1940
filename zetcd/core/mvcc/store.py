"""Applies puts and deletes to the store, one main revision at a time.

A `StoreWriter` is tied to one backend write transaction and executes many requests within it. The changes made by a
request form a *group*, which is closed by calling `end`. All changes in a group share a main revision, and an empty
group does not consume a revision. The writer performs no validation. Callers must reject an invalid request before
making any changes, so that a failed request has no effect.
"""

from __future__ import annotations

from typing import Final, cast

from zetcd.common.scalars import LeaseID, Revision
from zetcd.core.mvcc.backend import Table, WriteTable, WriteTransaction
from zetcd.core.mvcc.budget import response_bytes
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.key_count import KeyCounts
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.lease_keys import lease_slices
from zetcd.core.mvcc.recent_changes import RecentChanges
from zetcd.core.mvcc.record import lease_of, pack_header
from zetcd.core.mvcc.responses import KeyList, ResponseCapacity
from zetcd.core.mvcc.revision import (
    ENTRY_FLAGS,
    HAS_LEASE,
    MAIN_MAX,
    SUB_MAX,
    TOMBSTONE,
    pack_entry,
    pack_key,
    unpack_entry,
)
from zetcd.core.mvcc.slices import BYTES_PER_KEY, Slicer, live_slices, value_batches
from zetcd.core.mvcc.state import StoreState
from zetcd.core.mvcc.usage import UsageTracker
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.messages.kv import DeleteRangeRequest, Event, EventType, KeyValue, PutRequest
from zetcd.messages.node import RevisionEvents

#: Maximum number of delete events that a transaction collects in memory. The watch actor reads any others from the
#: store.
LISTED_EVENTS_MAX: Final = 10_000
#: The number of bytes of deleted keys and reused values that counts as one extra event toward `LISTED_EVENTS_MAX`.
_LISTED_BYTES_PER_EVENT: Final = 1_024


class StoreWriter:
    """Applies changes to the store within a single write transaction.

    Invariants:
        - ``state.current_revision`` is the main revision of the last completed request that modified the store.
        - A change's sub-revision is the number of earlier changes in the same request, counting both ``events`` and
          ``unlisted``.
    """

    __slots__ = (
        "_append_record",
        "_counts",
        "_index",
        "_listable",
        "_recent",
        "_transaction",
        "deletes",
        "detached",
        "events",
        "response_capacity",
        "slicer",
        "state",
        "unlisted",
        "usage",
        "view",
    )

    def __init__(
        self,
        transaction: WriteTransaction,
        state: StoreState,
        counts: KeyCounts | None = None,
        slicer: Slicer | None = None,
        recent: RecentChanges | None = None,
    ) -> None:
        """Create a writer for ``transaction`` that updates ``state``, ``counts`` and ``recent`` in place.

        Key counts are maintained only if ``counts`` is given.
        """
        self._counts = counts or KeyCounts()
        self._recent = recent or RecentChanges()
        self._transaction = transaction
        self.state = state
        #: A view of the store that immediately reflects this writer's changes.
        self.view = View(transaction, state, self._counts, self._recent)
        self._index = cast(WriteTable, self.view.index)
        self._append_record = cast(WriteTable, self.view.rev).append
        #: The current request's changes, in sub-revision order.
        self.events: list[Event] = []
        #: Leases from which the current request has detached a key. They may still have other keys attached.
        self.detached: dict[LeaseID, None] = {}
        #: Number of changes in the current request that were omitted from ``events`` to save memory.
        self.unlisted = 0
        self._listable = LISTED_EVENTS_MAX
        #: Number of keys that this writer has deleted.
        self.deletes = 0
        #: Tracks all work that scales with the contents of the store.
        self.slicer = slicer or Slicer()
        #: The remaining space for key-value pairs in responses.
        self.response_capacity = ResponseCapacity()
        #: Tracks usage against the key and byte limits. None if no such limits are configured.
        self.usage: UsageTracker | None = None

    @property
    def _lease_keys(self) -> WriteTable:
        """The LEASE_KEYS table. It is opened on demand, because most transactions do not need it."""
        return self._transaction.table(Table.LEASE_KEYS)

    @property
    def revision(self) -> Revision:
        """The store revision as seen by the current request. It advances when the request makes its first change."""
        return self.state.current_revision + (1 if self.events or self.unlisted else 0)

    def end(self) -> RevisionEvents | None:
        """Finish the current request's revision and return its changes, or None if nothing changed.

        If any change was omitted from ``events`` to save memory, the returned event list is empty.
        """
        if self.unlisted:
            self.unlisted = 0
            self.events.clear()
        elif not self.events:
            return None
        self.state.current_revision += 1
        changes = RevisionEvents(self.state.current_revision, tuple(self.events))
        self.events.clear()
        self.detached.clear()
        return changes

    def put(self, key: bytes, value: bytes, lease: LeaseID, *, entry: bytes | None) -> None:
        """Write a key.

        Args:
            key: The full key.
            value: The new value.
            lease: The id of an existing lease to attach the key to, or 0 for no lease. The key is detached from its
                previous lease.
            entry: The key's newest index entry, even if it is a tombstone, or None if the key has no entries.
        """
        main = self.state.current_revision + 1
        sub = len(self.events) + self.unlisted
        flags = HAS_LEASE if lease else 0
        create_revision, version = main, 1
        place = index_key(key)
        if entry is None or entry[ENTRY_FLAGS] & TOMBSTONE:
            self._counts.created(place, main)
        else:
            _, _, create_revision, version, old_flags = unpack_entry(entry)
            version += 1
            if old_flags & HAS_LEASE:
                self._detach(place, entry)
        if self.usage is not None:
            before = self.view.stored_bytes(entry) if entry is not None and version > 1 else 0
            self.usage.record(key, before, len(key) + len(value))
        header = pack_header(create_revision, version, lease, flags, len(key))
        self._append_record(pack_key(main, sub), header + key + value)
        self._add_entry(
            place, pack_entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags)
        )
        if lease:
            self._lease_keys.add(pack_lease(lease), place)
            self._recent.record_attached(lease, 1)
        self.events.append(
            Event(EventType.PUT, KeyValue(key, create_revision, main, version, value, lease))
        )

    def execute_put(self, request: PutRequest) -> KeyValue | None:
        """Execute a validated put, and return the previous key-value pair if it was requested."""
        key = request.key
        entry = self.view.newest(index_key(key))
        if not (request.prev_kv or request.ignore_value or request.ignore_lease):
            self.put(key, request.value, request.lease, entry=entry)
            return None
        before = self.view.get(key)
        value, lease = request.value, request.lease
        if request.ignore_value:
            assert before is not None, (
                "a put with ignore_value for a missing key should have been rejected"
            )
            value = before.value
        if request.ignore_lease:
            assert before is not None, (
                "a put with ignore_lease for a missing key should have been rejected"
            )
            lease = before.lease
        self.put(key, value, lease, entry=entry)
        if before is None:
            return None
        self.slicer.record_work(len(before.value) // BYTES_PER_KEY)
        if request.ignore_value:
            self._listable -= len(value) // _LISTED_BYTES_PER_EVENT
            if self._listable < 0:
                self.events.pop()
                self.unlisted += 1
        is_wanted = request.prev_kv and self.response_capacity.reserve(response_bytes((before,)))
        return before if is_wanted else None

    def execute_delete_range(self, request: DeleteRangeRequest) -> tuple[int, object]:
        """Execute a validated delete as part of the current revision.

        Returns:
            The number of keys deleted and, if ``prev_kv`` is set, their previous key-value pairs (see
            `KeyList.finished`).
        """
        before = KeyList(self.response_capacity) if request.prev_kv else None
        count = 0
        for found in live_slices(self.view, request.key, request.range_end, self.slicer):
            if before is not None and not self.response_capacity.is_exceeded:
                for kvs in value_batches(self.view, found, self.slicer):
                    before.add(kvs)
            self.delete(found)
            count += len(found)
        return count, () if before is None else before.finished()

    def delete(self, found: list[IndexHit]) -> None:
        """Delete the given live keys in order."""
        main = self.state.current_revision + 1
        sub = len(self.events) + self.unlisted
        for key, entry in found:
            place = index_key(key)
            if entry[ENTRY_FLAGS] & HAS_LEASE:
                self._detach(place, entry)
            if self.usage is not None:
                self.usage.record(key, self.view.stored_bytes(entry), 0)
            self._append_record(
                pack_key(main, sub), pack_header(0, 0, 0, TOMBSTONE, len(key)) + key
            )
            self._add_entry(place, pack_entry(MAIN_MAX - main, SUB_MAX - sub, 0, 0, TOMBSTONE))
            self._counts.deleted(place, main)
            sub += 1
        self.deletes += len(found)
        size = sum([len(key) for key, _ in found])
        self._listable -= len(found) + size // _LISTED_BYTES_PER_EVENT
        if self._listable < 0:
            self.unlisted += len(found)
        else:
            self.events += [Event(EventType.DELETE, KeyValue(key, 0, main)) for key, _ in found]

    def keys_of_lease(self, lease: LeaseID) -> list[bytes]:
        """Return the keys attached to a lease, in sorted order."""
        return keys_of_lease(self.view, self._lease_keys.values(pack_lease(lease)))

    def has_keys(self, lease: LeaseID, count: int = 1) -> bool:
        """Return whether at least ``count`` keys are attached to a lease."""
        found = len(self._lease_keys.values_from(pack_lease(lease), b"\0", count))
        if found < count:
            self._recent.check_lease(self._lease_keys, lease, found)
        return found == count

    def delete_keys_of_lease(self, lease: LeaseID) -> int:
        """Delete all keys attached to a lease as part of the current revision, and return how many were deleted."""
        count = 0
        for keys in lease_slices(self.view, self._lease_keys, lease, self.slicer):
            found: list[IndexHit] = []
            for key in keys:
                entry = self.view.entry(key)
                if entry is None:
                    raise self._lease_keys.damaged(
                        "a lease's key list contains a key that does not exist"
                    )
                found.append((key, entry))
            self.delete(found)
            count += len(found)
        if self.has_keys(lease):
            raise self._lease_keys.damaged(
                "a lease's key list contains a key that is not attached to that lease"
            )
        return count

    def _add_entry(self, place: bytes, entry: bytes) -> None:
        self._index.add(place, entry)
        self._recent.record_write(place, entry)

    def _detach(self, place: bytes, entry: bytes) -> None:
        """Detach a key from its current lease."""
        lease = lease_of(self.view.record(place, entry))
        if not self._lease_keys.discard(pack_lease(lease), place):
            raise self._lease_keys.damaged(
                "a key is attached to a lease but is missing from that lease's key list"
            )
        self._recent.record_attached(lease, -1)
        self.detached[lease] = None


def keys_of_lease(view: View, places: list[bytes]) -> list[bytes]:
    """Convert index keys to full keys and return them in sorted order."""
    return sorted(view.full_key(place) for place in places)
