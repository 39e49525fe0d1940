"""The running digest, a cumulative checksum of the effects of all applied entries.

At any given index, the digest is the same on all members.

After each entry, the digest is updated with that entry's writes (`zetcd.core.apply.effects`) and the current revision,
so it does not depend on how entries are grouped into transactions. The digest is stored in the META table and included
in checkpoints.

The digest starts at the entry that raises the cluster version to one that supports digests, and restarts when the
CORRUPT alarm is cleared. Data that is already in the store is added in *steps*, each of which reads the next few live
keys, leases or users. A step runs at the starting entry and at every internal batch that contains no requests. Because
steps are ordinary log entries, all members read the same rows at the same index, regardless of any writes or
compactions in between.

    index    10: version    11: put c    12: step    13: put a    14: step
    digest   a, b           + put c      + d, e      + put a      + f: complete
"""

from __future__ import annotations

import struct
from collections import deque
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index, Revision
from zetcd.core.apply.effects import Effects
from zetcd.core.apply.tables import DIGEST_KEY
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.revision import ENTRY_FLAGS, TOMBSTONE, entry_bound, record_key_of
from zetcd.core.mvcc.slices import Slicer
from zetcd.core.mvcc.state import StoreState
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import HashProgress, HashReply

#: Maximum number of rows per step, chosen so that a step takes a few milliseconds. This constant and the next three
#: affect the digest, so they must be the same on all members.
STEP_ROWS: Final = 256
#: Maximum number of bytes per step.
STEP_BYTES: Final = 1024 * 1024
#: Number of skipped keys that count as one row toward the per-step limit. The scan skips keys that were written after
#: the digest started. Giving them less weight lets the scan advance faster than clients can add keys.
_NEW_KEYS_PER_ROW: Final = 32
#: The tables to add to the digest, in the order in which they are scanned.
_TABLES: Final = (Table.MEMBER, Table.ALARM, Table.LEASE, Table.AUTH, Table.INDEX)
#: Number of past digests to keep in memory. This is enough for several seconds at the peak write rate.
KEPT_DIGESTS: Final = 65_536

#: Layout of the stored digest: index, digest value, start index, start revision and position in `_TABLES`, followed by
#: the next key to scan.
_ROW: Final = struct.Struct(">QIQQB")
_ENTRY: Final = struct.Struct(">QQ")
_TOTAL_MASK: Final = (1 << 61) - 1


class StoredDigest(NamedTuple):
    """The state of the digest as of the last entry applied to the store."""

    applied: Index
    value: int
    #: Index of the entry at which the digest started.
    begin_index: Index
    #: The revision at which the digest started. Steps add only keys written at or before this revision.
    begin_revision: Revision
    #: The table that the next step will read, as an index into `_TABLES`.
    position: int
    #: The key from which the next step resumes scanning.
    resume_key: bytes

    @property
    def is_complete(self) -> bool:
        """Whether all of the store's preexisting data has been added to the digest."""
        return self.position >= len(_TABLES)


def load_digest(transaction: ReadTransaction, applied: Index) -> StoredDigest | None:
    """Return the stored digest as of index ``applied``, or None if there is none."""
    packed = transaction.table(Table.META).get(DIGEST_KEY)
    if packed is None:
        return None
    index, value, begin_index, begin_revision, position = _ROW.unpack_from(packed)
    stored = StoredDigest(
        applied=index,
        value=value,
        begin_index=begin_index,
        begin_revision=begin_revision,
        position=position,
        resume_key=packed[_ROW.size :],
    )
    # A different index means that the digest is stale, because a release without digest support has applied entries
    # since it was saved.
    return stored if index == applied else None


class RunningDigest:
    """A store's running digest, including the changes made by the open transaction."""

    def __init__(self, transaction: ReadTransaction, applied: Index) -> None:
        stored = load_digest(transaction, applied)
        self.is_running: bool = stored is not None
        stored = stored or StoredDigest(
            applied=applied, value=0, begin_index=0, begin_revision=0, position=0, resume_key=b""
        )
        #: Effects of the entry that is being executed.
        self.effects = Effects()
        self._index = applied
        self._value = stored.value
        self._begin_index = stored.begin_index
        self._begin_revision = stored.begin_revision
        self._position = stored.position
        self._resume_key = stored.resume_key
        #: The digests of consecutive entries, ending with the entry at ``_index``.
        self._recent_digests: deque[int] = deque(
            [self._value] if self.is_running else [], KEPT_DIGESTS
        )

    def at(self, index: Index) -> int | None:
        """Return the digest as of the entry at ``index``, or None if it is unknown."""
        age = self._index - index
        return self._recent_digests[-1 - age] if 0 <= age < len(self._recent_digests) else None

    def respond(self, query: DigestQuery) -> HashReply:
        """Respond to a digest query from the leader."""
        value = self.at(query.index)
        progress = HashProgress.COMPACTED if value is None else HashProgress.DONE
        if query.index > self._index:
            progress = HashProgress.BEHIND
        return HashReply(query.to, query.sender, query.round_id, progress, value or 0)

    def begin(self, transaction: WriteTransaction, state: StoreState, slicer: Slicer) -> None:
        """Reset the digest and run its first step."""
        self.is_running = True
        self.effects.total = self._value = self._position = 0
        self._begin_index = self._index + 1
        self._begin_revision = state.current_revision
        self._resume_key = b""
        self.step(transaction, slicer)

    def end(self, transaction: WriteTransaction) -> None:
        """Stop updating the digest and delete it from the store."""
        self.is_running = False
        self._recent_digests.clear()
        transaction.table(Table.META).delete(DIGEST_KEY)

    def step(self, transaction: WriteTransaction, slicer: Slicer) -> None:
        """Add the next slice of preexisting rows to the digest."""
        while self.is_running and self._position < len(_TABLES):
            table = _TABLES[self._position]
            if table is Table.INDEX:
                following = self._hash_keys(transaction, slicer)
            else:
                following = self._hash_rows(transaction, table)
            if following is not None:
                self._resume_key = following
                return
            self._position += 1
            self._resume_key = b""

    def _hash_rows(self, transaction: WriteTransaction, table: Table) -> bytes | None:
        """Add rows from a table to the digest.

        Return the key to resume from, or None at the end of the table.
        """
        size = 0
        for rows, (key, value) in enumerate(transaction.table(table).scan(self._resume_key, None)):
            if rows == STEP_ROWS or size >= STEP_BYTES:
                return key
            size += self.effects.add(table, key, value)
        return None

    def _hash_keys(self, transaction: WriteTransaction, slicer: Slicer) -> bytes | None:
        """Like `_hash_rows`, but add the records of live keys to the digest."""
        records, old = transaction.table(Table.REV), entry_bound(self._begin_revision)
        work = size = 0
        for place, entry in transaction.table(Table.INDEX).scan(self._resume_key, None):
            slicer.record_work(1)
            # Tombstones must not affect the digest, because some members may already have removed them.
            if entry[ENTRY_FLAGS] & TOMBSTONE:
                continue
            if work >= STEP_ROWS * _NEW_KEYS_PER_ROW or size >= STEP_BYTES:
                return place
            work += 1 if entry < old else _NEW_KEYS_PER_ROW
            if entry >= old:
                record_key = record_key_of(entry)
                size += self.effects.add(Table.REV, record_key, records.get(record_key) or b"")
        return None

    def end_entry(self, index: Index, revision: Revision) -> None:
        """Update the digest with the effects of the entry at ``index`` and the resulting ``revision``."""
        self._index = index
        if self.is_running:
            packed = _ENTRY.pack(self.effects.total & _TOTAL_MASK, revision)
            self._value = google_crc32c.extend(self._value, packed)
            self._recent_digests.append(self._value)
        self.effects.total = 0

    def save(self, transaction: WriteTransaction) -> None:
        """Save the digest in the same transaction as the index of the last applied entry."""
        if self.is_running:
            head = _ROW.pack(
                self._index, self._value, self._begin_index, self._begin_revision, self._position
            )
            transaction.table(Table.META).put(DIGEST_KEY, head + self._resume_key)
