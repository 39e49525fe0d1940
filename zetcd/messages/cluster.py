"""Defines the cluster and maintenance API messages, and the storage format of members."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from zetcd.common.scalars import Index, NodeID, Revision, Term
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader


class Member(Message, frozen=True):
    """A cluster member, equivalent to etcd's Member. It is saved in the store and sent in `ConfChange.context`."""

    id: NodeID
    #: The member's name, or empty if the member has never been started.
    name: str = ""
    peer_urls: tuple[str, ...] = ()
    #: The URLs on which the member serves the etcd API.
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False
    #: The URLs on which the member serves the native protocol.
    native_urls: tuple[str, ...] = ()


class MemberListRequest(Message, frozen=True, tag=30):
    """Lists the members of the cluster."""

    linearizable: bool = True


class MemberListResponse(Message, frozen=True, tag=94):
    """The response to `MemberListRequest`. Members are sorted by id."""

    header: ResponseHeader
    members: tuple[Member, ...] = ()


class MemberAddRequest(Message, frozen=True, tag=40):
    """Adds a member to the cluster. The new member is unnamed until it starts for the first time."""

    #: The URLs that other members will use to connect to the new member. At least one is required.
    peer_urls: tuple[str, ...]
    is_learner: bool = False


class MemberAddResponse(Message, frozen=True, tag=104):
    """The response to `MemberAddRequest`, sent after the change has been applied on the serving member."""

    header: ResponseHeader
    #: The new member.
    member: Member
    #: All members, sorted by id.
    members: tuple[Member, ...] = ()


class MemberRemoveRequest(Message, frozen=True, tag=41):
    """Removes a member permanently. Its id is never reused."""

    id: NodeID


class MemberRemoveResponse(Message, frozen=True, tag=105):
    """The response to `MemberRemoveRequest`, sent after the change has been applied on the serving member."""

    header: ResponseHeader
    members: tuple[Member, ...] = ()


class MemberUpdateRequest(Message, frozen=True, tag=42):
    """Updates a member's peer URLs."""

    id: NodeID
    peer_urls: tuple[str, ...]


class MemberUpdateResponse(Message, frozen=True, tag=106):
    """The response to `MemberUpdateRequest`, sent after the change has been applied on the serving member."""

    header: ResponseHeader
    members: tuple[Member, ...] = ()


class MemberPromoteRequest(Message, frozen=True, tag=43):
    """Promotes a learner to a voter. The learner must have caught up with the leader."""

    id: NodeID


class MemberPromoteResponse(Message, frozen=True, tag=107):
    """The response to `MemberPromoteRequest`, sent after the change has been applied on the serving member."""

    header: ResponseHeader
    members: tuple[Member, ...] = ()


class StatusRequest(Message, frozen=True, tag=31):
    """Gets the status of the serving member. This request does not require a leader."""


#: The entry in `StatusResponse.errors` of a member whose store does not have its data yet.
REBUILDING: Final = "this member is still rebuilding its store"


class StatusResponse(Message, frozen=True, tag=95):
    """The response to `StatusRequest`. See Maintenance.Status in the etcd API reference."""

    header: ResponseHeader
    version: str
    #: The size of the LMDB file, in bytes.
    db_size: int
    #: The leader's id, or 0 if no leader is known.
    leader: NodeID
    #: The member's Raft commit index.
    raft_index: Index
    raft_term: Term
    raft_applied_index: Index
    errors: tuple[str, ...] = ()
    #: The total size of the LMDB pages in use, in bytes.
    db_size_in_use: int = 0
    is_learner: bool = False
    storage_version: str = ""
    db_size_quota: int = 0


class HealthRequest(Message, frozen=True, tag=17):
    """Gets the serving member's cluster health verdict. This request does not require a leader or a login."""


class HealthResponse(Message, frozen=True, tag=81):
    """The response to `HealthRequest`."""

    header: ResponseHeader
    #: A JSON-encoded `zetcd.health.Verdict`.
    verdict: str
    #: The members that have been removed from the cluster, sorted by id. They are included only if the caller is
    #: allowed to list members.
    removed: tuple[Member, ...] = ()


class HashKVRequest(Message, frozen=True, tag=32):
    """Computes the hash of the key-value history up to the given revision. Use 0 for the current revision."""

    revision: Revision = 0


class HashKVResponse(Message, frozen=True, tag=96):
    """The response to `HashKVRequest`. All members return the same hash for a given ``hash_revision``."""

    header: ResponseHeader
    hash: int
    compact_revision: Revision
    hash_revision: Revision


class MoveLeaderRequest(Message, frozen=True, tag=33):
    """Transfers leadership to another member. This request must be sent to the current leader."""

    target_id: NodeID


class MoveLeaderResponse(Message, frozen=True, tag=97):
    """The response to `MoveLeaderRequest`, sent after the target member has become the leader."""

    header: ResponseHeader


class AlarmType(IntEnum):
    """The kind of problem that an alarm reports."""

    #: Matches any alarm when used in a request.
    NONE = 0
    #: The member's store is full.
    NOSPACE = 1
    #: The member's store is inconsistent with the other members' stores.
    CORRUPT = 2


class AlarmAction(IntEnum):
    """The action that an `AlarmRequest` performs."""

    GET = 0
    ACTIVATE = 1
    DEACTIVATE = 2


class AlarmMember(Message, frozen=True):
    """The stored representation of an active alarm."""

    #: The id of the affected member, or 0 if unknown.
    member_id: NodeID
    alarm: AlarmType


class AlarmRequest(Message, frozen=True, tag=35):
    """Lists alarms, or raises or clears an alarm cluster-wide. See Maintenance.Alarm in the etcd API reference."""

    action: AlarmAction = AlarmAction.GET
    #: The id of the affected member. This field is ignored for the GET action.
    member_id: NodeID = 0
    #: The alarm type. For the GET action, use NONE to list alarms of all types.
    alarm: AlarmType = AlarmType.NONE


class AlarmResponse(Message, frozen=True, tag=98):
    """The response to `AlarmRequest`. It contains either the requested alarms or the changed alarm, if any."""

    header: ResponseHeader
    #: The alarms, sorted by type and then by member id.
    alarms: tuple[AlarmMember, ...] = ()


class DefragmentRequest(Message, frozen=True, tag=46):
    """Releases the free pages in a member's store to the file system, without interrupting service."""


class DefragmentResponse(Message, frozen=True, tag=110):
    """The response to `DefragmentRequest`, sent after defragmentation has finished."""

    header: ResponseHeader


class SnapshotReadRequest(Message, frozen=True, tag=47):
    """Reads part of a snapshot, in etcd's file format, from the serving member.

    Use an id of 0 to start a new snapshot.
    """

    id: int = 0
    #: The number of bytes read so far.
    offset: int = 0


class SnapshotReadResponse(Message, frozen=True, tag=111):
    """The response to `SnapshotReadRequest`. The member discards the snapshot after sending the final part."""

    header: ResponseHeader
    #: The id that identifies this snapshot in subsequent requests.
    id: int
    #: The total size of the snapshot file, including the trailing SHA-256 checksum.
    total_bytes: int
    blob: bytes
    #: The etcd storage version of the file.
    version: str = ""


class DowngradeAction(IntEnum):
    """The action that a `DowngradeRequest` performs."""

    VALIDATE = 0
    ENABLE = 1
    CANCEL = 2


class DowngradeRequest(Message, frozen=True, tag=44):
    """Checks the target of a rollback. No action changes anything, because a rollback needs no preparation."""

    action: DowngradeAction = DowngradeAction.VALIDATE
    #: The version of the previous zetcd release, such as "0.14". This field is not required for the CANCEL action.
    version: str = ""


class DowngradeResponse(Message, frozen=True, tag=108):
    """The response to `DowngradeRequest`."""

    header: ResponseHeader
    #: Always False.
    is_enabled: bool = False


class ClusterVersionRequest(Message, frozen=True, tag=45):
    """An internal request that sets the `ClusterVersion`.

    Members running a release older than 0.4.0 stop when they encounter this request in the log.
    """

    log_version: int
    is_downgrade: bool = False
    #: If set, the request takes effect only if the current `ClusterVersion.index` equals this value.
    after: Index | None = None


class ClusterVersion(Message, frozen=True, tag=198):
    """The cluster's version, which determines the data formats that members write.

    The raft actor sends this message to the wal actor in response to `Hello` and whenever the version changes.
    """

    #: A `zetcd.common.version.LOG_VERSION` value, or 0 if the cluster's version has not been set yet, in which case the
    #: 0.3.0 formats are used.
    log_version: int = 0
    #: Whether the cluster's version was lowered for a rollback, which only releases up to 0.12.0 could do.
    is_downgrade: bool = False
    #: The index of the log entry that set the version. During a downgrade, this is the last entry that its target
    #: is unable to apply.
    index: Index = 0
    term: Term = 0


class PublishRequest(Message, frozen=True, tag=34):
    """Publishes a member's name and client URLs after startup.

    This is an internal request, similar to etcd's ClusterMemberAttrSet.
    """

    member: Member
    term: Term = 0
    #: The member's `zetcd.common.version.LOG_VERSION`. It is 0 for release 0.1.0, which does not support user accounts.
    log_version: int = 0
    #: Whether the other members should republish their details. This member asks for them when it does not know every
    #: member's version.
    is_asking: bool = False
    #: The ids of the member's encryption-at-rest keys, in ascending order.
    encryption_keys: tuple[int, ...] = ()
