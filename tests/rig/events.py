"""The events that can happen to a cluster. Each checks that it really happened before it counts a strike."""

from __future__ import annotations

import contextlib
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from bench.systems.device import device_missing
from tests.rig.faults import Fault, Stage
from tests.rig.node import Node, lose_power
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client
from zetcd.errors import MemberNotFound, ZetcdError

WAYS = ("killed", "frozen", "stopped")


def take_away(node: Node, way: str) -> None:
    if way == "frozen":
        node.freeze()
    elif way == "killed":
        node.kill()
    else:
        code = node.stop()
        # etcd ends by sending the signal to itself again.
        assert code == 0 or node.system.etcd, f"{node.name} did not stop cleanly"


def bring_back(node: Node) -> None:
    if node.is_running:
        node.thaw()
    else:
        node.start()


@contextlib.contextmanager
def absent(node: Node, way: str) -> Iterator[None]:
    """Take a member away in one of the `WAYS` for the duration of the block."""
    take_away(node, way)
    try:
        yield
    finally:
        bring_back(node)


@dataclass
class LoseMember(Fault):
    """The leader or a follower is away until the others accept writes."""

    way: str = "killed"
    role: str = "leader"

    def inject(self, stage: Stage) -> None:
        self._victim = stage.victim(self.role)
        term = stage.cluster.highest_term()
        take_away(self._victim, self.way)
        stage.wait_writes(1, f"without the {self.role}")
        others = [each.leadership() for each in stage.cluster.running if each is not self._victim]
        stage.strikes += self.role != "leader" or any(each and each[2] > term for each in others)

    def heal(self, stage: Stage) -> None:
        bring_back(self._victim)


@dataclass
class KillLeader(LoseMember):
    """Kills the leader, and starts it again without slow syncs, so that a run has time for many elections."""

    def heal(self, stage: Stage) -> None:
        with contextlib.ExitStack() as stack:
            if disk := self._victim.slow_disk:
                stack.callback(disk.delay, disk.delay_ms())
                disk.delay(0)
            self._victim.start_serving()


@dataclass
class RestartAll(Fault):
    """All members are killed. Member 1 returns first, and is alone for long enough that its clients reconnect."""

    seconds: float = 6

    def inject(self, stage: Stage) -> None:
        stage.cluster.kill_all()
        stage.cluster.nodes[1].start()
        stage.hold(self.seconds)
        stage.strikes += 1

    def heal(self, stage: Stage) -> None:
        stage.cluster.start_missing()


@dataclass
class MoveLeader(Fault):
    """The leadership is moved to member 1 while all syncs are slow. They are fast for the move back, to save time."""

    ms: int = 500

    def inject(self, stage: Stage) -> None:
        leader, term = stage.cluster.leader_and_term()
        target = stage.cluster.nodes[1].member_id()

        def has_begun() -> bool:
            leader.attempt(lambda client: client.move_leader(target), 10)
            return stage.cluster.highest_term() > term

        for node in stage.cluster.nodes:
            node.slow_syncs().delay(self.ms)
        stage.wait_writes(1, "with slow syncs")
        stage.strikes += stage.wait(has_begun)
        stage.wait_writes(1, "after the move", PATIENCE_SECONDS)

    def heal(self, stage: Stage) -> None:
        for node in stage.cluster.nodes:
            node.slow_syncs().delay(0)


@dataclass
class ResetLink(Fault):
    """All connections between the leader and a follower are reset, as by a firewall that restarts."""

    def missing(self) -> str:
        return "" if shutil.which("ss") else "resetting a link needs ss (apt install iproute2)"

    def inject(self, stage: Stage) -> None:
        leader, follower = stage.cluster.leader(), stage.rng.choice(stage.cluster.followers())
        stage.strikes += _reset(leader, follower) + _reset(follower, leader) > 0
        stage.wait_writes(1, "after the reset")


def _reset(caller: Node, callee: Node) -> int:
    """Abort the connections that one member has opened to the peer port of another, and return their number."""
    own = {each.pid for each in caller.processes()}
    ss, to = ["ss", "-Htn"], ["dst", f"{callee.host}:{callee.peer_port}"]
    with caller.on_machine():
        lines = subprocess.check_output([*ss, "-p", *to], text=True).splitlines()
        sources = [x.split()[3] for x in lines if own & set(map(int, re.findall(r"pid=(\d+)", x)))]
        # ss prints only the sockets that the kernel has really closed.
        return sum(bool(subprocess.check_output([*ss, "-K", *to, "src", x])) for x in sources)


@dataclass
class PowerLoss(Fault):
    """The last member, as "leader" or "follower", or "all" members lose their memory and their unflushed writes."""

    role: str = "follower"

    def missing(self) -> str:
        return device_missing()

    def equip(self, node: Node) -> None:
        if self.role == "all" or node.number == 2:
            node.mount()

    def inject(self, stage: Stage) -> None:
        first, *_, last = victims = stage.cluster.nodes
        if self.role != "all":
            victims = [last]
            stage.cluster.move_leader(last if self.role == "leader" else first)
        lose_power(*((node, node.device) for node in victims))
        stage.forgetful.update(node.name for node in victims)
        stage.strikes += 1
        if stage.cluster.running:
            stage.wait_writes(1, f"without the {self.role}")

    def heal(self, stage: Stage) -> None:
        stage.cluster.start_missing()


@dataclass
class JoinLearner(Fault):
    """A learner joins and catches up. Healing removes it again."""

    def inject(self, stage: Stage) -> None:
        cluster = stage.cluster
        with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            self._learner = learner = cluster.new_node()
            learner.write_config(cluster.initial_cluster, 'initial-cluster-state = "existing"')
            self._id = wait_until(partial(self._add, client), "the cluster accepts a learner")
            revision = client.get("serving").header.revision
        learner.start()
        has_caught_up = stage.wait(lambda: _revision(learner) >= revision, 3 * PATIENCE_SECONDS)
        stage.expect(has_caught_up, "the learner did not catch up")
        stage.strikes += 1

    def _add(self, client: Client) -> int:
        url = self._learner.advertised_url
        with contextlib.suppress(ZetcdError):
            client.member_add([url], is_learner=True)
        return next((each.id for each in client.member_list().members if url in each.peer_urls), 0)

    def heal(self, stage: Stage) -> None:
        stage.cluster.nodes.remove(self._learner)
        with (
            contextlib.closing(self._learner),
            contextlib.suppress(MemberNotFound),
            Client(stage.cluster.endpoints, timeout=PATIENCE_SECONDS) as client,
        ):
            client.member_remove(self._id)


def _revision(node: Node) -> int:
    node.assert_running()
    found = node.attempt(lambda client: client.get("serving", serializable=True))
    return found.header.revision if found else 0


@dataclass
class SaveSnapshot(Fault):
    """A client downloads a snapshot from the leader."""

    def inject(self, stage: Stage) -> None:
        sizes: list[int] = []
        with Client(stage.cluster.leader().endpoint, timeout=PATIENCE_SECONDS) as client:
            client.save_snapshot(lambda chunk: sizes.append(len(chunk)))
        stage.strikes += sum(sizes) > 0
