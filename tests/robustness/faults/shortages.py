"""Faults that deny one member threads, descriptors or memory during some work (row 25 of the fault table)."""

from __future__ import annotations

import contextlib
import re
import ssl
import sys
import time
import urllib.request
from typing import Final

from bench.systems.member import MemberProcess
from tests import crashes
from tests.ports import free_ports
from tests.rig.cluster import Cluster
from tests.rig.node import Node
from tests.robustness.faults import kernel_limits
from tests.robustness.faults.fault import Stage
from tests.robustness.faults.leader_loss import PATIENT_GATEWAY
from tests.robustness.faults.snapshots import SMALL_SEGMENTS, NeedsSnapshot, events, throttled
from tests.robustness.patient_clients import PatientClients
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ExitCode, ZetcdError
from zetcd.messages.cluster import DefragmentRequest, MoveLeaderRequest, SnapshotReadRequest
from zetcd.messages.kv import PutRequest, TxnRequest

RESOURCES: Final = {
    "threads": kernel_limits.few_threads,
    "descriptors": kernel_limits.few_descriptors,
    "memory": kernel_limits.little_memory,
}
#: The member first gets nothing, and then a little, so that an operation can also fail halfway.
_TOTAL_SECONDS: Final = 3.0
_PARTIAL_SECONDS: Final = 2.0
#: The systemd unit does not restart a member after these.
_FINAL_CODES: Final = (
    *(ExitCode.OK, ExitCode.USAGE, ExitCode.CONFIG),
    *(ExitCode.CORRUPTION, ExitCode.DATA_DIR, ExitCode.REMOVED),
)
_DAMAGE: Final = re.compile(r".*(?:damage found|is damaged|repairing).*")
_SMALL_SEGMENTS: Final = SMALL_SEGMENTS.replace("[gateway]\n", PATIENT_GATEWAY)
#: Grows the log, but not the store.
_PADDING: Final = TxnRequest(failure=(PutRequest(b"bulk/never", bytes(3000)),))


class Shortage(NeedsSnapshot):
    """A member with TLS and an archiver lacks a resource while it only serves. Subclasses add other work."""

    row = 25
    slowdown = 5
    spared = (SnapshotReadRequest, DefragmentRequest)
    work = "serves"
    #: The resources whose lack must fail no call and end no process.
    harmless: tuple[str, ...] = ("threads", "descriptors")
    extra = PATIENT_GATEWAY
    has_many_checkpoints = False
    has_snapshot_port = False
    has_peer_tls = True
    member: Node

    def __init__(self, resource: str) -> None:
        self.name = f"shortage: no {resource} while a member {self.work}"
        self._resource = resource
        if resource not in self.harmless:
            self.expected_log = ("Traceback (most recent", "MemoryError")

    def missing(self) -> str:
        return kernel_limits.threads_missing() if self._resource == "threads" else ""

    def equip(self, node: Node) -> None:
        super().equip(node)
        if node.number == 0:
            # The workload's clients have no TLS, so this listener makes the gateway follow its certificates.
            self._metrics_url = f"https://{node.host}:{free_ports(1)[0]}"
            node.parameters += f'listen-metrics-urls = ["{self._metrics_url}"]\n'
            node.parameters += "client-transport-security.auto-tls = true\n"

    def prepare(self, cluster: Cluster) -> None:
        member = self.member = cluster.nodes[0]
        archive = member.directory / "archive"
        archive.mkdir()
        command = ["-m", "zetcd", "backup", "run", member.config_path, "--to", archive]
        log = member.directory / "archiver.log"
        self.resources.enter_context(MemberProcess([sys.executable, *command], log))
        member.wait_settled()
        wait_until(lambda: (status := member.status()) and status.archive, "the archiver runs")

    def inject(self, stage: Stage) -> None:
        member = self.member
        self._expect_crashes()
        self.set_up(stage)
        with contextlib.closing(PatientClients(b"patient/")) as clients:
            for node in stage.cluster.running:
                clients.attend(node)
            names = [each.name for each in stage.cluster.running]
            wait_until(lambda: clients.have_written(names, 0.0), "all connections are open")
            began = time.monotonic()
            self.begin(stage, clients)
            self._deny(stage)
            self._recover(stage)
            stage.complaints += clients.finish(stage.cluster.nodes[1].name)
            failed = [f"{each}: {each.error}" for each in clients.failures([member.name], began)]
        deaths = events(member, "actor died")
        stage.note(f"{len(failed)} calls failed, {deaths} actors died")
        if self._resource in self.harmless:
            stage.expect(not failed, f"calls failed on open connections: {failed[:3]}")
            stage.expect(not deaths, f"{deaths} actors died")

    def set_up(self, stage: Stage) -> None:
        """Give the member its role."""
        stage.cluster.move_leader(stage.rng.choice(stage.cluster.nodes[:2]))

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        """Start the work that the shortage interrupts."""

    def during(self, stage: Stage) -> None:
        """Start more work, once a limit is in force."""

    def _expect_crashes(self) -> None:
        if self._resource == "memory":
            # The interpreter and the libraries report a failed allocation in many ways.
            crashes.expect(re.escape(str(self.member.config_path)))
        elif self._resource not in self.harmless:
            # libzmq aborts if it cannot start.
            crashes.expect(f"{self.member.name} died of SIGABRT|Too many open files")

    def _deny(self, stage: Stage) -> None:
        for spare, seconds in ((0, _TOTAL_SECONDS), (stage.rng.randint(1, 2), _PARTIAL_SECONDS)):
            with RESOURCES[self._resource](self.member.processes, spare):
                stage.strikes += not self.member.has_ended
                self.during(stage)
                stage.hold(seconds)

    def _recover(self, stage: Stage) -> None:
        """Wait until the member is whole or has exited, and then do what its unit would do."""
        member = self.member
        began = time.monotonic()
        has_settled = stage.wait(lambda: member.has_ended or self._is_whole())
        stage.expect(has_settled, "the member neither serves nor exits")
        stage.note(f"settled after {time.monotonic() - began:.1f} s")
        if member.has_ended:
            code = member.wait_exit([])
            stage.note(f"exit code {code}")
            is_allowed = code not in _FINAL_CODES and self._resource not in self.harmless
            stage.expect(is_allowed, f"the member ended with {code}")
            member.start_serving()

    def _is_whole(self) -> bool:
        """Return whether both gateways accept new connections, and the supervisor reports every actor as ready."""
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        url = f"{self._metrics_url}/metrics"
        with contextlib.suppress(OSError, ZetcdError):
            with Client(self.member.endpoint, timeout=1.0) as client:
                client.put(b"patient/whole", b"")
            with urllib.request.urlopen(url, timeout=2.0, context=context) as response:
                ready = re.findall(rb"\nzetcd_actor_ready\S+ (\d)", response.read())
            return set(ready) == {b"1"}
        return False

    def heal(self, stage: Stage) -> None:
        self.clean_up()

    def after_stop(self, stage: Stage) -> None:
        log = self.member.log()
        blamed = [line for line in log.splitlines() if _DAMAGE.match(line)]
        stage.expect(not blamed, f"sound files were called damaged: {blamed[:2]}")
        stage.expect("SIGTERM" in log, "the member no longer writes its log")


class SegmentShortage(Shortage):
    """The log switches to a new segment several times a second."""

    work = "switches a segment"
    extra = _SMALL_SEGMENTS

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        clients.keep_busy(stage.cluster.nodes[1].name, _PADDING)


class CheckpointShortage(SegmentShortage):
    """The member writes a checkpoint about once a second, and deletes the segments that it covers."""

    work = "writes a checkpoint"
    harmless = ("threads",)
    has_many_checkpoints = True


class DefragmentationShortage(Shortage):
    """The member keeps replacing its store, which all readers must then open again."""

    work = "defragments"
    harmless = ("threads",)

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        clients.keep_busy(self.member.name, DefragmentRequest())
        stage.hold(stage.rng.uniform(0.1, 0.5))


class CatchUpShortage(Shortage):
    """The member fetches a snapshot, and must restart its apply actor to install it."""

    work = "catches up"
    harmless = ()
    extra = _SMALL_SEGMENTS
    has_many_checkpoints = True
    snapshot = throttled(1 << 20, keeps_one=True)

    def set_up(self, stage: Stage) -> None:
        self.member.stop()
        self.release_logs(stage, self.member)

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        self.member.start()
        wait_until(lambda: events(self.member, "fetching a snapshot"), "the transfer has begun")


class LeaderChangeShortage(Shortage):
    """The member gives up the leadership or takes it over."""

    work = "changes its leader"
    harmless = ("threads",)

    def begin(self, stage: Stage, clients: PatientClients) -> None:
        self._clients = clients
        self._leader = stage.cluster.leader()

    def during(self, stage: Stage) -> None:
        target = stage.cluster.nodes[1] if self._leader is self.member else self.member
        self._clients.send(self._leader.name, MoveLeaderRequest(target.config.member_id()))
        self._leader = target


WORKS: Final = (
    Shortage,
    SegmentShortage,
    CheckpointShortage,
    DefragmentationShortage,
    CatchUpShortage,
    LeaderChangeShortage,
)
