"""Checks that a member's applied index and revision never decrease unless its store is lost.

Indexes and revisions must also never be reused.
"""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index, NodeID, Revision
from zetcd.core.apply import Applier


class MonotonicRevisions(Invariant):
    """Tracks each store's progress and the revision that corresponds to each index."""

    def __init__(self) -> None:
        self._last: dict[NodeID, tuple[MemoryBackend, Index, Revision]] = {}
        self._revisions: dict[Index, Revision] = {}

    def applied(self, node: Observed, applier: Applier) -> None:
        index, revision = applier.state.consistent_index, applier.state.current_revision
        last = self._last.get(node.node_id)
        if last is not None and last[0] is node.store:
            require(
                index >= last[1] and revision >= last[2],
                "monotonic revisions",
                f"{node.name} went from {last[1:]} back to {(index, revision)}",
            )
        self._last[node.node_id] = (node.store, index, revision)
        known = self._revisions.setdefault(index, revision)
        require(
            known == revision,
            "monotonic revisions",
            f"index {index} led to revision {known}, at {node.name} to {revision}",
        )
