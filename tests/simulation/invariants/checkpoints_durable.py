"""Checks that every checkpoint in use survives a power loss, and that the log continues from the latest one."""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.invariants.durable_member import (
    durable_checkpoint,
    durable_log,
    newest_checkpoint,
)
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.core.checkpoint.checkpoint_format import name_of
from zetcd.messages.raft import SnapshotMetadata
from zetcd.messages.snapshot import CheckpointMarked

_NAME = "checkpoints durable"


class CheckpointsDurable(Invariant):
    """Inspects a member's durable state whenever the member creates, fetches or marks a checkpoint."""

    def offered(self, node: Observed, snapshot: SnapshotMetadata) -> None:
        require(
            durable_checkpoint(node, name_of(snapshot)) is not None,
            _NAME,
            f"{node.name} counts on the checkpoint at {snapshot.index}, which is not on its disk",
        )

    def marked(self, node: Observed, message: CheckpointMarked) -> None:
        _can_restart(node)

    def removed(self, node: Observed) -> None:
        _can_restart(node)

    def power_lost(self, nodes: Sequence[Observed]) -> None:
        for node in nodes:
            _can_restart(node)


def _can_restart(node: Observed) -> None:
    log = durable_log(node)
    if not log.mark.index or node.owes:
        return
    newest = newest_checkpoint(node)
    index = 0 if newest is None else newest.snapshot.index
    require(
        index >= log.mark.index and log.first_index <= index + 1,
        _NAME,
        f"{node.name} has marked {log.mark.index} and its log begins at {log.first_index}, but its newest "
        f"checkpoint is at {index}",
    )
