"""Imports etcd's buckets into zetcd's tables. The input might be damaged or might not be an etcd store."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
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
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import lease_of, pack_header
from zetcd.core.mvcc.revision import (
    ENTRY_FLAGS,
    HAS_LEASE,
    TOMBSTONE,
    entry_of,
    pack_key,
    record_key_of,
)
from zetcd.core.mvcc.state import StoreState
from zetcd.errors import CorruptSnapshot, InvalidArgument

#: Number of records to import per step. Each step runs in its own transaction.
STEP_RECORDS: Final = 2_000
_STORAGE_VERSION_MAX: Final = (3, 7)
_REVISION_MAX: Final = 2**63 - 1


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """Options that control how revisions are adjusted during an import."""

    #: The amount to add to the latest revision, so that clients with caches never see a revision reused.
    bump_revision: int = 0
    #: Whether to mark the bumped revision as compacted, so that clients watching older revisions are notified.
    mark_compacted: bool = False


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


class Import:
    """Imports a file into empty tables incrementally. Call `step` until it returns the store's state.

    Alarms and members are not imported, because they belong to the old cluster.
    """

    def __init__(self, reader: BoltReader, backend: Backend, options: ImportOptions) -> None:
        """Prepare to import from ``reader``.

        Raises:
            CorruptSnapshot: the file is damaged.
            InvalidArgument: the file was written by a newer, unsupported version of etcd.
        """
        _check_version(reader)
        self._reader = reader
        self._backend = backend
        self._options = options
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
        records = self._reader.bucket(buckets.KEY)
        is_last = False
        while not is_last:
            with self._backend.write() as transaction:
                count = 0
                for key, value in islice(records, STEP_RECORDS):
                    self._add(transaction, decode_revision(key), decode_key_value(value))
                    count += 1
                    self.done_bytes += len(value)
            is_last = count < STEP_RECORDS
            yield None
        yield self._state()

    def _add(
        self, transaction: WriteTransaction, revision: BucketRevision, kv: StoredKeyValue
    ) -> None:
        """Import a record and its index entry, and update the key's lease attachment."""
        main, sub, is_tombstone = revision
        if not kv.key:
            # etcdutl leaves this placeholder record when it bumps the revision.
            self._last = revision
            return
        if not is_tombstone and (
            kv.mod_revision != main
            or not 0 < kv.create_revision <= main
            or not 0 < kv.version <= _REVISION_MAX
        ):
            raise CorruptSnapshot(
                f"the record stored at revision {main} is inconsistent (its mod revision is {kv.mod_revision})"
            )
        self._last = revision
        place = index_key(kv.key)
        lease_keys = transaction.table(Table.LEASE_KEYS)
        index, rev = transaction.table(Table.INDEX), transaction.table(Table.REV)
        before = index.find(place)
        if before is not None and before[ENTRY_FLAGS] & HAS_LEASE:
            record = rev.get(record_key_of(before))
            assert record is not None, "an index entry refers to a missing record"
            lease_keys.discard(pack_lease(lease_of(record)), place)
        # As in etcd, a key whose lease no longer exists keeps its lease id and never expires.
        lease = 0 if is_tombstone else kv.lease
        flags = TOMBSTONE if is_tombstone else HAS_LEASE if lease else 0
        create_revision, version = (0, 0) if is_tombstone else (kv.create_revision, kv.version)
        header = pack_header(create_revision, version, lease, flags, len(kv.key))
        rev.append(pack_key(main, sub), header + kv.key + (b"" if is_tombstone else kv.value))
        index.add(place, entry_of(main, sub, create_revision, version, flags))
        if lease:
            lease_keys.add(pack_lease(lease), place)

    def _state(self) -> StoreState:
        """Return the state of the imported store. The caller must fill in the log indices."""
        scheduled = self._compact_revision(buckets.SCHEDULED_COMPACT)
        finished = self._compact_revision(buckets.FINISHED_COMPACT)
        current = max(1, self._last.main, scheduled, finished)
        compact = max(scheduled, finished)
        if current + self._options.bump_revision > _REVISION_MAX:
            raise CorruptSnapshot(
                f"bumping revision {current} by the requested amount would exceed the maximum revision"
            )
        current += self._options.bump_revision
        if self._options.mark_compacted:
            compact = current
        return StoreState(
            current_revision=current,
            compact_revision=compact,
            compact_finished_revision=min(finished, compact),
            compact_next_main=finished,
        )

    def _compact_revision(self, key: bytes) -> Revision:
        packed = self._reader.get(buckets.META, key)
        return 0 if packed is None else decode_revision(packed).main
