"""Explains that this member's log lacks entries that it had acknowledged, and how to re-join."""

from __future__ import annotations

from zetcd.raft.raw_node import RawNode


def how_to_rejoin(core: RawNode) -> str:
    """Return what `LogLost` says, once ``core`` has found that its log lacks something."""
    return (
        f"this member has acknowledged entries up to index {core.lost_index}, but its log does not have "
        f"them: the data directory was lost, or is an old copy. To re-join: remove member "
        f"{core.node_id:x} from the cluster, move its data directory away, and add the member "
        f"again with an empty data directory"
    )
