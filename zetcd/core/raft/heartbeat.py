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
    log_id, index = recovery.admission(r, peer, progress)
    if known is None:
        known = old_logs.known_logs_for(r, progress)
    r.messages.append(
        Heartbeat(
            r.node_id,
            peer,
            r.term,
            commit=commit,
            read_context=r.read_only.round_id,
            admitted_log_id=log_id,
            admitted_index=index,
            admits_logs=True,
            known_logs=known,
            probe_index=r.fitness.probe_index,
            accepts_bound=True,
        )
    )
    progress.sent_commit = max(progress.sent_commit, commit)
