"""Quorum calculations that operate on member ids and log indexes, independently of any message type."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from zetcd.common.scalars import Index, NodeID


class VoteResult(IntEnum):
    """The current outcome of an election."""

    #: More votes are needed to decide the election.
    PENDING = 0
    LOST = 1
    WON = 2


def majority(voters_count: int) -> int:
    """Return the number of votes required for a majority.

    If there are no voters, the result is 1, so a majority can never be reached.
    """
    return voters_count // 2 + 1


def committed_index(match_indexes: list[Index]) -> Index:
    """Return the highest index that is replicated on a majority of voters, or 0 if there are no voters.

    Args:
        match_indexes: each voter's match index, in any order. The list is sorted in place.

    The result is the n-th highest index, where n is the size of a majority:

    >>> committed_index([5, 9, 2])
    5
    >>> committed_index([5, 9, 2, 2])
    2
    """
    if not match_indexes:
        return 0
    match_indexes.sort()
    return match_indexes[len(match_indexes) - majority(len(match_indexes))]


def vote_result(voters: Collection[NodeID], votes: Mapping[NodeID, bool]) -> VoteResult:
    """Tally ``votes`` and return the outcome, ignoring any responses from non-voters."""
    needed = majority(len(voters))
    granted = sum(1 for voter in voters if votes.get(voter) is True)
    if granted >= needed:
        return VoteResult.WON
    refused = sum(1 for voter in voters if votes.get(voter) is False)
    if len(voters) - refused < needed:
        return VoteResult.LOST
    return VoteResult.PENDING


def has_majority(voters: Collection[NodeID], present: Collection[NodeID]) -> bool:
    """Return whether ``present`` contains a majority of ``voters``."""
    return sum(1 for voter in voters if voter in present) >= majority(len(voters))
