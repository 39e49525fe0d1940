"""Messages exchanged by the actors within a node, excluding the Raft storage messages.

Each message is wrapped in an envelope (`zetcd.runtime.mailbox`) that specifies the sender's role, instance and
incarnation, as well as the receiver's incarnation. This makes it possible to ignore messages to or from an incarnation
that has exited.

Each group of related messages is defined in its own module and re-exported here.
"""

from __future__ import annotations

from zetcd.messages.base import Message
from zetcd.messages.hashes import HashAnswer, HashProgress, HashQuery
from zetcd.messages.membership import (
    AuthChanged,
    ChangeMember,
    ChangeMemberRefused,
    MemberChanged,
    MembersAnswer,
    MembersQuery,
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
    LeaderAnswer,
    LeaderInfo,
    LeaderQuery,
    LeaderRequest,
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
    SnapshotPart,
    SnapshotRead,
    StoreReplaced,
    TransferLeader,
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
    Figure,
    FiguresRequest,
    NameFound,
    NamesWanted,
    NodeFigures,
    OverviewAnswer,
    OverviewQuery,
    Shutdown,
)
from zetcd.messages.watch_feed import (
    EventBatch,
    RevisionEvents,
    WatchDelivery,
    WatchForward,
    WatchInterest,
    WatchRegister,
    WatchResume,
    WatchSessionClosed,
    WatchTaken,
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
    "Figure",
    "FiguresRequest",
    "HashAnswer",
    "HashProgress",
    "HashQuery",
    "Hello",
    "LeaderAnswer",
    "LeaderInfo",
    "LeaderQuery",
    "LeaderRequest",
    "MemberChanged",
    "MemberTable",
    "MemberVersion",
    "MembersAnswer",
    "MembersQuery",
    "NameFound",
    "NamesWanted",
    "NodeFigures",
    "Origin",
    "OverviewAnswer",
    "OverviewQuery",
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
    "RevisionEvents",
    "Role",
    "RunningVersions",
    "Shutdown",
    "SnapshotPart",
    "SnapshotRead",
    "StoreReplaced",
    "TransferLeader",
    "WatchDelivery",
    "WatchForward",
    "WatchInterest",
    "WatchRegister",
    "WatchResume",
    "WatchSessionClosed",
    "WatchTaken",
]


class PeerRejected(Message, frozen=True, tag=204):
    """raft → raft (peer link): notifies another node that its messages are being rejected, and gives the reason."""

    reason: str
    #: The error number from `zetcd.errors` that corresponds to the rejection, or 0 if there is none.
    error: int = 0
    #: Identifies the sender's cluster history. It is None if the sender is running 0.1.0 or 0.2.0.
    greeting: Greeting | None = None


#: Messages on the peer link that are not part of the Raft protocol.
PeerControl = (
    LeaderQuery
    | LeaderAnswer
    | PeerRejected
    | HashQuery
    | HashAnswer
    | ChangeMember
    | ChangeMemberRefused
    | PeerIntroduction
)

#: Messages exchanged between an existing member and a node that is joining the cluster.
PeerJoin = MembersQuery | MembersAnswer
