"""The part of the raft actor that coordinates log truncation between the wal actor and the raft core.

1. The wal actor reports that a checkpoint mark is durable.
2. The raft core starts offering that checkpoint to peers.
3. The raft actor sends `LogRelease` to indicate which entries are no longer needed, and the wal actor deletes the
   segments that contain them.
4. The raft core drops the deleted entries.

This order ensures that a peer is never offered a snapshot if the entries after it are about to be deleted.
"""

from __future__ import annotations

from collections.abc import Callable

from zetcd.common.scalars import Index
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.snapshot import CheckpointMarked, LogRelease


class RaftLogRelease:
    """Keeps the raft core's log in sync with the log on disk. Can be used before the core is created."""

    def __init__(self, send_to_wal: Callable[[LogRelease], bool]) -> None:
        self._send = send_to_wal
        #: The wal actor's latest checkpoint mark, if the core has not processed it yet.
        self._marked: CheckpointMarked | None = None
        self._reported_index: Index = 0

    def marked(self, core: RawNode | None, marked: CheckpointMarked) -> None:
        """Handle a report from the wal actor that a checkpoint mark is durable or that segments were deleted."""
        self._marked = marked
        if core is not None:
            self.core_started(core)

    def core_started(self, core: RawNode) -> None:
        """Pass the latest checkpoint mark to the new core, and tell the wal actor which entries it can delete."""
        if self._marked is not None:
            core.snapshot_available(self._marked.snapshot)
            self.compact(core)
        self.notify_wal(core)

    def compact(self, core: RawNode) -> None:
        """Compact the core's log to match the log on disk, but drop only entries known to have been applied."""
        if self._marked is None:
            return
        index = self._marked.first_index - 1
        if core.compact(index) >= index:
            self._marked = None

    def notify_wal(self, core: RawNode) -> None:
        """Notify the wal actor when more of the log becomes safe to delete."""
        index = core.release_index()
        if index > self._reported_index and self._send(LogRelease(index)):
            self._reported_index = index
