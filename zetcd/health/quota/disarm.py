"""Decides when a member clears the NOSPACE alarm automatically (``auto-disarm-nospace``).

Each member that has ``auto-disarm-nospace`` enabled decides independently, so the leader's version and settings do not
matter. Clearing an inactive alarm has no effect.
"""

from __future__ import annotations

from typing import Final

from zetcd.health.verdict import MemberHealth, MemberState
from zetcd.health.verdict.evidence import Cause
from zetcd.health.verdict.roster import Roster
from zetcd.messages.cluster import AlarmMember, AlarmType

#: A store has enough free space if it uses less than this percentage of its quota. The margin prevents the alarm from
#: being raised again immediately.
DISARM_PERCENT: Final = 80
#: How long every store must have had enough free space before the alarm is cleared.
WAIT_SECONDS_MIN: Final = 5.0
#: Maximum delay before the alarm is cleared. The delay doubles with each attempt, and is reset after this long without
#: an alarm.
WAIT_SECONDS_MAX: Final = 600.0
_NEVER: Final = float("inf")


def nospace_alarms(roster: Roster) -> tuple[AlarmMember, ...]:
    """Return the active NOSPACE alarms."""
    return tuple(each for each in roster.alarms if each.alarm is AlarmType.NOSPACE)


def percent_used(member: MemberHealth) -> int:
    """Return a member's quota usage as a percentage, or 0 if the member has no quota or has not reported."""
    return (member.store_bytes or 0) * 100 // member.quota_bytes if member.quota_bytes else 0


def refusal_of(member: MemberHealth, roster: Roster) -> str:
    """Return the reason why a member's store is rejecting puts, or an empty string.

    The store file can be full even when usage is far below the quota.
    """
    report = roster.reports.get(member.id)
    failures = () if report is None else report.condition.write_failures
    return next((each.detail for each in failures if each.cause == Cause.QUOTA), "")


def members_without_space(roster: Roster) -> list[MemberHealth]:
    """Return the members that are not known to have enough free space, excluding any that have never started."""
    return [
        each
        for each in roster.members
        if each.state is not MemberState.UNSTARTED and not _has_free_space(each, roster)
    ]


def _has_free_space(member: MemberHealth, roster: Roster) -> bool:
    is_known = member.answers and bool(member.store_bytes)
    return is_known and percent_used(member) < DISARM_PERCENT and not refusal_of(member, roster)


class AutoDisarm:
    """Clears the NOSPACE alarm once all members have had enough free space for a while.

    The delay increases each time the alarm recurs.
    """

    def __init__(self) -> None:
        self._wait_seconds = WAIT_SECONDS_MIN
        self._last_on_at = -_NEVER
        self._has_space_since = _NEVER

    def due(self, roster: Roster, now: float) -> tuple[AlarmMember, ...]:
        """Return the alarms that should be cleared, based on the member's current view of the cluster."""
        alarms = nospace_alarms(roster)
        if not alarms:
            if self._has_space_since < self._last_on_at:
                # The alarm was cleared before the delay expired, usually because another member disarmed it first.
                self._back_off(now)
            self._has_space_since = _NEVER
            return ()
        if now - self._last_on_at >= WAIT_SECONDS_MAX:
            self._wait_seconds = WAIT_SECONDS_MIN
        self._last_on_at = now
        if not roster.has_quorum or members_without_space(roster):
            self._has_space_since = _NEVER
            return ()
        self._has_space_since = min(self._has_space_since, now)
        if now - self._has_space_since < self._wait_seconds:
            return ()
        self._back_off(now)
        return alarms

    def _back_off(self, now: float) -> None:
        """Double the delay and restart the timer.

        The disarm proposal may be lost, or the alarm may be raised again before this member sees that it was cleared.
        """
        self._wait_seconds = min(2 * self._wait_seconds, WAIT_SECONDS_MAX)
        self._has_space_since = now
