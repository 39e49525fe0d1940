"""Checks that a member that restarts with the ability to vote has retained everything it acknowledged.

This covers its term, its vote and its committed entries.
"""

from __future__ import annotations

from tests.simulation.invariants.committed_immutable import CommittedImmutable
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index, NodeID, Term
from zetcd.messages.raft import AppendResp, PeerMessage, Vote, VoteResp
from zetcd.messages.storage import WalState


class PromisesKept(Invariant):
    """Records each member's votes and acknowledgments, and checks every recovered log against them."""

    def __init__(self, committed: CommittedImmutable) -> None:
        self._committed = committed
        self._votes: dict[NodeID, tuple[Term, NodeID]] = {}
        self._accepted: dict[NodeID, tuple[Term, Index]] = {}
        #: The ids of all logs that each member has had.
        self.log_ids: dict[NodeID, set[int]] = {}

    def sent(self, node: Observed, message: PeerMessage) -> None:
        member = node.node_id
        if type(message) is Vote:
            self._votes[member] = (message.term, member)
        elif type(message) is VoteResp and not message.rejected:
            self._votes[member] = (message.term, message.to)
        elif type(message) is AppendResp and not message.rejected:
            self._accepted[member] = max(
                self._accepted.get(member, (0, 0)), (message.term, message.index)
            )

    def recovered(self, node: Observed, message: WalState) -> None:
        member, state = node.node_id, message.hard_state
        self.log_ids.setdefault(member, set()).add(message.log_identity.id)
        if message.log_identity.is_recovering or message.history.is_outdated:
            self._votes.pop(member, None)
            return
        term, vote = self._votes.get(member, (0, 0))
        is_kept = state.term > term or (state.term, state.vote) == (term, vote)
        require(is_kept, "promises kept", f"{node.name} voted in term {term}, but has {state}")
        term, index = self._accepted.get(member, (0, 0))
        # An entry may only have been removed by a later leader, and only if it was uncommitted.
        entry = self._committed.entries.get(index)
        may_be_removed = state.term > term and (entry is None or entry.term > term)
        require(
            state.term >= term and (message.last_index >= index or may_be_removed),
            "promises kept",
            f"{node.name} accepted {index} in term {term}, but has {message.last_index} and {state}",
        )
