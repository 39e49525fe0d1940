"""A standby: the record of a cluster's role, the two entries that it adds to the log, and its local socket."""

from __future__ import annotations

from enum import IntEnum

from zetcd.messages.auth import Role, User
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmMember, Member
from zetcd.messages.kv import Event, KeyValue, ResponseHeader
from zetcd.messages.limits import Limit
from zetcd.scalars import Index, LeaseID, NodeID, Revision


class Phase(IntEnum):
    """How far a cutover is."""

    #: There is none: a standby follows, and a primary serves.
    OPEN = 0
    #: Clients wait.
    HELD = 1
    #: Only of a standby: this attempt cannot promote any more. Clients wait until the source takes writes again.
    ABANDONED = 2


class StandbyRecord(Message, frozen=True):
    """The role of a cluster. The default is that of one that has never taken part in a cutover."""

    is_standby: bool = False
    #: Cluster id of the other cluster: the source of a standby, or the standby that holds a primary.
    #: A snapshot does not name its cluster, so a new standby has 0 until its first replay.
    peer: int = 0
    #: Number of the last cutover attempt. It never decreases.
    attempt: int = 0
    phase: Phase = Phase.OPEN
    #: Members whose gateways all know of the hold, ascending.
    confirmed: tuple[NodeID, ...] = ()
    #: Revision of the store when the role last changed, before a forced promotion raised it; 0 = it never has.
    revision: Revision = 0
    #: The source's auth revision of the users that a standby has.
    users_revision: int = 0
    #: The role last changed by `SwitchAction.FORCE`.
    is_forced: bool = False
    #: The members in the snapshot of which a standby was made; none if it was a primary before.
    source_members: tuple[NodeID, ...] = ()
    #: Whether authentication was on at ``users_revision``.
    users_enabled: bool = False


class SwitchAction(IntEnum):
    """What a `SwitchRequest` does; `zetcd.membership.cutover` has the rules."""

    #: Nothing: its answer is a linearizable read of the record.
    GET = 0
    HOLD = 1
    #: A member proposes it by itself.
    CONFIRM = 2
    ABANDON = 3
    #: Ends the hold of a primary, or an abandoned attempt of a standby.
    RESUME = 4
    #: The decision of a cutover.
    PROMOTE = 5
    #: Makes a held primary the standby of the cluster that has held it.
    DEMOTE = 6
    #: Promotes a standby whose source is lost.
    FORCE = 7


class SwitchRequest(Message, frozen=True, tag=300):
    """Changes the record, if it is in the state that the action expects. A client may send it only to a primary."""

    action: SwitchAction = SwitchAction.GET
    attempt: int = 0
    #: Cluster id of the other cluster: unsigned, like the id of a member.
    peer: NodeID = 0
    #: PROMOTE and DEMOTE: the last revision of the source, at which the store must be.
    revision: Revision = 0
    #: CONFIRM: who confirms.
    member_id: NodeID = 0


class SwitchResponse(Message, frozen=True, tag=301):
    """Answers `SwitchRequest` with the record after it. While a primary is held, its revision is its last one."""

    header: ResponseHeader
    #: Why nothing has changed; empty = it was done.
    refusal: str = ""
    is_standby: bool = False
    peer: NodeID = 0
    attempt: int = 0
    phase: Phase = Phase.OPEN
    #: Names of the members that have not confirmed the hold.
    unconfirmed: tuple[str, ...] = ()


class ReplayedLease(Message, frozen=True):
    """A lease of the source."""

    id: LeaseID
    granted_ttl: int


class ReplayedUsers(Message, frozen=True):
    """All users, roles and limits of the source."""

    #: The source's auth revision. They are taken only if they are newer than those of the `StandbyRecord`.
    revision: int
    is_enabled: bool = False
    users: tuple[User, ...] = ()
    roles: tuple[Role, ...] = ()
    limits: tuple[Limit, ...] = ()


class ReplayRequest(Message, frozen=True, tag=302):
    """What the source has done. It needs a standby of ``source``; if it has revisions, one that is at ``after``."""

    #: Cluster id.
    source: int
    after: Revision
    #: The events of each revision from ``after + 1`` on, in their order.
    revisions: tuple[tuple[Event, ...], ...] = ()
    #: Granted before the events, or given this TTL. Every lease that an event names is here, or in the store.
    leases: tuple[ReplayedLease, ...] = ()
    #: Ended after the events, unless they have keys.
    dropped: tuple[LeaseID, ...] = ()
    #: Taken after the events, unless the store has not reached it.
    compact_revision: Revision = 0
    users: ReplayedUsers | None = None
    #: During a hold, ``dropped``, and ``leases`` without revisions, count only if this is its attempt: a
    #: replicator's list may be old.
    attempt: int = 0


#: What the log has for a standby.
StandbyChange = SwitchRequest | ReplayRequest


class Outcome(IntEnum):
    """What became of a request on the local socket."""

    DONE = 0
    #: The record or the revision is not what it expects. Nothing was done.
    REFUSED = 1
    #: An event does not fit the store, which is no copy of this source. The revisions before it were taken.
    DIFFERS = 2
    #: There is no leader, or it has changed. The request may still be executed; sending it again does no harm.
    UNKNOWN = 3


class ReplayResponse(Message, frozen=True, tag=303):
    """Answers `ReplayRequest`, within apply."""

    outcome: Outcome = Outcome.DONE
    reason: str = ""


class StandbyQuery(Message, frozen=True, tag=304):
    """replicator or command → apply (local socket): asks for a `StandbyStatus`, without a quorum."""

    wants_leases: bool = False


class StandbyStatus(Message, frozen=True, tag=305):
    """apply → the local socket: answers `StandbyQuery`, `SwitchRequest` and `ReplayRequest` with the state after it."""

    outcome: Outcome
    #: Why the outcome is not DONE, for people.
    reason: str
    record: StandbyRecord
    revision: Revision
    compact_revision: Revision
    cluster_id: int
    member_id: NodeID
    #: 0 = none is known.
    leader: NodeID
    members: tuple[Member, ...]
    alarms: tuple[AlarmMember, ...] = ()
    #: All leases, if they were asked for.
    leases: tuple[ReplayedLease, ...] = ()
    is_auth_enabled: bool = False
    #: Size limit of an encoded `ReplayRequest`.
    replay_bytes_max: int = 0


class KeysQuery(Message, frozen=True, tag=306):
    """command → apply (local socket): asks for the next keys from ``key`` on, as they were at ``revision``."""

    revision: Revision
    key: bytes = b"\0"


class KeysPage(Message, frozen=True, tag=307):
    """apply → the local socket: answers `KeysQuery` with a bounded number of keys and bytes, in order."""

    kvs: tuple[KeyValue, ...] = ()
    #: Where the next page begins; empty = this is the last one.
    next_key: bytes = b""
    #: Why there are none: the revision is compacted, or not there yet.
    refusal: str = ""


class RoleChanged(Message, frozen=True, tag=308):
    """apply → gateways: the record, on `Hello` before the member table and after every change. Never the default."""

    record: StandbyRecord
    #: The store's applied index. While apply rebuilds its store, it reports earlier records again.
    index: Index


class HoldConfirmed(Message, frozen=True, tag=309):
    """gateway → apply: it lets clients wait, and has closed what it passed through. Answers `RoleChanged`."""

    attempt: int


#: What the local socket takes.
LocalRequest = StandbyQuery | KeysQuery | SwitchRequest | ReplayRequest
#: What it answers.
LocalAnswer = StandbyStatus | KeysPage
