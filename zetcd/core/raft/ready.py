"""Defines the Raft core's output, which lists everything to persist, send, apply and report.

The actions in a `Ready` may be performed in any order, or concurrently, with three exceptions. First, ``snapshot`` must
be loaded before the entries in ``apply`` are applied. Second, the wal and apply actors must each receive their messages
in the order in which the `Ready` objects were produced. Third, the responses attached to ``append`` must not be sent
until the write is durable.
"""

from __future__ import annotations

from enum import IntEnum

import msgspec

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.messages.node import Role, TransferRefused
from zetcd.messages.raft import PeerMessage, SnapshotMetadata
from zetcd.messages.storage import LogRead, StorageAppend, StorageApply


class RefusalReason(IntEnum):
    """The reason why a proposal or read was rejected. A rejected request has no effect and is safe to retry."""

    #: No leader is known, or this node is not a member.
    NO_LEADER = 1
    #: A leadership transfer is in progress.
    TRANSFERRING = 2
    #: The proposal would exceed ``uncommitted_bytes_max`` because the followers are not keeping up.
    UNCOMMITTED_FULL = 3
    #: The proposal would exceed ``unstable_bytes_max`` because the leader's disk is not keeping up.
    STORAGE_FULL = 4
    #: The apply actor has fallen more than ``apply_lag_entries_max`` entries behind.
    APPLY_LAGGING = 5
    #: An earlier configuration change has not been applied yet, and only one is allowed at a time (thesis §4.1).
    CONF_CHANGE_PENDING = 6
    #: The configuration change cannot be decoded or would remove the last voter.
    CONF_CHANGE_INVALID = 7
    #: The number of pending reads has reached ``reads_waiting_max``.
    READS_FULL = 8
    #: The leader or the term changed before the read was confirmed, or after the proposal was bound to its term.
    LEADER_CHANGED = 9
    #: The read was not confirmed by a quorum, or by the leader, within one election timeout.
    READ_TIMEOUT = 10
    #: The read was forwarded to a member that is not the leader or has too many pending reads.
    READ_REJECTED = 11
    #: After the configuration change, too few members would be known to be able to vote.
    TOO_FEW_VOTERS = 12

    @property
    def is_too_many_requests(self) -> bool:
        """Whether the request was rejected because it hit a limit, rather than because the cluster is unavailable."""
        return self in _LIMITS


_LIMITS = frozenset(
    {
        RefusalReason.UNCOMMITTED_FULL,
        RefusalReason.STORAGE_FULL,
        RefusalReason.APPLY_LAGGING,
        RefusalReason.READS_FULL,
    }
)


class SoftState(msgspec.Struct, frozen=True, gc=False):
    """The volatile state that the core reports whenever it changes."""

    term: Term
    #: The leader's id, or 0 if none is known.
    leader: NodeID
    role: Role
    is_learner: bool


class ReadState(msgspec.Struct, frozen=True, gc=False):
    """The result of `RawNode.read_index`. The read is linearizable once ``index`` has been applied."""

    context: int
    index: Index


class RefusedRead(msgspec.Struct, frozen=True, gc=False):
    """A rejected `RawNode.read_index` request, which is safe to retry."""

    context: int
    reason: RefusalReason


class Ready(msgspec.Struct, frozen=True, gc=False):
    """The work that the Raft core produced during one event loop iteration."""

    #: The new soft state, or None if it is unchanged since the last `Ready`.
    soft_state: SoftState | None = None
    #: Messages to send to peers immediately. They depend only on state that has already been persisted.
    messages: tuple[PeerMessage, ...] = ()
    #: Data for the wal actor to persist. The attached ``responses`` are sent once the data is durable, and those
    #: addressed to this node are passed to `RawNode.step`.
    append: StorageAppend | None = None
    #: The state machine must load this snapshot before it applies any later entry.
    snapshot: SnapshotMetadata | None = None
    #: Work for the apply actor.
    apply: StorageApply | None = None
    #: Log read requests for the wal actor. Pass the responses to `RawNode.log_read`.
    log_reads: tuple[LogRead, ...] = ()
    #: The confirmed reads. Each context passed to `RawNode.read_index` appears once, here or in ``refused_reads``.
    read_states: tuple[ReadState, ...] = ()
    refused_reads: tuple[RefusedRead, ...] = ()
    #: The number of dropped forwarded proposals, broken down by reason. This is used for metrics.
    dropped: tuple[tuple[RefusalReason, int], ...] = ()
    #: Why the target of `RawNode.move_leader` cannot take over.
    refused_transfer: TransferRefused | None = None
    #: Whether a per-call limit was reached, in which case `RawNode.ready` must be called again.
    has_more: bool = False
