"""Sends the heartbeats that maintain leadership. Heartbeats never wait for disk I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import divergence, old_logs, recovery
from zetcd.messages.raft import Heartbeat

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import KnownLogs


def broadcast_heartbeat(r: Raft) -> None:
    """Send a heartbeat to every peer. This also retransmits any ReadIndex round that is in progress."""
    divergence.store_terms(r, divergence.term_starts(r), r.log.committed)
    known = old_logs.known_logs(r)
    for peer in r.progress:
        send_heartbeat(r, peer, known)


def send_heartbeat(r: Raft, peer: NodeID, known: KnownLogs | None = None) -> None:
    """Send a heartbeat to a single peer."""
    progress = r.progress[peer]
    # Cap the commit index at the peer's match index, because a heartbeat may overtake the entries.
    commit = min(progress.match_index, r.log.committed)
    admitted = recovery.admission(r, peer, progress)
    if known is None:
        known = old_logs.known_logs_for(r, progress)
    round_id = r.read_only.round_id
    probe = r.fitness.probe_index
    r.messages.append(
        Heartbeat(
            r.node_id, peer, r.term, commit, round_id, *admitted, True, 0, 0, known, probe, True
        )
    )
    progress.sent_commit = max(progress.sent_commit, commit)
