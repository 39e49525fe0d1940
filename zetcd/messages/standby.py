"""Defines the standby messages: the cluster role record, two log entry types, and the local socket API."""

from __future__ import annotations

from enum import IntEnum

from zetcd.common.scalars import Index, LeaseID, NodeID, Revision
from zetcd.messages.auth import Role, User
from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.cluster import AlarmMember, Member
from zetcd.messages.kv import Event, KeyValue, ResponseHeader
from zetcd.messages.limits import Limit


class Phase(IntEnum):
    """The phase of a cutover."""

    #: No cutover is in progress. A standby replicates from its source, and a primary serves clients.
    OPEN = 0
    #: Client requests are put on hold until the cutover finishes.
    HELD = 1
    #: The cutover attempt has been abandoned and can no longer promote the standby. Clients are blocked until the
    #: source accepts writes again.
    ABANDONED = 2


class StandbyRecord(Message, frozen=True):
    """Records a cluster's role. The default values describe a cluster that has never been part of a cutover."""

    is_standby: bool = False
    #: The id of the other cluster in the pair. On a standby, this is the source. On a primary, it is the standby that
    #: asked for client requests to be put on hold. On a new standby, the value is 0 until the first replay, because
    #: snapshots do not include a cluster id.
    peer: int = 0
    #: The sequence number of the most recent cutover attempt. It never decreases.
    attempt: int = 0
    phase: Phase = Phase.OPEN
    #: The ids of the members on which every gateway has confirmed that client requests are on hold, in ascending order.
    confirmed: tuple[NodeID, ...] = ()
    #: The store's revision when the role last changed, or 0 if it has never changed. This does not include the revision
    #: bump applied by a forced promotion.
    revision: Revision = 0
    #: The source's auth revision at the time its users were copied to the standby.
    users_revision: int = 0
    #: Whether the most recent role change was made with `SwitchAction.FORCE`.
    is_forced: bool = False
    #: The members listed in the snapshot used to seed the standby, or empty if the standby is a former primary.
    source_members: tuple[NodeID, ...] = ()
    #: Whether authentication was enabled as of ``users_revision``.
    users_enabled: bool = False


class SwitchAction(IntEnum):
    """The action that a `SwitchRequest` performs. See `zetcd.core.standby` for the transition rules."""

    #: Performs a linearizable read of the role record without changing it.
    GET = 0
    HOLD = 1
    #: Confirms that a member has put client requests on hold. Each member proposes this action automatically.
    CONFIRM = 2
    ABANDON = 3
    #: Releases the hold on a primary, or clears an abandoned cutover attempt on a standby.
    RESUME = 4
    #: Promotes the standby. This step is the commit point of a cutover.
    PROMOTE = 5
    #: Demotes a primary whose client requests are on hold. It becomes a standby of the cluster that requested the hold.
    DEMOTE = 6
    #: Forcibly promotes a standby after its source has been lost.
    FORCE = 7


class SwitchRequest(Message, frozen=True, tag=300):
    """Updates the cluster's `StandbyRecord`, provided that the action is valid in the current state.

    Clients can send this request only to a primary cluster.
    """

    action: SwitchAction = SwitchAction.GET
    attempt: int = 0
    #: The id of the other cluster. Like a member id, it is unsigned.
    peer: NodeID = 0
    #: For PROMOTE and DEMOTE, the source's final revision. It must match the store's current revision.
    revision: Revision = 0
    #: For CONFIRM, the id of the member that is confirming the hold.
    member_id: NodeID = 0


class SwitchResponse(Message, frozen=True, tag=301):
    """The response to `SwitchRequest`, containing the resulting role record.

    A primary that is on hold reports its final revision.
    """

    header: ResponseHeader
    #: The reason why the request was rejected, or empty on success.
    refusal: str = ""
    is_standby: bool = False
    peer: NodeID = 0
    attempt: int = 0
    phase: Phase = Phase.OPEN
    #: The names of the members that have not confirmed the hold yet.
    unconfirmed: tuple[str, ...] = ()


class Conflict(IntEnum):
    """The type of conflict between this cluster and the cluster that its replicators connect to."""

    NONE = 0
    TWO_PRIMARIES = 1
    #: One cluster has been promoted to replace the other. The replaced cluster rejects writes and must be reseeded.
    REPLACED = 2


class Counterpart(Message, frozen=True):
    """The state of the other cluster in a standby pair, as observed by a replicator."""

    #: The id of the cluster that responded, or 0 if there was no response.
    cluster_id: int = 0
    #: A `zetcd.health.verdict.standby.ReplicationObstacle` that explains why there was no response.
    obstacle: str = ""
    #: A `Conflict` value. It is sent as an integer so that future versions can add new values.
    conflict: int = 0


class ClusterRoleRequest(Message, frozen=True, tag=310):
    """Gets the cluster's role. This is a linearizable read that does not add an entry to the log."""

    #: The id of the caller's cluster.
    cluster_id: NodeID = 0
    #: The conflict that the caller has detected. The receiving cluster includes it in its own health verdict.
    conflict: int = 0


class ClusterRoleResponse(Message, frozen=True, tag=311):
    """The response to `ClusterRoleRequest`, containing the cluster's role record."""

    header: ResponseHeader
    is_standby: bool = False
    peer: NodeID = 0
    attempt: int = 0
    phase: Phase = Phase.OPEN
    #: The revision at which the role last changed, or 0 if it has never changed.
    changed_at: Revision = 0
    is_forced: bool = False


class UsersRequest(Message, frozen=True, tag=312):
    """Gets all users, roles and limits, including the users' password hashes."""


class UsersResponse(ConfidentialMessage, frozen=True, tag=313):
    """The response to `UsersRequest`."""

    header: ResponseHeader
    #: A `ReplayedUsers` struct, in the same encoding that is used in the log.
    user_records: bytes = b""


class GrantedTTLsRequest(Message, frozen=True, tag=315):
    """Gets the granted TTLs of multiple leases in a single request."""

    #: The lease ids, packed as signed 8-byte big-endian integers.
    ids: bytes = b""


class GrantedTTLsResponse(Message, frozen=True, tag=316):
    """The response to `GrantedTTLsRequest`."""

    header: ResponseHeader
    #: The TTLs, in the same order and encoding as the requested ids. The TTL is 0 for a lease that does not exist.
    ttls: bytes = b""


class ReplayedLease(Message, frozen=True):
    """A lease replicated from the source cluster."""

    id: LeaseID
    granted_ttl: int


class ReplayedUsers(Message, frozen=True):
    """The complete set of users, roles and limits from the source cluster."""

    #: The source's auth revision. The update is applied only if this revision is newer than the one in the
    #: `StandbyRecord`.
    revision: int
    is_enabled: bool = False
    users: tuple[User, ...] = ()
    roles: tuple[Role, ...] = ()
    limits: tuple[Limit, ...] = ()


class ReplayRequest(Message, frozen=True, tag=302):
    """Replays changes from the source cluster on a standby.

    The cluster must be a standby of ``source``. If the request contains any revisions, the store's current revision
    must equal ``after``.
    """

    #: The source's cluster id.
    source: int
    after: Revision
    #: The events to replay, in order and grouped by revision, starting at revision ``after + 1``.
    revisions: tuple[tuple[Event, ...], ...] = ()
    #: The leases to grant or update before applying the events. Every lease that an event refers to is either listed
    #: here or already in the store.
    leases: tuple[ReplayedLease, ...] = ()
    #: The leases to remove after applying the events. Leases that still have keys attached are not removed.
    dropped: tuple[LeaseID, ...] = ()
    #: The revision at which to compact after applying the events. It is ignored if the store has not reached that
    #: revision.
    compact_revision: Revision = 0
    users: ReplayedUsers | None = None
    #: The sequence number of the cutover attempt. If this number does not match the current attempt while the cluster
    #: is on hold, the replicator's lease list may be stale. In that case, ``dropped`` is ignored. If the request also
    #: contains no revisions, ``leases`` is ignored too.
    attempt: int = 0


#: The standby-related requests that are written to the log.
StandbyChange = SwitchRequest | ReplayRequest


class Outcome(IntEnum):
    """The outcome of a request on the local socket."""

    DONE = 0
    #: The role record or the revision did not match what the request expected. No changes were made.
    REFUSED = 1
    #: An event is inconsistent with the store's contents, which means that the store is not a copy of this source. The
    #: revisions before that event were applied.
    DIFFERS = 2
    #: There is no leader, or the leader has changed. The request may still be applied, but it is safe to retry.
    UNKNOWN = 3


class ReplayResponse(Message, frozen=True, tag=303):
    """The result of a `ReplayRequest`, used internally by the apply actor."""

    outcome: Outcome = Outcome.DONE
    reason: str = ""


class StandbyQuery(Message, frozen=True, tag=304):
    """replicator or command → apply (local socket): requests a `StandbyStatus`. No quorum is required."""

    wants_leases: bool = False
    wants_users: bool = False


class StandbyStatus(Message, frozen=True, tag=305):
    """apply → local socket: returns the state after a `StandbyQuery`, `SwitchRequest` or `ReplayRequest`.

    A change is durable on a quorum by then. Each request states what it expects, so a duplicate has no effect.
    """

    outcome: Outcome
    #: A human-readable explanation of any outcome other than DONE.
    reason: str
    record: StandbyRecord
    revision: Revision
    compact_revision: Revision
    cluster_id: int
    member_id: NodeID
    #: The leader's id, or 0 if no leader is known.
    leader: NodeID
    members: tuple[Member, ...]
    alarms: tuple[AlarmMember, ...] = ()
    #: All leases, if requested.
    leases: tuple[ReplayedLease, ...] = ()
    is_auth_enabled: bool = False
    #: The maximum size of an encoded `ReplayRequest`.
    replay_bytes_max: int = 0
    #: The users, roles and limits, if requested.
    users: ReplayedUsers | None = None


class KeysQuery(Message, frozen=True, tag=306):
    """command → apply (local socket): requests a page of keys as of ``revision``, starting at ``key``."""

    revision: Revision
    key: bytes = b"\0"


class KeysPage(Message, frozen=True, tag=307):
    """apply → the local socket: the response to `KeysQuery`.

    Keys are returned in order, and each page is limited by both key count and size.
    """

    kvs: tuple[KeyValue, ...] = ()
    #: The key at which the next page starts, or empty on the last page.
    next_key: bytes = b""
    #: An error message, set if the revision has been compacted or has not been reached yet. In that case, no keys are
    #: returned.
    refusal: str = ""


class RoleChanged(Message, frozen=True, tag=308):
    """apply → gateways: announces the cluster's `StandbyRecord` if it differs from the default.

    This message is sent after every change. It is also sent in response to `Hello`, ahead of the member table.

    The message with the highest index wins.
    """

    record: StandbyRecord
    #: The store's applied index. Older role records are announced again while the apply actor is rebuilding its store.
    index: Index


class HoldConfirmed(Message, frozen=True, tag=309):
    """gateway → apply: the response to `RoleChanged` that confirms a hold.

    The gateway sends it after putting client requests on hold and closing all relayed connections.
    """

    attempt: int


class ReplicatorPresent(Message, frozen=True, tag=314):
    """supervisor → apply: requests that the local socket be opened for a replicator.

    The socket is opened even if the member has no role record.
    """


#: The request types accepted on the local socket.
LocalRequest = StandbyQuery | KeysQuery | SwitchRequest | ReplayRequest
#: The response types sent on the local socket.
LocalResponse = StandbyStatus | KeysPage
