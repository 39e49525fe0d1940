"""Faults that rebuild, wipe or roll back a member's store or disk (rows 19 to 21 of the fault table)."""

from __future__ import annotations

import os
import shutil
import signal
import time
from typing import Final

from tests import crashes
from tests.integration.cluster import wait_until
from tests.rig.cluster import Cluster
from tests.rig.conditions import GrownStore
from tests.rig.node import Node
from tests.rig.systems import TREE
from tests.robustness.faults.fault import MANY_RESTARTS, Fault, Stage
from tests.robustness.faults.snapshots import events
from zetcd.client import Client
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.kv import CompactionRequest

_CRASHES: Final = 3
#: How long clients keep sending requests to a member that must not serve them, in seconds.
_EXPOSED_SECONDS: Final = 3.0


class _StoreFault(Fault):
    """Base class for store faults, which use the varied clients."""

    needs_varied_clients = True

    def heal(self, stage: Stage) -> None:
        stage.load.focus("")
        super().heal(stage)

    def choose(self, stage: Stage) -> Node:
        """Pick a random member, direct the clients to it, and return it."""
        node = stage.rng.choice(stage.cluster.nodes)
        stage.forgetful.add(node.name)
        stage.load.focus(node.name)
        return node


class RebuiltStore(_StoreFault):
    """Crashes a store reader with SIGSEGV, so that the member rebuilds its store while its gateways run."""

    row = 19
    name = "SIGSEGV of a reader: the store is rebuilt under the gateways"
    expected_log = ("Fatal Python error",)
    extra = MANY_RESTARTS

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        crashes.expect(f"watch-0 of {node.name} died of SIGSEGV")
        # The gateways remember the latest revision that they served, so reads must not go back in time.
        stage.forgetful.clear()
        stage.load.focus(node.name, is_pressing=True)
        for _ in range(_CRASHES):
            stage.hold(stage.rng.uniform(0.2, 0.8))
            opened, pid = events(node, "store opened"), node.actor("watch-0").pid
            if pid:
                os.kill(pid, signal.SIGSEGV)
                stage.strikes += stage.wait(lambda n=opened: events(node, "store opened") > n)
                node.wait_actor_back("watch-0", pid)
            stage.cluster.wait_serving()


class LongReplay(_StoreFault):
    """Forces a long log replay by removing the store of a member that has no checkpoint.

    A power loss would have the same effect.
    """

    row = 19
    has_many_checkpoints = False

    def __init__(self, release: str = "") -> None:
        """If ``release`` is given, use that version to bootstrap the cluster and write most of the log."""
        self.release = release
        self.name = "long replay" + (f" in a cluster upgraded from {release}" if release else "")
        # With this much data, a snapshot would keep any member busy for seconds.
        self.spared = (SnapshotReadRequest,)

    def prepare(self, cluster: Cluster) -> None:
        """Write the bulk data, then upgrade the cluster if it is running an older release."""
        GrownStore(keys=20_000, value_bytes=0).prepare(cluster)
        if not self.release:
            return
        for node in cluster.nodes:
            assert node.stop() == 0, f"{node.name} did not stop cleanly"
            node.system = TREE
        cluster.start_missing()
        cluster.wait_serving()
        for node in cluster.nodes:
            wait_until(
                lambda node=node: node.attempt(_has_fence), f"{node.name} knows of the upgrade"
            )

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        node.kill()
        shutil.rmtree(node.config.store_dir())
        node.start()
        stage.strikes += 1
        stage.cluster.wait_serving()


def _has_fence(client: Client) -> bool:
    client.status()
    return client.has_fence


class EmptyDisk(_StoreFault):
    """Starts a member on an empty disk, while the other members are either running or down."""

    row = 20

    def __init__(self, *, is_alone: bool) -> None:
        self._is_alone = is_alone
        self.name = (
            f"a member starts on an empty disk, {'alone' if is_alone else 'beside the others'}"
        )

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        if self._is_alone:
            stage.cluster.kill_all()
        else:
            node.kill()
        _start_empty(stage, node)
        if self._is_alone:
            stage.wait(lambda: node.status() is not None)
            stage.hold(_EXPOSED_SECONDS)
        else:
            stage.cluster.wait_serving()


def _start_empty(stage: Stage, node: Node) -> None:
    node.wipe()
    stage.emptied[node.name] = time.monotonic()
    stage.strikes += 1
    node.start()


class ReturningDisk(_StoreFault):
    """Restores a member's old disk, which is missing writes that the member acknowledged later.

    Only one of the other two members, called the *keeper*, has those writes. If the keeper is down when the disk is
    restored, a member with a superseded log must not vote. An old copy of the current log cannot be detected in that
    situation, so the writes are lost. In that case, the test checks only that no member, including the keeper, returns
    an incorrect response afterward.
    """

    row = 21

    def __init__(self, *, is_superseded: bool, is_keeper_away: bool) -> None:
        self._is_superseded, self._is_keeper_away = is_superseded, is_keeper_away
        what = "a superseded log" if is_superseded else "an old copy of a disk"
        self.name = f"{what} comes back, {'without' if is_keeper_away else 'beside'} the newest log"
        self._may_lose = is_keeper_away and not is_superseded
        self.spared = (CompactionRequest,) if self._may_lose else ()

    def inject(self, stage: Stage) -> None:
        cluster, node = stage.cluster, self.choose(stage)
        keeper, absent = stage.rng.sample([each for each in cluster.nodes if each is not node], 2)
        former = stage.directory / "former-disk"
        node.kill()
        shutil.copytree(node.data_dir, former, ignore=shutil.ignore_patterns("run"))
        if self._is_superseded:
            _start_empty(stage, node)
        else:
            node.start()
        cluster.wait_serving()
        stage.expect(stage.wait(lambda: all_vote(keeper)), f"{node.name} was not admitted")
        absent.kill()
        # Write enough that the other members' logs cannot overtake the keeper's before it is restarted.
        count = 400 if self._may_lose else 30
        for _ in range(count // 10):
            stage.wait_writes(10, "at two members")
        node.kill()
        if self._is_keeper_away:
            keeper.kill()
        node.wipe()
        former.rename(node.data_dir)
        stage.emptied.clear()
        stage.strikes += 1
        if self._may_lose:
            stage.forget_history()
        node.start()
        absent.start()
        self._expose(stage, keeper, absent)

    def _expose(self, stage: Stage, keeper: Node, absent: Node) -> None:
        """Give the other two members time to elect a leader, then let the keeper rejoin them."""
        goal = stage.load.writes_at(absent.name) + 1
        stage.wait(lambda: absent.status() is not None)
        stage.wait(lambda: stage.load.writes_at(absent.name) >= goal, 2 * _EXPOSED_SECONDS)
        if self._is_keeper_away:
            stage.load.focus(keeper.name)
            keeper.start()
            stage.wait(lambda: keeper.has_ended or keeper.status() is not None)
        stage.hold(_EXPOSED_SECONDS)
        # As the manual recommends, wipe any member that has exited or has diverged from the others.
        for node in stage.cluster.nodes:
            if node.has_ended or (self._may_lose and node is keeper):
                stage.note(f"{node.name} is emptied")
                node.kill()
                node.wipe()


def all_vote(node: Node) -> bool:
    """Return whether ``node`` reports that the cluster can tolerate a member failure."""
    return bool(node.attempt(lambda client: client.health().failures_tolerated > 0))
