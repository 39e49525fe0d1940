"""Kills, freezes, pauses or stops the leader, and checks what that costs the clients of the other members.

All invariants of an ordinary run apply. Because the network, the disks and the clocks are sound, these also hold:

* if a caught-up majority remains, each write at one of its members succeeds within its deadline;
* if followers must catch up first, writes resume within `_RESUME_SECONDS`;
* a client that keeps renewing its lease keeps it, and a lease that nobody renews still ends.
"""

from __future__ import annotations

import gc
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from tests.simulation.client import Client, Scene
from tests.simulation.cluster import LIVENESS_SECONDS, Cluster, Result, config_of
from tests.simulation.connections import Request
from tests.simulation.draws import Draws
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.invariant import require
from tests.simulation.link import Link
from tests.simulation.node import ACTORS, SimulatedNode
from tests.simulation.processes import GATEWAYS
from tests.simulation.world import World
from zetcd.actors.actor import APPLY
from zetcd.common.scalars import LeaseID, NodeID
from zetcd.config import Config
from zetcd.core.raft.quorum import majority
from zetcd.errors import RetryClass
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest
from zetcd.messages.raft import Append, BoundProposal, Heartbeat, PeerMessage

#: What happens to the leader, and the state of its followers. Any 20 consecutive seeds cover all pairs.
LOSSES: Final = ("leader killed", "leader frozen", "leader paused", "leader stopped")
_READY, _LOG, _SNAPSHOT, _UNSENT = "caught up", "needs log", "needs snapshot", "loses results"
FOLLOWERS: Final = (_READY, _LOG, _READY, _SNAPSHOT, _UNSENT)
#: A paused leader may stay in office, so a lease outlasts the longest pause.
_PAUSE_SECONDS_MAX: Final = 2.5
_TTL_SECONDS: Final = 4
#: Enough for several elections and a catch-up, but less than a member spends on a snapshot's dead sender.
_RESUME_SECONDS: Final = 15.0


class _Resident(Client):
    """A client that stays with one member, where it writes and renews a lease."""

    def __init__(self, scene: Scene, node: SimulatedNode, *, is_native: bool) -> None:
        name = f"{'native' if is_native else 'gRPC'} at {node.name}"
        super().__init__(name, scene, is_native=is_native)
        self.node = node
        self._draws = Draws(name, self.rng, scene.reference)
        #: Whether every write must succeed.
        self.is_promised = False

    def keep_renewing(self, lease: LeaseID) -> None:
        def ended(call: Call) -> None:
            is_lost = call.outcome is Outcome.OK and call.answer.ttl <= 0
            require(not is_lost, "a renewed lease lasts", str(call))
            self.later(partial(self.keep_renewing, lease), 0.2, 0.6)

        self.ask(LeaseKeepAliveRequest(lease), ended, _TTL_SECONDS, self.node)

    def keep_writing(self, until: float) -> None:
        """Send writes without waiting for their results."""
        if self.world.now < until:
            draws = self._draws
            request = self.rng.choice((draws.put, draws.put, draws.txn, draws.delete))()
            self._write(request, self.world.now + self.node.config.request_timeout_seconds())
            self.later(partial(self.keep_writing, until), 0.0, 0.6)

    def _write(self, request: Request, deadline: float) -> None:
        def ended(call: Call) -> None:
            # `Answers` checks that a final refusal, such as that of a missing key, is the request's true result.
            if call.outcome is Outcome.OK or call.answer.retry is RetryClass.NEVER:
                return
            # The native libraries retry a write that had no effect. etcd's clients do not. The retry has a new value,
            # because `WrittenOnce` requires that a refused one is never written.
            if self.is_native and call.outcome is Outcome.REFUSED and self.world.now < deadline:
                self.world.after(0.1, partial(self._write, self._draws.put(), deadline))
            else:
                require(not self.is_promised, "no write fails", str(call))

        self.ask(request, ended, max(deadline - self.world.now, 1e-6), self.node)


class _LostLeader(Cluster):
    """A cluster whose leader is lost once."""

    def __init__(self, world: World) -> None:
        self._rng = world.rng("lost leader")
        self._loss = LOSSES[world.seed % len(LOSSES)]
        self._followers = FOLLOWERS[world.seed % len(FOLLOWERS)]
        super().__init__(world)
        self.network.has_connections = True
        self._admin = Client("administrator", self.scene, is_native=True)

    def _machines(self) -> tuple[int, list[Config]]:
        size = self._rng.choice((3, 3, 3, 4, 5))
        return size, [self._adjust(config_of(each, size, self.world)) for each in range(size)]

    def _adjust(self, config: Config) -> Config:
        """Make a catch-up take seconds, and rule out other leader changes and unplanned snapshots."""
        return replace(
            config,
            pre_vote=True,
            raft=replace(config.raft, leader_priority=0, inflight_messages_max=2),
            snapshot_count=20,
            snapshot_catchup_entries=3 if self._followers == _SNAPSHOT else 5000,
            snapshot=replace(
                config.snapshot,
                send_bytes_per_second=50_000,
                chunk_bytes=4096,
                write_bytes_per_second=1 << 26,
            ),
        )

    def run(self) -> Result:
        self._found()
        for watcher in self.watchers:
            watcher.start()
        self._await("the cluster does not start", lambda: self.membership.members == self.nodes)
        self._await_service(self.world.now + LIVENESS_SECONDS, first=100)
        leader = max(self.nodes, key=lambda node: node.led_term)
        others = [node for node in self.nodes if node is not leader]
        self._rng.shuffle(others)
        late = self._leave_behind(leader, others)
        ready = [node for node in others if node not in late]
        self._start_clients(ready)
        abandoned = self._grant(leader)
        missed = self.reference.index
        self._bring_back(late)
        if self._followers == _UNSENT:
            self._lose_results(ready[0])
        self._lose(leader)
        if all(node.applied_index() < missed for node in late):
            self.world.note(self._followers, "when the leader is lost")
        self._until_ok(
            self._admin, ready[0], lambda: PutRequest(b"resumed"), self.world.now + _RESUME_SECONDS
        )
        self._await("a lease outlives its holder", lambda: abandoned in self.leases.ended)
        leader.is_held = False
        self.faults.heal()
        self.world.run_until(self.world.now + 1.0)
        self.scene.is_over = True
        self._await(
            "a call does not end", lambda: all(each.answer is not None for each in self.scene.calls)
        )
        return self._finish(self.world.now)

    def _await(self, failure: str, is_done: Callable[[], bool]) -> None:
        require(
            self.world.run_until(self.world.now + LIVENESS_SECONDS, is_done), "liveness", failure
        )

    def _call(self, node: SimulatedNode, request: Request) -> None:
        self._until_ok(self._admin, node, lambda: request, self.world.now + LIVENESS_SECONDS)

    def _grant(self, node: SimulatedNode) -> LeaseID:
        lease = self.scene.next_lease_id()
        self._call(node, LeaseGrantRequest(_TTL_SECONDS, lease))
        return lease

    def _leave_behind(
        self, leader: SimulatedNode, others: list[SimulatedNode]
    ) -> list[SimulatedNode]:
        """Write while a minority is down, if this run has a catch-up. Return that minority."""
        if self._followers not in (_LOG, _SNAPSHOT):
            return []
        late = others[: self._rng.randint(1, len(others) // 2)]
        for node in late:
            node.crash(is_power_loss=False)
        # A leader keeps its log for a follower that was recently active.
        self.world.run_until(self.world.now + 3 * leader.config.election_timeout / 1000)
        # Random values keep the snapshot from being compressed.
        for _ in range(self._rng.randint(40, 60)):
            self._call(leader, PutRequest(b"filler", self._rng.randbytes(2500)))
        self.world.run_until(self.world.now + 0.5)
        return late

    def _bring_back(self, late: list[SimulatedNode]) -> None:
        """Start the ``late`` members, and let their catch-up begin."""
        for node in late:
            for pair in self.network.links:
                if pair[1] == node.node_id and self._followers == _LOG:
                    self.network.links[pair] = Link(delay_min=0.15, delay_max=0.15)
            node.start()
        self.world.run_until(self.world.now + self._rng.uniform(0.3, 0.8))

    def _start_clients(self, ready: list[SimulatedNode]) -> None:
        # With the short log of a snapshot run, any follower may have to install a snapshot.
        is_promised = len(ready) >= majority(len(self.nodes)) and self._followers != _SNAPSHOT
        for node in ready[:2]:
            for is_native in (True, False):
                client = _Resident(self.scene, node, is_native=is_native)
                loses_results = self._followers == _UNSENT and node is ready[0]
                client.is_promised = is_promised and not loses_results
                client.keep_renewing(self._grant(node))
                client.keep_writing(self.world.now + 4.0)

    def _lose_results(self, node: SimulatedNode) -> None:
        """Fill the apply actor's outboxes for a moment. In half of the runs, the actor then crashes."""
        full = node.processes[APPLY].mailbox.full
        full.update(GATEWAYS)
        self.world.run_until(self.world.now + 0.4)
        full.clear()
        if self._rng.random() < 0.5:
            node.crash_actor(APPLY)

    def _lose(self, leader: SimulatedNode) -> None:
        """Lose the leader, usually while a write is on its way."""
        kind = self._rng.choice((BoundProposal, BoundProposal, Append, Heartbeat))

        def is_sent(_sender: NodeID, message: PeerMessage) -> bool:
            return type(message) is kind

        self.network.snares.append(is_sent)
        self.world.run_until(self.world.now + 1.0, lambda: not self.network.snares)
        self.world.run_until(self.world.now + self._rng.uniform(0.0, 0.004))
        self.world.note(self._loss, leader.name)
        leader.is_held = True
        if self._loss == "leader killed":
            leader.crash(is_power_loss=self._rng.random() < 0.5)
        elif self._loss == "leader stopped":
            leader.stop()
        else:
            pause = self._rng.uniform(0.5, _PAUSE_SECONDS_MAX)
            for address in ACTORS:
                leader.pause(address, pause if self._loss == "leader paused" else 3600.0)


def run_lost_leader(seed: int, *, is_traced: bool = False) -> Result:
    """Run the scenario for one seed.

    Raises:
        Violation: an invariant does not hold.
    """
    gc.disable()
    try:
        with World(seed, is_traced=is_traced, is_mild=True) as world:
            return _LostLeader(world).run()
    finally:
        gc.enable()
