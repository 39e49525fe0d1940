"""Rows 19 to 21: members whose store or disk is not what it was."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import time
from pathlib import Path
from typing import Final

from tests.compatibility import released
from tests.compatibility.record import RELEASES
from tests.integration.cluster import Node, wait_until
from tests.robustness.arena import Arena, ArenaNode, ArenaSetting
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.snapshots import events
from zetcd.client import Client, put
from zetcd.errors import ZetcdError
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.kv import CompactionRequest, TxnRequest

#: In front of a command that runs today's programs, where the released ones are the rule.
TODAY: Final = ["env", "-u", "PYTHONPATH"]
_PATIENT: Final = "[supervisor]\nrestarts-max = 100\n"
_CRASHES: Final = 3
#: Transactions of a hundred puts that make a replay long.
_BULK_TXNS: Final = 200
#: Seconds for which clients try a member that must not serve them.
_EXPOSED_SECONDS: Final = 3.0


class _StoreFault(Fault):
    """What these faults share: varied clients, and members that all run in the end."""

    needs_varied_clients = True

    def heal(self, stage: Stage) -> None:
        stage.load.focus("")
        for node in stage.arena.nodes:
            if not node.is_running:
                node.start()

    def choose(self, stage: Stage) -> ArenaNode:
        """Return any member; the clients turn to it."""
        node = stage.rng.choice(stage.arena.arena_nodes)
        stage.forgetful.add(node.name)
        stage.load.focus(node.name)
        return node


class RebuiltStore(_StoreFault):
    """A reader of the store dies of SIGSEGV, so the member builds it again while its gateways run."""

    row = 19
    name = "SIGSEGV of a reader: the store is rebuilt under the gateways"
    expected_log = ("Fatal Python error",)

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(extra=_PATIENT)

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        # Its gateways remember how far they were.
        stage.forgetful.clear()
        stage.load.focus(node.name, is_pressing=True)
        for _ in range(_CRASHES):
            stage.hold(stage.rng.uniform(0.2, 0.8))
            opened, pid = events(node, "store opened"), node.actor("watch-0").pid
            if pid:
                os.kill(pid, signal.SIGSEGV)
                stage.strikes += stage.wait(lambda n=opened: events(node, "store opened") > n)
                node.wait_actor_back("watch-0", pid)
            stage.arena.wait_serving()


class LongReplay(_StoreFault):
    """A member without a checkpoint loses its store, as after a power loss, and replays a long log."""

    row = 19

    def __init__(self, release: str = "") -> None:
        """With ``release``, that version founds the cluster and writes most of the log."""
        self._revision = RELEASES[release] if release else ""
        self.name = "long replay" + (f" in a cluster upgraded from {release}" if release else "")
        # A snapshot of the bulk takes seconds of every member.
        self.spared = (SnapshotReadRequest,)

    def missing(self) -> str:
        is_here = not self._revision or released.is_in_history(self._revision)
        return "" if is_here else f"{self._revision} is not in this clone's history"

    def setting(self, directory: Path) -> ArenaSetting:
        setting = ArenaSetting(has_many_checkpoints=False)
        if self._revision:
            (directory / "released").mkdir()
            setting.environment = released.unpack(directory / "released", self._revision)
        return setting

    def prepare(self, arena: Arena) -> None:
        """Write the bulk, and upgrade."""
        with Client(arena.endpoints, timeout=60.0) as client:
            for number in range(_BULK_TXNS):
                puts = tuple(put(b"bulk/%d/%d" % (number, each)) for each in range(100))
                client.call_any(TxnRequest(success=puts))
        if not self._revision:
            return
        for node in arena.arena_nodes:
            assert node.stop() == 0, f"{node.name} did not stop cleanly"
            node.prefix = TODAY
        for node in arena.arena_nodes:
            node.start()
        arena.wait_serving()
        for node in arena.nodes:
            wait_until(lambda node=node: _has_fence(node), f"{node.name} knows of the upgrade")

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        node.kill()
        shutil.rmtree(node.config.store_dir())
        node.start()
        stage.strikes += 1
        stage.arena.wait_serving()


def _has_fence(node: Node) -> bool:
    with contextlib.suppress(ZetcdError), Client(node.endpoint) as client:
        client.status()
        return client.has_fence
    return False


class EmptyDisk(_StoreFault):
    """A member starts on an empty disk, beside the others or while they are down."""

    row = 20

    def __init__(self, *, is_alone: bool) -> None:
        self._is_alone = is_alone
        self.name = (
            f"a member starts on an empty disk, {'alone' if is_alone else 'beside the others'}"
        )

    def inject(self, stage: Stage) -> None:
        node = self.choose(stage)
        if self._is_alone:
            stage.arena.kill_all()
        else:
            node.kill()
        _start_empty(stage, node)
        if self._is_alone:
            stage.wait(lambda: node.status() is not None)
            stage.hold(_EXPOSED_SECONDS)
        else:
            stage.arena.wait_serving()


def _start_empty(stage: Stage, node: ArenaNode) -> None:
    shutil.rmtree(node.data_dir, ignore_errors=True)
    stage.emptied[node.name] = time.monotonic()
    stage.strikes += 1
    node.start()


class ReturningDisk(_StoreFault):
    """A member's former disk comes back, and lacks writes that the member has acknowledged since.

    Of the other two members only the *keeper* has those writes. If it is away when the disk returns, a
    superseded log must not vote. An old copy of the current log cannot be recognized then, and the writes
    are lost: what remains to be checked is that no answer is wrong afterwards, not even the keeper's.
    """

    row = 21

    def __init__(self, *, is_superseded: bool, is_keeper_away: bool) -> None:
        self._is_superseded, self._is_keeper_away = is_superseded, is_keeper_away
        what = "a superseded log" if is_superseded else "an old copy of a disk"
        self.name = f"{what} comes back, {'without' if is_keeper_away else 'beside'} the newest log"
        self._may_lose = is_keeper_away and not is_superseded
        self.spared = (CompactionRequest,) if self._may_lose else ()

    def inject(self, stage: Stage) -> None:
        arena, node = stage.arena, self.choose(stage)
        keeper, absent = stage.rng.sample(
            [each for each in arena.arena_nodes if each is not node], 2
        )
        former = stage.directory / "former-disk"
        node.kill()
        shutil.copytree(node.data_dir, former, ignore=shutil.ignore_patterns("run"))
        if self._is_superseded:
            _start_empty(stage, node)
        else:
            node.start()
        arena.wait_serving()
        stage.expect(stage.wait(lambda: _all_vote(keeper)), f"{node.name} was not admitted")
        absent.kill()
        # The others must not pass the keeper's log before it is back.
        count = 400 if self._may_lose else 30
        for _ in range(count // 10):
            stage.wait_writes(10, "at two members")
        node.kill()
        if self._is_keeper_away:
            keeper.kill()
        shutil.rmtree(node.data_dir)
        former.rename(node.data_dir)
        stage.emptied.clear()
        stage.strikes += 1
        if self._may_lose:
            stage.forget_history()
        node.start()
        absent.start()
        self._expose(stage, keeper, absent)

    def _expose(self, stage: Stage, keeper: ArenaNode, absent: ArenaNode) -> None:
        """Give the two members time to elect one of them, and then let the keeper meet them."""
        goal = stage.load.writes_at(absent.name) + 1
        stage.wait(lambda: absent.status() is not None)
        stage.wait(lambda: stage.load.writes_at(absent.name) >= goal, 2 * _EXPOSED_SECONDS)
        if self._is_keeper_away:
            stage.load.focus(keeper.name)
            keeper.start()
            stage.wait(lambda: keeper.has_ended or keeper.status() is not None)
        stage.hold(_EXPOSED_SECONDS)
        # What the manual says to do with a member that has stopped, or that contradicts the others.
        for node in stage.arena.arena_nodes:
            if node.has_ended or (self._may_lose and node is keeper):
                stage.note(f"{node.name} is emptied")
                node.kill()
                shutil.rmtree(node.data_dir)


def _all_vote(node: ArenaNode) -> bool:
    """Say whether ``node`` finds that a member may fail."""
    try:
        with Client(node.endpoint, timeout=2.0) as client:
            return client.health().failures_tolerated > 0
    except ZetcdError:
        return False
