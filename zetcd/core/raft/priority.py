"""Ranks the members that are fit to lead (see `fitness`) by their configured leader priority.

Each follower reports its priority in its heartbeat responses. Only the leader acts on priorities, by transferring
leadership (`election.transfer_if_due`). Proposals are blocked during a transfer, so a member's priority is considered
only while the member is up to date and fit to lead.

For example, suppose that the election timeout is 1 s, member A has priority 1, and members B and C have priority 0. A
crashes and B is elected. Once A has restarted and remained caught up for 10 s, B transfers leadership to it. If B is
elected again within half an hour, it waits 20 s, and 40 s the time after that. This backoff limits the number of
elections caused by a member that fails whenever it becomes leader.

Priorities must never affect which members campaign or receive votes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from zetcd.core.raft import fitness

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID, Term, Ticks
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft

#: A higher-priority member must remain up to date for this many election timeouts before it is given leadership.
_STEADY_TIMEOUTS: Final = 10
#: Maximum number of times that the `_STEADY_TIMEOUTS` delay can double. A leader doubles it after each priority-based
#: transfer.
_DOUBLINGS_MAX: Final = 6
#: The transfer backoff is reset after this many election timeouts without a priority-based transfer.
_FORGET_TIMEOUTS: Final = 1800
#: After an administrator has chosen the leader, priorities are ignored for this many election timeouts.
_CHOSEN_TIMEOUTS: Final = 600


class Preference:
    """State used to delay leadership transfers to higher-priority members."""

    __slots__ = (
        "chosen_term",
        "chosen_until",
        "doublings",
        "forget_at",
        "is_transferee_chosen",
        "yielded_to",
    )

    def __init__(self) -> None:
        #: The term in which an administrator made this member the leader.
        self.chosen_term: Term = 0
        #: The tick until which the administrator's choice of leader overrides the priorities.
        self.chosen_until: Ticks = 0
        #: Whether the target of the current leadership transfer was specified by an administrator.
        self.is_transferee_chosen = False
        #: Number of recent priority-based leadership transfers. The count is reset at tick ``forget_at``.
        self.doublings = 0
        self.forget_at: Ticks = 0
        #: The target of the latest priority-based transfer. It is reset to 0 once the raft actor has logged the
        #: transfer.
        self.yielded_to: NodeID = 0


def advertised(r: Raft) -> int:
    """Return this follower's advertised priority, or 0 if it is unfit to lead or its last write was slow."""
    was_write_slow = r.fitness.write_ticks > r.options.election_ticks // 2
    return r.options.priority if fitness.is_fit(r) and not was_write_slow else 0


def record_response(r: Raft, progress: Progress, priority: int) -> None:
    """Record the priority from a peer's heartbeat response, and track whether the peer is keeping up."""
    if not priority or progress.is_learner or progress.recovering_log_id:
        progress.priority = 0
        return
    now = r.fitness.now
    if not of_peer(r, progress):
        progress.steady_since = now
    progress.priority = priority
    if progress.match_index >= progress.target_index:
        if progress.match_index == r.log.last_index:
            progress.caught_up_at = now
        elif progress.target_index:
            progress.caught_up_at = progress.target_at
        progress.target_index = r.log.last_index
        progress.target_at = now


def of_peer(r: Raft, progress: Progress) -> int:
    """Return a peer's priority, or 0 if it is unresponsive or more than about half an election timeout behind."""
    # Under load, the state reported by even a fast peer can be two heartbeats out of date.
    lag_max = max(r.options.election_ticks // 2, 3 * r.options.heartbeat_ticks)
    since = progress.caught_up_at
    return progress.priority if since is not None and r.fitness.now - since <= lag_max else 0


def outranks(r: Raft, progress: Progress) -> bool:
    """Return whether it is time to transfer leadership to this peer because it has a higher priority."""
    own, now = r.preference, r.fitness.now
    steady_ticks = (_STEADY_TIMEOUTS * r.options.election_ticks) << _doublings(r)
    return (
        of_peer(r, progress) > r.options.priority
        and now - progress.steady_since >= steady_ticks
        and (r.term != own.chosen_term or now >= own.chosen_until)
        # The peer would not campaign while a membership change is waiting to be applied.
        and r.log.applied >= r.pending_conf_index
    )


def _doublings(r: Raft) -> int:
    return r.preference.doublings if r.fitness.now < r.preference.forget_at else 0


def record_transfer(r: Raft, peer: NodeID) -> None:
    """Record a transfer to a peer that `outranks` this leader, and increase the delay before the next one."""
    r.preference.doublings = min(_doublings(r) + 1, _DOUBLINGS_MAX)
    r.preference.forget_at = r.fitness.now + _FORGET_TIMEOUTS * r.options.election_ticks
    r.preference.yielded_to = peer
    r.progress[peer].steady_since = r.fitness.now


def record_chosen(r: Raft) -> None:
    """Record that this member is campaigning in the current term because an administrator chose it as leader."""
    r.preference.chosen_term = r.term
    r.preference.chosen_until = r.fitness.now + _CHOSEN_TIMEOUTS * r.options.election_ticks
