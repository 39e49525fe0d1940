"""Imports etcd's buckets into zetcd's tables. The input might be damaged or might not be an etcd store."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.common.version import minor_of
from zetcd.core.apply.tables import save_lease
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.buckets import BucketRevision, decode_revision
from zetcd.core.etcd_snapshot.protobuf import StoredKeyValue, decode_key_value, decode_lease
from zetcd.core.etcd_snapshot.users import import_users
from zetcd.core.lease import Lease
from zetcd.core.mvcc.backend import Backend, Table, WriteTransaction
from zetcd.core.mvcc.compression import head_of
from zetcd.core.mvcc.history import index_pair
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import lease_of, pack_header
from zetcd.core.mvcc.revision import ENTRY_FLAGS, HAS_LEASE, TOMBSTONE, pack_key, record_key_of
from zetcd.core.mvcc.state import StoreState
from zetcd.errors import CorruptSnapshot, InvalidArgument

#: Number of records to import per step. Each step runs in its own transaction.
STEP_RECORDS: Final = 2_000
_STORAGE_VERSION_MAX: Final = (3, 7)
_REVISION_MAX: Final = 2**63 - 1
#: A stream of record keys and records.
Rows = Iterator[tuple[bytes, bytes]]


def _check_version(reader: BoltReader) -> None:
    """Reject a file with a newer storage version, because any data added by that version would be lost.

    Releases before etcd 3.6 do not record a storage version.
    """
    text = (reader.get(buckets.META, buckets.STORAGE_VERSION) or b"")[:32].decode(
        "ascii", "replace"
    )
    found = minor_of(text)
    if found is not None and found > _STORAGE_VERSION_MAX:
        known = ".".join(map(str, _STORAGE_VERSION_MAX))
        raise InvalidArgument(
            f"the file uses etcd storage version {found[0]}.{found[1]}, but zetcd only supports versions up to "
            f"{known}. Upgrade zetcd, or downgrade the source etcd cluster to {known} first"
        )


def term_of(reader: BoltReader) -> int:
    """Return the file's last term, or 0 if it has none, as before etcd 3.5, or one that leaves no room for more."""
    term = int.from_bytes(reader.get(buckets.META, buckets.TERM) or b"", "big")
    return term if term < _REVISION_MAX // 2 else 0


def _record_of(revision: BucketRevision, kv: StoredKeyValue) -> bytes:
    if revision.is_tombstone:
        return pack_header(0, 0, 0, TOMBSTONE, len(kv.key)) + kv.key
    main, is_version = revision.main, 0 < kv.version <= _REVISION_MAX
    if kv.mod_revision != main or not 0 < kv.create_revision <= main or not is_version:
        raise CorruptSnapshot(
            f"the record stored at revision {main} is inconsistent (its mod revision is {kv.mod_revision})"
        )
    # As in etcd, a key whose lease no longer exists keeps its lease id and never expires.
    flags = HAS_LEASE if kv.lease else 0
    header = pack_header(kv.create_revision, kv.version, kv.lease, flags, len(kv.key))
    return header + kv.key + kv.value


def _add(transaction: WriteTransaction, rows: Rows) -> int:
    """Store records and their index entries, update the keys' lease attachments, and return the number of records."""
    lease_keys = transaction.table(Table.LEASE_KEYS)
    index, rev = transaction.table(Table.INDEX), transaction.table(Table.REV)
    count = 0
    for record_key, record in rows:
        place, entry = index_pair(record_key, record)
        before = index.find(place)
        if before is not None and before[ENTRY_FLAGS] & HAS_LEASE:
            former = rev.get(record_key_of(before))
            assert former is not None, "an index entry refers to a missing record"
            lease_keys.discard(pack_lease(lease_of(former)), place)
        rev.append(record_key, record)
        index.add(place, entry)
        if entry[ENTRY_FLAGS] & HAS_LEASE:
            lease_keys.add(pack_lease(lease_of(head_of(record))), place)
        count += 1
    return count


class Import:
    """Imports a file into empty tables incrementally. Call `step` until it returns the store's state.

    Alarms and members are not imported, because they belong to the old cluster.
    """

    def __init__(self, reader: BoltReader, backend: Backend) -> None:
        """Prepare to import from ``reader``.

        Raises:
            CorruptSnapshot: the file is damaged.
            InvalidArgument: the file was written by a newer, unsupported version of etcd.
        """
        _check_version(reader)
        self._reader = reader
        self._backend = backend
        #: A filter that may compress the records before the store would. Set it before the first step.
        self.compress: Callable[[Rows], Rows] = iter
        self._last = BucketRevision(0, 0)
        #: The total size of the records that have been imported.
        self.done_bytes = 0
        self._steps = self._run()

    def step(self) -> StoreState | None:
        """Import the next batch of records. After the last batch, return the store's state without saving it."""
        return next(self._steps)

    def _run(self) -> Iterator[StoreState | None]:
        with self._backend.write() as transaction:
            for key, value in self._reader.bucket(buckets.LEASE):
                lease = decode_lease(value)
                if lease.ttl < 0 or int.from_bytes(key, "big", signed=True) != lease.id:
                    raise CorruptSnapshot(
                        f"the record for lease {key!r} contains a different lease id"
                    )
                left = max(lease.remaining_ttl, 0)
                save_lease(
                    transaction, Lease(lease.id, lease.ttl, left, is_inherited=lease.is_inherited)
                )
            import_users(self._reader, transaction)
        yield None
        rows = self.compress(self._rows())
        is_last = False
        while not is_last:
            with self._backend.write() as transaction:
                is_last = _add(transaction, islice(rows, STEP_RECORDS)) < STEP_RECORDS
            yield None
        self._reader.confirm()
        yield self._state()

    def _rows(self) -> Rows:
        for key, value in self._reader.bucket(buckets.KEY):
            self._last = revision = decode_revision(key)
            kv = decode_key_value(value)
            self.done_bytes += len(value)
            # etcdutl leaves a placeholder record without a key when it bumps the revision.
            if kv.key:
                yield pack_key(revision.main, revision.sub), _record_of(revision, kv)

    def _state(self) -> StoreState:
        """Return the state of the imported store. The caller must fill in the log indices."""
        scheduled = self._compact_revision(buckets.SCHEDULED_COMPACT)
        finished = self._compact_revision(buckets.FINISHED_COMPACT)
        current = max(1, self._last.main, scheduled, finished)
        compact = max(scheduled, finished)
        return StoreState(
            current_revision=current,
            compact_revision=compact,
            compact_finished_revision=min(finished, compact),
            compact_next_main=finished,
        )

    def _compact_revision(self, key: bytes) -> Revision:
        packed = self._reader.get(buckets.META, key)
        return 0 if packed is None else decode_revision(packed).main
