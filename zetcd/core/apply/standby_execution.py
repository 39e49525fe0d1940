"""Executes the two standby request types in the log, `ReplayRequest` and `SwitchRequest`."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from zetcd.common.scalars import Index, LeaseID, NodeID, Term
from zetcd.common.version import LOG_VERSION_STANDBY
from zetcd.core.apply import standby
from zetcd.core.apply.alarms import Alarms
from zetcd.core.apply.auth_tables import RoleUsers, WritableAuthTables
from zetcd.core.apply.cluster_version import StoredVersion
from zetcd.core.apply.output import ApplyOutput
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.backend import WriteTransaction
from zetcd.core.mvcc.compaction import bump_revision, schedule_compaction
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.standby import FORCED_REVISIONS, switch, unconfirmed
from zetcd.messages.cluster import Member
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.standby import (
    Outcome,
    Phase,
    ReplayedUsers,
    ReplayRequest,
    ReplayResponse,
    StandbyRecord,
    SwitchAction,
    SwitchRequest,
    SwitchResponse,
)


class StandbyExecution:
    """Executes replay and switch requests in one write transaction."""

    def __init__(  # noqa: PLR0913 - all the state that the requests change
        self,
        transaction: WriteTransaction,
        writer: StoreWriter,
        lessor: Lessor,
        role: standby.StoredRole,
        *,
        alarms: Alarms,
        version: StoredVersion,
        members: dict[NodeID, Member],
        role_users: RoleUsers,
        output: ApplyOutput,
        end_revision: Callable[[], None],
        remove_lease: Callable[[LeaseID], None],
        reload_auth: Callable[[WritableAuthTables], None],
    ) -> None:
        """Set up execution. The callbacks let a replay reuse the code that handles client requests."""
        self._transaction = transaction
        self._writer = writer
        self._lessor = lessor
        self._role = role
        self._alarms = alarms
        self._version = version
        self._members = members
        self._role_users = role_users
        self._output = output
        self._end_revision = end_revision
        self._remove_lease = remove_lease
        self._reload_auth = reload_auth

    def replay(self, request: ReplayRequest, now: float) -> ReplayResponse:
        """Apply the source's changes, stopping at the first revision that conflicts with the store."""
        record, state = self._role.record, self._writer.state
        refusal = standby.replay_refusal(record, request, state.current_revision)
        if refusal or self._alarms.forbids_revoking:
            return ReplayResponse(
                Outcome.REFUSED, refusal or "the CORRUPT alarm is active on the standby"
            )
        has_current_list = record.phase is not Phase.HELD or request.attempt == record.attempt
        if has_current_list or request.revisions:
            standby.replay_leases(self._transaction, self._lessor, request.leases, now)
        if problem := self._replay_revisions(request):
            return ReplayResponse(Outcome.DIFFERS, problem)
        if has_current_list:
            self._drop_leases(request.dropped)
        if state.compact_revision < request.compact_revision <= state.current_revision:
            schedule_compaction(state, request.compact_revision)
            self._output.compactions.append(request.compact_revision)
        users = request.users
        if users is not None and standby.are_users_newer(users, record):
            self._replay_users(users)
            record = replace(record, users_revision=users.revision, users_enabled=users.is_enabled)
        self._save(replace(record, peer=request.source))
        return ReplayResponse()

    def _replay_revisions(self, request: ReplayRequest) -> str:
        for events in request.revisions:
            if problem := standby.replay_revision(self._writer, self._lessor, events):
                return problem
            # Keep leases that no longer have any keys, because only the source cluster may revoke a lease.
            self._writer.detached.clear()
            self._end_revision()
        return ""

    def _drop_leases(self, lease_ids: tuple[LeaseID, ...]) -> None:
        for lease_id in lease_ids:
            if lease_id in self._lessor.leases and not self._writer.has_keys(lease_id):
                self._remove_lease(lease_id)

    def _replay_users(self, users: ReplayedUsers) -> None:
        stored = WritableAuthTables(self._transaction, self._writer.slicer, self._role_users)
        standby.replay_users(stored, users)
        self._reload_auth(stored)
        self._output.has_replayed_users = True

    def change_role(
        self, request: SwitchRequest, index: Index, term: Term, *, is_internal: bool
    ) -> SwitchResponse:
        """Update the role record according to the rules in `zetcd.core.standby`."""
        before = self._role.record
        state = self._writer.state
        members = sorted(self._members)
        if self._version.record_entry(LOG_VERSION_STANDBY, index, term):
            self._output.has_new_members = True
        record, refusal = before, self._refusal(request, is_internal=is_internal)
        if not refusal:
            record, refusal = switch(before, request, members, state.current_revision)
            self._save(record)
        if before.is_standby and not record.is_standby:
            self._take_over(is_forced=record.is_forced)
        names = [self._members[each].name or f"{each:x}" for each in unconfirmed(record, members)]
        return SwitchResponse(
            header=ResponseHeader(state.current_revision, term),
            refusal=refusal,
            is_standby=record.is_standby,
            peer=record.peer,
            attempt=record.attempt,
            phase=record.phase,
            unconfirmed=tuple(names),
        )

    def _refusal(self, request: SwitchRequest, *, is_internal: bool) -> str:
        """Return a reason to reject the request regardless of the cutover phase, or "" if there is none."""
        if request.action is SwitchAction.GET:
            return ""
        if self._version.current.log_version < LOG_VERSION_STANDBY:
            return "the cluster version is too old; upgrade and start all members"
        is_local = self._role.record.is_standby or request.action is SwitchAction.CONFIRM
        if is_local and not is_internal:
            return "this command must be run locally on a member's host"
        return ""

    def _take_over(self, *, is_forced: bool) -> None:
        standby.take_over_leases(self._transaction, self._writer, self._lessor, is_forced=is_forced)
        if is_forced:
            bump_revision(self._writer.state, FORCED_REVISIONS)
            self._output.compactions.append(self._writer.state.compact_revision)

    def _save(self, record: StandbyRecord) -> None:
        if record != self._role.record:
            self._role.save(self._transaction, record)
            self._output.has_new_role = True
