"""Checks that each term has at most one leader (Raft §5.2) and that no member votes twice in a term."""

from __future__ import annotations

from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import NodeID, Term
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.raft import PeerMessage, VoteResp


class ElectionSafety(Invariant):
    """Tracks leaders and granted votes across restarts."""

    def __init__(self) -> None:
        self.leaders: dict[Term, NodeID] = {}
        self._votes: dict[tuple[NodeID, Term], NodeID] = {}

    def leader(self, node: Observed, message: LeaderInfo) -> None:
        if message.role is Role.LEADER:
            first = self.leaders.setdefault(message.term, node.node_id)
            require(
                first == node.node_id,
                "election safety",
                f"{node.name} and {first:016x} both lead term {message.term}",
            )

    def disk_lost(self, node: Observed) -> None:
        """Allow a member that lost its disk to vote again.

        The remaining checks detect any inconsistency that its earlier votes might cause.
        """
        self._votes = {key: to for key, to in self._votes.items() if key[0] != node.node_id}

    def sent(self, node: Observed, message: PeerMessage) -> None:
        if type(message) is VoteResp and not message.rejected:
            key = (message.sender, message.term)
            first = self._votes.setdefault(key, message.to)
            require(
                first == message.to,
                "election safety",
                f"{message.sender:016x} voted in term {message.term} for both "
                f"{first:016x} and {message.to:016x}",
            )
