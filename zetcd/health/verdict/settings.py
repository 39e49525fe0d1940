"""Findings about settings that differ between members, and about files that a member has not loaded yet."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names
from zetcd.messages.health import Setting
from zetcd.messages.request_text import printable

#: The start of the finding's text. The rest is hidden from anonymous callers, because it could show a weak member.
DIFFERENT: Final = "The members' settings differ"
_HOW: Final = 'See "Change a setting" in `zetcd manual operations`.'


def setting_findings(roster: Roster) -> Iterator[Finding]:
    """Yield the notes about the members' settings. A member that reports none is left out."""
    conditions = {
        each: roster.reports[each.id].condition
        for each in roster.members
        if each.id in roster.reports
    }
    known = {
        member: {each.name: each for each in condition.settings}
        for member, condition in conditions.items()
        if condition.settings is not None
    }
    # The sections come last, because some of their defaults follow from a top-level setting.
    names = sorted({name for each in known.values() for name in each}, key=lambda x: ("." in x, x))
    if differences := [text for name in names if (text := _difference(name, known))]:
        text = f"{DIFFERENT}: {'; '.join(differences)}."
        step = Step(
            f"Unless a change is being rolled out, give all members the same values. {_HOW}"
        )
        ids = tuple(each.id for each in known)
        yield Finding(codes.SETTINGS_DIFFER, Severity.NOTE, text, (step,), ids)
    if changed := [member for member, each in conditions.items() if each.has_changed_file]:
        text = (
            f"The configuration file on {join_names(changed)} has changed since the member started."
        )
        step = Step(
            "The member reads it at its next start, which fails if the file is invalid, so run "
            f"`zetcd config check` on it first. {_HOW}"
        )
        ids = tuple(each.id for each in changed)
        yield Finding(codes.CONFIGURATION_CHANGED, Severity.NOTE, text, (step,), ids)


def _difference(name: str, known: Mapping[MemberHealth, Mapping[str, Setting]]) -> str:
    """Describe each value of a setting, or return "" if all members have the same."""
    default = next(each[name].default for each in known.values() if name in each)
    holders: dict[str, list[MemberHealth]] = {}
    for member, settings in known.items():
        holders.setdefault(settings[name].value if name in settings else default, []).append(member)
    values = [f"{printable(value)} on {join_names(each)}" for value, each in holders.items()]
    return f"{printable(name)} is {', but '.join(values)}" if len(values) > 1 else ""
