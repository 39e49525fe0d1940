"""Decides when a follower stops waiting for a leader whose connection has closed.

Such a follower *suspects* its leader after two heartbeat intervals of silence. It then grants pre-votes, and asks for
them in its turn. Unlike a pre-candidate, it keeps its leader until a majority agrees, so a false alarm costs nothing.
`docs/internals/consensus.md` gives the reasons for each condition.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from zetcd.core.raft import fitness

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID
    from zetcd.core.raft.raft import Raft

_SILENT_HEARTBEATS: Final = 2


class Suspicion:
    """What a follower knows about a leader that may have crashed."""

    __slots__ = ("closed_leader", "has_yielded", "is_asking")

    def __init__(self) -> None:
        #: The leader to which this member's connection is closed, or 0 if there is none.
        self.closed_leader: NodeID = 0
        #: Whether this follower is collecting pre-votes.
        self.is_asking = False
        #: Whether this follower has granted a pre-vote, and so leaves the early election to another voter.
        self.has_yielded = False


def suspects_leader(r: Raft) -> bool:
    """Return whether the leader seems to have crashed, and this follower's disk could sync a vote promptly."""
    options = r.options
    return (
        r.leader == r.suspicion.closed_leader != 0
        and r.election_elapsed >= _SILENT_HEARTBEATS * options.heartbeat_ticks
        and options.pre_vote
        and options.check_quorum
        and fitness.unstable_ticks(r) <= options.heartbeat_ticks
        and not r.fitness.was_write_slow
    )


def take_turn(r: Raft) -> bool:
    """Return whether this follower asks for pre-votes now. Call this once per tick."""
    own = r.suspicion
    if not suspects_leader(r):
        own.is_asking = own.has_yielded = False
        return False
    if own.has_yielded or not r.is_voter or not fitness.is_fit(r):
        return False
    voters = [each for each in r.conf.voters if each != r.leader]
    interval = r.options.heartbeat_ticks
    # The extra tick lets the other voters, whose ticks are out of phase, become suspicious first.
    first_turn = (_SILENT_HEARTBEATS + voters.index(r.node_id)) * interval + 1
    since = r.election_elapsed - first_turn
    is_turn = since >= 0 and since % (len(voters) * interval) == 0
    own.is_asking |= is_turn
    return is_turn


def record_grant(r: Raft) -> None:
    """Give up this follower's turns, because a second candidate could split the vote."""
    r.suspicion.is_asking = False
    r.suspicion.has_yielded = True
