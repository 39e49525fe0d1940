"""Decides whether this member may serve a request. This module performs no I/O.

Gateways, snapshots, new watches, health probes and the verdict all call `ServingState.obstacle`. Each request is
classified by a `Requirement`, which determines the obstacles that can block it. A member without a quorum still serves
its local data, and only requests that require a quorum have to wait.

Both gateways first ask `ServingState.sends_away`. They hold a call that stays while it has an obstacle, and otherwise
serve or forward it. docs/internals/serving.md has the result as a table.

Invariants
    - No data is served from a store that is behind `ServingState.needed_index`. That index never decreases and is at
      least as high as the index of every accepted read. At every step of a read, the store has therefore reached the
      read's index.
    - A member with a new log serves no data until it has caught up for the first time.
    - A member can always report its own status to zetcd's clients, and other clients never wait for a leader to get it.

    >>> from zetcd.messages.node import LeaderInfo, Role
    >>> member = ServingState()
    >>> member.record_raft(LeaderInfo(3, 0, Role.FOLLOWER, serves_from=40))
    >>> member.record_store(25)
    >>> member.obstacle(Requirement.LOCAL), member.obstacle(Requirement.STATUS)
    (<Obstacle.BEHIND: 4>, None)
    >>> member.record_applied(40)
    >>> member.obstacle(Requirement.LOCAL), member.obstacle(Requirement.QUORUM_NOW)
    (None, <Obstacle.NO_LEADER: 7>)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final

from zetcd.common.scalars import Index
from zetcd.errors import (
    HeldForCutover,
    IsStandby,
    NoLeader,
    NotSupportedForLearner,
    Stopped,
    Unhealthy,
    ZetcdError,
)
from zetcd.messages.health import MemberReport
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.standby import Phase, StandbyRecord

NO_VOTE: Final = "this member has a new log and cannot vote until a leader admits it to the quorum"
_NO_STORE: Final = -1
#: Health probes fail once a sync has been pending for this long.
SYNC_STALL_SECONDS: Final = 10


class Obstacle(Enum):
    """A reason why a member cannot serve a request."""

    STOPPING = 1
    #: The member's log conflicts with the cluster's committed entries, or has been superseded by another log.
    CONTRADICTED = 2
    #: The log is new and has never caught up with the cluster, or the raft actor has not reported its state yet.
    NOT_CAUGHT_UP = 3
    #: The store is closed, or is replaying entries that the member had previously applied.
    BEHIND = 4
    LEARNER = 5
    #: The member has a new log and has not been admitted by the leader yet.
    NO_VOTE = 6
    NO_LEADER = 7
    #: A cutover is in progress, and the cluster may end up as either a primary or a standby.
    HELD = 8
    STANDBY = 9
    #: The member is repairing a damaged file, and other members can serve the request instead.
    REPAIRING = 10
    #: The member is lagging behind another member that is serving clients (see `zetcd.health.aside`).
    ASIDE = 11
    #: The disk of this member or of a majority has stalled. Only health probes are affected.
    SYNC_STALLED = 12


class Requirement(Enum):
    """The requirement that a member must meet in order to serve a request."""

    #: Requests for the member's own status, verdict or liveness.
    STATUS = 1
    #: Writes and time-to-live queries, which go through the log or the leader instead of this member's store.
    FORWARDING = 2
    #: Requests that are served or authorized from the member's local store, no matter how stale it is.
    LOCAL = 3
    #: Linearizable reads, logins and administrative requests. As in etcd, learners do not serve these.
    CURRENT = 4
    #: Like CURRENT, but for the calls that tools use to check a member's health.
    CURRENT_AT_VOTER = 5
    #: The continuation of a read that has already been accepted. A member completes such reads even while it is
    #: shutting down.
    READING = 6
    #: A probe that performs a quorum read without waiting for an election.
    QUORUM_NOW = 7
    #: The member must count toward the quorum.
    VOTE = 8
    #: The cluster must be a primary. This applies to linearizable key reads and to requests that change keys, leases or
    #: users.
    PRIMARY = 9
    #: The member must be accepting clients. This applies to requests that can be redirected to another member.
    CLIENTS = 10
    #: Lease renewals, which need only the leader. Unlike a write, a renewal does not wait for this member's store.
    RENEWAL = 11
    #: New watches, which have the obstacles of CURRENT.
    WATCH = 12


_STORE_OBSTACLES: Final = (
    Obstacle.CONTRADICTED,
    Obstacle.REPAIRING,
    Obstacle.NOT_CAUGHT_UP,
    Obstacle.BEHIND,
)
_FORWARDING_OBSTACLES: Final = (
    Obstacle.STOPPING,
    Obstacle.CONTRADICTED,
    Obstacle.REPAIRING,
    Obstacle.LEARNER,
)
#: Maps each `Requirement` to the obstacles that block it. The first applicable obstacle is reported.
_OBSTACLES: Final[Mapping[Requirement, tuple[Obstacle, ...]]] = {
    Requirement.STATUS: (Obstacle.STOPPING,),
    Requirement.FORWARDING: _FORWARDING_OBSTACLES,
    Requirement.RENEWAL: _FORWARDING_OBSTACLES,
    Requirement.LOCAL: (Obstacle.STOPPING, *_STORE_OBSTACLES),
    Requirement.CURRENT: (Obstacle.STOPPING, *_STORE_OBSTACLES, Obstacle.LEARNER),
    Requirement.WATCH: (Obstacle.STOPPING, *_STORE_OBSTACLES, Obstacle.LEARNER),
    Requirement.CURRENT_AT_VOTER: (
        Obstacle.STOPPING,
        *_STORE_OBSTACLES,
        Obstacle.LEARNER,
        Obstacle.NO_VOTE,
        Obstacle.SYNC_STALLED,
    ),
    Requirement.READING: _STORE_OBSTACLES,
    Requirement.QUORUM_NOW: (
        Obstacle.STOPPING,
        Obstacle.CONTRADICTED,
        Obstacle.NO_LEADER,
        *_STORE_OBSTACLES,
        Obstacle.ASIDE,
    ),
    Requirement.VOTE: (Obstacle.CONTRADICTED, Obstacle.LEARNER, Obstacle.NO_VOTE),
    Requirement.PRIMARY: (Obstacle.HELD, Obstacle.STANDBY),
    Requirement.CLIENTS: (Obstacle.REPAIRING, Obstacle.ASIDE),
}


def sync_stall(own_seconds: float, quorum_seconds: float) -> str:
    """Describe a disk stall, or return "" if there is none.

    The arguments say how long this member has been waiting for its own disk, and the leader for a quorum.
    """
    if own_seconds >= SYNC_STALL_SECONDS:
        return f"this member has been waiting for its disk for over {SYNC_STALL_SECONDS} s"
    if quorum_seconds >= SYNC_STALL_SECONDS:
        return f"no majority has synced the pending writes for over {SYNC_STALL_SECONDS} s"
    return ""


class ServingState:
    """The local state that determines whether a member may serve requests.

    Invariant: only this class assigns its attributes, so `is_clear` and `is_primary` are always current.
    """

    def __init__(self, on_change: Callable[[], None] | None = None) -> None:
        """``on_change`` is called whenever a waiting request may have to be admitted or rejected."""
        self._on_change = on_change
        #: Whether the member can serve every kind of request.
        self.is_clear = False
        #: Whether the cluster is a primary and is not paused for a cutover.
        self.is_primary = True
        self.info = LeaderInfo(0, 0, Role.FOLLOWER, serves_from=None)
        #: Whether the member has had no leader since it started. etcd does not answer its clients in that time.
        self.is_starting = True
        self.is_stopping = False
        #: The part of the member's data that the supervisor is repairing, or an empty string if no repair is in
        #: progress.
        self.repaired_part = ""
        #: The raft actor's reason for sending this member's clients elsewhere, or an empty string if it is not doing
        #: so.
        self.aside_reason = ""
        #: The raft actor's latest result of `sync_stall`.
        self.sync_stall = ""
        #: Whether the applied member table lists this member as a voter. The raft actor may not know this yet.
        self.is_listed_as_voter = False
        #: True once the member's log has caught up with the cluster for the first time and `needed_index` has been
        #: updated accordingly.
        self.has_caught_up = False
        #: The index that the store must reach before it may be read.
        self.needed_index: Index = 0
        self.store_index: Index = _NO_STORE
        #: The cluster's role, and the store index at which it was read.
        self.record = StandbyRecord()
        self.record_index: Index = 0

    @staticmethod
    def from_report(report: MemberReport) -> ServingState:
        """Build the serving state from a member's report."""
        serving_state = ServingState()
        serving_state.record_raft(
            LeaderInfo(
                report.term,
                report.leader,
                Role.FOLLOWER,
                is_recovering=report.is_recovering,
                serves_from=report.serves_from,
                contradiction=report.contradiction,
            )
        )
        serving_state.record_store(report.applied)
        serving_state.record_repair(report.condition.repair.part)
        return serving_state

    def record_raft(self, info: LeaderInfo) -> None:
        """Record the raft actor's state. Earlier progress is preserved if the raft actor restarts."""
        self.info = info
        self.is_starting &= not info.leader
        if info.serves_from is not None:
            self.has_caught_up = True
            self.needed_index = max(self.needed_index, info.serves_from)
        self.refresh()

    def record_store(self, index: Index | None) -> None:
        """Record the store's current index. Pass None if no store is open."""
        self.store_index = _NO_STORE if index is None else index
        self.needed_index = max(self.needed_index, self.store_index)
        self._refresh_after_progress()

    def record_applied(self, index: Index) -> None:
        """Record the store's applied index, and have all waiting requests checked again."""
        self.record_reached(index)
        self.refresh()

    def record_reached(self, index: Index) -> None:
        """Record that the apply actor has reached ``index``."""
        self.needed_index = max(self.needed_index, index)
        if self.store_index != _NO_STORE:
            self.store_index = max(self.store_index, index)
        self._refresh_after_progress()

    def record_role(self, record: StandbyRecord, index: Index) -> None:
        """Record the cluster's role at ``index``. Older records from a store that is being rebuilt are ignored."""
        if index < self.record_index:
            return
        self.record_index = index
        if record != self.record:
            self.record = record
            self.refresh()

    def record_membership(self, *, is_voter: bool) -> None:
        self.is_listed_as_voter = is_voter
        self.refresh()

    def record_caught_up(self) -> None:
        self.has_caught_up = True
        self.refresh()

    def record_sync_stall(self, reason: str) -> None:
        self.sync_stall = reason
        self.refresh()

    def record_repair(self, part: str) -> None:
        self.repaired_part = part
        self.refresh()

    def record_aside(self, reason: str) -> None:
        self.aside_reason = reason
        self.refresh()

    def record_stopping(self) -> None:
        self.is_stopping = True
        self.refresh()

    def _refresh_after_progress(self) -> None:
        """Refresh unless the member was clear and still is, because every read records the store's index."""
        if not self.is_clear or self.store_index < self.needed_index:
            self.refresh()

    def refresh(self) -> None:
        """Derive `is_clear` and `is_primary` again. Every ``record_`` method takes care of this."""
        self.is_primary = self.obstacle(Requirement.PRIMARY) is None
        self.is_clear = self.is_primary and self.obstacle(Requirement.CURRENT_AT_VOTER) is None
        if self._on_change is not None:
            self._on_change()

    def obstacle(self, need: Requirement) -> Obstacle | None:
        """Return the obstacle that blocks requests with the given `Requirement`, or None if they can be served."""
        for each in _OBSTACLES[need]:
            if self._applies(each):
                return each
        return None

    def _applies(self, obstacle: Obstacle) -> bool:
        if obstacle is Obstacle.BEHIND:
            return self.store_index < self.needed_index
        if obstacle is Obstacle.NOT_CAUGHT_UP:
            return not self.has_caught_up
        if obstacle is Obstacle.ASIDE or obstacle is Obstacle.SYNC_STALLED:
            return bool(self.aside_reason if obstacle is Obstacle.ASIDE else self.sync_stall)
        if obstacle is Obstacle.CONTRADICTED or obstacle is Obstacle.REPAIRING:
            is_repair = obstacle is Obstacle.REPAIRING
            return bool(self.repaired_part if is_repair else self.info.contradiction)
        if obstacle is Obstacle.LEARNER:
            return self.info.is_learner and not self.is_listed_as_voter
        if obstacle is Obstacle.NO_VOTE:
            return self.info.is_recovering
        if obstacle is Obstacle.HELD or obstacle is Obstacle.STANDBY:
            is_hold = obstacle is Obstacle.HELD
            return self.record.phase is not Phase.OPEN if is_hold else self.record.is_standby
        return self.is_stopping if obstacle is Obstacle.STOPPING else not self.info.leader

    def explain(self, obstacle: Obstacle) -> str:
        """Return a human-readable description of an obstacle."""
        if obstacle is Obstacle.BEHIND and self.store_index == _NO_STORE:
            return "the store is not open"
        missing = ", ".join(self.info.missing)
        return {
            Obstacle.STOPPING: "the member is stopping",
            Obstacle.CONTRADICTED: f"this member is not serving data: {self.info.contradiction}",
            Obstacle.REPAIRING: f"this member is repairing its {self.repaired_part}; try another member",
            Obstacle.ASIDE: f"this member has stepped aside: {self.aside_reason}; try another member",
            Obstacle.NOT_CAUGHT_UP: "this member has not caught up with its cluster yet",
            Obstacle.BEHIND: (
                f"this member is replaying its log and has applied {self.store_index} of {self.needed_index} entries"
            ),
            Obstacle.LEARNER: "not supported for learner",
            Obstacle.NO_VOTE: NO_VOTE,
            Obstacle.SYNC_STALLED: self.sync_stall,
            Obstacle.NO_LEADER: NoLeader.text + (f" (waiting for {missing})" if missing else ""),
            Obstacle.HELD: HeldForCutover.text,
            Obstacle.STANDBY: IsStandby.text,
        }[obstacle]

    def sends_away(self, need: Requirement) -> bool:
        """Return whether this member has stepped aside, and a call would have to wait here but not at another."""
        if need is Requirement.STATUS or self.obstacle(Requirement.CLIENTS) is None:
            return False
        if need is Requirement.RENEWAL:
            return self.is_damaged
        if need is Requirement.LOCAL or need is Requirement.WATCH:
            return self.obstacle(Requirement.READING) is not None
        return True

    def waits_for_leader(self, need: Requirement) -> bool:
        """Return whether this member has no leader, and a call would have to wait for one. A watch is served."""
        if self.info.leader or need is Requirement.STATUS or need is Requirement.WATCH:
            return False
        return need is not Requirement.LOCAL or not self.has_caught_up

    def step_aside_reason(self) -> str:
        """Return the most specific known reason for sending clients to other members, or an empty string if none."""
        obstacle = self.obstacle(Requirement.CLIENTS)
        return (
            "" if obstacle is None else self.explain(self.obstacle(Requirement.READING) or obstacle)
        )

    @property
    def is_rebuilding(self) -> bool:
        """Whether the store lacks its data, and the member is not waiting for a leader to change that."""
        obstacle = self.obstacle(Requirement.READING)
        is_new_log = obstacle is Obstacle.NOT_CAUGHT_UP and self.info.is_recovering
        if is_new_log or obstacle is Obstacle.REPAIRING:
            return bool(self.info.leader)
        return obstacle is Obstacle.NOT_CAUGHT_UP or obstacle is Obstacle.BEHIND

    @property
    def has_store(self) -> bool:
        """Whether a store is open."""
        return self.store_index != _NO_STORE

    @property
    def is_damaged(self) -> bool:
        """Whether this member is under repair or has diverged, in which case requests do not wait for it."""
        return bool(self.repaired_part or self.info.contradiction)

    def refusal(self, obstacle: Obstacle) -> ZetcdError:
        """Return the error to report for an obstacle.

        Clients will retry the request unless the member is a learner or belongs to a standby.
        """
        if obstacle in (Obstacle.HELD, Obstacle.STANDBY):
            return HeldForCutover() if obstacle is Obstacle.HELD else IsStandby()
        if obstacle is Obstacle.LEARNER:
            return NotSupportedForLearner()
        kind = Stopped if obstacle is Obstacle.STOPPING else Unhealthy
        return kind(self.explain(obstacle))
