"""Obtains a snapshot for a member that still has its log, but has no store and no usable checkpoint.

A member that has lost only its store still has all of its votes and entries, so it continues to vote, acknowledge
entries and track membership changes. However, it sends nothing to the apply actor (`applying`) and is unfit to lead::

    leader                                          member whose checkpoint at 700 is damaged
    Heartbeat                ────────────────────►
                             ◄──────────────────── HeartbeatResp wanted_snapshot=700
    makes a checkpoint, if its newest is older
    InstallSnapshot at 900   ────────────────────►  fetches it; apply loads it, and continues with entry 901

The leader does not change the member's `Progress`, so log replication continues during the transfer.

A member whose log may hold a wrong entry uses the same exchange (`zetcd.actors.repair.suspect_log`), but ignores offers
until a comparison has confirmed the sender's store at or after the snapshot's index.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import membership, old_logs
from zetcd.messages.raft import InstallSnapshot

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import SnapshotMetadata


def load_or_request(r: Raft, snapshot: SnapshotMetadata, missing_index: Index) -> None:
    """Have the apply actor load the local ``snapshot``.

    If that snapshot is missing, request one from the leader.
    """
    if 0 < missing_index <= snapshot.index:
        r.applying.wanted_snapshot = snapshot.index
        r.applying.snapshot_to_load = None
    else:
        r.applying.snapshot_to_load = snapshot
    r.log.applying = snapshot.index


def skip_suspect_entries(r: Raft, suspect_index: Index) -> None:
    """Request a snapshot if the store would otherwise be built from entries that may be wrong.

    The member's own checkpoints from ``suspect_index`` on have been moved aside, so a store that has reached this index
    came from a snapshot.
    """
    tracker = r.applying
    tracker.is_log_suspect = r.log.applied < suspect_index
    if tracker.is_log_suspect:
        tracker.wanted_snapshot = max(tracker.wanted_snapshot, suspect_index, r.log.committed)


def is_wanted(r: Raft, snapshot: SnapshotMetadata, sender: NodeID = 0) -> bool:
    """Return whether the apply actor is waiting for a snapshot and can use the one that ``sender`` offers."""
    comparison = r.applying.comparison
    is_confirmed = comparison is not None and comparison.confirms(sender, snapshot.index)
    if r.applying.is_log_suspect and not is_confirmed:
        return False
    return 0 < r.applying.wanted_snapshot <= snapshot.index


def load(r: Raft, snapshot: SnapshotMetadata) -> None:
    """Have the apply actor load a fetched snapshot whose index is already committed in the log."""
    r.applying.wanted_snapshot = 0
    r.applying.forget_read()
    r.applying.snapshot_to_load = snapshot
    r.log.applying = snapshot.index
    if r.conf_index < snapshot.index:
        r.conf_index = snapshot.index
        membership.switch_to(r, snapshot.conf_state)


def has_no_snapshot_source(r: Raft) -> bool:
    """Return whether the apply actor needs a snapshot, but there is no other voter to send one."""
    is_current = r.log.applying >= r.log.committed and not membership.uncommitted_changes(r)
    return r.applying.wanted_snapshot != 0 and r.is_sole_voter and is_current


def offer(r: Raft) -> None:
    """Offer the latest snapshot to each waiting peer that can use it. This runs once per election timeout."""
    snapshot = r.snapshot
    if snapshot is None or r.applying.wanted_snapshot:
        return
    for peer, progress in r.progress.items():
        if progress.recent_active and 0 < progress.wanted_snapshot <= snapshot.index:
            known = old_logs.known_logs(r)
            r.messages.append(InstallSnapshot(r.node_id, peer, r.term, snapshot, known_logs=known))


def checkpoint_due(r: Raft) -> Index:
    """Return the minimum index of a new snapshot that this leader must create for its peers, or 0 if none."""
    wanted = max([0, *[each.wanted_snapshot for each in r.progress.values()]])
    return wanted if r.snapshot is None or r.snapshot.index < wanted else 0
