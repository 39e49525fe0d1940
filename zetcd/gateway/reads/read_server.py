"""Serves reads from the store incrementally, doing a bounded amount of work per step.

Serializable reads are served immediately, while linearizable reads wait for their read index to be applied. All reads
in an event loop iteration share the same view of the store. `reads` implements the steps for each kind of read, and
`read_queue` schedules them.

Invariants
    - The store is only read when `zetcd.health.serving` allows it. For example, a store that is being rebuilt is not
      read until it has caught up to the read's index. The liveness probe is the only exception.
    - Views never outlive an event loop iteration, because an open view prevents its pages from being reused. An
      unfinished read continues in the next iteration at its original revision.
    - The work spent on reads is limited to roughly `ITERATION_COST_MAX` per event loop iteration, so reads never starve
      writes.
    - If a client stops consuming responses, its reads are paused without blocking other clients.
    - When authentication is enabled, each read is authorized in the same transaction that serves it. A large read is
      reauthorized if permissions change while it is running.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final, cast

from zetcd.common.scalars import Index, Revision, Term
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.standby_record import load_record
from zetcd.core.mvcc.backend import Backend, BackendSize
from zetcd.core.mvcc.budget import Meter, response_bytes
from zetcd.core.mvcc.encoded_keys import EncodedKeys
from zetcd.core.mvcc.key_blocks import KeyBlocks
from zetcd.core.mvcc.range import execute_range, needs_all_keys
from zetcd.core.mvcc.recent import RecentKeys
from zetcd.core.mvcc.state import StoreState, load_state
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted, PermissionDenied, ZetcdError
from zetcd.gateway.admission.gate import ReadinessGate
from zetcd.gateway.admission.hidden_wait import HiddenWait
from zetcd.gateway.auth import user_answers
from zetcd.gateway.auth.authorizer import Authorizer
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import (
    INTERNAL_CREDENTIALS,
    CollectingRangeRecipient,
    EncodedRangeRecipient,
    Pending,
    Replies,
)
from zetcd.gateway.reads import children, ranges, records, search, sizes
from zetcd.gateway.reads.read_queue import ReadQueue, RunningRead
from zetcd.gateway.reads.standby import RoleReads, list_granted_ttls, list_users
from zetcd.gateway.reads.turn import ReadIteration, RevisionBounds, Slices
from zetcd.health.serving import Requirement
from zetcd.messages.auth import Caller
from zetcd.messages.browse import (
    ChildrenRequest,
    HistoryRequest,
    LeasePageRequest,
    SearchRequest,
    SizesRequest,
)
from zetcd.messages.cluster import AlarmMember, AlarmRequest, HashKVRequest
from zetcd.messages.kv import RangeRequest, RangeResponse, TxnRequest
from zetcd.messages.lease import LeaseLeasesRequest, LeaseTimeToLiveRequest
from zetcd.messages.limits import Budget, LimitListRequest
from zetcd.messages.node import ApplyWait
from zetcd.messages.standby import (
    ClusterRoleRequest,
    GrantedTTLsRequest,
    UsersRequest,
)

#: Work budget per event loop iteration, measured in keys. At about 2 µs per key, this comes to a few milliseconds.
ITERATION_COST_MAX: Final = 4_000
#: Fixed cost per read, in addition to the cost of its keys.
_READ_COST: Final = 4
#: The cost of holding a read that covers a hidden key.
_HOLD_COST: Final = 40
#: Reading this many bytes costs the same as reading one key.
_BYTES_PER_COST: Final = 1_024
#: Maximum number of times to attempt a read. A read is restarted if its revision is compacted before any results have
#: been sent.
_STARTS_MAX: Final = 3
_ALL_KEYS: Final = RangeRequest(b"\0", b"\0")
#: The listing requests. They omit any keys that the caller is not allowed to read.
_LISTS: Final = frozenset({ChildrenRequest, LeasePageRequest, SizesRequest, SearchRequest})

#: A function that returns the budget for a read.
BudgetOf = Callable[[Pending], Budget]


@dataclass(slots=True)
class _Wait:
    """Reads that are waiting for a log index to be applied."""

    index: Index
    pendings: list[Pending]
    #: Whether to wait for a message from the apply actor even if the store has already reached the index.
    needs_message: bool
    is_requested: bool = False


class ReadServer:
    """Serves a gateway's reads once their read index has been applied."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        gate: ReadinessGate,
        authorizer: Authorizer,
        budget_of: BudgetOf,
    ) -> None:
        """Initialize with no store attached. ``authorizer`` is used to authorize each read."""
        self._backend: Backend | None = None
        self._gate = gate
        self._serving_state = gate.serving_state
        self._authorizer = authorizer
        self._budget_of = budget_of
        self._defects = options.defects
        self._call_times = options.call_times
        self._encode_key = options.encode_key
        #: Whether authentication is enabled, as of the current event loop iteration.
        self._is_auth_enabled = False
        self._replies = replies
        self._stall_seconds = options.dead_after_seconds
        limits = options.limits
        self.roles = RoleReads()
        self.hidden = HiddenWait(options, replies, gate)
        self._context = ReadIteration(limits)
        self._blocks = KeyBlocks()
        self._ready: deque[Pending] = deque()
        self._queue = ReadQueue(limits.read_memory_bytes_max)
        self._waits: list[_Wait] = []
        self._probes: list[Pending] = []
        #: The last `ServingState.needed_index` for which a notification was requested from the apply actor.
        self._requested_index: Index = 0
        #: These counters are reported in the gateway's status.
        self.served_count = 0
        self.ranges_count = 0

    def set_backend(self, backend: Backend | None) -> None:
        """Set the store to read from. Reads are blocked while the store is None."""
        self._backend = backend
        self.hidden.set_backend(backend)
        self._serving_state.record_store(None if backend is None else self.applied_index())
        self._blocks = KeyBlocks()
        self._context.recent = RecentKeys()
        self._context.encoded = None if self._encode_key is None else EncodedKeys(self._encode_key)

    def is_rebuilding(self) -> bool:
        return self._serving_state.is_rebuilding

    # --- queuing reads ----------------------------------------------------------------------------

    def add(self, pending: Pending) -> None:
        """Queue a read that does not have to wait for a read index."""
        self._ready.append(pending)

    def resume(self, pending: Pending) -> None:
        """Continue a paused read, because its client has consumed the earlier parts."""
        self._queue.resume(pending)

    def add_probe(self, pending: Pending) -> None:
        """Queue a single-key read that only checks whether the store is readable.

        The read runs regardless of the store's state.
        """
        self._probes = [*(each for each in self._probes if each.is_open), pending]

    def wait_for(self, index: Index, pendings: list[Pending]) -> None:
        """Queue reads to be served once ``index`` has been applied."""
        if pendings:
            self._waits.append(_Wait(index, pendings, needs_message=False))

    def wait_for_message(self, index: Index, pendings: list[Pending]) -> None:
        """Hold ``pendings`` until the apply actor reports that it has applied ``index``. See `reached`."""
        self._waits.append(_Wait(index, pendings, needs_message=True))

    def reached(self, index: Index) -> list[Pending]:
        """Record that ``index`` has been applied, and return the requests that were waiting for this notification."""
        self._serving_state.record_reached(index)
        waiting, told = [], []
        for wait in self._waits:
            if wait.index > index:
                waiting.append(wait)
            elif wait.needs_message:
                told.extend(wait.pendings)
            else:
                self._ready.extend(wait.pendings)
        self._waits = waiting
        return told

    def take_waits(self) -> list[ApplyWait]:
        """Return the wait requests to send to the apply actor now."""
        asks: list[ApplyWait] = []
        for wait in self._waits:
            if not wait.is_requested:
                wait.is_requested = True
                asks.append(ApplyWait(wait.index))
        needed_index = self._serving_state.needed_index
        if 0 <= self._serving_state.store_index < needed_index != self._requested_index:
            self._requested_index = needed_index
            asks.append(ApplyWait(needed_index))
        return asks

    def apply_restarted(self) -> None:
        """Resend the wait requests, since the restarted apply actor has not received them."""
        self._requested_index = 0
        for wait in self._waits:
            wait.is_requested = False

    def waiting_for_apply(self) -> set[Pending]:
        """Return the reads that have received a read index and are waiting for it to be applied."""
        return {pending for wait in self._waits for pending in wait.pendings}

    # --- reading ----------------------------------------------------------------------------------

    def serve(self, now: float, term: Term) -> None:
        """Serve queued reads until the work budget for this event loop iteration is used up."""
        has_new_wait = any(not wait.is_requested and not wait.needs_message for wait in self._waits)
        if self._backend is None or not (self._ready or has_new_wait or self.wake_at() <= now):
            return
        self._queue.wake(now, ITERATION_COST_MAX)
        with self._backend.read() as transaction:
            iteration = self._context
            iteration.term = term
            iteration.transaction = transaction
            iteration.view = View(transaction, blocks=self._blocks)
            self._is_auth_enabled = self._authorizer.refresh(transaction)
            while self._probes:
                self._start(self._probes.pop(), now)
            index = iteration.view.state.consistent_index
            self._serving_state.record_store(index)
            if index > self._serving_state.record_index:
                # The apply actor's notification of a new role may arrive later.
                self._serving_state.record_role(load_record(transaction), index)
            if self._is_forbidden():
                return
            self._release(index)
            # Give half of the budget to reads that are already in progress, so that old and new reads cannot starve
            # each other.
            cost = self._step_reads(now, ITERATION_COST_MAX // 2)
            is_primary = self._gate.is_primary
            while self._ready and cost < ITERATION_COST_MAX:
                pending = self._ready.popleft()
                if pending.is_open and (
                    is_primary or not self._gate.try_redirect(pending, self.add)
                ):
                    cost += self._start(pending, now)
            self._step_reads(now, ITERATION_COST_MAX - cost)

    def _is_forbidden(self) -> bool:
        return (
            not self._gate.is_clear
            and self._serving_state.obstacle(Requirement.READING) is not None
        )

    def _release(self, consistent_index: Index) -> None:
        """Resume the reads whose read index has already been applied to the store."""
        waiting: list[_Wait] = []
        for wait in self._waits:
            if wait.index <= consistent_index and not wait.needs_message:
                self._ready.extend(wait.pendings)
            else:
                waiting.append(wait)
        self._waits = waiting

    def _start(self, pending: Pending, now: float) -> int:
        """Serve a single-key read immediately, or queue any other kind of read. Return the cost."""
        request = pending.request
        try:
            if self._is_auth_enabled:
                self._authorize(pending, now)
            self.served_count += 1
            if type(request) is RangeRequest:
                self.ranges_count += 1
                if not request.range_end and self._replies.can_accept_response(pending, now):
                    is_held = self._try_hold(pending, now)
                    return _HOLD_COST if is_held else self._get(pending, request)
        except Exception as error:
            self._fail(pending, error)
            return _READ_COST
        response = RunningRead(pending, self._replies.connection_of(pending))
        response.auth_revision = self._authorizer.revision
        self._queue.add(response)
        return 1

    def _fail(self, pending: Pending, error: Exception, *, has_sent: bool = False) -> None:
        """Fail a read. If the error may be due to stale state, first catch up with the cluster and retry."""
        if not isinstance(error, ZetcdError):
            self._replies.fail(pending, self._defects.contain("a read", error))
        elif has_sent or not self._gate.try_defer(pending, error, self.add):
            self._replies.fail(pending, error)

    def _authorize(self, pending: Pending, now: float) -> None:
        """Raise an error unless the current permissions allow the read."""
        if pending.credentials is INTERNAL_CREDENTIALS:
            return
        if pending.caller is None:
            pending.caller = self._authorizer.caller_of(pending.credentials, now)
        self._authorizer.authorize_read(pending.caller, pending.request, self._context.transaction)

    def _try_hold(self, pending: Pending, now: float) -> bool:
        """Hold a read that covers a hidden key. Call this in the transaction that decides the read's revision."""
        hidden = self.hidden
        return hidden.is_active and hidden.try_hold(
            pending, self.add, self._context.transaction, now
        )

    def _get(self, pending: Pending, request: RangeRequest) -> int:
        """Serve a single-key read. This is by far the most common kind of read."""
        iteration = self._context
        response = execute_range(iteration.view, request, raft_term=iteration.term)
        value_bytes = len(response.kvs[0].value) if response.kvs else 0
        if pending.caller is not None or value_bytes >= _BYTES_PER_COST // 2:
            Meter(self._budget_of(pending)).charge_response(response_bytes(response.kvs))
        self._replies.respond(pending, response)
        return _READ_COST + value_bytes // _BYTES_PER_COST

    def _step_reads(self, now: float, cost_max: int) -> int:
        """Advance the queued reads by one step each, round-robin, and return the cost."""
        cost = 0
        while cost < cost_max:
            response = self._queue.take()
            if response is None:
                break
            cost += _READ_COST
            try:
                if response.pending.is_open:
                    cost += self._step(response, now)
            except Exception as error:
                self._fail_or_restart(response, error)
            if not response.pending.is_open:
                self._queue.hold(response, 0)
        return cost

    def _fail_or_restart(self, response: RunningRead, error: Exception) -> None:
        """Fail a read that raised an error, or restart it if a compaction interrupted it."""
        self._queue.hold(response, 0)
        pending = response.pending
        if isinstance(error, Compacted) and response.starts_count < _STARTS_MAX:
            if isinstance(pending.owner, CollectingRangeRecipient):
                pending.owner.forget(pending.request_id)
                pending.parts_bytes = 0
                response.has_sent = False
            if not response.has_sent:
                response.slices = None
                self._queue.add(response)
                return
        self._fail(pending, error, has_sent=response.has_sent)

    def _step(self, response: RunningRead, now: float) -> int:
        """Run one step of a read, and requeue the read if it is not finished."""
        pending = response.pending
        if self._is_auth_enabled and response.auth_revision != self._authorizer.revision:
            response.auth_revision = self._authorizer.revision
            self._authorize(pending, now)
            if type(pending.request) in _LISTS:
                # Restart the listing, because it was being filtered with the caller's old permissions.
                response.slices = None
        if not self._replies.can_accept_response(pending, now):
            self._wait_for_client(response, now)
            return 0
        cost = 0
        if response.part is None:
            request = pending.request
            # A range that is read in key order does not need to wait, because it can free memory by sending its keys.
            is_streamed = type(request) is RangeRequest and not needs_all_keys(request)
            if self._queue.needs_memory(response) or (
                not is_streamed and self._queue.must_wait(response, self._replies.unsent_bytes())
            ):
                if self._queue.is_largest_advancing:
                    self._extend(pending, now)
                self._queue.retry_later(response, now)
                return 0
            if response.slices is None and self._try_hold(pending, now):
                self._queue.hold(response, 0)
                return _HOLD_COST
            cost = self._read_slice(response, now)
        if pending.is_open:
            self._send_part(response, now)
        return cost

    def _read_slice(self, answer: RunningRead, now: float) -> int:
        pending, queue = answer.pending, self._queue
        if answer.slices is None:
            answer.starts_count += 1
            answer.slices = self._slices_of(pending)
        self._context.is_memory_low = queue.is_memory_low
        cost, response, is_last, held_bytes = next(answer.slices)
        if is_last:
            assert response is not None
            self._replies.respond(pending, response)
            return cost
        pending.timing = self._call_times.timing_of_large(pending.request)
        # Only range responses are split into parts.
        answer.part = cast(RangeResponse | None, response)
        queue.hold(answer, held_bytes)
        if queue.is_over_limit(answer) and not answer.has_sent:
            # The read will restart when enough memory is available.
            answer.slices = answer.part = None
            answer.starts_count -= 1
            queue.hold(answer, 0)
        self._extend(pending, now)
        return cost

    def _send_part(self, response: RunningRead, now: float) -> None:
        """Send the read's pending part, if any, and requeue the read."""
        pending = response.pending
        if response.part is not None:
            if not self._replies.respond_part(pending, response.part):
                self._wait_for_client(response, now)
                return
            response.part = None
            response.has_sent = True
            # Once sending has begun, the request does not time out as long as the client keeps reading.
            pending.deadline = max(pending.deadline, now + self._stall_seconds)
        if pending.is_open:
            self._queue.add(response)

    def _extend(self, pending: Pending, now: float) -> None:
        """Extend the deadline of a read that is making progress, up to the client's own deadline."""
        deadline = min(now + self._stall_seconds, pending.client_deadline or float("inf"))
        pending.deadline = max(pending.deadline, deadline)

    def _wait_for_client(self, response: RunningRead, now: float) -> None:
        """Schedule a read to be retried. It will not time out as long as the client keeps reading."""
        taken_bytes = self._replies.consumed_bytes(response.pending)
        if taken_bytes != response.consumed_bytes:
            response.consumed_bytes = taken_bytes
            response.consumed_at = now
        seconds = self._stall_seconds
        # While memory is low, other reads are waiting for the memory that this one holds.
        if not (self._queue.is_memory_low and response.is_large):
            seconds = max(seconds, self._replies.pause_seconds_max())
        # The pause is granted little by little, because memory can run low at any time.
        deadline = min(response.consumed_at + seconds, now + self._stall_seconds)
        response.pending.deadline = max(response.pending.deadline, deadline)
        self._queue.retry_later(response, now)

    # --- request types ----------------------------------------------------------------------------

    def _slices_of(self, pending: Pending) -> Slices:
        request, iteration = pending.request, self._context
        meter = Meter(self._budget_of(pending))
        if isinstance(request, RangeRequest):
            owner = pending.owner
            if isinstance(owner, CollectingRangeRecipient):
                is_sizing = partial(owner.is_sizing, pending.request_id)
                return ranges.read_range(iteration, request, meter, iteration.encoded, is_sizing)
            encoded = iteration.encoded if isinstance(owner, EncodedRangeRecipient) else None
            return ranges.read_range(iteration, request, meter, encoded)
        if isinstance(request, TxnRequest):
            return ranges.read_txn(iteration, pending, request, meter)
        if isinstance(request, LeaseLeasesRequest):
            return records.list_leases(iteration, pending, meter, self._key_check(pending.caller))
        if isinstance(request, LeaseTimeToLiveRequest):
            return records.list_keys_of_lease(
                iteration, pending, meter, self._key_check(pending.caller)
            )
        if isinstance(request, HashKVRequest):
            return records.hash_history(iteration, request)
        if isinstance(request, AlarmRequest):
            return records.list_alarms(iteration, request)
        if isinstance(request, LimitListRequest):
            return records.list_limits(iteration)
        if isinstance(request, ClusterRoleRequest):
            return self.roles.respond(iteration, request, pending.started)
        if isinstance(request, GrantedTTLsRequest):
            return list_granted_ttls(iteration, request)
        if isinstance(request, UsersRequest):
            return list_users(iteration)
        if isinstance(request, HistoryRequest):
            return records.list_changes(iteration, request, meter)
        if type(request) in _LISTS:
            return self._list(pending, meter)
        return records.read_auth_info(iteration, cast(user_answers.AuthQuery, request))

    def _list(self, pending: Pending, meter: Meter) -> Slices:
        request = pending.request
        readable = self._authorizer.readable(pending.caller)
        if isinstance(request, ChildrenRequest):
            return children.list_children(self._context, request, meter, readable)
        if isinstance(request, LeasePageRequest):
            return records.list_lease_page(self._context, request, meter, readable)
        if isinstance(request, SizesRequest):
            return sizes.measure_children(self._context, request, meter, readable)
        assert isinstance(request, SearchRequest)
        return search.search_keys(self._context, request, meter, readable)

    def _key_check(self, caller: Caller | None) -> records.KeyCheck | None:
        """Return a function that rejects keys the caller may not read, or None if the caller may read all keys."""
        if caller is None or not self._is_auth_enabled:
            return None
        try:
            self._authorizer.authorize_read(caller, _ALL_KEYS, self._context.transaction)
        except PermissionDenied:
            return partial(self._check_keys, caller)
        return None

    def _check_keys(self, caller: Caller, keys: list[bytes]) -> None:
        for key in keys:
            self._authorizer.authorize_read(caller, RangeRequest(key), self._context.transaction)

    def alarms(self) -> tuple[AlarmMember, ...]:
        """Return the active alarms in the local store."""
        if self._backend is None:
            return ()
        with self._backend.read() as transaction:
            return load_alarms(transaction)

    def store_size(self, exact_from: int = 0) -> BackendSize | None:
        """Return the size of the store (`Backend.size`), or None if there is no store yet."""
        return None if self._backend is None else self._backend.size(exact_from)

    def current_revision(self) -> Revision:
        if self._backend is None:
            return 0
        with self._backend.read() as transaction:
            return load_state(transaction).current_revision

    def record_time(self, second: int, *, has_leader: bool) -> None:
        """Record the store's current revision together with the given Unix time, in seconds."""
        if self._backend is not None:
            self._context.times.record(self.current_revision(), second, has_leader=has_leader)

    def revision_bounds_at(self, second: int) -> RevisionBounds | None:
        """Return lower and upper bounds for the store's revision at the given Unix time, in seconds."""
        return self._context.times.at(second)

    def applied_index(self) -> Index:
        """Return the index of the last applied entry, or 0 if there is no entry or no store yet."""
        return self.store_state().consistent_index

    def store_state(self) -> StoreState:
        """Return the store's state, or an empty state if there is no store yet."""
        if self._backend is None:
            return StoreState()
        with self._backend.read() as transaction:
            return load_state(transaction)

    def wake_at(self) -> float:
        """Return the time at which `serve` should next be called.

        Return infinity if there is nothing to do until new input arrives.
        """
        if self._backend is None:
            return float("inf")
        if self._probes:
            return 0.0
        if self._is_forbidden():
            return float("inf")
        return 0.0 if self._ready else self._queue.wake_at()
