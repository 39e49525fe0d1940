"""Handles the leader's messages on a follower by appending entries, committing and installing snapshots."""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import (
    divergence,
    fitness,
    membership,
    old_logs,
    persistence,
    priority,
    recovery,
    refill,
    sync_probe,
)
from zetcd.core.raft.inflights import UNSYNCED_WINDOWS
from zetcd.messages.node import Role
from zetcd.messages.raft import AppendResp, HeartbeatResp, SnapshotFailed

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import Append, Heartbeat, InstallSnapshot, KnownLogs, SnapshotMetadata


def _acknowledge_leader(r: Raft, m: Append | Heartbeat | InstallSnapshot) -> None:
    """Accept the sender as the leader of this term. A candidate reverts to follower (Raft §5.2)."""
    # Two leaders in the same term mean that consensus is broken, for example because a member's data directory was
    # copied. Continuing would only spread the damage.
    assert r.role is not Role.LEADER, (
        f"member {m.sender:x} also claims to be the leader of term {m.term}"
    )
    r.become_follower(m.term, m.sender)
    r.election_elapsed = 0


def _merge_known_logs(r: Raft, leader: NodeID, known: KnownLogs, commit: Index) -> bool:
    """Merge the leader's `KnownLogs` record, and return False if it shows that this member has diverged."""
    divergence.check_terms(r, leader, known.terms, commit)
    if r.histories.state.divergence is not None:
        return False
    old_logs.merge_known_logs(r, known)
    return True


def handle_append(r: Raft, m: Append) -> None:
    """Append the leader's entries, or reject them with a hint about where the logs may match (Raft §5.3)."""
    if m.known_logs is not None and not _merge_known_logs(r, m.sender, m.known_logs, m.commit):
        return
    _acknowledge_leader(r, m)
    log = r.log
    options = r.options
    backlog_max = options.unstable_bytes_max + UNSYNCED_WINDOWS * options.inflight_bytes_max
    if log.unstable_bytes > backlog_max:
        # Drop the message if too much data is waiting to be synced. Flow control alone cannot prevent this, because
        # each new leader starts with an empty inflight window. Do not send a rejection, or the leader would immediately
        # resend everything.
        return
    if m.prev_index < log.committed:
        # This message is stale, since the logs are already known to match up to the commit index.
        if not divergence.refuses_append(r, m):
            _accept(r, m, log.committed)
        return
    last_new = log.try_merge(m.prev_index, m.prev_term, m.entries)
    if last_new is None:
        if divergence.refuses_append(r, m):
            return
        # Report the last entry that could match, so that the leader can skip an entire term at a time.
        hint_index, hint_term = log.find_conflict_by_term(m.prev_index, m.prev_term)
        refusal = AppendResp(
            r.node_id, m.sender, r.term, m.prev_index, rejected=True,
            hint_index=hint_index, hint_term=hint_term,
        )  # fmt: skip
        persistence.send_response(r, refusal)
        return
    # Commit only up to last_new, because later entries in this log may differ from the leader's.
    log.commit_to(min(m.commit, last_new))
    log.agreed = max(log.agreed, last_new)
    _accept(r, m, last_new)


def _accept(r: Raft, m: Append, index: Index) -> None:
    """Acknowledge entries up to ``index`` once they are durable, unless ``m`` only updates the commit index.

    A recovering member does not acknowledge entries, because its acknowledgments would count toward the quorum. It
    reports its progress in `HeartbeatResp` instead.
    """
    index = max(index, r.recovery_responses.admitted_index)
    if not m.is_commit_update and not r.log_identity.is_recovering:
        persistence.send_accepted(r, AppendResp(r.node_id, m.sender, r.term, index))


def handle_heartbeat(r: Raft, m: Heartbeat) -> None:
    """Handle the leader's heartbeat, and respond without waiting for the disk."""
    if m.known_logs is not None and not _merge_known_logs(r, m.sender, m.known_logs, m.commit):
        return
    _acknowledge_leader(r, m)
    if m.admitted_log_id:
        recovery.handle_admission(r, m)
    if m.commit > r.log.last_index and not r.log_identity.is_recovering:
        old_logs.record_lost_entries(r, m.commit)
    if r.log_identity.is_recovering:
        # Ignore the heartbeat's commit index, because it is based on the log that this member lost. An `Append` will
        # provide the correct one.
        _respond_while_recovering(r, m)
        return
    r.log.commit_to(m.commit)
    r.read_only.has_leader_contact = True
    if m.known_logs is not None:
        divergence.store_terms(r, m.known_logs.terms, m.commit)
    # Report the last matching index even if it is not durable yet. Otherwise, a new leader would stop sending entries
    # until the earlier ones were synced and acknowledged.
    agreed_index = r.log.agreed if r.log.agreed > r.log.durable else 0
    log_id = 0
    if recovery.is_treated_as_recovering(r, m):
        agreed_index, log_id = recovery.agreed_index(r), r.log_identity.id
    is_sync_pending = sync_probe.is_sync_pending(r, m.probe_index)
    r.messages.append(
        HeartbeatResp(
            r.node_id,
            m.sender,
            r.term,
            read_context=m.read_context,
            wants_commit_updates=r.wants_commit_updates,
            is_fit=fitness.is_fit(r),
            agreed_index=agreed_index,
            log_id=log_id,
            priority=priority.advertised(r),
            wanted_snapshot=r.applying.wanted_snapshot,
            has_backlog=is_sync_pending or fitness.unstable_ticks(r) > r.options.heartbeat_ticks,
            probe_index=m.probe_index,
        )
    )


def _respond_while_recovering(r: Raft, m: Heartbeat) -> None:
    """Respond to a heartbeat while recovering, reporting progress without confirming any reads."""
    response = HeartbeatResp(
        r.node_id,
        m.sender,
        r.term,
        read_context=0,
        wants_commit_updates=r.wants_commit_updates,
        is_fit=False,
        agreed_index=recovery.agreed_index(r),
        log_id=r.log_identity.id,
        wanted_snapshot=r.applying.wanted_snapshot,
    )
    r.messages.append(response)


def handle_install_snapshot(r: Raft, m: InstallSnapshot) -> None:
    """Replace the log with a snapshot, unless the log already contains its entries (Raft §7).

    The snapshot file must already be durable on this member.
    """
    divergence.check_offer(r, m)
    if r.histories.state.divergence is not None:
        return
    if m.known_logs is not None:
        old_logs.merge_known_logs(r, m.known_logs)
    _acknowledge_leader(r, m)
    log = r.log
    if needs_snapshot(r, m.snapshot):
        _restore(r, m)
    elif m.snapshot.index > log.committed:
        # The log already has these entries, so only the commit index advances.
        log.commit_to(m.snapshot.index)
    if refill.is_wanted(r, m.snapshot, m.sender):
        refill.load(r, m.snapshot)
    if not r.log_identity.is_recovering:
        persistence.send_accepted(r, AppendResp(r.node_id, m.sender, r.term, log.committed))


def refuse_snapshot(r: Raft, offer: InstallSnapshot) -> None:
    """Notify the leader that its snapshot is damaged or could not be fetched. The leader may have a newer one."""
    if r.leader == offer.sender:
        r.messages.append(SnapshotFailed(r.node_id, r.leader, r.term, offer.snapshot.index))


def needs_snapshot(r: Raft, snapshot: SnapshotMetadata) -> bool:
    """Return whether ``snapshot`` must be installed because it covers entries that are missing from the log."""
    log = r.log
    return snapshot.index > log.committed and log.term_at(snapshot.index) != snapshot.term


def _restore(r: Raft, m: InstallSnapshot) -> None:
    """Restore the log, membership and state machine from a snapshot."""
    snapshot = m.snapshot
    r.log.restore(snapshot)
    r.persistence.snapshot = snapshot
    r.persistence.snapshot_index = snapshot.index
    r.snapshot = snapshot
    if r.log.applied < snapshot.index:
        r.applying.snapshot_to_load = snapshot
        r.applying.forget_read()
    if r.conf_index < snapshot.index:
        r.conf_index = snapshot.index
        membership.switch_to(r, snapshot.conf_state)
    r.trace_event(f"restored snapshot at index {snapshot.index}")
