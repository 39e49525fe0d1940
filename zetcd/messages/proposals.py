"""Messages that carry proposals, reads and their results between actors."""

from __future__ import annotations

from enum import IntEnum

import msgspec

from zetcd.common.scalars import Index, NodeID, RequestID, Term
from zetcd.messages.auth import AuthChange, Caller
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmRequest, ClusterVersionRequest, PublishRequest
from zetcd.messages.fence import Fence
from zetcd.messages.health import ClusterView
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    RevisionBumpRequest,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
)
from zetcd.messages.limits import (
    Budget,
    BudgetLimitSetRequest,
    ExtendedLimitSetRequest,
    LimitSetRequest,
)
from zetcd.messages.raft import EntryType
from zetcd.messages.roles import ActorRole, Role
from zetcd.messages.standby import StandbyChange


class Propose(Message, frozen=True, tag=171):
    """gateway or apply → raft: proposes data to be appended to the log.

    The proposer receives either a result from the apply actor or a `ProposeRefused` from the raft actor.

    One proposal becomes one log entry. A proposer's messages are handled in order.
    """

    #: The batch id, which is unique within the sender's current incarnation.
    batch_id: RequestID
    #: An encoded `ProposalBatch` for a NORMAL entry, or an encoded `ConfChange` otherwise.
    data: bytes
    entry_type: EntryType = EntryType.NORMAL
    #: The only term in which the proposal may be appended, or 0 if it is not bound to a term.
    bound_term: Term = 0


class ProposeRefused(Message, frozen=True, tag=172):
    """raft → proposer: reports that a proposal was not appended to any log and can safely be retried."""

    batch_id: RequestID
    #: The error number from `zetcd.errors`.
    error: int


class ReadIndex(Message, frozen=True, tag=173):
    """gateway → raft: requests a commit index for which a quorum has confirmed leadership (Raft §8)."""

    request_id: RequestID


class ReadIndexResult(Message, frozen=True, tag=174):
    """raft → gateway: the response to `ReadIndex`. A read is linearizable once ``index`` has been applied."""

    request_id: RequestID
    index: Index
    #: The error number from `zetcd.errors`, or 0 on success.
    error: int = 0


class ApplyWait(Message, frozen=True, tag=175):
    """gateway → apply: requests a notification when ``index`` has been applied.

    This message is sent only if the store has not reached that index yet.

    It is sent again after the apply actor restarts.
    """

    index: Index


class Defragment(Message, frozen=True, tag=231):
    """gateway → apply: requests that the store file be replaced with a copy that has no free pages."""

    request_id: int
    #: How long defragmentation is allowed to pause between slices of work.
    throttle_seconds: float = 0.0


class Defragmented(Message, frozen=True, tag=232):
    """apply → gateway: the response to `Defragment`.

    The new file is written but not synced. If the apply actor restarts instead, its `Hello` reveals the loss.
    """

    request_id: int
    #: The reason why defragmentation failed, or empty on success.
    failure: str = ""


class SnapshotRead(Message, frozen=True, tag=233):
    """gateway → snapshot: requests the next part of a snapshot for a client. An id of 0 starts a new snapshot."""

    request_id: int
    snapshot_id: int
    offset: int
    #: How long snapshot creation is allowed to pause between slices of work.
    throttle_seconds: float = 0.0
    #: The log index that the store must reach before a new snapshot is taken.
    needed_index: Index = 0
    #: See `LeaderInfo.unconfirmed_index`.
    unconfirmed_index: Index = 0
    #: The client's timeout, or 0 if it sent none.
    timeout_seconds: float = 0.0
    #: The number of the client's call, or of its native session, and the request's id in it.
    call: int = 0
    client_request_id: int = 0


class SnapshotDrop(Message, frozen=True, tag=396):
    """gateway → snapshot: deletes the snapshots of a call that has ended, or the one that a canceled request began.

    If this message is lost, a snapshot is deleted once it has been idle for a minute.
    """

    call: int
    client_request_id: int = 0
    #: Whether the client may continue in a new session. A finished copy is then deleted only if its place is needed.
    can_resume: bool = False


class SnapshotPart(Message, frozen=True, tag=234):
    """snapshot → gateway: the response to `SnapshotRead`.

    If the snapshot actor restarts instead, its `Hello` reveals the loss, and the client starts over.
    """

    request_id: int
    snapshot_id: int
    #: The total size of the snapshot file, including the trailing digest.
    total_bytes: int = 0
    blob: bytes = b""
    #: The reason why this part of the snapshot could not be read, or empty on success.
    failure: str = ""
    #: Whether the disk is full or has failed, so that trying again at once would not help.
    is_disk_failure: bool = False


class StoreReplaced(Message, frozen=True, tag=230):
    """apply → store readers: signals that the store has moved to a new file and must be reopened.

    The contents of the store are unchanged.

    It precedes any message about data that exists only in the new file. If it cannot be delivered, the apply actor
    restarts, because the reader would keep using the old file.
    """


class ApplyReached(Message, frozen=True, tag=176):
    """apply → gateway: the response to `ApplyWait`.

    ``index`` is the current applied index, which is greater than or equal to the requested index.

    The indexes ascend, and each message follows the results of the entries that it covers.
    """

    index: Index
    #: The term of the entry at ``index``.
    term: Term = 0
    #: The highest id of a batch whose results could not be sent to this gateway, or 0 if there is none.
    unsent_batch_id: RequestID = 0


class ApplyBusy(Message, frozen=True, tag=239):
    """apply → gateways: reports that the apply actor has started or finished a long-running entry.

    Health checks do not wait for long-running entries to finish.

    A restarted apply actor is assumed not to be busy.
    """

    is_busy: bool


Proposal = (
    PutRequest
    | DeleteRangeRequest
    | TxnRequest
    | CompactionRequest
    | LeaseGrantRequest
    | LeaseRevokeRequest
    | LeaseExpireRequest
    | LeaseCheckpointRequest
    | PublishRequest
    | RangeRequest
    | AlarmRequest
    | AuthChange
    | PutTTLRequest
    | LimitSetRequest
    | ExtendedLimitSetRequest
    | BudgetLimitSetRequest
    | RevisionBumpRequest
    | ClusterVersionRequest
    | StandbyChange
)


class Origin(Message, frozen=True):
    """Identifies the actor incarnation that is waiting for the results of a batch.

    If that incarnation has exited, the results have no recipient.
    """

    node_id: NodeID
    role: ActorRole
    instance: int
    incarnation: int
    #: The node's `Config.start_id`, or 0 for releases that predate start ids. This field is needed because incarnation
    #: numbers can start over when a node gets a new data directory, even though the log still contains batches from
    #: earlier incarnations.
    start_id: int = 0


class Requirement(Message, frozen=True):
    """The minimum version required to apply a log entry."""

    log_version: int
    #: The first release that supports ``log_version``, such as "0.4.0".
    release: str


class ProposalBatch(Message, frozen=True):
    """The payload of a NORMAL log entry: the writes that a gateway collected in one event loop iteration.

    Requests are applied in order. Each request is atomic and gets its own revision, and the whole batch is applied in a
    single LMDB transaction.
    """

    origin: Origin
    batch_id: RequestID
    requests: tuple[Proposal, ...]
    #: The distinct users who made the requests, up to a maximum of 256. The list is empty if none of the clients is
    #: logged in.
    callers: tuple[Caller, ...] = ()
    #: One byte per request, giving the position of that request's caller in ``callers``. This field is empty if all
    #: requests came from the first caller.
    caller_of: bytes = b""
    #: Whether the node itself proposed the batch, in which case permissions are not checked.
    is_internal: bool = False
    #: The per-request budget for each caller, in the same order as ``callers``. If the list has only one budget, that
    #: budget applies to all requests. If the list is empty, requests are unlimited. This field is set only if all
    #: members support log version 3, because older members would ignore it.
    budgets: tuple[Budget, ...] = ()
    #: The minimum version required to apply the batch. A member running an older version stops and reports the required
    #: version. Releases after 0.3.0 set this field when necessary.
    needs: Requirement | None = None
    #: The write id of each request (`zetcd.core.apply.fences`), or empty if none of the requests can be fenced.
    write_ids: bytes = b""
    #: The fences to apply and respond to after the requests have been applied. They are included only if all members
    #: support log version 3.
    fences: tuple[Fence, ...] = ()


class RawProposalBatch(Message, frozen=True):
    """The variant of `ProposalBatch` built by gateways. It reuses each client request's validated bytes."""

    origin: Origin
    batch_id: RequestID
    requests: tuple[msgspec.Raw, ...]


class ApplyResults(Message, frozen=True, tag=177):
    """apply → the origin of a batch: delivers one encoded response per request, in request order.

    Results are sent in log order.
    """

    batch_id: RequestID
    #: The encoded responses. Each is a `UnaryResponse`, or an `ErrorBody` if its position is listed in ``errors``.
    bodies: tuple[msgspec.Raw, ...]
    #: The positions of the error responses in ``bodies``, in ascending order.
    errors: tuple[int, ...] = ()


class LeaderRequest(Message, frozen=True, tag=178):
    """gateway → raft: carries keep-alive and time-to-live requests, which only the leader's lessor can serve."""

    request_id: RequestID
    #: An encoded ``tuple[LeaseKeepAliveRequest | LeaseTimeToLiveRequest, ...]``.
    body: bytes
    #: The users who made the requests; see `ProposalBatch`.
    callers: tuple[Caller, ...] = ()
    caller_of: bytes = b""


class LeaderQuery(Message, frozen=True, tag=179):
    """Forwards lease queries to the leader.

    The leader's raft actor confirms its leadership and then passes the queries to its apply actor.
    """

    origin: Origin
    request_id: RequestID
    body: bytes
    #: The index that the apply actor must reach before responding. The actor responds only if the member is the leader
    #: in ``term``.
    read_index: Index = 0
    term: Term = 0
    #: The users who made the requests; see `ProposalBatch`.
    callers: tuple[Caller, ...] = ()
    caller_of: bytes = b""


class LeaderResponse(Message, frozen=True, tag=180):
    """The response to `LeaderQuery` (leader's apply → raft → origin's raft → gateway).

    It is sent only if the leader's term was confirmed and has not changed since.
    """

    origin: Origin
    request_id: RequestID
    #: An encoded ``tuple[Raw, ...]`` with one response or `ErrorBody` per query. If ``error`` is set, either the body
    #: is empty, or it contains nil for each query that was blocked by a long-running log entry.
    body: bytes
    #: The error number from `zetcd.errors` if the request failed as a whole, and 0 otherwise.
    error: int = 0


class LeaderInfo(Message, frozen=True, tag=181):
    """raft → all actors on the node, on `Hello` and after every change: announces the current leader.

    Terms never decrease. The message is only a hint, and says nothing about what is durable.
    """

    term: Term
    #: The leader's id, or 0 if no leader is known.
    leader: NodeID
    role: Role
    is_learner: bool = False
    #: The names of the peers that this member is waiting for while the cluster has no leader. Gateways are notified
    #: when the list changes.
    missing: tuple[str, ...] = ()
    #: Whether the member has started with a new log and is not yet allowed to vote. Gateways are notified when this
    #: field or any later field changes.
    is_recovering: bool = False
    #: The log index that the store must reach before the member can serve clients. It is None while the raft actor is
    #: starting or the log is catching up.
    serves_from: Index | None = 0
    #: The reason why this member's log must not be used to serve clients, or empty if it can be used.
    contradiction: str = ""
    #: The last index in the log, if there is no leader and the log has entries that are not known to be committed.
    unconfirmed_index: Index = 0
    #: How often the connection to a leader was replaced. Messages on the old connection may have been lost.
    reconnect_count: int = 0
    #: The log index that the store must reach before the lessor can renew leases. Only the apply actor is told.
    renews_from: Index = 0


class TransferLeader(Message, frozen=True, tag=182):
    """gateway or supervisor → raft: requests a leadership transfer.

    A ``target_id`` of 0 selects the most up-to-date voter.
    """

    target_id: NodeID = 0


class TransferObstacle(IntEnum):
    """Why a member cannot take over as leader."""

    NOT_VOTER = 0
    SILENT = 1
    #: The member says so itself (`zetcd.core.raft.fitness`).
    UNFIT = 2
    #: The member answers, but has not synced the latest entries in time.
    NOT_SYNCED = 3
    #: The member has passed the test, but it or a majority has not synced the remaining entries in time.
    TOO_SLOW = 4


class TransferRefused(Message, frozen=True, tag=397):
    """raft → gateways: the leader will not carry out the `TransferLeader` requests for this target."""

    target_id: NodeID
    obstacle: TransferObstacle


class RaftStatusRequest(Message, frozen=True, tag=183):
    """any actor → raft: requests a `RaftStatus`."""

    request_id: RequestID
    wants_view: bool = False


class RaftStatus(Message, frozen=True, tag=184):
    """raft → the requesting actor: the response to `RaftStatusRequest`."""

    request_id: RequestID
    node_id: NodeID
    term: Term
    leader: NodeID
    role: Role
    committed: Index
    applied: Index
    last_index: Index
    #: A (peer id, match index, recently active) tuple for each peer. The list is empty unless this member is the
    #: leader.
    progress: tuple[tuple[NodeID, Index, bool], ...] = ()
    is_learner: bool = False
    #: The cluster view, or None if it was not requested.
    view: ClusterView | None = None
