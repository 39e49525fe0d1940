"""Forwards membership changes from clients to the leader, and delivers the results.

The leader's raft actor decides whether a change may be proposed, and this member's apply actor reports when the change
has completed. A change may be rejected because there is no leader or because another change is in progress. In either
case, the rejected change has had no effect, so it is retried. If the leader still rejects it just before the
deadline, the client is told the reason.

Invariants
    - A change that may have been appended to the log is never retried.
    - If the outcome of a change cannot be determined, the client is told that the outcome is unknown.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import NodeID, RequestID, Term
from zetcd.config import member_id_of
from zetcd.config.urls import PEER_SCHEMES, parse_url
from zetcd.errors import (
    LeaderChanged,
    MemberBadURLs,
    MemberNotFound,
    NoLeader,
    NotLeader,
    RequestTooManyRequests,
    RetryClass,
    Unhealthy,
    UnknownOutcome,
    error_of,
)
from zetcd.gateway.admission.gate import ReadinessGate
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies, as_safe_to_retry
from zetcd.messages.base import Message
from zetcd.messages.cluster import (
    Member,
    MemberAddRequest,
    MemberAddResponse,
    MemberPromoteRequest,
    MemberPromoteResponse,
    MemberRemoveRequest,
    MemberRemoveResponse,
    MemberUpdateRequest,
    MemberUpdateResponse,
)
from zetcd.messages.codec import encode
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import ChangeMember, ChangeMemberRefused, LeaderInfo, MemberChanged
from zetcd.messages.raft import ConfChange, ConfChangeType

#: Delay before retrying a change that failed with a transient error.
RETRY_SECONDS: Final = 0.05
#: The leader's reason for a rejection is reported this long before the deadline, while the client is still waiting.
_REPORT_SECONDS: Final = 0.25
#: Maximum number of peer URLs per member. etcd has no such limit, but zetcd's messages must be bounded in size.
_URLS_MAX: Final = 16
#: The maximum length of a peer URL.
_URL_CHARACTERS_MAX: Final = 512
#: Error numbers that indicate a transient failure.
_TRANSIENT_ERRORS: Final = frozenset(
    {NoLeader.number, NotLeader.number, LeaderChanged.number, RequestTooManyRequests.number}
)


@dataclass(slots=True)
class _Change:
    """A membership change that is waiting for its result."""

    pending: Pending
    kind: ConfChangeType
    member_id: NodeID
    #: The member to add or update, or None if the request only refers to an existing member by id.
    member: Member | None
    #: The id of the outstanding request, or 0 if there is none.
    request_id: RequestID = 0
    send_at: float = 0.0


class MemberChanges:
    """Tracks the membership changes requested by a gateway's clients."""

    def __init__(self, options: GatewayOptions, replies: Replies, gate: ReadinessGate) -> None:
        """Initialize with no pending changes. ``gate`` is used to recheck rejections that may be stale."""
        self._gate = gate
        self._options = options
        self._replies = replies
        self._origin = options.origin
        self._packed_origin = encode(self._origin)
        self._changes: list[_Change] = []
        self._last_request_id = 0
        #: Whether this member has a leader. Nothing is sent without a leader, so if a request times out while waiting
        #: for a leader, it has had no effect.
        self.has_leader = False

    def record_leader(self, info: LeaderInfo) -> None:
        self.has_leader = bool(info.leader)

    def add(self, pending: Pending) -> None:
        """Queue a request to be sent in the current event loop iteration.

        Raises:
            ZetcdError: the request is invalid.
        """
        request = pending.request
        if isinstance(request, MemberAddRequest):
            urls = _checked_urls(request.peer_urls)
            # As in etcd, the id is derived from the current time rather than the cluster token.
            node_id = member_id_of(urls, "", self._options.wall_seconds())
            kind = ConfChangeType.ADD_LEARNER if request.is_learner else ConfChangeType.ADD_NODE
            member = Member(node_id, "", urls, is_learner=request.is_learner)
            self._changes.append(_Change(pending, kind, node_id, member))
            return
        assert isinstance(request, (MemberUpdateRequest, MemberRemoveRequest, MemberPromoteRequest))
        node_id = request.id
        if not node_id:
            raise MemberNotFound("0 is not a valid member id")
        if isinstance(request, MemberUpdateRequest):
            member = Member(node_id, "", _checked_urls(request.peer_urls))
            self._changes.append(_Change(pending, ConfChangeType.UPDATE_NODE, node_id, member))
        elif isinstance(request, MemberRemoveRequest):
            self._changes.append(_Change(pending, ConfChangeType.REMOVE_NODE, node_id, None))
        else:
            self._changes.append(_Change(pending, ConfChangeType.ADD_NODE, node_id, None))

    def take(self, now: float) -> list[ChangeMember]:
        """Return the change requests that are due to be sent."""
        if not self._changes:
            return []
        self._changes = [each for each in self._changes if each.pending.is_open]
        if not self.has_leader:
            return []
        return [
            self._build_request(each)
            for each in self._changes
            if not each.request_id and each.send_at <= now
        ]

    def _build_request(self, change: _Change) -> ChangeMember:
        self._last_request_id += 1
        change.request_id = self._last_request_id
        change.pending.is_proposed = True
        context = b"" if change.member is None else encode(change.member)
        conf_change = ConfChange(
            change.kind, change.member_id, context, change.request_id, self._packed_origin
        )
        return ChangeMember(self._origin, change.request_id, conf_change)

    def refused(self, refusal: ChangeMemberRefused, now: float) -> None:
        """Handle a rejection from the leader, or from a raft actor that has no leader."""
        change = self._find(refusal.request_id)
        if change is None:
            return
        change.pending.is_proposed = False
        deadline = min(change.pending.deadline, change.pending.client_deadline or float("inf"))
        if refusal.error == RequestTooManyRequests.number and now >= deadline - _REPORT_SECONDS:
            self._changes.remove(change)
            self._replies.fail(change.pending, Unhealthy(refusal.detail))
            return
        if refusal.error in _TRANSIENT_ERRORS:
            change.request_id = 0
            change.send_at = now + RETRY_SECONDS
            return
        self._changes.remove(change)
        error = as_safe_to_retry(error_of(refusal.error, refusal.detail))
        if error.retry is RetryClass.NEVER and not change.pending.is_confirmed:
            # A deposed leader may have a stale member list.
            self._gate.retry_after_catch_up(change.pending, error, self.add)
        else:
            self._replies.fail(change.pending, error)

    def changed(self, changed: MemberChanged, term: Term) -> None:
        """Handle a notification from the apply actor that a change has been applied."""
        change = self._find(changed.request_id)
        if change is None:
            return
        self._changes.remove(change)
        header = ResponseHeader(0, term)
        request, members = change.pending.request, changed.members
        if isinstance(request, MemberAddRequest):
            assert change.member is not None
            response: Message = MemberAddResponse(header, change.member, members)
        else:
            response = _RESPONSES[type(request)](header, members)
        self._replies.respond(change.pending, response)

    def fail_inflight(self, why: str) -> None:
        """Fail the outstanding changes, because the raft or apply actor has restarted.

        Their outcome is reported as unknown.
        """
        requested = [each for each in self._changes if each.request_id]
        self._changes = [each for each in self._changes if not each.request_id]
        for change in requested:
            self._replies.fail(change.pending, UnknownOutcome(why))

    def wake_at(self) -> float:
        """Return the time at which to call `take` next, or infinity if nothing is due until new input arrives."""
        if not self._changes or not self.has_leader:
            return float("inf")
        return min(
            (each.send_at for each in self._changes if not each.request_id), default=float("inf")
        )

    def _find(self, request_id: RequestID) -> _Change | None:
        return next((each for each in self._changes if each.request_id == request_id), None)


_RESPONSES: Final[dict[type[Message], Callable[[ResponseHeader, tuple[Member, ...]], Message]]] = {
    MemberRemoveRequest: MemberRemoveResponse,
    MemberUpdateRequest: MemberUpdateResponse,
    MemberPromoteRequest: MemberPromoteResponse,
}


def _checked_urls(urls: tuple[str, ...]) -> tuple[str, ...]:
    """Validate the peer URLs and return them sorted, as etcd does.

    Raises:
        MemberBadURLs: no URLs were given, or one of them is invalid.
    """
    if not 0 < len(urls) <= _URLS_MAX:
        raise MemberBadURLs(f"got {len(urls)} URLs, expected between 1 and {_URLS_MAX}")
    if len(set(urls)) < len(urls):
        raise MemberBadURLs("the same URL was specified more than once")
    for url in urls:
        if len(url) > _URL_CHARACTERS_MAX:
            raise MemberBadURLs(
                f"one of the URLs is {len(url)} characters long, but the limit is {_URL_CHARACTERS_MAX}"
            )
        try:
            address = parse_url(url, PEER_SCHEMES)
        except ValueError as error:
            raise MemberBadURLs(f"{url!r} {error}") from None
        if address.is_any_host:
            raise MemberBadURLs(f"{url} is a wildcard address, not a specific host")
    return tuple(sorted(urls))
