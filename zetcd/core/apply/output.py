"""The output that the applier returns to its actor from each call.

These are plain classes because they are instantiated for every transaction, and dataclass constructors are not
compiled.
"""

from __future__ import annotations

from typing import NamedTuple

from zetcd.common.scalars import Revision
from zetcd.messages.auth import AuthChange
from zetcd.messages.base import Message
from zetcd.messages.cluster import PublishRequest
from zetcd.messages.limits import LimitSetRequest
from zetcd.messages.node import ApplyResults, MemberChanged, Origin, RevisionEvents
from zetcd.messages.raft import ConfChange


class PendingResults(NamedTuple):
    """Results to send to one of this node's gateways after the transaction commits."""

    origin: Origin
    results: ApplyResults
    #: The results are held back until the history before this revision has been removed. If 0, they are sent
    #: immediately.
    compact_revision: Revision = 0


class PendingMemberChange(NamedTuple):
    """The response to a membership change requested on this node, sent after the transaction commits."""

    origin: Origin
    changed: MemberChanged


class AuthChangeEvent(NamedTuple):
    """A change to users, roles, permissions or limits, or to whether authentication is enabled."""

    request: AuthChange | LimitSetRequest
    #: The user who made the change, or "" if authentication was disabled.
    by: str


class ApplyCounts:
    """Counters that track the applier's work, for status reports and metrics."""

    def __init__(self) -> None:
        #: Number of entries executed.
        self.entries = 0
        #: Number of entries skipped because they had already been applied to the store.
        self.entries_skipped = 0
        #: Total number of requests across all batches.
        self.requests = 0
        #: Number of requests that returned an error.
        self.errors = 0
        #: Number of requests of each type.
        self.kinds: dict[type[Message], int] = {}
        #: Number of failed requests of each type.
        self.failed_kinds: dict[type[Message], int] = {}
        #: Number of key change events.
        self.events = 0
        #: Number of deleted keys.
        self.deletes = 0
        #: Number of transactions executed.
        self.txns = 0
        #: Number of leases granted.
        self.leases_granted = 0
        #: Number of leases revoked, including expired ones.
        self.leases_revoked = 0
        #: Number of leases that expired.
        self.leases_expired = 0
        #: Number of fences executed.
        self.fences = 0
        #: Number of writes blocked by a fence.
        self.fenced = 0


class ApplyOutput:
    """All results of one transaction. They are not valid until the transaction commits."""

    def __init__(self) -> None:
        #: Results of the batches that originated on this node, in log order.
        self.results: list[PendingResults] = []
        #: Events for the watch actor, in revision order. For very large revisions, the watch actor reads the events
        #: from the store instead.
        self.revisions: list[RevisionEvents] = []
        #: Membership changes applied, in log order.
        self.conf_changes: list[ConfChange] = []
        #: Responses for applied membership changes that were requested on this node.
        self.pending_member_changes: list[PendingMemberChange] = []
        #: Whether the member table has changed (membership or attributes).
        self.has_new_members = False
        #: Whether the cluster's role record has changed.
        self.has_new_role = False
        #: Whether this standby has received users from its source cluster.
        self.has_replayed_users = False
        #: The attributes that members have published, in log order.
        self.publications: list[PublishRequest] = []
        #: Changes to users, roles, permissions and limits, in log order.
        self.auth_changes: list[AuthChangeEvent] = []
        #: The revisions at which a compaction was scheduled. Call `Applier.compact_step` between batches until
        #: compaction finishes.
        self.compactions: list[Revision] = []
        self.counts = ApplyCounts()
