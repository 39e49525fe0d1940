"""The gateway components that requests are routed to, and the member state that they share."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from zetcd.gateway.admission.gate import ReadinessGate
from zetcd.gateway.admission.quota import Quota
from zetcd.gateway.auth.addresses import hides_from_call
from zetcd.gateway.auth.auth_interceptor import AuthInterceptor
from zetcd.gateway.auth.authorizer import Authorizer
from zetcd.gateway.auth.logins import Logins
from zetcd.gateway.forwarding.lease_forwarder import LeaseForwarder
from zetcd.gateway.forwarding.maintenance import Maintenance
from zetcd.gateway.forwarding.member_changes import MemberChanges
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.reads.read_rounds import ReadRounds
from zetcd.gateway.reads.read_server import ReadServer
from zetcd.gateway.top.top_requests import TopRequests
from zetcd.gateway.writes.batching import ProposalQueue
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
    OverviewQuery,
    OverviewResult,
    PasswordCheck,
    PasswordHash,
    Propose,
    RaftStatusRequest,
    ReadIndex,
    Role,
    SnapshotDrop,
    SnapshotRead,
    TransferLeader,
)
from zetcd.messages.top import TopQuery

ToRaft = Propose | ReadIndex | LeaderRequest | TransferLeader | RaftStatusRequest | ChangeMember
_ToSnapshot = SnapshotRead | SnapshotDrop
#: Messages for the apply, snapshot and password actors, and for the supervisor.
ToApply = (
    ApplyWait | Defragment | _ToSnapshot | PasswordCheck | PasswordHash | OverviewQuery | TopQuery
)


class OverviewRequests:
    """Fetches overviews from the supervisor. They are served from memory, so no quorum is required."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        authorizer: Authorizer,
        reads: ReadServer,
        header: Callable[[], ResponseHeader],
    ) -> None:
        self._options = options
        self._replies = replies
        self._authorizer = authorizer
        self._reads = reads
        self._header = header
        self._waiting: dict[int, Pending] = {}
        self._last_id = 0

    def query(self, pending: Pending) -> OverviewQuery:
        """Build the overview query to send to the supervisor.

        Callers without permission to read the status receive only the public health verdict.
        """
        caller = pending.caller
        needs_user = caller is not None and not self._authorizer.is_allowed_locally(
            caller, StatusRequest()
        )
        self._last_id += 1
        self._waiting[self._last_id] = pending
        since = cast(OverviewRequest, pending.request).since
        moment = self._reads.revision_bounds_at(since) if since else None
        return OverviewQuery(
            self._last_id, since, needs_user, moment, hides_from_call(pending, self._options)
        )

    def on_response(self, response: OverviewResult) -> None:
        pending = self._waiting.pop(response.request_id, None)
        if pending is not None:
            self._replies.respond(pending, OverviewResponse(self._header(), response.overview))

    def remove_expired(self) -> None:
        self._waiting = {number: each for number, each in self._waiting.items() if each.is_open}


class RequestQueues:
    """The gateway's request queues. `RequestRouter` adds requests to them, and `RequestPipeline` processes them."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        auth_interceptor: AuthInterceptor,
        rounds: ReadRounds,
        gate: ReadinessGate,
    ) -> None:
        self.awaits_leader = awaits_leader = gate.awaits_leader
        self.gate = gate
        self.auth_interceptor = auth_interceptor
        self.rounds = rounds
        ask_again = auth_interceptor.resubmit
        self.proposals = ProposalQueue(options, replies, ask_again, awaits_leader=awaits_leader)
        self.lease_forwarder = LeaseForwarder(replies, ask_again, rounds.add)
        self.reads = ReadServer(
            options,
            replies,
            gate,
            auth_interceptor.authorizer,
            auth_interceptor.limits.budgets.for_read,
        )
        self.quota = Quota(options, self.reads)
        self.maintenance = Maintenance(options, replies, self.reads)
        self.overviews = OverviewRequests(
            options, replies, auth_interceptor.authorizer, self.reads, self.header
        )
        self.top = TopRequests(replies, auth_interceptor, self.header)
        self.changes = MemberChanges(options, replies, gate)
        self.logins = Logins(
            auth_interceptor.identity,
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

    def record_leader(self, info: LeaderInfo) -> None:
        self.info = info
        self.proposals.record_leader(info)
        self.changes.record_leader(info)

    def record_members(self, table: MemberTable) -> None:
        self.members = table
        self.proposals.record_members(self.auth_interceptor.limits.budgets.for_write)

    def take_messages(self) -> tuple[list[ToRaft], list[ToApply]]:
        taken = self.to_raft, self.to_apply
        self.to_raft = []
        self.to_apply = []
        return taken

    def header(self) -> ResponseHeader:
        """Return a response header with this member's current revision and term."""
        return ResponseHeader(self.reads.current_revision(), self.info.term)

    def advance(self, now: float) -> None:
        """Serve a bounded batch of reads and collect the outgoing messages."""
        self.reads.hidden.advance(now)
        if now >= self.quota.measure_at:
            self.quota.measure(now)
        if now >= self.quota.alarm_at:
            alarm = self.quota.due_alarm(now)
            if alarm is not None:
                self.to_raft.append(self.proposals.propose_internal(alarm))
        self.to_raft.extend(self.proposals.take(now))
        round_ = self.rounds.take(now)
        if round_ is not None:
            self.to_raft.append(round_)
        self.to_raft.extend(self.lease_forwarder.take(now))
        self.to_raft.extend(self.changes.take(now))
        if now >= self.maintenance.status_query_at:
            query = self.maintenance.next_status_query(now)
            if query is not None:
                self.to_raft.append(query)
        self.reads.serve(now, self.info.term)
        self.to_apply.extend(self.reads.take_waits())
        self.to_apply.extend(self.logins.take())

    def wake_at(self) -> float:
        return min(
            self.proposals.wake_at(),
            self.rounds.wake_at(),
            self.lease_forwarder.wake_at(),
            self.changes.wake_at(),
            self.maintenance.status_query_at,
            self.quota.alarm_at,
            self.reads.wake_at(),
            self.reads.hidden.wake_at(),
        )
