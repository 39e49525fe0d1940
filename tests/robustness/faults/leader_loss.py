"""Takes the leader away, and checks what that costs the clients (rows 23 and 24 of the fault table)."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import Final

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.integration.monitoring import metrics
from tests.rig.events import absent
from tests.rig.node import Node
from tests.rig.systems import TREE
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.stores import all_vote
from tests.robustness.patient_clients import CALL_SECONDS_MAX, PatientClients
from tests.waiting import wait_until

#: With this setting, a slow recovery shows as a long pause, and a failed call always means that it was lost.
PATIENT_GATEWAY: Final = f'[gateway]\nrequest-timeout = "{CALL_SECONDS_MAX}s"\n'


class LeaderLoss:
    """One loss of the leader, with patient clients at every member."""

    def __init__(self, stage: Stage, leader: Node, witnesses: Sequence[Node]) -> None:
        """``witnesses`` are the members that keep serving. Their clients hold the locks."""
        self.clients = PatientClients(b"patient/%d/" % stage.strikes)
        #: The number of writes that the witnesses have proposed again.
        self.repeated = 0
        self._stage, self._leader, self._witnesses = stage, leader, witnesses
        self._lost_at = 0.0

    @contextlib.contextmanager
    def observed(self, ttl: int) -> Iterator[None]:
        """Run the clients during a block that calls `strike`, and then check their locks and counters."""
        cluster, clients = self._stage.cluster, self.clients
        with contextlib.closing(clients):
            for node in cluster.running:
                clients.attend(node)
            for node in self._witnesses:
                clients.hold_locks(node.name, ttl)
            self._wait_writes(self._witnesses)
            before = _repeated_writes(self._witnesses)
            yield
            self._wait_writes(cluster.nodes)
            self._stage.complaints += clients.finish(self._witnesses[0].name)
            self.repeated = _repeated_writes(self._witnesses) - before

    def strike(self, way: str) -> float:
        """Take the leader away until the witnesses accept writes again, and return how long the writes paused."""
        self._lost_at = time.monotonic()
        with absent(self._leader, way):
            self._wait_writes(self._witnesses)
            names = [each.name for each in self._witnesses]
            return self.clients.longest_pause(names, self._lost_at)

    def report(self, text: str, promised: Sequence[Node]) -> None:
        """Note the cost, and record a violation if a call has failed at one of the members in ``promised``."""
        others = [each.name for each in self._stage.cluster.nodes if each is not self._leader]
        failed = self.clients.failures(others, self._lost_at)
        self._stage.note(f"{text}, {self.repeated} writes repeated, {len(failed)} calls failed")
        broken = self.clients.failures([each.name for each in promised], self._lost_at)
        shown = "; ".join(f"{each}: {each.error}" for each in broken[:3])
        self._stage.expect(not broken, f"{len(broken)} calls failed at other members: {shown}")

    def _wait_writes(self, nodes: Sequence[Node]) -> None:
        names, since = [each.name for each in nodes], time.monotonic()
        wait_until(lambda: self.clients.have_written(names, since), f"{names} accept writes")


def metric(node: Node, name: str) -> int:
    """Return the sum of a metric's samples, which is 0 if the member's release lacks the metric."""
    lines = metrics(node).splitlines()
    return int(sum(float(line.split()[-1]) for line in lines if line.startswith(name)))


def _repeated_writes(nodes: Sequence[Node]) -> int:
    return sum(metric(each, "zetcd_gateway_repeated_writes_total") for each in nodes)


class _Mixed(Fault):
    """Base class for faults in a cluster whose first member runs the previous release."""

    release = PREVIOUS_RELEASE
    row = 23
    slowdown = 3

    def equip(self, node: Node) -> None:
        super().equip(node)
        if node.number:
            node.system = TREE


class MixedResets(_Mixed):
    """Lets each member lead in turn, resets the links of every member, and then kills the leader."""

    name = "links are reset and leaders killed among the previous and this release"
    is_proxied = True

    def inject(self, stage: Stage) -> None:
        for node in stage.cluster.nodes:
            self._strike(stage, node)

    def _strike(self, stage: Stage, leader: Node) -> None:
        cluster = stage.cluster
        wait_until(lambda: all_vote(leader), "the cluster can lose a member")
        for node, seconds in zip(cluster.nodes, (0.3, 0.8, 0.5), strict=True):
            cluster.move_leader(leader)
            for link in self.proxies.around(node.name):
                link.close = 1.0
            stage.hold(seconds)
            self.proxies.mend()
            stage.wait_writes(1, "after the reset")
        cluster.move_leader(leader)
        with absent(leader, "killed"):
            stage.wait_writes(1, "without the leader")
        cluster.wait_serving()
        stage.strikes += 1


class MixedLeaders(_Mixed):
    """Kills and freezes leaders of both releases."""

    name = "leaders of the previous and of this release are killed and frozen"
    extra = PATIENT_GATEWAY
    has_many_checkpoints = False

    def inject(self, stage: Stage) -> None:
        old, first, second = stage.cluster.nodes
        assert _release(old) == PREVIOUS_RELEASE != _release(first)
        steps = ((first, "killed"), (old, "frozen"), (second, "frozen"), (old, "killed"))
        repeated = sum(self._lose(stage, leader, way) for leader, way in steps)
        stage.expect(repeated > 0, "no write was proposed again")

    def _lose(self, stage: Stage, target: Node, way: str) -> int:
        """Make ``target`` the leader, take it away, and return the number of repeated writes."""
        cluster = stage.cluster
        wait_until(lambda: all_vote(target), "the cluster can lose a member")
        cluster.move_leader(target)
        leader = cluster.leader()
        others = [each for each in cluster.nodes if each is not leader]
        loss = LeaderLoss(stage, leader, others)
        with loss.observed(ttl=10):
            pause = loss.strike(way)
        stage.strikes += 1
        successor = cluster.leader()
        loss.report(
            f"{_release(leader)} {way}, {_release(successor)} leads: pause {pause:.2f} s",
            others,
        )
        return loss.repeated


def _release(node: Node) -> str:
    return wait_until(node.status, f"{node.name} responds").version
