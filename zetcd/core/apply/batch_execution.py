"""Executes requests sequentially in a single write transaction.

Each request is validated against the current state before it modifies anything, so a failed request leaves no partial
changes and does not affect the rest of the batch. Only deterministic errors may be returned to clients. Any other
exception propagates and terminates the process.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, cast

from msgspec.structs import replace

from zetcd.common.scalars import Index, LeaseID, NodeID, Revision, Term
from zetcd.common.version import LOG_VERSION_FENCES
from zetcd.core.apply import standby, tables
from zetcd.core.apply.alarms import Alarms, check_alarm
from zetcd.core.apply.auth_tables import RoleUsers, WritableAuthTables
from zetcd.core.apply.cluster_version import StoredVersion
from zetcd.core.apply.fences import BELOW_FLOOR, FENCED, Fences
from zetcd.core.apply.limits import Limits
from zetcd.core.apply.output import ApplyOutput, AuthChangeEvent
from zetcd.core.apply.standby_execution import StandbyExecution
from zetcd.core.auth import Permissions, change, limit_of, set_limit
from zetcd.core.lease import Lease, Lessor
from zetcd.core.mvcc.backend import Table, WriteTransaction
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.compaction import bump_revision, schedule_compaction
from zetcd.core.mvcc.compares import Compares
from zetcd.core.mvcc.cost import check_cost, check_revocation
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.lease_keys import keys_to_authorize
from zetcd.core.mvcc.responses import range_response
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.mvcc.txn import (
    check_path,
    check_put_state,
    choose_path,
    execute_path,
    operations_of,
    writes_of,
)
from zetcd.core.mvcc.validation import check_delete_range, check_put, check_range, check_txn
from zetcd.errors import (
    Fenced,
    InvariantViolation,
    LeaseNotFound,
    LimitReached,
    MemberNotFound,
    UnknownError,
    ZetcdError,
)
from zetcd.messages.auth import (
    AuthChange,
    AuthDisableRequest,
    AuthDisableResponse,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthState,
    Caller,
    RoleAddRequest,
    RoleAddResponse,
    RoleDeleteRequest,
    RoleDeleteResponse,
    RoleGrantPermissionRequest,
    RoleGrantPermissionResponse,
    RoleRevokePermissionRequest,
    RoleRevokePermissionResponse,
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserChangePasswordResponse,
    UserDeleteRequest,
    UserDeleteResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
    UserRevokeRoleRequest,
    UserRevokeRoleResponse,
)
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmResponse,
    ClusterVersionRequest,
    DowngradeResponse,
    Member,
    PublishRequest,
)
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RequestOp,
    ResponseHeader,
    RevisionBumpRequest,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
)
from zetcd.messages.limits import (
    Budget,
    BudgetLimitSetRequest,
    ExtendedLimitSetRequest,
    LimitSetRequest,
    LimitSetResponse,
)
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import LogEntry
from zetcd.messages.standby import ReplayRequest, SwitchRequest

#: Placeholder result for internal requests, which have no response type.
NIL: Final = encode(None)


_ANONYMOUS: Final = Caller()
#: Maximum total response size for an entry whose requests have budgets. A single request may exceed this limit if its
#: own budget is larger. The value affects request results, so it must be the same on all members.
_ENTRY_RESPONSE_BYTES_MAX: Final = 1 << 30


_TOO_LARGE: Final = "the request was executed, but its response exceeds the [gateway] write-response-bytes-max limit"


class _ResponseDiscarded(Exception):
    """Raised when a request was executed, but its response would exceed the size limit."""


def caller_at(callers: tuple[Caller, ...], caller_of: bytes, position: int) -> Caller:
    """Return the caller that submitted the request at ``position`` in a `ProposalBatch`."""
    number = caller_of[position] if position < len(caller_of) else 0
    return callers[number] if number < len(callers) else _ANONYMOUS


def error_body(error: ZetcdError) -> bytes:
    """Encode the error response for a failed request."""
    return encode(
        ErrorBody(error.number, int(error.code), error.text, int(error.retry), error.detail)
    )


#: The only error that can be returned for a request that has already been executed.
RESPONSE_DISCARDED: Final = error_body(UnknownError(_TOO_LARGE))
#: Encoded error responses for fenced writes.
FENCED_BODIES: Final = {
    FENCED: error_body(Fenced()),
    BELOW_FLOOR: error_body(
        Fenced(
            "the session is too old for the member to check whether the client canceled this write; retry the request"
        )
    ),
}


class BatchExecution:
    """Executes requests in a single write transaction. An instance is valid only for that transaction.

    Invariants:
        - ``writer`` has no pending changes between requests.
        - ``output.revisions`` contains, in ascending order, every revision for which the writer listed changes.
    """

    def __init__(  # noqa: PLR0913 - all the state that requests change
        self,
        transaction: WriteTransaction,
        writer: StoreWriter,
        lessor: Lessor,
        permissions: Permissions,
        output: ApplyOutput,
        *,
        limits: Limits,
        role_users: RoleUsers,
        alarms: Alarms,
        fences: Fences,
        version: StoredVersion,
        role: standby.StoredRole,
        members: dict[NodeID, Member],
        capabilities: dict[NodeID, tables.Capabilities],
        now: float,
    ) -> None:
        """Prepare to execute requests in ``transaction``, which must be the one that ``writer`` uses.

        The other arguments are modified in place.
        """
        self._transaction = transaction
        self._state = writer.state
        self._lessor = lessor
        self._permissions = permissions
        self._limits = limits
        self._role_users = role_users
        self._output = output
        self._writer = writer
        self._writer.usage = limits.usage
        self._alarms = alarms
        self._fences = fences
        self._version = version
        self._role = role
        self._members = members
        self._capabilities = capabilities
        #: The callers that submitted the requests in the current batch. See `ProposalBatch`.
        self.callers: tuple[Caller, ...] = ()
        self.caller_of = b""
        self.is_internal = False
        self.budgets: tuple[Budget, ...] = ()
        #: Number of response bytes counted toward `_ENTRY_RESPONSE_BYTES_MAX` so far in the current batch.
        self._response_bytes = 0
        self._position = 0
        #: The caller that submitted the most recently authorized request.
        self._caller = _ANONYMOUS
        #: Index of the entry that is being executed.
        self.index: Index = 0
        self.term: Term = 0
        self.now = now
        #: Whether a client is waiting for the responses.
        self.wants_responses = False
        #: The revision of the physical compaction that must finish before the responses are sent, or 0 if there is
        #: none.
        self.compact_revision: Revision = 0

    def begin_batch(
        self, batch: ProposalBatch, entry: LogEntry, free_bytes: int, *, wants_responses: bool
    ) -> None:
        """Prepare to execute a batch, limiting the keys and values in its responses to ``free_bytes`` in total."""
        self.index = entry.index
        self.term = entry.term
        self.wants_responses = wants_responses
        self.compact_revision = 0
        self.callers = batch.callers
        self.caller_of = batch.caller_of
        self.is_internal = batch.is_internal
        self.budgets = batch.budgets
        self._response_bytes = 0
        # There is no need to collect keys if this member will not send the responses.
        self._writer.response_capacity.left = free_bytes if self.wants_responses else 0
        self._writer.response_capacity.is_exceeded = False
        self._writer.slicer.record_work(len(batch.requests))

    def discard_responses(self) -> None:
        """Stop collecting keys for the current batch's responses."""
        self._writer.response_capacity.left = 0

    def execute(self, request: Proposal, position: int = 0) -> tuple[bytes, bool]:
        """Execute a single request. ``position`` is the request's position within its batch.

        Returns:
            A tuple of the encoded response and whether it is an error. The response may be empty if no client is
            waiting for it.
        """
        self._position = position
        try:
            if self._role.is_restricted:
                is_own = self.is_internal and self._permissions.is_enabled
                self._role.check(request, may_set_token_key=is_own)
            if self._alarms.active:
                self._alarms.check(request)
            if self._permissions.is_enabled and not self.is_internal:
                self._caller = caller_at(self.callers, self.caller_of, position)
                self._permissions.authorize(self._caller, request, self._keys_of_lease)
            return _HANDLERS[type(request)](self, request), False
        except _ResponseDiscarded:
            self._writer.response_capacity.is_exceeded = False
            if not self.wants_responses:
                return b"", False
            return RESPONSE_DISCARDED, True
        except ZetcdError as error:
            if not error.is_deterministic:
                raise
            if self._writer.events or self._writer.unlisted:
                raise InvariantViolation("a failed request left partial changes behind") from error
            return error_body(error) if self.wants_responses else b"", True

    def _keys_of_lease(self, lease_id: LeaseID) -> list[bytes]:
        """Return a subset of a lease's keys that is sufficient to verify write permission for all of them."""
        if lease_id not in self._lessor.leases:
            return []
        ranges = self._permissions.grants_of(self._caller).writable()
        self._writer.slicer.record_work(len(ranges))
        return keys_to_authorize(self._writer.view, self._transaction, lease_id, ranges)

    def _meter(self) -> Meter | None:
        """Return a meter for the current request's budget, or None if it has no budget."""
        if not self.budgets:
            return None
        number = self.caller_of[self._position] if self._position < len(self.caller_of) else 0
        return Meter(self.budgets[number if number < len(self.budgets) else 0])

    def _check_cost(self, operations: Sequence[RequestOp], meter: Meter | None) -> None:
        """Reject operations that exceed the request's budget or the entry's total response size limit."""
        if meter is None:
            return
        check_cost(self._writer.view, operations, meter, self._writer.slicer)
        total = self._response_bytes + meter.response_bytes
        if self._response_bytes and meter.response_bytes and total > _ENTRY_RESPONSE_BYTES_MAX:
            raise LimitReached(
                f"this request was batched with others, and their combined response size ({total} bytes) exceeds "
                f"the limit of {_ENTRY_RESPONSE_BYTES_MAX}; send large requests one at a time"
            )
        self._response_bytes = total

    def _encode_response(self, response: Message) -> bytes:
        """Encode a response that may contain keys.

        Raises:
            _ResponseDiscarded: some keys were omitted from the response because of the size limit.
        """
        if self._writer.response_capacity.is_exceeded:
            raise _ResponseDiscarded
        return encode(response)

    def _user(self) -> str:
        """Return the name of the user who made the current request, or "" if unknown."""
        return self._caller.user if self._permissions.is_enabled and not self.is_internal else ""

    def _header(self) -> ResponseHeader:
        """Return a response header with the current revision and term."""
        return ResponseHeader(self._state.current_revision, self.term)

    def _end_revision(self) -> None:
        """Finish the current request's revision, and queue its events for the watch actor."""
        if self._writer.detached:
            self._end_leases_without_keys()
        self._output.counts.events += len(self._writer.events) + self._writer.unlisted
        changes = self._writer.end()
        if changes is not None and changes.events:
            self._output.revisions.append(changes)

    def _put(self, proposal: Proposal) -> bytes:
        request = cast(PutRequest, proposal)
        check_put(request)
        if request.lease or request.ignore_value or request.ignore_lease:
            check_put_state(self._writer.view, request, self._lessor.leases)
        if self._writer.usage is not None:
            self._writer.usage.check(self._writer.view, (request,), user=self._user())
        if request.prev_kv or request.ignore_value:
            self._check_cost((request,), self._meter())
        before = self._writer.execute_put(request)
        self._end_revision()
        if not self.wants_responses:
            return b""
        header = ResponseHeader(self._state.current_revision, self.term)
        return self._encode_response(PutResponse(header, before))

    def _put_ttl(self, proposal: Proposal) -> bytes:
        request = cast(PutTTLRequest, proposal)
        key, value = request.key, request.value
        put = PutRequest(key, value, prev_kv=request.prev_kv, ignore_value=request.ignore_value)
        check_put(put)
        check_put_state(self._writer.view, put, self._lessor.leases)
        if self._writer.usage is not None:
            self._writer.usage.check(self._writer.view, (put,), user=self._user())
        self._check_cost((put,), self._meter())
        lease = self._grant(request.id, request.ttl, key=key)
        before = self._writer.execute_put(replace(put, lease=lease.id))
        self._end_revision()
        return self._encode_response(
            PutTTLResponse(self._header(), lease.id, lease.granted_ttl, before)
        )

    def _range(self, proposal: Proposal) -> bytes:
        request = cast(RangeRequest, proposal)
        if not self.wants_responses:
            return b""
        check_range(request)
        writer = self._writer
        writer.view.resolve_revision(request.revision)
        # The budget is checked only on this member, which is safe because range requests do not modify any state.
        if (meter := self._meter()) is not None:
            check_cost(writer.view, (request,), meter, writer.slicer)
        response = range_response(
            writer.view, request, self._header(), writer.slicer, writer.response_capacity
        )
        return self._encode_response(response)

    def _delete_range(self, proposal: Proposal) -> bytes:
        request = cast(DeleteRangeRequest, proposal)
        check_delete_range(request)
        self._check_cost((request,), self._meter())
        if not self.wants_responses:
            request = DeleteRangeRequest(request.key, request.range_end)
        deleted, prev_kvs = self._writer.execute_delete_range(request)
        self._end_revision()
        response = DeleteRangeResponse(self._header(), deleted)
        return self._encode_response(replace(response, prev_kvs=prev_kvs))

    def _txn(self, proposal: Proposal) -> bytes:
        request = cast(TxnRequest, proposal)
        check_txn(request)
        view = self._writer.view
        self._output.counts.txns += 1
        meter = self._meter()
        path = choose_path(view, request, Compares(self._writer.slicer, meter))
        check_path(view, request, path, self._lessor.leases)
        if meter is not None:
            self._check_cost(operations_of(request, path), meter)
        if self._writer.usage is not None:
            puts, deletes = writes_of(request, path)
            self._writer.usage.check(view, puts, deletes, self._user(), self._writer.slicer)
        responses = execute_path(self._writer, request, path, wants_responses=self.wants_responses)
        self._end_revision()
        if not self.wants_responses:
            return b""
        return self._encode_response(TxnResponse(self._header(), path.succeeded, responses))

    def _compaction(self, proposal: Proposal) -> bytes:
        request = cast(CompactionRequest, proposal)
        schedule_compaction(self._state, request.revision)
        self._output.compactions.append(request.revision)
        if request.physical:
            self.compact_revision = request.revision
        return encode(CompactionResponse(self._header()))

    def _revision_bump(self, proposal: Proposal) -> bytes:
        bump_revision(self._state, cast(RevisionBumpRequest, proposal).amount)
        self._output.compactions.append(self._state.compact_revision)
        return NIL

    def _lease_grant(self, proposal: Proposal) -> bytes:
        request = cast(LeaseGrantRequest, proposal)
        lease = self._grant(request.id, request.ttl)
        return encode(LeaseGrantResponse(self._header(), lease.id, lease.granted_ttl))

    def _grant(self, lease_id: LeaseID, ttl: int, key: bytes = b"") -> Lease:
        """Grant a lease. If ``key`` is given, the lease is automatically removed along with that key."""
        owner = self._user()
        if owner in self._limits.leases:
            used = self._lessor.owned.get(owner, 0)
            self._limits.check_leases(owner, used - self._ends_lease(key, owner))
        lease = self._lessor.grant(lease_id, ttl, self.now, ends_with_keys=bool(key), owner=owner)
        tables.save_lease(self._transaction, lease)
        self._output.counts.leases_granted += 1
        return lease

    def _ends_lease(self, key: bytes, owner: str) -> bool:
        """Return whether moving ``key`` to another lease would remove a lease that belongs to ``owner``."""
        before = self._writer.view.get(key) if key else None
        lease = None if before is None else self._lessor.leases.get(before.lease)
        if lease is None or lease.owner != owner or not lease.ends_with_keys:
            return False
        return self._writer.has_keys(lease.id) and not self._writer.has_keys(lease.id, 2)

    def _lease_revoke(self, proposal: Proposal) -> bytes:
        request = cast(LeaseRevokeRequest, proposal)
        if request.id not in self._lessor.leases:
            raise LeaseNotFound
        if (meter := self._meter()) is not None:
            attached = self._transaction.table(Table.LEASE_KEYS)
            check_revocation(attached, request.id, meter, self._writer.slicer)
        self._revoke(request.id)
        return encode(LeaseRevokeResponse(self._header()))

    def _lease_expire(self, proposal: Proposal) -> bytes:
        request = cast(LeaseExpireRequest, proposal)
        # A former leader must not revoke a lease that the new leader may have renewed. If an alarm is blocking
        # revocation, the leases are left in place and the leader will propose their expiry again.
        if request.term == self.term and not self._alarms.forbids_revoking:
            for lease_id in request.ids:
                if lease_id in self._lessor.leases:
                    self._revoke(lease_id)
                    self._output.counts.leases_expired += 1
        return NIL

    def _lease_checkpoint(self, proposal: Proposal) -> bytes:
        request = cast(LeaseCheckpointRequest, proposal)
        if request.term == self.term:
            for checkpoint in request.checkpoints:
                lease = self._lessor.checkpoint(checkpoint.id, checkpoint.remaining_ttl)
                if lease is not None:
                    tables.save_lease(self._transaction, lease)
        return NIL

    def _publish(self, proposal: Proposal) -> bytes:
        request = cast(PublishRequest, proposal)
        given = request.member
        known = self._members.get(given.id)
        if known is None:
            raise MemberNotFound
        member = replace(
            known, name=given.name, client_urls=given.client_urls, native_urls=given.native_urls
        )
        self._members[member.id] = member
        tables.save_member(self._transaction, member)
        abilities = tables.Capabilities(request.log_version, request.encryption_keys)
        before = self._capabilities.get(member.id, abilities).log_version
        if min(before, request.log_version) < LOG_VERSION_FENCES or not self._capabilities:
            # Clear the fence table. Earlier versions do not update it, so it could be stale after an upgrade.
            self._fences.clear(self._transaction)
        self._capabilities[member.id] = abilities
        tables.save_capabilities(self._transaction, member.id, abilities)
        self._output.has_new_members = True
        self._output.publications.append(request)
        return NIL

    def _cluster_version(self, proposal: Proposal) -> bytes:
        request = cast(ClusterVersionRequest, proposal)
        self._version.execute(self._transaction, request, self.index, self.term)
        self._output.has_new_members = True
        return encode(DowngradeResponse(self._header(), self._version.current.is_downgrade))

    def _replay(self, proposal: Proposal) -> bytes:
        return encode(self._standby().replay(cast(ReplayRequest, proposal), self.now))

    def _switch(self, proposal: Proposal) -> bytes:
        request, execution = cast(SwitchRequest, proposal), self._standby()
        return encode(
            execution.change_role(request, self.index, self.term, is_internal=self.is_internal)
        )

    def _standby(self) -> StandbyExecution:
        return StandbyExecution(
            self._transaction,
            self._writer,
            self._lessor,
            self._role,
            alarms=self._alarms,
            version=self._version,
            members=self._members,
            role_users=self._role_users,
            output=self._output,
            end_revision=self._end_revision,
            remove_lease=self._remove_lease,
            reload_auth=lambda stored: self._reload_auth(stored, is_extended=True),
        )

    def _alarm(self, proposal: Proposal) -> bytes:
        request = cast(AlarmRequest, proposal)
        check_alarm(request)
        if request.action is AlarmAction.GET:
            changed = self._alarms.list_alarms(request.alarm)
        elif request.action is AlarmAction.ACTIVATE:
            changed = self._alarms.activate(self._transaction, request.member_id, request.alarm)
        else:
            changed = self._alarms.deactivate(self._transaction, request.member_id, request.alarm)
        return encode(AlarmResponse(self._header(), changed))

    def _auth_change(self, proposal: Proposal) -> bytes:
        request = cast(AuthChange, proposal)
        stored = WritableAuthTables(self._transaction, self._writer.slicer, self._role_users)
        before = stored.state()
        change(stored, request)
        if stored.state() != before:
            self._auth_changed(request, stored, before)
        return encode(_AUTH_RESPONSES[type(proposal)](self._header()))

    def _limit_set(self, proposal: Proposal) -> bytes:
        request = cast(LimitSetRequest, proposal)
        stored = WritableAuthTables(self._transaction)
        before = stored.state()
        limit = set_limit(stored, limit_of(request))
        if stored.state() != before:
            self._auth_changed(request, stored, before)
        return encode(LimitSetResponse(self._header(), limit))

    def _auth_changed(
        self, request: AuthChange | LimitSetRequest, stored: WritableAuthTables, before: AuthState
    ) -> None:
        """Put a stored change to a user, role or limit into effect, and record who made the change."""
        is_extended = type(request) in (ExtendedLimitSetRequest, BudgetLimitSetRequest)
        self._reload_auth(stored, is_extended=is_extended)
        by = self._caller.user if before.is_enabled and not self.is_internal else ""
        self._output.auth_changes.append(AuthChangeEvent(request, by))

    def _reload_auth(self, stored: WritableAuthTables, *, is_extended: bool) -> None:
        """Reload users, roles and limits so that changes take effect starting with the next request."""
        tables.mark_schema(self._transaction)
        self._permissions.refresh(stored)
        self._limits.reload(stored, is_extended=is_extended)
        self._writer.usage = self._limits.usage

    def end_entry(self) -> None:
        """After each entry, count the next slice of existing keys toward any newly set limit."""
        if self._writer.usage is not None and self._writer.usage.is_counting:
            self._writer.usage.count_slice(self._writer.view, slicer=self._writer.slicer)

    def _revoke(self, lease_id: LeaseID) -> None:
        """Revoke a lease and delete its keys in one revision."""
        # Remove the lease before deleting its keys, so that a keep-alive handled between slices sees that the lease is
        # gone.
        self._remove_lease(lease_id)
        self._writer.delete_keys_of_lease(lease_id)
        self._end_revision()

    def _end_leases_without_keys(self) -> None:
        """Remove any leases that were created for a specific key and no longer have keys attached."""
        for lease_id in self._writer.detached:
            self._writer.slicer.record_work(1)
            lease = self._lessor.leases.get(lease_id)
            if lease is not None and lease.ends_with_keys and not self._writer.has_keys(lease_id):
                self._remove_lease(lease_id)

    def _remove_lease(self, lease_id: LeaseID) -> None:
        """Remove a lease without touching its keys."""
        self._lessor.revoke(lease_id)
        self._output.counts.leases_revoked += 1
        self._transaction.table(Table.LEASE).delete(pack_lease(lease_id))


_AUTH_RESPONSES: Final[dict[type[Message], Callable[[ResponseHeader], Message]]] = {
    AuthEnableRequest: AuthEnableResponse,
    AuthDisableRequest: AuthDisableResponse,
    UserAddRequest: UserAddResponse,
    UserDeleteRequest: UserDeleteResponse,
    UserChangePasswordRequest: UserChangePasswordResponse,
    UserGrantRoleRequest: UserGrantRoleResponse,
    UserRevokeRoleRequest: UserRevokeRoleResponse,
    RoleAddRequest: RoleAddResponse,
    RoleDeleteRequest: RoleDeleteResponse,
    RoleGrantPermissionRequest: RoleGrantPermissionResponse,
    RoleRevokePermissionRequest: RoleRevokePermissionResponse,
}

_HANDLERS: Final[dict[type[Message], Callable[[BatchExecution, Proposal], bytes]]] = {
    PutRequest: BatchExecution._put,
    PutTTLRequest: BatchExecution._put_ttl,
    RangeRequest: BatchExecution._range,
    DeleteRangeRequest: BatchExecution._delete_range,
    TxnRequest: BatchExecution._txn,
    CompactionRequest: BatchExecution._compaction,
    LeaseGrantRequest: BatchExecution._lease_grant,
    LeaseRevokeRequest: BatchExecution._lease_revoke,
    LeaseExpireRequest: BatchExecution._lease_expire,
    RevisionBumpRequest: BatchExecution._revision_bump,
    LeaseCheckpointRequest: BatchExecution._lease_checkpoint,
    PublishRequest: BatchExecution._publish,
    ClusterVersionRequest: BatchExecution._cluster_version,
    ReplayRequest: BatchExecution._replay,
    SwitchRequest: BatchExecution._switch,
    AlarmRequest: BatchExecution._alarm,
    LimitSetRequest: BatchExecution._limit_set,
    ExtendedLimitSetRequest: BatchExecution._limit_set,
    BudgetLimitSetRequest: BatchExecution._limit_set,
    **dict.fromkeys(_AUTH_RESPONSES, BatchExecution._auth_change),
}
