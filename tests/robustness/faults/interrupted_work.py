"""Faults that take the leader away in the middle of another member's work (row 24 of the fault table)."""

from __future__ import annotations

import contextlib
import shutil
from pathlib import Path
from typing import Final

from tests.integration.cluster import PATIENCE_SECONDS, Node
from tests.integration.joining import new_node, promote, wait_started, write_joining_config
from tests.integration.stores import store_home
from tests.robustness.arena import Arena, ArenaSetting
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.leader_loss import PATIENT_GATEWAY, LeaderLoss, metric
from tests.robustness.faults.snapshots import SMALL_SEGMENTS, NeedsSnapshot, events
from tests.robustness.faults.stores import all_vote
from tests.robustness.patient_clients import PatientClients
from tests.waiting import wait_until
from zetcd.client import Client, put
from zetcd.errors import ExitCode, ZetcdError
from zetcd.messages.cluster import DefragmentRequest, MemberListRequest, SnapshotReadRequest
from zetcd.messages.kv import TxnRequest

#: The leases of the locks are shorter than the catch-up, during which the new leader cannot renew them.
_TTL_SECONDS: Final = 4
#: At this rate, the catch-up takes ten seconds, and a snapshot between two and three.
_BYTES_PER_SECOND: Final = 500_000
_MISSED_PUTS: Final = 50
_MISSED_PUT_BYTES: Final = 100_000


class InterruptedWork(Fault):
    """Base class for faults that stop, kill or pause the leader once some work is under way."""

    row = 24
    slowdown = 5
    work = ""
    #: The member that does the work.
    member: Node

    def __init__(self, way: str, *, has_tls: bool = False, size: int = 3, sync_ms: int = 0) -> None:
        self._way, self._has_tls, self._size, self._sync_ms = way, has_tls, size, sync_ms
        self.name = (
            f"the leader is {way} during {self.work}"
            + ", with TLS" * has_tls
            + f", with {size} members" * (size != 3)
            + f", with disks of {sync_ms} ms" * (sync_ms != 0)
        )

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(
            size=self._size,
            extra=f"{PATIENT_GATEWAY}[wal]\ntest-fdatasync-delay-ms = {self._sync_ms}\n",
            has_many_checkpoints=False,
            has_peer_tls=self._has_tls,
            has_snapshot_port=False,
            needs_loopback=True,
        )

    def inject(self, stage: Stage) -> None:
        self.member = stage.victim("follower")
        wait_until(lambda: all_vote(self.member), "the cluster can lose a member")
        self.set_up(stage)
        leader, witnesses = stage.arena.leader(), stage.arena.followers()
        loss = LeaderLoss(stage, leader, witnesses)
        with loss.observed(_TTL_SECONDS):
            self.begin(stage, loss.clients)
            is_under_way = stage.wait(self.is_under_way)
            if self.member in stage.arena.nodes and self.member not in (leader, *witnesses):
                loss.clients.attend(self.member.name, self.member.client_port, self.member.endpoint)
            own, leading, _ = wait_until(leader.leadership, f"{leader.name} responds")
            stage.strikes += is_under_way and own == leading
            if stage.arena.network is not None and self._way == "killed":
                # Otherwise, the sockets' buffers deliver most of the data after their sender has gone.
                stage.arena.network.link(leader.name, self.member.name).is_cut = True
            pause = loss.strike(self._way)
        loss.report(f"pause {pause:.2f} s", self.promised(witnesses))
        self.finish(stage)

    def set_up(self, stage: Stage) -> None:
        """Create the need for the work."""

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        self.member.start()

    def is_under_way(self) -> bool:
        raise NotImplementedError

    def promised(self, witnesses: list[Node]) -> list[Node]:
        """Return the members at which no call may fail."""
        return witnesses

    def finish(self, stage: Stage) -> None:
        """Check that the work is completed."""


class CatchUp(InterruptedWork):
    """A member catches up over slow links, and the next leader can commit nothing until it has done so."""

    work = "a catch-up from the log"

    def setting(self, directory: Path) -> ArenaSetting:
        setting = super().setting(directory)
        setting.is_proxied = True
        return setting

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        with Client(stage.arena.leader().endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(_MISSED_PUTS):
                client.put(b"bulk/%d" % number, stage.rng.randbytes(_MISSED_PUT_BYTES))
        for node in stage.arena.running:
            link = stage.arena.network.link(node.name, self.member.name)
            link.bytes_per_second = _BYTES_PER_SECOND

    def is_under_way(self) -> bool:
        with contextlib.suppress(ZetcdError), Client(self.member.endpoint, timeout=2.0) as client:
            found = client.get_prefix(b"bulk/", serializable=True, count_only=True)
            return 0 < found.count < _MISSED_PUTS
        return False

    def promised(self, witnesses: list[Node]) -> list[Node]:
        return [*witnesses, self.member]

    def finish(self, stage: Stage) -> None:
        stage.arena.network.heal()
        stage.expect(not events(self.member, "fetching a snapshot"), "the log did not suffice")


class SnapshotTransfer(InterruptedWork, NeedsSnapshot):
    """A member fetches a snapshot, and the next leader can commit nothing until it has sent its own."""

    work = "a snapshot transfer"

    def setting(self, directory: Path) -> ArenaSetting:
        assert not self._sync_ms, "releasing the log would take minutes on slow disks"
        setting = super().setting(directory)
        setting.extra = SMALL_SEGMENTS.replace("[gateway]\n", PATIENT_GATEWAY)
        setting.snapshot = f"chunk-bytes = 16384\nsend-bytes-per-second = {_BYTES_PER_SECOND}\n"
        setting.snapshot += "checkpoints-kept = 1\n"
        setting.has_many_checkpoints = True
        return setting

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        self.release_logs(stage, self.member)

    def is_under_way(self) -> bool:
        return events(self.member, "fetching a snapshot") > events(self.member, "snapshot fetched")

    def finish(self, stage: Stage) -> None:
        self.wait_fetched(stage, self.member, 1)
        failed = events(self.member, "failed to fetch a snapshot")
        stage.expect(not failed, f"{self.member.name} used up its retries on the lost leader")


class LearnerJoin(SnapshotTransfer):
    """A new learner fetches its first snapshot. It is promoted afterward, and removed before the round's checks."""

    work = "a learner's join"
    spared = (MemberListRequest,)
    _learner: Node | None = None

    def set_up(self, stage: Stage) -> None:
        self.member = self._learner = new_node(stage.arena, "learner")
        self.release_logs(stage, self.member)
        with Client(stage.arena.endpoints, timeout=PATIENCE_SECONDS) as client:
            added = client.member_add((self.member.peer_url,), is_learner=True)
        extra = f"{stage.arena.setting.extra}[snapshot]\n{stage.arena.setting.snapshot}"
        write_joining_config(self.member, added.members, extra=extra)

    def finish(self, stage: Stage) -> None:
        super().finish(stage)
        with Client(stage.arena.endpoints, timeout=PATIENCE_SECONDS) as client:
            joined = wait_started(client, self.member)
            promote(client, joined)
            wait_until(self.member.is_serving, "the new voter serves")
            processes = self.member.processes()
            client.member_remove(joined.id)
        code = self.member.wait_exit(processes)
        stage.expect(code == ExitCode.REMOVED, f"the removed member ended with {code}")

    def clean_up(self) -> None:
        if self._learner is not None and self._learner.is_running:
            self._learner.kill()


class StoreRepair(SnapshotTransfer):
    """A member without a store or an intact checkpoint keeps its vote while it fetches a snapshot."""

    work = "the repair of a store"

    def set_up(self, stage: Stage) -> None:
        self.release_logs(stage, None)
        self.member.stop()
        stage.forgetful.add(self.member.name)
        shutil.rmtree(store_home(self.member.config))
        for path in Path(self.member.config.snapshot_dir()).glob("*.checkpoint"):
            _damage(path, 100)


class LogRepair(InterruptedWork):
    """A member waits for a leader before it replaces its unusable log. It has no vote, so three members are too few."""

    work = "the repair of a log"

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        stage.forgetful.add(self.member.name)
        _damage(max(Path(self.member.config.wal_dir).glob("*.wal")), 20)

    def is_under_way(self) -> bool:
        return events(self.member, "damage found") > events(self.member, "damage repaired")

    def finish(self, stage: Stage) -> None:
        stage.expect(stage.wait(lambda: not self.is_under_way()), "the log was not repaired")


def _damage(path: Path, offset: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(b"damaged")


class Defragmentation(InterruptedWork):
    """All members keep defragmenting, so the work is under way at both the lost leader and the next one."""

    work = "a defragmentation"
    # Each defragmentation makes a client's snapshot start over.
    spared = (SnapshotReadRequest, DefragmentRequest)

    def prepare(self, arena: Arena) -> None:
        with Client(arena.endpoints, timeout=PATIENCE_SECONDS) as client:
            for number in range(200):
                puts = tuple(put(b"bulk/%d/%d" % (number, each)) for each in range(100))
                client.call_any(TxnRequest(success=puts))

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        for name in stage.arena.members:
            clients.keep_busy(name, DefragmentRequest())

    def is_under_way(self) -> bool:
        return metric(self.member, "etcd_disk_defrag_inflight") > 0
