"""Faults that take the leader away in the middle of another member's work (row 24 of the fault table)."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Final

from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.joining import promote, wait_started
from tests.integration.stores import store_home
from tests.rig import faults
from tests.rig.cluster import Cluster
from tests.rig.conditions import GrownStore, SlowSyncs
from tests.rig.damage import overwrite
from tests.rig.node import Node
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.leader_loss import PATIENT_GATEWAY, LeaderLoss, metric
from tests.robustness.faults.snapshots import SMALL_SEGMENTS, NeedsSnapshot, events, throttled
from tests.robustness.faults.stores import all_vote
from tests.robustness.patient_clients import PatientClients
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ExitCode
from zetcd.messages.cluster import DefragmentRequest, MemberListRequest, SnapshotReadRequest

#: The leases of the locks are shorter than the catch-up, during which the new leader cannot renew them.
_TTL_SECONDS: Final = 4
#: At this rate, the catch-up takes ten seconds, and a snapshot between two and three.
_BYTES_PER_SECOND: Final = 500_000
_MISSED_PUTS: Final = 50
_MISSED_PUT_BYTES: Final = 100_000


class InterruptedWork(Fault):
    """Base class for faults that stop, kill or freeze the leader once some work is under way."""

    row = 24
    slowdown = 5
    extra = PATIENT_GATEWAY
    has_many_checkpoints = False
    has_snapshot_port = False
    work = ""
    #: The member that does the work.
    member: Node

    def __init__(self, way: str, *, has_tls: bool = False, size: int = 3, sync_ms: int = 0) -> None:
        self._way, self.has_peer_tls, self.size, self._sync_ms = way, has_tls, size, sync_ms
        self.name = (
            f"the leader is {way} during {self.work}"
            + ", with TLS" * has_tls
            + f", with {size} members" * (size != 3)
            + f", with disks of {sync_ms} ms" * (sync_ms != 0)
        )

    def parts(self) -> list[faults.Fault]:
        return super().parts() + [SlowSyncs(self._sync_ms)] * (self._sync_ms != 0)

    def inject(self, stage: Stage) -> None:
        self.member = stage.victim("follower")
        wait_until(lambda: all_vote(self.member), "the cluster can lose a member")
        self.set_up(stage)
        leader, witnesses = stage.cluster.leader(), stage.cluster.followers()
        loss = LeaderLoss(stage, leader, witnesses)
        with loss.observed(_TTL_SECONDS):
            self.begin(stage, loss.clients)
            is_under_way = stage.wait(self.is_under_way)
            if self.member in stage.cluster.nodes and self.member not in (leader, *witnesses):
                loss.clients.attend(self.member)
            own, leading, _ = wait_until(leader.leadership, f"{leader.name} responds")
            stage.strikes += is_under_way and own == leading
            if self.is_proxied and self._way == "killed":
                # Otherwise, the sockets' buffers deliver most of the data after their sender has gone.
                self.proxies.link(leader.name, self.member.name).is_cut = True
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
    is_proxied = True

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        with Client(stage.cluster.leader().endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(_MISSED_PUTS):
                client.put(b"bulk/%d" % number, stage.rng.randbytes(_MISSED_PUT_BYTES))
        for node in stage.cluster.running:
            link = self.proxies.link(node.name, self.member.name)
            link.bytes_per_second = _BYTES_PER_SECOND

    def is_under_way(self) -> bool:
        found = self.member.attempt(
            lambda client: client.get_prefix(b"bulk/", serializable=True, count_only=True)
        )
        return found is not None and 0 < found.count < _MISSED_PUTS

    def promised(self, witnesses: list[Node]) -> list[Node]:
        return [*witnesses, self.member]

    def finish(self, stage: Stage) -> None:
        self.proxies.mend()
        stage.expect(not events(self.member, "fetching a snapshot"), "the log did not suffice")


class SnapshotTransfer(InterruptedWork, NeedsSnapshot):
    """A member fetches a snapshot, and the next leader can commit nothing until it has sent its own."""

    work = "a snapshot transfer"
    extra = SMALL_SEGMENTS.replace("[gateway]\n", PATIENT_GATEWAY)
    snapshot = throttled(_BYTES_PER_SECOND, keeps_one=True)
    has_many_checkpoints = True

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

    def set_up(self, stage: Stage) -> None:
        self.release_logs(stage, None)
        cluster = stage.cluster
        with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            learner = self.member = cluster.new_node()
            learner.write_config(
                cluster.initial_cluster, f'initial-cluster-state = "existing"\n{self.extra}'
            )
            cluster.nodes.remove(learner)
            self.resources.callback(learner.close)
            client.member_add((learner.peer_url,), is_learner=True)

    def finish(self, stage: Stage) -> None:
        super().finish(stage)
        with Client(stage.cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            joined = wait_started(client, self.member)
            promote(client, joined)
            wait_until(self.member.is_serving, "the new voter serves")
            processes = self.member.processes()
            client.member_remove(joined.id)
        code = self.member.wait_exit(processes)
        stage.expect(code == ExitCode.REMOVED, f"the removed member ended with {code}")


class StoreRepair(SnapshotTransfer):
    """A member without a store or an intact checkpoint keeps its vote while it fetches a snapshot."""

    work = "the repair of a store"

    def set_up(self, stage: Stage) -> None:
        self.release_logs(stage, None)
        self.member.stop()
        stage.forgetful.add(self.member.name)
        shutil.rmtree(store_home(self.member.config))
        for path in Path(self.member.config.snapshot_dir()).glob("*.checkpoint"):
            overwrite(path, 100, b"damaged")


class LogRepair(InterruptedWork):
    """A member waits for a leader before it replaces its unusable log. It has no vote, so three members are too few."""

    work = "the repair of a log"

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        stage.forgetful.add(self.member.name)
        overwrite(max(Path(self.member.config.wal_dir).glob("*.wal")), 20, b"damaged")

    def is_under_way(self) -> bool:
        return events(self.member, "damage found") > events(self.member, "damage repaired")

    def finish(self, stage: Stage) -> None:
        stage.expect(stage.wait(lambda: not self.is_under_way()), "the log was not repaired")


class Defragmentation(InterruptedWork):
    """All members keep defragmenting, so the work is under way at both the lost leader and the next one."""

    work = "a defragmentation"
    # Each defragmentation makes a client's snapshot start over.
    spared = (SnapshotReadRequest, DefragmentRequest)

    def prepare(self, cluster: Cluster) -> None:
        GrownStore(keys=20_000, value_bytes=0).prepare(cluster)

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        for name in stage.load.members:
            clients.keep_busy(name, DefragmentRequest())

    def is_under_way(self) -> bool:
        return metric(self.member, "etcd_disk_defrag_inflight") > 0
