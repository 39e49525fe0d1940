"""Excludes a member from quorums if its log is outdated and another member knows this.

A log can become outdated in two ways. If a member is ever started without its disk mounted, it creates a new log that
*supersedes* the one on that disk. If a disk is rolled back to an older copy, its log is missing entries that the member
had acknowledged. A member cannot detect either case on its own, so members exchange information about each other's logs
(`KnownLogs`) and store it alongside their own log::

    admitted        n3: 41      n3's latest log was admitted at index 41 or later
    acknowledged    n3: 900     n3 has persisted committed entry 900

Every message includes the index from which the sender's log counts toward quorums. If that log has been superseded, the
receiver drops the message and responds with a `Greeting`. A member that learns that its log is *outdated*, whether
superseded or rolled back, keeps its entries. Like a member with a new log, it remains in recovery until a leader admits
it (`recovery`).

The ``admitted`` record is exact. The leader attaches it to every append until the peer has an entry that is newer than
the record. The leader admits a log only once a majority of the other members have such an entry. The ``acknowledged``
record is only a hint and may be stale. See "Old disks" in docs/internals/consensus.md for the safety argument.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from zetcd.core.raft import divergence, history, recovery
from zetcd.messages.raft import KnownLogs, LogIdentity

if TYPE_CHECKING:
    from collections.abc import Iterable

    from zetcd.common.scalars import Index, NodeID, Ticks
    from zetcd.core.raft.options import RaftStart
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import PreVote, Vote

#: Interval at which ``acknowledged`` is persisted, in election timeouts. The stored values deliberately lag by one
#: interval. Otherwise, members whose disks were copied at the same time, or that lost unsynced writes at the same time,
#: would consider each other outdated.
_STORE_TIMEOUTS: Final = 60


class OldLogs:
    """Tracks the latest known admission index and acknowledged index for each member's log."""

    __slots__ = (
        "acknowledged",
        "admitted",
        "counts_since",
        "next_store",
        "original_identity",
        "record_index",
        "to_store",
    )

    def __init__(self, start: RaftStart) -> None:
        known = start.history.known_logs
        self.admitted: dict[NodeID, Index] = dict(known.admitted)
        self.acknowledged: dict[NodeID, Index] = dict(known.acknowledged)
        #: The index from which this member's log counts toward quorums, or 0 while the member is recovering. It is
        #: included in every outgoing message.
        self.counts_since: Index = 0
        #: Used only on the leader. Any peer that has the entry at this index has also stored the current ``admitted``
        #: record.
        self.record_index: Index = 0
        #: The log's original `LogIdentity` record, saved here while the log is outdated. The outdated status is stored
        #: in the history file instead of the log, because the log format of version 0.1.0 does not support
        #: `LogIdentity` records.
        self.original_identity: LogIdentity = start.log_identity
        self.to_store = known.acknowledged
        self.next_store: Ticks = 0


def start(r: Raft) -> None:
    """Determine at startup, from the persisted state, whether this member's log counts toward quorums.

    If the state was written by an older version that did not store an admission index, the commit index is used
    instead.
    """
    state = r.histories.state
    if state.is_outdated:
        _recover(r)
    elif not r.log_identity.is_recovering:
        count_since(r, state.counts_since or max(1, r.log.committed))


def count_since(r: Raft, index: Index) -> None:
    """Start counting this member's log toward quorums, as of ``index``.

    The log must contain every entry that this member acknowledged before ``index``.
    """
    state = r.histories.state
    if not r.histories.stamp and not state.is_outdated:
        return
    r.old_logs.counts_since = index
    if state.is_outdated and not r.old_logs.original_identity.is_recovering:
        r.log_identity = r.persistence.submitted_identity = r.old_logs.original_identity
    if state.counts_since != index or state.is_outdated:
        r.histories.state = replace(state, counts_since=index, is_outdated=False)


def would_be_outdated(r: Raft, counts_since: Index) -> bool:
    """Return whether this member's log would be outdated if its admission index were ``counts_since``."""
    logs = r.old_logs
    is_superseded = counts_since < logs.admitted.get(r.node_id, 0)
    return is_superseded or r.log.last_index < logs.acknowledged.get(r.node_id, 0)


# --- sharing log state with peers ---------------------------------------------------------------


def known_logs(r: Raft) -> KnownLogs | None:
    """Build the `KnownLogs` record that this member sends to its peers."""
    if not r.histories.stamp:
        return None
    logs = r.old_logs
    return KnownLogs(_pairs(logs.admitted), _pairs(logs.acknowledged), divergence.term_starts(r))


def known_logs_for(r: Raft, progress: Progress) -> KnownLogs | None:
    """Return the `KnownLogs` that a peer must store before accepting entries, or None if it already has them."""
    return (
        known_logs(r)
        if progress.match_index < r.old_logs.record_index or progress.recovering_log_id
        else None
    )


def _pairs(indexes: dict[NodeID, Index]) -> tuple[tuple[NodeID, Index], ...]:
    return tuple(sorted(indexes.items()))


def record_admission(r: Raft, peer: NodeID, index: Index) -> None:
    """Mark all of ``peer``'s logs that were admitted before ``index`` as superseded.

    The other members receive this information along with the leader's next entry.
    """
    _record_admitted(r, ((peer, index),))
    r.old_logs.record_index = r.log.last_index + 1


def record_acknowledged(r: Raft) -> None:
    """On the leader, record the last committed entry that each member has persisted."""
    committed = r.log.committed
    members = (r.node_id, *r.progress)
    pairs = [(each, min(recovery.counted_index(r, each), committed)) for each in members]
    _merge(r, r.old_logs.acknowledged, pairs)


def tick(r: Raft) -> None:
    """Periodically persist each member's acknowledged index, using the values from one interval ago."""
    logs, now = r.old_logs, r.histories.now
    if now < logs.next_store:
        return
    state = r.histories.state
    if logs.to_store != state.known_logs.acknowledged:
        r.histories.state = replace(
            state, known_logs=replace(state.known_logs, acknowledged=logs.to_store)
        )
    logs.to_store = _pairs(logs.acknowledged)
    logs.next_store = now + _STORE_TIMEOUTS * r.options.election_ticks


# --- receiving log state from peers -------------------------------------------------------------


def merge_known_logs(r: Raft, theirs: KnownLogs) -> None:
    """Merge another member's `KnownLogs`, and enter recovery if they show that the local log is outdated."""
    if not r.histories.stamp:
        return
    _record_admitted(r, theirs.admitted)
    _merge(r, r.old_logs.acknowledged, theirs.acknowledged)
    if not r.log_identity.is_recovering and would_be_outdated(r, r.old_logs.counts_since):
        _become_outdated(r)


def accepts_candidate(r: Raft, m: PreVote | Vote) -> bool:
    """Merge a candidate's `KnownLogs`, and return whether to respond to its vote request.

    If the candidate has lost entries that it previously acknowledged, do not respond to the vote request. Instead, send
    a greeting that informs the candidate of the loss.
    """
    if m.known_logs is None:
        return True
    merge_known_logs(r, m.known_logs)
    if m.last_index < r.old_logs.acknowledged.get(m.sender, 0):
        history.greet(r, m.sender)
        return False
    return True


def record_lost_entries(r: Raft, index: Index) -> None:
    """Mark the local log as outdated because it has lost entries that were acknowledged up to ``index``."""
    _merge(r, r.old_logs.acknowledged, ((r.node_id, index),))
    _become_outdated(r)


def _record_admitted(r: Raft, pairs: Iterable[tuple[NodeID, Index]]) -> None:
    admitted, state = r.old_logs.admitted, r.histories.state
    if _merge(r, admitted, pairs):
        r.histories.state = replace(
            state, known_logs=replace(state.known_logs, admitted=_pairs(admitted))
        )


def _merge(r: Raft, own: dict[NodeID, Index], pairs: Iterable[tuple[NodeID, Index]]) -> bool:
    """Merge ``pairs`` into ``own``, and return whether any index increased.

    The higher index is kept for each member, and removed members are dropped.
    """
    has_risen = False
    for member, index in pairs:
        if index > own.get(member, 0) and not _is_removed(r, member, index):
            own[member] = index
            has_risen = True
    for member in [each for each, index in own.items() if _is_removed(r, each, index)]:
        del own[member]
    return has_risen


def _is_removed(r: Raft, member: NodeID, index: Index) -> bool:
    """Return whether a node that was a member at ``index`` has since been removed."""
    is_listed = member in r.conf.voters or member in r.conf.learners
    return index < r.conf_index and not is_listed and member != r.node_id


def _become_outdated(r: Raft) -> None:
    r.trace_event("has an outdated log: another member knows of a newer one")
    r.histories.state = replace(r.histories.state, counts_since=0, is_outdated=True)
    r.become_follower(r.term, 0 if r.is_leader else r.leader)
    r.read_only.has_leader_contact = False
    # Drop the queued messages. They would now be stamped as coming from a recovering member, which would let them
    # bypass the receiver's check for superseded logs.
    r.messages.clear()
    r.persistence.responses.clear()
    _recover(r)


def _recover(r: Raft) -> None:
    logs = r.old_logs
    logs.original_identity = r.log_identity
    logs.counts_since = 0
    r.log_identity = r.persistence.submitted_identity = LogIdentity(
        r.log_identity.id or r.node_id, is_recovering=True
    )
    r.recovery_responses.admitted_index = 0
