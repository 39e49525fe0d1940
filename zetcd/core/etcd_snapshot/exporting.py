"""Exports zetcd's tables as etcd buckets."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Final

from zetcd.common.version import CLUSTER_VERSION, STORAGE_VERSION
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.tables import load_conf_state, load_leases, load_members
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltWriter
from zetcd.core.etcd_snapshot.bolt.writer import Gap
from zetcd.core.etcd_snapshot.buckets import encode_revision
from zetcd.core.etcd_snapshot.protobuf import (
    StoredAlarm,
    StoredKeyValue,
    StoredLease,
    encode_alarm,
    encode_around_value,
    encode_key_value,
    encode_lease,
)
from zetcd.core.etcd_snapshot.users import limits_bucket, role_pairs, state_pairs, user_pairs
from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.compression import head_of, is_compressed, plain_size
from zetcd.core.mvcc.record import HEADER_BYTES, unpack_header
from zetcd.core.mvcc.revision import TOMBSTONE, unpack_key
from zetcd.core.mvcc.state import StoreState, load_state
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
        gaps: list[Gap] | None = None,
    ) -> None:
        """Prepare to export from ``transaction``, which must remain open until the export is complete.

        The transaction may be closed immediately if ``slices`` supplies the records and ``state`` is the store state
        that corresponds to those records. Records that are still compressed become ``gaps`` (see `BoltWriter`).
        """
        self._transaction = transaction
        self._writer = BoltWriter(pwrite, gaps)
        state = state or load_state(transaction)
        if slices is None:
            slices = _sliced(transaction.table(Table.REV).scan(b"", None))
        small = (
            (buckets.ALARM, self._alarms()),
            (buckets.AUTH, state_pairs(transaction)),
            (buckets.AUTH_ROLES, role_pairs(transaction)),
            (buckets.AUTH_USERS, user_pairs(transaction)),
            (buckets.CLUSTER, [(buckets.CLUSTER_VERSION, CLUSTER_VERSION.encode())]),
            (buckets.LEASE, self._leases()),
            (buckets.MEMBERS, self._members()),
            (buckets.MEMBERS_REMOVED, []),
            (buckets.META, sorted(_meta(transaction, state))),
            *limits_bucket(transaction),
        )
        found = {name: _sliced(iter(list(pairs))) for name, pairs in small}
        self._steps = self._run({**found, buckets.KEY: slices})

    def step(self) -> int | None:
        """Write the next batch of records. Return the file size once the export is complete."""
        return next(self._steps)

    def _run(self, found: dict[bytes, Iterator[Pairs]]) -> Iterator[int | None]:
        for name in sorted(found):
            self._writer.begin_bucket(name)
            for pairs in found[name]:
                for key, value in pairs:
                    if name == buckets.KEY:
                        _add_record(self._writer, key, value)
                    else:
                        self._writer.add(key, value)
                yield None
            self._writer.end_bucket()
        yield self._writer.finish()

    def _alarms(self) -> Iterator[tuple[bytes, bytes]]:
        alarms = load_alarms(self._transaction)
        encoded = (encode_alarm(StoredAlarm(each.member_id, each.alarm)) for each in alarms)
        return iter([(each, b"") for each in sorted(encoded)])

    def _leases(self) -> Iterator[tuple[bytes, bytes]]:
        for lease in load_leases(self._transaction):
            stored = StoredLease(
                lease.id, lease.granted_ttl, lease.remaining_ttl, lease.is_inherited
            )
            yield lease.id.to_bytes(_BIG_ENDIAN_BYTES, "big", signed=True), encode_lease(stored)

    def _members(self) -> Iterator[tuple[bytes, bytes]]:
        members = load_members(self._transaction).values()
        return iter(sorted((b"%x" % each.id, _member_json(each)) for each in members))


def _sliced(pairs: Iterator[tuple[bytes, bytes]]) -> Iterator[Pairs]:
    while found := list(islice(pairs, STEP_RECORDS)):
        yield found


def _add_record(writer: BoltWriter, packed: bytes, record: bytes) -> None:
    main, sub = unpack_key(packed)
    head = head_of(record)
    create_revision, version, lease, flags, key_length = unpack_header(head)
    end = HEADER_BYTES + key_length
    kv = StoredKeyValue(head[HEADER_BYTES:end], create_revision, main, version, head[end:], lease)
    if flags & TOMBSTONE:
        revision = encode_revision(main, sub, is_tombstone=True)
        writer.add(revision, encode_key_value(StoredKeyValue(kv.key)))
    elif is_compressed(record):
        size = plain_size(record) - end
        before, after = encode_around_value(kv, size)
        writer.add(encode_revision(main, sub), before + after, Gap(len(before), size, record))
    else:
        writer.add(encode_revision(main, sub), encode_key_value(kv))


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
