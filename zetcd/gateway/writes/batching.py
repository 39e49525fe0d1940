"""Batches mutations into proposals, and routes the results back to the individual requests.

Requests accumulate until the actor calls `ProposalQueue.take`, which it does once per event loop iteration. If fewer
than ``batches_inflight_max`` proposals are in flight, the queued requests are sent immediately. Otherwise they wait for
a proposal to complete or for a fraction of the round, so batches get larger as the cluster gets slower.

When there is no leader, native requests are rejected so that the client can try another member. etcd clients do not
retry writes, so, as in etcd, their requests remain queued until a leader is elected or they time out. Requests are
handled in the same way when the raft actor has reached one of its limits.

Invariants
    - Each request belongs to one batch at a time, and each batch is proposed only once. A request returns to the queue
      only if its batch was refused, or can no longer be committed (`ProposalQueue.repeat_lost`).
    - Only `ProposalQueue` decides whether a write may be repeated. Other classes tell it what has happened.
    - The queue is in order of arrival. After an election, it waits until it is known which batches will return.
    - An unknown outcome is reported to the client as `Timeout` or `UnknownOutcome`, with the retry class AMBIGUOUS. If
      a proposal is rejected before any member has accepted it, the retry class is SAFE.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, cast

import msgspec

from zetcd.common.keys.encryption import LOG
from zetcd.common.scalars import Term
from zetcd.core.apply.batch_execution import error_body
from zetcd.errors import (
    LeaderChanged,
    NoLeader,
    RequestTooManyRequests,
    Timeout,
    UnknownOutcome,
    UserEmpty,
    ZetcdError,
    error_of,
)
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies, as_safe_to_retry
from zetcd.gateway.writes.fencing import fence_of, write_ids_of
from zetcd.messages.auth import Caller
from zetcd.messages.codec import encode
from zetcd.messages.fence import Fence, FenceRequest
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.messages.limits import Budget
from zetcd.messages.node import (
    ActorRole,
    ApplyReached,
    ApplyResults,
    LeaderInfo,
    Proposal,
    ProposalBatch,
    Propose,
    ProposeRefused,
)
from zetcd.messages.raft import EntryType

#: Maximum total size of the requests waiting to be proposed. Native clients retry rejected requests, but etcd clients
#: do not. The etcd gateway therefore applies backpressure much earlier (`is_backed_up`), and uses
#: ``request_memory_bytes_max`` as its hard limit.
QUEUE_BYTES_MAX: Final = 64 * 1024 * 1024
#: Requests up to this size are exempt from byte-based backpressure, because ``pending_requests_max`` already limits
#: their number.
SMALL_REQUEST_BYTES: Final = 1024
#: Requests larger than this are considered huge, because they keep each actor busy long enough to delay other writes.
HUGE_REQUEST_BYTES: Final = 64 * 1024
#: Huge writes are never throttled below this rate. If they run slower than this, the bottleneck is the network or a
#: disk, and they do not delay other writes.
_HUGE_BYTES_PER_SECOND_MIN: Final = 20 * 1024 * 1024
#: Huge writes are throttled for this long after each normal-sized write.
_THROTTLE_SECONDS: Final = 1.0
#: How long to wait before retrying a rejected batch. Even if the leader is known, it may not be ready yet or may have
#: reached a limit.
RETRY_SECONDS: Final = 0.05
#: A round that takes this long is slow, which usually means that it waits for a disk.
_SLOW_ROUND_SECONDS: Final = 0.012
#: During slow rounds, this many proposals per round may exceed ``batches_inflight_max``. The gap between them must be
#: well below the wal actor's commit delay.
_SPREAD_PER_ROUND: Final = 32
#: The shortest gap between those proposals.
_SPREAD_SECONDS_MIN: Final = 0.0015
_SPREAD_BATCHES_MAX: Final = 3 * _SPREAD_PER_ROUND
#: The maximum number of callers that a batch can record. This also limits the batch size when authentication is
#: enabled.
CALLERS_MAX: Final = 256
#: Overhead per queued request, excluding the request body.
_REQUEST_OVERHEAD_BYTES: Final = 64
_SMALL_BYTES: Final = SMALL_REQUEST_BYTES + _REQUEST_OVERHEAD_BYTES


_TRANSIENT_ERRORS: Final = (NoLeader.number, RequestTooManyRequests.number)
_NORMAL: Final = EntryType.NORMAL
_NO_CALLER: Final = Caller()
_USER_REQUIRED: Final = error_body(UserEmpty())
#: A callback that resubmits a request that had no effect.
Resubmit = Callable[[Pending], None]


def is_missing_user(pending: Pending, refusal: bytes | msgspec.Raw) -> bool:
    """Return whether a request was rejected because it had no caller.

    This happens if the gateway assumed that authentication was disabled.
    """
    return pending.caller is None and bytes(refusal) == _USER_REQUIRED


def callers_of(pendings: Sequence[Pending]) -> tuple[tuple[Caller, ...], bytes]:
    """Encode the requests' callers for a `ProposalBatch`, which supports up to `CALLERS_MAX` distinct callers."""
    first = pendings[0].caller
    if all(pending.caller is first for pending in pendings):
        return (() if first is None else (first,)), b""
    numbers: dict[Caller, int] = {}
    caller_of = bytes(
        [numbers.setdefault(pending.caller or _NO_CALLER, len(numbers)) for pending in pendings]
    )
    return tuple(numbers), caller_of


def _needs_budgets(requests: tuple[Proposal, ...]) -> bool:
    """Return whether any request in a batch reads from the store. A plain put does not."""
    for request in requests:  # noqa: SIM110 - a generator would cost every put more
        if type(request) is not PutRequest or request.prev_kv or request.ignore_value:
            return True
    return False


def is_physical_compaction(pending: Pending) -> bool:
    """Return whether a request is a physical compaction, which completes only after the history is removed."""
    request = pending.request
    return type(request) is CompactionRequest and request.physical


def _is_awaited(pending: Pending, now: float) -> bool:
    """Return whether a client is still waiting for a request. A request stays open for a moment after its deadline."""
    own = pending.client_deadline
    return pending.is_open and now < pending.deadline and (own is None or now < own)


def _arrival_number(queued: tuple[Pending, int]) -> int:
    return queued[0].arrival_number


@dataclass(slots=True)
class _Batch:
    """A proposed batch that is waiting for its results."""

    pendings: list[Pending]
    #: The term in which the batch was proposed.
    term: Term
    proposed_at: float
    #: The latest deadline of any request in the batch.
    expires: float
    #: Whether the batch counts toward ``batches_inflight_max``.
    holds_slot: bool = True
    size_bytes: int = 0
    #: Whether the batch can be appended only in ``term``.
    is_bound: bool = False


class ProposalQueue:
    """Queues a gateway's mutations, proposes them in batches, and delivers their results."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        resubmit: Resubmit,
        *,
        awaits_leader: bool = False,
    ) -> None:
        """Create an empty queue.

        Args:
            options: the gateway's options.
            replies: receives the outcome of each request.
            resubmit: resubmits a request that had no caller and was therefore rejected by the apply actor.
            awaits_leader: whether to queue requests until there is a leader, as etcd does, instead of rejecting them.
        """
        self._replies = replies
        self._resubmit = resubmit
        self._origin = options.origin
        self._encryption_keys = options.encryption_keys
        self._batch_requests_max = options.limits.batch_requests_max
        self._batch_bytes_max = options.limits.batch_bytes_max
        self._batches_inflight_max = options.limits.batches_inflight_max
        self._bytes_max = (
            options.limits.request_memory_bytes_max if awaits_leader else QUEUE_BYTES_MAX
        )
        self._relay_seconds = options.election_timeout_seconds
        self._waiting: deque[tuple[Pending, int]] = deque()
        self._waiting_bytes = 0
        #: The total size of the large requests in the queue.
        self._large_bytes = 0
        #: The start time of the most recent non-huge write.
        self._normal_write_at = float("-inf")
        #: Throttling cannot delay the next huge write beyond this time.
        self._huge_due_at = 0.0
        self._batches: dict[int, _Batch] = {}
        self._slots_used = 0
        #: How long the most recently completed proposal took.
        self._round_seconds = 0.0
        #: The time of the first proposal sent since the most recent result, or infinity if there is none.
        self._pending_since = float("inf")
        self._awaits_leader = awaits_leader
        self._has_leader = False
        #: The monotonic time until which proposals are paused, or 0 if they are not paused.
        self._retry_at = 0.0
        self._last_batch_id = 0
        self._last_arrival_number = 0
        #: The number of requests whose result, which may be an error, arrived while their client was waiting.
        self._answered_count = 0
        self._reconnect_count = 0
        self._term: Term = 0
        #: The ids of the bound batches of earlier terms that may still return to the queue.
        self._in_doubt: set[int] = set()
        #: Returns the per-request cost limit for a user. Until all members support cost limits, this callback is None
        #: and log entries omit the limits.
        self.budget_of: Callable[[str], Budget] | None = None
        #: Whether any session has enabled fencing. If not, the queue cannot contain write ids or fence requests.
        self.is_fencing = False
        #: Whether the running apply actor has opened its store and knows this gateway. Before that, a batch could reach
        #: the store without a result being sent.
        self.expects_all_results = False
        #: The number of requests that were queued again because they were lost with a leader.
        self.repeated_count = 0
        #: These counters are reported in the gateway's status.
        self.batches_count = 0
        self.requests_count = 0
        #: For how long the first request of each batch has waited to be proposed, in total.
        self.queued_seconds = 0.0
        #: The number of batches for which the apply actor has returned results.
        self.results_count = 0
        #: The number of batches containing a write that succeeded while the client was still waiting.
        self.written_count = 0

    def add(self, pending: Pending) -> None:
        """Add a validated mutation to the queue.

        Raises:
            RequestTooManyRequests: the queue is full.
        """
        if self._waiting_bytes >= self._bytes_max and pending.body_bytes > SMALL_REQUEST_BYTES:
            raise RequestTooManyRequests(f"{self._waiting_bytes} bytes are waiting to be proposed")
        self._last_arrival_number += 1
        pending.arrival_number = self._last_arrival_number
        size = pending.body_bytes + _REQUEST_OVERHEAD_BYTES
        self._waiting.append((pending, size))
        self._waiting_bytes += size
        if size > _SMALL_BYTES:
            self._large_bytes += size
        if pending.body_bytes <= HUGE_REQUEST_BYTES:
            self._normal_write_at = pending.started
        else:
            self._huge_due_at = pending.started + size / _HUGE_BYTES_PER_SECOND_MIN

    def huge_waits_until(self) -> float:
        """Return the time at which the next huge write may start. The wait can end early if a proposal completes.

        Every write has to wait for the log entries ahead of it, so huge writes are throttled as long as normal-sized
        writes are arriving.
        """
        ahead = sum([each.size_bytes for each in self._batches.values() if each.holds_slot])
        if ahead + self._large_bytes < self._batch_bytes_max // 2:
            return 0.0
        return min(self._huge_due_at, self._normal_write_at + _THROTTLE_SECONDS)

    @property
    def is_backed_up(self) -> bool:
        """Whether enough large requests are queued to fill a batch.

        Small requests are not counted, because a steady stream of them could make the queue appear backed up
        indefinitely.
        """
        return self._large_bytes >= self._batch_bytes_max

    def is_stalled(self, now: float) -> bool:
        """Return whether writes are pending and no proposal has completed for a full election timeout."""
        return (
            bool(self._batches or self._waiting)
            and now - self._pending_since >= self._relay_seconds
        )

    def take(self, now: float) -> list[Propose]:
        """Return the proposals that are ready to send. ``now`` is the monotonic time in seconds."""
        proposals: list[Propose] = []
        if self._is_held(now):
            return proposals
        self._retry_at = 0.0
        while self._waiting and now >= self._slot_at():
            pendings, has_callers = self._take_batch()
            if pendings:
                proposals.append(self._propose(pendings, now, has_callers=has_callers))
        return proposals

    def _is_held(self, now: float) -> bool:
        """Return whether proposals are being held back, either until a retry is due or until there is news."""
        return self._awaits_news() or (self._awaits_leader and now < self._retry_at)

    def _awaits_news(self) -> bool:
        """Return whether proposals wait for a leader, or for the barrier that shows which earlier ones were lost."""
        return bool(self._in_doubt) if self._has_leader else self._awaits_leader

    def wake_at(self) -> float:
        """Return the time at which `take` should next be called, or infinity if it must wait for new input."""
        if self._awaits_news():
            return float("inf")
        return max(self._retry_at, self._slot_at()) if self._waiting else float("inf")

    def _slot_at(self) -> float:
        """Return the time from which another proposal may be sent.

        A request that waits here for a slow sync to finish also misses the next one. Beyond the limit, proposals are
        therefore spread over the round, but they hold no more data than the limit allows. A limit of 1 is strict.
        """
        limit = self._batches_inflight_max
        if self._slots_used < limit:
            return 0.0
        seconds = self._round_seconds
        if (
            limit == 1
            or seconds < _SLOW_ROUND_SECONDS
            or self._slots_used >= limit + _SPREAD_BATCHES_MAX
        ):
            return float("inf")
        held = [each for each in self._batches.values() if each.holds_slot]
        # If the rounds have stopped, requests stay in the queue, from where they can still move to another member.
        has_stopped = self._waiting[0][0].started > held[0].proposed_at + 3 * seconds
        if has_stopped or sum([each.size_bytes for each in held]) >= limit * self._batch_bytes_max:
            return float("inf")
        return held[-1].proposed_at + max(seconds / _SPREAD_PER_ROUND, _SPREAD_SECONDS_MIN)

    def _take_batch(self) -> tuple[list[Pending], bool]:
        """Dequeue a batch of requests, skipping canceled ones. A physical compaction gets its own batch.

        Returns:
            The requests, and whether any of them has a known caller. A request has no caller if it arrived before
            authentication was enabled or while the store was not open.
        """
        pendings: list[Pending] = []
        waiting, size_total = self._waiting, 0
        requests_max = self._batch_requests_max
        has_callers = False
        while waiting and len(pendings) < requests_max:
            pending, size = waiting[0]
            if is_physical_compaction(pending):
                requests_max = 1
            if pendings and (requests_max == 1 or size_total + size > self._batch_bytes_max):
                break
            waiting.popleft()
            self._waiting_bytes -= size
            if size > _SMALL_BYTES:
                self._large_bytes -= size
            if pending.is_open:
                if pending.caller is not None:
                    has_callers = True
                    requests_max = min(requests_max, CALLERS_MAX)
                pending.is_proposed = True
                pendings.append(pending)
                size_total += size
        return pendings, has_callers

    def _propose(self, pendings: list[Pending], now: float, *, has_callers: bool) -> Propose:
        self._last_batch_id += 1
        batch_id = self._last_batch_id
        # Re-encode the decoded requests instead of splicing together the bytes sent by clients. Either approach costs
        # one encoder call, but re-encoding produces a canonical entry. Such an entry has no unknown trailing fields,
        # and no nesting that another member might fail to decode.
        writes, write_ids = pendings, b""
        fences: tuple[Fence, ...] = ()
        if self.is_fencing:
            writes = [each for each in pendings if type(each.request) is not FenceRequest]
            write_ids = write_ids_of(writes)
            if len(writes) < len(pendings):
                asking = [each for each in pendings if type(each.request) is FenceRequest]
                fences = tuple([fence_of(cast(FenceRequest, each.request)) for each in asking])
                pendings = writes + asking
        requests = cast(tuple[Proposal, ...], tuple([pending.request for pending in writes]))
        callers, caller_of = callers_of(writes) if has_callers and writes else ((), b"")
        budgets: tuple[Budget, ...] = ()
        if self.budget_of is not None and _needs_budgets(requests):
            budgets = tuple([self.budget_of(each.user) for each in callers or (_NO_CALLER,)])
        batch = ProposalBatch(
            self._origin,
            batch_id,
            requests,
            callers,
            caller_of,
            budgets=budgets,
            write_ids=write_ids,
            fences=fences,
        )
        data = self._entry_of(batch)
        expires = max([pending.deadline for pending in pendings])
        holds_slot = not is_physical_compaction(pendings[0])
        # The result of a physical compaction comes late, so its absence would not prove that the batch was lost.
        can_bind = holds_slot and self.expects_all_results
        bound_term = self._term if can_bind else 0
        self._batches[batch_id] = _Batch(
            pendings=pendings,
            term=self._term,
            proposed_at=now,
            expires=expires,
            holds_slot=holds_slot,
            size_bytes=len(data),
            is_bound=bound_term != 0,
        )
        self._slots_used += holds_slot
        if holds_slot:
            self._pending_since = min(self._pending_since, now)
        self.batches_count += 1
        self.queued_seconds += now - pendings[0].started
        self.requests_count += len(pendings)
        return Propose(batch_id, data, _NORMAL, bound_term)

    def _entry_of(self, batch: ProposalBatch) -> bytes:
        data = encode(batch)
        return data if self._encryption_keys is None else self._encryption_keys.encrypt(data, LOG)

    def probe(self) -> Propose:
        """Return an empty proposal for testing whether the cluster can process writes.

        The probe does not count toward the in-flight limit, and its result only increments `results_count`.
        """
        self._last_batch_id += 1
        batch = ProposalBatch(self._origin, self._last_batch_id, ())
        return Propose(self._last_batch_id, self._entry_of(batch))

    def propose_internal(self, request: Proposal) -> Propose:
        """Return a proposal for a request that originates in the gateway itself.

        The proposal does not count toward the in-flight limit, and nothing waits for its result.
        """
        self._last_batch_id += 1
        batch = ProposalBatch(self._origin, self._last_batch_id, (request,), is_internal=True)
        return Propose(self._last_batch_id, encode(batch))

    def _remove(self, batch_id: int) -> list[Pending]:
        """Remove a batch and return its requests, or an empty list if the batch is unknown."""
        batch = self._batches.pop(batch_id, None)
        if batch is None:
            return []
        if batch.holds_slot:
            self._slots_used -= 1
        else:
            self._in_doubt.discard(batch_id)
        return batch.pendings

    def requests_of(self, batch_id: int) -> list[Pending]:
        """Return the requests in a batch, or an empty list if the batch is unknown."""
        batch = self._batches.get(batch_id)
        return [] if batch is None else batch.pendings

    def deliver_results(self, results: ApplyResults, now: float) -> None:
        """Deliver the results of a batch to its waiting requests."""
        batch = self._batches.get(results.batch_id)
        if batch is not None:
            self._round_seconds = now - batch.proposed_at
        self.results_count += 1
        self._pending_since = float("inf")
        pendings = self._remove(results.batch_id)
        if not pendings:
            return
        self._answered_count += len([each for each in pendings if each.is_open])
        if pendings[-1].is_open and len(results.errors) < len(pendings):
            self.written_count += 1
        assert len(pendings) == len(results.bodies), (
            "a batch must have exactly one result per request"
        )
        if not results.errors:
            response = self._replies.respond_encoded
            for pending, body in zip(pendings, results.bodies, strict=True):
                response(pending, body)
            return
        errors = frozenset(results.errors)
        for position, (pending, body) in enumerate(zip(pendings, results.bodies, strict=True)):
            if position in errors and is_missing_user(pending, body):
                self._resubmit(pending)
            elif position in errors:
                self._replies.fail_encoded(pending, body)
            else:
                self._replies.respond_encoded(pending, body)

    def refused(self, refusal: ProposeRefused, now: float) -> None:
        """Fail the requests in a rejected batch, or requeue them to wait for a leader or for capacity."""
        if refusal.error == LeaderChanged.number:
            # The batch was bound to an earlier term, and the raft actor is announcing the new one.
            self._requeue(refusal.batch_id, now)
            return
        if self._awaits_leader and refusal.error in _TRANSIENT_ERRORS:
            self._requeue(refusal.batch_id, now)
            self._retry_at = now + RETRY_SECONDS
            return
        error = as_safe_to_retry(error_of(refusal.error))
        for pending in self._remove(refusal.batch_id):
            pending.is_proposed = False
            self._replies.fail(pending, error)

    def _requeue(self, batch_id: int, now: float) -> int:
        """Requeue the requests of a batch that had no effect, in order, unless they have ended. Return their number."""
        returned: list[tuple[Pending, int]] = []
        for pending in self._remove(batch_id):
            pending.is_proposed = False
            if not _is_awaited(pending, now):
                self._replies.fail(pending, as_safe_to_retry(Timeout()))
                continue
            size = len(encode(pending.request)) + _REQUEST_OVERHEAD_BYTES
            returned.append((pending, size))
            self._waiting_bytes += size
            if size > _SMALL_BYTES:
                self._large_bytes += size
        self._merge(returned)
        return len(returned)

    def _merge(self, returned: list[tuple[Pending, int]]) -> None:
        """Put requests back in their order of arrival. Only requests that returned earlier can be ahead of them."""
        last = max(map(_arrival_number, returned), default=0)
        front = list(returned)
        while self._waiting and _arrival_number(self._waiting[0]) < last:
            front.append(self._waiting.popleft())
        self._waiting.extendleft(sorted(front, key=_arrival_number, reverse=True))

    def record_leader(self, info: LeaderInfo) -> None:
        """Record what the raft actor knows about the leader and the link to it."""
        if info.term != self._term:
            self.leader_changed(info.term)
        elif info.reconnect_count != self._reconnect_count:
            self._free_slots()
        self._reconnect_count = info.reconnect_count
        self.set_has_leader(is_known=bool(info.leader))

    def record_members(self, budget_of: Callable[[str], Budget]) -> None:
        """Record that the member table has arrived, so the apply actor has a store and knows this gateway."""
        self.expects_all_results = True
        self.budget_of = budget_of

    def record_restart(self, actor: ActorRole) -> None:
        """Fail the requests in flight, because the raft or apply actor has lost them or their results."""
        if actor is ActorRole.APPLY:
            self.expects_all_results = False
        name = actor.name.lower()
        self.fail_proposed(
            UnknownOutcome(f"the {name} actor restarted while the request was in flight")
        )

    def enable_fencing(self) -> None:
        self.is_fencing = True

    def set_has_leader(self, *, is_known: bool) -> None:
        """Record whether a leader is currently known."""
        self._has_leader = is_known
        self._retry_at = 0.0

    def drain(self) -> None:
        """Stop waiting for a leader to be elected, and reject any requests that were waiting for one."""
        is_stuck = self._awaits_leader and not self._has_leader
        self._awaits_leader = False
        if is_stuck:
            error = as_safe_to_retry(NoLeader())
            while self._waiting:
                pending, size = self._waiting.popleft()
                self._waiting_bytes -= size
                self._replies.fail(pending, error)
            self._large_bytes = 0

    def leader_changed(self, term: Term) -> None:
        """Record a new term.

        Batches from earlier terms remain pending, because the new leader may have them in its log.
        """
        self._term = term
        self._in_doubt = {
            key for key, batch in self._batches.items() if batch.is_bound and batch.term < term
        }
        self._free_slots()

    def _free_slots(self) -> None:
        """Free all in-flight slots, so that lost proposals cannot block new ones. Their batches stay open."""
        self._slots_used = 0
        for batch in self._batches.values():
            batch.holds_slot = False

    def has_older_than(self, term: Term) -> bool:
        """Return whether any batch proposed before ``term`` is still waiting for its results."""
        return any(batch.term < term for batch in self._batches.values())

    def repeat_lost(self, reached: ApplyReached, now: float) -> None:
        """Queue the requests again whose batches were lost with a leader, if their clients are still waiting.

        Terms never decrease along the log. A bound batch that was not applied before an entry of a later term can
        therefore never be committed. `docs/internals/consensus.md` has the whole argument.
        """
        for batch_id, batch in list(self._batches.items())[::-1]:
            if batch.is_bound and batch.term < reached.term and batch_id > reached.unsent_batch_id:
                self.repeated_count += self._requeue(batch_id, now)
            elif batch.term < reached.term:
                self._in_doubt.discard(batch_id)

    def fail_older_than(
        self, term: Term, error: ZetcdError, is_at_work: Callable[[Pending], bool], now: float
    ) -> float:
        """Report an unknown outcome for batches proposed before ``term``, unless a result is still expected.

        During a leadership transfer, the old leader relays the unbound proposals that it has not appended. Each batch
        is therefore given at least one election timeout before it fails.

        Returns:
            The earliest time at which a remaining batch will have waited a full election timeout, or infinity if there
            is no such batch.
        """
        first = float("inf")
        for batch_id, batch in list(self._batches.items()):
            if batch.term >= term or is_at_work(batch.pendings[0]):
                continue
            lost_at = batch.proposed_at + self._relay_seconds
            if lost_at <= now:
                self._fail(batch_id, error)
                continue
            batch.expires = min(batch.expires, lost_at)
            for pending in batch.pendings:
                pending.deadline = min(pending.deadline, lost_at)
            first = min(first, lost_at)
        return first

    def fail_proposed(self, error: ZetcdError) -> None:
        """Fail all in-flight requests, leaving their outcome unknown. Queued requests are not affected."""
        for batch_id in list(self._batches):
            self._fail(batch_id, error)

    def _fail(self, batch_id: int, error: ZetcdError) -> None:
        for pending in self._remove(batch_id):
            self._replies.fail(pending, error)

    def remove_expired(self, now: float) -> None:
        """Discard batches in which every request has timed out. Physical compactions are given more time."""
        for batch_id in [key for key, batch in self._batches.items() if batch.expires <= now]:
            if not any(each.is_open for each in self._batches[batch_id].pendings):
                self._remove(batch_id)
        if self._is_held(now):
            # While proposals are being held back, this is the only place where closed requests are removed from the
            # queue.
            self._waiting = deque(each for each in self._waiting if each[0].is_open)
            self._waiting_bytes = sum(size for _, size in self._waiting)
            self._large_bytes = sum(size for _, size in self._waiting if size > _SMALL_BYTES)

    @property
    def waiting_count(self) -> int:
        """The number of requests that have not been proposed yet."""
        return len(self._waiting)

    @property
    def proposed_count(self) -> int:
        """The number of requests that have been proposed and are waiting for a result."""
        return sum([len(batch.pendings) for batch in self._batches.values()])

    @property
    def failed_count(self) -> int:
        """The number of requests that have left without a result, because they were refused, lost or given up."""
        left_count = self._last_arrival_number - self.waiting_count - self.proposed_count
        return left_count - self._answered_count

    @property
    def inflight_count(self) -> int:
        """The number of proposals that are waiting for results."""
        return len(self._batches)

    def check(self) -> None:
        holders = sum(batch.holds_slot for batch in self._batches.values())
        assert self._slots_used == holders
        assert self._in_doubt <= set(self._batches)
        assert self._slots_used <= self._batches_inflight_max + _SPREAD_BATCHES_MAX
        assert self._waiting_bytes == sum(size for _, size in self._waiting)
        assert self._large_bytes == sum(size for _, size in self._waiting if size > _SMALL_BYTES)
