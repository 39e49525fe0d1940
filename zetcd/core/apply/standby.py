"""Decides which requests a standby rejects, and replays the source's revisions, leases and users."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from zetcd.api.calls import CALLS
from zetcd.common.scalars import Revision
from zetcd.core.apply import tables
from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.apply.standby_record import load_record, save_record
from zetcd.core.lease import Lessor
from zetcd.core.lease.lessor import TTL_SECONDS_MAX
from zetcd.core.mvcc.backend import ReadTransaction, WriteTransaction
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.reading import ReadContext
from zetcd.core.mvcc.revision import unpack_entry
from zetcd.core.mvcc.slices import BYTES_PER_KEY, SLICE_KEYS
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.mvcc.view import View
from zetcd.core.standby import has_claim, raised_revision
from zetcd.errors import HeldForCutover, IsStandby, ZetcdError
from zetcd.messages.auth import AuthEnableRequest, AuthState
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersionRequest
from zetcd.messages.kv import Event, EventType, KeyValue, RevisionBumpRequest
from zetcd.messages.lease import LeaseExpireRequest
from zetcd.messages.standby import (
    KeysPage,
    KeysQuery,
    Phase,
    ReplayedLease,
    ReplayedUsers,
    ReplayRequest,
    StandbyRecord,
)

#: Request types that are rejected on a standby, and on a primary that is on hold for a cutover.
_PRIMARY_ONLY: Final = frozenset(
    [kind for kind, row in CALLS.items() if not row.is_for_standbys] + [LeaseExpireRequest]
)
#: Maximum number of bytes of a key to show in a message.
_SHOWN_BYTES: Final = 80
#: Maximum number of keys in a page.
_PAGE_KEYS: Final = 2_000
#: A page is considered full once it reaches this many bytes.
_PAGE_BYTES: Final = 2 * 1024 * 1024
#: Number of keys to read from the index at a time.
_STEP_KEYS: Final = 256


class StoredRole:
    """The cluster's role, as recorded in the store."""

    def __init__(self, transaction: ReadTransaction) -> None:
        self.record: StandbyRecord = load_record(transaction)
        #: Whether the cluster is a standby or is on hold for a cutover. If false, no further role checks are needed.
        self.is_restricted: bool = _is_restricted(self.record)

    def save(self, transaction: WriteTransaction, record: StandbyRecord) -> None:
        """Save a new role record."""
        self.record = record
        self.is_restricted = _is_restricted(record)
        save_record(transaction, record)

    def refusal(self) -> ZetcdError:
        """Return the error used to reject requests while the cluster is a standby or on hold for a cutover."""
        return IsStandby() if self.record.is_standby else HeldForCutover()

    def was_primary_since(self, revision: Revision, compact_revision: Revision) -> bool:
        """Return whether this cluster has been the primary since ``revision``.

        If so, no other cluster can have executed a write that was sent after that revision.
        """
        record = self.record
        last = record.revision
        if record.is_forced:
            # Without a claim, only the promotion's compaction shows how far the revision has jumped.
            last = max(raised_revision(record), 0 if has_claim(record) else compact_revision)
        return not self.is_restricted and (not last or revision > last)

    def check(self, request: Message, *, may_set_token_key: bool) -> None:
        """Reject requests that are not allowed while the cluster is a standby or on hold for a cutover."""
        if isinstance(request, ClusterVersionRequest):
            # Reject downgrades, because the previous release would ignore the restriction and accept writes.
            is_allowed = not request.is_downgrade
        elif isinstance(request, AuthEnableRequest):
            is_allowed = may_set_token_key
        elif isinstance(request, RevisionBumpRequest):
            # Allow a revision bump on a primary that is on hold for a cutover. When a cluster is recovered from a
            # surviving member, the hold may have been released, and more writes accepted, without that member's
            # knowledge. A standby does not need a bump, because it refetches any missing revisions.
            is_allowed = not self.record.is_standby
        else:
            is_allowed = type(request) not in _PRIMARY_ONLY
        if not is_allowed:
            raise self.refusal()


def _is_restricted(record: StandbyRecord) -> bool:
    return record.is_standby or record.phase is not Phase.OPEN


def replay_refusal(record: StandbyRecord, request: ReplayRequest, revision: Revision) -> str:
    """Return the reason a replay cannot be applied to a store at ``revision``, or "" if it can be."""
    if not record.is_standby:
        return "this cluster is a primary"
    if record.peer not in (0, request.source):
        return f"this standby follows cluster {record.peer:x}, not {request.source:x}"
    if request.revisions and request.after != revision:
        return f"the store is at revision {revision}, but revision {request.after} was expected"
    return ""


def replay_leases(
    transaction: WriteTransaction, lessor: Lessor, leases: Sequence[ReplayedLease], now: float
) -> None:
    """Grant any new leases and update the TTLs of existing ones."""
    for each in leases:
        ttl = min(max(each.granted_ttl, lessor.options.ttl_seconds_min), TTL_SECONDS_MAX)
        lease = lessor.leases.get(each.id)
        if lease is None and each.id:
            tables.save_lease(transaction, lessor.grant(each.id, ttl, now))
        elif lease is not None and lease.granted_ttl != ttl:
            lease.granted_ttl = ttl
            lease.remaining_ttl = 0
            tables.save_lease(transaction, lease)


def replay_revision(writer: StoreWriter, lessor: Lessor, events: Sequence[Event]) -> str:
    """Write the next revision's events to the store.

    Return "" on success, or an explanation if the events conflict with the store.
    """
    revision = writer.state.current_revision + 1
    if not events:
        return f"revision {revision} has no events"
    view = writer.view
    # The create revision and version of each key already changed in this revision. Both are 0 for a deleted key.
    changed: dict[bytes, tuple[int, int]] = {}
    entries: list[bytes | None] = []
    for event in events:
        kv = event.kv
        entry = view.entry(kv.key) if kv.key else None
        entries.append(entry)
        stored = changed.get(kv.key) or _created_and_version(entry)
        problem = _describe_conflict(event, revision, stored, lessor)
        if problem:
            return f"revision {revision}, key {kv.key[:_SHOWN_BYTES]!r}: {problem}"
        is_put = event.type is EventType.PUT
        changed[kv.key] = (kv.create_revision, kv.version) if is_put else (0, 0)
        writer.slicer.record_work(1)
    has_repeats = len(changed) < len(events)
    for position, event in enumerate(events):
        kv = event.kv
        entry = view.entry(kv.key) if has_repeats else entries[position]
        if event.type is EventType.PUT:
            writer.put(kv.key, kv.value, kv.lease, entry=entry)
        else:
            assert entry is not None, "a key must exist if its deletion passed validation"
            writer.delete([(kv.key, entry)])
        writer.slicer.record_work(1 + len(kv.value) // BYTES_PER_KEY)
    return ""


def _created_and_version(entry: bytes | None) -> tuple[int, int]:
    if entry is None:
        return 0, 0
    _, _, created, version, _ = unpack_entry(entry)
    return created, version


def _describe_conflict(
    event: Event, revision: Revision, stored: tuple[int, int], lessor: Lessor
) -> str:
    """Describe how an event conflicts with the key's ``stored`` state, or return "" if it does not."""
    kv = event.kv
    created = stored[0]
    version = stored[1]
    if not kv.key or kv.mod_revision != revision:
        return f"the event belongs to revision {kv.mod_revision}" if kv.key else "the key is empty"
    if event.type is EventType.DELETE:
        return (
            "" if version else "the source deleted this key, but it does not exist on the standby"
        )
    if kv.create_revision != (created or revision) or kv.version != version + 1:
        return (
            f"the key has version {kv.version} on the source (created at revision {kv.create_revision}), but "
            f"would have version {version + 1} on the standby (created at revision {created or revision})"
        )
    if kv.lease and kv.lease not in lessor.leases:
        return f"the key is attached to unknown lease {kv.lease:x}"
    return ""


def are_users_newer(given: ReplayedUsers, record: StandbyRecord) -> bool:
    """Return whether the given user data is newer than the standby's copy.

    etcd can enable authentication without incrementing the auth revision.
    """
    if given.revision == record.users_revision:
        return given.is_enabled and not record.users_enabled
    return given.revision > record.users_revision


def stored_users(transaction: ReadTransaction) -> ReplayedUsers:
    """Return the users, roles and limits in the format that `replay_users` expects."""
    stored = AuthTables(transaction)
    state = stored.state()
    users = tuple(stored.users())
    roles = tuple(stored.roles())
    return ReplayedUsers(state.revision, state.is_enabled, users, roles, tuple(stored.limits()))


def replay_users(stored: WritableAuthTables, given: ReplayedUsers) -> None:
    """Replace all users, roles and limits. A user's tokens remain valid unless the password has changed."""
    state = stored.state()
    # Advancing the auth revision invalidates all cached permissions.
    revision = max(given.revision, state.revision + 1)
    known = {each.name: each for each in stored.users()}
    for user in given.users:
        before = known.pop(user.name, None)
        is_same = before is not None and before.password_hash == user.password_hash
        stored.save_user(replace(user, since=before.since if before and is_same else revision))
    for name in known:
        stored.delete_user(name)
    for role in list(stored.roles()):
        stored.delete_role(role.name)
    for role in given.roles:
        stored.save_role(role)
    for limit in list(stored.limits()):
        stored.delete_limit(limit)
    for limit in given.limits:
        stored.save_limit(limit)
    token_key = state.token_key if given.is_enabled else b""
    stored.save_state(AuthState(given.is_enabled, revision, token_key))


def take_over_leases(
    transaction: WriteTransaction, writer: StoreWriter, lessor: Lessor, *, is_forced: bool
) -> None:
    """Reset every lease to its full TTL, because renewals are not replicated to a standby.

    If ``is_forced`` is set, the leases can no longer be renewed.
    """
    for lease_id in sorted(lessor.leases):
        lease = lessor.leases[lease_id]
        if lease.remaining_ttl or is_forced:
            lease.remaining_ttl = 0
            lease.is_inherited = lease.is_inherited or is_forced
            tables.save_lease(transaction, lease)
            writer.slicer.record_work(1)


def keys_page(view: View, query: KeysQuery, work_max: int = SLICE_KEYS) -> KeysPage:
    """Return the next page of keys.

    Deleted keys count toward ``work_max``, so a page can be empty even though more keys follow.
    """
    reading = ReadContext()
    try:
        reading.view = view
        reading.revision = view.resolve_revision(query.revision)
    except ZetcdError as error:
        return KeysPage(refusal=error.text)
    scan = KeyScan(reading, query.key or b"\0", b"\0")
    kvs: list[KeyValue] = []
    size = 0
    while not scan.is_done:
        place = scan.next_index_key
        # Long keys are hashed in the index, so their index keys cannot be used as the starting point for the next page.
        if reading.work >= work_max and place is not None and len(place) < PLAIN_BYTES_MAX:
            return KeysPage(tuple(kvs), place)
        for each in scan.take(_STEP_KEYS):
            if len(kvs) >= _PAGE_KEYS or size >= _PAGE_BYTES:
                return KeysPage(tuple(kvs), each[0])
            kvs += view.kvs((each,))
            size += len(kvs[-1].key) + len(kvs[-1].value)
    return KeysPage(tuple(kvs))
