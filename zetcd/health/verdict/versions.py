"""Reports members that run other releases."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from zetcd.common.version import PEER_RELEASE_MIN, in_release_order
from zetcd.health.verdict import Finding, Severity, Step, Verdict, codes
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
        action = (
            f"Install {version} on {join_names(refused)}, and restart {'them' if refused[1:] else 'it'}."
            if roster.has_quorum
            else f"Stop all members, install {version} on each, and start them. Writes pause meanwhile."
        )
        step = Step(f'{action} See "From an older release" in `zetcd manual upgrade`.')
        severity = Severity.WARNING if roster.has_quorum else Severity.CRITICAL
        yield Finding(codes.MEMBER_TOO_OLD, severity, text, (step,), tuple(e.id for e in refused))


def with_refusals(best: Verdict, verdicts: Sequence[Verdict]) -> Verdict:
    """Explain the members that ``best`` takes for missing, if its own member is too old for them to talk to."""
    refusals = {
        verdict.seen_by: each
        for verdict in verdicts
        for each in verdict.findings
        if each.code == codes.MEMBER_TOO_OLD and best.seen_by in each.members
    }
    if not refusals:
        return best
    others = (
        each
        for each in best.findings
        if each.code != codes.MEMBER_MISSING or refusals.keys().isdisjoint(each.members)
    )
    return replace(best, findings=(next(iter(refusals.values())), *others))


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
