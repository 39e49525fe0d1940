"""Dispatches messages from the node's other actors to the gateway's components."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, cast

from zetcd.api.calls import Route, kinds_with
from zetcd.errors import (
    InvariantViolation,
    NoLeader,
    RequestTooManyRequests,
    TimeoutDueToLeaderFail,
    TimeoutWaitAppliedIndex,
    ZetcdError,
)
from zetcd.gateway.admission.gate import Confirmation
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.routing.request_queues import RequestQueues, ToApply, ToRaft
from zetcd.gateway.routing.router import RequestRouter
from zetcd.gateway.routing.timeouts import Timeouts
from zetcd.health.serving import Requirement
from zetcd.messages.auth import AuthenticateRequest
from zetcd.messages.base import Message
from zetcd.messages.clock import ClockOffset
from zetcd.messages.node import (
    ActorRole,
    ApplyBusy,
    ApplyReached,
    ApplyResults,
    AuditWritten,
    AuthChanged,
    ChangeMember,
    ChangeMemberRefused,
    Defragment,
    Defragmented,
    LeaderInfo,
    LeaderResponse,
    MemberChanged,
    MemberTable,
    OverviewResult,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
    Propose,
    ProposeRefused,
    RaftStatus,
    ReadIndexResult,
    SnapshotPart,
    SnapshotRead,
    TransferRefused,
)
from zetcd.messages.standby import RoleChanged
from zetcd.messages.top import TopResult


class _Barrier(Message, frozen=True):
    """A placeholder read used to detect lost proposals.

    Once the barrier's read index has been applied, a proposal from before ``term`` that still has no result is proposed
    again if it was bound to its term. Otherwise, it fails with an unknown outcome.
    """

    term: int


_NEED_APPLY: Final = kinds_with(Route.MEMBER_TABLE, Route.LOGIN) | {_Barrier, Confirmation}
_Handler = Callable[[Message, float], None]


def _on[M: Message](
    kind: type[M], handler: Callable[[M, float], None]
) -> tuple[type[Message], _Handler]:
    """Pair a message type with its handler, so that the type checker sees that the two match."""
    return kind, cast(_Handler, handler)


class NodeMessageHandler:
    """Handles the messages that a `RequestPipeline` receives from the node's other actors."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        queues: RequestQueues,
        router: RequestRouter,
        timeouts: Timeouts,
    ) -> None:
        self._options = options
        self._replies = replies
        self._queues = queues
        self._router = router
        self._timeouts = timeouts
        self._gate = queues.gate
        self._serving_state = queues.gate.serving_state
        self._limits = queues.auth_interceptor.limits
        #: Whether the apply actor is busy with a slow log entry.
        self.is_apply_busy = False
        #: Whether the store was recently unreadable because it was replaced or fell behind.
        self.was_unreadable = True
        self._handlers = self._table(queues)

    def _table(self, to: RequestQueues) -> dict[type[Message], _Handler]:
        return dict(
            [
                _on(ApplyReached, self._on_apply_reached),
                _on(ApplyBusy, self._on_apply_busy),
                _on(AuditWritten, self._on_audit_written),
                _on(AuthChanged, self._on_auth_changed),
                _on(ClockOffset, self._on_clock_offset),
                _on(LeaderInfo, self._on_leader_info),
                _on(MemberTable, self._on_members),
                _on(PasswordChecked, self._on_password_checked),
                _on(RaftStatus, self._on_raft_status),
                _on(RoleChanged, self._on_role_changed),
                _on(TransferRefused, self._on_transfer_refused),
                _on(ChangeMemberRefused, to.changes.refused),
                _on(LeaderResponse, to.lease_forwarder.on_response),
                _on(ProposeRefused, to.proposals.refused),
                _on(Defragmented, lambda each, _: to.maintenance.defragmented(each, to.info.term)),
                _on(MemberChanged, lambda each, _: to.changes.changed(each, to.info.term)),
                _on(OverviewResult, lambda each, _: to.overviews.on_response(each)),
                _on(PasswordHashed, lambda each, _: to.logins.on_password_hashed(each)),
                _on(SnapshotPart, lambda each, _: to.maintenance.snapshot_part(each, to.info.term)),
                _on(TopResult, lambda each, _: to.top.on_response(each)),
            ]
        )

    def step(self, message: Message, now: float) -> None:
        """Handle one message. The two most frequent message types bypass the dispatch table for speed."""
        if type(message) is ApplyResults:
            if self._limits.is_active:
                pendings = self._queues.proposals.requests_of(message.batch_id)
                self._limits.written.applied(pendings, message, now)
            self._queues.proposals.deliver_results(message, now)
        elif type(message) is ReadIndexResult:
            self._on_read_index(message, now)
        elif type(message) in self._handlers:
            self._handlers[type(message)](message, now)
        else:
            raise InvariantViolation(
                f"the gateway received an unexpected {type(message).__name__} message"
            )

    def _on_apply_busy(self, message: ApplyBusy, now: float) -> None:
        self.is_apply_busy = message.is_busy

    def _on_audit_written(self, message: AuditWritten, now: float) -> None:
        if self._options.audit is not None:
            self._options.audit.backlog.written(has_failed=message.has_failed)

    def _on_clock_offset(self, message: ClockOffset, _now: float) -> None:
        self._queues.auth_interceptor.identity.set_clock_offset(message.seconds)

    def _on_auth_changed(self, message: AuthChanged, now: float) -> None:
        self._queues.auth_interceptor.authorizer.reload()
        self._limits.reload()
        self.record_store()

    def _on_raft_status(self, status: RaftStatus, now: float) -> None:
        to = self._queues
        to.maintenance.raft_status(
            status, to.members, needs_user=to.auth_interceptor.identity.is_enabled
        )

    def _on_role_changed(self, message: RoleChanged, now: float) -> None:
        self._serving_state.record_role(message.record, message.index)

    def _on_transfer_refused(self, refusal: TransferRefused, now: float) -> None:
        self._queues.maintenance.transfer_refused(refusal)

    def _on_members(self, table: MemberTable, now: float) -> None:
        self._queues.record_members(table)
        voters = [each.id for each in table.members if not each.is_learner]
        self._serving_state.record_membership(is_voter=self._options.node_id in voters)

    def _on_password_checked(self, checked: PasswordChecked, now: float) -> None:
        if not self.is_readable():
            # The store was replaced during the check and may now contain an outdated password.
            checked = PasswordChecked(checked.request_id, error=TimeoutWaitAppliedIndex.number)
        self._queues.logins.on_password_checked(checked)

    def is_readable(self) -> bool:
        return self._serving_state.obstacle(Requirement.READING) is None

    def store_replaced(self) -> None:
        self.was_unreadable = True

    def recheck_watchers_if_readable(self) -> None:
        """Have the watchers authorized again, which was impossible while the store was unreadable."""
        if self.was_unreadable and self.is_readable():
            self.was_unreadable = False
            self._queues.auth_interceptor.authorizer.request_recheck()

    def record_store(self) -> None:
        """Record the store's applied index, so that a replacement store is not read until it has caught up."""
        self._serving_state.record_applied(self._queues.reads.applied_index())

    def not_sent(self, message: ToRaft | ToApply, now: float) -> None:
        """Treat a failed send as a rejection by the recipient, unless the message will be retried anyway."""
        if type(message) is Propose:
            self._queues.proposals.refused(ProposeRefused(message.batch_id, NoLeader.number), now)
        elif type(message) is ChangeMember:
            refusal = ChangeMemberRefused(message.origin, message.request_id, NoLeader.number)
            self._queues.changes.refused(refusal, now)
        elif type(message) is Defragment:
            failed = Defragmented(message.request_id, "the apply process is unreachable")
            self._queues.maintenance.defragmented(failed, self._queues.info.term)
        elif type(message) is SnapshotRead:
            missing = SnapshotPart(
                message.request_id, 0, failure="the snapshot process is unreachable"
            )
            self._queues.maintenance.snapshot_part(missing, self._queues.info.term)
        elif type(message) is PasswordCheck:
            busy = RequestTooManyRequests.number
            self._queues.logins.on_password_checked(PasswordChecked(message.request_id, error=busy))
        elif type(message) is PasswordHash:
            busy = RequestTooManyRequests.number
            self._queues.logins.on_password_hashed(PasswordHashed(message.request_id, error=busy))

    def on_actor_started(self, neighbour: ActorRole, now: float) -> None:
        """Handle the restart of another actor. The restarted actor has lost its state and any unsent messages."""
        if neighbour is ActorRole.RAFT:
            self._fail_proposals(neighbour)
            self._queues.rounds.resend(now)
            self._queues.lease_forwarder.resend(now)
            self._queues.maintenance.raft_restarted(now)
        elif neighbour is ActorRole.APPLY:
            self._fail_proposals(neighbour)
            self.is_apply_busy = False
            self._queues.reads.apply_restarted()
            self._queues.maintenance.apply_restarted()
        elif neighbour is ActorRole.SNAPSHOT:
            self._queues.maintenance.snapshot_restarted()
        elif neighbour is ActorRole.PASSWORD:
            self._queues.logins.password_restarted()

    def _fail_proposals(self, actor: ActorRole) -> None:
        """Fail all proposed requests, because ``actor`` has restarted. Their outcome is reported as unknown."""
        self._queues.proposals.record_restart(actor)
        self._queues.changes.fail_inflight(
            f"the {actor.name.lower()} actor restarted while the membership change was in flight"
        )

    def _on_read_index(self, message: ReadIndexResult, now: float) -> None:
        """Schedule a round's reads so that they resume once their read index has been applied."""
        confirmed = self._queues.rounds.result(message, now)
        if confirmed is None:
            return
        index, pendings = confirmed
        # The apply actor sends results and membership updates through the same pipe as `ApplyReached`. Requests that
        # depend on those messages must therefore wait for `ApplyReached`, even if the store is already up to date.
        ordered = [each for each in pendings if type(each.request) in _NEED_APPLY]
        self._queues.reads.wait_for(
            index, [each for each in pendings if type(each.request) not in _NEED_APPLY]
        )
        if ordered:
            self._queues.reads.wait_for_message(index, ordered)

    def _on_apply_reached(self, message: ApplyReached, now: float) -> None:
        """Resume all requests that were waiting for this index to be applied."""
        waited = self._queues.reads.reached(message.index)
        if waited:
            self._queues.quota.store_advanced()
        for pending in waited:
            if type(pending.request) is Confirmation:
                self._gate.end(pending, is_confirmed=True)
            elif type(pending.request) is AuthenticateRequest:
                self._authenticate(pending)
            elif type(pending.request) is _Barrier:
                self._queues.proposals.repeat_lost(message, now)
                lost_at = self._queues.proposals.fail_older_than(
                    pending.request.term,
                    TimeoutDueToLeaderFail("the leader changed before the proposal was committed"),
                    self._timeouts.is_compacting,
                    now,
                )
                self._timeouts.record_deadline(lost_at)
            else:
                self._router.respond_with_members(pending)

    def _authenticate(self, pending: Pending) -> None:
        try:
            self._queues.logins.authenticate(pending)
        except ZetcdError as error:
            self._replies.fail(pending, error)
        except Exception as error:
            self._replies.fail(pending, self._options.defects.contain("a log-in", error))

    def _on_leader_info(self, info: LeaderInfo, now: float) -> None:
        """Record the current leader. Requests sent to a previous leader may have been lost."""
        before = self._queues.info
        self._queues.record_leader(info)
        self._queues.reads.hidden.record_leader(info, now)
        self._gate.leader_absence.record(now, has_leader=bool(info.leader))
        if before.leader and not info.leader and info.term > before.term:
            self._gate.leader_absence.expect_successor(now)
        self._serving_state.record_raft(info)
        self.was_unreadable |= not self.is_readable()
        if before.leader and info.leader != before.leader:
            self._timeouts.record_leader_loss(now)
        if not info.leader:
            return
        if not self._serving_state.has_caught_up:
            self._gate.confirm(now, float("inf"), self._on_first_index, awaits_leader=False)
        self._queues.rounds.resend(now)
        self._queues.lease_forwarder.resend(now)
        self._queues.maintenance.leader_changed(info)
        if self._queues.proposals.has_older_than(info.term):
            # Any earlier proposal that survived the election will have been applied by the time this barrier's read
            # index is reached.
            barrier = Pending(None, 0, _Barrier(info.term), started=now, deadline=float("inf"))
            self._queues.rounds.add(barrier)

    def _on_first_index(self, is_confirmed: bool) -> None:
        """Record that a member with a new log has caught up for the first time.

        The member may still be unable to vote.
        """
        if is_confirmed:
            self._serving_state.record_caught_up()
