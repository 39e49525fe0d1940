"""Code shared by both gateways: messaging with other actors, store access, readiness and draining.

In each pass through its loop, a gateway handles messages from other actors, then handles client requests, and finally
sends the core's output. In that last step, it sends to the other actors first, so that the cluster can make progress
while the gateway is responding to clients.
"""

from __future__ import annotations

import random
import sys
import time
from collections.abc import Callable, Iterator
from typing import Final

import structlog

import zetcd
from zetcd.actors.actor import (
    APPLY,
    AUDIT,
    MESSAGES_PER_ITERATION_MAX,
    PASSWORD,
    RAFT,
    SNAPSHOT,
    SUPERVISOR,
    WATCH,
    Actor,
)
from zetcd.actors.defect_log import logged_defects
from zetcd.actors.gateway.refusals import RefusalLog, refusal_metrics
from zetcd.actors.gateway.tokens import tokens_of
from zetcd.actors.parts import Part, Parts, handlers, ignored, on, on_timed
from zetcd.actors.run import ActorContext
from zetcd.actors.slow_request_log import SlowRequestLog, slow_request_seconds
from zetcd.actors.state_text import facts_of
from zetcd.common.keys.encryption import read_keys
from zetcd.config import Config
from zetcd.config.urls import is_secure
from zetcd.core.membership import is_started
from zetcd.core.watch.budget import LEVELS, budget_bytes
from zetcd.errors import NotCapable
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.backlog import AuditBacklog
from zetcd.gateway.gateway import ProtocolGateway
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Credentials
from zetcd.gateway.routing.request_queues import ToApply, ToRaft
from zetcd.gateway.top.traffic_report import report_of
from zetcd.gateway.watches.pacing import Pacing
from zetcd.gateway.watches.watches import ToWatch
from zetcd.messages.aside import StepAside, SyncStall
from zetcd.messages.base import Message
from zetcd.messages.clock import ClockOffset
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.damage import Repairing
from zetcd.messages.health import WriteFailure
from zetcd.messages.node import (
    ActorGone,
    ActorRole,
    ApplyBusy,
    ApplyReached,
    ApplyResults,
    AuditLines,
    AuditWritten,
    AuthChanged,
    ChangeMemberRefused,
    Defragmented,
    Hello,
    LeaderInfo,
    LeaderResponse,
    MemberChanged,
    MemberTable,
    MetricSample,
    MetricsResponse,
    OverviewQuery,
    OverviewResult,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
    ProposeRefused,
    RaftStatus,
    ReadIndexResult,
    Shutdown,
    SnapshotDrop,
    SnapshotPart,
    SnapshotRead,
    StoreReplaced,
    TransferRefused,
    WatchConsumed,
    WatchDelivery,
)
from zetcd.messages.standby import HoldConfirmed, Phase, RoleChanged, StandbyRecord
from zetcd.messages.state import GatewayActorState
from zetcd.messages.top import GatewayTraffic, TopQuery, TopResult, TrafficQuery
from zetcd.messages.watch_feed import WatchPositions, WatchRoomWanted
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.member_store import open_member_store
from zetcd.runtime.mailbox import Address, Mailbox

_Inbox = (
    Hello
    | Shutdown
    | ActorGone
    | LeaderInfo
    | Repairing
    | StepAside
    | SyncStall
    | WatchPositions
    | WatchRoomWanted
    | ClockOffset
    | MemberTable
    | RoleChanged
    | AuthChanged
    | ApplyResults
    | ApplyReached
    | ApplyBusy
    | Defragmented
    | SnapshotPart
    | StoreReplaced
    | ProposeRefused
    | ReadIndexResult
    | LeaderResponse
    | RaftStatus
    | TransferRefused
    | WatchDelivery
    | ChangeMemberRefused
    | MemberChanged
    | MetricsResponse
    | OverviewResult
    | TopResult
    | TrafficQuery
    | PasswordChecked
    | PasswordHashed
    | AuditWritten
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)

#: How often to retry opening the store while waiting for the apply actor to create it.
_STORE_RETRY_SECONDS: Final = 0.05
#: The retry interval while the watch actor is paused by flow control or its pipe is full.
_WATCH_RETRY_SECONDS: Final = 0.005
#: How often to sample the current revision. The samples are used to estimate when a key was modified.
_REVISION_SECONDS: Final = 2.0
#: The fraction of the drain timeout that in-flight requests are given to finish.
_DRAIN_SHARE: Final = 0.9
#: How often a draining gateway checks whether its clients have disconnected.
_DRAIN_CHECK_SECONDS: Final = 0.01
#: The number of messages to read at a time. This is kept small because a single message from the watch actor can
#: contain thousands of responses or megabytes of data.
_MESSAGES_PER_BATCH: Final = 4
#: The maximum number of watch responses to deliver per event loop iteration.
_DELIVERED_WORK_MAX: Final = 2_000
#: The number of event bytes that count as one response toward `_DELIVERED_WORK_MAX`.
_DELIVERED_BYTES_PER_WORK: Final = 1_024


def audit_of(config: Config) -> Audit | None:
    """Return the gateway's audit log, or None if auditing is disabled."""
    if not config.audit.file:
        return None
    return Audit(
        config.name,
        read_share=config.audit.read_share,
        random=random.random,
        wall_seconds=time.time,
        backlog=AuditBacklog(
            refusal_bytes_per_second=config.audit.refusal_bytes_per_second,
            is_required=config.audit.required,
        ),
    )


class AuditFeed:
    """Sends a gateway's audit lines to the audit actor."""

    def __init__(self, audit: Audit, mailbox: Mailbox) -> None:
        self._audit = audit
        self._mailbox = mailbox
        self._has_logged = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def send(self, now: float, *, is_last: bool = False) -> None:
        """Send the audit lines that are due, or all remaining lines if the gateway is stopping (``is_last``)."""
        audit = self._audit
        self._send(audit.take(now, is_last=is_last))
        if audit.backlog.lost_count and not self._has_logged:
            self._has_logged = True
            self._log.error("dropping audit log lines because the writer cannot keep up")

    def resend(self) -> None:
        """Resend any lines that the audit actor might not have written before it restarted."""
        self._send(self._audit.backlog.unwritten())

    def _send(self, batch: AuditLines | None) -> None:
        if batch is not None:
            # If the audit actor is down, the `resend` method resends the batch later.
            self._mailbox.send(AUDIT, batch)


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that a gateway communicates with."""
    audit = (AUDIT,) if config.audit.file else ()
    return (SUPERVISOR, RAFT, APPLY, WATCH, SNAPSHOT, PASSWORD, *audit)


def gateway_options(
    config: Config, address: Address, incarnation: int, memory_bytes: int = sys.maxsize
) -> GatewayOptions:
    """Build the gateway core's options from the configuration and the member's memory."""
    gateways_count = config.gateway.native_processes + config.gateway.etcd_processes
    return GatewayOptions(
        cluster_id=config.cluster_id(),
        node_id=config.member_id(),
        member_name=config.name,
        server_version=zetcd.__version__,
        role=address.role,
        instance=address.instance,
        incarnation=incarnation,
        start_id=config.start_id,
        limits=config.gateway,
        request_bytes_max=config.max_request_bytes,
        txn_ops_max=config.max_txn_ops,
        quota_bytes=config.quota_bytes() or 0,
        lease_ttl_seconds_min=config.lease_ttl_seconds_min(),
        request_timeout_seconds=config.request_timeout_seconds(),
        election_timeout_seconds=config.election_timeout / 1000,
        slow_request_seconds=slow_request_seconds(config),
        wall_seconds=lambda: int(time.time()),
        tokens=tokens_of(config),
        encryption_keys=read_keys(config.encryption_key_file),
        audit=audit_of(config),
        password_length_min=config.password_length_min,
        defects=logged_defects(),
        watch_budget_bytes=budget_bytes(memory_bytes, gateways_count),
        requires_certificates=config.requires_client_certificates(),
        admits_only_certificates=address.role is not ActorRole.GATEWAY
        and config.requires_client_certificates()
        and all(map(is_secure, config.etcd_api_urls())),
    )


def recipient_of(query: ToApply) -> Address:
    """Return the address of the actor that handles a request from the gateway core."""
    if type(query) in (SnapshotRead, SnapshotDrop):
        return SNAPSHOT
    if type(query) in (OverviewQuery, TopQuery):
        return SUPERVISOR
    return PASSWORD if type(query) in (PasswordCheck, PasswordHash) else APPLY


class GatewayActor[G: ProtocolGateway](Actor):
    """The base class of both gateway actors.

    The base class communicates with the node's other actors, and subclasses serve the clients.

    Subclasses must override `perform`. They can also override `admit_clients` to do any setup that is required before
    serving clients.
    """

    def __init__(self, setting: ActorContext, core: G, remote_of: Callable[[int], str]) -> None:
        super().__init__(setting.mailbox, setting.clock)
        self._config = config = setting.config
        self._core = core
        self.parts = Parts(self._own_part())
        self._slow_log = SlowRequestLog(config, remote_of)
        self._refusal_log = RefusalLog()
        core.service.failures.origin_of = self.origin_of
        self._audit_feed: AuditFeed | None = None
        audit = core.service.audit
        if audit is not None:
            audit.origin_of = self.origin_of
            self._audit_feed = AuditFeed(audit, self.mailbox)
        self._node_id = config.member_id()
        self._store: LmdbBackend | None = None
        #: The time at which to open the store. This is infinity until the apply actor reports that the store is valid.
        self._open_store_at = float("inf")
        #: Whether this member has published its name. Clients are not served until it has.
        self._is_published = False
        self._serves_clients = False
        self._stop_at = float("inf")
        #: The cluster's role, as last reported by the apply actor.
        self._record = StandbyRecord()
        self._record_time_at = 0.0
        self.messages_per_iteration_max = _MESSAGES_PER_BATCH
        #: The amount of watch output delivered in the current event loop iteration; see `_DELIVERED_WORK_MAX`.
        self._delivered_work = 0
        #: The number of bytes received from the watch actor but not yet acknowledged.
        self._consumed_bytes = 0
        #: An acknowledgment is due once this many bytes have been received.
        self._consumed_bytes_max = config.watch.queue_bytes_max // 8
        if level_bytes := core.watches.unread.budget.bytes_max // LEVELS:
            self._consumed_bytes_max = min(self._consumed_bytes_max, level_bytes // 8)
        self._pacing = Pacing()
        #: The generator that builds the current traffic report in slices, or None if no report is in progress.
        self._traffic_report: Iterator[GatewayTraffic | None] | None = None
        #: The reason why clients cannot write, or None if they can.
        self._write_failure: WriteFailure | None = None

    def origin_of(self, request_id: int, credentials: Credentials) -> tuple[str, str]:
        """Return the protocol and client address of an in-flight request. Unknown values are empty strings."""
        raise NotImplementedError

    # --- messages from other actors ---------------------------------------------------------------

    def receive(self, now: float) -> None:
        """Receive messages in small batches until the per-iteration limit on watch events is reached."""
        self._delivered_work = 0
        for _ in range(MESSAGES_PER_ITERATION_MAX // _MESSAGES_PER_BATCH):
            super().receive(now)
            if not self.mailbox.has_more or self._delivered_work >= _DELIVERED_WORK_MAX:
                return

    def neighbour_started(self, neighbour: Address) -> None:
        if neighbour == AUDIT and self._audit_feed is not None:
            self._audit_feed.resend()
        if neighbour == WATCH:
            self._consumed_bytes = 0
        self._core.on_actor_started(neighbour.role, self.clock.now())
        if neighbour == RAFT:
            self._on_aside("", self.clock.now())
            self._on_sync_stall(SyncStall(""))
            self._core.service.identity.set_clock_offset(0)
        if neighbour == APPLY:
            # After a restart, the apply actor may replace an untrusted store file. The file is safe to open once the
            # apply actor has sent the member table.
            self._close_store()

    def _own_part(self) -> Part:
        return Part(
            handlers(
                ignored(ActorGone),
                on_timed(LeaderInfo, self._on_leader_info),
                on_timed(Repairing, self._on_repairing),
                on_timed(StepAside, lambda aside, now: self._on_aside(aside.reason, now)),
                on_timed(StoreReplaced, self._on_store_replaced),
                on(SyncStall, self._on_sync_stall),
                on(WatchPositions, self._on_positions),
                on(WatchRoomWanted, self._on_room_wanted),
                on_timed(TrafficQuery, self._on_traffic_query),
            )
        )

    def _on_store_replaced(self, message: StoreReplaced, now: float) -> None:
        self._close_store()
        self._open_store(now)

    def _on_traffic_query(self, query: TrafficQuery, now: float) -> None:
        if self._traffic_report is None:
            self._traffic_report = report_of(self._core, query.flows_max, now)

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Dispatch a message to the actor's own handler if there is one, and to the core otherwise."""
        if self.parts.handles(type(message)):
            self.parts.handle(sender, message, now)
            return
        self._core.step_node(message, now)
        if type(message) is WatchDelivery:
            size = sum([len(body) for _, body in message.bodies])
            self._delivered_work += len(message.bodies) + size // _DELIVERED_BYTES_PER_WORK
            self._consumed_bytes += size
        elif type(message) is MemberTable:
            self._on_members(message, now)
        elif type(message) is RoleChanged:
            self._on_role()

    def _on_leader_info(self, info: LeaderInfo, now: float) -> None:
        was_contradicted = self._core.service.serving_state.info.contradiction
        self._core.step_node(info, now)
        if info.contradiction and not was_contradicted:
            # Watchers on this member would stop receiving events, so make the clients reconnect to another member.
            self._core.close_clients()
        self._core.update_redirection(now)

    def _on_role(self) -> None:
        before, record = self._record, self._core.service.serving_state.record
        self._record = record
        has_changed = self._serves_clients and before.is_standby != record.is_standby
        if has_changed and (record.is_standby or record.is_forced):
            self.disconnect_clients()
        self.apply_role()
        if record.phase is Phase.HELD:
            self.mailbox.send(APPLY, HoldConfirmed(record.attempt))

    def _on_aside(self, reason: str, now: float) -> None:
        self._core.service.serving_state.record_aside(reason)
        self._core.update_redirection(now)

    def _on_sync_stall(self, stall: SyncStall) -> None:
        self._core.service.serving_state.record_sync_stall(stall.reason)

    def _on_positions(self, positions: WatchPositions) -> None:
        self._core.watches.record_positions(positions)

    def _on_room_wanted(self, wanted: WatchRoomWanted) -> None:
        self._core.watches.unread.make_room(wanted.body_bytes, is_overdue=wanted.is_overdue)

    def _on_repairing(self, repairing: Repairing, now: float) -> None:
        self._core.service.serving_state.record_repair(repairing.part or "")
        self._core.update_redirection(now)
        if repairing.part and not self._is_published:
            # The member table may not arrive for a long time. Accept clients now, so that they get an error instead of
            # hanging.
            self._is_published = True
            self.admit_clients()

    def _on_members(self, table: MemberTable, now: float) -> None:
        keys = self._core.service.encryption_keys
        if keys is not None:
            keys.use(keys.preferred_key(table.encryption_keys))
        if self._store is None:
            self._open_store(now)
        if not self._is_published and is_started(self._node_id, table.members):
            self._is_published = True
            self.admit_clients()

    # --- store access -----------------------------------------------------------------------------

    def _open_store(self, now: float) -> None:
        """Open the store, or schedule a retry if the apply actor has not created it yet."""
        try:
            keys = self._core.service.encryption_keys
            store = open_member_store(self._config, keys, readonly=True)
        except NotCapable:
            self._open_store_at = now + _STORE_RETRY_SECONDS
            return
        self._store = store
        self._open_store_at = float("inf")
        self._core.service.set_backend(store)
        self._update_readiness()

    def _close_store(self) -> None:
        self._open_store_at = float("inf")
        if self._store is not None:
            self._core.service.set_backend(None)
            self._store.close()
            self._store = None

    # --- clients ----------------------------------------------------------------------------------

    def admit_clients(self) -> None:
        """Start serving clients. A subclass may do this asynchronously and call `clients_admitted` when done."""
        self.clients_admitted()

    def disconnect_clients(self) -> None:
        """Force clients to reconnect, so that they switch to another cluster or find out about lost writes."""
        self._core.close_clients()

    def apply_role(self) -> None:
        """Update how client connections are handled to match the cluster's role.

        During a cutover hold, all proxying must have stopped by the time this method returns.
        """

    def listener_problem(self) -> str:
        """Return the reason that clients cannot connect, or an empty string if there is no known problem."""
        return ""

    def clients_admitted(self) -> None:
        """Record that the gateway has started serving clients."""
        self._serves_clients = True
        self._update_readiness()

    def _update_readiness(self) -> None:
        if self._store is not None and self._serves_clients:
            self.become_ready()

    # --- event loop -------------------------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Act on the input received in this event loop iteration."""
        if now >= self._open_store_at:
            self._open_store(now)
        self.perform(now)
        if self._traffic_report is not None:
            self._report_traffic(self._traffic_report)
        if self.is_draining and (self._core.is_idle or now >= self._stop_at):
            self._core.service.drain()
            self._core.close_clients()
            self.perform(now)
            if self._audit_feed is not None:
                self._audit_feed.send(now, is_last=True)
            self.stop()

    def _report_traffic(self, slices: Iterator[GatewayTraffic | None]) -> None:
        report = next(slices)
        if report is not None:
            self._traffic_report = None
            self.mailbox.send(SUPERVISOR, report)

    def perform(self, now: float) -> None:
        """Send the core's output. Implementations call `send_to_node` first."""
        raise NotImplementedError

    def send_to_node(
        self,
        to_raft: list[ToRaft],
        to_apply: list[ToApply],
        to_watch: list[ToWatch],
        now: float,
    ) -> None:
        """Send the core's messages to the other actors, and notify the core of any that could not be sent."""
        core, send = self._core, self.mailbox.send_encoded
        if core.slow_requests.recorded:
            self._slow_log.write(core.slow_requests)
        if self._audit_feed is not None:
            self._audit_feed.send(now)
        for message in to_raft:
            if not send(RAFT, encode(message)):
                core.service.not_sent(message, now)
        for query in to_apply:
            if not send(recipient_of(query), encode(query)):
                core.service.not_sent(query, now)
        if self._consumed_bytes >= self._consumed_bytes_max:
            self._report_consumed(now)
        # If the watch actor is down, the streams will be registered again when it restarts.
        for request in to_watch:
            send(WATCH, encode(request))
        if to_watch or not core.watches.has_capacity:
            core.watches.has_capacity = not self.mailbox.backlog(WATCH)

    def _report_consumed(self, now: float) -> None:
        """Allow the watch actor to send more events, unless clients already have too many unread events."""
        takes_more = self._pacing.can_send_more(self._core.waiting_bytes, now)
        if takes_more and self.mailbox.send(WATCH, WatchConsumed(self._consumed_bytes)):
            self._consumed_bytes = 0

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until the core or this actor has work to do."""
        if self._traffic_report is not None:
            return 0.0
        wake_at = min(self._core.wake_at(), self._core.watches.check_at(), self._open_store_at)
        if self.is_draining:
            wake_at = min(wake_at, self._stop_at, now + _DRAIN_CHECK_SECONDS)
        if self._consumed_bytes >= self._consumed_bytes_max or not self._core.watches.has_capacity:
            wake_at = min(wake_at, now + _WATCH_RETRY_SECONDS)
        return max(0.0, wake_at - now)

    # --- shutdown and status ----------------------------------------------------------------------

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Redirect clients to other members, give in-flight requests time to finish, and then cancel the rest."""
        self.is_draining = True
        seconds = request.drain_seconds * _DRAIN_SHARE
        if not self._core.service.has_leader:
            # Few requests can complete without a leader, so wait only briefly.
            seconds /= 10
        self._stop_at = now + seconds
        self._core.drain(now, seconds)

    def report(self, now: float) -> None:
        """Report to the supervisor, and check for revoked token keys even if no client is sending tokens."""
        self._core.service.authorizer.check_revoked_keys()
        self._core.service.traffic.advance(now, has_users=self._core.service.identity.is_enabled)
        if now >= self._record_time_at:
            self._record_time_at = now + _REVISION_SECONDS
            self._core.service.record_time()
        self._refusal_log.write(self._core.refusals(), now)
        self._check_writes(now)
        super().report(now)

    def _check_writes(self, now: float) -> None:
        """Check whether a new client would be able to write.

        If the check requires a probe, the probe is sent in the next event loop iteration.
        """
        found = None
        if self.is_ready and not self.is_draining:
            listeners = self._core.limit_reached() or self.listener_problem()
            found = self._core.service.write_check.check(now, listeners)
        before, self._write_failure = self._write_failure, None
        if found is not None:
            cause, detail = found[0].value, found[1]
            self._write_failure = WriteFailure(str(self.mailbox.address), cause, detail)
            if before is None or cause != before.cause:
                structlog.get_logger().warning("clients cannot write", cause=cause, detail=detail)

    def metrics(self) -> tuple[MetricSample, ...]:
        return (*self._core.metrics(), *refusal_metrics(self._core.refusals()))

    def state(self) -> GatewayActorState:
        hidden_seconds = self._core.service.hidden_seconds(self.clock.now())
        pending = self._core.facts()["pending"]
        return GatewayActorState(pending, self._write_failure, hidden_seconds=hidden_seconds)

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return statistics on clients, requests and batches, for `zetcd status`."""
        numbers = {key: str(value) for key, value in self._core.facts().items()}
        return facts_of(self.state(), *numbers.items())

    def close(self) -> None:
        """Close the store before the process exits."""
        self._close_store()
