"""Handles membership change requests in the leader's raft actor.

The validation rules are in `zetcd.core.membership`; this module collects their inputs from the raft core, the member
table and the peers. Only the leader validates a change, and its decision is binding on all members.
"""

from __future__ import annotations

from typing import Final

from zetcd.actors.raft.peers import Peers
from zetcd.actors.raft.response_router import ResponseRouter
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.core.membership import LeaderView, Rules, check
from zetcd.core.raft.lone_member import successor_id
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.status import CoreStatus
from zetcd.core.raft.transfer import Cause
from zetcd.errors import InvalidArgument, NoLeader, NotLeader, RequestTooManyRequests, ZetcdError
from zetcd.messages.codec import DECODE_ERRORS, encode
from zetcd.messages.node import ChangeMember, ChangeMemberRefused, MemberTable, MetricSample
from zetcd.messages.raft import ConfChange, ConfChangeType, EntryType, HistoryOrigin
from zetcd.runtime.peers.links import KIND_CONTROL, PeerLinks
from zetcd.telemetry.metrics import sample

#: How many election timeouts to wait before retrying a failed leadership transfer, if the leader has not been removed
#: by then.
_TRANSFER_RETRY_TIMEOUTS: Final = 5


class MemberChanges:
    """Forwards membership changes to the leader, or validates and proposes them if this member is the leader."""

    def __init__(
        self, config: Config, peers: Peers, links: PeerLinks, route: ResponseRouter
    ) -> None:
        self._peers = peers
        self._links = links
        self._route = route
        self._node_id = config.member_id()
        #: Whether this member is shutting down, in which case it no longer approves membership changes.
        self.is_stopping = False
        self._rules = Rules(
            is_strict=config.strict_reconfig_check, learners_max=config.max_learners
        )
        self._election_seconds = config.election_timeout / 1000
        #: Deadline for transferring leadership. Once it has passed, the leader allows its own removal anyway.
        self._transfer_until = float("-inf")
        #: The number of learner promotions proposed so far.
        self._promoted = 0
        #: The number of rejected learner promotions, by reason.
        self._not_promoted: dict[str, int] = {}

    def forward(
        self, core: RawNode | None, leader: NodeID, change: ChangeMember, now: float
    ) -> None:
        """Forward a membership change request from a local client to the leader."""
        if leader in (0, self._node_id):
            self.decide(core, leader, change, now)
        elif not self._links.send(leader, encode(change), kind=KIND_CONTROL):
            self._refuse(change, NoLeader())

    def decide(
        self, core: RawNode | None, leader: NodeID, change: ChangeMember, now: float
    ) -> None:
        """Append a membership change to the log, or reject it with an error response."""
        error: ZetcdError | None
        if core is None or not leader:
            error = NoLeader()
        elif self.is_stopping:
            error = NotLeader("the member is shutting down")
        else:
            error = self._propose_and_count(core, change.change, now)
        if error is not None:
            self._refuse(change, error)

    def promote_successors(self, core: RawNode, now: float) -> None:
        """On the leader, promote a learner that `zetcd recover` has added, once that learner has caught up."""
        history = core.history.history
        if history.origin is not HistoryOrigin.FORCED or not core.is_leader or self.is_stopping:
            return
        for each in self._peers.table.table.members:
            if each.is_learner and each.name and each.id == successor_id(each, history.id):
                peers = core.status().progress
                is_admitted = any(e.node_id == each.id and not e.is_recovering for e in peers)
                if is_admitted and each.id in self._peers.connected(now):
                    self._propose(core, ConfChange(ConfChangeType.ADD_NODE, each.id), now)

    def _refuse(self, change: ChangeMember, error: ZetcdError) -> None:
        self._route.send(
            ChangeMemberRefused(change.origin, change.request_id, error.number, error.detail)
        )

    def _propose_and_count(
        self, core: RawNode, change: ConfChange, now: float
    ) -> ZetcdError | None:
        """Propose a membership change. Return the error if it is rejected, or None on success."""
        refusal = self._propose(core, change, now)
        if core.is_leader and change.type is ConfChangeType.ADD_NODE and not change.context:
            if refusal is None:
                self._promoted += 1
            else:
                self._not_promoted[refusal.text] = self._not_promoted.get(refusal.text, 0) + 1
        return refusal

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the counts of successful and failed learner promotions, for /metrics."""
        return (
            sample("etcd_server_learner_promote_successes", self._promoted),
            *(
                sample("etcd_server_learner_promote_failures", count, reason)
                for reason, count in self._not_promoted.items()
            ),
        )

    def _propose(self, core: RawNode, change: ConfChange, now: float) -> ZetcdError | None:
        if not core.is_leader:
            return NotLeader()
        status, table = core.status(), self._peers.table.table
        if not core.is_conf_settled or not _table_matches(table, status):
            return RequestTooManyRequests("an earlier membership change has not been applied yet")
        try:
            check(change, self._leader_view(status, table, now), self._rules)
        except ZetcdError as error:
            return error
        except DECODE_ERRORS as error:
            return InvalidArgument(f"cannot decode the membership change: {error}")
        if core.would_lose_quorum(encode(change)):
            # Gateways retry this error, and a member that has just started can soon vote.
            return RequestTooManyRequests(
                "the members that are running and have caught up would not be a majority after this change"
            )
        is_own_end = change.type is ConfChangeType.REMOVE_NODE and change.node_id == core.node_id
        if is_own_end and self._try_transfer(core, now):
            return NotLeader("the leader must transfer leadership before it can be removed")
        refusal = core.propose([(EntryType.CONF_CHANGE, encode(change))])
        if refusal is None:
            return None
        return RequestTooManyRequests(refusal.name.lower().replace("_", " "))

    def _leader_view(self, status: CoreStatus, table: MemberTable, now: float) -> LeaderView:
        # Members with a new log are excluded because they cannot vote yet, even though they are reachable.
        recovering = {peer.node_id for peer in status.progress if peer.is_recovering}
        return LeaderView(
            members=table.members,
            removed=tuple(each.id for each in table.removed),
            leader=status.node_id,
            connected=self._peers.connected(now) - recovering,
            matches={peer.node_id: peer.match_index for peer in status.progress},
            last_index=status.last_index,
            moved=self._peers.moved(),
        )

    def _try_transfer(self, core: RawNode, now: float) -> bool:
        """Spend up to one election timeout trying to transfer leadership. Return True while still trying.

        A leader steps down as soon as its own removal is committed. If the other members missed that commit, they might
        still need the removed member's vote to elect a new leader. On slow disks, the transfer can take longer, and the
        core refuses the removal meanwhile.
        """
        if now >= self._transfer_until + _TRANSFER_RETRY_TIMEOUTS * self._election_seconds:
            self._transfer_until = now + self._election_seconds
            core.transfer_leader(cause=Cause.STOP)
        return now < self._transfer_until


def _table_matches(table: MemberTable, status: CoreStatus) -> bool:
    """Return whether the apply actor's member table matches the raft core's membership.

    Right after a restart, the raft actor does not have a member table yet.
    """
    voters = tuple(each.id for each in table.members if not each.is_learner)
    learners = tuple(each.id for each in table.members if each.is_learner)
    return (voters, learners) == (status.voters, status.learners)
