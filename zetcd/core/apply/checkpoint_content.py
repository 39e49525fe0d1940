"""Defines the contents of a format 2 checkpoint, and rebuilds a store from such a checkpoint.

A checkpoint contains the revision records and the unversioned tables. The index, lease attachments and key counts are
rebuilt from the records when the checkpoint is loaded, so corruption in these derived tables is never carried over.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

import google_crc32c

from zetcd.core.apply.effects import hashed_part
from zetcd.core.apply.tables import ENCRYPTION_KEY, FORMER_KEYS_KEY, save_encryption_keys
from zetcd.core.checkpoint.blocks import Block
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.compression import plain_checksum, plain_size
from zetcd.core.mvcc.history import index_pair
from zetcd.core.mvcc.key_blocks import COUNTED_AT_KEY
from zetcd.core.mvcc.key_count import KeyCounts
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import lease_of
from zetcd.core.mvcc.revision import ENTRY_FLAGS, HAS_LEASE, record_key_of
from zetcd.core.mvcc.state import STATE_KEY, StoreState, load_state, pack_state
from zetcd.errors import CorruptCheckpoint

#: Tables that have no history. They must all be read in the same transaction to get a consistent view.
_UNVERSIONED: Final = (Table.META, Table.MEMBER, Table.ALARM, Table.AUTH, Table.LEASE)
#: META rows that are specific to one member's store file.
_LOCAL_KEYS: Final = (ENCRYPTION_KEY, FORMER_KEYS_KEY, COUNTED_AT_KEY)
_ROWS_PER_BLOCK: Final = 1_000
#: Maximum transaction size when loading a checkpoint. The limit is needed because LMDB buffers each transaction in
#: memory.
_TRANSACTION_BYTES: Final = 64 * 1024 * 1024
#: Per-row overhead added to the transaction size to account for one index page.
_ROW_COST_BYTES: Final = 4_096
#: Number of keys scanned per transaction when attaching keys to their leases.
_KEYS_PER_TRANSACTION: Final = 10_000
_ROW: Final = struct.Struct(">BHI")


def capture(transaction: ReadTransaction, state: StoreState, add: Callable[[Block], None]) -> None:
    """Pass the unversioned tables to ``add`` in blocks, substituting ``state`` for the saved store state."""
    for table in _UNVERSIONED:
        scan = transaction.table(table).scan(b"", None)
        while rows := list(islice(scan, _ROWS_PER_BLOCK)):
            if table is Table.META:
                rows = [
                    (key, pack_state(state) if key == STATE_KEY else value)
                    for key, value in rows
                    if key not in _LOCAL_KEYS
                ]
            add((int(table), rows))


class ContentDigest:
    """A SHA-256 digest of each row's table, key and CRC32C, excluding data that differs between members."""

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        #: Total uncompressed size of all keys and values, in bytes.
        self.content_bytes = 0

    def add(self, block: Block) -> None:
        table, rows = block
        if table == Table.REV:
            self.content_bytes += sum([len(key) + plain_size(record) for key, record in rows])
            sums = [(key, plain_checksum(record)) for key, record in rows]
        else:
            self.content_bytes += sum([len(key) + len(value) for key, value in rows])
            parts = [(key, hashed_part(Table(table), key, value)) for key, value in rows]
            sums = [(key, google_crc32c.value(part)) for key, part in parts if part is not None]
        self._hash.update(b"".join([_ROW.pack(table, len(key), crc) + key for key, crc in sums]))

    def digest(self) -> bytes:
        return self._hash.digest()


def load(blocks: Iterator[Block], backend: Backend, key_id: int) -> None:
    """Load a checkpoint into an empty store that has checksums enabled and is encrypted with key ``key_id``.

    Raises:
        CorruptCheckpoint: a block belongs to a table that should not appear in a checkpoint.
    """
    has_leases, is_done = False, False
    while not is_done:
        with backend.write() as transaction:
            size, is_done = 0, True
            for table, rows in blocks:
                has_leases = _add(transaction, table, rows) or has_leases
                size += sum([len(value) for _, value in rows]) + _ROW_COST_BYTES * len(rows)
                if size >= _TRANSACTION_BYTES:
                    is_done = False
                    break
    with backend.write() as transaction:
        save_encryption_keys(transaction, (key_id,))
        counts, state = KeyCounts(), load_state(transaction)
        while counts.has_step:
            counts.step(transaction)
            counts.save(transaction, state)
    start: bytes | None = b"\0" if has_leases else None
    while start is not None:
        with backend.write() as transaction:
            start = _attach_keys(transaction, start)


def _add(transaction: WriteTransaction, number: int, rows: list[tuple[bytes, bytes]]) -> bool:
    """Write a block's rows to the store, and return whether any of its records has a lease."""
    if number in _UNVERSIONED:
        table = transaction.table(Table(number))
        for key, value in rows:
            table.put(key, value)
        return False
    if number != Table.REV:
        raise CorruptCheckpoint(f"a block refers to unknown table {number}")
    append, add = transaction.table(Table.REV).append, transaction.table(Table.INDEX).add
    flags = 0
    for record_key, record in rows:
        append(record_key, record)
        place, entry = index_pair(record_key, record)
        add(place, entry)
        flags |= entry[ENTRY_FLAGS]
    return bool(flags & HAS_LEASE)


def _attach_keys(transaction: WriteTransaction, start: bytes) -> bytes | None:
    """Attach one batch of live keys to their leases, beginning at ``start``.

    Return the key at which to resume, or None if there are no more keys.
    """
    rev, lease_keys = transaction.table(Table.REV), transaction.table(Table.LEASE_KEYS)
    items = transaction.table(Table.INDEX).first_items(start, None, _KEYS_PER_TRANSACTION + 1)
    for place, entry in items[:_KEYS_PER_TRANSACTION]:
        if entry[ENTRY_FLAGS] & HAS_LEASE:
            record = rev.get(record_key_of(entry))
            assert record is not None, "an index entry refers to a missing record"
            lease_keys.add(pack_lease(lease_of(record)), place)
    return items[-1][0] if len(items) > _KEYS_PER_TRANSACTION else None
