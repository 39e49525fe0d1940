"""Builds a simulated cluster from a seed, runs it with faults and then without, and checks the results.

Safety is checked continuously. Once the faults stop, the cluster must fully recover within `LIVENESS_SECONDS`, which
means that every member serves a write and a read and that all stores are identical.
"""

from __future__ import annotations

import gc
import itertools
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from tests.doubles.backend import MemoryBackend
from tests.simulation.client import Client, Scene
from tests.simulation.directories import Directories
from tests.simulation.faults import Faults
from tests.simulation.fencing import FencingClient
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.alarms_justified import AlarmsJustified
from tests.simulation.invariants.answers import Answers
from tests.simulation.invariants.answers_durable import AnswersDurable
from tests.simulation.invariants.applied_once import AppliedOnce
from tests.simulation.invariants.checkpoints_durable import CheckpointsDurable
from tests.simulation.invariants.checkpoints_true import CheckpointsTrue
from tests.simulation.invariants.committed_immutable import CommittedImmutable
from tests.simulation.invariants.durability import Durability
from tests.simulation.invariants.election_safety import ElectionSafety
from tests.simulation.invariants.invariant import Invariants, require
from tests.simulation.invariants.leader_completeness import LeaderCompleteness
from tests.simulation.invariants.lease_never_early import LeaseNeverEarly
from tests.simulation.invariants.linearizability import WrittenOnce
from tests.simulation.invariants.log_matching import LogMatching
from tests.simulation.invariants.monotonic_revisions import MonotonicRevisions
from tests.simulation.invariants.one_owner import OneOwner
from tests.simulation.invariants.reads_fresh import ReadsFresh
from tests.simulation.invariants.reference import Reference
from tests.simulation.invariants.renewed_by_client import RenewedByClient
from tests.simulation.invariants.shadow_logs import ShadowLogs
from tests.simulation.invariants.state_machine_safety import StateMachineSafety
from tests.simulation.invariants.time_to_renew import TimeToRenew
from tests.simulation.invariants.votes_up_to_date import VotesUpToDate
from tests.simulation.lockers import Locker
from tests.simulation.membership import Membership
from tests.simulation.network import Network
from tests.simulation.node import SimulatedNode
from tests.simulation.priorities import await_preferred_leader, priority_of
from tests.simulation.rebuilds import Rebuilds
from tests.simulation.released_node import ReleasedNode
from tests.simulation.upgrades import Upgrades
from tests.simulation.watchers import BriefWatcher, Watcher
from tests.simulation.workload import DISARM, RandomClient
from tests.simulation.world import World
from zetcd.actors.apply_actor import open_applier
from zetcd.common.scalars import NodeID
from zetcd.config import Config, SnapshotConfig, WalConfig
from zetcd.config.sections import ApplyConfig, RaftConfig
from zetcd.errors import NotSupportedForLearner
from zetcd.messages.base import Message
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.raft import PeerMessage

#: The duration of the fault phase and the time limit for recovery, in simulated seconds.
FAULTS_SECONDS: Final = 6.0
LIVENESS_SECONDS: Final = 20.0
#: How long directory faults may continue after the other faults have stopped. A limit is needed because some clusters
#: can never tolerate them.
DIRECTORIES_SECONDS: Final = 4.0
#: The time limit for upgrading all nodes.
UPGRADES_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True)
class Result:
    """A summary of a successful run. A run that violates an invariant produces no result."""

    digest: str
    #: Operation counts by outcome.
    operations: dict[str, int]
    #: Event counts by type.
    counts: dict[str, int]
    leaders: int
    committed: int
    #: The time from the end of the faults to full recovery, in simulated seconds.
    recovery_seconds: float


class Cluster:
    """The nodes, network, clients, faults and invariants for one seed."""

    def __init__(self, world: World) -> None:
        self.world = world
        size, configs = self._machines()
        self.election_safety = ElectionSafety()
        self.committed = CommittedImmutable()
        self.invariants = Invariants([])
        rates = _clock_rates(self.world, is_pre_vote=configs[0].pre_vote)
        self.leases = LeaseNeverEarly(lambda: self.world.now, max(rates))
        places = {each.listen_peer_urls[0]: each.member_id() for each in configs}
        self.network = Network(self.world, places, self._tap)
        self.nodes: list[SimulatedNode] = []
        self._node_of: dict[NodeID, SimulatedNode] = {}
        logs = ShadowLogs(self.committed)
        self.reference = reference = Reference(open_applier(configs[0], MemoryBackend()))
        self.invariants = Invariants(
            [
                self.election_safety,
                VotesUpToDate(logs),
                LogMatching(logs),
                logs,
                self.committed,
                reference,
                LeaderCompleteness(logs, self.committed),
                StateMachineSafety(),
                MonotonicRevisions(),
                AnswersDurable(),
                CheckpointsDurable(),
                CheckpointsTrue(reference),
                AlarmsJustified(),
                Durability(self.committed, reference),
                ReadsFresh(self.committed, lambda: self.world.step),
                self.leases,
                TimeToRenew(lambda: self.world.now, max(rates)),
                RenewedByClient(),
                Answers(reference),
                AppliedOnce(),
                WrittenOnce(reference),
                OneOwner(reference),
            ]
        )
        for config in configs:
            node = (ReleasedNode if self.world.is_upgraded else SimulatedNode)(
                self.world,
                config,
                self.network,
                self.invariants,
                is_founder=len(self.nodes) < size,
                clock_rate=rates[len(self.nodes)],
            )
            self.nodes.append(node)
            self._node_of[node.node_id] = node
        self._prepare_clients()
        self.membership = Membership(self.world, self.nodes, reference)
        self._introduce()
        self.faults = Faults(self.world, self.nodes, self.network, self.invariants, reference)
        self.directories = Directories(self.world, self.nodes, reference, self.faults.boot_later)
        self.upgrades = Upgrades(self.world, self.nodes)

    def _machines(self) -> tuple[int, list[Config]]:
        """Return the number of founders, and the configurations of these and of the machines that may join later."""
        size = self.world.rng("cluster").choice((1, 2, 3, 3, 3, 3, 4, 5))
        spares = 2 if size == 5 else 3
        return size, [config_of(number, size, self.world) for number in range(size + spares)]

    def _prepare_clients(self) -> None:
        self.scene = scene = Scene(self.world, self.nodes, self.invariants, self.reference)
        self.fencer = FencingClient(scene)
        self.watchers = [Watcher(number, scene) for number in range(2)]
        self.clients = [*(RandomClient(number, scene) for number in range(3)), *self.watchers]
        # Enable only a random subset of the other clients, because runs with fewer clients are faster.
        rng = self.world.rng("clients")
        if rng.random() < 0.5:
            self.clients += [Locker(number, scene) for number in range(2)]
        if rng.random() < 0.5:
            self.clients.append(BriefWatcher(scene))
        if rng.random() < 0.3 or _has_former_log(self.world):
            self.clients.append(self.fencer)

    def _introduce(self) -> None:
        """Make the nodes aware of each other."""
        known_peers = {each.node_id: each.config.listen_peer_urls for each in self.nodes}
        for node in self.nodes:
            node.machines = self.nodes
            if self.world.is_mild:
                node.known_peers = known_peers
            if node.is_wanted and _has_former_log(self.world):
                node.upgraded_at = self.world.rng(f"upgrade {node.name}").uniform(0.5, 2.0)

    def _tap(self, sender: NodeID, message: PeerMessage) -> None:
        self.invariants.sent(self._node_of[sender], message)

    def run(self) -> Result:
        """Run the fault phase and the recovery phase, raising an exception on any failure."""
        self._found()
        self.membership.start()
        for client in self.clients:
            client.start()
        self.faults.start()
        self.upgrades.start()
        if not self.world.is_mild:
            self.directories.start()
            Rebuilds(self.world, self.nodes, lambda: self.faults.is_over).start()
        self.world.run_until(FAULTS_SECONDS)
        self.membership.is_over = True
        self.faults.heal()
        healed_at = self.world.now
        # Keep a light load running to exercise the state that the faults left behind. This also gives in-flight
        # messages, which may include a membership change, time to arrive.
        self.scene.leisure = 2.0
        self.world.run_until(healed_at + 2.0)
        self.scene.leisure = 10.0
        if self.directories.left:
            self.world.run_until(healed_at + DIRECTORIES_SECONDS, lambda: not self.directories.left)
            self.directories.is_over = True
            healed_at = self.world.now
        if not self.upgrades.is_over:
            self._await_service(healed_at + LIVENESS_SECONDS, first=100)
            self.world.run_until(self.world.now + UPGRADES_SECONDS, lambda: self.upgrades.is_over)
            healed_at = self.world.now
        self.scene.is_over = True
        return self._finish(healed_at)

    def _finish(self, healed_at: float) -> Result:
        """Wait for the cluster to recover, and run the final checks."""
        for watcher in self.watchers:
            watcher.settle()
        self._await_service(healed_at + LIVENESS_SECONDS)
        self._await_calm(healed_at + LIVENESS_SECONDS)
        recovery_seconds = self.world.now - healed_at
        if await_preferred_leader(self.world, self.membership):
            self._await_calm(self.world.now + LIVENESS_SECONDS)
        self.invariants.finish(self.membership.members)
        self.fencer.check()
        return Result(
            self.world.digest,
            self.scene.counts(),
            dict(sorted(self.world.counts.items())),
            len(self.election_safety.leaders),
            len(self.committed.entries),
            recovery_seconds,
        )

    def _found(self) -> None:
        """Start the initial members, at staggered times in some runs."""
        rng = self.world.rng("founding")
        spread = rng.choice((0.0, 0.0, 0.1, 1.5))
        for node in self.nodes:
            if node.is_wanted:
                self.world.after(rng.uniform(0, spread), lambda node=node: self.faults.boot(node))  # type: ignore[misc]

    def _await_service(self, deadline: float, first: int = 0) -> None:
        """Wait until every member has served a write and a read.

        The probing clients are numbered starting at ``first``.
        """
        members = self.membership.members
        for number, node in enumerate(members, first):
            client = Client(f"probe {number}", self.scene, is_native=number % 2 == 0)
            values = (b"probe-%d-%d" % (number, attempt) for attempt in itertools.count())
            self._until_ok(client, node, lambda: DISARM, deadline)
            self._until_ok(client, node, lambda v=values: PutRequest(b"probe", next(v)), deadline)
            self._until_ok(client, node, lambda: RangeRequest(b"\0", b"\0"), deadline)

    def _await_calm(self, deadline: float) -> None:
        """Wait until all members have the same applied index and all watchers have caught up."""
        is_calm = self.world.run_until(deadline, self._is_calm)
        applied = [node.applied_index() for node in self.membership.members]
        seen = [watcher.next_revision for watcher in self.watchers]
        require(is_calm, "liveness", f"members have applied {applied}, watchers expect {seen}")

    def _is_calm(self) -> bool:
        """Return whether all members have the same applied index and all watchers have caught up."""
        members = self.membership.members
        applied = {node.applied_index() for node in members}
        if len(applied) > 1 or any(node.is_compacting() for node in members):
            return False
        if not all(node.knows_versions() for node in members):
            return False
        revision = self.reference.revision
        return all(watcher.next_revision > revision for watcher in self.watchers)

    def _until_ok(
        self, client: Client, node: SimulatedNode, request: Callable[[], Message], deadline: float
    ) -> None:
        calls: list[Call] = []

        def attempt() -> None:
            client.ask(request(), ended, node=node)

        def ended(call: Call) -> None:
            calls.append(call)
            if not is_ok():
                self.world.after(0.05, attempt)

        def is_ok() -> bool:
            if calls and calls[-1].outcome is Outcome.OK:
                return True
            # A membership change that was still pending in the log may have just been committed.
            conf = self.reference.conf_states[1]
            if node.node_id in conf.learners:
                return bool(calls) and isinstance(calls[-1].answer, NotSupportedForLearner)
            return node.node_id not in conf.voters

        self.world.after(0.0, attempt)
        is_served = self.world.run_until(deadline, is_ok)
        require(is_served, "liveness", f"{node.name} does not serve: {calls and calls[-1]}")


def _has_former_log(world: World) -> bool:
    """Return whether the log starts out as if version 0.2.0 had written it (see `former_log`)."""
    return not world.is_mild and not world.is_upgraded and world.rng("former log").random() < 0.2


def _clock_rates(world: World, *, is_pre_vote: bool) -> list[float]:
    """Return the clock rate of each node.

    Without pre-vote, a candidate that cannot win would keep disrupting the campaigns of a member whose clock runs half
    as fast. The rates are therefore closer together if pre-vote is disabled.
    """
    rates = [0.7, 0.9, 0.99, 0.9999, 1.0001, 1.01, 1.1, 1.4]
    if world.is_mild:
        return [1.0] * len(rates)
    if not is_pre_vote:
        rates = [0.95, 0.98, 0.99, 0.9999, 1.0001, 1.01, 1.02, 1.05]
    return world.rng("clocks").sample(rates, len(rates))


def config_of(number: int, size: int, world: World) -> Config:
    """Return a node configuration with limits that are small enough to be reached in a short run."""
    founders = [f"tcp://10.0.0.{each + 1}:2380" for each in range(size)]
    url = f"tcp://10.0.0.{number + 1}:2380"
    rng = world.rng("config")
    return Config(
        name=f"n{number}",
        data_dir=f"n{number}.zetcd",
        initial_cluster=",".join(f"n{each}={founder}" for each, founder in enumerate(founders)),
        initial_advertise_peer_urls=(url,),
        listen_peer_urls=(url,),
        advertise_native_client_urls=(f"tcp://10.0.0.{number + 1}:2382",),
        election_timeout=rng.choice((500, 1000)),
        watch_progress_notify_interval=0.5,
        pre_vote=rng.random() < 0.8,
        raft=replace(
            RaftConfig(),
            ticks_per_heartbeat=2,
            leader_priority=priority_of(number, world),
            append_bytes_max=4096,
            inflight_messages_max=rng.choice((2, 16, 512)),
            inflight_bytes_max=65536,
            log_tail_bytes_max=rng.choice((0, 4096, 1 << 20)),
        ),
        wal=replace(WalConfig(), batch_bytes_max=65536, read_bytes_max=rng.choice((4096, 65536))),
        apply=replace(
            ApplyConfig(),
            batch_entries_max=rng.choice((1, 4, 256)),
            lease_checkpoint_interval=rng.choice((0.5, 300.0)),
            lease_expiry_interval=0.2,
        ),
        # Avoid checkpoints when the log starts in the old format, so that log replay crosses the upgrade.
        snapshot_count=rng.choice((3, 10, 40)) * (100 if _has_former_log(world) else 1),
        snapshot_catchup_entries=rng.choice((0, 0, 3, 30)),
        corrupt_check_time=rng.choice((0.0, 1.0)),
        snapshot=replace(
            SnapshotConfig(),
            log_bytes_min=rng.choice((0, 4096)),
            write_bytes_per_second=rng.choice((200_000, 1 << 26)),
            send_bytes_per_second=rng.choice((50_000, 1 << 26)),
            chunk_bytes=rng.choice((512, 4096, 1 << 20)),
            requests_inflight_max=rng.choice((1, 3, 8)),
            checkpoints_kept=rng.choice((1, 1, 2)),
        ),
        compaction_batch_limit=rng.choice((1, 10, 1000)),
        compaction_sleep_interval=0.01,
    )


def run_seed(
    seed: int,
    *,
    is_traced: bool = False,
    is_mild: bool = False,
    is_upgraded: bool = False,
) -> Result:
    """Run the simulation for one seed. See `World` for the other options.

    Raises:
        Violation: an invariant does not hold.
    """
    # A run produces little garbage until it ends, and repeated collections would take a tenth of the run time.
    gc.disable()
    try:
        with World(seed, is_traced=is_traced, is_mild=is_mild, is_upgraded=is_upgraded) as world:
            return Cluster(world).run()
    finally:
        gc.enable()
