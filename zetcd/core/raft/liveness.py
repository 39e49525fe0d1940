"""Detects unresponsive wal and apply actors, based on the time since their last message.

The raft actor runs in its own process, so it can be healthy while the wal or apply actor is dead, stuck or stopped by a
signal. Any message from an actor shows that it is alive. If none arrives for a while, the raft actor sends a probe.
Only one probe is outstanding at a time, so that probes do not pile up for a stopped process.

* The apply actor never waits for the disk if the store is in memory, so it is considered stuck after one election
  timeout without a message. If its process is busy, for example committing a large deletion, it is given as much time
  as the wal actor.
* The wal actor blocks in fdatasync. A slow disk does not justify a leadership transfer, because a leader can commit
  through its followers. The wal actor is therefore considered stuck after one election timeout only if the caller finds
  that its process has been stopped or has exited. Otherwise, its timeout is twice the maximum time that a write may
  wait for the disk. (`fitness` already monitors pending writes. This check covers a wal actor that gets stuck with no
  write pending.)

Time is measured in the raft actor's own ticks, so a pause in the raft actor does not make the other actors appear
unresponsive.

Liveness must never be used to decide what is durable or applied.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from zetcd.common.scalars import Ticks

APPLY_SILENT: Final = "apply is silent"


class IdleTimer:
    """Tracks the time since the last message from another actor.

    Invariant: at most one probe is outstanding.
    """

    __slots__ = ("_probe_ticks", "is_probed", "ticks")

    def __init__(self, probe_ticks: Ticks) -> None:
        """Create a tracker that requests a probe after ``probe_ticks`` ticks without a message."""
        self._probe_ticks = probe_ticks
        #: Number of ticks since the last message from the monitored actor.
        self.ticks: Ticks = 0
        self.is_probed = False

    def record_contact(self) -> None:
        """Record that a message was received from the monitored actor."""
        self.ticks = 0
        self.is_probed = False

    def restarted(self) -> None:
        """Record that the monitored actor has restarted. The new process has not been probed or heard from yet."""
        self.is_probed = False

    def tick(self) -> bool:
        """Advance by one tick, and return whether to send a probe now."""
        self.ticks += 1
        is_due = self.ticks >= self._probe_ticks and not self.is_probed
        self.is_probed = self.is_probed or is_due
        return is_due


class DueProbes(NamedTuple):
    """Indicates which actors are due to be probed."""

    wal: bool
    apply: bool


class Liveness:
    """Tracks whether the wal and apply actors are responsive enough for this member to lead."""

    def __init__(self, *, idle_ticks_max: Ticks, unstable_ticks_max: Ticks) -> None:
        """Initialize the tracker as if the wal and apply actors had both just responded.

        Args:
            idle_ticks_max: the election timeout, in ticks.
            unstable_ticks_max: the maximum number of ticks that a write may wait for the disk.
        """
        ask_ticks = max(1, idle_ticks_max // 4)
        self._idle_ticks_max = idle_ticks_max
        self._wal_ticks_max = max(idle_ticks_max, 2 * unstable_ticks_max)
        self.wal = IdleTimer(ask_ticks)
        self.apply = IdleTimer(ask_ticks)

    def tick(self) -> DueProbes:
        """Advance by one tick and return which actors should be probed."""
        return DueProbes(self.wal.tick(), self.apply.tick())

    def unfit_reason(
        self, is_wal_stopped: Callable[[], bool], is_apply_busy: Callable[[], bool] = bool
    ) -> str:
        """Return the reason why this member is unfit to lead, or "" if it is fit.

        Args:
            is_wal_stopped: returns whether the wal process has been stopped or has exited. Called only if that actor is
                unresponsive.
            is_apply_busy: returns whether the apply process is busy. Called only if that actor is unresponsive.
        """
        if self.apply.ticks >= self._idle_ticks_max and (
            self.apply.ticks >= self._wal_ticks_max or not is_apply_busy()
        ):
            return APPLY_SILENT
        if self.wal.ticks >= self._wal_ticks_max:
            return "wal is silent"
        if self.wal.ticks >= self._idle_ticks_max and is_wal_stopped():
            return "wal is stopped"
        return ""
