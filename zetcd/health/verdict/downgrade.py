"""Reports whether the cluster is ready for a downgrade, and if not, why."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.common.version import LOG_VERSION_PREVIOUS, first_release_with, minor_of
from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names, label
from zetcd.messages.request_text import printable

#: Codes for the downgrade findings.
READY: Final = codes.DOWNGRADE_READY
WAITING: Final = codes.DOWNGRADE_WAITING
_TARGET: Final = first_release_with(LOG_VERSION_PREVIOUS)


def downgrade_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a finding if the reporting member is aware of a downgrade in progress."""
    own = roster.own.downgrade
    if own is None:
        return
    steps = (_cancel_step(roster),)
    waits = {each.id: why for each in roster.members if (why := _wait(each, roster, own.index))}
    if waits:
        text = f"The cluster is not ready to downgrade to {_TARGET}: {'; '.join(waits.values())}."
        yield Finding(WAITING, Severity.NOTE, text, steps, tuple(waits))
    else:
        text = f"All members and their archives are ready for the downgrade to {_TARGET}."
        yield Finding(READY, Severity.NOTE, text, steps)


def _cancel_step(roster: Roster) -> Step:
    """Return the step for staying on this release. A downgrade cannot be canceled once a member has rolled back."""
    back = [
        each
        for each in roster.members
        if each.version and minor_of(each.version) == minor_of(_TARGET)
    ]
    if back:
        return Step(f"To stay on this release, upgrade {join_names(back)} again.")
    return Step("To stay on this release, cancel the downgrade:", "zetcdctl downgrade cancel")


def _wait(member: MemberHealth, roster: Roster, index: int) -> str:
    """Return the reason why a member is not ready for the downgrade at ``index``, or an empty string if it is."""
    report = roster.reports.get(member.id)
    if report is None:
        return f"{label(member)} is not responding"
    if minor_of(report.version) == minor_of(_TARGET):
        return ""
    if report.downgrade is None or report.downgrade.index != index:
        return f"{label(member)} has not started preparing"
    waits_for = printable(report.downgrade.waits_for)
    return f"{label(member)} is waiting for {waits_for}" if waits_for else ""
