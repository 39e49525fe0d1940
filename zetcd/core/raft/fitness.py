"""Decides whether this member is fit to lead, based on health checks beyond those that Raft requires.

Consensus requires only a quorum of working disks, so a leader whose own disk or state machine has stalled can still
commit entries through its followers. However, its clients receive no responses, and unsynced entries accumulate in its
memory without limit. A member that is unfit to lead therefore behaves as follows:

* As leader, it transfers leadership if another voter is fit to lead and a majority of voters have working disks
  (`election.transfer_if_due`). If that majority cannot commit without this member's disk, it steps down instead.
* As a follower, it skips its first few campaigns so that another member can win.
* In every heartbeat response, it reports that it is unfit to lead, so that leadership is not transferred to it.

In all other cases, an unfit leader keeps leading. If no member is fit, it continues on a best-effort basis.
The `priority` module chooses among the members that are fit.

For example, suppose that ``unstable_ticks_max`` is 500 and a tick is 20 ms. If fdatasync takes 1 s, a write waits at
most 2 s (100 ticks), so the member is fit. If fdatasync hangs, the oldest write exceeds the limit after 500 ticks and
the leader transfers leadership. The member then remains unfit until 3 x 500 ticks have passed without a stall.

Fitness depends on whether the apply and wal actors are responsive, as reported by the raft actor through
`RawNode.set_fit`. It also depends on:

* the number and total size of unsynced writes, and the age of the oldest one,
* whether too many committed entries have remained unapplied for an election timeout.

Fitness must never affect which entries are committed, which members may vote, or how they vote.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, Ticks
    from zetcd.core.raft.raft import Raft

#: After a disk stall, a member remains unfit to lead for `unstable_ticks_max` multiplied by this factor. This prevents
#: leadership from flapping when a disk stalls intermittently.
_RECOVERY_FACTOR: Final = 3
#: A member that is unfit to lead does not campaign for this many election timeouts, so that another member can win.
_SKIPPED_CAMPAIGNS_MAX: Final = 2


class Fitness:
    """The measurements used to determine whether this member is fit to lead.

    Invariants:
        * ``writes`` is sorted by both write number and tick, and contains only writes that were still unconfirmed at
          the last tick.
    """

    __slots__ = (
        "announced_index",
        "are_actors_responsive",
        "confirmed_at",
        "confirmed_count",
        "lagging_ticks",
        "next_transfer_at",
        "now",
        "probe_index",
        "probed_at",
        "skipped_campaigns",
        "unfit_until",
        "write_ticks",
        "writes",
    )

    def __init__(self) -> None:
        #: Number of ticks since startup.
        self.now: Ticks = 0
        #: Whether the node's other actors are responsive.
        self.are_actors_responsive = True
        #: The pending writes, as (write number, tick when sent to the wal actor) pairs. At most one pair is stored per
        #: tick.
        self.writes: deque[tuple[int, Ticks]] = deque()
        #: Number of writes confirmed by the wal actor as of the last tick.
        self.confirmed_count = 0
        #: The tick at which that number last changed.
        self.confirmed_at: Ticks = 0
        #: How long the most recently confirmed write took. A slow write alone does not trigger a leadership transfer.
        self.write_ticks: Ticks = 0
        #: After a disk stall, the member is considered unfit to lead until this tick.
        self.unfit_until: Ticks = 0
        #: Number of ticks for which the backlog of unapplied entries has exceeded its limit.
        self.lagging_ticks: Ticks = 0
        #: The earliest tick at which a leader may try to transfer leadership.
        self.next_transfer_at: Ticks = 0
        #: Index of the empty entry that must commit before a leadership transfer, or 0 if there is none.
        self.probe_index: Index = 0
        #: The tick at which the entry at ``probe_index`` was appended.
        self.probed_at: Ticks = 0
        #: On a follower, the latest probe of the current leader for which it has tested its disk (`sync_probe`).
        self.announced_index: Index = 0
        #: Number of campaigns that this member has skipped since it last heard from a leader.
        self.skipped_campaigns = 0

    def check(self) -> None:
        """Assert the invariants."""
        counts = [count for count, _ in self.writes]
        assert counts == sorted(set(counts))
        assert self.now >= 0
        assert self.lagging_ticks >= 0


def tick(r: Raft) -> None:
    """Advance by one tick and update this member's fitness measurements."""
    fitness, disk = r.fitness, r.persistence
    fitness.now += 1
    writes = fitness.writes
    if disk.submitted_count > (writes[-1][0] if writes else disk.confirmed_count):
        writes.append((disk.submitted_count, fitness.now))
    if disk.confirmed_count != fitness.confirmed_count:
        fitness.confirmed_count = disk.confirmed_count
        fitness.confirmed_at = fitness.now
        fitness.write_ticks = unstable_ticks(r)
    while writes and writes[0][0] <= disk.confirmed_count:
        writes.popleft()
    if is_storage_stalled(r):
        fitness.unfit_until = fitness.now + _RECOVERY_FACTOR * r.options.unstable_ticks_max
    lag, lag_max = r.log.committed - r.log.applied, r.options.apply_lag_entries_max
    if lag > lag_max:
        fitness.lagging_ticks += 1
    elif lag <= lag_max // 2:
        fitness.lagging_ticks = 0


def unstable_ticks(r: Raft) -> Ticks:
    """Return the number of ticks for which the oldest pending write has been waiting to be persisted."""
    writes = r.fitness.writes
    return r.fitness.now - writes[0][1] if writes else 0


def is_storage_stalled(r: Raft) -> bool:
    """Return whether this member's pending disk writes exceed the limit on their size, number or age."""
    options, disk = r.options, r.persistence
    return (
        r.log.unstable_bytes > options.unstable_bytes_max
        or disk.submitted_count - disk.confirmed_count > options.unstable_writes_max
        or unstable_ticks(r) > options.unstable_ticks_max
    )


def is_fit(r: Raft) -> bool:
    """Return whether this member is fit to become leader."""
    return r.fitness.now >= r.fitness.unfit_until and _is_fit_apart_from_disk(r)


def may_keep_leading(r: Raft) -> bool:
    """Return whether this member may remain leader. Unlike `is_fit`, this ignores past disk stalls."""
    return not is_storage_stalled(r) and _is_fit_apart_from_disk(r)


def _is_fit_apart_from_disk(r: Raft) -> bool:
    fitness = r.fitness
    return (
        fitness.are_actors_responsive
        and not r.log_identity.is_recovering
        and not r.applying.wanted_snapshot
        and fitness.lagging_ticks < r.options.election_ticks
    )


def reason(r: Raft) -> str:
    """Return the reason why the Raft core considers this member unfit to lead, or "" if there is none."""
    if r.applying.wanted_snapshot:
        return "it has no store and is waiting for a snapshot"
    if r.fitness.now < r.fitness.unfit_until:
        return "too many log writes are waiting for the disk"
    if r.fitness.lagging_ticks >= r.options.election_ticks:
        return "too many entries are waiting to be applied"
    if r.log_identity.is_recovering:
        return "it has a new log and is waiting to be admitted by the other members"
    return ""


def should_skip_campaign(r: Raft) -> bool:
    """Return whether to skip this campaign because the member is unfit to lead. Call this once per election timeout."""
    if is_fit(r) or r.is_sole_voter or r.fitness.skipped_campaigns >= _SKIPPED_CAMPAIGNS_MAX:
        return False
    r.fitness.skipped_campaigns += 1
    r.trace_event("is not fit to lead, and leaves the election to the others")
    return True
