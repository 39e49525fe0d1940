"""Full, failing and slow disks (rows 9 to 11 of the fault table)."""

from __future__ import annotations

import contextlib
import time
from pathlib import Path
from typing import Final

import psutil

from tests.rig.conditions import SlowSyncs
from tests.rig.damage import fill_disk
from tests.rig.node import Node
from tests.robustness.faults.fault import (
    RECOVERY_SECONDS_MAX,
    STORE_ON_DISK,
    Fault,
    Stage,
    small_segments,
)
from tests.robustness.faults.mounts import Tmpfs, mount_missing
from tests.robustness.faults.syscalls import Injection, strace_missing
from tests.robustness.history import Operation
from zetcd.errors import ExitCode

_DISK_BYTES: Final = 32 * 1024 * 1024
#: How long the disk remains slow, in seconds.
_SLOW_SECONDS: Final = 8.0


class DiskFull(Fault):
    """Fills up one member's disk, then frees the space and restarts the member."""

    row = 9

    def __init__(self, what: str, role: str) -> None:
        """Configure the fault. ``what`` selects the disk to fill, either ``log`` or ``store``."""
        self.what, self.role = what, role
        self.name = f"disk full: {what} of the {role}"
        # A full disk is noticed when the next segment is created. A failed write to a store in memory only moves the
        # store to disk, and does not stop the member.
        self.extra = small_segments(262_144, 65_536, 65_536) + STORE_ON_DISK * (what == "store")
        self._fillers: dict[str, Path] = {}
        # The member logs the reason for its exit.
        self.expected_log = ("ENOSPC", "No space left on device", "DiskFailed", "Traceback (most")

    def missing(self) -> str:
        return mount_missing()

    def equip(self, node: Node) -> None:
        super().equip(node)
        if self.what == "log":
            path = node.directory / "disk"
            node.parameters += f'wal-dir = "{path}/wal"\n'
        else:
            node.data_dir.mkdir(mode=0o700, parents=True)
            path = node.data_dir / "db"
        self.resources.callback(Tmpfs(path, _DISK_BYTES).close)
        self._fillers[node.name] = path / "filler"

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        filler, processes = self._fillers[node.name], node.processes()
        # Keep filling the disk, or the store could reallocate the space of the pages that it frees.
        stage.wait(lambda: fill_disk(filler) or node.has_ended, 3 * RECOVERY_SECONDS_MAX)
        stage.strikes += 1
        if _has_left_its_disk(stage, node, processes, "with a full disk"):
            stage.wait_writes(50, "at the members that have room")
        filler.unlink()


def _has_left_its_disk(
    stage: Stage, node: Node, processes: list[psutil.Process], what: str
) -> bool:
    """Check that a member has exited with the code for a failed disk, and return whether it has exited."""
    stage.expect(node.has_ended, f"the member went on {what}")
    if node.has_ended:
        code = node.wait_exit(processes)
        stage.expect(code == ExitCode.DISK, f"ended with {code}, not with {ExitCode.DISK}")
    return not node.is_running


class FailingDisk(Fault):
    """Makes one of an actor's writes or syncs fail with EIO. The member must report the error and exit."""

    row = 10

    def __init__(self, actor: str, call: str, role: str, nth: int) -> None:
        self.actor, self.call, self.role, self.nth = actor, call, role, nth
        self.name = f"EIO: {call} {nth} of {actor} of the {role}"
        self.expected_log = ("Input/output error", "DiskFailed", "Traceback (most")
        self.extra = STORE_ON_DISK * (actor == "apply-0")

    def missing(self) -> str:
        return strace_missing()

    def inject(self, stage: Stage) -> None:
        node = stage.victim(self.role)
        processes = node.processes()
        pid = node.actor(self.actor).pid
        action = f"error=EIO:when={self.nth}"
        with contextlib.closing(
            Injection(pid, self.call, action, stage.directory / "strace")
        ) as injection:
            stage.expect(stage.wait(lambda: injection.count > 0), "no call failed")
            failed_at = time.monotonic()
            stage.strikes = injection.count
            stage.wait(lambda: node.has_ended)
        stage.note(f"stopped after {time.monotonic() - failed_at:.2f} s")
        if _has_left_its_disk(stage, node, processes, "after EIO"):
            stage.expect(injection.count == 1, f"{injection.count} calls were injected")
            stage.wait_writes(20, "at the other members")
            self._check_silence(stage, node, failed_at)

    def _check_silence(self, stage: Stage, node: Node, failed_at: float) -> None:
        """Report a violation if the member acknowledged writes sent more than a second after the disk error."""

        def is_late(operation: Operation) -> bool:
            is_here = operation.is_ok and operation.member == node.name and operation.is_mutation
            return is_here and operation.invoked > failed_at + 1.0

        late = [each for each in list(stage.load.history.operations) if is_late(each)]
        stage.expect(not late, f"{len(late)} writes were acknowledged after the disk had failed")


class SlowDisk(Fault):
    """Temporarily delays every sync of one member or of all members."""

    row = 11

    def __init__(self, role: str, delay_ms: int) -> None:
        """``role`` is ``leader``, ``follower`` or ``all``."""
        self.role, self.delay_ms = role, delay_ms
        self.name = f"fdatasync + {delay_ms} ms at {'all' if role == 'all' else f'the {role}'}"

    def missing(self) -> str:
        return SlowSyncs().missing()

    def equip(self, node: Node) -> None:
        super().equip(node)
        node.slow_syncs()

    def inject(self, stage: Stage) -> None:
        disks = [node.slow_syncs() for node in stage.victims(self.role)]
        leader, term = stage.cluster.leader_and_term()
        healthy, calls = stage.load.writes_per_second(1.0), sum(each.calls() for each in disks)
        for disk in disks:
            self.resources.callback(disk.delay, disk.delay_ms())
            disk.delay(disk.delay_ms() + self.delay_ms)
        stage.hold(_SLOW_SECONDS)
        stage.strikes = sum(each.calls() for each in disks) - calls
        stage.note(
            f"{stage.load.writes_per_second(_SLOW_SECONDS):.0f} writes/s, {healthy:.0f} before"
        )
        new_leader, new_term = stage.cluster.leader_and_term()
        stage.note(f"leader {'stays' if new_leader is leader else 'changes'}")
        stage.expect(new_term - term <= 1, f"{new_term - term} elections in {_SLOW_SECONDS:g} s")

    def heal(self, stage: Stage) -> None:
        self.clean_up()
