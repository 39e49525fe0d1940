"""Ensures that a Raft response is never sent before the state that it depends on is durable.

The following five rules determine when state is persisted and when messages are sent:

1. A response that grants a vote, accepts an append or otherwise reveals a term is sent only after the term, the vote
   and the accepted entries are on disk (Raft §5, "updated on stable storage before responding").
2. A vote *request* is also sent only after the term and vote are on disk. Otherwise, a candidate that lost its term in
   a crash could campaign in the same term again with a shorter log, and count votes that were granted based on the
   longer one.
3. All other messages are sent immediately. This is safe for `Append`, because no member, including the leader, counts
   toward an entry's quorum until it has synced that entry (thesis §10.2.1). It is also safe for `Heartbeat`, the
   heartbeat response and `ForwardReadIndex` (which acts as a response). These messages make no guarantees about the
   log, and any vote that contradicts them is persisted first.
4. When a membership change is committed, the commit index is persisted immediately, although nothing waits for that
   write. Without the write, if one of two voters were removed and shut down, the remaining voter would have no way to
   learn of the commit after a restart.
5. Any other commit index is written along with the next entries. If none follow, it is written by itself, once. After a
   power failure, a member that has no quorum applies only the entries that it knows are committed, and its snapshots
   would otherwise lack the last acknowledged writes.

The wal actor persists each `StorageAppend` in order and then sends the responses attached to it. Any number of
`StorageAppend` messages may be in flight. Each one that modifies state includes a `StorageAppendResp` addressed to this
core, and the core counts those responses to track which writes have completed. When the disk falls far behind, entries
and responses are batched into a few large messages (`_is_backed_up`), so that a long stall hits the byte limit instead
of the message limit.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from zetcd.core.raft import history, replication
from zetcd.messages.raft import HardState, StorageAppendResp
from zetcd.messages.storage import StorageAppend

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID, Term, Ticks
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import (
        AppendResp,
        HistoryState,
        LogIdentity,
        PeerMessage,
        SnapshotMetadata,
    )

#: While the wal actor is far behind, entries are batched until they reach this size.
COLLECTED_BYTES: Final = 1024 * 1024
#: How many election timeouts a commit index waits for another write to carry it. A client that writes more often than
#: this never causes an extra write.
IDLE_TIMEOUTS: Final = 4


class Persistence:
    """Tracks which writes are queued for the wal actor, which have been sent, and which are confirmed.

    Invariant: ``confirmed_count <= submitted_count``.
    """

    __slots__ = (
        "commit_to_persist",
        "confirmed_count",
        "idle_ticks",
        "responses",
        "responses_count",
        "snapshot",
        "snapshot_index",
        "state_at_count",
        "submitted_count",
        "submitted_history",
        "submitted_identity",
        "submitted_state",
    )

    def __init__(
        self, durable_state: HardState, log_identity: LogIdentity, history_state: HistoryState
    ) -> None:
        #: The hard state, `LogIdentity` record and history state most recently sent to the wal actor.
        self.submitted_state = durable_state
        self.submitted_identity = log_identity
        self.submitted_history = history_state
        #: The number of `StorageAppend` messages sent to the wal actor with a `StorageAppendResp` attached.
        self.submitted_count = 0
        #: The number of `StorageAppend` messages that the wal actor has confirmed.
        self.confirmed_count = 0
        #: The sequence number (see `submitted_count`) of the write that contained the latest term, vote or
        #: `LogIdentity` record.
        self.state_at_count = 0
        #: A commit index at least this high must be persisted, even if there is nothing else to write.
        self.commit_to_persist: Index = 0
        #: How long the disk has been idle while the stored commit index was out of date.
        self.idle_ticks: Ticks = 0
        #: Number of response-only messages sent to the wal actor since its last confirmation. The wal actor does not
        #: confirm such messages.
        self.responses_count = 0
        #: The responses to attach to the next `StorageAppend`.
        self.responses: list[PeerMessage] = []
        #: The snapshot to include in the next `StorageAppend`, if any.
        self.snapshot: SnapshotMetadata | None = None
        #: Index of a snapshot that is not yet durable; 0 if there is none.
        self.snapshot_index: Index = 0

    def has_new_state(self, r: Raft) -> bool:
        """Return whether a new term, vote, `LogIdentity` record or commit index needs to be written."""
        handed = self.submitted_state
        return self._has_new_term(r) or handed.commit < self.commit_to_persist

    def _has_new_term(self, r: Raft) -> bool:
        handed = self.submitted_state
        return (
            handed.term != r.term
            or handed.vote != r.vote
            or self.submitted_identity is not r.log_identity
            or self.submitted_history is not r.histories.state
        )

    def is_state_durable(self, r: Raft) -> bool:
        """Return whether this member's current term, vote and admission status are durable."""
        return self.confirmed_count >= self.state_at_count and not self._has_new_term(r)

    def check(self, r: Raft) -> None:
        """Assert the invariants."""
        assert 0 <= self.confirmed_count <= self.submitted_count
        assert self.state_at_count <= self.submitted_count
        assert self.submitted_state.term <= r.term
        assert self.snapshot_index <= r.log.snapshot_index


def tick(r: Raft) -> None:
    """Persist the commit index once the member has become idle (rule 5).

    The only voter of a cluster does not need to, because it commits its whole log when it starts.
    """
    disk = r.persistence
    is_idle = disk.confirmed_count == disk.submitted_count
    if is_idle and disk.submitted_state.commit < r.log.committed and not r.is_sole_voter:
        disk.idle_ticks += 1
        if disk.idle_ticks >= IDLE_TIMEOUTS * r.options.election_ticks:
            disk.commit_to_persist = r.log.committed


def send_when_durable(r: Raft, message: PeerMessage) -> None:
    """Send ``message`` once all state changes made so far are durable."""
    disk = r.persistence
    if _is_backed_up(r):
        # Keep only the newest response of each type for each member. This is safe because Raft tolerates lost messages.
        disk.responses = [
            each
            for each in disk.responses
            if each.to != message.to or type(each) is not type(message)
        ]
    disk.responses.append(message)


def send_response(r: Raft, message: PeerMessage) -> None:
    """Send a response that depends only on the current term, as soon as the term is durable."""
    if r.persistence.is_state_durable(r):
        r.messages.append(message)
    else:
        send_when_durable(r, message)


def send_accepted(r: Raft, response: AppendResp) -> None:
    """Send an append acknowledgment as soon as the log is durable up to ``answer.index``."""
    if response.index <= r.log.durable and r.persistence.is_state_durable(r):
        r.messages.append(response)
    else:
        send_when_durable(r, response)


def _is_backed_up(r: Raft) -> bool:
    """Return whether too many messages are waiting for the wal actor's confirmation."""
    disk = r.persistence
    under_way = disk.submitted_count - disk.confirmed_count
    return under_way > 0 and under_way + disk.responses_count >= r.options.paced_messages_min


def has_storage_append(r: Raft) -> bool:
    """Return whether `take_storage_append` has a write to return."""
    disk = r.persistence
    if disk.snapshot is not None or disk.has_new_state(r):
        return True
    if r.log.submitted == r.log.last_index and not disk.responses:
        return False
    return r.log.unsubmitted_bytes >= COLLECTED_BYTES or not _is_backed_up(r)


def take_storage_append(r: Raft) -> StorageAppend | None:
    """Return the next write for the wal actor, or None if there is none."""
    disk = r.persistence
    log = r.log
    if not has_storage_append(r):
        return None
    entries = log.take_unsubmitted()
    snapshot, disk.snapshot = disk.snapshot, None
    hard_state = _take_hard_state(r, has_company=bool(entries) or snapshot is not None)
    # A new `LogIdentity` record counts as a state change, so it is always written together with the hard state.
    log_identity = r.log_identity if r.log_identity is not disk.submitted_identity else None
    history_state = r.histories.state if r.histories.state is not disk.submitted_history else None
    if entries or hard_state is not None or snapshot is not None:
        # Put the confirmation first, so that this core knows the write is durable before it counts its own vote.
        disk.responses.insert(0, _confirmation(r, snapshot))
        disk.submitted_count += 1
        disk.idle_ticks = 0
        is_new_pair = hard_state is not None and _term_and_vote(hard_state) != _term_and_vote(
            disk.submitted_state
        )
        if is_new_pair or log_identity is not None or history_state is not None:
            disk.state_at_count = disk.submitted_count
    else:
        disk.responses_count += 1
    if hard_state is not None:
        disk.submitted_state = hard_state
    disk.submitted_identity = r.log_identity
    disk.submitted_history = r.histories.state
    responses = history.stamped(r, disk.responses)
    disk.responses = []
    return StorageAppend(
        entries=entries,
        hard_state=hard_state,
        snapshot=snapshot,
        responses=responses,
        log_identity=log_identity,
        history=history_state,
    )


def _term_and_vote(state: HardState) -> tuple[Term, NodeID]:
    """Return the term and vote, which are the parts of the hard state that a response may depend on."""
    return state.term, state.vote


def _take_hard_state(r: Raft, *, has_company: bool) -> HardState | None:
    """Return the hard state if it needs to be persisted, or None otherwise.

    The persisted commit index is a hint that speeds up restarts. It is normally written along with other state, and
    triggers its own fdatasync only under rules 4 and 5 in the module docstring. However, it *must* be
    written together with new entries. A membership change is proposed only after the previous one is committed, and a
    member that has persisted the newer entry must still know about that commit after a restart (see `membership`).
    """
    disk = r.persistence
    commit = r.log.committed
    if disk.has_new_state(r) or (has_company and commit != disk.submitted_state.commit):
        return HardState(r.term, r.vote, commit)
    return None


def _confirmation(r: Raft, snapshot: SnapshotMetadata | None) -> StorageAppendResp:
    """Build the message that the wal actor will send back to confirm all writes so far."""
    log = r.log
    snapshot_index = snapshot.index if snapshot is not None else 0
    if log.durable == log.last_index:
        return StorageAppendResp(r.node_id, r.node_id, r.term, snapshot_index=snapshot_index)
    # Confirm the entire log, not just this message's entries. Confirmations from earlier terms are ignored, so the
    # first message in a new term must also cover the earlier writes.
    return StorageAppendResp(
        r.node_id,
        r.node_id,
        r.term,
        index=log.last_index,
        log_term=log.last_term,
        snapshot_index=snapshot_index,
    )


def handle_storage_append_resp(r: Raft, m: StorageAppendResp) -> None:
    """Record that a local write is durable. Only then does a leader count itself toward the quorum."""
    disk = r.persistence
    if m.sender != r.node_id or disk.confirmed_count >= disk.submitted_count:
        return
    disk.confirmed_count += 1
    disk.responses_count = 0
    if m.snapshot_index >= disk.snapshot_index:
        disk.snapshot_index = 0
    # Accept only confirmations from the current term, to avoid an ABA race. Leaders in later terms may have replaced an
    # entry and then restored it, while the disk still contains the replacement. This cannot happen within a single
    # term, where an entry is replaced at most once, and only by an entry from a different term.
    if m.term == r.term and m.index and r.log.record_durable(m.index, m.log_term) and r.is_leader:
        replication.maybe_commit(r)
