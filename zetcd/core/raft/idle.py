"""Computes how many ticks an idle member's raft actor can sleep before it has work to do."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from zetcd.common.scalars import Ticks
    from zetcd.core.raft.raft import Raft


def idle_ticks(r: Raft) -> Ticks:
    """Return how many ticks can pass before a heartbeat or election is due, or 0 if any work is in progress."""
    if not _is_idle(r) or r.suspicion.closed_leader:
        return 0
    options = r.options
    if r.is_leader:
        until_heartbeat = options.heartbeat_ticks - r.heartbeat_elapsed
        due = min(until_heartbeat, options.election_ticks - r.election_elapsed)
    else:
        # On a follower, the next heartbeat normally arrives before this deadline.
        due = min(options.heartbeat_ticks + 2, r.election_timeout - r.election_elapsed)
    return max(0, due - 1)


def _is_idle(r: Raft) -> bool:
    last, disk = r.log.last_index, r.persistence
    if r.log.applied < last or disk.confirmed_count < disk.submitted_count:
        return False
    if not r.leader or r.log_identity.is_recovering or r.transferee or r.read_only.round_id:
        return False
    return all(min(each.match_index, each.sent_commit) >= last for each in r.progress.values())
