"""Findings about the write failures and backup problems that members have observed."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from enum import StrEnum
from typing import Final

from msgspec.structs import replace

from zetcd.health.verdict import Finding, MemberHealth, MemberState, Severity, Step, codes
from zetcd.health.verdict.rivalry import rivalry_finding
from zetcd.health.verdict.roster import Roster
from zetcd.health.verdict.service import READ_LOG, RESTART_ARCHIVER
from zetcd.health.words import join_names, label, timestamp
from zetcd.messages.health import ArchiveCondition, MemberReport, WriteFailure
from zetcd.messages.request_text import printable

#: The keys that `zetcd status` uses to report why a gateway's clients cannot write.
CAUSE_FACT: Final = "writes_fail"
DETAIL_FACT: Final = "writes_fail_detail"
BACKUP_DISPUTED: Final = codes.BACKUP_DISPUTED
_REPAIR: Final = "zetcd rotate archive"
_END: Final = "zetcd backup end CONFIG_FILE"


class Cause(StrEnum):
    """A reason why a gateway's clients cannot write. The value is used as the finding code."""

    AUDIT = codes.AUDIT_BLOCKED
    QUOTA = codes.QUOTA_REACHED
    LISTENER = codes.LISTENER_CLOSED
    HELD = codes.CUTOVER_STUCK
    UNKNOWN = codes.WRITES_FAIL


def failures_of(roster: Roster, report: MemberReport) -> list[WriteFailure]:
    """Return a member's write failures, one per cause, omitting those that the cluster's state already explains."""
    by_cause = {each.cause: each for each in reversed(report.condition.write_failures)}
    if roster.alarms:
        by_cause.pop(Cause.QUOTA, None)
    if roster.is_stalled or not roster.has_quorum or len(by_cause) > 1:
        by_cause.pop(Cause.UNKNOWN, None)
    return [by_cause[each] for each in sorted(by_cause)]


def reason_of(failure: WriteFailure) -> str:
    """Return a clause that explains why writes are failing."""
    gateway, detail = printable(failure.gateway), printable(failure.detail)
    reasons: dict[str, str] = {
        Cause.AUDIT: "its audit log is required but cannot be written",
        Cause.QUOTA: f"its store is full ({detail})",
        Cause.LISTENER: f"{gateway} is not accepting new clients ({detail})",
        Cause.HELD: "clients are blocked by an unfinished cutover",
    }
    return reasons.get(failure.cause, f'{gateway} is returning the error "{detail}"')


def failure_findings(roster: Roster) -> Iterator[Finding]:
    """Yield a finding for each cause of write failures.

    Failures on the assessing member are critical, while those on other members are warnings.
    """
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is None:
            continue
        is_slow = member.state is not MemberState.OK or report.condition.long_entry_seconds > 0
        for failure in failures_of(roster, report):
            code = failure.cause if failure.cause in tuple(Cause) else Cause.UNKNOWN
            severity = Severity.CRITICAL if report is roster.own else Severity.WARNING
            text = f"Writes through {label(member)} are failing: {reason_of(failure)}."
            steps = _steps(code, label(member), is_slow=is_slow)
            yield Finding(str(code), severity, text, steps, (member.id,))


def _steps(code: str, name: str, *, is_slow: bool) -> tuple[Step, ...]:
    if code == Cause.AUDIT:
        return (
            Step(f"Check the log on {name} for the cause:", READ_LOG),
            Step(
                "Repair the disk or directory that contains the audit log file (see [audit] in the "
                "configuration). Writes will then resume without a restart."
            ),
        )
    if code == Cause.QUOTA:
        return (Step('See "A full store" in `zetcd manual troubleshooting`.'),)
    if code == Cause.LISTENER:
        return (
            Step(
                f"On the machine running {name}, check the member's processes and their connections:",
                "zetcd status",
            ),
            Step('Then see "Writes fail at one member" in `zetcd manual troubleshooting`.'),
        )
    if code == Cause.HELD:
        return (
            Step('If one cluster is lost, see "After a disaster" in `zetcd manual standby`.'),
            Step(
                "Clients will be unblocked once the standby's replicators are running and can reach both clusters."
            ),
        )
    if is_slow:
        return (Step(f"Use the other members until {name} has caught up."),)
    return (
        Step(f"The cause is unknown. Check the log on {name}:", READ_LOG),
        Step("If writes through the other members succeed, restart this member."),
    )


def archive_folder_of(roster: Roster) -> str:
    """Return the folder that the members' archivers write to, or "" unless they agree."""
    archives = filter(None, (each.condition.archive for each in roster.reports.values()))
    folders = {each.own_folder for each in archives} - {""}
    return printable(folders.pop()) if len(folders) == 1 else ""


def backup_findings(roster: Roster) -> Iterator[Finding]:
    """Yield findings about failed test restores and about archivers that have stopped or fallen behind.

    A problem with one archiver is downgraded to a note if another archiver is up to date.
    """
    archives = {
        member: archive
        for member in roster.members
        if member.id in roster.reports
        and (archive := roster.reports[member.id].condition.archive) is not None
    }
    yield from _suspect_folders(archives, roster)
    yield from _dispute(archives, roster)
    yield from _rivalry(archives)
    if not roster.has_quorum or roster.is_stalled:
        # Archive lag is misleading while the cluster cannot commit, because it includes uncommitted entries.
        return
    if not archives or not any(e.condition.archive_record.index for e in roster.reports.values()):
        yield from _lost_archiver(roster)
    yield from _unrestorable(archives)
    yield from _unchosen(archives)
    current = [member for member, archive in archives.items() if _is_up_to_date(archive)]
    for member, archive in archives.items():
        if archive.behind_seconds or archive.silent_seconds or archive.error:
            yield _backup(member, archive, current)
    if failed := [member for member, archive in archives.items() if archive.has_failed_proof]:
        text = (
            f"The latest test restore (proof) of the archive failed on {join_names(failed)}, so a real restore may "
            "also fail."
        )
        step = Step('Save a snapshot. Then see "Run a trial restore" in `zetcd manual backups`.')
        ids = tuple(each.id for each in failed)
        yield Finding(codes.BACKUP_PROOF_FAILED, Severity.WARNING, text, (step,), ids)


def _is_up_to_date(archive: ArchiveCondition) -> bool:
    # What another cluster does says nothing about this archiver.
    own = replace(archive, replaced_folder="", latest_folder="", own_folder="", needs_choice=False)
    return own == ArchiveCondition()


def _may_choose(archives: dict[MemberHealth, ArchiveCondition]) -> bool:
    """Return whether ``backup choose`` is safe. Members that use different folders may have different entries."""
    folders = {e.own_folder or e.disputed_folder for e in archives.values() if not e.silent_seconds}
    return len(folders - {""}) <= 1 and not any(each.is_suspect for each in archives.values())


def _unchosen(archives: dict[MemberHealth, ArchiveCondition]) -> Iterator[Finding]:
    running = [each for each in archives.values() if each.own_folder and not each.silent_seconds]
    # The findings about two running clusters have their own advice. One archiver may see a choice before the others.
    is_contested = any(each.disputed_folder or each.replaced_folder for each in running)
    if is_contested or not (running and all(each.needs_choice for each in running)):
        return
    if _may_choose(archives):
        text = "The archive has several folders, and a restore would not default to this cluster's."
        step = Step(
            "Unless this cluster is a drill or an unwanted copy, choose its folder before you need a restore:",
            f"zetcd backup choose ARCHIVE {shlex.quote(printable(running[0].own_folder))}",
        )
        yield Finding(codes.BACKUP_UNCHOSEN, Severity.NOTE, text, (step,))


def _rivalry(archives: dict[MemberHealth, ArchiveCondition]) -> Iterator[Finding]:
    seen = next((each for each in archives.values() if each.replaced_folder), None)
    if seen is None:
        return
    found = rivalry_finding(seen.replaced_folder, seen.latest_folder, seen.own_folder)
    own_folders = {each.own_folder or each.disputed_folder for each in archives.values()}
    if _may_choose(archives):
        yield found
    elif not {seen.replaced_folder, seen.latest_folder} <= own_folders:
        # One of the folders is another cluster's, so only the step that chooses a folder is unsafe.
        yield replace(found, steps=found.steps[:1])


def _suspect_folders(
    archives: dict[MemberHealth, ArchiveCondition], roster: Roster
) -> Iterator[Finding]:
    for member, archive in archives.items():
        # An only voter has replayed its suspect log, so its archive matches its store.
        is_only_copy = len(roster.voters) == 1 and _has_suspect_log(roster)
        if archive.is_suspect and not is_only_copy:
            text = (
                f"{label(member)} may have archived a wrong log entry in the folder "
                f"{printable(archive.own_folder)}, so a restore may yield wrong data. Do not choose that folder. "
                "Repairing the member does not correct the archive."
            )
            yield Finding(
                codes.BACKUP_SUSPECT, Severity.WARNING, text, _move_steps(roster), (member.id,)
            )


def _has_suspect_log(roster: Roster) -> bool:
    return any(each.condition.repair.is_log_suspect for each in roster.reports.values())


def _move_steps(roster: Roster) -> tuple[Step, ...]:
    """Return the steps that start a new archive. A log that is still suspect would spoil that one too."""
    if _has_suspect_log(roster):
        return (
            Step("Wait until the member has repaired its log. The next steps will appear here."),
        )
    move = Step(
        "Create an empty archive. Stop every archiver, and start each one again with that archive's URL and its "
        "other options:",
        "zetcd backup run CONFIG_FILE --to URL",
    )
    if roster.own.condition.service.is_set_up:
        text = "Create an empty archive, export its credentials, and run this on each member:"
        move = Step(text, f"{_REPAIR} --to URL")
    return move, Step('Then see "A wrong entry in the archive" in `zetcd manual backups`.')


def _dispute(archives: dict[MemberHealth, ArchiveCondition], roster: Roster) -> Iterator[Finding]:
    # Ignore stopped archivers, because they may still be reporting a conflict that has since been resolved.
    running = [each for each in archives.values() if not each.silent_seconds]
    folder = next(
        (e.disputed_folder for e in running or archives.values() if e.disputed_folder), ""
    )
    if not folder:
        return
    if not _may_choose(archives):
        text = (
            "The archive has conflicting folders, so restores require --cluster. The members' own logs may be the "
            "cause, so do not choose a folder."
        )
        advice = _move_steps(roster)
        if not any(each.is_suspect for each in archives.values()):
            advice = (
                Step("Wait a few minutes for the members to be compared. If this persists, go on."),
                *advice,
            )
        yield Finding(BACKUP_DISPUTED, Severity.CRITICAL, text, advice)
        return
    text = (
        "This cluster and another copy of it, such as a clone, have used the same archive. You must specify "
        "which copy to use before you can restore."
    )
    steps = (
        Step(
            'Stop the archivers on the unwanted copy. See "Copies of a cluster" in `zetcd manual backups`.'
        ),
        Step(
            "If this cluster is the correct copy, run:",
            f"zetcd backup choose ARCHIVE {shlex.quote(printable(folder))}",
        ),
    )
    yield Finding(BACKUP_DISPUTED, Severity.CRITICAL, text, steps)


def _unrestorable(archives: dict[MemberHealth, ArchiveCondition]) -> Iterator[Finding]:
    for member, archive in archives.items():
        if archive.unrestorable:
            text = (
                f"The recovery file cannot restore from the archive that {label(member)} writes to, because "
                f"{printable(archive.unrestorable)}."
            )
            step = Step(
                "Run this on that machine. To keep a new place for the archive, add --to URL:",
                _REPAIR,
            )
            yield Finding(codes.BACKUP_UNRESTORABLE, Severity.WARNING, text, (step,), (member.id,))


def _lost_archiver(roster: Roster) -> Iterator[Finding]:
    conditions = (each.condition for each in roster.reports.values())
    longest = max(conditions, key=lambda each: each.unarchived_seconds)
    if not longest.unarchived_seconds:
        return
    record = longest.archive_record
    text = (
        "Backups have stopped. This cluster used to be archived, but none of its running members has an "
        "archiver now."
    )
    if record.index:
        text += f" The archive reached entry {record.index} at {timestamp(record.time)}."
    start = Step(
        'Start an archiver (zetcd backup run) alongside a member. See "Archive" in `zetcd manual backups`.'
    )
    if longest.service.is_set_up:
        text = (
            text
            if record.index
            else "This cluster has no backup, because no archiver has succeeded yet."
        )
    if longest.service.is_set_up and longest.service.unit:
        start = Step(
            "Run this on each member. It restarts the archiver and shows why it fails:", _REPAIR
        )
    steps = (
        start,
        Step(
            "If you no longer want to archive the cluster, run this on any member's machine:", _END
        ),
    )
    yield Finding(codes.BACKUP_MISSING, Severity.WARNING, text, steps)


def _backup(
    member: MemberHealth, archive: ArchiveCondition, current: list[MemberHealth]
) -> Finding:
    name = label(member)
    steps = [
        Step("To find the cause, check the log of the archiver (zetcd backup run) on that machine.")
    ]
    if archive.silent_seconds:
        code = codes.BACKUP_STOPPED
        text = f"The archiver on {name} has been inactive for {archive.silent_seconds:,} s."
        steps.append(RESTART_ARCHIVER)
    elif archive.behind_seconds:
        code = codes.BACKUP_BEHIND
        text = (
            f"The archiver on {name} has fallen behind. Changes have been waiting to be archived for "
            f"{archive.behind_seconds:,} s."
        )
    else:
        code, text = codes.BACKUP_FAILS, f"The archiver on {name} has exited."
    if archive.error:
        text += f" Its last error was: {printable(archive.error)}."
    steps.append(Step(f"If you no longer want to archive {name}, run this on its machine:", _END))
    if current:
        text += f" The archiver on {label(current[0])} is up to date."
    severity = Severity.NOTE if current else Severity.WARNING
    return Finding(code, severity, text, tuple(steps), (member.id,))
