"""Exports zetcd's tables as etcd buckets."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Final

from zetcd.common.version import CLUSTER_VERSION, STORAGE_VERSION
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.tables import load_conf_state, load_leases, load_members
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltWriter
from zetcd.core.etcd_snapshot.bolt.layout import PAGE_BYTES
from zetcd.core.etcd_snapshot.buckets import encode_revision
from zetcd.core.etcd_snapshot.protobuf import (
    StoredAlarm,
    StoredKeyValue,
    StoredLease,
    encode_alarm,
    encode_key_value,
    encode_lease,
    value_field_bytes,
)
from zetcd.core.etcd_snapshot.users import limits_bucket, role_pairs, state_pairs, user_pairs
from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.compression import decompressed, head_of, plain_size
from zetcd.core.mvcc.record import HEADER_BYTES, unpack_header
from zetcd.core.mvcc.revision import TOMBSTONE, unpack_key
from zetcd.core.mvcc.state import StoreState, load_state
from zetcd.errors import CorruptSnapshot
from zetcd.messages.cluster import Member

#: Number of records to export per step. A step takes about half a millisecond.
STEP_RECORDS: Final = 100
_BIG_ENDIAN_BYTES: Final = 8
#: A sequence of key-value pairs.
Pairs = Iterable[tuple[bytes, bytes]]


class Export:
    """Exports the store to a file incrementally. Call `step` until it returns the file size."""

    def __init__(
        self,
        transaction: ReadTransaction,
        pwrite: Callable[[bytes, int], object],
        state: StoreState | None = None,
        slices: Iterator[Pairs] | None = None,
    ) -> None:
        """Prepare to export from ``transaction``, which must remain open until the export is complete.

        The transaction may be closed immediately if ``slices`` supplies the records and ``state`` is the store state
        that corresponds to those records.
        """
        if slices is None:
            slices = _sliced(transaction.table(Table.REV).scan(b"", None))
        small = _small_buckets(transaction, state or load_state(transaction))
        self._steps = _write(BoltWriter(pwrite), small, slices, _add_records)

    def step(self) -> int | None:
        """Write the next batch of records. Return the file size once the export is complete."""
        return next(self._steps)


class ExportStream:
    """Produces a snapshot file from its first byte to its last, so that the file never has to be stored.

    The meta pages at the start of the file depend on all later pages. `measure` therefore lays out the file first,
    without decompressing any values. `chunks` must then be given the same records. Records may be compressed.
    """

    def __init__(self, transaction: ReadTransaction, state: StoreState) -> None:
        """Capture everything except the records. ``transaction`` may be closed afterward."""
        self._small = _small_buckets(transaction, state)
        self._meta_pages: list[bytes] = []

    def measure(self, slices: Iterator[Pairs]) -> Iterator[int | None]:
        """Yield None after each step, and finally the size of the file, including its digest."""
        writer = BoltWriter(lambda page, _: self._meta_pages.append(page), is_dry=True)
        for size in _write(writer, self._small, slices, _add_sizes):
            yield None if size is None else size + buckets.DIGEST_BYTES

    def chunks(self, slices: Iterator[Pairs]) -> Iterator[bytes]:
        """Yield the file in order, one chunk per step. A chunk may be empty.

        Raises:
            CorruptSnapshot: a record is damaged, or the records are not the ones that were measured.
        """
        pages = [page.ljust(PAGE_BYTES, b"\0") for page in self._meta_pages]
        meta_pages: list[bytes] = []

        def pwrite(content: bytes, offset: int) -> None:
            (meta_pages if offset < 2 * PAGE_BYTES else pages).append(content)

        digest = hashlib.sha256()
        for size in _write(BoltWriter(pwrite), self._small, slices, _add_records):
            if size is not None and meta_pages != self._meta_pages:
                raise CorruptSnapshot("the records changed after they were measured")
            chunk = b"".join(pages)
            pages.clear()
            digest.update(chunk)
            yield chunk
        yield digest.digest()


def _write(
    writer: BoltWriter,
    small: dict[bytes, list[tuple[bytes, bytes]]],
    slices: Iterator[Pairs],
    add_records: Callable[[BoltWriter, Pairs], None],
) -> Iterator[int | None]:
    """Write all buckets. Yield None after each step, and finally the size of the file."""
    for name in sorted([*small, buckets.KEY]):
        writer.begin_bucket(name)
        add = add_records if name == buckets.KEY else _add_pairs
        for pairs in slices if name == buckets.KEY else _sliced(iter(small[name])):
            add(writer, pairs)
            yield None
        writer.end_bucket()
    yield writer.finish()


def _small_buckets(
    transaction: ReadTransaction, state: StoreState
) -> dict[bytes, list[tuple[bytes, bytes]]]:
    """Return the contents of every bucket except the one that holds the records."""
    small = (
        (buckets.ALARM, _alarms(transaction)),
        (buckets.AUTH, state_pairs(transaction)),
        (buckets.AUTH_ROLES, role_pairs(transaction)),
        (buckets.AUTH_USERS, user_pairs(transaction)),
        (buckets.CLUSTER, [(buckets.CLUSTER_VERSION, CLUSTER_VERSION.encode())]),
        (buckets.LEASE, _leases(transaction)),
        (buckets.MEMBERS, _members(transaction)),
        (buckets.MEMBERS_REMOVED, []),
        (buckets.META, sorted(_meta(transaction, state))),
        *limits_bucket(transaction),
    )
    return {name: list(pairs) for name, pairs in small}


def _alarms(transaction: ReadTransaction) -> Pairs:
    alarms = load_alarms(transaction)
    encoded = (encode_alarm(StoredAlarm(each.member_id, each.alarm)) for each in alarms)
    return [(each, b"") for each in sorted(encoded)]


def _leases(transaction: ReadTransaction) -> Iterator[tuple[bytes, bytes]]:
    for lease in load_leases(transaction):
        stored = StoredLease(lease.id, lease.granted_ttl, lease.remaining_ttl, lease.is_inherited)
        yield lease.id.to_bytes(_BIG_ENDIAN_BYTES, "big", signed=True), encode_lease(stored)


def _members(transaction: ReadTransaction) -> Pairs:
    members = load_members(transaction).values()
    return sorted((b"%x" % each.id, _member_json(each)) for each in members)


def _sliced(pairs: Iterator[tuple[bytes, bytes]]) -> Iterator[Pairs]:
    while found := list(islice(pairs, STEP_RECORDS)):
        yield found


def _add_pairs(writer: BoltWriter, pairs: Pairs) -> None:
    for key, value in pairs:
        writer.add(key, value)


def _add_records(writer: BoltWriter, records: Pairs) -> None:
    for packed, stored in records:
        record = decompressed(stored)
        if record is None:
            raise CorruptSnapshot(f"record {packed.hex()} cannot be decompressed")
        key, value = _pair_of(packed, record)
        writer.add(key, value)


def _add_sizes(writer: BoltWriter, records: Pairs) -> None:
    for packed, stored in records:
        head = head_of(stored)
        key, value = _pair_of(packed, head)
        writer.add(key, value, value_field_bytes(plain_size(stored) - len(head)))


def _pair_of(packed: bytes, record: bytes) -> tuple[bytes, bytes]:
    """Convert an uncompressed record to a pair in etcd's key bucket."""
    main, sub = unpack_key(packed)
    create_revision, version, lease, flags, key_length = unpack_header(record)
    end = HEADER_BYTES + key_length
    key = record[HEADER_BYTES:end]
    if flags & TOMBSTONE:
        return encode_revision(main, sub, is_tombstone=True), encode_key_value(StoredKeyValue(key))
    kv = StoredKeyValue(key, create_revision, main, version, record[end:], lease)
    return encode_revision(main, sub), encode_key_value(kv)


def _meta(transaction: ReadTransaction, state: StoreState) -> Iterator[tuple[bytes, bytes]]:
    conf_state = load_conf_state(transaction)
    yield (
        buckets.CONF_STATE,
        json.dumps(
            {
                "voters": list(conf_state.voters),
                "learners": list(conf_state.learners),
                "auto_leave": False,
            },
            separators=(",", ":"),
        ).encode(),
    )
    yield buckets.CONSISTENT_INDEX, state.consistent_index.to_bytes(_BIG_ENDIAN_BYTES, "big")
    yield buckets.TERM, state.applied_term.to_bytes(_BIG_ENDIAN_BYTES, "big")
    yield buckets.STORAGE_VERSION, STORAGE_VERSION.encode()
    if state.compact_revision:
        yield buckets.SCHEDULED_COMPACT, encode_revision(state.compact_revision)
    if state.compact_finished_revision:
        yield buckets.FINISHED_COMPACT, encode_revision(state.compact_finished_revision)


def _member_json(member: Member) -> bytes:
    shown: dict[str, object] = {
        "id": member.id,
        "peerURLs": list(member.peer_urls),
        "name": member.name,
        "clientURLs": list(member.client_urls),
    }
    if member.is_learner:
        shown["isLearner"] = True
    return json.dumps(shown, separators=(",", ":")).encode()
