"""Detects damaged revocation lists, and certificates that are no longer signed by the authority that others trust.

During a planned CA rotation, the ``trusted-ca-file`` temporarily lists both the old and the new authority.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import label
from zetcd.messages.request_text import printable
from zetcd.messages.state import Chain

#: The file in the data directory that records which certificates have previously been verified against their
#: ``trusted-ca-file``.
AUTHORITIES_NAME: Final = "authorities.json"


def is_continued(before: Chain, now: Chain) -> bool:
    """Return whether clients and peers that accepted the previous certificate should also accept the current one."""
    if not before.anchors:
        return bool(now.anchors) or now.issuer == before.issuer
    has_overlap = now.anchors & before.trusted or before.anchors & now.trusted
    return bool(now.anchors and has_overlap)


def authority_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a warning for each member whose certificate was issued by an unexpected authority."""
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is None or not report.condition.changed_authorities:
            continue
        name, uses = label(member), printable(", ".join(report.condition.changed_authorities))
        text = (
            f"A certificate on {name} ({uses}) no longer chains to its previous certificate authority. Clients "
            "and members that trust only that authority cannot connect."
        )
        steps = (
            Step(
                "Restore the previous certificate files, or have the previous authority issue a new certificate."
            ),
            Step(
                f"If the change is intentional, remove {AUTHORITIES_NAME} (if present) from the data directory "
                f"on {name}, and restart the member."
            ),
        )
        yield Finding(
            codes.CERTIFICATE_AUTHORITY_CHANGED, Severity.WARNING, text, steps, (member.id,)
        )


def revocation_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a warning for each damaged ``client-crl-file``."""
    for member in roster.members:
        report = roster.reports.get(member.id)
        for listener in report.condition.damaged_revocation_lists if report else ():
            text = (
                f"The client-crl-file in [{printable(listener)}-transport-security] on {label(member)} is damaged, "
                "so the member may miss new revocations. After a start with this file, it refuses all certificates."
            )
            step = Step("Replace the file with an intact copy. The member needs no restart.")
            yield Finding(
                codes.REVOCATION_LIST_DAMAGED, Severity.WARNING, text, (step,), (member.id,)
            )
