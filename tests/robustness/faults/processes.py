"""Faults that kill or suspend processes (rows 1, 3 and 4 of the fault table)."""

from __future__ import annotations

import contextlib
import time
from typing import Final

import lmdb
import psutil

from tests.integration.signals import stopped
from tests.integration.stores import store_home, store_to_open
from tests.rig.background import Background
from tests.rig.node import Node
from tests.robustness.faults.fault import (
    MANY_RESTARTS,
    RECOVERY_SECONDS_MAX,
    Fault,
    Stage,
)
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: How long an actor may be unresponsive before the supervisor replaces it, plus a margin for detection, in seconds.
_SILENT_SECONDS: Final = 5.0
#: The maximum amount by which the store may grow while a reader is suspended.
_GROWTH_BYTES_MAX: Final = 64 * 1024 * 1024
#: The number of threads that keep a gateway busy with reads.
_READERS: Final = 2


class KillActor(Fault):
    """Sends SIGKILL to one actor on the leader or on a follower."""

    row = 1
    extra = MANY_RESTARTS

    def __init__(self, actor: str, role: str) -> None:
        self.actor, self.role = actor, role
        self.name = f"kill -9 {actor} of the {role}"

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        began = time.monotonic()
        pid = node.kill_actor(self.actor)
        stage.strikes += 1
        node.wait_actor_back(self.actor, pid)
        stage.note(f"back after {time.monotonic() - began:.2f} s")
        stage.hold(0.5)
        if self.role == "follower":
            stage.expect_others_unharmed(node, began)


class StopActor(Fault):
    """Suspends one actor with SIGSTOP and resumes it with SIGCONT after a given time."""

    row = 3
    extra = MANY_RESTARTS

    def __init__(self, actor: str, role: str, seconds: float) -> None:
        self.actor, self.role, self.seconds = actor, role, seconds
        self.name = f"SIGSTOP {actor} of the {role}, {seconds:g} s"

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        pid, began = node.actor(self.actor).pid, time.monotonic()
        with stopped(pid):
            stage.strikes += 1
            stage.hold(self.seconds)
        if self.role == "follower":
            stage.expect_others_unharmed(node, began)
        if self.seconds > 2 * _SILENT_SECONDS - 1 and self.actor != "wal-0":
            is_new = stage.wait(lambda: node.actor(self.actor).pid not in (0, pid))
            stage.expect(is_new, f"{self.actor}, silent for {self.seconds:g} s, was not replaced")


class StopReader(Fault):
    """Suspends a process inside an LMDB read transaction until it is replaced, while writes continue.

    LMDB cannot reuse pages that are still visible to a reader, so the store grows until the reader has exited and its
    slot has been cleared.
    """

    row = 4
    extra = MANY_RESTARTS

    def __init__(self, actor: str) -> None:
        self.actor = actor
        self.name = f"SIGSTOP {actor} within a read transaction"

    def inject(self, stage: Stage) -> None:
        node = stage.victim("leader")
        pid = node.actor(self.actor).pid
        file = store_home(node.config) / "data.mdb"
        with _Readers(node.endpoint):
            has_stopped = _stop_in_transaction(stage, node, pid)
        if not has_stopped:
            return
        stage.strikes += 1
        before, began = file.stat().st_size, time.monotonic()
        is_new = stage.wait(lambda: node.actor(self.actor).pid not in (0, pid))
        stage.expect(is_new, f"{self.actor}, which stood still, was not replaced")
        stage.note(f"replaced after {time.monotonic() - began:.1f} s")
        stage.hold(2.0)
        growth = file.stat().st_size - before
        stage.note(f"store grew by {growth / 1e6:.1f} MB")
        stage.expect(growth <= _GROWTH_BYTES_MAX, f"the store grew by {growth} bytes")
        stage.expect(
            not _pids_in_transaction(node) & {pid}, "the dead reader's slot is still taken"
        )
        settled = file.stat().st_size
        stage.hold(2.0)
        later = file.stat().st_size - settled
        stage.note(f"then by {later / 1e6:.1f} MB")


class _Readers(Background):
    """Threads that repeatedly read the entire store, so that the gateway is usually inside a transaction."""

    def __init__(self, endpoint: str) -> None:
        super().__init__(_READERS)
        self._endpoint = endpoint

    def work(self, _thread: int) -> None:
        with Client(self._endpoint, timeout=1.0) as client:
            while self.continues():
                # Errors are expected, because the gateway is deliberately suspended and then replaced.
                with contextlib.suppress(ZetcdError):
                    client.get_prefix(b"", serializable=True)


def _stop_in_transaction(stage: Stage, node: Node, pid: int) -> bool:
    """Repeatedly suspend and resume a process until it is caught inside a transaction."""
    deadline = time.monotonic() + RECOVERY_SECONDS_MAX
    process = psutil.Process(pid)
    while time.monotonic() < deadline:
        process.suspend()
        is_stopped = stage.wait(lambda: process.status() == psutil.STATUS_STOPPED, 1.0)
        if is_stopped and pid in _pids_in_transaction(node):
            return True
        process.resume()
        time.sleep(stage.rng.uniform(0.001, 0.02))
    return False


def _pids_in_transaction(node: Node) -> set[int]:
    """Return the PIDs of the processes that have a read transaction open on a node's store."""
    environment = lmdb.open(str(store_to_open(node.config)), readonly=True, max_dbs=16, lock=True)
    try:
        text = environment.readers()
    finally:
        environment.close()
    rows = [line.split() for line in str(text).splitlines()]
    return {int(row[0]) for row in rows if len(row) == 3 and row[0].isdigit() and row[2] != "-"}
