"""Defines the events that invariants can observe, and dispatches each event to all invariants."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from tests.doubles.backend import MemoryBackend
from tests.doubles.files import MemoryFileSystem
from tests.simulation.history import Call
from tests.simulation.world import Violation
from zetcd.common.scalars import Index, NodeID
from zetcd.config import Config
from zetcd.core.apply import Applier
from zetcd.gateway.pending import Pending
from zetcd.messages.node import LeaderInfo, LeaderRequest, Propose
from zetcd.messages.raft import PeerMessage, SnapshotMetadata
from zetcd.messages.snapshot import CheckpointMarked
from zetcd.messages.storage import StorageAppend, StorageApply, WalState
from zetcd.runtime.files.log_storage import LogOptions


class Observed(Protocol):
    """The view of a node that is available to invariants."""

    name: str
    node_id: NodeID
    disk: MemoryFileSystem
    config: Config
    has_lost_disk: bool
    owes: Index

    @property
    def store(self) -> MemoryBackend: ...

    def log_options(self) -> LogOptions: ...


class Invariant:
    """Base class for cluster invariants. Subclasses override the hooks they need and raise `Violation`."""

    def append(self, node: Observed, message: StorageAppend) -> None:
        """Observe the raft actor asking the wal actor to persist data."""

    def commit(self, node: Observed, message: StorageApply) -> None:
        """Observe the raft actor passing committed entries to the apply actor."""

    def leader(self, node: Observed, message: LeaderInfo) -> None:
        """Observe the raft actor announcing the current leader."""

    def recovered(self, node: Observed, message: WalState) -> None:
        """Observe the wal actor reporting the recovered log to a newly started raft actor."""

    def offered(self, node: Observed, snapshot: SnapshotMetadata) -> None:
        """Observe a newly created or fetched checkpoint being announced as ready for use."""

    def marked(self, node: Observed, message: CheckpointMarked) -> None:
        """Observe the wal actor reporting a durable checkpoint mark and the first index remaining in the log."""

    def removed(self, node: Observed) -> None:
        """Observe a file removal, before anything other than the parent directory has been synced."""

    def sent(self, node: Observed, message: PeerMessage) -> None:
        """Observe a node sending a Raft message."""

    def applied(self, node: Observed, applier: Applier) -> None:
        """Observe the apply actor after each pass through its loop."""

    def proposed(self, message: Propose, requests: Sequence[Pending]) -> None:
        """Observe a gateway proposing a batch. ``requests`` is empty if it runs the released version."""

    def acknowledged(self, batch: bytes) -> None:
        """Observe a gateway receiving the results of a batch."""

    def called(self, call: Call) -> None:
        """Observe a client sending a request."""

    def answered(self, call: Call) -> None:
        """Observe the completion of a client call, whatever its outcome."""

    def asked_leader(self, node: Observed, message: LeaderRequest) -> None:
        """Observe a gateway sending lease requests to the leader's lessor."""

    def read_confirmed(self, asked_at: int, index: Index) -> None:
        """Observe a gateway receiving ``index`` as the read index that it requested at the given step."""

    def disk_lost(self, node: Observed) -> None:
        """Observe a node losing the entire contents of its disk."""

    def power_lost(self, nodes: Sequence[Observed]) -> None:
        """Check the invariant as if all nodes lost power at this moment."""

    def finish(self, nodes: Sequence[Observed]) -> None:
        """Run the final checks once the cluster has converged and is idle."""


class Invariants(Invariant):
    """Dispatches each event to all invariants."""

    def __init__(self, invariants: Sequence[Invariant]) -> None:
        """Register ``invariants``, skipping the hooks that they do not override."""
        self._all = tuple(invariants)
        self._append = [i.append for i in self._all if type(i).append is not Invariant.append]
        self._commit = [i.commit for i in self._all if type(i).commit is not Invariant.commit]
        self._sent = [i.sent for i in self._all if type(i).sent is not Invariant.sent]
        self._called = [i.called for i in self._all if type(i).called is not Invariant.called]
        self._answered = [
            i.answered for i in self._all if type(i).answered is not Invariant.answered
        ]
        self._applied = [i.applied for i in self._all if type(i).applied is not Invariant.applied]

    def append(self, node: Observed, message: StorageAppend) -> None:
        for each in self._append:
            each(node, message)

    def commit(self, node: Observed, message: StorageApply) -> None:
        for each in self._commit:
            each(node, message)

    def sent(self, node: Observed, message: PeerMessage) -> None:
        for each in self._sent:
            each(node, message)

    def applied(self, node: Observed, applier: Applier) -> None:
        for each in self._applied:
            each(node, applier)

    def called(self, call: Call) -> None:
        for each in self._called:
            each(call)

    def answered(self, call: Call) -> None:
        for each in self._answered:
            each(call)

    def asked_leader(self, node: Observed, message: LeaderRequest) -> None:
        for each in self._all:
            each.asked_leader(node, message)

    def offered(self, node: Observed, snapshot: SnapshotMetadata) -> None:
        for each in self._all:
            each.offered(node, snapshot)

    def marked(self, node: Observed, message: CheckpointMarked) -> None:
        for each in self._all:
            each.marked(node, message)

    def removed(self, node: Observed) -> None:
        for each in self._all:
            each.removed(node)

    def leader(self, node: Observed, message: LeaderInfo) -> None:
        for each in self._all:
            each.leader(node, message)

    def recovered(self, node: Observed, message: WalState) -> None:
        for each in self._all:
            each.recovered(node, message)

    def proposed(self, message: Propose, requests: Sequence[Pending]) -> None:
        for each in self._all:
            each.proposed(message, requests)

    def acknowledged(self, batch: bytes) -> None:
        for each in self._all:
            each.acknowledged(batch)

    def read_confirmed(self, asked_at: int, index: Index) -> None:
        for each in self._all:
            each.read_confirmed(asked_at, index)

    def disk_lost(self, node: Observed) -> None:
        for each in self._all:
            each.disk_lost(node)

    def power_lost(self, nodes: Sequence[Observed]) -> None:
        for each in self._all:
            each.power_lost(nodes)

    def finish(self, nodes: Sequence[Observed]) -> None:
        for each in self._all:
            each.finish(nodes)


def require(holds: bool, name: str, text: str) -> None:
    """Raise a violation of the invariant ``name`` if the condition is false."""
    if not holds:
        raise Violation(f"{name}: {text}")
