"""Executes log entries, updating the tables and producing responses and events.

Each call to `Applier.apply_entries` uses a single write transaction that contains both the entries' changes and the
consistent index. As a result, the tables always reflect a prefix of the log, and a restarted member can tell which
entries have already been applied.

A long transaction is split into slices, and the applier invokes a callback between them (see `zetcd.core.mvcc.slices`).

If an exception is raised, the transaction is rolled back, but changes to the lessor are not. The applier must not be
used after that. Instead, the process exits and reloads its state from the tables on restart.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

import zetcd
from zetcd.common.scalars import Index, NodeID, Revision
from zetcd.common.version import LOG_VERSION, LOG_VERSION_DIGEST
from zetcd.core.apply import tables
from zetcd.core.apply.alarms import Alarms, load_alarms
from zetcd.core.apply.auth_tables import AuthTables, RoleUsers, WritableAuthTables
from zetcd.core.apply.batch_execution import FENCED_BODIES, RESPONSE_DISCARDED, BatchExecution
from zetcd.core.apply.cluster_version import StoredVersion
from zetcd.core.apply.effects import HashingTransaction
from zetcd.core.apply.fences import SESSIONS_MAX, Fences
from zetcd.core.apply.limits import Limits
from zetcd.core.apply.membership import changed_member
from zetcd.core.apply.output import ApplyOutput, PendingMemberChange, PendingResults
from zetcd.core.apply.recent_writes import RecentWrites, without
from zetcd.core.apply.running_digest import RunningDigest
from zetcd.core.apply.standby import StoredRole
from zetcd.core.auth import Permissions
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.backend import Backend, Table, WriteTransaction
from zetcd.core.mvcc.compaction import CompactionStep, compact_step, is_compacting
from zetcd.core.mvcc.hash import begin_live_hash, end_live_hash, record_compaction
from zetcd.core.mvcc.key_count import KeyCounts
from zetcd.core.mvcc.recent_changes import RecentChanges
from zetcd.core.mvcc.slices import SLICE_KEYS, Slicer
from zetcd.core.mvcc.state import StoreState, load_consistent_index, load_state, save_state
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.raft.membership import next_conf_state
from zetcd.errors import InvariantViolation, UnknownEntry
from zetcd.messages.cluster import Member
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.fence import Fence, FenceResponse
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import ApplyResults, MemberChanged, Origin, ProposalBatch, Requirement
from zetcd.messages.raft import ConfChange, ConfState, EntryType, LogEntry
from zetcd.messages.tags import TAGS

_BATCH_DECODER: Final = decoder_of(ProposalBatch)
_CONF_CHANGE_DECODER: Final = decoder_of(ConfChange)
_ORIGIN_DECODER: Final = decoder_of(Origin)
#: Default capabilities for a member that has not published any.
_NO_CAPABILITIES: Final = tables.Capabilities()
_NOT_HELD: Final = 2**63 - 1
#: A reduced limit on an entry's total response size. It applies when no client is waiting for the responses, or when
#: the entry may have caused a previous process to crash.
_SPARE_RESPONSE_BYTES: Final = 16 * 1024 * 1024
_FIELDS: Final = decoder_of(list[msgspec.Raw])
_REQUESTS: Final = decoder_of(list[list[msgspec.Raw]])
_REQUIREMENT: Final[msgspec.msgpack.Decoder[Requirement | None]] = msgspec.msgpack.Decoder(
    Requirement | None
)
_TAG: Final = decoder_of(int)
_NEEDS_AT: Final = ProposalBatch.__struct_fields__.index("needs")
_REQUESTS_AT: Final = ProposalBatch.__struct_fields__.index("requests")


@dataclass(frozen=True, slots=True)
class ApplierOptions:
    """Configuration options for `Applier`."""

    #: This member's id. Responses are only built for batches that this member proposed.
    node_id: NodeID
    #: This process's `Config.start_id`, or None if unknown. Batches with a different start id were proposed before a
    #: restart, so no client is waiting for them.
    start_id: int | None = None
    #: Maximum total size of the keys and values in one entry's responses. Requests beyond this limit are still
    #: executed, but their responses are discarded.
    response_bytes_max: int = 1 << 30
    #: Number of keys to process between pauses.
    slice_keys: int = SLICE_KEYS
    #: Maximum number of sessions in the fence table. This value must be the same on every member.
    fenced_sessions_max: int = SESSIONS_MAX


class Applier:
    """Applies log entries to a member's tables.

    Invariants:
        - ``state``, ``conf_state``, ``members``, ``removed``, ``alarms``, ``permissions``, the limits and the leases of
        ``lessor`` match the tables.
        - Entries are executed in log order without gaps, each exactly once.
    """

    def __init__(self, backend: Backend, lessor: Lessor, options: ApplierOptions) -> None:
        """Load all state except the keys. `tables.initialise` must have been called first."""
        self._backend = backend
        self._options = options
        self.lessor = lessor
        #: The index of the entry that is being executed, or 0 between entries.
        self.executing: Index = 0
        #: The store revision before the current entry started executing.
        self.revision_before: Revision = 0
        #: The index of an entry that caused a previous process to crash.
        self.failed_before: Index = 0
        #: The open transaction, exposed so that callers can read from it while the applier is paused between slices.
        self.transaction: WriteTransaction | None = None
        self._execution: BatchExecution | None = None
        self._pause: Callable[[], float] | None = None
        #: History removal is deferred for compactions beyond this revision. See `hold_history`.
        self._held_revision: Revision = _NOT_HELD
        #: The compact revision used by the most recent compaction step in this process.
        self._removing_revision: Revision = 0
        self.recent_changes = RecentChanges()
        self._role_users = RoleUsers()
        with backend.read() as transaction:
            #: The store's applied index and revisions. Read-only outside this class.
            self.state: StoreState = load_state(transaction)
            #: The cluster membership as of the consistent index.
            self.conf_state: ConfState = tables.load_conf_state(transaction)
            self._members = tables.load_members(transaction)
            self._removed = tables.load_removed(transaction)
            self._capabilities = tables.load_capabilities(transaction)
            #: The cluster version, which determines which data formats are written. Read-only outside this class.
            self.version = StoredVersion(transaction)
            #: Tracks whether the cluster is a standby or is on hold for a cutover. Read-only outside this class.
            self.role = StoredRole(transaction)
            #: The active alarms. Read-only outside this class.
            self.alarms = Alarms(load_alarms(transaction))
            #: User permissions. To read them from outside this class, first call `refresh` with your own transaction.
            self.permissions = Permissions(AuthTables(transaction))
            self._limits = Limits(AuthTables(transaction))
            #: The fences, which identify writes that must not be applied. Read-only outside this class.
            self.fences = Fences(transaction, options.fenced_sessions_max)
            self._recent = RecentWrites(
                self.state.current_revision, is_first=not self.state.consistent_index
            )
            #: The number of live keys in each index block. Read-only outside this class.
            self.key_counts = KeyCounts()
            self.key_counts.restore(transaction, self.state)
            #: Running digest of the changes made by all entries. Read-only outside this class.
            self.digest = RunningDigest(transaction, self.state.consistent_index)
            lessor.restore(tables.load_leases(transaction))

    @property
    def members(self) -> tuple[Member, ...]:
        """The current members, sorted by id."""
        return tuple(self._members[member_id] for member_id in sorted(self._members))

    @property
    def removed(self) -> tuple[Member, ...]:
        """The removed members, sorted by id."""
        return tuple(self._removed[member_id] for member_id in sorted(self._removed))

    @property
    def outdated(self) -> tuple[NodeID, ...]:
        """The sorted ids of the serving members that have not announced support for this member's log version."""
        ids = [each.id for each in self._serving_members()]
        return tuple([each for each in ids if self.capabilities_of(each).log_version < LOG_VERSION])

    @property
    def peer_key_ids(self) -> dict[str, tuple[int, ...]]:
        """The encryption key ids of all other serving members, keyed by member name and id."""
        return {
            f"{each.name} ({each.id:x})": self.capabilities_of(each.id).encryption_keys
            for each in self._serving_members()
            if each.id != self._options.node_id
        }

    def capabilities_of(self, member_id: NodeID) -> tables.Capabilities:
        """Return the capabilities that a member has published."""
        return self._capabilities.get(member_id, _NO_CAPABILITIES)

    def published_version(self, member_id: NodeID) -> int:
        """Return the log version that a member has published."""
        return self.capabilities_of(member_id).log_version

    def _serving_members(self) -> list[Member]:
        return [each for each in self.members if each.client_urls or each.native_urls]

    @property
    def needs_token_key(self) -> bool:
        """Whether authentication is enabled but there is no token signing key, as happens after an import."""
        if not self.permissions.is_enabled:
            return False
        with self._backend.read() as transaction:
            return not AuthTables(transaction).state().token_key

    @property
    def is_removed(self) -> bool:
        """Whether this member has applied its own removal from the cluster."""
        return self._options.node_id in self._removed

    @property
    def is_compacting(self) -> bool:
        """Whether compacted history is ready to be removed. If so, call `compact_step` between batches."""
        state = self.state
        return is_compacting(state) and state.compact_finished_revision < self._held_revision

    @property
    def is_history_held(self) -> bool:
        """Whether a reader has requested that history be retained."""
        return self._held_revision != _NOT_HELD

    def hold_history(self, revision: Revision | None) -> None:
        """Prevent compactions beyond ``revision`` from removing history. Pass None to release the hold.

        A hold cannot protect history that may already have been removed. The reader is responsible for detecting this.
        """
        if revision is None:
            self._held_revision = _NOT_HELD
        else:
            least = self._held_revision if self.is_history_held else self.state.compact_revision
            self._held_revision = max(least, revision)

    def apply_entries(
        self, entries: Sequence[LogEntry], now: float, pause: Callable[[], float] | None = None
    ) -> ApplyOutput:
        """Execute committed log entries in a single transaction, and commit it before returning.

        Args:
            entries: Consecutive log entries. Any that have already been applied are skipped.
            now: Monotonic time in seconds, used to start lease timers.
            pause: A callback that is invoked between slices of a long-running entry and returns the current time. If
                provided, the transaction is committed after the first entry that pauses or changes the cluster's
                version, and the caller must resubmit the remaining entries. The caller can therefore convert the store
                before those entries fill it in the earlier format.

        Raises:
            InvariantViolation: the entries have a gap, or an entry conflicts with one that was already applied.
        """
        output = ApplyOutput()
        fresh = self._unapplied_entries(entries, output)
        if not fresh:
            return output
        slicer = Slicer(self._between_slices, self._options.slice_keys)
        with self._backend.write() as transaction:
            if self.permissions.is_enabled:
                self.permissions.refresh(AuthTables(transaction))
            counted = HashingTransaction(transaction, self.digest.effects)
            writer = StoreWriter(counted, self.state, self.key_counts, slicer, self.recent_changes)
            execution = BatchExecution(
                counted,
                writer,
                self.lessor,
                self.permissions,
                output,
                limits=self._limits,
                role_users=self._role_users,
                alarms=self.alarms,
                fences=self.fences,
                version=self.version,
                role=self.role,
                members=self._members,
                capabilities=self._capabilities,
                now=now,
            )
            self.transaction = transaction
            self._execution = execution
            self._pause = pause
            version = self.version.current
            for position, entry in enumerate(fresh):
                self.executing = entry.index
                self.revision_before = self.state.current_revision
                self._apply_and_digest(transaction, execution, entry, output, slicer)
                if pause is not None and (slicer.pauses or self.version.current is not version):
                    fresh = fresh[: position + 1]
                    break
            self.transaction = None
            self._execution = None
            self._pause = None
            output.counts.deletes = writer.deletes
            self._save(transaction, fresh[-1])
        output.counts.entries = len(fresh)
        self.executing = 0
        return output

    def _save(self, transaction: WriteTransaction, last: LogEntry) -> None:
        """Save the applied index and any state that was buffered in memory during the transaction."""
        self._check_continuity(transaction)
        self.digest.save(transaction)
        if self._limits.usage is not None:
            self._limits.save(WritableAuthTables(transaction))
        if self.version.current.is_downgrade:
            self.version.save(transaction, last.index)
        self.state.consistent_index = last.index
        self.state.applied_term = last.term
        save_state(transaction, self.state)
        self.key_counts.save(transaction, self.state)

    def _check_continuity(self, transaction: WriteTransaction) -> None:
        """Check that the store has not reverted to an earlier state.

        A lost or misplaced page can revert the store while leaving its tables internally consistent.
        """
        stored, applied = load_consistent_index(transaction), self.state.consistent_index
        if stored != applied:
            reason = f"the store is at index {stored}, but was previously at index {applied}"
            raise transaction.table(Table.META).damaged(reason)

    def _apply_and_digest(
        self,
        transaction: WriteTransaction,
        execution: BatchExecution,
        entry: LogEntry,
        output: ApplyOutput,
        slicer: Slicer,
    ) -> None:
        """Execute one entry, and add its effects to the digest."""
        version, was_corrupt = self.version.current, self.alarms.is_corrupt
        compact_revision = self.state.compact_revision
        is_step = self._apply_entry(
            HashingTransaction(transaction, self.digest.effects), execution, entry, output
        )
        execution.end_entry()
        if self.state.compact_revision != compact_revision:
            record_compaction(transaction, compact_revision)
        if self.version.current is not version or (was_corrupt and not self.alarms.is_corrupt):
            self._begin_digest(transaction, slicer)
        elif is_step:
            self.digest.step(transaction, slicer)
        self.digest.end_entry(entry.index, self.state.current_revision)

    def _begin_digest(self, transaction: WriteTransaction, slicer: Slicer) -> None:
        """Start the running digest, or stop it if the cluster version does not support digests."""
        if self.version.current.log_version >= LOG_VERSION_DIGEST:
            self.digest.begin(transaction, self.state, slicer)
            begin_live_hash(transaction, self.state)
        else:
            self.digest.end(transaction)
            end_live_hash(transaction)

    def discard_responses(self) -> None:
        """Stop collecting keys for the current entry's responses.

        Call this between slices if no client is waiting for the responses.
        """
        if self._execution is not None:
            self._execution.discard_responses()

    def _between_slices(self) -> None:
        if self._pause is not None and self._execution is not None:
            # Refresh the time, so that a lease granted after a long deletion gets its full TTL.
            self._execution.now = self._pause()

    def compact_step(self, records_max: int, removed_max: int = sys.maxsize) -> CompactionStep:
        """Remove one slice of compacted history in a separate transaction."""
        if not self.is_compacting:
            return CompactionStep(is_finished=True, removed=0)
        revision = min(self.state.compact_revision, self._held_revision)
        if revision != self._removing_revision:
            # Restart from sub-revision 0. Earlier steps that were cut short by `hold_history` may have left tombstones
            # in the last revision they processed.
            self._removing_revision = revision
            self.state.compact_next_sub = 0
        with self._backend.write() as transaction:
            self._check_continuity(transaction)
            step = compact_step(
                transaction,
                self.state,
                records_max=records_max,
                removed_max=removed_max,
                revision_max=revision,
            )
            save_state(transaction, self.state)
            if step.is_finished:
                self.key_counts.join(transaction)
                self.key_counts.save(transaction, self.state)
        return step

    def count_step(self) -> None:
        """Count the next batch of uncounted keys. Call this repeatedly while `KeyCounts.has_step` is true."""
        with self._backend.write() as transaction:
            self.key_counts.step(transaction)
            self.key_counts.save(transaction, self.state)

    def check(self) -> None:
        """Assert the invariants."""
        self.state.check()
        self.lessor.check()
        with self._backend.read() as transaction:
            assert load_state(transaction) == self.state
            assert tables.load_conf_state(transaction) == self.conf_state
            assert tables.load_members(transaction) == self._members
            assert tables.load_removed(transaction) == self._removed
            assert not set(self._members) & set(self._removed)
            assert load_alarms(transaction) == self.alarms.list_alarms()
            assert tables.load_capabilities(transaction) == self._capabilities
            assert StoredRole(transaction).record == self.role.record
            fences = Fences(transaction)
            assert (fences.floor, dict(fences.sessions)) == (
                self.fences.floor,
                dict(self.fences.sessions),
            )
            auth = AuthTables(transaction).state()
            assert (auth.is_enabled, auth.revision) == (
                self.permissions.is_enabled,
                self.permissions.revision,
            )
            assert AuthTables(transaction).usages() == self._limits.stored_usage()
            self._role_users.check(AuthTables(transaction))
            stored = [
                (
                    lease.id,
                    lease.granted_ttl,
                    lease.remaining_ttl,
                    lease.ends_with_keys,
                    lease.owner,
                )
                for lease in tables.load_leases(transaction)
            ]
            known = [
                (
                    lease.id,
                    lease.granted_ttl,
                    lease.remaining_ttl,
                    lease.ends_with_keys,
                    lease.owner,
                )
                for lease in self.lessor.leases.values()
            ]
            assert sorted(stored) == sorted(known)

    def _unapplied_entries(
        self, entries: Sequence[LogEntry], output: ApplyOutput
    ) -> Sequence[LogEntry]:
        """Return the entries that have not been applied yet."""
        applied = self.state.consistent_index
        skipped = 0
        for entry in entries:
            if entry.index > applied:
                break
            if entry.index == applied and entry.term != self.state.applied_term:
                raise InvariantViolation(
                    f"entry {entry.index} was applied with term {self.state.applied_term}, but now has term "
                    f"{entry.term} in the log"
                )
            skipped += 1
        output.counts.entries_skipped = skipped
        fresh = entries[skipped:]
        for offset, entry in enumerate(fresh, start=1):
            if entry.index != applied + offset:
                raise InvariantViolation(
                    f"entries are not consecutive: entry {entry.index} follows entry {applied + offset - 1}"
                )
        return fresh

    def _apply_entry(
        self,
        transaction: WriteTransaction,
        execution: BatchExecution,
        entry: LogEntry,
        output: ApplyOutput,
    ) -> bool:
        """Execute one entry and return whether it is a request to advance the running digest by one step.

        An empty entry, such as the first entry from a new leader, is a no-op.
        """
        try:
            if entry.type is EntryType.CONF_CHANGE:
                change = _CONF_CHANGE_DECODER.decode(entry.data)
                self._change_membership(transaction, change, output)
            elif entry.data:
                batch = _BATCH_DECODER.decode(entry.data)
                if batch.needs is not None:
                    check_requirement(entry, batch.needs)
                self._execute_batch(execution, batch, entry, output)
                if batch.needs is not None and self.version.record_entry(
                    batch.needs.log_version, entry.index, entry.term
                ):
                    output.has_new_members = True
                return batch.is_internal and not batch.requests
        except DECODE_ERRORS as error:
            check_undecodable(entry)
            raise InvariantViolation(f"entry {entry.index} cannot be decoded") from error
        return False

    def _execute_batch(
        self,
        execution: BatchExecution,
        batch: ProposalBatch,
        entry: LogEntry,
        output: ApplyOutput,
    ) -> None:
        """Execute the requests in a batch. Each request is atomic."""
        wants_responses = batch.origin.node_id == self._options.node_id
        execution.begin_batch(
            batch, entry, self._response_limit(batch, entry), wants_responses=wants_responses
        )
        bodies: list[bytes] = []
        errors: list[int] = []
        kinds, failed = output.counts.kinds, output.counts.failed_kinds
        refusals = self.fences.refusals(batch.write_ids) if batch.write_ids else None
        for position, request in enumerate(batch.requests):
            if refusals and position in refusals:
                body, is_error = FENCED_BODIES[refusals[position]], True
                output.counts.fenced += 1
            else:
                body, is_error = execution.execute(request, position)
            bodies.append(body)
            kind = type(request)
            kinds[kind] = kinds.get(kind, 0) + 1
            if is_error:
                errors.append(position)
                failed[kind] = failed.get(kind, 0) + 1
        output.counts.requests += len(bodies)
        output.counts.errors += len(errors)
        if batch.write_ids:
            self._record_writes(batch.write_ids, bodies, errors)
        if batch.fences:
            bodies += self._fence(batch.fences, entry, wants_responses=wants_responses)
            output.counts.fences += len(batch.fences)
        if wants_responses:
            results = ApplyResults(batch.batch_id, tuple(map(msgspec.Raw, bodies)), tuple(errors))
            output.results.append(PendingResults(batch.origin, results, execution.compact_revision))

    def _record_writes(self, write_ids: bytes, bodies: list[bytes], errors: list[int]) -> None:
        """Record which writes in a batch were executed."""
        if errors:
            write_ids = without(
                write_ids, [each for each in errors if bodies[each] != RESPONSE_DISCARDED]
            )
        self._recent.add(write_ids, self.state.current_revision)

    def _fence(
        self, fences: tuple[Fence, ...], entry: LogEntry, *, wants_responses: bool
    ) -> list[bytes]:
        """Apply the fences and return their encoded responses. Fences are never rejected."""
        assert self.transaction is not None
        header = ResponseHeader(self.state.current_revision, entry.term)
        self._recent.begin_entry()
        bodies: list[bytes] = []
        for fence in fences:
            self.fences.add(self.transaction, fence, entry.index)
            if wants_responses:
                # Writes replayed from another cluster have no write ids, so their outcome is unknown here.
                is_own = self.role.was_primary_since(fence.revision, self.state.compact_revision)
                executed = self._recent.executed(fence) if is_own else None
                bodies.append(encode(FenceResponse(header, executed is not None, executed or ())))
        return bodies

    def _response_limit(self, batch: ProposalBatch, entry: LogEntry) -> int:
        """Return the maximum total size, in bytes, of the keys and values in a batch's responses."""
        options = self._options
        is_awaited = options.start_id is None or options.start_id == batch.origin.start_id
        if is_awaited and entry.index != self.failed_before:
            return options.response_bytes_max
        return min(options.response_bytes_max, _SPARE_RESPONSE_BYTES)

    def _change_membership(
        self, transaction: WriteTransaction, change: ConfChange, output: ApplyOutput
    ) -> None:
        """Apply a membership change to the member table."""
        output.conf_changes.append(change)
        if change.node_id:
            self.conf_state = next_conf_state(self.conf_state, change)
            tables.save_conf_state(transaction, self.conf_state)
            member = changed_member(self._members, change, self.conf_state)
            if member is None:
                self._remove_member(transaction, change.node_id)
            else:
                self._members[change.node_id] = member
                tables.save_member(transaction, member)
                if self._removed.pop(member.id, None) is not None:
                    tables.delete_removed(transaction, member.id)
            output.has_new_members = True
        if change.origin:
            origin = _ORIGIN_DECODER.decode(change.origin)
            if origin.node_id == self._options.node_id:
                changed = MemberChanged(change.request_id, self.members)
                output.pending_member_changes.append(PendingMemberChange(origin, changed))

    def _remove_member(self, transaction: WriteTransaction, node_id: NodeID) -> None:
        """Record that a member has been removed."""
        member = self._members.pop(node_id, None)
        if member is not None:
            tables.delete_member(transaction, node_id)
            self._removed[node_id] = member
            tables.save_removed(transaction, member)


def check_requirement(entry: LogEntry, needs: Requirement | None) -> None:
    """Raise `UnknownEntry` if ``entry`` requires a newer version of zetcd."""
    if needs is not None and needs.log_version > LOG_VERSION:
        raise _unknown_entry_error(entry, f"zetcd {needs.release} or later")


def check_undecodable(entry: LogEntry) -> None:
    """Raise `UnknownEntry` if a batch failed to decode because a newer version of zetcd wrote it.

    Return normally if the batch is simply damaged.
    """
    try:
        fields = _FIELDS.decode(entry.data)
        if len(fields) > _NEEDS_AT:
            check_requirement(entry, _REQUIREMENT.decode(fields[_NEEDS_AT]))
        tags = [_TAG.decode(each[0]) for each in _REQUESTS.decode(fields[_REQUESTS_AT])]
    except (*DECODE_ERRORS, IndexError):
        return
    for tag in tags:
        if tag not in TAGS:
            raise _unknown_entry_error(entry, f"a newer version that supports request type {tag}")


def _unknown_entry_error(entry: LogEntry, wanted: str) -> UnknownEntry:
    return UnknownEntry(
        f"entry {entry.index} requires {wanted}, but this member is running zetcd {zetcd.__version__}. Upgrade "
        "and restart this member; its data is intact"
    )
