"""Defines the messages that Raft cores exchange and the log entries that they replicate.

Every peer message includes the ``sender``, the recipient (``to``) and the sender's ``term``. Raft tolerates lost,
duplicated and reordered messages, with one exception: if a `ForwardProposal` or `BoundProposal` were duplicated, its
proposals would be appended twice. The TCP peer links can lose frames but never duplicate them.

The ``stamp`` field contains the sender's history id, or its log id if no history id has been assigned yet. See
`zetcd.core.raft.history`.

The ``counts_since`` field is the index at which the sender's log started to count toward the quorum. It is 0 if the
sender is recovering. The ``known_logs`` field contains the information that the sender has about each member's log.
See `zetcd.core.raft.old_logs`.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.messages.base import Message

#: The term assigned to the entries that bootstrap a cluster. No leader is ever elected in this term.
BOOTSTRAP_TERM: Final[Term] = 1


class EntryType(IntEnum):
    """The type of data that a log entry contains."""

    #: ``data`` is an opaque payload for the apply actor. It is empty in a new leader's no-op entry (Raft §8).
    NORMAL = 0
    #: ``data`` is an encoded `ConfChange`.
    CONF_CHANGE = 1


class LogEntry(Message, frozen=True):
    """A single entry in the replicated log."""

    type: EntryType
    term: Term
    index: Index
    #: The payload, which is opaque to Raft. It is empty in a new leader's no-op entry.
    data: bytes = b""


class HardState(Message, frozen=True):
    """Raft state that must be persisted before sending any response that depends on it (Raft §5, Figure 2)."""

    term: Term = 0
    #: The candidate that this member voted for in ``term``, or 0 if it has not voted.
    vote: NodeID = 0
    #: The highest index known to be committed. This is only a hint and can safely be lost.
    commit: Index = 0


class LogIdentity(Message, frozen=True):
    """The persistent identity of a member's log, and whether that log counts toward the quorum.

    See `zetcd.core.raft.recovery`.
    """

    #: A random id generated when the log was created, or 0 if the log was created by version 0.1.0.
    id: int = 0
    #: Whether the member is recovering. A recovering member must not vote, because its current log may be missing votes
    #: or acknowledged entries from an earlier log.
    is_recovering: bool = False
    #: A (member id, log id) pair for each founder that bootstrapped the cluster together with this member.
    founders: tuple[tuple[NodeID, int], ...] = ()
    #: The revision of the backup that was restored when this log was created, or 0 if the member started with an empty
    #: store.
    restored_revision: int = 0
    #: If the first leader must choose the restored cluster's revision, the highest one that this member's restore could
    #: see. Otherwise 0.
    recovers_above: int = 0
    #: The last term of the restored copy, or 0 if no client has seen this cluster's data before.
    restored_term: Term = 0


class HistoryOrigin(IntEnum):
    """Describes how a cluster history was started."""

    #: The history was started by version 0.1.0 or 0.2.0, which did not record its origin.
    UPGRADED = 0
    #: The cluster was bootstrapped with an empty store.
    FOUNDED = 1
    RESTORED = 2
    IMPORTED = 3
    #: The history was started by ``force-new-cluster``.
    FORCED = 4


class History(Message, frozen=True):
    """A lineage of data that starts when a cluster is bootstrapped, restored, imported or forcibly recreated.

    See `zetcd.core.raft.history`.
    """

    #: A random 64-bit id, or 0 if a leader has not assigned one yet.
    id: int = 0
    origin: HistoryOrigin = HistoryOrigin.UPGRADED
    #: The time at which the history started, in milliseconds since the Unix epoch, or 0 if unknown.
    began_ms: int = 0
    #: The id of the history that this history was derived from, or 0 if there is no known parent.
    parent: int = 0
    #: The last log index shared with the parent history, if this history was created by forcing a new cluster.
    fork_index: Index = 0
    #: The SHA-256 digest of the initial data, if the history was started by a restore or an import.
    digest: bytes = b""
    #: The term in which the history id was assigned.
    term: Term = 0
    #: A list of (member id, log id) pairs. Until ``id`` is assigned, the list contains the founding members. Afterward,
    #: it contains the members that the cluster had when ``id`` was assigned.
    logs: tuple[tuple[NodeID, int], ...] = ()


class TermStart(Message, frozen=True):
    """Identifies the first entry in a term and the leader that wrote it (`zetcd.core.raft.divergence`)."""

    term: Term
    index: Index
    #: The random id that was generated when the leader's node started.
    start_id: int


class KnownLogs(Message, frozen=True):
    """The information that a member has about every member's log in the same cluster history.

    See `zetcd.core.raft.old_logs`.
    """

    #: A list of (member id, index) pairs. A member's log is outdated if it started to count toward the quorum before
    #: the listed index.
    admitted: tuple[tuple[NodeID, Index], ...] = ()
    #: For each member, the index of a committed entry that the member is known to have persisted.
    acknowledged: tuple[tuple[NodeID, Index], ...] = ()
    #: The first entry of each recent term in this member's log, in ascending order.
    terms: tuple[TermStart, ...] = ()


class Divergence(Message, frozen=True):
    """Records that a member's committed entries differ from its leader's (`zetcd.core.raft.divergence`)."""

    leader: NodeID
    #: An upper bound on the first index at which the two logs differ.
    index: Index
    #: The member's commit index.
    commit: Index


class Greeting(Message, frozen=True, tag=149):
    """Identifies the sender's cluster history so that the receiver can decide whether to accept its messages."""

    sender: NodeID
    to: NodeID
    #: Always 0, because terms from different histories are not comparable.
    term: Term
    history: History
    #: The sender's `LogIdentity.id`, or its member id if its log was created by version 0.1.0.
    log_id: int
    #: The sender's commit index.
    commit: Index = 0
    #: Whether the sender's log is new and contains nothing beyond the bootstrap entries. If so, the sender can join any
    #: history.
    is_empty: bool = False
    #: Whether the sender's log contains at least one entry written by a leader.
    has_begun: bool = False
    #: Whether the receiver is in the sender's member list.
    lists_receiver: bool = False
    wants_response: bool = False
    known_logs: KnownLogs | None = None


class HistoryState(Message, frozen=True):
    """The cluster history information that a member persists alongside its log."""

    history: History = History()
    #: A greeting received from an older cluster history that lists this node as a member. When it is set, a member with
    #: an empty log will not bootstrap a new cluster, and a member that has already bootstrapped one shuts down.
    older: Greeting | None = None
    #: The ids of the histories that an administrator has dismissed. These histories are never recorded in ``older``.
    dismissed: tuple[int, ...] = ()
    #: The index at which this log started to count toward the quorum. It is 0 if the log does not count, or has only
    #: been used by releases older than 0.4.0.
    counts_since: Index = 0
    #: Whether a peer has seen this member running with a newer log. If so, this member is treated as recovering,
    #: regardless of its `LogIdentity` record.
    is_outdated: bool = False
    known_logs: KnownLogs = KnownLogs()
    divergence: Divergence | None = None


class ConfState(Message, frozen=True):
    """The cluster membership as of a particular log index. Both tuples are sorted."""

    voters: tuple[NodeID, ...] = ()
    learners: tuple[NodeID, ...] = ()


class ConfChangeType(IntEnum):
    """The types of single-member configuration change, as described in section 4.2 of the Raft thesis."""

    ADD_NODE = 0
    REMOVE_NODE = 1
    UPDATE_NODE = 2
    ADD_LEARNER = 3


class ConfChange(Message, frozen=True):
    """A membership change that affects a single member. It is the payload of a CONF_CHANGE entry."""

    type: ConfChangeType
    node_id: NodeID
    #: An encoded `zetcd.messages.cluster.Member`. It is opaque to the Raft core and is stored by the apply actor.
    context: bytes = b""
    #: The id that the proposer uses to match the result to its request, or 0 if no proposer is waiting for the result.
    request_id: int = 0
    #: The encoded `zetcd.messages.node.Origin` of the proposer that is waiting for the result, if any. It is opaque to
    #: Raft.
    origin: bytes = b""


class SnapshotMetadata(Message, frozen=True):
    """Identifies the log position of a snapshot."""

    index: Index
    term: Term
    conf_state: ConfState


class PreVote(Message, frozen=True, tag=131):
    """Checks whether the sender could win an election in ``term`` (thesis §9.6).

    A pre-vote does not change the receiver's term. The ``term`` field is the term in which the sender *would* campaign.
    """

    sender: NodeID
    to: NodeID
    term: Term
    last_index: Index
    last_term: Term
    stamp: int = 0
    counts_since: Index = 0
    known_logs: KnownLogs | None = None


class PreVoteResp(Message, frozen=True, tag=132):
    """The response to `PreVote`. It carries the requested term if granted, or the voter's own term if rejected."""

    sender: NodeID
    to: NodeID
    term: Term
    rejected: bool = False
    #: The sender's commit index. It is set only when the vote is rejected.
    commit: Index = 0
    #: The term of the entry at ``commit``.
    commit_term: Term = 0
    #: Whether the sender is recovering (see `LogIdentity`). It is set only when the vote is rejected.
    is_recovering: bool = False
    stamp: int = 0
    counts_since: Index = 0


class Vote(Message, frozen=True, tag=133):
    """Requests a vote in ``term`` (Raft §5.2).

    It is sent only after the candidate's term and its vote for itself have been persisted.
    """

    sender: NodeID
    to: NodeID
    term: Term
    last_index: Index
    last_term: Term
    #: Whether the election is part of a leadership transfer, or a majority suspects that the leader has crashed. If so,
    #: the receiver ignores its leader lease (thesis §3.10).
    is_transfer: bool = False
    stamp: int = 0
    counts_since: Index = 0
    known_logs: KnownLogs | None = None


class VoteResp(Message, frozen=True, tag=134):
    """The response to `Vote`. It is sent only after the vote has been persisted."""

    sender: NodeID
    to: NodeID
    term: Term
    rejected: bool = False
    #: The sender's commit index. It is set only when the vote is rejected.
    commit: Index = 0
    #: The term of the entry at ``commit``.
    commit_term: Term = 0
    #: Whether the sender is recovering (see `LogIdentity`). It is set only when the vote is rejected.
    is_recovering: bool = False
    stamp: int = 0
    counts_since: Index = 0


class Append(Message, frozen=True, tag=135):
    """Replicates the log entries that follow ``(prev_index, prev_term)`` (Raft §5.3).

    An append with no entries is used to probe a follower or to update its commit index.
    """

    sender: NodeID
    to: NodeID
    term: Term
    prev_index: Index
    prev_term: Term
    commit: Index
    entries: tuple[LogEntry, ...] = ()
    #: Whether this message is only a commit index update for a peer that has responded to all previous appends. In that
    #: case, the peer responds only if the logs do not match. This saves one event loop iteration per commit on both the
    #: leader and the follower's wal actor.
    is_commit_update: bool = False
    stamp: int = 0
    counts_since: Index = 0
    known_logs: KnownLogs | None = None
    #: See `Heartbeat.accepts_bound`. Only a probe sets it, because a probe is a new leader's first message.
    accepts_bound: bool = False


class AppendResp(Message, frozen=True, tag=136):
    """The response to `Append` and `InstallSnapshot`, sent only after the accepted entries have been persisted."""

    sender: NodeID
    to: NodeID
    term: Term
    #: The last matching index if the append was accepted, or the mismatched ``prev_index`` if it was rejected.
    index: Index
    rejected: bool = False
    #: If the append was rejected, a position at which the logs might match. The leader uses this hint to skip entire
    #: terms (Raft §5.3).
    hint_index: Index = 0
    hint_term: Term = 0
    stamp: int = 0
    counts_since: Index = 0


class Heartbeat(Message, frozen=True, tag=137):
    """Maintains leadership and confirms reads. Heartbeats carry no entries and never wait for disk I/O."""

    sender: NodeID
    to: NodeID
    term: Term
    #: Set to ``min(match_index, committed)``, so that it is safe for this message to arrive ahead of an earlier
    #: `Append`.
    commit: Index
    #: The latest ReadIndex round that this heartbeat confirms, or 0 if there is none.
    read_context: int = 0
    #: The log id of a recovering member that is being admitted, or 0 if there is none. The member can vote again once
    #: it has received the leader's entry at ``admitted_index``.
    admitted_log_id: int = 0
    admitted_index: Index = 0
    #: Always sent as True, because a recovering member of 0.13.0 reads it.
    admits_logs: bool = False
    stamp: int = 0
    counts_since: Index = 0
    known_logs: KnownLogs | None = None
    #: The index of the entry that tests the voters' disks before a leadership transfer, or 0 if there is none. A
    #: receiver that lacks the entry syncs another write, and reports `HeartbeatResp.has_backlog` until it is done.
    probe_index: Index = 0
    #: Always sent as True, because a follower of 0.13.0 sends no `BoundProposal` before it has read that.
    accepts_bound: bool = False


class HeartbeatResp(Message, frozen=True, tag=138):
    """The response to `Heartbeat`. It echoes the heartbeat's ``read_context``."""

    sender: NodeID
    to: NodeID
    term: Term
    read_context: int = 0
    #: Whether the sender has watchers and therefore needs to be notified of every commit immediately.
    wants_commit_updates: bool = False
    #: Whether the sender is fit to become leader, meaning that its disk and apply actor are keeping up with the load.
    is_fit: bool = True
    #: The last index at which the sender's in-memory log matches the leader's log. On a slow disk, the entries up to
    #: this index may not have been persisted yet. The leader can therefore use the index to continue replication, but
    #: never to commit entries. The value is 0 if there are no matching entries beyond those already acknowledged. A
    #: recovering sender reports its persisted index instead.
    agreed_index: Index = 0
    #: The sender's `LogIdentity.id` if it is recovering, or 0 if its log counts toward the quorum.
    log_id: int = 0
    stamp: int = 0
    counts_since: Index = 0
    #: The sender's ``leader-priority`` setting, or 0 if the sender cannot currently take over as leader without delay.
    priority: int = 0
    #: The minimum index of the snapshot that the sender needs in order to rebuild its lost store, or 0 if no snapshot
    #: is needed.
    wanted_snapshot: Index = 0
    #: Whether the sender's disk is more than one heartbeat behind and the sender enforces a byte limit on that backlog.
    #: If so, appends up to ``agreed_index`` no longer count toward the leader's limit on inflight messages.
    has_backlog: bool = False
    #: The heartbeat's ``probe_index``.
    probe_index: Index = 0


class InstallSnapshot(Message, frozen=True, tag=139):
    """Offers a snapshot to a follower that needs entries already removed by log compaction (Raft §7).

    This message only identifies the snapshot. The snapshot data is transferred over a separate connection.
    """

    sender: NodeID
    to: NodeID
    term: Term
    snapshot: SnapshotMetadata
    #: The URLs from which the snapshot can be fetched. They are filled in by the sending actor because they are not
    #: available to the Raft core.
    source_urls: tuple[str, ...] = ()
    stamp: int = 0
    counts_since: Index = 0
    known_logs: KnownLogs | None = None


class TimeoutNow(Message, frozen=True, tag=140):
    """Instructs the target of a leadership transfer to start an election immediately (thesis §3.10)."""

    sender: NodeID
    to: NodeID
    term: Term
    stamp: int = 0
    counts_since: Index = 0
    #: Whether an administrator chose the new leader. If so, ``leader-priority`` does not immediately undo the transfer.
    is_chosen: bool = False


class ForwardProposal(Message, frozen=True, tag=141):
    """Forwards a follower's proposals to the leader.

    If this message is lost, the proposals time out with an unknown outcome.
    """

    sender: NodeID
    to: NodeID
    term: Term
    #: The proposals in order, as (entry type, data) pairs.
    proposals: tuple[tuple[EntryType, bytes], ...]
    stamp: int = 0
    counts_since: Index = 0


class BoundProposal(ForwardProposal, frozen=True, tag=130):
    """Forwards proposals that may be appended only in ``term``, so that their sender can safely repeat lost ones.

    If it is lost, the proposals are repeated after the term changes, and otherwise time out with an unknown outcome.
    """


class ForwardReadIndex(Message, frozen=True, tag=142):
    """Sent by a follower to request a read index from the leader.

    ``context`` is unique for each combination of sender, incarnation and round.
    """

    sender: NodeID
    to: NodeID
    #: The sender's term at the time of the request. This value is safety-critical when ``acknowledges`` is set.
    term: Term
    context: int
    #: Whether this message also counts as a heartbeat response. If set, the sender was still following this leader
    #: after it received the read requests.
    acknowledges: bool = False
    stamp: int = 0
    counts_since: Index = 0


class ReadIndexResp(Message, frozen=True, tag=143):
    """The response to `ForwardReadIndex`.

    If ``rejected`` is set, the read index was not confirmed and the follower must retry.
    """

    sender: NodeID
    to: NodeID
    term: Term
    context: int
    index: Index
    rejected: bool = False
    stamp: int = 0
    counts_since: Index = 0


class ForwardTransfer(Message, frozen=True, tag=144):
    """Forwards a leadership transfer request from a follower to the leader."""

    sender: NodeID
    to: NodeID
    term: Term
    transferee: NodeID
    stamp: int = 0
    counts_since: Index = 0


class SnapshotFailed(Message, frozen=True, tag=146):
    """Reports that a follower failed to fetch the snapshot offered at ``index``, or that the snapshot was damaged."""

    sender: NodeID
    to: NodeID
    term: Term
    index: Index
    stamp: int = 0
    counts_since: Index = 0


class FounderQuery(Message, frozen=True, tag=147):
    """Requests that another founder accept a new log as the sender's initial log (`zetcd.core.raft.recovery`)."""

    sender: NodeID
    to: NodeID
    #: Always 0, because this query is not tied to any term.
    term: Term
    #: The `LogIdentity.id` of the sender's log.
    log_id: int
    #: The sender's `LogIdentity.restored_revision`. All founders must start with the same store contents.
    restored_revision: int = 0
    #: The sender's `History.digest`. It is empty if the sender was never restored, or if an older version performed the
    #: restore.
    digest: bytes = b""


class FounderResponse(Message, frozen=True, tag=148):
    """The response to `FounderQuery`."""

    sender: NodeID
    to: NodeID
    #: Always 0, because this response is not tied to any term.
    term: Term
    #: The `LogIdentity.id` of the sender's log.
    log_id: int
    #: The log id that was accepted. It is 0 if the sender has already recorded a different log for the requesting
    #: member, or if the sender predates log ids.
    accepted_log_id: int


class StorageAppendResp(Message, frozen=True, tag=145):
    """Notifies the Raft core that its own log has been persisted up to ``(index, log_term)``.

    This response is attached to a `StorageAppend`.

    ``log_term`` guards against an ABA race, in which the entry at ``index`` is replaced by an entry from a newer term
    while the original write is still in flight.
    """

    sender: NodeID
    to: NodeID
    #: The term in which the write was requested.
    term: Term
    #: The index of the last entry written, or 0 if this write had no entries.
    index: Index = 0
    log_term: Term = 0
    #: The index of the snapshot persisted by this write, or 0 if there was none.
    snapshot_index: Index = 0


#: Messages that are accepted only if the sender and the receiver have the same cluster history.
StampedMessage = (
    PreVote
    | PreVoteResp
    | Vote
    | VoteResp
    | Append
    | AppendResp
    | Heartbeat
    | HeartbeatResp
    | InstallSnapshot
    | TimeoutNow
    | ForwardProposal
    | BoundProposal
    | ForwardReadIndex
    | ReadIndexResp
    | ForwardTransfer
    | SnapshotFailed
)
#: All messages exchanged between Raft cores, plus `StorageAppendResp`, which a core sends to itself through the wal
#: actor.
PeerMessage = StampedMessage | FounderQuery | FounderResponse | Greeting | StorageAppendResp
