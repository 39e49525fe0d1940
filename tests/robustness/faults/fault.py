"""Adds to the rig's faults what a round needs: a workload, the members' settings, and what the checkers may excuse."""

from __future__ import annotations

import time
from bisect import bisect_left
from dataclasses import dataclass, field
from functools import cached_property

from tests.ports import free_ports
from tests.rig import faults
from tests.rig.bystanders import Bystanders
from tests.rig.conditions import PeerTls
from tests.rig.faults import RECOVERY_SECONDS_MAX
from tests.rig.node import Node
from tests.rig.proxy import Proxies
from tests.rig.systems import release, release_missing
from tests.robustness.history import Operation, Outcome
from tests.robustness.load import Load

#: Raises the restart limit. Otherwise, killing actors repeatedly would make the member shut down.
MANY_RESTARTS = "[supervisor]\nrestarts-max = 100\n"
STORE_ON_DISK = '[apply]\nstore-location = "disk"\n'


def small_segments(segment_bytes: int, request_bytes: int, batch_bytes: int = 4096) -> str:
    """Return the settings for a log that soon switches segments. Requests must be limited to fit in them."""
    return (
        f"max-request-bytes = {request_bytes}\n[gateway]\nbatch-bytes-max = {batch_bytes}\n"
        f"[wal]\nsegment-bytes = {segment_bytes}\n"
    )


@dataclass(kw_only=True)
class Stage(faults.Stage):
    """The state of a running round."""

    load: Load
    bystanders: Bystanders
    #: The time at which each wiped member was started on an empty disk.
    emptied: dict[str, float] = field(default_factory=dict)
    #: The periods during which a store was damaged, as (member, start time, end time).
    damaged_stores: list[tuple[str, float, float]] = field(default_factory=list)
    #: If nonzero, writes acknowledged before this time are allowed to be lost, because no protocol could prevent it.
    history_begins: float = 0.0

    def forget_history(self) -> None:
        """Restrict checking to linearizable calls that start from now on. All members must be stopped."""
        self.history_begins = time.monotonic()

    def start_bystanders(self) -> None:
        self.bystanders.attend({node.name: node.client_url for node in self.cluster.nodes})

    def hold(self, seconds: float) -> None:
        super().hold(seconds)
        self.load.assert_well()

    def wait_writes(self, count: int, what: str, seconds: float = RECOVERY_SECONDS_MAX) -> float:
        """Wait until ``count`` writes that the steady clients send from now on are acknowledged."""
        began = time.monotonic()

        def are_written() -> bool:
            return sum(each.is_ok for each in self.writes_since(began)) >= count

        self.expect(self.wait(are_written, seconds), f"no writes {what}")
        return time.monotonic() - began

    def wait_writes_at(self, name: str, what: str, count: int = 5) -> None:
        """Wait until one member has acknowledged ``count`` more writes. A timeout is recorded as a violation."""
        goal = self.load.writes_at(name) + count
        self.expect(
            self.wait(lambda: self.load.writes_at(name) >= goal), f"no writes at {name} {what}"
        )

    def writes_since(self, moment: float) -> list[Operation]:
        """Return the writes that the steady clients have sent since ``moment``."""
        operations = self.load.history.operations
        first = bisect_left(operations, moment, key=lambda each: each.invoked)
        return [each for each in operations[first:] if each.is_mutation and each.is_steady]

    def expect_others_unharmed(self, victim: Node, since: float) -> None:
        """Report a violation if a write sent after ``since`` failed on any member other than the victim."""
        failed = [
            each
            for each in self.writes_since(since)
            if each.member not in ("", victim.name)
            and each.outcome in (Outcome.REFUSED, Outcome.UNKNOWN)
        ]
        self.expect(not failed, f"{len(failed)} writes failed at other members: {failed[:2]}")


class Fault(faults.Fault):
    """One row of the fault table. Its attributes describe the cluster and the workload of its round."""

    #: The fault's row in the table in ``tests/robustness/README.md``.
    row: int = 0
    #: Log messages that the fault is expected to cause and that do not indicate a bug.
    expected_log: tuple[str, ...] = ()
    #: The names of checkers to skip because the fault breaks their assumptions. This is noted in the summary table.
    exempt: tuple[str, ...] = ()
    #: Whether the fault requires the varied clients because the steady clients alone would reveal little.
    needs_varied_clients: bool = False
    #: Request types that the varied clients do not send while this fault is being tested.
    spared: tuple[type, ...] = ()
    #: A multiplier for the steady clients' pauses between requests.
    slowdown: int = 1

    size: int = 3
    #: The earlier release that the members start with, if any. Such a cluster has no bystanders.
    release: str = ""
    #: Lines added to every member's configuration. Any sections must come last.
    extra: str = ""
    #: Lines for the ``[snapshot]`` section.
    snapshot: str = ""
    #: Whether to write a checkpoint about once a second, so that faults overlap with checkpoints and members restart
    #: from them.
    has_many_checkpoints: bool = True
    #: Whether snapshots have their own port, rather than sharing the peer port.
    has_snapshot_port: bool = True
    has_peer_tls: bool = False
    #: Whether the traffic between the members passes through `proxies`.
    is_proxied: bool = False

    @cached_property
    def proxies(self) -> Proxies:
        return Proxies()

    def parts(self) -> list[faults.Fault]:
        """Return the fault itself, followed by the faults of the rig that it relies on."""
        return [self, *[PeerTls()] * self.has_peer_tls, *[self.proxies] * self.is_proxied]

    def missing(self) -> str:
        return self.release and release_missing(self.release)

    def equip(self, node: Node) -> None:
        if self.release:
            node.system = release(self.release)
        node.snapshot_port = free_ports(1)[0] if self.has_snapshot_port else 0
        node.settings += f"[snapshot]\nport = {node.snapshot_port}\n{self.snapshot}"
        if self.has_many_checkpoints:
            node.parameters += "snapshot-count = 200\nsnapshot-catchup-entries = 100\n"
            node.settings += "log-bytes-min = 0\n"

    def inject(self, stage: Stage) -> None:
        """Inject the fault while the workload is running. By default, it strikes only in `after_stop`."""
        stage.hold(1.0)

    def heal(self, stage: Stage) -> None:
        stage.cluster.start_missing()

    def after_stop(self, stage: Stage) -> None:
        """Inspect or damage the members' files after the members have been stopped and checked."""


class Event(Fault):
    """One of the rig's events, under the workload and the checkers of a round."""

    def __init__(self, row: int, name: str, event: faults.Fault, extra: str = "") -> None:
        self.row, self.name, self._event, self.extra = row, name, event, extra

    def parts(self) -> list[faults.Fault]:
        return [*super().parts(), self._event]

    def inject(self, stage: Stage) -> None:
        self._event.inject(stage)
        stage.hold(1.0)

    def heal(self, stage: Stage) -> None:
        self._event.heal(stage)
