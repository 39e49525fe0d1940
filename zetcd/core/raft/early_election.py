"""Decides when a follower stops waiting for a leader whose connection has closed.

Such a follower *suspects* its leader after two heartbeat intervals of silence, if its disk has just passed a test. It
then grants pre-votes, and asks for them in its turn. Unlike a pre-candidate, it keeps its leader until a majority
agrees, so a false alarm costs nothing. `docs/internals/consensus.md` gives the reasons for each condition.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from zetcd.core.raft import fitness, sync_probe

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID, Ticks
    from zetcd.core.raft.raft import Raft

_SILENT_HEARTBEATS: Final = 2


class Suspicion:
    """What a follower knows about a leader that may have crashed."""

    __slots__ = ("closed_leader", "has_yielded", "is_asking", "is_disk_prompt", "probed_at")

    def __init__(self) -> None:
        #: The leader to which this member's connection is closed, or 0 if there is none.
        self.closed_leader: NodeID = 0
        #: The tick at which the latest test of the disk began, or 0 if there was none during this silence.
        self.probed_at: Ticks = 0
        #: Whether that test took at most a heartbeat interval.
        self.is_disk_prompt = False
        #: Whether this follower is collecting pre-votes.
        self.is_asking = False
        #: Whether this follower has granted a pre-vote, and so leaves the early election to another voter.
        self.has_yielded = False


def suspects_leader(r: Raft) -> bool:
    """Return whether the leader seems to have crashed, and this follower's disk could sync a vote promptly."""
    return r.suspicion.is_disk_prompt and _is_cut_off(r, _SILENT_HEARTBEATS)


def _is_cut_off(r: Raft, heartbeats: int) -> bool:
    options = r.options
    return (
        r.leader == r.suspicion.closed_leader != 0
        and r.election_elapsed >= heartbeats * options.heartbeat_ticks
        and options.pre_vote
        and options.check_quorum
    )


def _test_disk(r: Raft) -> None:
    """Repeat a small write until one is prompt, or until another could hold up a vote in the ordinary election.

    An idle member cannot otherwise know that its disk has stalled.
    """
    own = r.suspicion
    if own.is_disk_prompt or not r.persistence.is_state_durable(r):
        return
    if own.probed_at and r.fitness.now - own.probed_at <= r.options.heartbeat_ticks:
        own.is_disk_prompt = True
    elif sync_probe.can_rewrite_log_id(r) and _has_time_for_test(r):
        sync_probe.rewrite_log_id(r)
        own.probed_at = r.fitness.now


def _has_time_for_test(r: Raft) -> bool:
    """Return whether a write that takes twice as long as the last one would end before anyone's timeout."""
    return r.election_elapsed + 2 * r.fitness.write_ticks < r.options.election_ticks


def has_tested_disk(r: Raft) -> bool:
    """Return whether the latest write is a test of the disk, which began when the term and vote were durable."""
    return r.suspicion.probed_at != 0 and r.leader != 0


def take_turn(r: Raft) -> bool:
    """Return whether this follower asks for pre-votes now. Call this once per tick."""
    own = r.suspicion
    if _is_cut_off(r, _SILENT_HEARTBEATS - 1):
        _test_disk(r)
    else:
        own.probed_at = 0
        own.is_disk_prompt = False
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
