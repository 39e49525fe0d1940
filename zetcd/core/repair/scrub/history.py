"""Cross-checks the records, the index and the lease keys in both directions."""

from __future__ import annotations

from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.compression import head_of, plain_size
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.key_blocks import FIRST
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import HEADER_BYTES, lease_of, unpack_header
from zetcd.core.mvcc.revision import (
    ENTRY_FLAGS,
    HAS_LEASE,
    MAIN_MAX,
    SUB_MAX,
    TOMBSTONE,
    pack_entry,
    pack_key,
    record_key_of,
    unpack_entry,
    unpack_key,
)
from zetcd.core.mvcc.state import load_state
from zetcd.core.repair.scrub.rows import Finding, Walk
from zetcd.core.repair.scrub.totals import UsageSums


class RecordCheck(Walk):
    """Checks that every record has an index entry, and that every live key is attached to its lease."""

    def __init__(self, findings: list[Finding], start: bytes = FIRST) -> None:
        """Start at the first record whose key is at least ``start``."""
        super().__init__(Table.REV, findings, start)

    def begin_slice(self, transaction: ReadTransaction) -> None:
        self._index = transaction.table(Table.INDEX)
        self._attached = transaction.table(Table.LEASE_KEYS)
        self._revision = load_state(transaction).current_revision

    def visit(self, key: bytes, value: bytes) -> int:
        main, sub = unpack_key(key)
        create_revision, version, lease, flags, key_length = unpack_header(value)
        place = index_key(value[HEADER_BYTES : HEADER_BYTES + key_length])
        has_key = 0 < key_length <= len(value) - HEADER_BYTES
        if not has_key or main > self._revision or bool(lease) != bool(flags & HAS_LEASE):
            self.record_damage(
                f"the record at revision {main}.{sub} is invalid (the store is at revision {self._revision})"
            )
            return len(value)
        entry = pack_entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags)
        newest = self._index.find(place)
        if newest != entry:
            if newest is None or self._index.seek_value(place, entry) != entry:
                self.record_damage(f"revision {main}.{sub} has no index entry", Table.INDEX)
        elif lease and self._attached.seek_value(pack_lease(lease), place) != place:
            self.record_damage(
                f"the key written at revision {main}.{sub} is not attached to lease {lease:x}",
                Table.LEASE_KEYS,
            )
        return len(value)


class IndexEntryCheck(Walk):
    """Checks that every index entry has a matching record, and recomputes the usage for each limit."""

    def __init__(self, findings: list[Finding]) -> None:
        super().__init__(Table.INDEX, findings)
        self._sums: UsageSums | None = None

    def step(self, transaction: ReadTransaction, rows_max: int) -> bool:
        if self._sums is None:
            self._sums = UsageSums(transaction)
        self._sums.begin_slice(transaction)
        is_last = super().step(transaction, rows_max)
        # Report incorrect usage totals only if there is no other damage that could explain them.
        if is_last and not self.findings:
            self.findings += self._sums.findings()
        return is_last

    def begin_slice(self, transaction: ReadTransaction) -> None:
        self._rev = transaction.table(Table.REV).left_compressed()

    def visit(self, key: bytes, value: bytes) -> int:
        main, sub, create_revision, version, flags = unpack_entry(value)
        main, sub = MAIN_MAX - main, SUB_MAX - sub
        record = self._rev.find(pack_key(main, sub))
        if record is None:
            self.record_damage(f"the entry for revision {main}.{sub} has no record")
            return 0
        head = head_of(record)
        header = unpack_header(head)
        whole_key = head[HEADER_BYTES : HEADER_BYTES + header[4]]
        is_same = header[0] == create_revision and header[1] == version and header[3] == flags
        if not is_same or index_key(whole_key) != key:
            self.record_damage(f"the entry for revision {main}.{sub} does not match its record")
        elif self._sums is not None and self._sums.is_adding:
            self._sums.add(
                whole_key, main, 0 if flags & TOMBSTONE else plain_size(record) - HEADER_BYTES
            )
        return len(record)


class LeaseKeyCheck(Walk):
    """Checks that every key attached to a lease is live, and that its latest record refers to that lease."""

    def __init__(self, findings: list[Finding]) -> None:
        super().__init__(Table.LEASE_KEYS, findings)

    def begin_slice(self, transaction: ReadTransaction) -> None:
        self._attached = transaction.table(Table.LEASE_KEYS)
        self._index = transaction.table(Table.INDEX)
        self._rev = transaction.table(Table.REV)

    def visit(self, key: bytes, value: bytes) -> int:
        entry, record = self._index.find(value) if value else None, None
        if entry is not None and entry[ENTRY_FLAGS] & HAS_LEASE:
            record = self._rev.get(record_key_of(entry))
        if record is None or pack_lease(lease_of(record)) != key:
            self.record_damage(
                f"a key attached to lease {key.hex()} does not refer back to that lease"
            )
        elif self._attached.find(key) is None:
            self.record_damage(f"lease {key.hex()} cannot be looked up by its id")
        return len(record or b"")
