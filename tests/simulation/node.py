"""Simulates a node, including its disk, clock, actors and supervisor.

The actors run the production code. The simulation provides in-memory mailboxes, processes that run whenever a message
or timer is due, and the supervisor's restart rules, under which the raft and wal actors always restart together.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, NamedTuple

import lmdb
import zmq

from tests.doubles.files import MemoryFileSystem
from tests.doubles.mailbox import MemoryMailbox
from tests.simulation.background import SimulatedBackground
from tests.simulation.disk import Killed, after_power_loss
from tests.simulation.former_log import as_of_0_2
from tests.simulation.gateways import (
    GatewayMailbox,
    Port,
    etcd_gateway,
    native_gateway,
    without_lmdb,
)
from tests.simulation.invariants.durable_member import durable_log
from tests.simulation.invariants.invariant import Invariants, require
from tests.simulation.joining import Questions
from tests.simulation.network import Network, SimulatedLinks, SimulatedSender
from tests.simulation.processes import GATEWAY, GATEWAYS, Post, Process
from tests.simulation.snapshot_network import SimulatedFetcher, SimulatedListener
from tests.simulation.store import LoadedStore, SimulatedStore, StoreFile, StoreSource
from tests.simulation.world import NodeClock, World
from zetcd.actors import apply_actor, raft_actor, snapshot_actor, wal_actor, watch_actor
from zetcd.actors.actor import APPLY, RAFT, SNAPSHOT, SUPERVISOR, WAL, WATCH, Actor
from zetcd.actors.apply.store_opening import DamagedFiles, open_tables_of
from zetcd.actors.gateway import node_side
from zetcd.actors.log_release import ReleaseOptions
from zetcd.actors.run import ActorContext
from zetcd.actors.snapshot.checkpointer import CheckpointPauses
from zetcd.common.scalars import Index, NodeID, Term
from zetcd.config import Config
from zetcd.config.tree import MemberIdentity
from zetcd.core.apply import Applier
from zetcd.core.membership import JoinIdentity
from zetcd.core.wal.segment import parse_segment_name
from zetcd.errors import DiskFailed, ExitCode, NotCapable, ZetcdError
from zetcd.gateway.pending import Pending
from zetcd.messages.base import Message
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.codec import encode
from zetcd.messages.damage import CheckpointNeeded
from zetcd.messages.node import (
    ActorGone,
    ApplyWait,
    LeaderInfo,
    LeaderRequest,
    Propose,
    Role,
    Shutdown,
)
from zetcd.messages.raft import ConfChange, EntryType
from zetcd.messages.snapshot import CheckpointMark, CheckpointMarked, SnapshotFetched
from zetcd.messages.storage import StorageAppend, StorageApply, WalState
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.log_storage import LogOptions, LogStorage, open_log
from zetcd.runtime.mailbox import Address
from zetcd.supervision.shutdown_plan import ShutdownPlan

#: Maps each actor to the group of actors that restart together with it.
_GROUPS: Final = {
    RAFT: (RAFT, WAL),
    WAL: (WAL, RAFT),
    APPLY: (APPLY,),
    WATCH: (WATCH,),
    SNAPSHOT: (SNAPSHOT,),
    **{each: (each,) for each in GATEWAYS},
}
_NEIGHBOURS: Final = {
    RAFT: (SUPERVISOR, WAL, APPLY, WATCH, SNAPSHOT, *GATEWAYS),
    WAL: (SUPERVISOR, RAFT, SNAPSHOT),
    APPLY: (SUPERVISOR, RAFT, WATCH, SNAPSHOT, *GATEWAYS),
    SNAPSHOT: (SUPERVISOR, RAFT, WAL, APPLY, *GATEWAYS),
    WATCH: (SUPERVISOR, RAFT, APPLY, *GATEWAYS),
    **dict.fromkeys(GATEWAYS, (SUPERVISOR, RAFT, APPLY, WATCH, SNAPSHOT)),
}
#: All of a node's actors.
ACTORS: Final = tuple(_GROUPS)
_LOG_DIRECTORY: Final = "/wal"
#: The actors' settings require a ZeroMQ context, but it is never used to create a socket.
_CONTEXT: Final[zmq.Context[zmq.Socket[bytes]]] = zmq.Context()


#: The timeout for a graceful shutdown and the interval at which its progress is polled, in seconds.
_DRAIN_SECONDS: Final = 1.0
_STOP_LOOK_SECONDS: Final = 0.01
#: The maximum duration of one loop iteration of the apply actor during a slow replay, in seconds.
_SLOW_APPLY_SECONDS: Final = 0.2


class DiskCopy(NamedTuple):
    """A point-in-time copy of a node's disk."""

    disk: MemoryFileSystem
    #: The incarnation counter stored in the data directory.
    incarnation: int
    #: The index up to which the node still had to recover lost data when the copy was taken.
    owes: Index = 0


class SimulatedNode:
    """A simulated machine that runs one member."""

    #: Whether the node is running the released version instead of the current code.
    is_released = False
    #: Whether the node is allowed to stop permanently when it encounters an older history.
    may_yield = False
    is_scrubbing = False
    _background: SimulatedBackground | None = None

    def __init__(
        self,
        world: World,
        config: Config,
        network: Network,
        invariants: Invariants,
        *,
        is_founder: bool = True,
        clock_rate: float = 1.0,
    ) -> None:
        self.world = world
        self.config = config
        self.name = config.name
        self.node_id = config.member_id()
        self._network = network
        self._invariants = invariants
        self._rng = world.rng(f"node {self.name}")
        self.clock = NodeClock(world, self._rng.uniform(0, 10_000), clock_rate)
        self._segment_bytes = self._rng.choice((1024, 1024, 4096, 16384))
        self._page_bytes = self._rng.choice((512, 4096))
        self.disk = MemoryFileSystem(page_bytes=self._page_bytes)
        self.disk.observer = self._observe_disk
        #: Whether files have been removed since the invariants last inspected the disk.
        self._is_removal_unseen = False
        self._store_file = StoreFile()
        #: The number of bytes written per checkpoint step. Every step is throttled as if it were full-sized, so the
        #: size is capped to keep the pauses short.
        self._slice_bytes = min(
            self._rng.choice((2048, 16384, 1 << 20)), config.snapshot.write_bytes_per_second // 4
        )
        self._boot = 0
        #: The maximum duration of one loop iteration of the wal actor, in seconds.
        self.disk_seconds = 0.002
        self._incarnation = 0
        #: The number of times the node has started. It invalidates actor restarts that were scheduled before a crash.
        self._epoch = 0
        self._post = Post(self)
        self.processes: dict[Address, Process] = {}
        self._links: SimulatedLinks | None = None
        self._listener: SimulatedListener | None = None
        self.is_up = False
        #: Whether the node is a current or future member, and should therefore be restarted if it stops.
        self.is_wanted = is_founder
        self._is_founder = is_founder
        #: Whether the node has ever restarted with some or all of its data missing.
        self.has_lost_disk = False
        #: Whether the administrator has asked to make this node a voter.
        self.is_promotion_requested = False
        #: If the node lost entries or a checkpoint but still counts toward the quorum, the last index that it had
        #: before the loss. Otherwise 0.
        self.owes: Index = 0
        #: Whether the simulated administrator is working on the node, which prevents anything else from starting it.
        self.is_held = False
        #: Called when the node cannot recover without an administrator.
        self.gave_up: Callable[[SimulatedNode], None] = SimulatedNode.start
        #: Called when the node goes down on its own, either abruptly or gracefully.
        self.went_down: Callable[[SimulatedNode], None] = SimulatedNode.start
        #: The graceful shutdown in progress, if any.
        self._plan: ShutdownPlan | None = None
        #: Peers that the node can reach even if they are not listed in its own log.
        self.known_peers: dict[NodeID, tuple[str, ...]] = {}
        #: All nodes in the simulation, including this one.
        self.machines: list[SimulatedNode] = []
        #: The pending query for this node's member id. The actors do not start until it completes.
        self._questions: Questions | None = None
        #: The latest term in which this node was leader.
        self.led_term: Term = 0
        #: The initial credit of a watch stream, kept small so that streams run out of credit.
        self.credit_initial = (self._rng.choice((3, 40, 1024)), WATCH_CREDIT_INITIAL[1])
        self._prepare_gateways()

    def _prepare_gateways(self) -> None:
        #: The client ports of the running gateways.
        self.ports: dict[Address, Port] = {}
        #: The time at which the apply actor last opened the store.
        self.store_opened_at = 0.0
        #: How long the apply actor will run slowly after its next start.
        self.slow_replay_seconds = 0.0
        self._slow_until = 0.0
        #: Called when a gateway asks the apply actor for a notification once an index has been applied.
        self.on_apply_wait: Callable[[SimulatedNode, Address], None] | None = None
        #: The node publishes the log version of release 0.2.0 until this time.
        self.upgraded_at = 0.0

    # --- time ---------------------------------------------------------------------------------

    @property
    def is_replaying_slowly(self) -> bool:
        return self.world.now < self._slow_until

    def latency(self, address: Address) -> float:
        """Return a random scheduling delay for the actor at ``address``."""
        if address == WAL:
            return self._rng.uniform(0.0001, self.disk_seconds)
        if address == APPLY and self.is_replaying_slowly:
            return self._rng.uniform(0.0, _SLOW_APPLY_SECONDS)
        return self._rng.uniform(0.00002, 0.0003)

    def wake(self, address: Address) -> None:
        """Schedule the actor at ``address`` to run soon, if it is alive."""
        process = self.processes.get(address)
        if process is not None:
            process.wake(self.world.now + self.latency(address))

    def proposed_by_apply(self, message: Propose) -> Propose:
        """Intercept a proposal from the apply actor, and return the version that the raft actor should receive."""
        return as_of_0_2(message) if self.world.now < self.upgraded_at else message

    def propose_change(self, change: ConfChange) -> None:
        """Propose a membership change, bypassing the leader's safety checks.

        The result can be read from the member table.
        """
        process = self.processes.get(GATEWAY)
        if process is not None:
            # The gateway never uses 0 as a batch id.
            process.mailbox.send(RAFT, Propose(0, encode(change), EntryType.CONF_CHANGE))

    def saw(self, sender: Address, to: Address, message: Message) -> None:
        """Report a message between actors to the invariant checkers."""
        kind = type(message)
        if kind is StorageAppend:
            self._invariants.append(self, message)  # type: ignore[arg-type]
        elif kind is StorageApply:
            self._invariants.commit(self, message)  # type: ignore[arg-type]
        elif kind is LeaderInfo and to == SUPERVISOR:
            self.world.note("leader", f"{self.name} {message}")
            if message.role is Role.LEADER:  # type: ignore[attr-defined]
                self.led_term = message.term  # type: ignore[attr-defined]
            self._invariants.leader(self, message)  # type: ignore[arg-type]
        elif isinstance(message, Propose) and sender in GATEWAYS and message.batch_id:
            self._invariants.proposed(message, self._requests_of(sender, message.batch_id))
        elif kind is LeaderRequest:
            self._invariants.asked_leader(self, message)  # type: ignore[arg-type]
        elif kind is ApplyWait and self.on_apply_wait is not None:
            self.on_apply_wait(self, sender)
        elif kind is WalState:
            self._invariants.recovered(self, message)  # type: ignore[arg-type]
        elif kind is CheckpointMark:
            self.world.note("checkpoint", f"{self.name} {message}")
            self._invariants.offered(self, message.snapshot)  # type: ignore[attr-defined]
        elif isinstance(message, CheckpointNeeded) and message.is_optional:
            self.world.note("awaits checkpoint", f"{self.name} {message}")
        elif kind is CheckpointMarked and to == SNAPSHOT:
            self.world.note("marked", f"{self.name} {message}")
            self._invariants.marked(self, message)  # type: ignore[arg-type]
        elif kind is SnapshotFetched and not message.error:  # type: ignore[attr-defined]
            self.world.note("fetched", f"{self.name} {message}")
            self._invariants.offered(self, message.offer.snapshot)  # type: ignore[attr-defined]

    def _requests_of(self, gateway: Address, batch_id: int) -> list[Pending]:
        if self.is_released:
            return []
        return self.processes[gateway].actor._core.service._queues.proposals.requests_of(batch_id)

    def _observe_disk(self, kind: str) -> None:
        """Check the invariants after a file is removed, before the next sync makes anything else durable."""
        if kind == "unlink":
            self._is_removal_unseen = True
        elif kind == "fdatasync" and self._is_removal_unseen:
            self._is_removal_unseen = False
            self._invariants.removed(self)

    def had_turn(self, process: Process) -> None:
        """Check the invariants after an actor has run."""
        if process.address == APPLY:
            self._invariants.applied(self, process.actor._applier)  # type: ignore[union-attr]

    # --- start ---------------------------------------------------------------------------------

    def start(self) -> None:
        """Boot the node by determining its identity and then starting its actors in random order."""
        assert not self.is_up
        self.world.note("start", self.name)
        self.is_up = True
        self._epoch += 1
        self._post.node_starts()
        self.config = replace(self.config, start_id=self._rng.getrandbits(64), identity=None)
        self._start_supervisor()
        if self.world.is_mild or self._is_founder or self._has_log():
            self._start_actors()
        else:
            others = [each for each in self.machines if each.is_wanted and each is not self]
            urls = tuple(each.config.listen_peer_urls[0] for each in others)
            self._questions = Questions(self.world, self._network, self.config, urls, self._join)

    def _has_log(self) -> bool:
        # Suspend any pending disk fault so that it hits the actors instead of this check.
        before_call, self.disk.before_call = self.disk.before_call, None
        names = self.disk.list_names(_LOG_DIRECTORY)
        self.disk.before_call = before_call
        return any(parse_segment_name(name) is not None for name in names)

    def _join(self, found: JoinIdentity) -> None:
        """Start the actors with the member identity that the other members reported."""
        self.world.note("joined", f"{self.name} {found}")
        require(found.member_id == self.node_id, "joining", f"{self.name} is taken for {found}")
        self._questions = None
        self.config = replace(self.config, identity=MemberIdentity(*found))
        self._start_actors()

    def _start_actors(self) -> None:
        order = list(ACTORS)
        self._rng.shuffle(order)
        for address in order:
            self._start_later(address, self._rng.uniform(0, 0.02))

    def _start_supervisor(self) -> None:
        mailbox = self._mailbox(SUPERVISOR)
        process = Process(self, mailbox, lambda: _discard(mailbox))
        self.processes[SUPERVISOR] = process
        self._supervisor = mailbox

    def _start_later(self, address: Address, seconds: float) -> None:
        epoch = self._epoch

        def start() -> None:
            is_due = self.is_up and self._epoch == epoch and self._plan is None
            if is_due and self._questions is None and address not in self.processes:
                self._start_actor(address)

        self.world.after(seconds, start)

    def _mailbox(self, address: Address) -> MemoryMailbox:
        self._incarnation += 1
        if address in GATEWAYS:
            return GatewayMailbox(
                self._post, address, self._incarnation, self.world, self._invariants
            )
        return MemoryMailbox(self._post, address, self._incarnation)

    def _start_actor(self, address: Address) -> None:
        mailbox = self._mailbox(address)
        setting = ActorContext(self.config, self.clock, mailbox, _CONTEXT)
        try:
            if address == RAFT:
                actor = self._raft(setting)
            elif address == WAL:
                actor = self._wal(setting)
            elif address == APPLY:
                actor = self._apply(setting)
            elif address == WATCH:
                actor = self._watch(setting)
            elif address == SNAPSHOT:
                actor = self._snapshot(setting)
            else:
                self.ports[address] = Port(self.world, lambda: self.wake(address))
                actor = self._gateway(setting, self.ports[address])
        except (Killed, OSError, DiskFailed, lmdb.Error) as reason:
            self._post.remove(address)
            self.failed(address, reason)
            return
        # Disable the reports, which are unused and slow to build.
        actor.facts = actor.metrics = tuple
        # Actor states contain wall-clock times, so sending a report whenever they change would make the run
        # nondeterministic.
        if not self.is_scrubbing:
            actor.state = lambda: None
            actor.resend_seconds = float("inf")
        process = Process(self, mailbox, actor.run_once)
        process.actor = actor
        self.processes[address] = process
        for neighbour in _NEIGHBOURS[address]:
            mailbox.greet(neighbour)
        self.wake(address)

    def _raft(self, setting: ActorContext) -> raft_actor.RaftActor:
        self._links = SimulatedLinks(
            self._network, self.node_id, self.known_peers, lambda: self.wake(RAFT)
        )
        return raft_actor.RaftActor(setting, self._links, self._rng, 1 + int(self.world.now * 1000))

    def _gateway(self, setting: ActorContext, port: Port) -> Actor:
        build = native_gateway if setting.mailbox.address == GATEWAY else etcd_gateway
        actor = build(setting, port)
        actor.run_once = without_lmdb(actor.run_once, node_side, self._open_for_gateway)
        return actor

    def _open_for_gateway(self, *_where: object, **_how: object) -> SimulatedStore:
        store = self.open_store()
        if store is None:
            raise NotCapable("there is no store yet")
        return store

    def log_options(self) -> LogOptions:
        """Return this node's log storage options."""
        return LogOptions(
            self.config.cluster_id(),
            self.node_id,
            segment_bytes=self._segment_bytes,
            tail_bytes=2048,
            salt=lambda: self._rng.getrandbits(64),
            directory_id=lambda: 0,
        )

    def _wal(self, setting: ActorContext) -> wal_actor.WalActor:
        return self._wal_of(setting, open_log(self.disk, _LOG_DIRECTORY, self.log_options()))

    def _wal_of(self, setting: ActorContext, storage: LogStorage) -> wal_actor.WalActor:
        if self.world.has_log_background:
            rng = self.world.rng(f"background {self.name} {self.world.step}")
            storage.background = self._background = SimulatedBackground(self, rng)
        if storage.is_pristine and self._is_founder:
            storage.append([wal_actor.bootstrap_append(self.config)])
        actor = wal_actor.WalActor(
            setting.mailbox,
            setting.clock,
            storage,
            self.config.wal,
            node_id=self.node_id,
            sender=SimulatedSender(self._network, self.node_id, self.known_peers),
            release=ReleaseOptions.of(self.config),
        )
        if self._background is not None:
            self._background.run_beside(actor)
        return actor

    def _apply(self, setting: ActorContext) -> apply_actor.ApplyActor:
        shortfall = DamagedFiles()
        store = open_tables_of(
            self.config,
            self.disk,
            f"boot-{self._boot}",
            lambda directory: self._store_file.open(self.disk, directory),
            shortfall,
            make_store=lambda path, _keys: LoadedStore(self.disk, path),
        )
        applier = apply_actor.open_applier(self.config, store)
        self._store_opened(applier)
        actor = apply_actor.ApplyActor(setting, store, applier, self.disk)
        actor.damaged_files = shortfall
        return actor

    def _store_opened(self, applier: Applier) -> None:
        self.world.note("store", f"{self.name} opened at {applier.state.consistent_index}")
        self.store_opened_at = self.world.now
        self._slow_until, self.slow_replay_seconds = self.world.now + self.slow_replay_seconds, 0.0

    def _snapshot(self, setting: ActorContext) -> snapshot_actor.SnapshotActor:
        files = CheckpointFiles(
            self.disk, self.config.snapshot_dir(), self.config.cluster_id(), self._slice_bytes
        )
        files.prepare()
        port = 20_000 + setting.mailbox.incarnation

        def wake() -> None:
            self.wake(SNAPSHOT)

        network = self._network.snapshots
        self._listener = SimulatedListener(network, self.node_id, self._host, port, wake)
        fetcher = SimulatedFetcher(network, self.node_id, wake)
        return snapshot_actor.SnapshotActor(
            setting,
            self._rng,
            files,
            open_store=self._open_source,
            listener=self._listener,
            fetcher=fetcher,
            pauses=CheckpointPauses(poll=0.2, after_failure=1.0, mark_retry=0.5),
            is_scrubbing=self.is_scrubbing,
        )

    def _open_source(self) -> snapshot_actor.OpenedStore | None:
        store = self.open_store()
        if store is None:
            return None
        source = StoreSource(store, self.disk)
        return snapshot_actor.OpenedStore(store, source, source.close)

    @property
    def _host(self) -> str:
        return self.config.listen_peer_urls[0].rpartition(":")[0]

    @property
    def store(self) -> SimulatedStore:
        """The live store, which is empty if no store has been opened since the machine booted."""
        return self._store_file.living

    def open_store(self) -> SimulatedStore | None:
        """Open the store for reading, or return None if it does not exist."""
        return self._store_file.living if self._store_file.is_there else None

    def _watch(self, setting: ActorContext) -> watch_actor.WatchActor:
        return watch_actor.WatchActor(
            setting.mailbox,
            setting.clock,
            options=replace(
                watch_actor.watch_options(self.config), credit_initial=self.credit_initial
            ),
            rng=self._rng,
            open_store=self.open_store,
            close_store=lambda: None,
        )

    def upgrade(self) -> None:
        """Upgrade the node from the released version to the current code."""
        raise NotImplementedError

    def roll_back(self) -> None:
        """Roll the node back to the released version."""
        raise NotImplementedError

    # --- crashes ---------------------------------------------------------------------------------

    def failed(self, address: Address, reason: BaseException) -> None:
        """Crash an actor that raised an exception, or the entire node if the exception signals a power loss."""
        self.world.note("died", f"{self.name} {address} {reason!r}")
        # The injected disk fault has fired, so remove it.
        self.disk.before_call = None
        if isinstance(reason, Killed) and reason.is_power_loss:
            self.crash(is_power_loss=True)
            self.went_down(self)
        else:
            self.crash_actor(address)

    def crash_actor(self, address: Address) -> None:
        """Kill an actor, then restart it along with any actors that share its fate, as the supervisor would."""
        if not self.is_up:
            return
        self.world.note("crash", f"{self.name} {address}")
        if self._plan is not None:
            self._plan.exited(address)
        # An actor that is already being restarted cannot crash again, so the rest of its group is not killed.
        is_there = address in self.processes
        pause = self._rng.uniform(0.02, 0.3)
        for each in _GROUPS[address]:
            if each == address:
                self._bury(each)
            else:
                seconds = self._rng.uniform(0, 0.01)
                if is_there:
                    self._kill_later(each, seconds)
            self._start_later(each, pause + self._rng.uniform(0, 0.02))

    def _kill_later(self, address: Address, seconds: float) -> None:
        process = self.processes.get(address)

        def kill() -> None:
            if process is not None and self.processes.get(address) is process:
                self._bury(address)

        self.world.after(seconds, kill)

    def _bury(self, address: Address) -> None:
        """Terminate a process, closing its files and sockets but leaving its writes in the page cache."""
        if address == WAL:
            if self._background is not None:
                self._background.tasks.kill()
            self.disk.unlock_all()
        if address == RAFT and self._links is not None:
            self._links.close()
        if address == SNAPSHOT and self._listener is not None:
            self._listener.close()
        process = self.processes.pop(address, None)
        if process is None:
            return
        process.is_alive = False
        if address in GATEWAYS:
            self.ports.pop(address).close()
        incarnation = self._post.incarnation(address)
        self._post.remove(address)
        if address != SUPERVISOR:
            for each in _NEIGHBOURS[address]:
                if each != SUPERVISOR:
                    gone = ActorGone(address.role, address.instance, incarnation)
                    self._supervisor.send(each, gone)

    def crash(self, *, is_power_loss: bool) -> None:
        """Kill all of the node's processes. A power loss also discards unsynced pages and the cached store."""
        if not self.is_up:
            return
        self.world.note("power loss" if is_power_loss else "node crash", self.name)
        self.is_up = False
        self._plan = None
        if self._questions is not None:
            self._questions.close()
            self._questions = None
        for address in (*ACTORS, SUPERVISOR):
            self._bury(address)
        if is_power_loss:
            unordered = _LOG_DIRECTORY if self.world.has_log_background else None
            self.disk = after_power_loss(self.disk, self._rng, unordered)
            self.disk.observer = self._observe_disk
            self._store_file.lose_power()
            self._boot += 1
            self.clock.offset = self._rng.uniform(0, 10_000)

    def lose_disk(self, *, is_founder: bool | None = None) -> None:
        """Cut the power and replace the disk, so that the node restarts with its old identity but no data.

        ``is_founder`` selects whether the node restarts with its original flags or is configured to join the running
        cluster. A node that bootstrapped the cluster alone must be configured to join, because its original flags
        describe a single-member cluster.
        """
        self.crash(is_power_loss=True)
        self.world.note("lost disk", self.name)
        self.owes = 0
        self._take_disk(DiskCopy(MemoryFileSystem(page_bytes=self._page_bytes), 0))
        was_alone = "," not in self.config.initial_cluster
        self._is_founder = self._is_founder and not was_alone and self._rng.random() < 0.5
        if is_founder is not None:
            self._is_founder = is_founder
        self._invariants.disk_lost(self)

    def lose_data(self) -> None:
        """Cut the power and wipe the data directory. The log survives because it is in a separate directory."""
        self.crash(is_power_loss=True)
        self.world.note("lost data", self.name)
        self.owes = durable_log(self).last_index
        log = self.disk.crash(lambda _path, _page: True, directory=_LOG_DIRECTORY)
        self._take_disk(DiskCopy(log, 0))
        self._invariants.disk_lost(self)

    def lose_log(self) -> None:
        """Record that a damaged log has been moved aside."""
        self.has_lost_disk = True
        self._invariants.disk_lost(self)

    def copied_disk(self) -> DiskCopy:
        """Return a point-in-time copy of the disk."""
        return DiskCopy(after_power_loss(self.disk, self._rng), self._incarnation, self.owes)

    def put_back(self, copy: DiskCopy) -> None:
        """Replace the disk contents with an earlier copy. The node must be down."""
        self.world.note("old copy", self.name)
        self.owes = durable_log(self).last_index or copy.owes
        self._take_disk(copy)
        self._invariants.disk_lost(self)

    def _take_disk(self, copy: DiskCopy) -> None:
        self.has_lost_disk = True
        self.disk, self._incarnation, _ = copy
        self.disk.observer = self._observe_disk
        self._is_removal_unseen = False
        self._store_file.lose_power()
        # A different disk counts as a new mount, even without a reboot. See `trust.trust_token`.
        self._boot += 1

    def give_up(self, reason: ZetcdError) -> None:
        """Stop permanently. This is allowed only if the member has lost part of its data."""
        if not self.owes:
            raise reason
        self.world.note("gave up", f"{self.name} {reason}")
        self.crash(is_power_loss=False)
        self.gave_up(self)

    def yield_to(self, reason: ZetcdError) -> None:
        """Stop the node. This is allowed only if the member has bootstrapped a second history."""
        if not self.may_yield:
            raise reason
        self.world.note("yielded", f"{self.name} {reason}")
        self.crash(is_power_loss=False)

    # --- graceful shutdown -----------------------------------------------------------------------

    def stop(self) -> None:
        """Shut down gracefully, as on SIGTERM, by stopping the actors in stages and killing any that time out."""
        if not self.is_up or self._plan is not None:
            return
        self.world.note("stop", self.name)
        living = [each for each in self.processes if each != SUPERVISOR]
        self._plan = ShutdownPlan(living, self.world.now, _DRAIN_SECONDS)
        self._continue_stopping(self._plan)

    def _continue_stopping(self, plan: ShutdownPlan) -> None:
        if plan is not self._plan:
            return
        for request in plan.advance(self.world.now):
            self._supervisor.send(Address(*request.actor), Shutdown(request.drain_seconds))
        for actor in plan.to_kill(self.world.now):
            self._bury(Address(*actor))
            plan.exited(actor)
        if plan.is_done():
            self.world.note("stopped", self.name)
            self.crash(is_power_loss=False)
            self.went_down(self)
        else:
            self.world.after(_STOP_LOOK_SECONDS, lambda: self._continue_stopping(plan))

    def exited(self, process: Process) -> None:
        """Handle an actor that has exited on its own."""
        assert process.actor is not None
        process.actor.close()
        self._bury(process.address)
        if self._plan is not None:
            self._plan.exited(process.address)
        elif process.actor.exit_code == ExitCode.REMOVED:
            self.crash(is_power_loss=False)
            self.went_down(self)
        elif process.actor.exit_code == ExitCode.RESTORE:
            self.world.note("restore", f"{self.name} {process.address}")
            self._start_later(process.address, self._rng.uniform(0.0, 0.1))

    def pause(self, address: Address, seconds: float) -> None:
        """Suspend a process for the given time, as SIGSTOP would."""
        process = self.processes.get(address)
        if process is not None:
            self.world.note("pause", f"{self.name} {address} {seconds:.3f} s")
            process.paused_until = max(process.paused_until, self.world.now + seconds)

    def applied_index(self) -> int:
        """Return the store's consistent index, or 0 if the apply actor is down."""
        applier = self._applier()
        return 0 if applier is None else applier.state.consistent_index

    def applied_ids(self) -> tuple[NodeID, ...]:
        """Return the member ids known to the apply actor, or all node ids if it is down or has no members yet."""
        applier = self._applier()
        if applier is None or not applier.conf_state.voters:
            return tuple(self._network.node_ids)
        return applier.conf_state.voters + applier.conf_state.learners

    def is_candidate(self) -> bool:
        """Return whether the node is a candidate in an ongoing election."""
        process = self.processes.get(RAFT)
        core = None if process is None else process.actor._core  # type: ignore[union-attr]
        return core is not None and core.status().role == Role.CANDIDATE

    def is_compacting(self) -> bool:
        """Return whether the apply actor is still compacting the history."""
        applier = self._applier()
        return applier is not None and applier.is_compacting

    def knows_versions(self) -> bool:
        """Return whether this node has learned that every member is running the current version."""
        applier = self._applier()
        return applier is not None and not applier.outdated

    def _applier(self) -> Applier | None:
        process = self.processes.get(APPLY)
        return None if process is None else process.actor._applier  # type: ignore[union-attr]


def _discard(mailbox: MemoryMailbox) -> None:
    mailbox.receive(1_000)
