"""Faults that kill or suspend processes (rows 1 to 4 of the fault table)."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from pathlib import Path
from typing import Final

import lmdb
import psutil

from tests.integration.stores import store_home, store_to_open
from tests.robustness.arena import ArenaNode, ArenaSetting
from tests.robustness.faults.fault import RECOVERY_SECONDS_MAX, Fault, Stage
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: Raise the restart limit. Otherwise, killing actors repeatedly would make the member shut down.
_PATIENT: Final = "[supervisor]\nrestarts-max = 100\n"
#: How long an actor may be unresponsive before the supervisor replaces it, plus a margin for detection, in seconds.
_SILENT_SECONDS: Final = 5.0
#: The maximum amount by which the store may grow while a reader is suspended.
_GROWTH_BYTES_MAX: Final = 64 * 1024 * 1024
#: The number of threads that keep a gateway busy with reads.
_READERS: Final = 2


class KillActor(Fault):
    """Sends SIGKILL to one actor on the leader or on a follower."""

    row = 1

    def __init__(self, actor: str, role: str) -> None:
        self.actor, self.role = actor, role
        self.name = f"kill -9 {actor} of the {role}"

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(extra=_PATIENT)

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        began = time.monotonic()
        pid = node.kill_actor(self.actor)
        stage.strikes += 1

        def is_back() -> bool:
            actor = node.actor(self.actor)
            return actor.pid not in (0, pid) and actor.state == "ready"

        is_done = stage.wait(is_back)
        stage.expect(is_done, f"{self.actor} of {node.name} did not come back")
        stage.note(f"back after {time.monotonic() - began:.2f} s")
        stage.hold(0.5)
        if self.role == "follower":
            stage.expect_others_unharmed(node, began)


class KillMember(Fault):
    """Kills one member or all members at once with SIGKILL, then restarts them."""

    row = 2

    def __init__(self, who: str) -> None:
        self.who = who
        self.name = f"kill -9 {'all members' if who == 'all' else f'the {who}'}"

    def inject(self, stage: Stage) -> None:
        began = time.monotonic()
        if self.who == "all":
            stage.arena.kill_all()
            stage.strikes += len(stage.arena.nodes)
            return
        stage.victim(self.who).kill()
        stage.strikes += 1
        stage.wait_writes(1, "without the member")
        stage.note(f"writes resumed after {time.monotonic() - began:.2f} s")
        stage.hold(1.0)

    def heal(self, stage: Stage) -> None:
        for node in stage.arena.nodes:
            if not node.is_running:
                node.start()


class StopActor(Fault):
    """Suspends one actor with SIGSTOP and resumes it with SIGCONT after a given time."""

    row = 3

    def __init__(self, actor: str, role: str, seconds: float) -> None:
        self.actor, self.role, self.seconds = actor, role, seconds
        self.name = f"SIGSTOP {actor} of the {role}, {seconds:g} s"

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(extra=_PATIENT)

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        pid, began = node.actor(self.actor).pid, time.monotonic()
        os.kill(pid, signal.SIGSTOP)
        try:
            stage.strikes += _is_stopped(stage, pid)
            stage.hold(self.seconds)
        finally:
            _continue(pid)
        if self.role == "follower":
            stage.expect_others_unharmed(node, began)
        if self.seconds > 2 * _SILENT_SECONDS - 1 and self.actor != "wal-0":
            is_new = stage.wait(lambda: node.actor(self.actor).pid not in (0, pid))
            stage.expect(is_new, f"{self.actor}, silent for {self.seconds:g} s, was not replaced")


def _is_stopped(stage: Stage, pid: int) -> bool:
    """Return whether a process has actually stopped after being sent SIGSTOP."""
    process = psutil.Process(pid)
    return stage.wait(lambda: process.status() == psutil.STATUS_STOPPED, 1.0)


def _continue(pid: int) -> None:
    """Resume a process if it still exists."""
    try:
        os.kill(pid, signal.SIGCONT)
    except ProcessLookupError:
        return


class StopReader(Fault):
    """Suspends a process inside an LMDB read transaction until it is replaced, while writes continue.

    LMDB cannot reuse pages that are still visible to a reader, so the store grows until the reader has exited and its
    slot has been cleared.
    """

    row = 4

    def __init__(self, actor: str) -> None:
        self.actor = actor
        self.name = f"SIGSTOP {actor} within a read transaction"

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(extra=_PATIENT)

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


class _Readers:
    """Threads that repeatedly read the entire store, so that the gateway is usually inside a transaction."""

    def __init__(self, endpoint: str) -> None:
        self._endpoint = endpoint
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._read) for _ in range(_READERS)]

    def __enter__(self) -> None:
        for thread in self._threads:
            thread.start()

    def __exit__(self, *error: object) -> None:
        self._is_over.set()
        for thread in self._threads:
            thread.join()

    def _read(self) -> None:
        with Client(self._endpoint, timeout=1.0) as client:
            while not self._is_over.is_set():
                # Errors are expected, because the gateway is deliberately suspended and then replaced.
                with contextlib.suppress(ZetcdError):
                    client.get_prefix(b"", serializable=True)


def _stop_in_transaction(stage: Stage, node: ArenaNode, pid: int) -> bool:
    """Repeatedly suspend and resume a process until it is caught inside a transaction."""
    deadline = time.monotonic() + RECOVERY_SECONDS_MAX
    while time.monotonic() < deadline:
        os.kill(pid, signal.SIGSTOP)
        if _is_stopped(stage, pid) and pid in _pids_in_transaction(node):
            return True
        os.kill(pid, signal.SIGCONT)
        time.sleep(stage.rng.uniform(0.001, 0.02))
    return False


def _pids_in_transaction(node: ArenaNode) -> set[int]:
    """Return the PIDs of the processes that have a read transaction open on a node's store."""
    environment = lmdb.open(str(store_to_open(node.config)), readonly=True, max_dbs=16, lock=True)
    try:
        text = environment.readers()
    finally:
        environment.close()
    rows = [line.split() for line in str(text).splitlines()]
    return {int(row[0]) for row in rows if len(row) == 3 and row[0].isdigit() and row[2] != "-"}
