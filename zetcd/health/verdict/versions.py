"""Reports members that run other releases."""

from __future__ import annotations

from collections.abc import Iterator

from zetcd.common.version import PEER_RELEASE_MIN, in_release_order
from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names
from zetcd.messages.request_text import printable


def too_old_findings(roster: Roster) -> Iterator[Finding]:
    """Report the members that are refused because of their release."""
    refused = roster.too_old
    if refused:
        version = printable(roster.own.version)
        text = (
            f"{join_names(refused)} {'runs' if len(refused) == 1 else 'run'} a release before {PEER_RELEASE_MIN}, "
            f"which cannot share a cluster with {version}. No data is lost."
        )
        step = Step(
            f"Stop each member that runs the old release, install {version}, and start it again. "
            'See "From an older release" in `zetcd manual upgrade`.'
        )
        severity = Severity.WARNING if roster.has_quorum else Severity.CRITICAL
        yield Finding(codes.MEMBER_TOO_OLD, severity, text, (step,), tuple(e.id for e in refused))


def version_findings(roster: Roster) -> Iterator[Finding]:
    """Report members that send no health reports, and members whose versions differ."""
    silent = [each for each in roster.members if each.answers and each.id not in roster.reports]
    if silent:
        text = f"No health report has been received from {join_names(silent)}."
        if roster.leader in silent:
            text += " Lagging members cannot be detected without the leader's report."
        yield Finding(codes.NO_REPORT, Severity.NOTE, text, (), tuple(each.id for each in silent))
    versions = in_release_order(
        {e.version for e in roster.members if e.answers and not e.is_version_assumed} - {""}
    )
    if len(versions) > 1:
        text = f"The members are running different versions: {printable(', '.join(versions))}."
        yield Finding(codes.MIXED_VERSIONS, Severity.NOTE, text)
