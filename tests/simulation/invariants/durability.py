"""Checks that every acknowledged write would survive on a majority of disks if all nodes lost power."""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.invariants.committed_immutable import CommittedImmutable
from tests.simulation.invariants.durable_member import durable_log, newest_checkpoint
from tests.simulation.invariants.invariant import Invariant, Observed, require
from tests.simulation.invariants.reference import Reference
from zetcd.common.scalars import Index, Term
from zetcd.core.mvcc.state import load_state
from zetcd.core.raft.quorum import has_majority


class Durability(Invariant):
    """Tracks the highest acknowledged index, and checks it against the disks' state after a power loss."""

    def __init__(self, committed: CommittedImmutable, reference: Reference) -> None:
        self._committed = committed
        self._reference = reference
        self._acknowledged: Index = 0

    def acknowledged(self, batch: bytes) -> None:
        index = self._committed.index_of.get(batch)
        require(index is not None, "durability", "a batch was answered that is not committed")
        assert index is not None
        self._acknowledged = max(self._acknowledged, index)

    def power_lost(self, nodes: Sequence[Observed]) -> None:
        index = self._acknowledged
        if not index:
            return
        term = self._committed.entries[index].term
        holders = [node.node_id for node in nodes if _holds(node, index, term)]
        # The leader that committed the entry may not have passed the latest membership change to its apply actor yet,
        # so accept either membership.
        confs = self._reference.conf_states
        require(
            any(has_majority(conf.voters, holders) for conf in confs),
            "durability",
            f"the acknowledged entry {index} is durable at {holders} only, of {confs}",
        )

    def finish(self, nodes: Sequence[Observed]) -> None:
        for node in nodes:
            with node.store.read() as transaction:
                applied = load_state(transaction).consistent_index
            require(
                applied >= self._acknowledged,
                "durability",
                f"{node.name} has applied {applied}, acknowledged was {self._acknowledged}",
            )


def _holds(node: Observed, index: Index, term: Term) -> bool:
    """Return whether an entry is in the durable log, or in a durable checkpoint that is marked in the log.

    A member that lost its disk also counts, because it may have had the entry and cannot vote until it has recovered
    it. So does a member that lost part of its data, because it is required to recover that data and the other members
    were ahead of it.
    """
    log = durable_log(node)
    if node.owes or (node.has_lost_disk and log.is_recovering):
        return True
    if log.term_of(index) == term:
        return True
    if index > log.mark.index:
        return False
    newest = newest_checkpoint(node)
    return newest is not None and newest.snapshot.index >= log.mark.index
