"""Read-only views of the Raft core's state, used by status requests, metrics and tests."""

from __future__ import annotations

import msgspec

from zetcd.common.scalars import Index, NodeID, Term, Ticks
from zetcd.core.raft.progress import ProgressState
from zetcd.messages.node import Role


class PeerStatus(msgspec.Struct, frozen=True, gc=False):
    """The leader's view of a peer."""

    node_id: NodeID
    match_index: Index
    next_index: Index
    state: ProgressState
    #: Whether the peer has responded in the current check-quorum period.
    recent_active: bool
    #: Whether the peer reports that it is fit to lead.
    is_fit: bool
    is_learner: bool
    #: Whether the peer has a new log that does not count toward the quorum yet.
    is_recovering: bool
    #: Whether sending is paused while waiting for a response from the peer or for old entries to be read from disk.
    is_paused: bool
    inflight_messages: int


class UnackedAppend(msgspec.Struct, frozen=True, gc=False):
    """The oldest `Append` that a peer has not confirmed receiving."""

    peer: NodeID
    match_index: Index
    #: The index of the message's last entry, or of its first entry if it is a probe.
    index: Index
    #: The total size of the entries in the message. This is 0 for a probe, since probes are always small.
    bytes_count: int


class CoreStatus(msgspec.Struct, frozen=True, gc=False):
    """The status of one node, as returned by `RawNode.status`."""

    node_id: NodeID
    term: Term
    vote: NodeID
    leader: NodeID
    role: Role
    #: The first log index that has not been compacted.
    first_index: Index
    last_index: Index
    #: The last index that is durable on this member's disk.
    durable_index: Index
    committed: Index
    #: The last index that has been sent to the apply actor.
    applying: Index
    #: The last index that the apply actor has reported as applied.
    applied: Index
    voters: tuple[NodeID, ...]
    learners: tuple[NodeID, ...]
    is_learner: bool
    #: Whether this node considers itself a cluster member (either a voter or a learner).
    is_member: bool
    #: The target of the leadership transfer in progress, or 0 if there is none.
    transferee: NodeID
    #: Configuration changes are rejected until this index has been applied.
    pending_conf_index: Index
    #: Total size of the entries that this member has not persisted yet, in bytes.
    unstable_bytes: int
    #: Total size of the uncommitted entries, in bytes.
    uncommitted_bytes: int
    #: Total size of the entries held in memory, in bytes.
    tail_bytes: int
    #: Number of ticks for which the oldest pending write has been waiting to be persisted.
    unstable_ticks: Ticks
    #: Whether the pending disk writes exceed the limit on their size, number or age.
    is_storage_stalled: bool
    #: Whether this member is healthy enough to act as the leader.
    is_fit: bool
    #: The status of each peer, sorted by id. Empty unless this member is the leader.
    progress: tuple[PeerStatus, ...] = ()
