"""Findings about ongoing, completed and abandoned repairs of damaged files."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.verdict.service import READ_LOG
from zetcd.health.words import argument, join_names, label, pluralize
from zetcd.messages.cluster import AlarmType
from zetcd.messages.damage import Part
from zetcd.messages.health import MemberReport
from zetcd.messages.request_text import printable

REPAIRING: Final = codes.MEMBER_REPAIRING
_RUNBOOK: Final = '"Damaged data" in `zetcd manual troubleshooting`'
_SHARED_DAMAGE: Final = '"Damage in every member" in `zetcd manual upgrade`'


def is_repairing(member: MemberHealth, roster: Roster) -> bool:
    """Return whether a member reports a repair in progress."""
    report = roster.reports.get(member.id)
    return report is not None and bool(report.condition.repair.part)


def has_no_store(roster: Roster) -> bool:
    """Return whether a voter is waiting for a snapshot that no reachable voter can provide."""
    reports = [roster.reports.get(each.id) for each in roster.voters if each.answers]
    others = [each for each in reports if not (each and each.condition.repair.wants_snapshot)]
    return len(others) < len(reports) and all(each and each.is_recovering for each in others)


def without_members(own: MemberReport) -> str:
    """Explain why a member has not been able to load the member list from its store."""
    name, part = printable(own.name), printable(own.condition.repair.part)
    if not part:
        return f"{name} is starting and does not have the member list yet."
    if part == Part.LOG:
        return (
            f"{name} cannot use its log, which is damaged. It will keep the log until a leader can provide a "
            f"replacement. Start any members that are down. If no member is serving clients, follow {_RUNBOOK}."
        )
    return (
        f"{name} is repairing its damaged {part} and does not have the member list. If no member is serving "
        f"clients, follow {_RUNBOOK}."
    )


def repair_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a finding for each member that has recently detected damage."""
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is None:
            if not member.answers and member.id in roster.at_damage_limit:
                yield _abandoned_finding(member, roster)
        elif report.condition.repair.part:
            yield _repairing_finding(member, report, roster)
        elif report.condition.repair.repaired:
            yield _repaired_finding(member, report)


def _repairing_finding(member: MemberHealth, report: MemberReport, roster: Roster) -> Finding:
    name, repair = label(member), report.condition.repair
    text = (
        f"{name} is repairing its damaged {printable(repair.part)} and will not serve requests until it has "
        "finished."
    )
    if not _has_source(report, roster):
        runbook = _SHARED_DAMAGE if has_no_store(roster) else _RUNBOOK
        steps = (
            Step("Start any members that are down, because one of them may have intact files."),
            Step(
                f"Keep all data directories. If there are no other members to start, follow {runbook}."
            ),
        )
        text += " The repair requires data from another member, but there is no leader that can provide it."
        return Finding(REPAIRING, Severity.CRITICAL, text, steps, (member.id,))
    if repair.wants_snapshot and repair.is_log_suspect:
        if way_out := _way_out(member, roster):
            text += (
                " The repair is stuck. It needs a snapshot that a majority has confirmed, but too many members are "
                "themselves waiting for a confirmation."
            )
            return Finding(REPAIRING, Severity.WARNING, text, way_out, (member.id,))
        text += " It fetches a snapshot once a majority of the members have confirmed the leader's data."
    elif repair.wants_snapshot:
        text += " It is fetching a snapshot from the leader."
    elif report.is_recovering:
        behind = f", {pluralize(member.lag, 'entry', 'entries')} behind" if member.lag else ""
        text += f" It is fetching the leader's log{behind}, and cannot vote until it has caught up."
    elif report.serves_from:
        text += f" It has applied {min(report.applied, report.serves_from)} of {report.serves_from} entries."
    steps = (
        Step("Wait for the repair to finish, and do not stop any other member in the meantime."),
        Step(f"Check the log on {name} to see what was damaged:", READ_LOG),
    )
    return Finding(REPAIRING, Severity.WARNING, text, steps, (member.id,))


def _way_out(member: MemberHealth, roster: Roster) -> tuple[Step, ...]:
    """Return the steps that end a wait for a confirmed snapshot, or none if it can end by itself.

    A member that waits has no digest, and a copy counts only after a majority or all voters have agreed with it.
    """
    reports = roster.reports
    repairs = {e: reports[e.id].condition.repair for e in roster.voters if e.id in reports}
    waiting = [
        e for e, repair in repairs.items() if repair.wants_snapshot and repair.is_log_suspect
    ]
    copies = [e for e, repair in repairs.items() if repair.is_copy and e not in waiting]
    with_store = len(roster.voters) - len(waiting)
    if with_store - len(copies) >= roster.quorum:
        return ()
    if any(each.alarm is AlarmType.CORRUPT for each in roster.alarms):
        # The members differ, so a copy must not outvote the intact one.
        return (Step('Follow "Members that differ" in `zetcd manual troubleshooting`.'),)
    more = Step('See "A stuck repair" in `zetcd manual troubleshooting`.')
    if with_store >= roster.quorum:
        text = (
            f"To accept the leader's data, run this on {join_names(copies)}. It removes only an empty marker file, "
            "and needs no restart:"
        )
        return Step(text, "rm DATA_DIR/member/snap/copied-*"), more
    if member != waiting[0] or not all(each.votes for each in roster.voters):
        return Step("Change only one member at a time, and only while all members vote."), more
    text = (
        f"To accept the leader's data, stop {label(member)}, move its data directory and any separate wal-dir aside, "
        "and start it again. Leave the other members running."
    )
    return Step(text), more


def _has_source(report: MemberReport, roster: Roster) -> bool:
    if not report.is_recovering and not report.condition.repair.wants_snapshot:
        return True
    lead = roster.leader_report
    return roster.leader is not None and (lead is None or not lead.condition.repair.wants_snapshot)


def _repaired_finding(member: MemberHealth, report: MemberReport) -> Finding:
    name, repair = label(member), report.condition.repair
    parts = printable(", ".join(sorted(set(repair.repaired))))
    times = pluralize(len(repair.repaired), "time", "times")
    text = f"{name} has repaired damaged files {times} in the last 24 hours: {parts}."
    if repair.is_at_limit:
        text += " If it detects any further damage, it will give up and shut down."
    step = Step(
        f"Check the disk and memory on {name}. The member's log shows what was damaged:", READ_LOG
    )
    severity = Severity.WARNING if repair.is_at_limit else Severity.NOTE
    return Finding(codes.MEMBER_REPAIRED, severity, text, (step,), (member.id,))


def _abandoned_finding(member: MemberHealth, roster: Roster) -> Finding:
    name = label(member)
    text = f"{name} has probably shut down after repeated data corruption. Its disk or memory may be faulty."
    steps = [Step("Check its log to see whether it gave up on repairs:", READ_LOG)]
    if roster.has_quorum:
        command = f"zetcdctl member replace {argument(member, roster.members)}"
        steps.append(Step("If the member gave up on repairs, move it to another machine:", command))
    return Finding(codes.MEMBER_GAVE_UP, Severity.WARNING, text, tuple(steps), (member.id,))
