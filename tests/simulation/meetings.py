"""Simulation scenarios in which two cluster histories collide, or a disk is lost just after a member removal.

The invariants of the other simulations assume a single history. In these scenarios, each key is labeled with the *era*
in which it was written, and three properties must hold regardless of the members' own view:

* no store contains keys from two eras, unless the later era was restored from a backup of those keys;
* stores from the same era are identical at the same revision;
* a linearizable read returns every acknowledged key of the era that the scenario expects to be serving.
"""

from __future__ import annotations

import gc
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from tests.simulation.cluster import LIVENESS_SECONDS, Result, config_of
from tests.simulation.connections import Answer, NativeConnection
from tests.simulation.invariants.applied_once import AppliedOnce
from tests.simulation.invariants.durable_member import LOG_DIRECTORY, durable_log
from tests.simulation.invariants.invariant import Invariant, Invariants, Observed, require
from tests.simulation.link import Link
from tests.simulation.membership import addition
from tests.simulation.network import LATE_SECONDS, Network
from tests.simulation.node import SimulatedNode
from tests.simulation.store import SimulatedStore, StoreSource, packed_tables, unpack_tables
from tests.simulation.world import World
from zetcd.core.apply import Applier, Identity
from zetcd.core.apply.tables import reset_for_new_cluster
from zetcd.core.mvcc.range import execute_range
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.core.mvcc.view import View
from zetcd.errors import ZetcdError
from zetcd.messages.base import Message
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.raft import (
    BOOTSTRAP_TERM,
    ConfChange,
    ConfChangeType,
    HardState,
    HistoryOrigin,
)
from zetcd.messages.storage import StorageAppend
from zetcd.offline.new_history import content_digest, restored_history
from zetcd.offline.restore import initial_members_of, restored_index
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.log_storage import open_log

_ALL_KEYS: Final = RangeRequest(b"\0", b"\0")
#: The client timeout in simulated seconds.
_PATIENCE_SECONDS: Final = 1.0


def _keys(node: Observed) -> frozenset[bytes]:
    with node.store.read() as transaction:
        found = execute_range(View(transaction), _ALL_KEYS, raft_term=0)
    return frozenset(each.key for each in found.kvs)


class Eras(Invariant):
    """Checks that no store mixes keys from different eras, and that stores from the same era are identical."""

    def __init__(self) -> None:
        #: The keys contained in restored backups.
        self.restored: frozenset[bytes] = frozenset()
        self._stores: dict[tuple[bytes, int], frozenset[bytes]] = {}
        self._checked: dict[int, int] = {}

    def applied(self, node: Observed, applier: Applier) -> None:
        revision = applier.state.current_revision
        if self._checked.get(node.node_id) == revision:
            return
        self._checked[node.node_id] = revision
        keys = _keys(node)
        eras = {key.split(b"/")[0] for key in keys - self.restored}
        require(len(eras) <= 1, "one history", f"{node.name} has keys of {sorted(eras)}")
        for era in eras:
            is_equal = self._stores.setdefault((era, revision), keys) == keys
            require(
                is_equal, "one history", f"{node.name} differs from others at revision {revision}"
            )


class Meeting:
    """A set of nodes, with helpers for client and administrator actions.

    The first ``founders`` nodes bootstrap the cluster.
    """

    def __init__(self, world: World, founders: int, machines: int) -> None:
        self.world = world
        self.rng = world.rng("meeting")
        self.eras = Eras()
        invariants = Invariants([self.eras, AppliedOnce()])
        configs = [config_of(number, founders, world) for number in range(machines)]
        places = {each.listen_peer_urls[0]: each.member_id() for each in configs}
        self.network = Network(world, places, lambda _sender, _message: None)
        self.nodes: list[SimulatedNode] = []
        for number, config in enumerate(configs):
            node = SimulatedNode(
                world, config, self.network, invariants, is_founder=number < founders
            )
            node.machines, node.may_yield = self.nodes, True
            self.nodes.append(node)
        self.era = b"first"
        #: The keys that every linearizable read must return.
        self.promised: set[bytes] = set()
        self._written = 0
        for node in self.nodes[:founders]:
            node.start()
        self.serve(self.nodes[:founders])

    # --- clients --------------------------------------------------------------------------------

    def wait(self, seconds: float, is_done: Callable[[], bool] | None = None) -> bool:
        return self.world.run_until(self.world.now + seconds, is_done)

    def begin_put(
        self, node: SimulatedNode, *, is_promised: bool = True, size: int = 1
    ) -> list[Answer]:
        self._written += 1
        key = b"%b/%d" % (self.era, self._written)
        promised = self.promised if is_promised else set()
        return self._begin(node, PutRequest(key, b"v" * size), lambda: promised.add(key))

    def _begin(
        self, node: SimulatedNode, request: Message, on_success: Callable[[], None] = lambda: None
    ) -> list[Answer]:
        """Send a request on a new connection, and return a list to which the response will be appended."""
        answers: list[Answer] = []
        connection = NativeConnection(node)

        def ended(answer: Answer) -> None:
            answers.append(answer)
            connection.close()
            self.world.note("result", f"{request!r:.40} {node.name} {type(answer).__name__}")
            if not isinstance(answer, ZetcdError):
                on_success()

        connection.call(request, ended)
        return answers

    def put(self, node: SimulatedNode, *, is_promised: bool = True) -> bool:
        return self._is_ok(self.begin_put(node, is_promised=is_promised))

    def read(self, node: SimulatedNode) -> bool:
        """Perform a linearizable read and return whether it succeeded.

        A successful read must contain all acknowledged keys.
        """
        promised, answers = set(self.promised), self._begin(node, _ALL_KEYS)
        if not self._is_ok(answers):
            return False
        lost = promised - {each.key for each in answers[0].kvs}
        require(
            not lost, "durability", f"a read at {node.name} lacks the acknowledged {sorted(lost)}"
        )
        return True

    def _is_ok(self, answers: list[Answer]) -> bool:
        is_ok = self.wait(_PATIENCE_SECONDS, lambda: bool(answers))
        if is_ok and not isinstance(answers[0], ZetcdError):
            return True
        self.wait(0.05)
        return False

    def until(self, what: str, attempt: Callable[[], bool]) -> None:
        deadline = self.world.now + LIVENESS_SECONDS
        while not attempt():
            require(self.world.now < deadline, "liveness", what)

    def serve(self, nodes: list[SimulatedNode]) -> None:
        """Wait until each of ``nodes`` has served a write and a read, and is allowed to vote."""
        for node in nodes:
            self.until(f"{node.name} did not serve a write", lambda node=node: self.put(node))
            self.until(f"{node.name} did not serve a read", lambda node=node: self.read(node))
            self.until(
                f"{node.name} got no vote",
                lambda node=node: self.wait(0.05) or not durable_log(node).is_recovering,
            )

    # --- administrator actions ------------------------------------------------------------------

    def change(self, node: SimulatedNode, change: ConfChange) -> None:
        self.world.note("change", f"{change.type.name} {change.node_id:x}")
        node.propose_change(change)

    def add(self, new: SimulatedNode) -> None:
        def attempt() -> bool:
            self.change(self.nodes[0], addition(ConfChangeType.ADD_NODE, new))
            return self.wait(0.5, lambda: new.node_id in self.nodes[0].applied_ids())

        self.until(f"{new.name} was not added", attempt)
        new.is_wanted = True
        new.start()
        self.serve([new])

    def leader(self, nodes: list[SimulatedNode]) -> SimulatedNode:
        return max(nodes, key=lambda node: node.led_term)

    def restart(self, node: SimulatedNode, seconds: float) -> None:
        node.crash(is_power_loss=self.rng.random() < 0.5)
        self.wait(seconds)
        node.start()

    def cut(self, node: SimulatedNode, *, is_cut: bool = True) -> None:
        for pair, link in self.network.links.items():
            if node.node_id in pair:
                link.is_cut = is_cut

    def lose_disk(self, node: SimulatedNode, *, is_founder: bool = True) -> None:
        node.lose_disk(is_founder=is_founder)
        node.led_term = 0
        # Let in-flight messages between the node's actors drain, because their incarnation numbers will be reused.
        self.wait(0.15)

    def restore(self, node: SimulatedNode, backup: bytes) -> None:
        """Restore a stopped node's data directory in the same way as ``zetcdutl snapshot restore``."""
        self.lose_disk(node)
        config, store = node.config, SimulatedStore()
        unpack_tables(backup, store)
        founders = initial_members_of(config)
        with store.write() as transaction:
            reset_for_new_cluster(
                transaction, Identity(config.cluster_id(), node.node_id), founders
            )
            state = load_state(transaction)
            term = state.applied_term
            state.consistent_index, state.applied_term = restored_index(founders), BOOTSTRAP_TERM
            save_state(transaction, state)
        with store.read() as transaction:
            history = restored_history(HistoryOrigin.RESTORED, content_digest(transaction), 0)
            self.eras.restored |= {
                each.key for each in execute_range(View(transaction), _ALL_KEYS, raft_term=0).kvs
            }
        history = replace(history, history=replace(history.history, began_ms=0))
        files = CheckpointFiles(node.disk, config.snapshot_dir(), config.cluster_id())
        snapshot = files.make(StoreSource(store, node.disk)).snapshot
        log = open_log(node.disk, LOG_DIRECTORY, node.log_options())
        life = replace(
            log.log_identity, restored_revision=state.current_revision, restored_term=term
        )
        hard_state = HardState(BOOTSTRAP_TERM, 0, snapshot.index)
        log.append([StorageAppend((), hard_state, snapshot, log_identity=life, history=history)])
        log.close()
        self.world.note("restored", node.name)

    def backup(self) -> tuple[bytes, set[bytes]]:
        """Return a backup of the first node's store, and the keys that it contains."""
        return packed_tables(self.nodes[0].store), set(_keys(self.nodes[0]))


# --- scenarios ----------------------------------------------------------------------------------


def disk_lost_after_a_removal(world: World) -> None:
    """Shrink the cluster from three members to two, then wipe the leader's disk.

    Writes continue during the removal, and the link to the remaining follower is unreliable.
    """
    scene = Meeting(world, 3, 3)
    leader, rng = scene.leader(scene.nodes), scene.rng
    stays, leaves = rng.sample([each for each in scene.nodes if each is not leader], 2)
    leader.disk_seconds = leaves.disk_seconds = rng.choice((0.02, 0.1))
    scene.network.links[leader.node_id, stays.node_id] = Link(
        loss=0.3, delay_min=0.05, delay_max=0.3
    )
    scene.change(leader, ConfChange(ConfChangeType.REMOVE_NODE, leaves.node_id))
    for _ in range(3):
        scene.begin_put(leader, size=5000)
    is_known = scene.wait(5.0, lambda: leaves.node_id not in stays.applied_ids())
    scene.cut(stays)
    scene.wait(0.4)
    leaves.went_down = lambda _: None
    if is_known:
        leaves.crash(is_power_loss=False)
    scene.lose_disk(leader, is_founder=False)
    scene.network.heal()
    leader.start()
    for _ in range(6):
        scene.read(stays)
        scene.wait(0.5)


def former_member_returns_after_a_restore(world: World) -> None:
    """Restore the initial members, then bring back a later member with its old data and a high term."""
    founders = world.rng("size").choice((1, 2, 3))
    scene = Meeting(world, founders, founders + 1)
    *restored, former = scene.nodes
    scene.add(former)
    backup, keys = scene.backup()
    for _ in range(4):
        scene.restart(scene.leader(scene.nodes), 2.0)
        scene.serve(scene.nodes)
    former.crash(is_power_loss=False)
    for node in restored:
        scene.restore(node, backup)
    scene.era, scene.promised = b"restored", keys
    is_early = scene.rng.random() < 0.5
    for node in [former, *restored] if is_early else restored:
        node.start()
        scene.wait(scene.rng.uniform(0, 0.5))
    scene.serve(restored)
    if not is_early:
        former.start()
    for _ in range(3):
        scene.restart(scene.leader(restored), scene.rng.uniform(0.5, 2.5))
        scene.serve(restored)
        require(not scene.read(former), "one history", "the former member serves")


def founders_lose_their_disks(world: World) -> None:
    """Restart all initial members of an expanded cluster with empty disks, sometimes isolating the survivor."""
    founders = world.rng("size").choice((1, 2, 2))
    scene = Meeting(world, founders, founders + 1)
    *lost, survivor = scene.nodes
    scene.add(survivor)
    scene.serve(scene.nodes)
    scene.cut(survivor, is_cut=scene.rng.random() < 0.5)
    for node in lost:
        scene.lose_disk(node)
    scene.era = b"second"
    for node in lost:
        node.start()
        scene.wait(scene.rng.choice((0.0, 2.0)))
    # After bootstrapping again, the members may serve an empty store until the survivor reaches them.
    for node in lost * 2:
        scene.put(node, is_promised=False)
    scene.network.heal()
    scene.wait(10.0)
    for node in scene.nodes:
        scene.read(node)
    require(scene.promised <= _keys(survivor), "durability", "the survivor has lost its keys")


def members_are_restored_from_different_backups(world: World) -> None:
    """Restore members from two different backups that have the same revision.

    No member may serve until all of them have been restored from the same backup.
    """
    scene = Meeting(world, 3, 3)
    base = scene.backup()
    backups = []
    for _ in range(2):
        for node in scene.nodes:
            scene.restore(node, base[0])
        scene.era, scene.promised = b"attempt %d" % len(backups), set(base[1])
        for node in scene.nodes:
            node.start()
        scene.until("nobody serves a read", lambda: scene.read(scene.nodes[0]))
        scene.put(scene.nodes[0])
        backups.append(scene.backup())
    odd = scene.rng.choice(scene.nodes)
    for node in scene.nodes:
        scene.restore(node, backups[node is odd][0])
    scene.era, scene.promised = b"restored", backups[0][1]
    for node in scene.nodes:
        node.start()
    scene.wait(3.0)
    for node in scene.nodes if backups[0][1] != backups[1][1] else ():
        require(not scene.put(node), "one history", f"{node.name} serves beside another backup")
    scene.restore(odd, backups[0][0])
    odd.start()
    scene.serve(scene.nodes)


def a_disk_is_set_back_to_a_copy(world: World) -> None:
    """Roll back a member's disk after only two of the three members have acknowledged some writes.

    One of those two restarts from an old copy alongside the third member. The other one rejoins later.
    """
    scene = Meeting(world, 3, 3)
    rng = scene.rng
    keeper, copied, away = rng.sample(scene.nodes, 3)
    scene.wait(0.3)
    copy, is_known = copied.copied_disk(), rng.random() < 0.3
    if is_known:
        scene.serve(scene.nodes)
        scene.wait(2.5)
        scene.cut(away)
    else:
        away.crash(is_power_loss=False)
    scene.eras.restored = _keys(scene.leader(scene.nodes))
    scene.serve([keeper, copied] * rng.choice((1, 3, 10)))
    scene.wait(0.3)
    kept = _keys(keeper)
    keeper.crash(is_power_loss=False)
    copied.crash(is_power_loss=True)
    # A late frame from the keeper would reveal that the copy is outdated, and the member would refuse to serve.
    scene.wait(0.15 if is_known else max(LATE_SECONDS))
    copied.put_back(copy)
    copied.start()
    if is_known:
        scene.network.heal()
        scene.wait(4.0)
        scene.read(away)
    else:
        # Neither member can detect that the copy is outdated, so they continue without the acknowledged writes.
        scene.era, scene.promised = b"second", set()
        away.start()
        for _ in range(rng.choice((0, 0, 2))):
            scene.serve([copied, away])
            scene.restart(scene.leader([copied, away]), 0.1)
        scene.serve([copied, away] * rng.choice((1, 3, 25)))
    keeper.start()
    deadline = world.now + 3.0
    while world.now < deadline:
        scene.read(keeper)
        scene.wait(0.1)
    if is_known:
        scene.serve(scene.nodes)
    require(kept <= _keys(keeper), "durability", "the only copy of acknowledged writes is gone")


STORIES: Final = (
    disk_lost_after_a_removal,
    former_member_returns_after_a_restore,
    founders_lose_their_disks,
    members_are_restored_from_different_backups,
    a_disk_is_set_back_to_a_copy,
)


def run_meeting(seed: int, *, is_traced: bool = False, story: int | None = None) -> Result:
    """Run one scenario. If no scenario number is given, it is derived from the seed.

    Raises:
        Violation: an invariant does not hold.
    """
    gc.disable()
    try:
        with World(seed, is_traced=is_traced) as world:
            chosen = STORIES[seed % len(STORIES) if story is None else story]
            world.note(chosen.__name__, "")
            chosen(world)
            return Result(world.digest, {}, dict(sorted(world.counts.items())), 0, 0, 0.0)
    finally:
        gc.enable()
