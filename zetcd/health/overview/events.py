"""Compares a member's successive views of its cluster, and describes each change as an event."""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.health.overview import Event
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView
from zetcd.messages.request_text import printable

EVENTS_MAX: Final = 50
#: A peer is reported as unresponsive only after it has been silent for this long. A shorter silence can be caused by a
#: restart of this member's own raft actor.
_SILENT_SECONDS: Final = 3


class Events:
    """The most recent events that a member has observed."""

    def __init__(self, name: str, now: int) -> None:
        self._events = deque([Event(now, f"{printable(name)} started.")], EVENTS_MAX)
        self._members: tuple[Member, ...] = ()
        self._term = 0
        self._alarms: list[str] = []
        #: The time at which each unresponsive member stopped responding, or None if the outage has already been
        #: reported.
        self._silent: dict[int, int | None] = {}
        self._restarts: dict[int, tuple[tuple[str, int], ...]] = {}

    def newest_first(self) -> tuple[Event, ...]:
        return tuple(sorted(self._events, key=lambda each: each.time)[::-1])

    def record_view(self, view: ClusterView, now: int) -> None:
        """Record the member's latest view of the cluster, and add an event for each change."""
        if not view.members:
            return
        if view.members != self._members:
            self._record_members(view.members, now)
        own = view.own
        if own.leader and own.term != self._term:
            self._term = own.term
            self._add(now, f"{self._name(own.leader)} is the leader for term {own.term}.")
        if own.condition.alarms or self._alarms:
            self._record_alarms(sorted({each.alarm.name for each in own.condition.alarms}), now)
        self._record_silence(view, now)
        for report in (own, *view.reports):
            if report.condition.restarts != self._restarts.get(report.id):
                self._record_restarts(report.id, report.condition.restarts, now)

    def _add(self, now: int, text: str) -> None:
        self._events.append(Event(now, text))

    def _name(self, number: int) -> str:
        name = next((each.name for each in self._members if each.id == number), "")
        return printable(name) or f"{number:x}"

    def _record_members(self, members: tuple[Member, ...], now: int) -> None:
        before = {each.id: each for each in self._members}
        for number in sorted(before.keys() - {each.id for each in members}):
            self._add(now, f"{self._name(number)} was removed.")
            self._silent.pop(number, None)
            self._restarts.pop(number, None)
        self._members = members
        for member in members if before else ():
            if member.id not in before:
                role = " as a learner" if member.is_learner else ""
                self._add(now, f"{self._name(member.id)} was added{role}.")
            elif before[member.id].is_learner and not member.is_learner:
                self._add(now, f"{self._name(member.id)} was promoted.")

    def _record_alarms(self, alarms: list[str], now: int) -> None:
        for name in sorted({*alarms} ^ {*self._alarms}):
            self._add(now, f"The {name} alarm is now {'on' if name in alarms else 'off'}.")
        self._alarms = alarms

    def _record_silence(self, view: ClusterView, now: int) -> None:
        heard = {view.own.id, *view.reached, *(each.id for each in view.reports)}
        for member in view.members:
            if member.id in heard:
                if self._silent.pop(member.id, now) is None:
                    self._add(now, f"{self._name(member.id)} is responding again.")
            elif member.name:
                since = self._silent.setdefault(member.id, now)
                if since is not None and now - since >= _SILENT_SECONDS:
                    self._silent[member.id] = None
                    self._add(since, f"{self._name(member.id)} stopped responding.")

    def _record_restarts(
        self, number: int, restarts: tuple[tuple[str, int], ...], now: int
    ) -> None:
        # Ignore the restarts in a member's first report, because they may have happened minutes ago.
        before = dict(self._restarts.get(number, restarts))
        self._restarts[number] = restarts
        for actor, count in restarts:
            if count > before.get(actor, 0):
                self._add(now, f"The {printable(actor)} process on {self._name(number)} restarted.")
