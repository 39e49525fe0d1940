"""Implements HashKV, a checksum of the keys at a given revision. It must be identical on all members.

The hash is a CRC-32C of the table name followed by the key and record of each included change, in revision order, up to
the requested revision. Which changes are included depends on when that revision was written:

    cluster version 0.4.0 or later         the latest change to each key that is live at the revision. Compaction
                                           does not affect this hash
    earlier, or with ``has_history``       all changes that survive the latest compaction, even if it is still
                                           running. This matches the hash computed by earlier releases

`HashKV` works in slices, each in a fresh read transaction, so that no transaction stays open for long.
"""

from __future__ import annotations

import struct
from itertools import islice
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Revision, Term
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.record import key_of, unpack_header
from zetcd.core.mvcc.revision import TOMBSTONE, entry_bound, pack_key, record_key_of, unpack_key
from zetcd.core.mvcc.state import StoreState, load_state
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted, FutureRev
from zetcd.messages.cluster import HashKVResponse
from zetcd.messages.kv import ResponseHeader

#: Number of bytes of record data to hash before ending a slice.
SLICE_BYTES_MAX: Final = 4 * 1024 * 1024
_NAME: Final = b"key"
#: The key in the META table under which two revisions are stored: the last revision whose hash includes history, and
#: the previous compact revision.
LIVE_HASH_KEY: Final = b"live_hash"
_LIVE_HASH: Final = struct.Struct(">QQ")


def begin_live_hash(transaction: WriteTransaction, state: StoreState) -> None:
    """Exclude history from the hashes of all future revisions, unless it is already excluded."""
    meta = transaction.table(Table.META)
    if meta.get(LIVE_HASH_KEY) is None:
        meta.put(LIVE_HASH_KEY, _LIVE_HASH.pack(state.current_revision, 0))


def end_live_hash(transaction: WriteTransaction) -> None:
    """Revert to the hashing method used by earlier releases, for all revisions."""
    transaction.table(Table.META).delete(LIVE_HASH_KEY)


def record_compaction(transaction: WriteTransaction, before: Revision) -> None:
    """Record ``before`` as the previous compact revision."""
    meta = transaction.table(Table.META)
    packed = meta.get(LIVE_HASH_KEY)
    if packed is not None:
        meta.put(LIVE_HASH_KEY, _LIVE_HASH.pack(_LIVE_HASH.unpack(packed)[0], before))


class HashResult(NamedTuple):
    """The result of a HashKV computation."""

    hash: int
    #: The store's compact revision. As in etcd, the previous compact revision is reported instead if the hash was
    #: requested at exactly the compact revision.
    compact_revision: Revision
    #: The last revision that the hash covers.
    hash_revision: Revision
    #: The store's current revision at the time the hash was completed.
    current_revision: Revision

    def response(self, raft_term: Term) -> HashKVResponse:
        """Build the response to a `HashKVRequest`."""
        header = ResponseHeader(self.current_revision, raft_term)
        return HashKVResponse(header, self.hash, self.compact_revision, self.hash_revision)


class HashKV:
    """Computes a hash of the store incrementally, one slice at a time.

    Invariants:
        - ``revision`` does not change after the first slice.
        - A hash that includes history is restarted if a compaction occurs during the computation, so the result always
          reflects a single point in time.
    """

    __slots__ = (
        "_compact_revision",
        "_crc",
        "_has_explicit_revision",
        "_has_history",
        "_next",
        "revision",
    )

    def __init__(self, revision: Revision = 0, *, has_history: bool = False) -> None:
        """Prepare to hash the store up to ``revision``.

        If ``revision`` is 0 or less, the hash uses the current revision as of the first slice.
        """
        #: The last revision to hash. If no revision was requested, this is 0 until the first slice runs.
        self.revision = max(revision, 0)
        self._has_explicit_revision = revision > 0
        self._has_history = has_history
        self._compact_revision: Revision = -1
        self._crc = 0
        self._next = b""

    def step(self, transaction: ReadTransaction, *, records_max: int) -> HashResult | None:
        """Hash the next batch of records. Return the result when finished, or None if there is more to do.

        Raises:
            FutureRev: the revision is newer than the current revision.
            Compacted: the revision has been compacted.
        """
        state = load_state(transaction)
        self.revision = self.revision or state.current_revision
        if self.revision > state.current_revision:
            raise FutureRev
        if self.revision < state.compact_revision:
            raise Compacted
        self._sync_with_store(transaction, state)
        takes_all = self._has_history and state.compact_finished_revision >= state.compact_revision
        view = View(transaction, state)
        stop = pack_key(self.revision + 1, 0)
        count = total = 0
        for record_key, record in islice(
            transaction.table(Table.REV).scan(self._next, stop), records_max
        ):
            count += 1
            total += len(record)
            if takes_all or self._is_included(view, record_key, record):
                self._crc = google_crc32c.extend(self._crc, record_key + record)
            self._next = record_key + b"\0"
            if total >= SLICE_BYTES_MAX:
                return None
        if count == records_max:
            return None
        return HashResult(self._crc, self._compact_revision, self.revision, state.current_revision)

    def _sync_with_store(self, transaction: ReadTransaction, state: StoreState) -> None:
        """Choose the hashing method on the first slice, and restart if a compaction has invalidated the hash.

        Compaction only affects hashes that include history.
        """
        packed = transaction.table(Table.META).get(LIVE_HASH_KEY)
        since, before = (self.revision, 0) if packed is None else _LIVE_HASH.unpack(packed)
        is_first = not self._next
        if is_first and self.revision <= since:
            self._has_history = True
        if is_first or (self._has_history and state.compact_revision != self._compact_revision):
            self._crc = google_crc32c.value(_NAME)
            self._next = pack_key(0, 0)
        is_before = self._has_explicit_revision and self.revision == state.compact_revision
        self._compact_revision = (
            before if is_before and not self._has_history else state.compact_revision
        )

    def _is_included(self, view: View, record_key: bytes, record: bytes) -> bool:
        """Return whether a change should be included in the hash."""
        main, _ = unpack_key(record_key)
        newest_at = self._compact_revision if self._has_history else self.revision
        if main > newest_at:
            return True
        if unpack_header(record)[3] & TOMBSTONE and (main < newest_at or not self._has_history):
            return False
        newest = view.index.seek_value(index_key(key_of(record)), entry_bound(newest_at))
        return newest is not None and record_key_of(newest) == record_key
