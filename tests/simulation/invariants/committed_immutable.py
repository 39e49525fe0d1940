"""Checks that all members commit the same entry at each index, and that it never changes afterward."""

from __future__ import annotations

from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index
from zetcd.messages.raft import LogEntry
from zetcd.messages.storage import StorageApply


class CommittedImmutable(Invariant):
    """Records the committed log, which other invariants also use."""

    def __init__(self) -> None:
        self.entries: dict[Index, LogEntry] = {}
        #: Maps each encoded batch to its log index. The encoding is unique because it includes the origin and the batch
        #: id.
        self.index_of: dict[bytes, Index] = {}

    def commit(self, node: Observed, message: StorageApply) -> None:
        for entry in message.entries:
            known = self.entries.setdefault(entry.index, entry)
            if known is entry:
                if entry.data:
                    self.index_of.setdefault(entry.data, entry.index)
                continue
            require(
                known == entry,
                "committed immutable",
                f"entry {entry.index} was committed in term {known.term}, "
                f"{node.name} now has one of term {entry.term}",
            )
