"""Findings about clock skew, and about round-trip times that are too long for the election timeout."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import label

#: The amount of clock skew at which etcd logs a warning.
CLOCK_NOTE_MS: Final = 1_000
#: The amount of clock skew that starts to affect newly issued certificates and backup timestamps.
_CLOCK_WARNING_MS: Final = 60_000
#: The recommended election timeout, as a multiple of the round-trip time. An election takes two round trips. A ratio
#: below `_TRIPS_NOTE` produces a note, and a ratio below `_TRIPS_WARNING` produces a warning.
_TRIPS_ADVISED: Final = 10
_TRIPS_NOTE: Final = 5
_TRIPS_WARNING: Final = 3
_ELECTION_MS_MAX: Final = 50_000


def network_findings(roster: Roster) -> Iterator[Finding]:
    """Yield findings based on the clock offsets and round-trip times that the members have measured."""
    yield from _clocks(roster)
    yield from _round_trips(roster)


def _clocks(roster: Roster) -> Iterator[Finding]:
    """Compare each member's clock with the median, so that a member can also detect that its own clock is wrong."""
    ahead = {f"{each.id:x}": each.clock_ahead_ms for each in roster.own.distances}
    ahead[f"{roster.own.id:x}"] = 0
    members = [each for each in roster.members if each.id in ahead]
    members.sort(key=lambda each: ahead[each.id])
    for member in members:
        middle = members[(len(members) - 1) // 2]
        difference = ahead[member.id] - ahead[middle.id]
        if abs(difference) < CLOCK_NOTE_MS:
            continue
        text = (
            f"The clock on {label(member)} is {abs(difference) / 1000:,.0f} s "
            f"{'ahead of' if difference > 0 else 'behind'} the clock on {label(middle)}."
        )
        step = Step("Check that the clock is synchronized on both machines:", "timedatectl")
        severity = Severity.WARNING if abs(difference) >= _CLOCK_WARNING_MS else Severity.NOTE
        yield Finding(codes.CLOCK_OFF, severity, text, (step,), (member.id,))


def _round_trips(roster: Roster) -> Iterator[Finding]:
    """Report the pair of voters whose round trip is longest relative to the election timeout."""
    voters = {each.id: each for each in roster.voters}
    found = [
        (report.election_ms / each.round_trip_ms, each.round_trip_ms, one, f"{each.id:x}")
        for one, report in roster.reports.items()
        for each in report.distances
        if each.round_trip_ms > 0 and one in voters and f"{each.id:x}" in voters
    ]
    if not found or min(found)[0] >= _TRIPS_NOTE:
        return
    trips, round_trip_ms, one, other = min(found)
    text = (
        f"A round trip between {label(voters[one])} and {label(voters[other])} takes {round_trip_ms} ms, "
        f"which is too long for an election-timeout of {roster.reports[one].election_ms} ms."
    )
    advised = min(math.ceil(round_trip_ms * _TRIPS_ADVISED / 500) * 500, _ELECTION_MS_MAX)
    step = Step(
        f"Unless the network is overloaded, set election-timeout to {advised} and heartbeat-interval to "
        f"{advised // _TRIPS_ADVISED} on every member, and restart the members one at a time."
    )
    severity = Severity.WARNING if trips < _TRIPS_WARNING else Severity.NOTE
    yield Finding(codes.ROUND_TRIP_LONG, severity, text, (step,), tuple(sorted((one, other))))
