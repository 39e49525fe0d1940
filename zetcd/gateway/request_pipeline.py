"""The protocol-independent core of a gateway, which processes all requests.

`ReadinessGate` admits a request if this member is able to serve it. `RequestRouter` then validates the request and
sends it along the route specified in `zetcd.api.calls`:

    mutation        → `ProposalQueue` → raft → log → apply → result
    read            → `ReadRounds` (unless serializable) → `ReadServer` → served from the store
    lease query     → `LeaseForwarder` → the leader's lessor
    anything else   → handled locally, possibly after querying another actor (`Maintenance`)

When authentication is enabled, `AuthInterceptor` holds a request until its caller has been identified.

Nothing in this module blocks or has side effects. Messages for other actors are queued until `take_messages` is called,
and responses are passed to the protocol's `Replies`. Messages from other actors are handled by `step`.

Invariants
    - Every request accepted by `submit` eventually gets a response, even if it is only a timeout error.
    - A mutation with an unknown outcome fails with an AMBIGUOUS error and is never retried.
"""

from __future__ import annotations

from typing import cast

from zetcd.api.calls import is_served_by_etcd_learner
from zetcd.common.version import LOG_VERSION_FENCES
from zetcd.core.mvcc.backend import Backend
from zetcd.errors import Unhealthy, ZetcdError
from zetcd.gateway.admission import checks
from zetcd.gateway.admission.gate import ReadinessGate, requirement_of
from zetcd.gateway.auth.auth_interceptor import AuthInterceptor
from zetcd.gateway.auth.limits import IsConnected, OpenWatches, is_never_open
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import INTERNAL_CREDENTIALS, Pending, Replies
from zetcd.gateway.reads.read_rounds import ReadRounds
from zetcd.gateway.routing.node_messages import NodeMessageHandler
from zetcd.gateway.routing.request_queues import RequestQueues, ToApply, ToRaft
from zetcd.gateway.routing.router import RequestRouter
from zetcd.gateway.routing.timeouts import Timeouts
from zetcd.gateway.top.traffic import CALL_BYTES, CHANGES, TrafficSampler
from zetcd.gateway.transport.grpc.head import Head, is_own_client
from zetcd.gateway.writes.write_check import WriteCheck
from zetcd.health.serving import Obstacle, Requirement
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmType, StatusRequest
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import RangeRequest, ResponseHeader
from zetcd.messages.node import LeaderInfo, MetricSample, SnapshotDrop
from zetcd.messages.standby import Counterpart
from zetcd.telemetry.metrics import sample


class RequestPipeline:
    """Processes a gateway's requests. See the module docstring for an overview."""

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        *,
        awaits_leader: bool = False,
        watches: OpenWatches = tuple,
        is_connected: IsConnected = is_never_open,
        traffic: TrafficSampler | None = None,
    ) -> None:
        """Initialize with no leader, members or store. See `ProposalQueue` for ``awaits_leader``."""
        self._options = options
        self._replies = replies
        self.audit = options.audit
        self.defects = options.defects
        self.failures = options.failures
        self.traffic: TrafficSampler = traffic or TrafficSampler(options.failures)
        self.encryption_keys = options.encryption_keys
        rounds = ReadRounds(options.limits.read_retry_interval)
        self.gate = ReadinessGate(
            replies,
            rounds,
            options.defects,
            timeout_seconds=options.request_timeout_seconds,
            election_timeout_seconds=options.election_timeout_seconds,
            awaits_leader=awaits_leader,
        )
        self.serving_state = self.gate.serving_state
        self.auth_interceptor = AuthInterceptor(
            options,
            replies,
            self.gate,
            self.submit,
            self._dispatch,
            watches=watches,
            is_connected=is_connected,
        )
        self.identity = self.auth_interceptor.identity
        self.authorizer = self.auth_interceptor.authorizer
        self.limits = self.auth_interceptor.limits
        self._queues = RequestQueues(options, replies, self.auth_interceptor, rounds, self.gate)
        self._router = RequestRouter(options, replies, self._queues)
        self._timeouts = Timeouts(replies, self._queues)
        self.write_check = WriteCheck(options, self._queues)
        self.failures.listener = self.write_check.failed
        self.node = NodeMessageHandler(options, replies, self._queues, self._router, self._timeouts)
        self.leader_absence = self.gate.leader_absence

    # --- requests -------------------------------------------------------------------------------

    def submit(self, pending: Pending) -> None:
        """Submit a decoded request. Its response is delivered through `Replies`.

        Raises:
            ZetcdError: the request was rejected and had no effect.
        """
        traffic = self.traffic
        countdown = traffic.changes if type(pending.request) in CHANGES else traffic.others
        countdown.left -= pending.body_bytes + CALL_BYTES
        if countdown.left < 0:
            weight = traffic.sample_call(pending, countdown)
            pending.timing = self._options.call_times.timing_of(pending.request, weight)
        if pending.body_bytes > self._options.request_bytes_max:
            checks.check_size(pending.body_bytes, self._options.request_bytes_max)
        if not self.gate.is_clear:
            self._admit(pending)
            return
        self._timeouts.record(pending)
        try:
            self._process(pending)
        except ZetcdError as error:
            if not self.gate.try_defer(pending, error, self._process):
                raise

    def _admit(self, pending: Pending) -> None:
        head, is_status = pending.credentials, type(pending.request) is StatusRequest
        # zetcd's clients use the status call as their handshake, and find the rebuild among its errors.
        is_foreign = isinstance(head, Head) and not is_own_client(head)
        if is_status and is_foreign and self.serving_state.is_rebuilding:
            self.gate.admit_when_rebuilt(pending, self._process)
        else:
            self.gate.admit_request(self._requirement_of(pending.request), pending, self._process)
        self._timeouts.record(pending)

    def _requirement_of(self, request: Message) -> Requirement:
        need = requirement_of(request)
        if not self.is_learner:
            return need
        if type(request) is FenceRequest:
            # The error that learners normally return would make the client abandon its fencing guarantee.
            raise Unhealthy(
                "this member cannot propose a write-fencing request; try another member"
            )
        is_narrowed = self._queues.awaits_leader and need in (Requirement.STATUS, Requirement.LOCAL)
        return (
            Requirement.CURRENT if is_narrowed and not is_served_by_etcd_learner(request) else need
        )

    def _process(self, pending: Pending) -> None:
        """Process a request that the gate has admitted. Raise an error if the request is rejected."""
        if self.audit is not None and self.audit.backlog.is_blocked:
            self.audit.check_backlog(pending.request)
        if self.limits.is_active and not self.limits.charge_request(pending):
            # The request will be rejected after a short delay.
            pending.timing = None
            return
        if self.identity.is_enabled and self.authorizer.needs_authorization(pending.request):
            self.auth_interceptor.check_permission(pending)
        elif self.limits.is_active:
            # If this step is retried, the request must not be counted against the limits a second time.
            self.gate.run(self._dispatch, pending)
        else:
            self._router.handlers[type(pending.request)](pending)

    def _dispatch(self, pending: Pending) -> None:
        """Dispatch a request to the handler for its type. Raise an error if the request is rejected."""
        self._router.handlers[type(pending.request)](pending)

    def submit_internal(self, pending: Pending) -> None:
        """Submit a read for a health probe. The probe has already checked that the member can serve requests."""
        pending.credentials = INTERNAL_CREDENTIALS
        if cast(RangeRequest, pending.request).serializable:
            self._queues.reads.add_probe(pending)
        else:
            pending.timing = self._options.call_times.timing_of(pending.request, 1.0)
            self._queues.rounds.add(pending)
        self._timeouts.record(pending)

    def drop_snapshots(self, call: int, request_id: int = 0, *, can_resume: bool = False) -> None:
        """Delete the snapshots of a call that has ended, or only the one that its canceled request began."""
        calls = self._queues.maintenance.snapshot_calls
        if call in calls:
            self._queues.to_apply.append(SnapshotDrop(call, request_id, can_resume))
            if not request_id:
                calls.remove(call)

    def resume_read(self, pending: Pending) -> None:
        """See `ReadServer.resume`."""
        self._queues.reads.resume(pending)

    # --- node events ----------------------------------------------------------------------------

    def step(self, message: Message, now: float) -> None:
        """Handle a message from another actor. Watch events are handled separately by each protocol."""
        self.node.step(message, now)

    def not_sent(self, message: ToRaft | ToApply, now: float) -> None:
        self.node.not_sent(message, now)

    def set_backend(self, backend: Backend | None) -> None:
        """Set the store to read from. Reads are blocked while the store is None."""
        self._queues.reads.set_backend(backend)
        self.node.store_replaced()
        self.authorizer.set_backend(backend)
        self.limits.set_backend(backend)

    def drain(self) -> None:
        """Stop accepting new requests. Requests that were already accepted are still processed."""
        self.serving_state.record_stopping()
        self.stop_awaiting_leader()

    def stop_awaiting_leader(self) -> None:
        """Make writes stop waiting for a leader to be elected, because the member is shutting down."""
        self._queues.proposals.drain()

    @property
    def is_draining(self) -> bool:
        """Whether the member is shutting down and no longer accepting requests."""
        return self.serving_state.is_stopping

    @property
    def is_backed_up(self) -> bool:
        """Whether the proposal queue is full enough that new large requests should be held back.

        This property becomes false after a long time without a leader. Otherwise, a new request would have to wait for
        all the earlier requests to time out.
        """
        return self._queues.proposals.is_backed_up and not self.leader_absence.has_timed_out

    def huge_waits_until(self) -> float:
        return self._queues.proposals.huge_waits_until()

    def writes_count(self) -> int:
        """Return how many writes are queued or proposed."""
        return self._queues.proposals.waiting_count + self._queues.proposals.proposed_count

    def are_writes_stalled(self, now: float) -> bool:
        """Return whether writes are piling up without completing, as happens when most members' disks stall."""
        return self._queues.proposals.is_stalled(now)

    @property
    def info(self) -> LeaderInfo:
        return self._queues.info

    @property
    def has_leader(self) -> bool:
        """Whether this member currently has a leader."""
        return bool(self._queues.info.leader)

    @property
    def is_learner(self) -> bool:
        """Whether this member is a learner."""
        return self.serving_state.obstacle(Requirement.VOTE) is Obstacle.LEARNER

    def has_other_voters(self) -> bool:
        members, own_id = self._queues.members.members, self._options.node_id
        return any(each.id != own_id and not each.is_learner for each in members)

    @property
    def waits_for_apply(self) -> bool:
        """Whether any read is waiting for its read index to be applied."""
        return bool(self._queues.reads.waiting_for_apply())

    def reported_conflict(self, now: float) -> Counterpart | None:
        """Return the conflict recently reported by another cluster's replicator, if any."""
        return self._queues.reads.roles.reported(now)

    def hidden_seconds(self, now: float) -> int:
        """Return for about how long some key stays hidden after a recovery, or 0 if none is."""
        return self._queues.reads.hidden.seconds_left(now)

    def alarms(self) -> tuple[AlarmType, ...]:
        """Return the active alarms. No alarms are returned during log replay, because they could be out of date."""
        if not self.node.is_readable():
            return ()
        return tuple(each.alarm for each in self._queues.reads.alarms())

    @property
    def has_fences(self) -> bool:
        """Whether all members support fences."""
        return self._queues.members.log_version >= LOG_VERSION_FENCES

    def begin_write_ids(self) -> None:
        """Record that requests may carry write ids from now on."""
        self._queues.proposals.enable_fencing()

    def applied_index(self) -> int:
        """Return the index of the last log entry applied to the store."""
        return self._queues.reads.applied_index()

    def has_applied(self) -> bool:
        """Return whether this member has ever applied an entry, which implies that the cluster once had a leader."""
        return self._queues.reads.applied_index() > 0

    def record_time(self) -> None:
        """Record the current revision and time, so that a key's history can show the time of each change."""
        is_current = self.has_leader and self.node.is_readable()
        self._queues.reads.record_time(int(self._options.wall_seconds()), has_leader=is_current)
        self.node.record_store()

    def header(self) -> ResponseHeader:
        """Return a response header with this member's current revision and term."""
        return self._queues.header()

    # --- once per event loop iteration ----------------------------------------------------------

    def advance(self, now: float) -> None:
        """Serve a bounded batch of reads and collect the outgoing messages."""
        if now >= self._timeouts.due_at:
            self._timeouts.expire(now)
        self.node.recheck_watchers_if_readable()
        if now >= self.gate.due_at:
            self.gate.advance(now)
        self.limits.send_rejections(now)
        self._queues.advance(now)

    @property
    def has_messages(self) -> bool:
        """Whether any messages are waiting to be collected by `take_messages`."""
        return bool(self._queues.to_raft or self._queues.to_apply)

    def take_messages(self) -> tuple[list[ToRaft], list[ToApply]]:
        """Return the messages queued for the raft actor and the other actors since the last call, in order."""
        return self._queues.take_messages()

    def wake_at(self) -> float:
        return min(
            self._timeouts.due_at,
            self.gate.due_at,
            self._queues.wake_at(),
            self.limits.wake_at(),
        )

    def metrics(self) -> tuple[MetricSample, ...]:
        proposals = self._queues.proposals
        rounds = self._queues.rounds
        audit = self.audit
        lost_lines: tuple[MetricSample, ...] = ()
        if audit is not None:
            lost_lines = (
                sample("zetcd_audit_lines_total", audit.backlog.lost_count, "lost"),
                sample("zetcd_audit_lines_total", audit.backlog.omitted_count, "omitted"),
            )
        return (
            sample("etcd_mvcc_range_total", self._queues.reads.ranges_count),
            sample("etcd_server_proposals_pending", proposals.inflight_count),
            sample("etcd_server_proposals_failed_total", proposals.failed_count),
            sample("etcd_server_slow_read_indexes_total", rounds.repeated_count),
            sample("zetcd_auth_logins_total", self._queues.logins.success_count, "success"),
            sample("zetcd_auth_logins_total", self._queues.logins.failure_count, "failure"),
            *lost_lines,
            sample("zetcd_contained_errors_total", self.defects.count),
            sample("zetcd_limits_refused_total", self.limits.refused_count),
            sample("zetcd_gateway_batches_total", proposals.batches_count),
            sample("zetcd_gateway_queue_seconds_total", proposals.queued_seconds),
            *self._options.call_times.metrics(),
            sample("zetcd_gateway_read_rounds_total", rounds.rounds_count),
            sample("zetcd_gateway_repeated_writes_total", proposals.repeated_count),
        )

    def facts(self) -> dict[str, int]:
        return {
            "batches": self._queues.proposals.batches_count,
            "batches_inflight": self._queues.proposals.inflight_count,
            "proposed": self._queues.proposals.requests_count,
            "queued": self._queues.proposals.waiting_count,
            "read_rounds": self._queues.rounds.rounds_count,
            "reads": self._queues.reads.served_count,
        }

    def check(self) -> None:
        self._queues.proposals.check()
