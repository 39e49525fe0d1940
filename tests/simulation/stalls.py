"""Stalls disks indefinitely, possibly while followers are far behind, and checks who leads.

A stalled disk blocks the wal and snapshot actors, so the member can neither sync nor read old entries or checkpoints.
If its store is on that disk, the apply actor blocks too. Two invariants must hold *during* the stall:

* if a majority of the members are running and can sync, each of them serves writes;
* otherwise, the leader stays.
"""

from __future__ import annotations

import gc
from typing import Final

from tests.simulation.cluster import LIVENESS_SECONDS, Result
from tests.simulation.invariants.invariant import require
from tests.simulation.meetings import Meeting
from tests.simulation.node import SimulatedNode
from tests.simulation.world import World
from zetcd.actors.actor import APPLY, RAFT, SNAPSHOT, WAL
from zetcd.core.raft.quorum import majority

#: The duration of a stall, which is longer than any run.
_STALL_SECONDS: Final = 3600.0


def _fall_behind(scene: Meeting, late: list[SimulatedNode]) -> None:
    """Write while the ``late`` members are down, and restart them without a network."""
    for node in late:
        node.crash(is_power_loss=False)
        scene.cut(node)
    for _ in range(scene.rng.choice((1, 6, 20))):
        scene.begin_put(scene.leader(scene.nodes), size=1500)
        scene.wait(0.05)
    for node in late:
        node.start()
    scene.wait(0.4)


def _stall(scene: Meeting, node: SimulatedNode) -> None:
    is_store_on_disk = scene.rng.random() < 0.3
    for address in (WAL, SNAPSHOT, APPLY) if is_store_on_disk else (WAL, SNAPSHOT):
        node.pause(address, _STALL_SECONDS)


def _require_writes(scene: Meeting, sound: list[SimulatedNode]) -> None:
    deadline = scene.world.now + LIVENESS_SECONDS + sound[0].config.raft.unstable_seconds_max
    for node in sound:
        while not scene.put(node):
            is_in_time = scene.world.now < deadline
            require(is_in_time, "a sound majority writes", f"{node.name} serves no write")
    scene.world.note("majority writes", "")


def _require_same_leader(scene: Meeting, leader: SimulatedNode) -> None:
    core = leader.processes[RAFT].actor._core
    scene.begin_put(leader)
    has_left = scene.wait(1.5 * leader.config.raft.unstable_seconds_max, lambda: not core.is_leader)
    require(not has_left, "the leader stays", f"{leader.name} left without a sound majority")
    scene.world.note("leader stays", "")


def _run(world: World) -> None:
    size = world.rng("size").choice((3, 3, 3, 4, 5))
    scene = Meeting(world, size, size)
    rng, leader = scene.rng, scene.leader(scene.nodes)
    followers = [node for node in scene.nodes if node is not leader]
    late = rng.sample(followers, rng.randint(1, size - majority(size)))
    _fall_behind(scene, late)
    stalled = [leader] if rng.random() < 0.9 else []
    stalled += rng.sample(followers, rng.choice((0, 0, 1, size // 2)))
    for node in stalled:
        _stall(scene, node)
    for node in late:
        scene.cut(node, is_cut=False)
    sound = [node for node in scene.nodes if node not in stalled]
    if len(sound) >= majority(size):
        _require_writes(scene, sound)
    elif leader.config.pre_vote:
        # Without pre-vote, a member that returns can depose any leader.
        _require_same_leader(scene, leader)
    for node in stalled:
        for process in node.processes.values():
            process.resume()
    scene.serve(sound)


def run_stall(seed: int, *, is_traced: bool = False) -> Result:
    """Run the scenario for one seed.

    Raises:
        Violation: an invariant does not hold.
    """
    gc.disable()
    try:
        with World(seed, is_traced=is_traced) as world:
            _run(world)
            return Result(world.digest, {}, dict(sorted(world.counts.items())), 0, 0, 0.0)
    finally:
        gc.enable()
