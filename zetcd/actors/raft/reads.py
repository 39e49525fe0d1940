"""Handles linearizable reads and lease queries, both of which require a quorum to confirm the leader.

ReadIndex      gateway → local raft: `request_index` → quorum confirms → `confirmed` → gateway
LeaderRequest  gateway → local raft → leader's raft: `request_index` → quorum confirms → `confirmed` → leader's apply,
which responds to the gateway through `ResponseRouter`
"""

from __future__ import annotations

import msgspec

from zetcd.actors.actor import APPLY, RAFT
from zetcd.actors.raft.metrics import RaftMetrics
from zetcd.actors.raft.response_router import ResponseRouter
from zetcd.actors.run import ActorContext
from zetcd.common.scalars import Index, RequestID
from zetcd.core.raft.raw_node import RawNode
from zetcd.errors import NoLeader, NotLeader
from zetcd.messages.codec import encode
from zetcd.messages.node import (
    LeaderInfo,
    LeaderQuery,
    LeaderRequest,
    LeaderResponse,
    Origin,
    ReadIndexResult,
    Role,
)
from zetcd.runtime.mailbox import Address
from zetcd.runtime.peers.links import KIND_CONTROL, PeerLinks


class _PendingRead:
    """A pending read index request, either for a gateway's reads (``query`` is None) or for a lease query."""

    __slots__ = ("query", "request_id", "sender")

    def __init__(self, sender: Address, request_id: RequestID, query: LeaderQuery | None) -> None:
        self.sender = sender
        self.request_id = request_id
        self.query = query


class Reads:
    """Tracks the raft actor's pending read index requests."""

    def __init__(
        self, setting: ActorContext, links: PeerLinks, route: ResponseRouter, metrics: RaftMetrics
    ) -> None:
        """Initialize without a core. Reads cannot be confirmed until `core_started` is called."""
        self._mailbox = setting.mailbox
        self._links = links
        self._route = route
        self._metrics = metrics
        self._node_id = setting.config.member_id()
        self._start_id = setting.config.start_id
        self._core: RawNode | None = None
        self._info = LeaderInfo(0, 0, Role.FOLLOWER)
        #: The pending reads in order of arrival, keyed by their ReadIndex context.
        self._waiting: dict[int, _PendingRead] = {}
        self._last_context = self._mailbox.incarnation << 32
        #: The lessor must not respond to queries until this index has been applied; see `lessor_restarted`.
        self._lessor_index: Index = 0

    def core_started(self, core: RawNode) -> None:
        """Use ``core`` for all subsequent requests."""
        self._core = core

    def leader_changed(self, info: LeaderInfo) -> None:
        if info.term != self._info.term:
            # Stop waiting for the previous lessor's proposals. They are no longer valid in the new term and may be
            # overwritten.
            self._lessor_index = 0
        self._info = info

    def lessor_restarted(self) -> None:
        """Delay responses from a restarted lessor until the previous lessor's proposals have been applied.

        The previous lessor may have proposed revoking leases that the new lessor would otherwise renew.
        """
        if self._core is not None:
            self._lessor_index = self._core.status().last_index

    def for_lessor(self, info: LeaderInfo) -> LeaderInfo:
        """Return ``info`` with the index for which renewals wait, so that no lease expires meanwhile."""
        return msgspec.structs.replace(info, renews_from=self._lessor_index)

    def forget(self, neighbour: Address) -> None:
        """Drop any requests made by a previous incarnation of ``neighbour``."""
        self._waiting = {
            context: each for context, each in self._waiting.items() if each.sender != neighbour
        }

    def request_index(
        self, sender: Address, request_id: RequestID, query: LeaderQuery | None = None
    ) -> None:
        """Request a read index, either for a gateway's reads or for ``query``."""
        self._last_context += 1
        context = self._last_context
        self._waiting[context] = _PendingRead(sender, request_id, query)
        if self._core is None:
            self.refused(context, NoLeader.number)
        else:
            self._core.read_index(context)

    def confirmed(self, context: int, index: Index) -> None:
        """Handle a confirmed read index by responding to the gateway or passing its query to the lessor."""
        waiting = self._waiting.pop(context, None)
        if waiting is None:
            return
        query = waiting.query
        if query is None:
            self._mailbox.send(waiting.sender, ReadIndexResult(waiting.request_id, index))
        else:
            index = max(index, self._lessor_index)
            confirmed = msgspec.structs.replace(query, read_index=index, term=self._info.term)
            self._mailbox.send(APPLY, confirmed)

    def refused(self, context: int, error: int) -> None:
        """Report that a read failed because there is no known leader."""
        waiting = self._waiting.pop(context, None)
        if waiting is None:
            return
        self._metrics.read_failed()
        query = waiting.query
        if query is None:
            self._mailbox.send(waiting.sender, ReadIndexResult(waiting.request_id, 0, error))
        else:
            self._route.send(LeaderResponse(query.origin, query.request_id, b"", error))

    # --- queries for the leader's lessor ------------------------------------------------------------

    def forward_to_leader(self, sender: Address, request: LeaderRequest) -> None:
        """Forward a gateway's lease query to the leader."""
        incarnation = self._mailbox.incarnation_of(sender)
        origin = Origin(self._node_id, sender.role, sender.instance, incarnation, self._start_id)
        query = LeaderQuery(
            origin,
            request.request_id,
            request.body,
            callers=request.callers,
            caller_of=request.caller_of,
        )
        leader = self._info.leader
        if leader == self._node_id:
            self.request_index(sender, request.request_id, query)
        elif not leader or not self._links.send(leader, encode(query), kind=KIND_CONTROL):
            self._route.send(LeaderResponse(origin, request.request_id, b"", NoLeader.number))

    def handle_peer_query(self, query: LeaderQuery) -> None:
        """Handle another member's lease query, if this member is the leader."""
        if self._info.leader == self._node_id:
            self.request_index(RAFT, query.request_id, query)
        else:
            self._route.send(LeaderResponse(query.origin, query.request_id, b"", NotLeader.number))
