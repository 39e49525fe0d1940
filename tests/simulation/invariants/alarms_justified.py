"""Checks that no corruption alarm is raised while all members have the same history."""

from __future__ import annotations

from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.core.apply import Applier
from zetcd.messages.cluster import AlarmType


class AlarmsJustified(Invariant):
    """Checks that no store has a CORRUPT alarm.

    The other invariants rule out real corruption, so any such alarm is a false positive.
    """

    def applied(self, node: Observed, applier: Applier) -> None:
        found = [each for each in applier.alarms.list_alarms() if each.alarm == AlarmType.CORRUPT]
        require(not found, "alarms justified", f"{node.name} has {found}")
