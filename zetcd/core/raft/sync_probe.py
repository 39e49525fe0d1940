"""Finds out which voters can sync to disk before a leader gives up leadership.

An election needs a majority of working disks, and a member cannot detect a stalled disk until it has something to
write. The leader therefore appends an empty entry, the *probe*. If the probe commits, a majority can sync.

A leader with a stalled disk cannot deliver the probe to a follower that first needs old entries or a snapshot from that
disk. Heartbeats therefore announce the probe, and a follower that lacks it tests its disk with another write::

    leader with a stalled disk                      follower that is far behind
    Heartbeat probe_index=900 ───────────────────►  writes its log id again
                              ◄───────────────────  HeartbeatResp has_backlog=True
    Heartbeat probe_index=900 ───────────────────►  the write has been synced
                              ◄───────────────────  HeartbeatResp has_backlog=False
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from zetcd.core.raft import fitness, membership, proposal, quorum
from zetcd.core.raft.progress import ProgressState
from zetcd.messages.raft import EntryType

if TYPE_CHECKING:
    from zetcd.common.scalars import Index
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft


def start(r: Raft) -> None:
    """Append a probe, unless the leader is already waiting for one."""
    own = r.fitness
    if not own.probe_index:
        proposal.append_entries(r, ((EntryType.NORMAL, b""),))
        own.probe_index = r.log.last_index
        own.probed_at = own.now


def is_sync_pending(r: Raft, probe_index: Index) -> bool:
    """Start one write for each announced probe that this follower lacks, and return whether it is still pending."""
    if probe_index <= r.log.agreed or not can_rewrite_log_id(r):
        return False
    if probe_index > r.fitness.announced_index:
        r.fitness.announced_index = probe_index
        rewrite_log_id(r)
    return not r.persistence.is_state_durable(r)


def can_rewrite_log_id(r: Raft) -> bool:
    """Return whether the log has an id. Release 0.1.0 created none, and could not read the record after a rollback."""
    return r.log_identity.id != 0


def rewrite_log_id(r: Raft) -> None:
    """Cause a sync. Unlike an unchanged hard state, a new `LogIdentity` object is always written."""
    r.log_identity = replace(r.log_identity)


def needs_leader_disk(r: Raft, progress: Progress) -> bool:
    """Return whether a peer needs a snapshot or entries that the leader no longer has in memory."""
    return progress.state is ProgressState.SNAPSHOT or progress.next_index < r.log.tail.first_index


def blocks_commits(r: Raft) -> bool:
    """Return whether commits wait for the leader's disk, because a follower cannot catch up without that disk.

    A leader normally rides out a stall by committing through its followers. Here, waiting would only prolong an outage.
    """
    if fitness.unstable_ticks(r) <= 2 * r.options.election_ticks:
        return False
    current = [
        peer
        for peer, each in r.progress.items()
        if each.recent_active and not needs_leader_disk(r, each)
    ]
    is_any_late = any(
        each.recent_active and needs_leader_disk(r, each) for each in r.progress.values()
    )
    return is_any_late and not quorum.has_majority(r.conf.voters, current)


def is_own_disk_stalled(r: Raft) -> bool:
    """Return whether the leader has synced nothing since two election timeouts before the probe.

    If all disks are equally slow, the others often sync the probe first, but an election would gain nothing.
    """
    return r.fitness.probed_at - r.fitness.confirmed_at >= 2 * r.options.election_ticks


def can_others_elect(r: Raft) -> bool:
    """Return whether the probe is overdue, although the other voters that have synced form a majority."""
    # By this time, a peer that understands the announcement has responded to it.
    due = r.fitness.probed_at + r.options.election_ticks
    if r.fitness.now < due or r.node_id in membership.remaining_voter_pair(r):
        return False
    synced = [
        peer
        for peer, progress in r.progress.items()
        if progress.recent_active
        and not progress.recovering_log_id
        and (
            progress.match_index >= r.fitness.probe_index
            or (needs_leader_disk(r, progress) and progress.no_backlog_at >= due)
        )
    ]
    return quorum.has_majority(r.conf.voters, synced)
