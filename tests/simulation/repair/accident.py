"""Simulates damage to some or all running members during writes, possibly while a minority is down.

The run checks the invariant "repair does no harm". As long as a majority of the members are running and can prove their
terms, votes and entries, the cluster must accept writes again without manual intervention. Any member that can prove
this state must keep its log.
"""

from __future__ import annotations

import gc
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Final

from tests.doubles.backend import MemoryBackend
from tests.simulation.client import Client, Scene
from tests.simulation.cluster import Result, config_of
from tests.simulation.disk import kill_at
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.alarms_justified import AlarmsJustified
from tests.simulation.invariants.applied_once import AppliedOnce
from tests.simulation.invariants.committed_immutable import CommittedImmutable
from tests.simulation.invariants.durable_member import LOG_DIRECTORY, checkpoint_files, durable_log
from tests.simulation.invariants.election_safety import ElectionSafety
from tests.simulation.invariants.invariant import Invariants, require
from tests.simulation.invariants.leader_completeness import LeaderCompleteness
from tests.simulation.invariants.log_matching import LogMatching
from tests.simulation.invariants.promises_kept import PromisesKept
from tests.simulation.invariants.reference import Reference
from tests.simulation.invariants.shadow_logs import ShadowLogs
from tests.simulation.invariants.votes_up_to_date import VotesUpToDate
from tests.simulation.network import Network
from tests.simulation.repair.harms import COLD_KEY, Harms
from tests.simulation.repair.node import RepairingNode
from tests.simulation.repair.survivors import check_survivor
from tests.simulation.world import World
from zetcd.actors.actor import WAL
from zetcd.actors.apply_actor import open_applier
from zetcd.config import Config
from zetcd.core.mvcc.backend import Table
from zetcd.core.raft.quorum import majority
from zetcd.core.repair.policy import PERSISTENT_ERROR_SECONDS
from zetcd.errors import CorruptCheckpoint, WalCorruption
from zetcd.messages.damage import Part
from zetcd.messages.kv import PutRequest
from zetcd.runtime.files.synced_end import SYNCED_NAME

_NAME: Final = "repair does no harm"
#: The time limit for a cluster to repair itself, in simulated seconds.
_REPAIR_SECONDS: Final = 90.0
#: How long to observe a cluster that may require manual intervention.
_WATCHED_SECONDS: Final = 6.0


class Accident:
    """The cluster and the damage scenario for one seed."""

    def __init__(self, world: World) -> None:
        self.world, self._rng = world, world.rng("accident")
        size = self._rng.choice((1, 2, 3, 3, 3, 3, 3, 5))
        configs = [_config(number, size, world) for number in range(size)]
        self._elections, self._committed = ElectionSafety(), CommittedImmutable()
        self._promises, logs = PromisesKept(self._committed), ShadowLogs(self._committed)
        reference = Reference(open_applier(configs[0], MemoryBackend()))
        of_raft = [self._elections, VotesUpToDate(logs), LogMatching(logs), logs, self._committed]
        complete = LeaderCompleteness(logs, self._committed)
        invariants = Invariants(
            [*of_raft, reference, complete, self._promises, AlarmsJustified(), AppliedOnce()]
        )
        places = {each.listen_peer_urls[0]: each.member_id() for each in configs}
        network = Network(world, places, lambda sender, sent: invariants.sent(by_id[sender], sent))
        self.nodes = [RepairingNode(world, each, network, invariants) for each in configs]
        by_id = {each.node_id: each for each in self.nodes}
        self._harms = {node: Harms(node, world.rng(f"harms {node.name}")) for node in self.nodes}
        #: Members whose disk reads fail for long enough that the leader may replace their logs.
        self._long_unreadable: list[RepairingNode] = []
        self._scene = Scene(world, self.nodes, invariants, reference)
        self._client = Client("writer", self._scene, is_native=True)
        self._acknowledged: list[bytes] = []
        self._pause = 0.03

    def run(self) -> Result:
        """Inject the damage and run the repair, raising an exception on any failure."""
        running = self._prepare()
        began = self.world.now
        self._strike(running)
        if self._has_majority(running):
            self._await_repair([node for node in running if self._harms[node].can_prove])
        else:
            self.world.run_until(self.world.now + _WATCHED_SECONDS)
        for node in self.nodes:
            if node not in running:
                node.start()
        # In a two-member cluster, one intact member is enough, because both members store every write.
        if self._has_majority(self.nodes) or (len(self.nodes) == 2 and self._is_one_intact()):
            self._await_repair(self.nodes)
            self._check_end()
        else:
            self.world.run_until(self.world.now + _WATCHED_SECONDS)
            self.world.note("may need a person", "")
            for node in self.nodes:
                node.disk.before_call, node.unreadable_until = None, 0.0
            check_survivor(self.nodes)
        counts = (len(self._elections.leaders), len(self._committed.entries))
        world = self.world
        return Result(world.digest, self._scene.counts(), world.counts, *counts, world.now - began)

    def _has_majority(self, nodes: list[RepairingNode]) -> bool:
        return sum(self._harms[node].can_prove for node in nodes) >= majority(len(self.nodes))

    def _is_one_intact(self) -> bool:
        return any(each.can_prove and not each.loses_memory for each in self._harms.values())

    def _prepare(self) -> list[RepairingNode]:
        """Write for a while, stop a minority of the members, and return those that are still running."""
        for node in self.nodes:
            node.machines, node.went_down = self.nodes, self._boot_later
            node.start()
        self._write()
        self._await_writes(self._rng.randint(3, 25))
        self._await(lambda: all(map(self._is_whole, self.nodes)), "the cluster does not start")
        down = self._rng.sample(self.nodes, self._rng.randint(0, (len(self.nodes) - 1) // 2))
        for node in down:
            node.crash(is_power_loss=False)
        self._await_writes(self._rng.randint(2, 10))
        self.world.run_until(self.world.now + self._rng.uniform(0.0, 0.05))
        self._pause = self._rng.choice((0.2, 1.0))
        return [node for node in self.nodes if node not in down]

    def _boot_later(self, node: RepairingNode) -> None:
        self.world.after(self._rng.uniform(0.05, 1.0), node.start)

    # --- damage injection -------------------------------------------------------------------------

    def _strike(self, running: list[RepairingNode]) -> None:
        rng = self._rng
        victims = rng.sample(running, rng.choice((1, rng.randint(1, len(running)), len(running))))
        passing_share = rng.choice((0.0, 0.0, 0.3, 1.0))
        for node in victims:
            harms = self._harms[node]
            # Persist the record of the log's synced position first. Without it, a zeroed log tail cannot be detected,
            # which is a documented limitation.
            with closing(node.disk.open(f"{LOG_DIRECTORY}/{SYNCED_NAME}")) as note:
                note.fdatasync()
            node.disk.sync_directory(LOG_DIRECTORY)
            fate = rng.choice(("runs", "runs", "is down", "is down", "dies later"))
            harms.loses_memory = fate != "runs"
            harms.loses_store = is_power_loss = harms.loses_memory and rng.random() < 0.3
            if fate == "is down":
                node.crash(is_power_loss=is_power_loss)
                self._boot_later(node)
            if rng.random() < passing_share:
                self._fail_for_a_while(node)
            else:
                self._damage(harms, is_spare=len(running) > majority(len(self.nodes)))
            if fate == "dies later":
                kill_at(node.disk, rng.randint(1, 300), is_power_loss=is_power_loss)
            self.world.note("struck", f"{node.name} {fate}, can prove: {harms.can_prove}")

    def _fail_for_a_while(self, node: RepairingNode) -> None:
        seconds = self._rng.choice((1.0, 4.0, 4.0, PERSISTENT_ERROR_SECONDS + 5))
        if self._rng.random() < 0.8:
            self.world.note("read errors", f"{node.name} {seconds} s")
            node.unreadable_until = self.world.now + seconds
            if seconds > PERSISTENT_ERROR_SECONDS:
                self._long_unreadable.append(node)
        else:
            self.world.note("no descriptors", node.name)
            node.exhausted_until = self.world.now + min(seconds, 4.0)

    def _damage(self, harms: Harms, *, is_spare: bool) -> None:
        node, rng = harms.node, self._rng
        for harm, share in ((harms.log, 0.8), (harms.checkpoints, 0.25), (harms.store, 0.15)):
            if rng.random() < share:
                harm()
        if node.is_up and rng.random() < 0.15:
            harms.crash_reader()
            harms.loses_store |= is_spare
        if rng.random() < 0.2:
            self.world.note("no room", node.name)
            room, node.disk.room_bytes = node.disk.room_bytes, 0
            self.world.after(rng.uniform(1, 6), partial(setattr, node.disk, "room_bytes", room))

    # --- the writer -------------------------------------------------------------------------------

    def _write(self) -> None:
        key = b"key-%d" % len(self._scene.calls) if self._acknowledged else COLD_KEY

        def ended(call: Call) -> None:
            if call.outcome is Outcome.OK:
                self._acknowledged.append(key)
            self.world.after(self._rng.uniform(0, 2 * self._pause), self._write)

        node = self._rng.choice([each for each in self.nodes if each.is_up] or self.nodes)
        self._client.ask(PutRequest(key, key * self._rng.choice((1, 1, 100))), ended, node=node)

    def _await_writes(self, count: int) -> None:
        goal = len(self._acknowledged) + count
        self._await(lambda: len(self._acknowledged) >= goal, "the cluster takes no writes")

    def _await(self, is_done, failure: str) -> None:
        deadline = self.world.now + _REPAIR_SECONDS
        while not is_done():
            if self.world.now > deadline:
                require(
                    False, _NAME, "\n".join([failure, *(each.describe() for each in self.nodes)])
                )
            self.world.run_until(self.world.now + 0.25)

    # --- checks -----------------------------------------------------------------------------------

    def _await_repair(self, nodes: list[RepairingNode]) -> None:
        self._await(lambda: all(map(self._is_whole, nodes)), "damage remains")
        self._await_writes(2)

    def _is_whole(self, node: RepairingNode) -> bool:
        """Return whether a member has no repair in progress and could restart from intact files."""
        is_failing = self.world.now < max(node.unreadable_until, node.exhausted_until)
        if is_failing or WAL not in node.processes or any(map(node.repairs.policy.is_open, Part)):
            return False
        if not node.knows_versions() or not _has_keys(node, [COLD_KEY]):
            return False
        files = checkpoint_files(node)
        try:
            log = durable_log(node)
            indexes = [files.verify(name).snapshot.index for name in files.names()]
        except WalCorruption, CorruptCheckpoint, OSError:
            return False
        return not log.is_recovering and max(indexes, default=0) >= log.mark.index

    def _check_end(self) -> None:
        keys = list(self._acknowledged)
        self._await(lambda: all(_has_keys(each, keys) for each in self.nodes), "writes are lost")
        for node, harms in self._harms.items():
            is_replaced = len(self._promises.log_ids[node.node_id]) > 1
            may_be = not harms.can_prove or node in self._long_unreadable
            require(may_be or not is_replaced, _NAME, f"the log was replaced at {node.describe()}")
            if harms.needed_index:
                self.world.note("log replaced" if is_replaced else "log kept", node.name)


def _has_keys(node: RepairingNode, keys: list[bytes]) -> bool:
    with node.store.read() as transaction:
        return all(transaction.table(Table.INDEX).get(key) is not None for key in keys)


def _config(number: int, size: int, world: World) -> Config:
    config = config_of(number, size, world)
    # Keep only a few entries in memory, so that the raft actor has to read the damaged log to catch up lagging members.
    raft = replace(config.raft, log_tail_bytes_max=4096, leader_priority=0, ticks_per_heartbeat=1)
    return replace(config, wal_dir=LOG_DIRECTORY, corrupt_check_time=2.0, raft=raft)


def run_accident(seed: int, *, is_traced: bool = False) -> Result:
    """Run the damage scenario for one seed.

    Raises:
        Violation: an invariant does not hold.
    """
    gc.disable()
    try:
        with World(seed, is_traced=is_traced) as world:
            return Accident(world).run()
    finally:
        gc.enable()
