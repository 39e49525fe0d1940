"""Connects the raft core to its peers, and to the node's wal, apply and gateway actors.

This actor sends the heartbeats, so it must never access a disk or LMDB, decode a payload, or block.

In each event loop iteration, the actor sends its messages to peers first, so that replication overlaps with the local
disk write (see `_perform`). Next, it sends log writes and their attached responses to the wal actor. It then passes
committed entries to the apply actor and responds to local reads.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence
from typing import Final

import msgspec
import structlog

from zetcd.actors.actor import APPLY, SNAPSHOT, SUPERVISOR, WAL, WATCH, Actor, gateway_addresses
from zetcd.actors.parts import Part, Parts, handlers, ignored, on, on_from
from zetcd.actors.raft.apply_feed import ApplyFeed
from zetcd.actors.raft.aside import AsideCheck
from zetcd.actors.raft.cluster_clock import ClusterClock
from zetcd.actors.raft.health import HealthExchange, after_apply_restart, with_serving_state
from zetcd.actors.raft.history_log import HistoryLog
from zetcd.actors.raft.liveness import LivenessCheck
from zetcd.actors.raft.log_release import RaftLogRelease
from zetcd.actors.raft.member_changes import MemberChanges
from zetcd.actors.raft.metrics import RaftMetrics, status_response
from zetcd.actors.raft.new_log import NewLogNotice
from zetcd.actors.raft.peers import Peers
from zetcd.actors.raft.proposals import Proposals
from zetcd.actors.raft.reads import Reads
from zetcd.actors.raft.response_router import ResponseRouter
from zetcd.actors.raft.setting import error_number, raft_options
from zetcd.actors.raft.short_log import refuse_short_log
from zetcd.actors.raft.snapshots import Snapshots
from zetcd.actors.raft.ticker import Ticker
from zetcd.actors.raft.versions import PeerVersions
from zetcd.actors.raft.wal_feed import WalFeed
from zetcd.actors.repair.peer_activity import PeerActivity
from zetcd.actors.run import ActorContext
from zetcd.actors.state_text import facts_of
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.core.raft.options import RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import Ready, SoftState
from zetcd.core.raft.transfer import TIMEOUTS_MAX, Cause
from zetcd.errors import ExitCode, MemberRemoved, NoLeader, Stopped
from zetcd.messages.base import Message
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.damage import Repairing
from zetcd.messages.digest import DigestQuery, DigestResult
from zetcd.messages.health import NodeCondition
from zetcd.messages.node import (
    ActorGone,
    ChangeMember,
    ChangeMemberRefused,
    HashQuery,
    HashReply,
    Hello,
    LeaderInfo,
    LeaderQuery,
    LeaderRequest,
    LeaderResponse,
    MemberTable,
    MetricSample,
    NameResolved,
    PeerControl,
    PeerIntroduction,
    PeerRejected,
    Propose,
    ProposeRefused,
    RaftStatusRequest,
    ReadIndex,
    Role,
    Shutdown,
    TransferLeader,
    WatchInterest,
)
from zetcd.messages.raft import (
    Append,
    BoundProposal,
    ForwardProposal,
    InstallSnapshot,
    PeerMessage,
    StorageAppendResp,
)
from zetcd.messages.snapshot import (
    CatchUpAdvice,
    CheckpointMarked,
    SnapshotFetched,
    SnapshotFrame,
    SnapshotLoad,
    SnapshotServer,
)
from zetcd.messages.state import RaftActorState
from zetcd.messages.storage import (
    Appended,
    Applied,
    ApplyState,
    LivenessResponse,
    LogReadResp,
    WalState,
)
from zetcd.runtime.mailbox import Address
from zetcd.runtime.memory_budget import wal_window_bytes
from zetcd.runtime.peers.lane_monitor import LinkState
from zetcd.runtime.peers.links import (
    KIND_CONTROL,
    KIND_JOIN,
    KIND_OTHER_CLUSTER,
    KIND_OTHER_MEMBER,
    KIND_SNAPSHOT,
    PeerFrame,
    PeerLinks,
    ZmqPeerLinks,
)
from zetcd.runtime.peers.routes import PeerRoutes
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry.metrics import sample

_Inbox = (
    Hello
    | Shutdown
    | ActorGone
    | WalState
    | ApplyState
    | Appended
    | Applied
    | LogReadResp
    | LivenessResponse
    | Propose
    | ReadIndex
    | LeaderRequest
    | LeaderResponse
    | MemberTable
    | NameResolved
    | NodeCondition
    | Repairing
    | TransferLeader
    | ChangeMember
    | RaftStatusRequest
    | WatchInterest
    | HashQuery
    | HashReply
    | DigestQuery
    | DigestResult
    | CheckpointMarked
    | CatchUpAdvice
    | SnapshotServer
    | SnapshotFetched
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)
_PEER_RAFT: Final = UnionDecoder(PeerMessage)
_PEER_CONTROL: Final = UnionDecoder(PeerControl | DigestQuery | DigestResult)

#: The fraction of the drain timeout allowed for a leadership transfer. After that, the member shuts down regardless.
_TRANSFER_SHARE: Final = 0.8


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the raft actor talks to."""
    return (SUPERVISOR, WAL, APPLY, WATCH, SNAPSHOT, *gateway_addresses(config))


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build the actor and its peer links."""
    config = setting.config
    links = ZmqPeerLinks(
        setting.context,
        config.listen_peer_urls,
        cluster_id=config.cluster_id(),
        node_id=config.member_id(),
        frame_bytes_max=config.raft.peer_frame_bytes_max,
        routes=PeerRoutes.of(config),
    )
    rng = random.Random()  # noqa: S311 - spreads election timeouts, protects no secret
    return RaftActor(setting, links, rng, time.time_ns() // 1_000_000, time.time), (links.inlet,)


class RaftActor(Actor):
    """Drives a `RawNode`, which is created once the wal and apply actors have reported their state."""

    def __init__(
        self,
        setting: ActorContext,
        links: PeerLinks,
        rng: random.Random,
        started_ms: int = 0,
        wall_seconds: Callable[[], float] | None = None,
    ) -> None:
        """Initialize the actor without a core. ``started_ms`` is a Unix timestamp in milliseconds.

        The core is created once both `WalState` and `ApplyState` have arrived.
        """
        super().__init__(setting.mailbox, setting.clock)
        self._config = config = setting.config
        #: The maximum number of inbox messages handled per event loop iteration, to avoid delaying ticks. The same
        #: limit applies separately to peer frames.
        self.messages_per_iteration_max = config.raft.messages_per_turn_max
        self._rng = rng
        self._log = structlog.get_logger()
        self._links = links
        #: The state in which the link to the leader was last seen open.
        self._leader_link = LinkState()
        self._peers = Peers(config, links, self.clock.now(), self._send_to_supervisor)
        self._started_ms = started_ms
        self._wall_seconds = wall_seconds or (lambda: started_ms / 1000)
        self._history_log = HistoryLog(config)
        self._new_log = NewLogNotice(self._peers, self.mailbox, config, self.clock.now())
        self._node_id: NodeID = config.member_id()
        self._versions = PeerVersions(lambda news: self.mailbox.send(APPLY, news), self._node_id)
        self._core: RawNode | None = None
        self._wal_state: WalState | None = None
        #: The member addresses to send to the wal actor.
        self._reachable = self._peers.connect()
        self._apply_state: ApplyState | None = None
        #: Whether the current incarnation of the apply actor has reported its position in the log.
        self._is_apply_synced = False
        self._info = LeaderInfo(0, 0, Role.FOLLOWER, serves_from=None)
        self._proposals = Proposals(self.mailbox, config)
        self._liveness = LivenessCheck(self.mailbox, config)
        self._ticker = Ticker(config.raft_tick_seconds(), self.clock.now())
        self._metrics = RaftMetrics(self._node_id, config.election_timeout / 1000)
        self._health = HealthExchange(
            config, self._peers, links, wall_seconds, self._metrics.record_round_trip
        )
        self._aside = AsideCheck(self.mailbox, config, self._health, self._liveness)
        self._peer_activity = PeerActivity(self.mailbox, config)
        self._cluster_clock = ClusterClock(self.mailbox, config)
        self._route = ResponseRouter(setting, links)
        self._changes = MemberChanges(config, self._peers, links, self._route)
        self._reads = Reads(setting, links, self._route, self._metrics)
        self._feed = ApplyFeed(self.mailbox, self._ticker.seconds)
        self._writes = WalFeed(self.mailbox, wal_window_bytes(config))
        #: When a stopping member gives up waiting for a successor, and how far slow disks can postpone that.
        self._stop_at = self._stop_at_latest = 0.0
        self._no_successor_at = 0.0
        self._release = RaftLogRelease(lambda release: self.mailbox.send(WAL, release))
        self._snapshots = Snapshots(config, self.mailbox, self._peers)
        self.parts = Parts(self._own_part(), *self._other_parts())

    def _own_part(self) -> Part:
        return Part(
            handlers(
                on(WalState, self._on_wal_state),
                on(ApplyState, self._on_apply_state),
                on(Applied, self._on_applied),
                on(LogReadResp, self._on_log_read),
                on(CheckpointMarked, self._on_checkpoint_marked),
                on(MemberTable, self._on_member_table),
                on(NameResolved, self._on_name_resolved),
                on(TransferLeader, self._on_transfer),
                on(ChangeMember, self._on_change_member),
                on(WatchInterest, self._on_watch_interest),
                on_from(RaftStatusRequest, self._on_status),
                ignored(ActorGone),
            )
        )

    def _other_parts(self) -> list[Part]:
        reads = self._reads
        liveness = self._liveness
        health = self._health
        return [
            Part(
                handlers(
                    on_from(LeaderRequest, reads.forward_to_leader),
                    on(LeaderResponse, self._route.send),
                ),
                neighbour_started=reads.forget,
            ),
            Part(
                handlers(
                    on_from(LivenessResponse, liveness.record_response),
                    on(Repairing, liveness.set_repairing),
                )
            ),
            Part(
                handlers(
                    on(NodeCondition, health.set_condition),
                )
            ),
            Part(
                handlers(
                    on(HashQuery, self._on_comparison),
                    on(HashReply, self._on_comparison),
                    on(DigestQuery, self._on_comparison),
                    on(DigestResult, self._on_comparison),
                )
            ),
            Part(neighbour_started=self._aside.neighbour_started),
            Part(neighbour_started=self._cluster_clock.neighbour_started),
            self._snapshots.as_part(),
        ]

    # --- main loop --------------------------------------------------------------------------------

    def receive(self, now: float) -> None:
        """Catch up on the ticks that elapsed while the actor was asleep, then handle messages from other actors."""
        core, slept = self._core, self._ticker.take_idle_ticks(now)
        if core is not None and slept:
            for _ in range(slept):
                self._tick(core, 0.0)
            if now < self._ticker.due_at:
                self._after_ticks(core, now)
        super().receive(now)

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Dispatch a message. Messages on the read and write paths bypass the handler lookup."""
        if type(message) is Appended:
            self._on_appended(message)
        elif type(message) is Propose:
            self._on_propose(sender, message)
        elif type(message) is ReadIndex:
            self._on_read_index(sender, message)
        else:
            self.parts.handle(sender, message, now)

    def advance(self, now: float) -> None:
        """Receive peer frames, run any tick that is due, submit proposals, and process the core's output."""
        self._receive_from_peers(now)
        if self._core is not None:
            self._advance_core(self._core, now)
        else:
            self._send_peer_addresses(self._peers.advance(now))
            self._links.read_events()
            if self._liveness.is_repairing and (view := self._health.view_without_log(now)):
                self.mailbox.send(SUPERVISOR, view)
        if self.is_draining and (self._is_transfer_complete(now) or self._is_stop_due(now)):
            self.stop()

    def _is_stop_due(self, now: float) -> bool:
        is_transferring = self._core is not None and self._core.is_transferring
        return now >= (self._stop_at_latest if is_transferring else self._stop_at)

    def _await_successor(self, now: float) -> None:
        """Delay the stop by an election timeout, during which the others may need this member's vote."""
        self._stop_at = min(now + self._config.election_timeout / 1000, self._stop_at_latest)

    def _is_transfer_complete(self, now: float) -> bool:
        """Return whether a new leader has been in place long enough for peers to stop forwarding proposals here."""
        if self._info.role is Role.LEADER or not self._info.leader:
            self._no_successor_at = now
        return now >= self._no_successor_at + 2 * self._config.heartbeat_interval / 1000

    def _advance_core(self, core: RawNode, now: float) -> None:
        ticker = self._ticker
        if now >= ticker.due_at:
            self._tick(core, ticker.take_due(now))
            self._after_ticks(core, now)
        self._proposals.advance(core, now)
        has_more = True
        while has_more:
            ready = core.ready()
            self._perform(ready)
            has_more = ready.has_more
        self._proposals.finish_iteration(now)
        is_busy = self.is_draining or self._proposals.is_blocked
        ticker.idle_ticks = 0 if is_busy else core.idle_ticks()

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until the next tick that has work scheduled."""
        if self._core is None:
            return 1.0
        return max(0.0, self._ticker.wake_at() - now)

    def _tick(self, core: RawNode, late_seconds: float) -> None:
        self._metrics.record_tick(late_seconds)
        self._feed.tick()
        self._liveness.tick(core)
        core.tick()

    def _after_ticks(self, core: RawNode, now: float) -> None:
        """Notify the other actors and members of any changes since the last call."""
        self._send_peer_addresses(self._peers.advance(now))
        self._check_leader_link(core)
        self._release.notify_wal(core)
        self._aside.check(core, now, has_store=self._is_apply_synced)
        self._report_health(core, now)
        self._history_log.check(core, now)
        self._new_log.report(core, self._info, now)

    def _check_leader_link(self, core: RawNode) -> None:
        """Tell the core whether the connection to the leader is closed, and the gateways once it has been replaced."""
        self._links.read_events()
        link = self._links.link_state(core.leader)
        core.report_leader_link(is_closed=link.is_closed)
        if link.url and not link.is_closed and link != self._leader_link:
            self._leader_link = link
            count = self._info.reconnect_count + 1
            self._report_serving_state(msgspec.structs.replace(self._info, reconnect_count=count))

    def _report_serving_state(self, info: LeaderInfo) -> None:
        """Notify the gateways and the other members if this member's serving state has changed."""
        if info != self._info:
            self._info = info
            self._health.changed(info)
            # While there is no leader, `NewLogNotice` notifies the gateways.
            for gateway in gateway_addresses(self._config) if info.leader else ():
                self.mailbox.send(gateway, info)

    def _report_health(self, core: RawNode, now: float) -> None:
        self._report_serving_state(with_serving_state(self._info, core))
        view = self._health.tick(core, now)
        if view is not None:
            self.mailbox.send(SUPERVISOR, view)
            self._cluster_clock.update(view)
            self._changes.promote_successors(core, now)
            has_source = self._health.max_peer_applied(core, now) is not None
            self._snapshots.refill(core, now, has_source=has_source)

    def _receive_from_peers(self, now: float) -> None:
        core, peers = self._core, self._peers
        for frame in self._links.receive(self.messages_per_iteration_max):
            if frame.kind == KIND_JOIN:
                applied = 0 if core is None else core.status().applied
                peers.respond_to_join(frame.body, applied, now)
            elif frame.kind in (KIND_OTHER_CLUSTER, KIND_OTHER_MEMBER):
                peers.handle_other_cluster(frame)
            elif frame.is_too_old:
                peers.refuse_old_release(frame.sender, now)
            elif peers.record_contact(frame.sender, now):
                self._metrics.received(frame.sender, len(frame.body), now)
                self._on_frame(core, frame, now)

    def _on_frame(self, core: RawNode | None, frame: PeerFrame, now: float) -> None:
        if frame.kind == KIND_SNAPSHOT:
            if core is None or not core.is_foreign(frame.sender):
                self.mailbox.send(SNAPSHOT, SnapshotFrame(frame.sender, bytes(frame.body)))
            return
        is_control = frame.kind == KIND_CONTROL
        # Only the decoding is inside the try block. The same exceptions coming from the core would indicate a bug.
        try:
            message = (_PEER_CONTROL if is_control else _PEER_RAFT).decode(frame.body)
        except DECODE_ERRORS as error:
            self._peers.record_malformed(frame.sender, error)
            return
        if core is None:
            self._peer_activity.record_message(message, now)
            if isinstance(message, PeerIntroduction) and message.report is not None:
                self._health.received(message.report, now)
            return
        if is_control:
            if self._peers.is_same_history(core, frame.sender, message, now):
                self._on_peer_control(message)
        elif type(message) is BoundProposal or type(message) is ForwardProposal:
            self._proposals.add_forwarded(message)
        elif type(message) is InstallSnapshot:
            self._snapshots.handle_offer(core, message)
        else:
            core.step(message)
        if not core.is_foreign(frame.sender):
            self._versions.record_version(frame, message)

    def _perform(self, ready: Ready) -> None:
        """Carry out the work in a `Ready`, in the documented order."""
        for message in ready.messages:
            if type(message) is BoundProposal or type(message) is ForwardProposal:
                self._proposals.forward(message, self._send_to_peer)
            else:
                self._send_to_peer(message)
        if ready.append is not None:
            self._writes.add(ready.append)
        if ready.snapshot is not None and self._is_apply_synced:
            self._feed.forget()
            self._liveness.load_requested()
            self.mailbox.send(APPLY, SnapshotLoad(ready.snapshot))
        if ready.apply is not None and self._is_apply_synced:
            # If the apply actor has not reported its applied index yet, these entries will be resent once that report
            # arrives.
            is_urgent = self._info.role is Role.LEADER or self.is_draining
            self._feed.add(ready.apply, is_urgent=is_urgent)
        for read in ready.log_reads:
            self.mailbox.send(WAL, read)
        for state in ready.read_states:
            self._reads.confirmed(state.context, state.index)
        for refused in ready.refused_reads:
            self._reads.refused(refused.context, error_number(refused.reason))
        if ready.refused_transfer is not None:
            for gateway in gateway_addresses(self._config):
                self.mailbox.send(gateway, ready.refused_transfer)
        if ready.soft_state is not None:
            self._announce_leader(ready.soft_state)

    def _send_to_peer(self, message: PeerMessage) -> bool:
        """Send a message, and return whether the link accepted it."""
        if type(message) is InstallSnapshot:
            message = self._snapshots.with_source(message)
        body = encode(message)
        # Keep all appends in order. If an empty append overtook earlier entries, it would be rejected and all of those
        # entries would be resent.
        is_bulk = type(message) is Append
        if type(message) is Append and not message.entries:
            self._peers.last_commit_update[message.to] = body
        is_sent = self._links.send(message.to, body, is_urgent=not is_bulk)
        self._metrics.sent(message, message.to, len(body), is_sent=is_sent)
        if not is_sent and self._core is not None:
            self._core.report_unreachable(message.to)
        return is_sent

    # --- startup and resync -------------------------------------------------------------------------

    def neighbour_started(self, neighbour: Address) -> None:
        """Tell a restarted actor who the leader is, and drop pending requests from its previous incarnation."""
        if neighbour == APPLY:
            self._liveness.apply.restarted()
            self._is_apply_synced = False
            self._feed.forget()
            self._reads.lessor_restarted()
            self._versions.send()
            if self._core is not None:
                self._report_serving_state(after_apply_restart(self._info, self._core))
        elif neighbour == SUPERVISOR:
            self._peers.supervisor_started()
        elif neighbour == WATCH:
            self._feed.is_watched = False
        elif neighbour == WAL:
            if self._versions.cluster.log_version:
                self.mailbox.send(WAL, self._versions.cluster)
            self.mailbox.send(WAL, self._reachable)
        elif neighbour == SNAPSHOT:
            self.mailbox.send(SNAPSHOT, self._reachable)
        self._proposals.forget(neighbour)
        self.parts.neighbour_started(neighbour)
        self._send_leader_info(neighbour)

    def _send_leader_info(self, neighbour: Address) -> None:
        info = self._reads.for_lessor(self._info) if neighbour == APPLY else self._info
        self.mailbox.send(neighbour, info)

    def _on_wal_state(self, state: WalState) -> None:
        assert self._core is None, (
            "the wal and raft actors must restart together so that they agree on what is durable"
        )
        self._wal_state = state
        self._start_core()

    def _on_apply_state(self, state: ApplyState) -> None:
        self._apply_state = state
        self._is_apply_synced = True
        self._liveness.apply_started()
        if self._core is None:
            self._start_core()
        else:
            self._core.resume_apply(state)

    def _start_core(self) -> None:
        wal, apply = self._wal_state, self._apply_state
        if wal is None or apply is None:
            return
        start = RaftStart.of(wal, apply)
        refuse_short_log(self._config, start)
        options = raft_options(
            self._config, self._rng, self._started_ms, wal.log_identity, self._wall_seconds
        )
        self._core = RawNode(options, start, self._rng)
        self._core.set_wants_commit_updates(wants_commit_updates=self._feed.is_watched)
        self._history_log.check(self._core, self.clock.now())
        self._peers.core_started(self._core)
        self._reads.core_started(self._core)
        self._snapshots.core_started(self._core)
        self._release.core_started(self._core)
        self._report_serving_state(with_serving_state(self._info, self._core))
        # Drop this reference to the tail of the log, now that the core has the entries.
        self._wal_state = None
        # The first tick is due at once, because a sole voter campaigns on it.
        self._ticker = Ticker(self._ticker.seconds, self.clock.now() - self._ticker.seconds)
        self._log.info(
            "raft started",
            term=wal.hard_state.term,
            commit=wal.hard_state.commit,
            last_index=wal.last_index,
            applied=apply.applied_index,
        )

    def _on_member_table(self, table: MemberTable) -> None:
        if table.cluster_version != self._versions.cluster:
            self._versions.cluster = table.cluster_version
            self.mailbox.send(WAL, table.cluster_version)
        self._health.changed(self._info)
        self._metrics.set_members(tuple(member.id for member in table.members))
        self._send_peer_addresses(self._peers.update(table, self.clock.now()))

    def _send_to_supervisor(self, message: Message) -> None:
        self.mailbox.send(SUPERVISOR, message)

    def _on_name_resolved(self, found: NameResolved) -> None:
        self._send_peer_addresses(self._peers.record_lookup(found))

    def _send_peer_addresses(self, reachable: MemberTable | None) -> None:
        """Send the member addresses to the wal and snapshot actors, unless ``reachable`` is None (unchanged)."""
        if reachable is not None:
            self._reachable = reachable
            self.mailbox.send(WAL, reachable)
            self.mailbox.send(SNAPSHOT, reachable)

    def _on_watch_interest(self, interest: WatchInterest) -> None:
        self._feed.watch(is_wanted=interest.is_wanted)
        if self._core is not None:
            self._core.set_wants_commit_updates(wants_commit_updates=interest.is_wanted)

    # --- storage ---------------------------------------------------------------------------------------

    def _on_appended(self, appended: Appended) -> None:
        self._metrics.fsync_us = appended.fsync_us
        self._liveness.wal.record_contact()
        assert self._core is not None
        for response in appended.responses:
            if type(response) is StorageAppendResp:
                self._writes.confirmed()
            if response.to == self._node_id:
                self._core.step(response)
            else:
                self._send_to_peer(response)

    def _on_applied(self, applied: Applied) -> None:
        self._liveness.apply.record_contact()
        if self._core is not None:
            self._core.applied(applied.index)
            self._release.compact(self._core)

    def _on_checkpoint_marked(self, marked: CheckpointMarked) -> None:
        self._release.marked(self._core, marked)

    def _on_log_read(self, response: LogReadResp) -> None:
        if self._core is not None:
            self._core.log_read(response)

    # --- proposals and reads ---------------------------------------------------------------------------

    def _on_propose(self, sender: Address, proposal: Propose) -> None:
        if self._core is None or self.is_draining:
            error = NoLeader if self._core is None else Stopped
            self.mailbox.send(sender, ProposeRefused(proposal.batch_id, error.number))
        else:
            self._proposals.add(sender, proposal)
            if sender != APPLY:
                self._feed.expect_response()

    def _on_read_index(self, sender: Address, read: ReadIndex) -> None:
        self._feed.expect_response()
        self._reads.request_index(sender, read.request_id)

    # --- messages from other members -------------------------------------------------------------------

    def _on_peer_control(self, message: Message) -> None:
        if isinstance(message, LeaderQuery):
            self._reads.handle_peer_query(message)
        elif isinstance(message, LeaderResponse | ChangeMemberRefused):
            self._route.send(message)
        elif isinstance(message, ChangeMember):
            self._changes.decide(self._core, self._info.leader, message, self.clock.now())
        elif isinstance(message, PeerIntroduction) and message.report is not None:
            self._health.received(message.report, self.clock.now())
        elif isinstance(message, PeerIntroduction):
            self._send_peer_addresses(self._peers.record_introduction(message))
        elif isinstance(message, PeerRejected):
            self._on_rejected(message)
        elif isinstance(message, HashQuery | HashReply):
            self.mailbox.send(SNAPSHOT, message)
        elif isinstance(message, DigestQuery | DigestResult):
            self._snapshots.route_comparison(message)

    def _on_comparison(self, message: HashQuery | HashReply | DigestQuery | DigestResult) -> None:
        """Forward a store comparison message to another member. The sender retries lost queries."""
        self._links.send(message.to, encode(message), kind=KIND_CONTROL)

    def _on_change_member(self, change: ChangeMember) -> None:
        self._feed.expect_response()
        self._changes.forward(self._core, self._info.leader, change, self.clock.now())

    def _on_rejected(self, rejected: PeerRejected) -> None:
        """Exit if this member has been removed from the cluster. The supervisor will not restart it."""
        if rejected.error == MemberRemoved.number:
            if self._core is not None:
                self._history_log.removed(self._core, rejected.greeting)
            self._log.error(MemberRemoved.text, reason=rejected.reason)
            self.exit_code = ExitCode.REMOVED
            self.is_running = False

    # --- leadership and status -----------------------------------------------------------------------------

    def _announce_leader(self, state: SoftState) -> None:
        before = self._info
        assert self._core is not None
        info = LeaderInfo(
            state.term,
            state.leader,
            state.role,
            state.is_learner,
            serves_from=before.serves_from,
            reconnect_count=before.reconnect_count,
        )
        self._info = with_serving_state(info, self._core)
        self._health.changed(self._info)
        self._reads.leader_changed(self._info)
        self._metrics.record_leader_change(before, self._info)
        self._feed.flush()
        if self.is_draining and before.role is Role.LEADER:
            self._await_successor(self.clock.now())
        self._log.info(
            "leadership changed",
            term=state.term,
            leader=f"{state.leader:016x}" if state.leader else "none",
            former_leader=f"{before.leader:016x}" if before.leader else "none",
            role=state.role.name.lower(),
        )
        if state.leader:
            self.become_ready()
        for each in neighbours(self._config, 0):
            if each != WAL:
                self._send_leader_info(each)

    def _on_transfer(self, request: TransferLeader) -> None:
        if self._core is not None:
            self._core.move_leader(request.target_id)

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Transfer leadership if another member can take over, then stop."""
        self.is_draining = self._changes.is_stopping = True
        self._stop_at = self._stop_at_latest = self._no_successor_at = now
        core = self._core
        if (
            core is not None
            and self._info.role is Role.LEADER
            and any(not peer.is_learner for peer in core.status().progress)
        ):
            seconds = TIMEOUTS_MAX * self._config.election_timeout / 1000
            self._stop_at_latest = now + min(seconds, request.drain_seconds * _TRANSFER_SHARE)
            self._await_successor(now)
            # Submit the queued proposals first, because the core rejects proposals during a leadership transfer.
            self._proposals.flush(core, self.clock.now())
            core.transfer_leader(0, Cause.STOP)

    def _on_status(self, sender: Address, request: RaftStatusRequest) -> None:
        status = None if self._core is None else self._core.status()
        response = status_response(request.request_id, self._node_id, status)
        if request.wants_view:
            view = self._health.view(self._core, self.clock.now())
            response = msgspec.structs.replace(response, view=view)
        self.mailbox.send(sender, response)

    def state(self) -> RaftActorState | None:
        core = self._core
        if core is None:
            return None
        status = core.status()
        return RaftActorState(
            term=status.term,
            leader=status.leader,
            committed=status.committed,
            last_index=status.last_index,
            log_counts=core.recovery_status() is None,
            wants_snapshot=bool(core.wants_snapshot),
            history=core.history.history.id,
        )

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the term, role, leader, log indexes and heartbeat jitter for `zetcd status`."""
        if self._core is None:
            return (("role", "starting"),)
        facts = self._metrics.facts(self._core.status(), self._ticker.seconds)
        return facts_of(self.state(), *facts, *self._new_log.facts(self._core))

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the leadership, log index and peer metrics for /metrics."""
        if self._core is None:
            return (sample("etcd_server_has_leader", 0),)
        samples = self._metrics.samples(self._core.status(), self.clock.now())
        return (*samples, *self._changes.metrics())

    def close(self) -> None:
        self.parts.close()
        self._links.close()


__all__ = ["INBOX", "RaftActor", "build", "neighbours"]
