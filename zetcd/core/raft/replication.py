"""Implements the leader's side of replication, which sends entries, commit updates and snapshots.

The input handlers only update each peer's `Progress`. `send_appends` then builds the messages once per event loop
iteration, so that all entries from that iteration are sent together.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from zetcd.core.raft import catch_up, heartbeat, old_logs, priority, quorum, read_only, recovery
from zetcd.core.raft.log_tail import entries_bytes, limit_bytes
from zetcd.core.raft.progress import ProgressState
from zetcd.core.raft.status import UnackedAppend
from zetcd.messages.raft import Append, InstallSnapshot, TimeoutNow
from zetcd.messages.storage import LogRead

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index, NodeID, Term
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import (
        AppendResp,
        HeartbeatResp,
        LogEntry,
        SnapshotFailed,
        SnapshotMetadata,
    )
    from zetcd.messages.storage import LogReadResp

#: Maximum total size of the entries in a probe. Probes are resent with every heartbeat, so large ones would flood a
#: slow link.
_PROBE_BYTES_MAX: Final = 4 * 1024


# --- sending ------------------------------------------------------------------------------------


def has_appends_to_send(r: Raft) -> bool:
    """Return whether `send_appends` has any work to do."""
    return any(_should_send_append(r, progress) for progress in r.progress.values())


def send_appends(r: Raft) -> None:
    """Send each peer the entries that it is missing, subject to flow control."""
    for peer, progress in r.progress.items():
        while _should_send_append(r, progress):
            _send_append(r, peer, progress)


def _should_send_append(r: Raft, progress: Progress) -> bool:
    """Return whether an `Append` should be sent to the peer now."""
    if progress.log_read_low:
        return False
    state = progress.state
    if state is ProgressState.REPLICATE:
        if progress.must_send:
            return True
        log = r.log
        window = progress.inflights
        if progress.next_index <= log.last_index and not window.is_full:
            # If the peer has many unacknowledged messages, limit it to one larger message per tick.
            return progress.is_paced_send_due or len(window) < r.options.paced_messages_min
        # Send a commit index update, unless the newly committed entries are all still unsent. In that case, the message
        # that carries them will also carry the commit index.
        sent = progress.sent_commit
        return (
            log.committed > sent
            and sent < progress.next_index - 1
            and (not r.options.defers_commit_updates or _is_commit_update_urgent(progress))
        )
    return state is ProgressState.PROBE and not progress.is_probe_sent


def _is_commit_update_urgent(progress: Progress) -> bool:
    """Return whether a commit index update must be sent immediately instead of with the next entries."""
    is_awaited = progress.wants_commit_updates or progress.sent_commit < progress.awaited_index
    return is_awaited or progress.is_commit_update_due


def tick(r: Raft) -> None:
    """Mark deferred commit updates as due, and allow one more message to be sent to each slow peer."""
    committed = r.log.committed
    for progress in r.progress.values():
        progress.is_paced_send_due = True
        progress.is_commit_update_due = committed > progress.sent_commit


def _send_append(r: Raft, peer: NodeID, progress: Progress) -> None:
    """Send an `Append`, or start a `LogRead` or snapshot transfer if one is required first."""
    log = r.log
    prev_index = progress.next_index - 1
    prev_term = log.term_at(prev_index)
    if prev_term is None or (prev_index == 0 and catch_up.skips_log(r, progress)):
        _send_snapshot(r, peer, progress)
        return
    entries: Sequence[LogEntry] = ()
    if progress.next_index <= log.last_index and not progress.inflights.is_full:
        low = progress.next_index
        if low >= log.tail.first_index:
            entries = limit_bytes(
                log.tail.slice(low, log.last_index + 1), r.options.append_bytes_max
            )
        elif progress.state is ProgressState.REPLICATE and not progress.must_send:
            high = log.tail.first_index
            progress.log_read_low = low
            r.log_reads.append(LogRead(peer, low, high, r.options.append_bytes_max))
            return
        # Otherwise, send an empty probe. Entries are not read from disk until the logs are known to match.
    if progress.state is ProgressState.PROBE and entries_bytes(entries) > _PROBE_BYTES_MAX:
        entries = ()
    _emit_append(r, peer, progress, prev_term, entries)


def _emit_append(
    r: Raft, peer: NodeID, progress: Progress, prev_term: Term, entries: Sequence[LogEntry]
) -> None:
    """Send ``entries``, which start at ``progress.next_index``, and update the peer's progress."""
    prev_index = progress.next_index - 1
    commit = r.log.committed
    is_replicating = progress.state is ProgressState.REPLICATE
    is_commit_update = is_replicating and not entries and not progress.must_send
    append = Append(
        r.node_id,
        peer,
        r.term,
        prev_index=prev_index,
        prev_term=prev_term,
        commit=commit,
        entries=tuple(entries),
        is_commit_update=is_commit_update,
    )
    if not is_replicating:
        append = replace(append, accepts_bound=True)
    known = old_logs.known_logs_for(r, progress)
    r.messages.append(append if known is None else replace(append, known_logs=known))
    progress.must_send = False
    progress.is_commit_update_due = False
    progress.sent_commit = max(progress.sent_commit, commit)
    if progress.state is ProgressState.PROBE:
        progress.is_probe_sent = True
    elif entries:
        last_index = entries[-1].index
        progress.inflights.add(last_index, entries_bytes(entries))
        progress.is_paced_send_due = False
        progress.next_index = last_index + 1


def _send_snapshot(r: Raft, peer: NodeID, progress: Progress) -> None:
    """Offer the newest snapshot to a peer that needs compacted entries (Raft §7), or skips the log (`catch_up`)."""
    snapshot = r.snapshot
    # Skip an unresponsive peer. It would be unable to fetch the snapshot, and would receive no entries while the offer
    # is pending.
    is_paused = not progress.recent_active or catch_up.waits_for_checkpoint(r, progress)
    if is_paused or snapshot is None or snapshot.index < r.log.snapshot_index:
        if progress.state is ProgressState.REPLICATE:
            progress.become_probe()
        progress.is_probe_sent = True
        return
    _offer(r, peer, progress, snapshot)


def _offer(r: Raft, peer: NodeID, progress: Progress, snapshot: SnapshotMetadata) -> None:
    progress.become_snapshot(snapshot.index)
    progress.hold(snapshot)
    r.messages.append(
        InstallSnapshot(r.node_id, peer, r.term, snapshot, known_logs=old_logs.known_logs(r))
    )
    r.trace_event(f"sends snapshot at index {snapshot.index} to {peer:x}")


def resend_snapshot_offers(r: Raft) -> None:
    """Resend the snapshot offer to every active peer that is still waiting for a snapshot.

    A peer may have lost the offer or the snapshot file in a crash. The leader keeps offering the same snapshot as long
    as the entries after that snapshot are still in the log. Otherwise, a peer that has almost finished the download
    would have to start over.
    """
    for peer, progress in r.progress.items():
        if progress.state is not ProgressState.SNAPSHOT or not progress.recent_active:
            continue
        offered = progress.offered_snapshot
        if offered is not None and offered.index >= r.log.snapshot_index:
            _offer(r, peer, progress, offered)
        else:
            _send_snapshot(r, peer, progress)


def handle_snapshot_failed(r: Raft, m: SnapshotFailed) -> None:
    """Send the log or a newer snapshot, if either is available, to a peer that failed to fetch a snapshot."""
    progress = r.progress.get(m.sender)
    if progress is None:
        return
    progress.recent_active = True
    if progress.pending_snapshot != m.index:
        return
    # If there is neither, wait for the next periodic offer.
    if r.log.snapshot_index == 0:
        report_snapshot(r, m.sender, is_ok=False)
    elif r.snapshot is not None and r.snapshot.index > m.index:
        _send_snapshot(r, m.sender, progress)


# --- responses ----------------------------------------------------------------------------------


def handle_append_resp(r: Raft, m: AppendResp) -> None:
    """Handle an append response, which reports how far the peer's persisted log matches the leader's."""
    progress = r.progress.get(m.sender)
    if progress is None or m.index > r.log.last_index:
        return
    progress.recent_active = True
    progress.heard_at = r.fitness.now
    if m.rejected:
        _backtrack(r, m, progress)
        return
    if m.index < progress.admission_index:
        # The peer may have lost its log since it sent this response. Use the response to resume replication, but do not
        # count it toward a quorum.
        _record_match(r, progress, m.index)
        return
    is_admitted = progress.recovering_log_id != 0
    progress.recovering_log_id = progress.admission_index = 0
    if not _record_match(r, progress, m.index) and not is_admitted:
        return
    if not maybe_commit(r) and m.sender == r.transferee:
        send_timeout_now_if_ready(r)


def _record_match(r: Raft, progress: Progress, index: Index) -> bool:
    """Record that a peer's persisted log matches up to ``index``, and return whether progress was made."""
    if not progress.maybe_update(index) and not (
        # In the PROBE state, even a stale response shows that the peer is reachable and where the logs match.
        progress.state is ProgressState.PROBE and index == progress.match_index
    ):
        return False
    if progress.state is ProgressState.REPLICATE:
        progress.inflights.free_le(index)
    elif progress.state is ProgressState.PROBE or index + 1 >= r.log.first_index:
        # Start streaming. This also applies in the SNAPSHOT state, because no snapshot is needed if the log contains
        # the peer's next entry.
        progress.become_replicate()
        progress.inflights.catch_up_index = r.log.last_index
    return True


def _backtrack(r: Raft, m: AppendResp, progress: Progress) -> None:
    """Back up to an earlier index at which the peer's log may match, skipping entire terms (Raft §5.3).

    The hint in a rejection identifies the peer's last entry whose term is no higher than the term of the leader's entry
    at the rejected index. Leader entries with a higher term than the hint cannot match, so they are all skipped::

        index          1 2 3 4 5 6 7 8 9
        leader, terms  1 3 3 3 5 5 5 5 5     refused: 9; hint: index 6, term 2
        peer, terms    1 1 1 1 2 2           next probe: index 1, the last of ours with term <= 2
    """
    recovery.record_rejection(m, progress)
    probe_index: Index = m.hint_index
    if m.hint_term > 0:
        probe_index, _ = r.log.find_conflict_by_term(m.hint_index, m.hint_term)
    if progress.maybe_decrease_to(m.index, probe_index) and (
        progress.state is ProgressState.REPLICATE
    ):
        progress.become_probe()


def handle_heartbeat_resp(r: Raft, m: HeartbeatResp) -> None:
    """Record that a peer is alive and still recognized this member as the leader when it responded."""
    progress = r.progress.get(m.sender)
    if progress is None:
        return
    if m.log_id:
        progress = recovery.record_log_id(r, m, progress)
        # An agreed index of 0 usually means "unknown", so treat it as a match only if the peer's next index is 1.
        if (m.agreed_index or progress.next_index == 1) and m.agreed_index <= r.log.last_index:
            _record_match(r, progress, m.agreed_index)
        recovery.supersede_if_due(r, m.sender, progress)
    progress.recent_active = True
    progress.heard_at = r.fitness.now
    progress.wants_commit_updates = m.wants_commit_updates
    progress.is_fit = m.is_fit
    if m.sender == r.transferee:
        r.transfer.has_answered = True
    if m.probe_index >= progress.echoed_probe:
        progress.echoed_probe = m.probe_index
        progress.no_backlog_at = 0 if m.has_backlog else r.fitness.now
    progress.wanted_snapshot = m.wanted_snapshot
    priority.record_response(r, progress, m.priority)
    progress.is_probe_sent = False
    if progress.state is ProgressState.PROBE and progress.next_index <= m.agreed_index:
        # The peer has received the entries but has not synced them yet, so start streaming without waiting for an
        # acknowledgment. If the peer loses the entries in a crash, it will reject the next message.
        progress.become_replicate()
        progress.inflights.catch_up_index = r.log.last_index
        progress.next_index = min(m.agreed_index, r.log.last_index) + 1
    # Send another `Append` to a lagging peer, in case all inflight messages or their responses were lost. A recovering
    # peer also needs one, because it confirms its admission by acknowledging an `Append`.
    is_behind = progress.match_index < r.log.last_index or progress.recovering_log_id != 0
    if m.has_backlog:
        progress.inflights.record_received(m.agreed_index)
        # There is no need to resend to a peer that has received everything, because it will respond after its next
        # sync.
        is_behind = is_behind and m.agreed_index < progress.next_index - 1
    if progress.state is ProgressState.REPLICATE and is_behind:
        progress.must_send = True
    if m.read_context:
        read_only.record_ack(r, m.sender, m.read_context)


def maybe_commit(r: Raft) -> bool:
    """Commit the entries that a majority has persisted, counting the leader only after its own sync.

    Only entries from the current term are committed by counting replicas; older entries are committed indirectly (Raft
    §5.4.2). Entries that follow a membership change are committed under the new membership, once the change has taken
    effect.
    """
    log = r.log
    index = quorum.committed_index([recovery.counted_index(r, voter) for voter in r.conf.voters])
    if index <= log.committed or log.term_at(index) != r.term:
        return False
    if r.open_changes:
        index = min(index, r.open_changes[0])
    has_moved = log.commit_to(index)
    if has_moved and r.transferee:
        send_timeout_now_if_ready(r)
    return has_moved


def handle_log_read(r: Raft, response: LogReadResp) -> None:
    """Send a lagging peer the entries that the wal actor has read back from disk."""
    progress = r.progress.get(response.target)
    if progress is None or progress.log_read_low != response.low:
        return
    progress.log_read_low = 0
    if progress.state is not ProgressState.REPLICATE or progress.next_index != response.low:
        return
    prev_term = r.log.term_at(response.low - 1)
    entries = response.entries
    if not entries or prev_term is None or not r.log.contains_entries(entries):
        # The entries were compacted or overwritten before they were read, so probe again.
        progress.become_probe()
        return
    _emit_append(r, response.target, progress, prev_term, entries)


# --- reports from the actor ---------------------------------------------------------------------


def unacked_appends(r: Raft) -> list[UnackedAppend]:
    """Return the oldest unacknowledged message for each peer that has one."""
    awaited: list[UnackedAppend] = []
    for peer, progress in r.progress.items():
        if progress.state is ProgressState.PROBE and not catch_up.is_waiting(r, progress):
            awaited.append(UnackedAppend(peer, progress.match_index, progress.next_index, 0))
        elif len(progress.inflights):
            index, bytes_count = progress.inflights.oldest()
            awaited.append(UnackedAppend(peer, progress.match_index, index, bytes_count))
    return awaited


def report_unreachable(r: Raft, peer: NodeID) -> None:
    """Stop streaming to ``peer``, because recent messages to it were probably lost."""
    progress = r.progress.get(peer)
    if progress is not None and progress.state is ProgressState.REPLICATE:
        progress.become_probe()
    if peer == r.transferee:
        r.transfer.has_answered = False


def report_snapshot(r: Raft, peer: NodeID, *, is_ok: bool) -> None:
    """Move a peer from SNAPSHOT to PROBE after a transfer. Its next response will show its log position."""
    progress = r.progress.get(peer)
    if progress is None or progress.state is not ProgressState.SNAPSHOT:
        return
    if not is_ok:
        progress.pending_snapshot = 0
    progress.become_probe()
    # Wait for the next heartbeat before probing, because the peer may still be loading the snapshot.
    progress.is_probe_sent = True
    r.trace_event(f"snapshot for {peer:x} " + ("arrived" if is_ok else "failed"))


def record_snapshot(r: Raft, snapshot: SnapshotMetadata) -> None:
    """Record ``snapshot`` as available to send, if it is the newest one so far.

    A snapshot contains only committed entries, but the core may not know yet that they are committed, because the store
    can be ahead of a raft actor that has restarted. The store can also be behind the snapshot if it has since been
    reloaded from an older checkpoint.
    """
    if r.snapshot is None or snapshot.index > r.snapshot.index:
        r.snapshot = snapshot


def compact_log(r: Raft, index: Index) -> Index:
    """Compact the log up to ``index``, but not past the latest snapshot, and return the compacted index."""
    covered = r.snapshot.index if r.snapshot is not None else 0
    return r.log.compact(min(index, covered))


# --- leadership transfer ------------------------------------------------------------------------


def send_timeout_now_if_ready(r: Raft) -> None:
    """Tell the transferee to campaign once it has caught up (thesis §3.10) and all entries are committed.

    Votes must be synced to disk, so if a majority is unable to sync even the last entry, starting an election would
    leave the cluster without a leader.
    """
    progress = r.progress.get(r.transferee)
    if progress is not None and progress.match_index == r.log.last_index == r.log.committed:
        if progress.sent_commit < r.log.committed:
            # Otherwise the target could not apply the last entries until it has won, and would seem to have stalled.
            heartbeat.send_heartbeat(r, r.transferee)
        r.transfer.told_at = r.fitness.now
        is_chosen = r.preference.is_transferee_chosen
        r.messages.append(TimeoutNow(r.node_id, r.transferee, r.term, is_chosen=is_chosen))
        r.trace_event(f"sends TimeoutNow to {r.transferee:x}")
