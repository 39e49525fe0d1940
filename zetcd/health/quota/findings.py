"""Findings about a store that is filling up or full, with advice that depends on the cause.

The findings never include key names, because the verdict is logged and is available without credentials. The suggested
commands do not delete keys, and they discard history only if doing so frees space.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.health.quota.disarm import (
    DISARM_PERCENT,
    members_without_space,
    nospace_alarms,
    percent_used,
    refusal_of,
)
from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names, label, mebibytes, pluralize
from zetcd.messages.cluster import AlarmType
from zetcd.messages.health import StoreSpace
from zetcd.messages.request_text import printable
from zetcd.messages.top import StorePressure

#: The codes of the findings about store space.
SPACE_CODES: Final = (codes.ALARM_NOSPACE, codes.SPACE_LOW)
#: Compaction is suggested only if it would free at least this percentage of the quota. Disarming the alarm is suggested
#: only if at least the same percentage is free.
_RECLAIMABLE_PERCENT_MIN: Final = 5

_TOP: Final = Step("See which clients are writing the most, and how to limit them:", "zetcdctl top")
_DU: Final = Step("See which prefixes use the most space:", "zetcdctl du")
_DELETE: Final = Step(
    "Delete keys that you no longer need (zetcdctl del --prefix PREFIX), or raise quota-backend-bytes."
)
_RECHECK: Final = Step("Wait a few seconds, then check for remaining problems:", "zetcdctl status")
_DISARM: Final = "zetcdctl alarm disarm"
_COMPACT: Final = "zetcdctl compaction --physical current"


def space_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a finding if the NOSPACE alarm is active or the store is filling up. The alarm takes precedence."""
    if nospace_alarms(roster):
        yield _alarm(roster)
        return
    filling = [each for each in roster.members if _space_of(each, roster).full_seconds is not None]
    low = [
        each for each in roster.members if each in filling or percent_used(each) >= DISARM_PERCENT
    ]
    if low:
        first = min(
            filling, key=lambda each: _space_of(each, roster).full_seconds or 0, default=None
        )
        member = first or max(low, key=percent_used)
        space = _space_of(member, roster)
        text = _join_sentences(_usage(member, space), _growth(space))
        ids = tuple(each.id for each in low)
        yield Finding(codes.SPACE_LOW, Severity.WARNING, text, _prevention(member, space), ids)


def pressure_of(roster: Roster) -> StorePressure | None:
    """Return the store usage data needed for the advice in ``top``, or None if there are no space findings."""
    if not roster.members or not any(space_findings(roster)):
        return None
    largest = max(each.store_bytes or 0 for each in roster.members)
    return StorePressure(largest, is_full=bool(nospace_alarms(roster)))


def _space_of(member: MemberHealth, roster: Roster) -> StoreSpace:
    report = roster.reports.get(member.id)
    return StoreSpace() if report is None else report.condition.space


# --- descriptions -----------------------------------------------------------------------------------


def _join_sentences(*sentences: str) -> str:
    return " ".join(filter(None, sentences))


def _usage(member: MemberHealth, space: StoreSpace) -> str:
    text = f"The store on {label(member)} is using {percent_used(member)} % of its quota"
    if space.live_bytes is None:
        return f"{text}."
    history = _history_bytes(member, space)
    live = (member.store_bytes or 0) - history
    return f"{text}: about {mebibytes(live)} for live keys and {mebibytes(history)} for history."


def _history_bytes(member: MemberHealth, space: StoreSpace) -> int:
    return 0 if space.live_bytes is None else max(0, (member.store_bytes or 0) - space.live_bytes)


def _growth(space: StoreSpace) -> str:
    if space.full_seconds is None:
        return ""
    live, history = space.live_bytes_per_hour, space.history_bytes_per_hour
    minutes = max(1, round(space.full_seconds / 60))
    hours = pluralize(round(minutes / 60), "hour", "hours")
    left = hours if minutes >= 2 * 60 else pluralize(minutes, "minute", "minutes")
    what = "Live data is growing" if live >= history else "History is growing"
    return (
        f"{what}. At {mebibytes(live + history)} per hour, the store will be full in about {left}."
    )


# --- advice -----------------------------------------------------------------------------------------


def _prevention(member: MemberHealth, space: StoreSpace) -> tuple[Step, ...]:
    """Return the preventive steps to take while writes still work."""
    if space.full_seconds is not None:
        is_history = space.history_bytes_per_hour > space.live_bytes_per_hour
    else:
        is_history = _compaction_frees_space(member, space) and _is_worth_compacting(member, space)
    if not is_history:
        return (_TOP, _DU, _DELETE, _RECHECK)
    return (_TOP, _DU, _retention(space), _compaction("If you need space right away, discard"))


def _compaction_frees_space(member: MemberHealth, space: StoreSpace) -> bool:
    live = space.live_bytes
    return live is not None and live * 100 < DISARM_PERCENT * (member.quota_bytes or 0)


def _is_worth_compacting(member: MemberHealth, space: StoreSpace) -> bool:
    return _history_bytes(member, space) * 100 >= _RECLAIMABLE_PERCENT_MIN * (
        member.quota_bytes or 0
    )


def _retention(space: StoreSpace) -> Step:
    if space.compacts:
        return Step("Shorten auto-compaction-retention, or raise quota-backend-bytes.")
    return Step(
        "Set auto-compaction-retention on every member, unless your clients run compactions themselves."
    )


def _compaction(beginning: str) -> Step:
    return Step(
        f"{beginning} the history of all keys (this cancels any watches that have fallen behind):",
        _COMPACT,
    )


def _alarm(roster: Roster) -> Finding:
    member = max(roster.members, key=percent_used)
    space = _space_of(member, roster)
    refusing = next((each for each in roster.members if refusal_of(each, roster)), None)
    if percent_used(member) >= DISARM_PERCENT:
        text = _join_sentences("The NOSPACE alarm is active.", _usage(member, space))
        steps = _recovery(member, space, roster)
    elif refusing is not None:
        reason = printable(refusal_of(refusing, roster))
        text = f"The NOSPACE alarm is active. The store on {label(refusing)} is full ({reason})."
        steps = (
            Step("Once the store has free space, check for remaining problems:", _RECHECK.command),
        )
    else:
        text = "The NOSPACE alarm is active, although there is free space on every member that reports its store size."
        steps = _disarm_step(roster)
    # Disarming would also clear CORRUPT, and nothing can be deleted while that alarm is active.
    is_corrupt = any(each.alarm is AlarmType.CORRUPT for each in roster.alarms)
    is_possible = roster.has_quorum and not is_corrupt
    return Finding(codes.ALARM_NOSPACE, Severity.CRITICAL, text, steps if is_possible else ())


def _has_auto_disarm(roster: Roster) -> bool:
    return any(each.condition.space.disarms for each in roster.reports.values())


def _disarm_step(roster: Roster) -> tuple[Step, ...]:
    """Return the step for clearing the alarm once space has been freed."""
    if not _has_auto_disarm(roster):
        return (Step("Disarm the alarm:", _DISARM),)
    if unknown := members_without_space(roster):
        text = f"The alarm will remain active until the store size of {join_names(unknown)} is known. To disarm it now:"
        return (Step(text, _DISARM),)
    return (
        Step(
            "The alarm will clear automatically after a delay, which increases each time the alarm recurs. To "
            "disarm it now:",
            _DISARM,
        ),
    )


def _recovery(member: MemberHealth, space: StoreSpace, roster: Roster) -> tuple[Step, ...]:
    """Return the recovery steps to take when the fullest store has no free space."""
    steps = [_TOP, _DU]
    if space.live_bytes is None:
        # The live data has not been measured yet, or the member's version does not measure it.
        steps += [_DELETE, _compaction("If zetcdctl du shows a lot of history, discard")]
    elif _compaction_frees_space(member, space):
        steps += [_compaction("Compaction will free up space. Discard"), _retention(space)]
    else:
        steps.append(Step(f"Live keys take up most of the quota. {_DELETE.text}"))
        if _is_worth_compacting(member, space):
            steps.append(_compaction("To free a little space, discard"))
    if percent_used(member) <= 100 - 2 * _RECLAIMABLE_PERCENT_MIN:
        steps.append(Step("To let writes use the remaining space, disarm the alarm:", _DISARM))
    if _has_auto_disarm(roster) and all(each.answers for each in members_without_space(roster)):
        steps.append(
            Step(
                f"The alarm will clear automatically once every member is below {DISARM_PERCENT} % of its quota."
            )
        )
    return (*steps, _RECHECK)
