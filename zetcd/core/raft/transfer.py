"""Decides how long a leader blocks proposals for a leadership transfer (thesis §3.10).

Under load, a transfer spans up to three syncs before the leader hears of the election::

    start           target has every entry      target's vote is durable
      ├── two syncs ──────────┼────── one sync ──────────┤
      proposals stop          TimeoutNow                 Vote deposes the leader

Giving up before `TimeoutNow` harms nothing. Giving up after it does, because the leader appends again, and the target
then deposes it with a log that is too short to win. A leader that can stay therefore sends `TimeoutNow` only in the
first half of its wait. A requested transfer then waits anew, because its target has just shown that it can sync.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Final

from zetcd.core.raft.progress import ProgressState

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID, Ticks
    from zetcd.core.raft.raft import Raft

#: The most election timeouts that a requested transfer or a stop waits for slow disks.
TIMEOUTS_MAX: Final = 3


class Cause(IntEnum):
    """Why a leader hands over."""

    FITNESS = 0
    PRIORITY = 1
    REQUEST = 2
    #: The leader is stopping or being removed, so an election follows in any case.
    STOP = 3


class Vetting:
    """The test of a requested transfer's target (`vetting`)."""

    __slots__ = ("began_at", "index", "starts_at", "target", "transfer")

    def __init__(self, target: NodeID, index: Index, began_at: Ticks) -> None:
        self.target = target
        #: The target passes once it has synced this entry.
        self.index = index
        self.began_at = began_at
        #: The tick at which the transfer starts at the latest, or None until the target has passed.
        self.starts_at: Ticks | None = None
        #: The transfer that the test has led to, or None if it has not started.
        self.transfer: Transfer | None = None


class Transfer:
    """The timing of the transfer to `Raft.transferee`."""

    __slots__ = ("cause", "has_answered", "started_at", "told_at")

    def __init__(self, cause: Cause, started_at: Ticks) -> None:
        self.cause = cause
        self.started_at = started_at
        #: Whether the target has answered a heartbeat since the start, and has been reachable since.
        self.has_answered = False
        #: The tick at which `TimeoutNow` was sent, or None if the target is still catching up.
        self.told_at: Ticks | None = None

    @property
    def is_planned(self) -> bool:
        """Whether an administrator caused the transfer, which may then outlast an election timeout."""
        return self.cause is Cause.REQUEST or self.cause is Cause.STOP


def is_overdue(r: Raft, *, is_unfit: bool) -> bool:
    """Return whether to give up the transfer. An unfit leader must soon be free to try another target."""
    own, timeout = r.transfer, r.options.election_ticks
    elapsed = r.fitness.now - own.started_at
    limit = TIMEOUTS_MAX * timeout if own.is_planned else timeout
    # A preferred member that already has every entry is waiting for slower disks than its own, and will vote quickly.
    is_target_slow = r.progress[r.transferee].match_index < r.log.last_index
    if own.told_at is None:
        if own.cause is Cause.REQUEST or (own.cause is Cause.PRIORITY and is_target_slow):
            limit //= 2
    elif own.cause is Cause.REQUEST:
        limit += min(own.told_at - own.started_at, limit)
    return elapsed >= limit or (elapsed >= timeout and (is_unfit or not _awaits_disks(r)))


def _awaits_disks(r: Raft) -> bool:
    """Return whether only syncs hold up the transfer, and not a target that is dead, far behind or unwilling."""
    own, target, timeout = r.transfer, r.progress[r.transferee], r.options.election_ticks
    if own.told_at is None:
        is_all_sent = (
            target.state is ProgressState.REPLICATE and target.next_index > r.log.last_index
        )
        return is_all_sent and r.fitness.now - target.heard_at < timeout
    # A candidate answers no heartbeat until its vote is durable.
    return own.has_answered and target.heard_at <= own.told_at + timeout // 2
