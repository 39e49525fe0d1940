"""Fails expired requests with the same timeout errors that etcd would return."""

from __future__ import annotations

from typing import Final, cast

from zetcd.api.calls import Route, kinds_with
from zetcd.errors import (
    NoLeader,
    Timeout,
    TimeoutDueToLeaderFail,
    TimeoutLeaderTransfer,
    TimeoutWaitAppliedIndex,
    Unhealthy,
    WaitedForLeader,
    ZetcdError,
)
from zetcd.gateway.admission import checks
from zetcd.gateway.pending import Pending, RangeStreamRecipient, Replies, as_safe_to_retry
from zetcd.gateway.routing.request_queues import RequestQueues
from zetcd.gateway.writes.batching import is_physical_compaction
from zetcd.health.serving import Requirement
from zetcd.messages.base import Message
from zetcd.messages.cluster import MemberAddRequest, MoveLeaderRequest
from zetcd.messages.kv import CompactionRequest, TxnRequest

#: Minimum interval between timeout scans, since each scan visits every pending request.
EXPIRY_RESOLUTION_SECONDS: Final = 0.02
#: If a physical compaction is still running at its deadline, the deadline is extended by this much each time.
_COMPACTING_SECONDS: Final = 5.0

_NEED_LESSOR: Final = kinds_with(Route.LESSOR)
#: The request types that etcd serves without going through the Raft log.
_NOT_PROPOSED: Final = kinds_with(Route.STORE, Route.MEMBER_TABLE, Route.MAINTENANCE)


class Timeouts:
    """Enforces the deadlines of a gateway's open requests."""

    def __init__(self, replies: Replies, queues: RequestQueues) -> None:
        self._replies = replies
        self._queues = queues
        #: The time at which `expire` should next be called.
        self.due_at = float("inf")
        #: The last time this member lost its leader.
        self.leader_lost_at = float("-inf")

    def record(self, pending: Pending) -> None:
        self.due_at = min(self.due_at, pending.deadline)

    def record_deadline(self, deadline: float) -> None:
        """Record that a request's deadline has been brought forward."""
        self.due_at = min(self.due_at, deadline)

    def record_leader_loss(self, now: float) -> None:
        self.leader_lost_at = now

    def expire(self, now: float) -> None:
        """Fail every request whose deadline has passed."""
        earliest = float("inf")
        behind = self._queues.reads.waiting_for_apply()
        for pending in list(self._replies.waiting()):
            if pending.deadline <= now and self.is_compacting(pending):
                later = now + _COMPACTING_SECONDS
                pending.deadline = min(later, pending.client_deadline or later)
            if pending in behind and isinstance(pending.owner, RangeStreamRecipient):
                # The client would not retry, so the list waits for the store until the client's own deadline.
                pending.deadline = max(pending.deadline, pending.client_deadline or 0.0)
            if pending.deadline <= now:
                self._replies.fail(pending, self._timeout_of(pending, pending in behind))
            else:
                earliest = min(earliest, pending.deadline)
        self.due_at = max(earliest, now + EXPIRY_RESOLUTION_SECONDS)
        self._queues.proposals.remove_expired(now)
        self._queues.maintenance.remove_expired()
        self._queues.overviews.remove_expired()
        self._queues.top.remove_expired()

    def is_compacting(self, pending: Pending) -> bool:
        """Return whether a request is a physical compaction that is still deleting history. This can take minutes."""
        if not (pending.is_proposed and is_physical_compaction(pending)):
            return False
        revision = cast(CompactionRequest, pending.request).revision
        state = self._queues.reads.store_state()
        return state.compact_finished_revision < revision <= state.compact_revision

    def _timeout_of(self, pending: Pending, waits_for_apply: bool) -> ZetcdError:
        """Return the etcd timeout error for a request. The error is marked SAFE if the request was never proposed."""
        error: ZetcdError = Timeout()
        kind = type(pending.request)
        if kind is MoveLeaderRequest:
            return TimeoutLeaderTransfer()
        if self._queues.awaits_leader and not self._queues.info.leader and not pending.is_proposed:
            if kind in _NEED_LESSOR:
                return NoLeader()
            if kind is MemberAddRequest:
                return Unhealthy()
            if _is_for_log(pending.request):
                return WaitedForLeader()
        serving_state = self._queues.gate.serving_state
        obstacle = None if pending.is_proposed else serving_state.obstacle(Requirement.READING)
        if obstacle is not None:
            error = TimeoutWaitAppliedIndex(serving_state.explain(obstacle))
        elif waits_for_apply:
            error = TimeoutWaitAppliedIndex()
        elif self.leader_lost_at >= pending.started:
            error = TimeoutDueToLeaderFail()
        return error if pending.is_proposed else as_safe_to_retry(error)


def _is_for_log(request: Message) -> bool:
    """Whether etcd would send this request through the log, and would therefore require a leader up front."""
    if type(request) is TxnRequest:
        return not checks.is_read_only(request)
    return type(request) not in _NOT_PROPOSED
