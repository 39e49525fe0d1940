"""The gateway components that requests are routed to, and the member state that they share."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from zetcd.gateway.auth.admission import Admission
from zetcd.gateway.auth.guard import Guard
from zetcd.gateway.auth.logins import Logins
from zetcd.gateway.batching import ProposalQueue
from zetcd.gateway.gate import Gate
from zetcd.gateway.leader_questions import LeaderQuestions
from zetcd.gateway.maintenance import Maintenance
from zetcd.gateway.member_changes import MemberChanges
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.quota import Quota
from zetcd.gateway.read_rounds import ReadRounds
from zetcd.gateway.read_server import ReadServer
from zetcd.gateway.top_requests import TopRequests
from zetcd.messages.browse import OverviewRequest, OverviewResponse
from zetcd.messages.cluster import StatusRequest
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import (
    ApplyWait,
    ChangeMember,
    Defragment,
    LeaderInfo,
    LeaderRequest,
    MemberTable,
    OverviewAnswer,
    OverviewQuery,
    PasswordCheck,
    PasswordHash,
    Propose,
    RaftStatusRequest,
    ReadIndex,
    Role,
    SnapshotRead,
    TransferLeader,
)
from zetcd.messages.top import TopQuery

ToRaft = Propose | ReadIndex | LeaderRequest | TransferLeader | RaftStatusRequest | ChangeMember
#: Messages for the apply, snapshot and password actors, and for the supervisor.
ToApply = (
    ApplyWait | Defragment | SnapshotRead | PasswordCheck | PasswordHash | OverviewQuery | TopQuery
)


class Overviews:
    """Fetches overviews from the supervisor. They are served from memory, so no quorum is required."""

    def __init__(
        self,
        replies: Replies,
        guard: Guard,
        reads: ReadServer,
        header: Callable[[], ResponseHeader],
    ) -> None:
        self._replies = replies
        self._guard = guard
        self._reads = reads
        self._header = header
        self._waiting: dict[int, Pending] = {}
        self._last_id = 0

    def ask(self, pending: Pending) -> OverviewQuery:
        """Build the overview query to send to the supervisor.

        Callers without permission to read the status receive only the public health verdict.
        """
        caller = pending.caller
        needs_user = caller is not None and not self._guard.seems_allowed(caller, StatusRequest())
        self._last_id += 1
        self._waiting[self._last_id] = pending
        since = cast(OverviewRequest, pending.request).since
        moment = self._reads.moment_at(since) if since else None
        return OverviewQuery(self._last_id, since, needs_user, moment)

    def answered(self, answer: OverviewAnswer) -> None:
        pending = self._waiting.pop(answer.request_id, None)
        if pending is not None:
            self._replies.answer(pending, OverviewResponse(self._header(), answer.overview))

    def forget_expired(self) -> None:
        self._waiting = {number: each for number, each in self._waiting.items() if each.is_open}


class Destinations:
    """The gateway's request queues. `Routing` adds requests to them, and `Service` processes them."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        admission: Admission,
        rounds: ReadRounds,
        gate: Gate,
    ) -> None:
        self.awaits_leader = awaits_leader = gate.awaits_leader
        self.gate = gate
        self.admission = admission
        self.rounds = rounds
        ask_again = admission.ask_again
        self.proposals = ProposalQueue(options, replies, ask_again, awaits_leader=awaits_leader)
        self.questions = LeaderQuestions(replies, ask_again, rounds.add)
        self.reads = ReadServer(
            options, replies, gate, admission.guard, admission.limits.budgets.of_read
        )
        self.quota = Quota(options, self.reads)
        self.maintenance = Maintenance(options, replies, self.reads)
        self.overviews = Overviews(replies, admission.guard, self.reads, self.header)
        self.top = TopRequests(replies, admission, self.header)
        self.changes = MemberChanges(options, replies, gate)
        self.logins = Logins(
            admission.identity,
            replies,
            self.header,
            password_length_min=options.password_length_min,
            host_of=options.failures.host_of,
        )
        self.info = LeaderInfo(0, 0, Role.FOLLOWER)
        self.members = MemberTable(())
        #: Outgoing messages that have not been collected yet, in order.
        self.to_raft: list[ToRaft] = []
        self.to_apply: list[ToApply] = []

    def header(self) -> ResponseHeader:
        """Return a response header with this member's current revision and term."""
        return ResponseHeader(self.reads.current_revision(), self.info.term)

    def advance(self, now: float) -> None:
        """Serve a bounded batch of reads and collect the outgoing messages."""
        if now >= self.quota.measure_at:
            self.quota.measure(now)
        if now >= self.quota.alarm_at:
            alarm = self.quota.due_alarm(now)
            if alarm is not None:
                self.to_raft.append(self.proposals.propose_alone(alarm))
        self.to_raft.extend(self.proposals.take(now))
        round_ = self.rounds.take(now)
        if round_ is not None:
            self.to_raft.append(round_)
        self.to_raft.extend(self.questions.take(now))
        self.to_raft.extend(self.changes.take(now))
        if now >= self.maintenance.ask_status_at:
            question = self.maintenance.ask_status(now)
            if question is not None:
                self.to_raft.append(question)
        self.reads.serve(now, self.info.term)
        self.to_apply.extend(self.reads.take_waits())
        self.to_apply.extend(self.logins.take())

    def wake_at(self) -> float:
        return min(
            self.proposals.wake_at(),
            self.rounds.wake_at(),
            self.questions.wake_at(),
            self.changes.wake_at(),
            self.maintenance.ask_status_at,
            self.quota.alarm_at,
            self.reads.wake_at(),
        )
