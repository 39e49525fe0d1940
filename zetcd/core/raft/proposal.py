"""Validates proposals, and then rejects them, appends them to the log or forwards them to the leader."""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import membership
from zetcd.core.raft.log_tail import ENTRY_OVERHEAD_BYTES
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.raft import BoundProposal, EntryType, ForwardProposal, LogEntry

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Term
    from zetcd.core.raft.raft import Raft


def propose(
    r: Raft, proposals: Sequence[tuple[EntryType, bytes]], bound_term: Term = 0
) -> RefusalReason | None:
    """Append or forward ``proposals`` atomically. Return the reason if they are rejected, or None on success."""
    if r.leader == 0:
        return RefusalReason.NO_LEADER
    if bound_term and bound_term != r.term:
        return RefusalReason.LEADER_CHANGED
    if not r.is_leader:
        if r.log.committed - r.log.applied > r.options.apply_lag_entries_max:
            return RefusalReason.APPLY_LAGGING
        kind = BoundProposal if bound_term else ForwardProposal
        r.messages.append(kind(r.node_id, r.leader, r.term, tuple(proposals)))
        return None
    refusal = _refusal(r, proposals)
    if refusal is None:
        append_entries(r, proposals)
    return refusal


def handle_forward_proposal(r: Raft, m: ForwardProposal) -> None:
    """Append the proposals forwarded by a follower. Rejected proposals are dropped, so the proposer times out."""
    # Never forward a proposal a second time, because that could create a forwarding loop.
    refusal = _refusal(r, m.proposals) if r.is_leader else RefusalReason.NO_LEADER
    if refusal is not None:
        r.drop(refusal)
        return
    append_entries(r, m.proposals)
    progress = r.progress.get(m.sender)
    if progress is not None:
        progress.awaited_index = r.log.last_index


def _refusal(r: Raft, proposals: Sequence[tuple[EntryType, bytes]]) -> RefusalReason | None:
    """Return the reason why the leader must reject ``proposals``, or None if it can accept them."""
    if r.transferee:
        return RefusalReason.TRANSFERRING
    log = r.log
    options = r.options
    bytes_count = sum(len(data) + ENTRY_OVERHEAD_BYTES for _, data in proposals)
    # Accept an oversized proposal if nothing else is pending, since it could never be accepted otherwise.
    if (
        log.uncommitted_bytes
        and log.uncommitted_bytes + bytes_count > options.uncommitted_bytes_max
    ):
        return RefusalReason.UNCOMMITTED_FULL
    if log.unstable_bytes and log.unstable_bytes + bytes_count > options.unstable_bytes_max:
        return RefusalReason.STORAGE_FULL
    disk = r.persistence
    if disk.submitted_count - disk.confirmed_count > options.unstable_writes_max:
        return RefusalReason.STORAGE_FULL
    if log.committed - log.applied > options.apply_lag_entries_max:
        return RefusalReason.APPLY_LAGGING
    changes = [data for kind, data in proposals if kind == EntryType.CONF_CHANGE]
    return membership.refusal(r, changes) if changes else None


def append_entries(r: Raft, proposals: Sequence[tuple[EntryType, bytes]]) -> None:
    """Append ``proposals`` to the leader's log (Raft §5.3)."""
    log = r.log
    term = r.term
    first = log.last_index + 1
    entries = [
        LogEntry(kind, term, index, data) for index, (kind, data) in enumerate(proposals, first)
    ]
    log.append(entries)
    for entry in entries:
        if entry.type == EntryType.CONF_CHANGE:
            r.pending_conf_index = entry.index
            r.open_changes.append(entry.index)
