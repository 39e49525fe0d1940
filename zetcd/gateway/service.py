"""What becomes of a request, whatever protocol it came in: the gateway's core.

A request is checked, then takes the route that `request_kinds` names:

    mutation        → `ProposalQueue` → raft → log → apply → its result
    read            → `ReadRounds` (unless serializable) → `ReadServer` → answered from the store
    lease question  → `LeaderQuestions` → the leader's lessor
    anything else   → answered here, perhaps after a question to another actor (`Maintenance`)

While authentication is on, `Admission` lets a request go on once it is known who asks.

Nothing here waits or has side effects: messages to raft and apply collect in `to_raft` and
`to_apply`, answers in the `Replies` of the protocol. What comes back from the node goes into `step`.

Invariants
    - Every request that `submit` takes is answered: at the latest, by a timeout.
    - A mutation whose outcome cannot be known is answered with an AMBIGUOUS error, never retried.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from typing import Final, cast, get_args

from msgspec.structs import replace

from zetcd.auth import has_budget, is_extended
from zetcd.errors import (
    CannotEncrypt,
    InvariantViolation,
    NoLeader,
    NotCapable,
    NotSupportedForLearner,
    RequestTooManyRequests,
    Stopped,
    Timeout,
    TimeoutDueToLeaderFail,
    TimeoutLeaderTransfer,
    TimeoutWaitAppliedIndex,
    Unhealthy,
    UnknownOutcome,
    WaitedForLeader,
    ZetcdError,
)
from zetcd.gateway import checks
from zetcd.gateway.auth.admission import Admission
from zetcd.gateway.auth.guard import Doubt
from zetcd.gateway.auth.logins import Logins
from zetcd.gateway.batching import ProposalQueue
from zetcd.gateway.leader_absence import LeaderAbsence
from zetcd.gateway.leader_questions import LeaderQuestions
from zetcd.gateway.lease_ids import LeaseIDs
from zetcd.gateway.maintenance import NO_VOTE, Maintenance
from zetcd.gateway.member_changes import MemberChanges
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import INSIDE, Pending, Replies, begun_nothing
from zetcd.gateway.quota import Quota
from zetcd.gateway.read_rounds import ReadRounds
from zetcd.gateway.read_server import ReadServer
from zetcd.gateway.request_kinds import KINDS, Route, kinds_with
from zetcd.messages.auth import (
    AuthChange,
    AuthEnableRequest,
    AuthenticateRequest,
    UserAddRequest,
    UserChangePasswordRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmType,
    DefragmentRequest,
    HealthRequest,
    MemberAddRequest,
    MemberListRequest,
    MemberListResponse,
    MoveLeaderRequest,
    SnapshotReadRequest,
    StatusRequest,
)
from zetcd.messages.kv import (
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    ResponseHeader,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseLeasesRequest,
)
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest
from zetcd.messages.node import (
    ActorRole,
    ApplyBusy,
    ApplyReached,
    ApplyResults,
    ApplyWait,
    AuditWritten,
    AuthChanged,
    ChangeMember,
    ChangeMemberRefused,
    Defragment,
    Defragmented,
    Figure,
    LeaderAnswer,
    LeaderInfo,
    LeaderRequest,
    MemberChanged,
    MemberTable,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
    Propose,
    ProposeRefused,
    RaftStatus,
    RaftStatusRequest,
    ReadIndex,
    ReadIndexResult,
    Role,
    SnapshotPart,
    SnapshotRead,
    TransferLeader,
)
from zetcd.metrics import figure
from zetcd.mvcc.backend import Backend
from zetcd.scalars import Revision
from zetcd.version import LOG_VERSION_BUDGETS

#: Timeouts are looked for no more often than this: a scan costs a look at every waiting request.
EXPIRY_GRAIN_SECONDS: Final = 0.02

ToRaft = Propose | ReadIndex | LeaderRequest | TransferLeader | RaftStatusRequest | ChangeMember
#: Questions to apply, and those to snapshot and password.
ToApply = ApplyWait | Defragment | SnapshotRead | PasswordCheck | PasswordHash


class _Barrier(Message, frozen=True):
    """Marks the point of a read round after which proposals older than ``term`` are lost."""

    term: int


class Service:
    """The requests of one gateway; see the module."""

    def __init__(
        self, options: GatewayOptions, replies: Replies, *, awaits_leader: bool = False
    ) -> None:
        """Start without a leader, members and a store; for ``awaits_leader`` see `ProposalQueue`."""
        self._options = options
        self._replies = replies
        self._awaits_leader = awaits_leader
        self.audit = options.audit
        self.defects = options.defects
        self.failures = options.failures
        self.encryption_keys = options.encryption_keys
        self._rounds = ReadRounds(options.limits.read_retry_interval)
        self.admission = Admission(options, replies, self._rounds, self.submit, self._begin)
        self.identity = self.admission.identity
        self.guard = self.admission.guard
        self.limits = self.admission.limits
        ask_again = self.admission.ask_again
        self._proposals = ProposalQueue(options, replies, ask_again, awaits_leader=awaits_leader)
        self._questions = LeaderQuestions(replies, ask_again, self._rounds.add)
        self._reads = ReadServer(options, replies, self.guard, self.limits.budgets.of_read)
        self._quota = Quota(options, self._reads)
        self._maintenance = Maintenance(options, replies, self._reads)
        self._changes = MemberChanges(options, replies)
        self.logins = Logins(
            self.identity,
            replies,
            self.header,
            password_length_min=options.password_length_min,
            host_of=options.failures.host_of,
        )
        self._lease_ids = LeaseIDs(options.node_id, options.start_id, options.incarnation)
        self._info = LeaderInfo(0, 0, Role.FOLLOWER)
        self.leader_absence = LeaderAbsence(options.election_timeout_seconds)
        #: When a known leader was last lost.
        self._leader_lost_at = float("-inf")
        self._members = MemberTable(())
        #: apply works on a long entry.
        self.is_apply_busy = False
        self._next_expiry = float("inf")
        #: Nothing new is taken: the member stops.
        self.is_draining = False
        #: Since they were last taken from here, in order.
        self.to_raft: list[ToRaft] = []
        self.to_apply: list[ToApply] = []
        self._handlers = self._handlers_by_kind()

    def _handlers_by_kind(self) -> dict[type[Message], Callable[[Pending], None]]:
        """Return what takes each request: its route, unless it needs checks or preparation of its own."""
        routes: dict[Route, Callable[[Pending], None]] = {
            Route.LOG: self._mutate,
            Route.STORE: self._local,
            Route.CONFIRMED: self._linearizable,
            Route.LESSOR: self._question,
            Route.MEMBER_TABLE: self._member_list,
            Route.MEMBER_CHANGE: self._change_member,
            Route.LOGIN: self._linearizable,
            Route.FENCE: self._fence,
        }
        own: dict[type[Message], Callable[[Pending], None]] = {
            PutRequest: self._put,
            PutTTLRequest: self._put_ttl,
            TxnRequest: self._txn,
            RangeRequest: self._range,
            LeaseGrantRequest: self._lease_grant,
            # etcd answers it without asking anybody.
            LeaseLeasesRequest: self._local if self._awaits_leader else self._linearizable,
            AlarmRequest: self._alarm,
            StatusRequest: self._maintenance.status,
            HealthRequest: self._maintenance.status,
            MoveLeaderRequest: self._move_leader,
            DefragmentRequest: self._defragment,
            SnapshotReadRequest: self._read_snapshot,
            **dict.fromkeys(get_args(AuthChange), self._change_users),
            LimitSetRequest: self._limit_set,
        }
        return {kind: own.get(kind) or routes[row.route] for kind, row in KINDS.items()}

    # --- requests -------------------------------------------------------------------------------

    def submit(self, pending: Pending) -> None:
        """Take a decoded request; the answer comes through `Replies`.

        Raises:
            ZetcdError: it is refused, and nothing was done.
        """
        if self.is_draining:
            raise begun_nothing(Stopped("the member is stopping"))
        if pending.body_bytes > self._options.request_bytes_max:
            checks.check_size(pending.body_bytes, self._options.request_bytes_max)
        if self.audit is not None and self.audit.backlog.is_blocked:
            self.audit.admit(pending.request)
        if self.limits.is_active and not self.limits.admit(pending):
            # It is refused a little later.
            self._proposals.turned_away()
            self._rounds.turned_away()
            self._next_expiry = min(self._next_expiry, pending.deadline)
            return
        if self.identity.is_enabled and self.guard.must_ask(pending.request):
            self.admission.admit(pending)
        else:
            self._handlers[type(pending.request)](pending)
        self._next_expiry = min(self._next_expiry, pending.deadline)

    def _begin(self, pending: Pending) -> None:
        """Take the way that the kind of a request takes; raises why it is refused."""
        self._handlers[type(pending.request)](pending)

    def submit_inside(self, pending: Pending) -> None:
        """Take a read of the gateway itself, which a learner serves too (etcd: health checks).

        Raises:
            ZetcdError: it is refused.
        """
        if self.is_draining:
            raise begun_nothing(Stopped("the member is stopping"))
        pending.credentials = INSIDE
        if cast(RangeRequest, pending.request).serializable:
            self._reads.add(pending)
        else:
            self._rounds.add(pending)
        self._next_expiry = min(self._next_expiry, pending.deadline)

    def _put(self, pending: Pending) -> None:
        request = cast(PutRequest, pending.request)
        checks.check_put(request)
        cost_bytes = checks.PUT_COST_BYTES + len(request.key) + len(request.value)
        self._quota.check(cost_bytes, pending.started)
        self._propose(pending)

    def _put_ttl(self, pending: Pending) -> None:
        request = cast(PutTTLRequest, pending.request)
        self._quota.check(checks.check_put_ttl(request), pending.started)
        ttl = max(request.ttl, self._options.lease_ttl_seconds_min)
        pending.request = replace(request, ttl=ttl, id=request.id or self._lease_ids.take())
        self._propose(pending)

    def _mutate(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        self._propose(pending)

    def _txn(self, pending: Pending) -> None:
        request = cast(TxnRequest, pending.request)
        checks.check_txn(request, self._options.txn_ops_max, self._options.limits.txn_depth_max)
        if not checks.is_read_only(request):
            self._quota.check(checks.txn_cost_bytes(request), pending.started)
            self._propose(pending)
        elif checks.is_serializable(request) and not self._is_ahead(
            checks.newest_revision(request)
        ):
            self._reads.add(pending)
        else:
            self._linearizable(pending)

    def _lease_grant(self, pending: Pending) -> None:
        request = cast(LeaseGrantRequest, pending.request)
        checks.check_lease_grant(request)
        self._quota.check(checks.LEASE_COST_BYTES, pending.started)
        ttl = max(request.ttl, self._options.lease_ttl_seconds_min)
        if request.id == 0 or ttl != request.ttl:
            pending.request = LeaseGrantRequest(ttl, request.id or self._lease_ids.take())
        self._propose(pending)

    def _limit_set(self, pending: Pending) -> None:
        limit = cast(LimitSetRequest, pending.request).limit
        # Version 2 of the log also has the better rule for the first count: see `Use.skips_compacted`.
        is_upgraded = bool(self._members.members) and not self._members.outdated
        if has_budget(limit):
            pending.request = BudgetLimitSetRequest(limit)
            checks.check_versions(pending.request, self._members)
        elif is_extended(limit) or (is_upgraded and (limit.keys or limit.stored_bytes)):
            pending.request = ExtendedLimitSetRequest(limit)
        self._propose(pending)

    def _fence(self, pending: Pending) -> None:
        raise NotCapable("no session of this member has a fence secret")

    def _propose(self, pending: Pending) -> None:
        if self._info.is_learner:
            raise NotSupportedForLearner
        if self._members.outdated:
            checks.check_versions(pending.request, self._members)
        if self._members.write_refusal:
            raise CannotEncrypt(self._members.write_refusal)
        if self.limits.is_active and not self.limits.admit_write(pending):
            self._proposals.turned_away()
            self._rounds.turned_away()
        else:
            self._proposals.add(pending)

    def _range(self, pending: Pending) -> None:
        request = cast(RangeRequest, pending.request)
        checks.check_range(request)
        if request.serializable and not self._is_ahead(request.revision):
            self._reads.add(pending)
        else:
            self._linearizable(pending)

    def _is_ahead(self, revision: Revision) -> bool:
        """Whether a read wants a revision that this member may merely not have heard of yet.

        A client that learned of the revision from another member must not be told that it lies in
        the future (etcd's transactional memory reads so). Without a leader nobody can say.
        """
        if revision <= 0 or not self._info.leader or self._info.is_learner:
            return False
        return revision > self._reads.current_revision()

    def _linearizable(self, pending: Pending) -> None:
        if self._info.is_learner:
            raise NotSupportedForLearner
        self._rounds.add(pending)

    def _local(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        if self.identity.is_enabled and self._info.leader and not self._info.is_learner:
            # A refusal must rest upon all that was committed.
            self._linearizable(pending)
        else:
            self._reads.add(pending)

    def _change_users(self, pending: Pending) -> None:
        """Propose a change of users and roles; what only the gateway may say is said here."""
        checks.check_versions(pending.request, self._members)
        request = pending.request
        if type(request) is AuthEnableRequest:
            pending.request = AuthEnableRequest(secrets.token_bytes(_TOKEN_KEY_BYTES))
        elif type(request) is UserAddRequest and request.no_password:
            pending.request = UserAddRequest(request.name, no_password=True)
        elif type(request) is UserAddRequest or (
            type(request) is UserChangePasswordRequest and request.password
        ):
            self.logins.hash(pending, self._propose)
            self.to_apply.extend(self.logins.take())
            return
        self._propose(pending)

    def _question(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        if self._info.is_learner:
            raise NotSupportedForLearner
        self._questions.add(pending)

    def _member_list(self, pending: Pending) -> None:
        if cast(MemberListRequest, pending.request).linearizable:
            self._linearizable(pending)
        else:
            self._answer_members(pending)

    def _answer_members(self, pending: Pending) -> None:
        header = ResponseHeader(0, self._info.term)
        self._replies.answer(pending, MemberListResponse(header, self._members.members))

    def _change_member(self, pending: Pending) -> None:
        if self._info.is_learner:
            raise NotSupportedForLearner
        self._changes.add(pending)

    def _alarm(self, pending: Pending) -> None:
        request = cast(AlarmRequest, pending.request)
        if request.action is AlarmAction.GET:
            if self._info.is_recovering and self._info.leader:
                # `endpoint health` lists the alarms, and must not pass at a member without a vote.
                raise Unhealthy(NO_VOTE)
            self._linearizable(pending)
        else:
            checks.check_alarm(request)
            self._propose(pending)

    def _move_leader(self, pending: Pending) -> None:
        transfer = self._maintenance.move_leader(pending, self._info, self._members)
        if transfer is not None:
            self.to_raft.append(transfer)

    def _defragment(self, pending: Pending) -> None:
        self.to_apply.append(self._maintenance.defragment(pending))

    def _read_snapshot(self, pending: Pending) -> None:
        self.to_apply.append(self._maintenance.read_snapshot(pending))

    # --- the node -------------------------------------------------------------------------------

    def step(self, message: Message, now: float) -> None:
        """Consume one message from inside the node; watch events are the matter of each protocol."""
        # The frequent ones first.
        if type(message) is ApplyResults:
            if self.limits.is_active:
                pendings = self._proposals.pendings_of(message.batch_id)
                self.limits.written.applied(pendings, message, now)
            self._proposals.results(message)
        elif type(message) is ReadIndexResult:
            self._on_read_index(message, now)
        elif type(message) is ApplyReached:
            self._on_apply_reached(message, now)
        elif type(message) is LeaderAnswer:
            self._questions.answer(message, now)
        elif type(message) is ProposeRefused:
            self._proposals.refused(message, now)
        elif type(message) is SnapshotPart:
            self._maintenance.snapshot_part(message, self._info.term)
        elif type(message) is RaftStatus:
            self._maintenance.raft_status(
                message, self._members, needs_user=self.identity.is_enabled
            )
        elif type(message) is LeaderInfo:
            self._on_leader_info(message, now)
        elif type(message) is MemberTable:
            self._members = message
            has_budgets = message.log_version >= LOG_VERSION_BUDGETS
            self._proposals.budget_of = self.limits.budgets.of_write if has_budgets else None
        elif type(message) is MemberChanged:
            self._changes.changed(message, self._info.term)
        elif type(message) is ChangeMemberRefused:
            self._changes.refused(message, now)
        elif type(message) is Defragmented:
            self._maintenance.defragmented(message, self._info.term)
        elif type(message) is PasswordChecked:
            self.logins.checked(message)
        elif type(message) is PasswordHashed:
            self.logins.hashed(message)
        elif type(message) is AuditWritten:
            if self.audit is not None:
                self.audit.backlog.written(has_failed=message.has_failed)
        elif type(message) is ApplyBusy:
            self.is_apply_busy = message.is_busy
        elif type(message) is AuthChanged:
            self.guard.look_again()
            self.limits.look_again()
        else:
            raise InvariantViolation(f"a gateway got {type(message).__name__}")

    def not_sent(self, message: ToRaft | ToApply, now: float) -> None:
        """Answer for an actor that could not be sent ``message``; all else is asked again anyway."""
        if type(message) is Propose:
            self._proposals.refused(ProposeRefused(message.batch_id, NoLeader.number), now)
        elif type(message) is ChangeMember:
            refusal = ChangeMemberRefused(message.origin, message.request_id, NoLeader.number)
            self._changes.refused(refusal, now)
        elif type(message) is Defragment:
            failed = Defragmented(message.request_id, "apply cannot be reached")
            self._maintenance.defragmented(failed, self._info.term)
        elif type(message) is SnapshotRead:
            missing = SnapshotPart(message.request_id, 0, failure="snapshot cannot be reached")
            self._maintenance.snapshot_part(missing, self._info.term)
        elif type(message) is PasswordCheck:
            busy = RequestTooManyRequests.number
            self.logins.checked(PasswordChecked(message.request_id, error=busy))
        elif type(message) is PasswordHash:
            busy = RequestTooManyRequests.number
            self.logins.hashed(PasswordHashed(message.request_id, error=busy))

    def neighbour_started(self, neighbour: ActorRole, now: float) -> None:
        """Note a new incarnation: what the old one held, or was about to send, is lost."""
        if neighbour is ActorRole.RAFT:
            self._give_up_proposals("raft")
            self._rounds.ask_again(now)
            self._questions.ask_again(now)
            self._maintenance.raft_restarted(now)
        elif neighbour is ActorRole.APPLY:
            self._give_up_proposals("apply")
            self.is_apply_busy = False
            self._reads.apply_restarted()
            self._maintenance.apply_restarted()
        elif neighbour is ActorRole.SNAPSHOT:
            self._maintenance.snapshot_restarted()
        elif neighbour is ActorRole.PASSWORD:
            self.logins.password_restarted()

    def _give_up_proposals(self, actor: str) -> None:
        """Tell every client that waits for a result that its outcome is not known."""
        self._proposals.fail_proposed(
            UnknownOutcome(f"{actor} restarted while the request was proposed")
        )
        self._changes.fail_asked(f"{actor} restarted while the change was proposed")

    def _on_read_index(self, message: ReadIndexResult, now: float) -> None:
        """Let the reads of a round go on once their index is applied."""
        confirmed = self._rounds.result(message, now)
        if confirmed is None:
            return
        index, pendings = confirmed
        # Results and memberships come from apply through the same pipe as `ApplyReached`: a request that
        # needs those, rather than the store, must wait for that message itself.
        ordered = [each for each in pendings if type(each.request) in _NEED_APPLY]
        self._reads.wait_for(
            index, [each for each in pendings if type(each.request) not in _NEED_APPLY]
        )
        if ordered:
            self._reads.wait_for_message(index, ordered)

    def _on_apply_reached(self, message: ApplyReached, now: float) -> None:
        """Let everything that waited for this index go on."""
        for pending in self._reads.reached(message.index):
            if type(pending.request) is Doubt:
                self.guard.decide(pending.request, now)
            elif type(pending.request) is AuthenticateRequest:
                self._authenticate(pending)
            elif type(pending.request) is _Barrier:
                self._proposals.fail_older_than(
                    pending.request.term,
                    TimeoutDueToLeaderFail("the leader changed before the proposal was committed"),
                )
            else:
                self._answer_members(pending)

    def _authenticate(self, pending: Pending) -> None:
        try:
            self.logins.authenticate(pending)
        except ZetcdError as error:
            self._replies.fail(pending, error)
        except Exception as error:
            self._replies.fail(pending, self.defects.contain("a log-in", error))

    def _on_leader_info(self, info: LeaderInfo, now: float) -> None:
        """Note who leads; what went to an earlier leader may be lost."""
        before, self._info = self._info, info
        self.leader_absence.note(now, has_leader=bool(info.leader))
        self.admission.can_confirm = bool(info.leader) and not info.is_learner
        if before.leader and info.leader != before.leader:
            self._leader_lost_at = now
        if info.term != before.term:
            self._proposals.leader_changed(info.term)
        self._proposals.leader_known(is_known=bool(info.leader))
        self._changes.has_leader = bool(info.leader)
        if not info.leader:
            return
        self._rounds.ask_again(now)
        self._questions.ask_again(now)
        self._maintenance.leader_changed(info)
        if self._proposals.has_older_than(info.term):
            # Whatever of it the new leader has is applied before the index of this round.
            barrier = Pending(None, 0, _Barrier(info.term), started=now, deadline=float("inf"))
            self._rounds.add(barrier)

    def set_backend(self, backend: Backend | None) -> None:
        """Read from this store from now on; None: there is none, reads wait."""
        self._reads.set_backend(backend)
        self.guard.set_backend(backend)
        self.limits.set_backend(backend)

    def drain(self) -> None:
        """Take nothing new; what was taken is still answered."""
        self.is_draining = True
        self._proposals.drain()

    @property
    def has_leader(self) -> bool:
        """Whether this member knows a leader."""
        return bool(self._info.leader)

    @property
    def is_learner(self) -> bool:
        """Whether this member has no vote."""
        return self._info.is_learner

    def alarms(self) -> tuple[AlarmType, ...]:
        """Return the alarms that are on, as far as this member has applied."""
        return tuple(each.alarm for each in self._reads.alarms())

    def has_applied(self) -> bool:
        """Whether this member has ever applied anything, so that its cluster once had a leader."""
        return self._reads.applied_index() > 0

    def header(self) -> ResponseHeader:
        """Return where this member stands now; for answers that read nothing else."""
        return ResponseHeader(self._reads.current_revision(), self._info.term)

    # --- once per turn --------------------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Do a bounded amount of reading, and collect everything that must be sent."""
        if now >= self._next_expiry:
            self._expire(now)
        self.limits.answer(now)
        if now >= self._quota.look_at:
            self._quota.look(now)
        if now >= self._quota.alarm_at:
            alarm = self._quota.due_alarm(now)
            if alarm is not None:
                self.to_raft.append(self._proposals.propose_alone(alarm))
        self.to_raft.extend(self._proposals.take(now))
        round_ = self._rounds.take(now)
        if round_ is not None:
            self.to_raft.append(round_)
        self.to_raft.extend(self._questions.take(now))
        self.to_raft.extend(self._changes.take(now))
        if now >= self._maintenance.ask_status_at:
            question = self._maintenance.ask_status(now)
            if question is not None:
                self.to_raft.append(question)
        self._reads.serve(now, self._info.term)
        self.to_apply.extend(self._reads.take_waits())
        self.to_apply.extend(self.logins.take())

    def _expire(self, now: float) -> None:
        """Answer every request whose time is up."""
        earliest = float("inf")
        behind = self._reads.waiting_for_apply()
        for pending in list(self._replies.waiting()):
            if pending.deadline <= now:
                self._replies.fail(pending, self._timeout_of(pending, pending in behind))
            else:
                earliest = min(earliest, pending.deadline)
        self._next_expiry = max(earliest, now + EXPIRY_GRAIN_SECONDS)
        self._proposals.forget_expired(now)
        self._maintenance.forget_expired()

    def _timeout_of(self, pending: Pending, waits_for_apply: bool) -> ZetcdError:
        """Return etcd's text for a request that took too long; SAFE if it was not proposed."""
        error: ZetcdError = Timeout()
        kind = type(pending.request)
        if kind is MoveLeaderRequest:
            return TimeoutLeaderTransfer()
        if self._awaits_leader and not self._info.leader and not pending.is_proposed:
            if kind in _NEED_LESSOR:
                return NoLeader()
            if kind is MemberAddRequest:
                return Unhealthy()
            if _is_for_log(pending.request):
                return WaitedForLeader()
        if waits_for_apply:
            error = TimeoutWaitAppliedIndex()
        elif self._leader_lost_at >= pending.started:
            error = TimeoutDueToLeaderFail()
        return error if pending.is_proposed else begun_nothing(error)

    def wake_at(self) -> float:
        """Return when `advance` has something to do, even without input."""
        return min(
            self._next_expiry,
            self._proposals.wake_at(),
            self._rounds.wake_at(),
            self._questions.wake_at(),
            self._changes.wake_at(),
            self._maintenance.ask_status_at,
            self._quota.alarm_at,
            self._reads.wake_at(),
            self.limits.wake_at(),
        )

    def figures(self) -> tuple[Figure, ...]:
        """Return figures for /metrics."""
        proposals, rounds, audit = self._proposals, self._rounds, self.audit
        lost_lines: tuple[Figure, ...] = ()
        if audit is not None:
            lost_lines = (
                figure("zetcd_audit_lines_total", audit.backlog.lost_count, "lost"),
                figure("zetcd_audit_lines_total", audit.backlog.omitted_count, "omitted"),
            )
        return (
            figure("etcd_mvcc_range_total", self._reads.ranges_count),
            figure("etcd_server_proposals_pending", proposals.inflight_count),
            figure("etcd_server_proposals_failed_total", proposals.failed_count),
            figure("etcd_server_slow_read_indexes_total", rounds.repeated_count),
            figure("zetcd_auth_logins_total", self.logins.success_count, "success"),
            figure("zetcd_auth_logins_total", self.logins.failure_count, "failure"),
            *lost_lines,
            figure("zetcd_contained_errors_total", self.defects.count),
            figure("zetcd_limits_refused_total", self.limits.refused_count),
            figure("zetcd_gateway_batches_total", proposals.batches_count),
            figure("zetcd_gateway_read_rounds_total", rounds.rounds_count),
        )

    def facts(self) -> dict[str, int]:
        """Return figures for status."""
        return {
            "batches": self._proposals.batches_count,
            "batches_inflight": self._proposals.inflight_count,
            "proposed": self._proposals.requests_count,
            "queued": self._proposals.waiting_count,
            "read_rounds": self._rounds.rounds_count,
            "reads": self._reads.served_count,
        }

    def check(self) -> None:
        """Assert the invariants."""
        self._proposals.check()


#: Signs tokens.
_TOKEN_KEY_BYTES: Final = 32
_NEED_LESSOR: Final = kinds_with(Route.LESSOR)
#: What etcd does not propose.
_NOT_PROPOSED: Final = kinds_with(Route.STORE, Route.MEMBER_TABLE, Route.MAINTENANCE)
_NEED_APPLY: Final = kinds_with(Route.MEMBER_TABLE, Route.LOGIN) | {_Barrier, Doubt}


def _is_for_log(request: Message) -> bool:
    """Whether etcd proposes a request, which needs a leader from the start."""
    if type(request) is TxnRequest:
        return not checks.is_read_only(request)
    return type(request) not in _NOT_PROPOSED
