"""Records the clients' requests and responses during a round, as input for the checkers.

All times are in seconds on the monotonic clock. They are comparable because the entire workload runs in one process.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Final

from tests.robustness.calls import Claim, Leader, Proclaim, Resign, Unlock
from tests.simulation.history import Outcome
from zetcd.common.scalars import Revision
from zetcd.errors import ZetcdError
from zetcd.messages.base import Message
from zetcd.messages.browse import PageRequest
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    Event,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest
from zetcd.messages.watch import WatchCreateRequest

#: The prefix of every key that the workload writes.
PREFIX: Final = b"r/"

_WRITES: Final = PutRequest | PutTTLRequest | DeleteRangeRequest | TxnRequest
#: Request types that are linearizable regardless of their options.
_ALWAYS_ORDERED: Final = (
    *(CompactionRequest, FenceRequest, LeaseGrantRequest, LeaseRevokeRequest),
    *(Claim, Unlock, Resign, Proclaim, Leader),
)


@dataclass(slots=True, eq=False)
class Operation:
    """A single client request and its result."""

    client: int
    request: Message
    invoked: float
    #: The name of the member that responded or was the only one contacted, or "" if it could have been any member.
    member: str = ""
    returned: float = 0.0
    outcome: Outcome = Outcome.PENDING
    response: Message | None = None
    error: ZetcdError | None = None
    #: The etcd API method, or "" for the native protocol.
    method: str = ""
    #: Whether a steady client sent the request. Faults measure availability with steady clients only, because the other
    #: clients cancel calls and provoke errors.
    is_steady: bool = True
    #: Whether the client abandoned the request with the guarantee that it is applied either before the client's later
    #: calls or not at all.
    is_fenced: bool = False

    def __str__(self) -> str:
        where = f"{self.member or 'any member'} {self.method}".strip()
        return f"client {self.client} at {where}: {self.request}"

    @property
    def is_ok(self) -> bool:
        return self.outcome is Outcome.OK

    @property
    def is_unknown(self) -> bool:
        return self.outcome in (Outcome.UNKNOWN, Outcome.PENDING)

    @property
    def revision(self) -> Revision:
        """The revision in the response, or 0 if there is no response."""
        header = getattr(self.response, "header", None)
        return 0 if header is None else int(header.revision)

    @property
    def term(self) -> int:
        """The Raft term in the response, or 0 if there is no response."""
        header = getattr(self.response, "header", None)
        return 0 if header is None else int(header.raft_term)

    @property
    def is_read(self) -> bool:
        """Whether this is a range request, or a transaction that contains only range requests."""
        request = self.request
        if isinstance(request, TxnRequest):
            return all(isinstance(each, RangeRequest) for each in request.success + request.failure)
        return isinstance(request, RangeRequest)

    @property
    def is_mutation(self) -> bool:
        """Whether this is a put, a delete, or a transaction that is replicated through the log."""
        return isinstance(self.request, _WRITES) and not self.is_read

    @property
    def is_serializable(self) -> bool:
        """Whether the request accepts stale data.

        A transaction can only be serializable if it contains at least one range request.
        """
        request = self.request
        if isinstance(request, TxnRequest):
            parts = request.success + request.failure
            return bool(parts) and all(getattr(each, "serializable", False) for each in parts)
        if isinstance(request, LeaseLeasesRequest):
            # Listing leases through the etcd API is serializable, as it is in etcd.
            return bool(self.method)
        return bool(getattr(request, "serializable", False))

    @property
    def is_ordered(self) -> bool:
        """Whether the operation takes effect between its call and return, at the revision in its response."""
        if isinstance(self.request, _WRITES | RangeRequest | PageRequest | LeaseLeasesRequest):
            return not self.is_serializable
        return isinstance(self.request, _ALWAYS_ORDERED)

    def puts(self) -> list[PutRequest]:
        """Return the put requests from all branches of the operation."""
        return [each for each in parts_of(self.request) if isinstance(each, PutRequest)]


def parts_of(request: Message) -> list[Message]:
    """Return the operations in all branches of a transaction, or the request itself."""
    if not isinstance(request, TxnRequest):
        return [request]
    return [part for each in request.success + request.failure for part in parts_of(each)]


@dataclass(frozen=True, slots=True)
class WatchRecord:
    """A single watch response."""

    received: float
    #: The revision up to which the server claims to have sent all events.
    revision: Revision
    events: tuple[Event, ...]


@dataclass(slots=True)
class WatchHistory:
    """All responses that one watcher received, across all of its connections."""

    name: str
    prefix: bytes
    start_revision: Revision
    records: list[WatchRecord] = field(default_factory=list)
    #: The reason why the server canceled the watch, or "" if it was not canceled.
    ended: str = ""
    #: The watch's range and options, or None to watch the whole prefix with default options.
    request: WatchCreateRequest | None = None
    member: str = ""
    #: The times at which the watch was requested and at which the server confirmed its creation.
    invoked: float = 0.0
    created: float = math.inf
    #: If nonzero, the watch was canceled because the history before this revision has been compacted.
    compact_revision: Revision = 0
    #: The header revision of each response after ``created``. This is recorded only for watches that use a single
    #: stream and expose every response.
    headers: list[Revision] = field(default_factory=list)
    #: Whether the member may run an earlier release, whose headers skip ahead and which omits compacted values.
    may_be_released: bool = False

    @property
    def revision(self) -> Revision:
        """The revision up to which the watcher has received all events."""
        before = self.start_revision - 1
        return max([before, *(record.revision for record in self.records[-1:])])


@dataclass(slots=True)
class History:
    """All operations in invocation order, and all watches."""

    operations: list[Operation] = field(default_factory=list)
    #: Watchers that cover all keys from the first revision to the last.
    watches: list[WatchHistory] = field(default_factory=list)
    #: Short-lived watchers with random options.
    short_watches: list[WatchHistory] = field(default_factory=list)
    #: Whether a member runs, or has run, an earlier release.
    has_earlier_release: bool = False

    def count(self, outcome: Outcome) -> int:
        return sum(each.outcome is outcome for each in self.operations)

    def first_seen(self) -> dict[Revision, float]:
        """Return the earliest time at which any watcher received each revision."""
        seen: dict[Revision, float] = {}
        for watch in self.watches:
            for record in watch.records:
                for event in record.events:
                    revision = event.kv.mod_revision
                    seen[revision] = min(seen.get(revision, record.received), record.received)
        return seen
