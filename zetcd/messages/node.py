"""Messages exchanged by the actors within a node, excluding the Raft storage messages.

Each message is wrapped in an envelope (`zetcd.runtime.mailbox`) that specifies the sender's role, instance and
incarnation, as well as the receiver's incarnation. This makes it possible to ignore messages to or from an incarnation
that has exited.

Each group of related messages is defined in its own module and re-exported here.
"""

from __future__ import annotations

from zetcd.messages.base import Message
from zetcd.messages.hashes import HashProgress, HashQuery, HashReply
from zetcd.messages.membership import (
    AuthChanged,
    ChangeMember,
    ChangeMemberRefused,
    MemberChanged,
    MembersQuery,
    MembersResponse,
    MemberTable,
    MemberVersion,
    PeerIntroduction,
    RunningVersions,
)
from zetcd.messages.proposals import (
    ApplyBusy,
    ApplyReached,
    ApplyResults,
    ApplyWait,
    Defragment,
    Defragmented,
    LeaderInfo,
    LeaderQuery,
    LeaderRequest,
    LeaderResponse,
    Origin,
    Proposal,
    ProposalBatch,
    Propose,
    ProposeRefused,
    RaftStatus,
    RaftStatusRequest,
    RawProposalBatch,
    ReadIndex,
    ReadIndexResult,
    Requirement,
    SnapshotDrop,
    SnapshotPart,
    SnapshotRead,
    StoreReplaced,
    TransferLeader,
    TransferObstacle,
    TransferRefused,
)
from zetcd.messages.raft import Greeting
from zetcd.messages.roles import ActorRole, Hello, Role
from zetcd.messages.security import (
    AuditLines,
    AuditWritten,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
)
from zetcd.messages.supervision import (
    ActorGone,
    ActorReport,
    Drained,
    MetricSample,
    MetricsRequest,
    MetricsResponse,
    NameResolved,
    OverviewQuery,
    OverviewResult,
    ResolveNames,
    Shutdown,
)
from zetcd.messages.watch_feed import (
    EventBatch,
    RevisionEvents,
    WatchConsumed,
    WatchDelivery,
    WatchForward,
    WatchInterest,
    WatchRegister,
    WatchResume,
    WatchSessionClosed,
)

__all__ = [
    "ActorGone",
    "ActorReport",
    "ActorRole",
    "ApplyBusy",
    "ApplyReached",
    "ApplyResults",
    "ApplyWait",
    "AuditLines",
    "AuditWritten",
    "AuthChanged",
    "ChangeMember",
    "ChangeMemberRefused",
    "Defragment",
    "Defragmented",
    "Drained",
    "EventBatch",
    "HashProgress",
    "HashQuery",
    "HashReply",
    "Hello",
    "LeaderInfo",
    "LeaderQuery",
    "LeaderRequest",
    "LeaderResponse",
    "MemberChanged",
    "MemberTable",
    "MemberVersion",
    "MembersQuery",
    "MembersResponse",
    "MetricSample",
    "MetricsRequest",
    "MetricsResponse",
    "NameResolved",
    "Origin",
    "OverviewQuery",
    "OverviewResult",
    "PasswordCheck",
    "PasswordChecked",
    "PasswordHash",
    "PasswordHashed",
    "PeerControl",
    "PeerIntroduction",
    "PeerJoin",
    "PeerRejected",
    "Proposal",
    "ProposalBatch",
    "Propose",
    "ProposeRefused",
    "RaftStatus",
    "RaftStatusRequest",
    "RawProposalBatch",
    "ReadIndex",
    "ReadIndexResult",
    "Requirement",
    "ResolveNames",
    "RevisionEvents",
    "Role",
    "RunningVersions",
    "Shutdown",
    "SnapshotDrop",
    "SnapshotPart",
    "SnapshotRead",
    "StoreReplaced",
    "TransferLeader",
    "TransferObstacle",
    "TransferRefused",
    "WatchConsumed",
    "WatchDelivery",
    "WatchForward",
    "WatchInterest",
    "WatchRegister",
    "WatchResume",
    "WatchSessionClosed",
]


class PeerRejected(Message, frozen=True, tag=204):
    """raft → raft (peer link): notifies another node that its messages are being rejected, and gives the reason.

    A removal is reported only once it is in the log, and again for as long as the removed member keeps sending.
    """

    reason: str
    #: The error number from `zetcd.errors` that corresponds to the rejection, or 0 if there is none.
    error: int = 0
    #: Identifies the sender's cluster history. A rejection without it is ignored.
    greeting: Greeting | None = None


#: Messages on the peer link that are not part of the Raft protocol.
PeerControl = (
    LeaderQuery
    | LeaderResponse
    | PeerRejected
    | HashQuery
    | HashReply
    | ChangeMember
    | ChangeMemberRefused
    | PeerIntroduction
)

#: Messages exchanged between an existing member and a node that is joining the cluster.
PeerJoin = MembersQuery | MembersResponse
