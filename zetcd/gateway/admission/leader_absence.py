"""Decides when a member has been leaderless long enough to close the streams that require a leader, as in etcd."""

from __future__ import annotations

from typing import Final

#: Streams that require a leader are closed after this many election timeouts without one, as in etcd.
_ELECTION_TIMEOUTS: Final = 3


class LeaderAbsence:
    """Tracks how long the member has had no leader, and fires once when that time exceeds the limit."""

    __slots__ = ("_has_leader", "_successor_until", "_timeout_seconds", "due_at")

    def __init__(self, election_timeout_seconds: float) -> None:
        self._timeout_seconds = _ELECTION_TIMEOUTS * election_timeout_seconds
        self._has_leader = True
        self._successor_until = 0.0
        #: The monotonic time, in seconds, at which `is_due` becomes true.
        self.due_at = float("inf")

    @property
    def is_leaderless(self) -> bool:
        """Whether this member currently has no leader."""
        return not self._has_leader

    @property
    def has_timed_out(self) -> bool:
        """Whether `is_due` has already fired since the leader was lost."""
        return not self._has_leader and self.due_at == float("inf")

    def record(self, now: float, *, has_leader: bool) -> None:
        """Record whether this member currently has a leader."""
        if has_leader != self._has_leader:
            self._has_leader = has_leader
            self._successor_until = 0.0
            self.due_at = float("inf") if has_leader else now + self._timeout_seconds

    def expect_successor(self, now: float) -> None:
        """Record that an election has started (as in a leadership transfer), so a new leader is expected shortly.

        The candidate waits for two syncs in a row, which can take longer than one election timeout.
        """
        self._successor_until = now + self._timeout_seconds

    def is_handover(self, now: float) -> bool:
        """Whether a new leader is expected shortly, in which case calls that require a leader should wait."""
        return now < self._successor_until

    def is_due(self, now: float) -> bool:
        """Return whether it is time to close the streams that require a leader."""
        if now < self.due_at:
            return False
        self.due_at = float("inf")
        return True
