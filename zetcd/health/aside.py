"""Decides whether a member should step aside, that is, send its clients to the other members.

The decision does not depend on the cause of a member's problem. The rule picks an index that the cluster has reached
and measures how long this member takes to apply it. Heavy load and large entries also cause delays, so only the
following kinds of delay count:

* The apply actor is idle and making no progress, because it is blocked or is not receiving entries.
* The member is waiting for its disk, even if it is making some progress.
* The member is delayed for any reason while it is catching up after startup or a stall.

A leader hands over as soon as it lags, because all lease renewals depend on it. Clients are sent away later, because
they are better off waiting for a short stall to end. They are accepted again as soon as the delay is short again.
A member that has just started does not wait, because its clients are already using the other members.

A nearly full backlog is treated as a stall even before it causes a delay, so that in-flight calls can still succeed.

Invariants
    - A member steps aside only while another member is known to be serving clients.
    - The caller measures time by counting its own ticks. They stop while the entire member is paused, so such a pause
      does not count as a delay.
    - This module does not control what a client may read. That is the responsibility of `zetcd.health.serving`.

    >>> rule = StepAsidePolicy(timeout_seconds=1.0)
    >>> rule.advance(MemberProgress(applied=7, committed=7, max_peer_applied=7), 0.1)
    >>> for _ in range(32):
    ...     rule.advance(MemberProgress(applied=7, committed=9, max_peer_applied=9), 0.1)
    >>> rule.reason
    'its store does not keep up with the cluster'
"""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.health.serving import Requirement, ServingState
from zetcd.messages.health import MemberReport

STALLED: Final = "its store does not keep up with the cluster"
CATCHING_UP: Final = "it is catching up with the cluster"
CONTRADICTED: Final = "its log contradicts the cluster's"

#: The time allowed for catching up, as a multiple of ``timeout_seconds``. A member needs no report from another member
#: to detect that it is catching up too slowly.
_CATCH_UP_FACTOR: Final = 1.5
#: A member is considered to be keeping up if it applies the cluster's entries within this fraction of
#: ``timeout_seconds``.
_KEEPS_UP_SHARE: Final = 0.5
#: A lagging member steps aside when its delay reaches this multiple of ``timeout_seconds``. A call with the usual
#: deadline of 5 s then still has time to succeed at another member.
_ASIDE_FACTOR: Final = 3.0
#: The delay at which a member steps aside after a start. It must end before the gateways' first delayed handshake.
_RETURNING_SECONDS: Final = 0.5


class MemberProgress(NamedTuple):
    """A member's progress at one point in time."""

    applied: Index
    committed: Index
    #: The highest applied index among the other members that are serving clients, or None if no such member is known.
    max_peer_applied: Index | None
    #: Whether the apply actor is running or waiting for a CPU.
    is_computing: bool = False
    #: Whether the apply actor is blocked on disk I/O, or log writes to disk have fallen far behind.
    waits_for_disk: bool = False
    is_contradicted: bool = False
    #: Whether the leader is about to stop sending entries because too many are waiting to be written to this member's
    #: disk.
    is_backlog_nearly_full: bool = False


def can_take_clients(report: MemberReport) -> bool:
    """Return whether the voter that sent this report could take over another member's clients."""
    return (
        not report.is_lagging
        and ServingState.from_report(report).obstacle(Requirement.CURRENT) is None
    )


class StepAsidePolicy:
    """Tracks a member's lag and decides whether the member should step aside."""

    def __init__(self, timeout_seconds: float) -> None:
        """Start in the catching-up state. ``timeout_seconds`` is the delay at which a member counts as lagging."""
        self._timeout_seconds = timeout_seconds
        #: The reason why this member is lagging behind the cluster, or an empty string if it is keeping up.
        self.lag = ""
        #: The reason why the member is sending its clients elsewhere, or an empty string if it is not.
        self.reason = ""
        #: Whether another member that serves clients has been ahead of this one since it began to lag.
        self._is_overtaken = False
        self._is_catching_up = True
        #: Whether the member may step aside early. It does so only once, so that a steady delay keeps nobody out.
        self._is_returning = True
        self._applied: Index = 0
        #: The index that the member must apply, and how long the member has been behind that index.
        self._target: Index = 0
        self.behind_seconds = 0.0
        #: How much of `behind_seconds` the apply actor spent idle, and how much it spent waiting for the disk.
        self._idle_seconds = 0.0
        self._disk_seconds = 0.0

    @property
    def should_transfer_leadership(self) -> bool:
        """Whether this member has stalled, and another member would be a better leader."""
        return self.lag == STALLED and self._is_overtaken

    def apply_restarted(self) -> None:
        """Record that the apply actor has restarted and may have to rebuild its store."""
        self._is_catching_up = self._is_returning = True

    def advance(self, progress: MemberProgress, seconds: float) -> None:
        """Process an observation made ``seconds`` after the previous one."""
        if progress.applied >= self._target:
            self._take_next_target(progress)
        else:
            self._count_delay(progress, seconds)
        self._applied = progress.applied
        if progress.is_backlog_nearly_full:
            self.lag = STALLED
        if progress.max_peer_applied is None or not self.lag:
            self._is_overtaken = False
        elif progress.is_backlog_nearly_full or progress.max_peer_applied > progress.applied:
            # If no member is further ahead, the others may also have stalled without reporting it yet.
            self._is_overtaken = True
        self.reason = self._next_reason(progress)

    def _next_reason(self, progress: MemberProgress) -> str:
        if progress.is_contradicted and progress.max_peer_applied is not None:
            return CONTRADICTED
        is_due = self.reason or progress.is_backlog_nearly_full or self._is_behind(_ASIDE_FACTOR)
        return self.lag if (is_due or self._is_slow_to_return()) and self._is_overtaken else ""

    def _is_slow_to_return(self) -> bool:
        return self._is_returning and self.behind_seconds >= _RETURNING_SECONDS

    def _take_next_target(self, progress: MemberProgress) -> None:
        self._is_returning &= not self.reason
        if self._target > 0 and not self._is_behind(_KEEPS_UP_SHARE):
            self.lag = ""
        if not self._is_behind(_ASIDE_FACTOR):
            self.reason = ""
        self._target = max(progress.committed, progress.max_peer_applied or 0)
        self.behind_seconds = self._idle_seconds = self._disk_seconds = 0.0
        if progress.max_peer_applied is not None and progress.applied >= progress.max_peer_applied:
            self._is_catching_up = self._is_returning = False

    def _is_behind(self, factor: float) -> bool:
        return self.behind_seconds >= factor * self._timeout_seconds

    def _count_delay(self, progress: MemberProgress, seconds: float) -> None:
        # The member that reported the target index may no longer be available.
        self._target = min(self._target, max(progress.committed, progress.max_peer_applied or 0))
        self.behind_seconds += seconds
        if progress.applied != self._applied:
            self._idle_seconds = 0.0
        elif progress.is_computing:
            self._idle_seconds = max(0.0, self._idle_seconds - seconds)
        else:
            self._idle_seconds += seconds
        if progress.waits_for_disk and not progress.is_computing:
            self._disk_seconds += seconds
        if not self.lag:
            self._check_delay()

    def _check_delay(self) -> None:
        if self._is_catching_up:
            if self._is_slow_to_return() or self._is_behind(_CATCH_UP_FACTOR):
                self.lag = CATCHING_UP
        elif max(self._idle_seconds, self._disk_seconds) >= self._timeout_seconds:
            self.lag = STALLED
