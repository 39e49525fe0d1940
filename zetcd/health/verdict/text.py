"""Formats a health verdict as text: a summary, a member table, and the findings with their suggested steps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from zetcd.health.verdict import Finding, MemberHealth, MemberState, Verdict
from zetcd.health.words import mebibytes
from zetcd.messages.request_text import printable

_COLUMNS: Final = ("NAME", "ID", "ROLE", "STATE", "VERSION", "LAG", "STORE", "CERTIFICATE EXPIRES")
_NOT_KNOWN: Final = "-"


def verdict_text(verdict: Verdict) -> str:
    """Format a verdict as the output of ``zetcd status`` and ``zetcdctl status``."""
    parts = [[verdict.summary]]
    if verdict.members:
        has_leader = any(each.is_leader for each in verdict.members)
        rows = [_row(each, has_leader=has_leader) for each in verdict.members]
        parts.append(table([_COLUMNS, *rows]))
    if verdict.compared_at:
        parts.append(
            [f"The members' data was last verified to be identical at {verdict.compared_at}."]
        )
    parts += [list(_finding_lines(each)) for each in verdict.findings]
    # Sanitize every line, because the verdict may have come over the network.
    return "\n\n".join("\n".join(map(printable, lines)) for lines in parts) + "\n"


def _row(member: MemberHealth, *, has_leader: bool) -> tuple[str, ...]:
    role = "leader" if member.is_leader else "learner" if member.is_learner else "voter"
    expires = min((each.expires for each in member.certificates), default=_NOT_KNOWN)
    return (
        printable(member.name) or _NOT_KNOWN,
        member.id,
        role,
        # Earlier releases could not decode a new state, so only the table has this one.
        "leaderless" if member.state is MemberState.OK and not has_leader else member.state,
        _NOT_KNOWN if member.is_version_assumed else printable(member.version) or _NOT_KNOWN,
        _NOT_KNOWN if member.lag is None else str(member.lag),
        _store(member),
        expires.partition("T")[0],
    )


def _store(member: MemberHealth) -> str:
    if not member.store_bytes:
        return _NOT_KNOWN
    size = mebibytes(member.store_bytes)
    if not member.quota_bytes:
        return size
    return f"{size} ({member.store_bytes * 100 // member.quota_bytes} %)"


def table(rows: Sequence[Sequence[str]]) -> list[str]:
    """Format rows as lines of text with aligned columns."""
    widths = [max(map(len, cells)) for cells in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]


def _finding_lines(finding: Finding) -> Iterator[str]:
    yield f"{finding.severity.capitalize()}: {finding.text}"
    for text, steps in groupby(finding.steps, key=lambda step: step.text):
        yield f"  {text}"
        yield from (f"      {step.command}" for step in steps if step.command)
