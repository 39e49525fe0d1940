"""Loads and saves non-key state: leases, members, the Raft membership and the store's identity."""

from __future__ import annotations

import struct
from collections.abc import Collection
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.common.scalars import Index, LeaseID, NodeID
from zetcd.common.version import LOG_VERSION_CLUSTER
from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.apply.fences import delete_fences
from zetcd.core.apply.standby_record import STANDBY_KEY, load_record, save_record
from zetcd.core.auth import has_budget, is_extended
from zetcd.core.lease import Lease
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.hash import LIVE_HASH_KEY
from zetcd.core.mvcc.lease_key import pack_lease, unpack_lease
from zetcd.errors import DataDirMismatch
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersion, Member
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.raft import ConfState
from zetcd.messages.standby import StandbyRecord

#: The newest supported schema version. A store with a newer version is rejected.
SCHEMA_VERSION: Final = 6
#: Schema version of a store that every release can open.
_OPEN_SCHEMA_VERSION: Final = 1
#: Schema version of a store that uses authentication or limits. It prevents version 0.1.0, which enforces neither, from
#: opening the store.
_GUARDED_SCHEMA_VERSION: Final = 2
#: Schema version of a store with encrypted data, which earlier releases would mistake for unencrypted records.
_ENCRYPTED_SCHEMA_VERSION: Final = 3
#: Schema version of a store with write rate limits, or with per-user limits on keys or bytes. Earlier releases would
#: not enforce these limits.
_EXTENDED_LIMITS_SCHEMA_VERSION: Final = 4
#: Schema version of a store with per-user budgets or connection limits, which version 0.2.0 would ignore.
_BUDGETS_SCHEMA_VERSION: Final = 5
#: Maps the cluster's log version to a schema version. Releases that predate a log version reject the corresponding
#: schema.
_CLUSTER_SCHEMA_VERSIONS: Final = {3: 5, 4: 6}

_CONF_STATE_KEY: Final = b"conf_state"
#: The META key that identifies the store's cluster and member.
IDENTITY_KEY: Final[bytes] = b"identity"
_LEASE: Final = struct.Struct(">QQ")
#: Lease flags. The flags byte and the owner are appended to the lease record, unless both are empty.
_ENDS_WITH_KEYS: Final = 1
_INHERITED: Final = 2
_MEMBER_KEY: Final = struct.Struct(">Q")
#: Prefix of the META keys that record removed members. Each key ends with the member id as 16 hex digits.
REMOVED_PREFIX: Final = b"removed/"
_REMOVED_STOP: Final = b"removed0"
#: Prefix of the META keys that store each member's capabilities as text. Version 0.1.0 never writes these keys.
LOG_VERSION_PREFIX: Final[bytes] = b"log_version/"
_LOG_VERSION_STOP: Final = b"log_version0"
#: The META key for the cluster version. It has the same form as the log version key of a member with id 0, so release
#: 0.3.0 ignores it during checks and drops it during a restore.
_CLUSTER_VERSION_KEY: Final = b"log_version/0000000000000000"
#: The META key that lists the ids of the store's encryption keys. The list can differ between members, because each
#: member encrypts its own store.
ENCRYPTION_KEY: Final = b"encryption_keys"
#: The META key that lists former encryption keys. The store no longer uses these keys, but they may still be needed to
#: read the log and checkpoints.
FORMER_KEYS_KEY: Final = b"former_encryption_keys"
#: The META key that marks a store as having checksums. Scans skip it.
CHECKSUMS_KEY: Final = b"\0checksums"
#: The META key for the running digest (`zetcd.core.apply.running_digest`).
DIGEST_KEY: Final = b"digest"


class Capabilities(NamedTuple):
    """The capabilities that a member has published."""

    #: The member's `zetcd.common.version.LOG_VERSION`, or 0 for version 0.1.0.
    log_version: int = 0
    #: The ids of the member's encryption keys, in ascending order.
    encryption_keys: tuple[int, ...] = ()


class Identity(Message, frozen=True):
    """Identifies the cluster and member that a store belongs to."""

    cluster_id: int
    member_id: NodeID
    schema_version: int = _OPEN_SCHEMA_VERSION


_MEMBER_DECODER: Final = decoder_of(Member)
_CONF_STATE_DECODER: Final = decoder_of(ConfState)
_IDENTITY_DECODER: Final = decoder_of(Identity)


def initialise(backend: Backend, identity: Identity, members: tuple[Member, ...]) -> bool:
    """Check that the store belongs to this member, or populate an empty store with the initial members.

    Args:
        backend: The storage backend.
        identity: This member's identity.
        members: The cluster's members at index 0. Any member that is not a learner is a voter.

    Returns:
        True if the store was empty.

    Raises:
        DataDirMismatch: the store belongs to another cluster or member, or its schema version is unsupported.
    """
    with backend.write() as transaction:
        meta = transaction.table(Table.META)
        stored = meta.get(IDENTITY_KEY)
        if stored is not None:
            _check_identity(_IDENTITY_DECODER.decode(stored), identity)
            return False
        meta.put(IDENTITY_KEY, encode(identity))
        for member in members:
            save_member(transaction, member)
        save_conf_state(transaction, conf_state_of(members))
        return True


def adopt(backend: Backend, identity: Identity) -> None:
    """Take ownership of a store restored from a checkpoint, which may have come from another member.

    Raises:
        DataDirMismatch: the store is empty, belongs to another cluster, or has an unsupported schema version.
    """
    with backend.write() as transaction:
        meta = transaction.table(Table.META)
        stored = meta.get(IDENTITY_KEY)
        if stored is None:
            raise DataDirMismatch("the store does not record which member it belongs to")
        given = _IDENTITY_DECODER.decode(stored)
        ours = replace(given, member_id=identity.member_id)
        _check_identity(ours, identity)
        meta.put(IDENTITY_KEY, encode(ours))
        # The former encryption keys are no longer needed, because they were last used before the checkpoint was
        # created.
        meta.delete(FORMER_KEYS_KEY)


def reset_for_new_cluster(
    transaction: WriteTransaction, identity: Identity, members: tuple[Member, ...]
) -> None:
    """Prepare a store for use by the first member of a new cluster, preserving keys, leases and users.

    Members, removed members, alarms, fences and the cluster role are discarded, because they belong to the old cluster.
    The token signing key is also discarded, because sharing it would let an administrator of either cluster gain admin
    access to the other. The new cluster's first leader generates a new signing key.
    """
    meta = transaction.table(Table.META)
    meta.delete(FORMER_KEYS_KEY)
    meta.delete(STANDBY_KEY)
    meta.delete(DIGEST_KEY)
    meta.delete(LIVE_HASH_KEY)
    delete_fences(transaction)
    gone = [
        (table, key)
        for table in (Table.MEMBER, Table.ALARM)
        for key, _ in transaction.table(table).scan(b"", None)
    ]
    gone += [(Table.META, key) for key, _ in meta.scan(REMOVED_PREFIX, _REMOVED_STOP)]
    gone += [(Table.META, key) for key, _ in meta.scan(LOG_VERSION_PREFIX, _LOG_VERSION_STOP)]
    for table, key in gone:
        transaction.table(table).delete(key)
    meta.put(IDENTITY_KEY, encode(identity))
    for member in members:
        save_member(transaction, member)
    save_conf_state(transaction, conf_state_of(members))
    users = WritableAuthTables(transaction)
    if users.state().token_key:
        users.save_state(replace(users.state(), token_key=b""))
    mark_schema(transaction)


def make_standby(
    transaction: WriteTransaction, source: int = 0, source_members: tuple[NodeID, ...] = ()
) -> None:
    """Mark a restored store as a standby by writing its `StandbyRecord`. Call this after `reset_for_new_cluster`."""
    users = AuthTables(transaction).state()
    save_record(
        transaction,
        StandbyRecord(
            is_standby=True,
            peer=source,
            users_revision=users.revision,
            users_enabled=users.is_enabled,
            source_members=source_members,
        ),
    )
    mark_schema(transaction)


def mark_schema(transaction: WriteTransaction) -> None:
    """Set the schema version so that the store can be opened only by releases that support its contents.

    The schema version depends on the cluster version, users, limits and encryption.
    """
    meta = transaction.table(Table.META)
    stored = meta.get(IDENTITY_KEY)
    if stored is not None:
        users = AuthTables(transaction)
        version = _OPEN_SCHEMA_VERSION
        log_version = load_cluster_version(transaction).log_version
        if has_checksums(transaction):
            version = _CLUSTER_SCHEMA_VERSIONS[max(log_version, LOG_VERSION_CLUSTER)]
        elif log_version:
            version = _CLUSTER_SCHEMA_VERSIONS[log_version]
        elif load_record(transaction).is_standby:
            # This standby has no cluster version yet. Lock out earlier releases, because they would accept writes.
            version = SCHEMA_VERSION
        elif any(has_budget(each) for each in users.limits()):
            version = _BUDGETS_SCHEMA_VERSION
        elif any(is_extended(each) for each in users.limits()):
            version = _EXTENDED_LIMITS_SCHEMA_VERSION
        elif load_encryption_keys(transaction):
            version = _ENCRYPTED_SCHEMA_VERSION
        elif users.state().is_enabled or any(True for _ in users.limits()):
            version = _GUARDED_SCHEMA_VERSION
        identity = replace(_IDENTITY_DECODER.decode(stored), schema_version=version)
        meta.put(IDENTITY_KEY, encode(identity))


def has_checksums(transaction: ReadTransaction | WriteTransaction) -> bool:
    """Return whether the store's values have checksums. Version 0.3.0 cannot read such values."""
    return transaction.table(Table.META).get(CHECKSUMS_KEY) is not None


def conf_state_of(members: tuple[Member, ...]) -> ConfState:
    """Build the Raft membership configuration from a member table."""
    return ConfState(
        voters=tuple(sorted(member.id for member in members if not member.is_learner)),
        learners=tuple(sorted(member.id for member in members if member.is_learner)),
    )


def load_members(transaction: ReadTransaction | WriteTransaction) -> dict[NodeID, Member]:
    """Return the members, keyed and sorted by id."""
    members = transaction.table(Table.MEMBER)
    return {
        _MEMBER_KEY.unpack(key)[0]: _MEMBER_DECODER.decode(packed)
        for key, packed in members.scan(b"", None)
    }


def save_member(transaction: WriteTransaction, member: Member) -> None:
    """Save a member to the member table."""
    transaction.table(Table.MEMBER).put(_MEMBER_KEY.pack(member.id), encode(member))


def delete_member(transaction: WriteTransaction, member_id: NodeID) -> None:
    """Delete a member from the member table."""
    transaction.table(Table.MEMBER).delete(_MEMBER_KEY.pack(member_id))


def load_removed(transaction: ReadTransaction | WriteTransaction) -> dict[NodeID, Member]:
    """Return the removed members, keyed and sorted by id."""
    meta = transaction.table(Table.META)
    removed = [
        _MEMBER_DECODER.decode(packed) for _, packed in meta.scan(REMOVED_PREFIX, _REMOVED_STOP)
    ]
    return {member.id: member for member in removed}


def save_removed(transaction: WriteTransaction, member: Member) -> None:
    """Permanently record that a member was removed."""
    transaction.table(Table.META).put(_removed_key(member.id), encode(member))


def delete_removed(transaction: WriteTransaction, member_id: NodeID) -> None:
    """Delete the removal record of a member that has been re-added."""
    transaction.table(Table.META).delete(_removed_key(member_id))


def load_capabilities(
    transaction: ReadTransaction | WriteTransaction,
) -> dict[NodeID, Capabilities]:
    """Return the capabilities that each member has published, keyed by member id."""
    meta = transaction.table(Table.META)
    stored = meta.scan(LOG_VERSION_PREFIX, _LOG_VERSION_STOP)
    return {
        int(key[len(LOG_VERSION_PREFIX) :], 16): _decode_capabilities(packed)
        for key, packed in stored
        if key != _CLUSTER_VERSION_KEY
    }


def _decode_capabilities(packed: bytes) -> Capabilities:
    words = packed.split()
    return Capabilities(int(words[0]), tuple([int(each, 16) for each in words[1:]]))


def save_capabilities(
    transaction: WriteTransaction, member_id: NodeID, abilities: Capabilities
) -> None:
    """Store a member's capabilities."""
    key = b"%s%016x" % (LOG_VERSION_PREFIX, member_id)
    words = [b"%d" % abilities.log_version, *[b"%x" % each for each in abilities.encryption_keys]]
    transaction.table(Table.META).put(key, b" ".join(words))


def load_cluster_version(transaction: ReadTransaction | WriteTransaction) -> ClusterVersion:
    """Return the cluster version."""
    packed = transaction.table(Table.META).get(_CLUSTER_VERSION_KEY)
    if packed is None:
        return ClusterVersion()
    words = [int(each) for each in packed.split()]
    return ClusterVersion(words[0], bool(words[1]), words[2], words[3])


def save_cluster_version(
    transaction: WriteTransaction, version: ClusterVersion, index: Index
) -> None:
    """Store the cluster version together with the applied index, which the previous release expects."""
    words = (version.log_version, version.is_downgrade, version.index, version.term, index)
    transaction.table(Table.META).put(_CLUSTER_VERSION_KEY, b"%d %d %d %d %d" % words)


def load_encryption_keys(transaction: ReadTransaction | WriteTransaction) -> tuple[int, ...]:
    """Return the ids of the encryption keys that may be required to read the store.

    An id of 0 denotes unencrypted records. The result is empty if the entire store is unencrypted.
    """
    packed = transaction.table(Table.META).get(ENCRYPTION_KEY)
    return () if packed is None else tuple([int(each, 16) for each in packed.split()])


def record_encryption_key(transaction: WriteTransaction, key_id: int) -> tuple[int, ...]:
    """Record that an encryption key is in use, and return the ids of all keys in use. Id 0 means unencrypted."""
    # A store that lists no encryption keys is unencrypted.
    noted = load_encryption_keys(transaction) or (0,)
    if key_id not in noted:
        noted = (*noted, key_id)
        save_encryption_keys(transaction, noted)
    return noted


def save_encryption_keys(transaction: WriteTransaction, ids: Collection[int]) -> None:
    """Store the ids of the encryption keys in use, in the form that `load_encryption_keys` returns."""
    if any(ids):
        transaction.table(Table.META).put(ENCRYPTION_KEY, b" ".join([b"%x" % each for each in ids]))
    else:
        transaction.table(Table.META).delete(ENCRYPTION_KEY)
    mark_schema(transaction)


def load_former_keys(transaction: ReadTransaction | WriteTransaction) -> dict[int, Index]:
    """Map each former encryption key id to the last index at which the store needed that key."""
    packed = transaction.table(Table.META).get(FORMER_KEYS_KEY) or b""
    pairs = [each.split(b":") for each in packed.split()]
    return {int(pair[0], 16): int(pair[1]) for pair in pairs}


def keep_only_key(transaction: WriteTransaction, key_id: int, index: Index) -> None:
    """Record that only one encryption key is needed after ``index``, and mark all others as former keys."""
    former = load_former_keys(transaction)
    for each in load_encryption_keys(transaction):
        if each not in (0, key_id):
            former[each] = index
    if former:
        words = [b"%x:%d" % (each, last) for each, last in former.items()]
        transaction.table(Table.META).put(FORMER_KEYS_KEY, b" ".join(words))
    save_encryption_keys(transaction, (key_id,))


def _removed_key(member_id: NodeID) -> bytes:
    return b"%s%016x" % (REMOVED_PREFIX, member_id)


def load_conf_state(transaction: ReadTransaction | WriteTransaction) -> ConfState:
    """Return the membership as of the consistent index."""
    packed = transaction.table(Table.META).get(_CONF_STATE_KEY)
    return ConfState() if packed is None else _CONF_STATE_DECODER.decode(packed)


def save_conf_state(transaction: WriteTransaction, conf_state: ConfState) -> None:
    """Save the Raft membership configuration."""
    transaction.table(Table.META).put(_CONF_STATE_KEY, encode(conf_state))


def load_leases(transaction: ReadTransaction | WriteTransaction) -> list[Lease]:
    """Return all leases, without loading their attached keys."""
    leases = transaction.table(Table.LEASE)
    return [_unpack_lease(key, packed) for key, packed in leases.scan(b"", None)]


def inherited_leases(
    transaction: ReadTransaction, start: bytes, count: int
) -> tuple[list[Lease], bytes | None]:
    """Return the inherited leases among ``count`` leases from the table key ``start``, and the next start, if any."""
    stored = transaction.table(Table.LEASE).first_items(start, None, count)
    flagged = [_unpack_lease(key, packed) for key, packed in stored if len(packed) > _LEASE.size]
    following = stored[-1][0] + b"\0" if len(stored) == count else None
    return [each for each in flagged if each.is_inherited], following


def load_lease(transaction: ReadTransaction, lease_id: LeaseID) -> Lease | None:
    """Return the lease with the given id, or None if it does not exist."""
    key = pack_lease(lease_id)
    packed = transaction.table(Table.LEASE).get(key)
    return None if packed is None else _unpack_lease(key, packed)


def _unpack_lease(key: bytes, packed: bytes) -> Lease:
    granted_ttl, remaining_ttl = _LEASE.unpack_from(packed)
    flags = packed[_LEASE.size] if len(packed) > _LEASE.size else 0
    owner = packed[_LEASE.size + 1 :].decode()
    return Lease(
        unpack_lease(key),
        granted_ttl,
        remaining_ttl,
        ends_with_keys=bool(flags & _ENDS_WITH_KEYS),
        owner=owner,
        is_inherited=bool(flags & _INHERITED),
    )


def without_remaining_ttl(packed: bytes) -> bytes:
    """Return a packed lease record with the remaining TTL field removed."""
    return packed[: _LEASE.size // 2] + packed[_LEASE.size :]


def save_lease(transaction: WriteTransaction, lease: Lease) -> None:
    """Save a lease to the lease table."""
    packed = _LEASE.pack(lease.granted_ttl, lease.remaining_ttl)
    flags = (_ENDS_WITH_KEYS if lease.ends_with_keys else 0) | (
        _INHERITED if lease.is_inherited else 0
    )
    if flags or lease.owner:
        packed += bytes([flags]) + lease.owner.encode()
    transaction.table(Table.LEASE).put(pack_lease(lease.id), packed)


def is_same_store(identity: bytes, other: bytes) -> bool:
    """Return whether two identity records refer to the same member, ignoring their schema versions."""
    stored = [_IDENTITY_DECODER.decode(each) for each in (identity, other)]
    return stored[0] == replace(stored[1], schema_version=stored[0].schema_version)


def _check_identity(stored: Identity, wanted: Identity) -> None:
    """Raise an error if the store does not belong to this member or has an unsupported schema version."""
    if not _OPEN_SCHEMA_VERSION <= stored.schema_version <= SCHEMA_VERSION:
        raise DataDirMismatch(
            f"store has schema version {stored.schema_version}, but this release supports versions up to "
            f"{SCHEMA_VERSION}"
        )
    if stored.cluster_id != wanted.cluster_id:
        raise DataDirMismatch(
            f"the store belongs to cluster {stored.cluster_id:x}, but this member belongs to cluster "
            f"{wanted.cluster_id:x}"
        )
    if stored.member_id != wanted.member_id:
        raise DataDirMismatch(
            f"the store belongs to member {stored.member_id:x}, but this is member {wanted.member_id:x}"
        )
