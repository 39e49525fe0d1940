"""Detects problems in a cluster and suggests remedies. Each rule is a function that inspects the `Roster`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.health.quota.findings import space_findings
from zetcd.health.replacement import refusal_to_replace
from zetcd.health.serving import Requirement
from zetcd.health.verdict import Finding, MemberHealth, MemberState, Severity, Step, codes
from zetcd.health.verdict.authorities import authority_findings, revocation_findings
from zetcd.health.verdict.counterpart import conflict_findings
from zetcd.health.verdict.disasters import (
    address_step,
    disaster_findings,
    format_locations,
    outdated_majority,
)
from zetcd.health.verdict.evidence import backup_findings, failure_findings
from zetcd.health.verdict.network import network_findings
from zetcd.health.verdict.repairs import is_repairing, repair_findings
from zetcd.health.verdict.roster import STALLED_SECONDS, Roster, foreign_histories, obstacle_of
from zetcd.health.verdict.service import READ_LOG, START
from zetcd.health.verdict.settings import setting_findings
from zetcd.health.verdict.slow_calls import slow_call_findings
from zetcd.health.verdict.standby import standby_findings
from zetcd.health.verdict.store_location import store_findings
from zetcd.health.verdict.survivors import PLAN_STEP, survivor_step, survivors_of
from zetcd.health.verdict.versions import too_old_findings, version_findings
from zetcd.health.words import argument, join_names, label, pluralize, timestamp
from zetcd.messages.cluster import AlarmType
from zetcd.messages.health import MemberReport
from zetcd.messages.request_text import printable

SLOW_FSYNC_MS: Final = 100
#: The number of elections within 15 minutes that triggers a finding. This matches deploy/alerts.yml.
_MANY_ELECTIONS: Final = 4
_MANY_RESTARTS: Final = 3
_CERTIFICATE_NOTE_SECONDS: Final = 30 * 86_400
_CERTIFICATE_WARNING_SECONDS: Final = 7 * 86_400

_START: Final = START
_READ_LOG: Final = READ_LOG
_OLD_DISK: Final = '"An old disk" in `zetcd manual troubleshooting`'
_STATE_CODES: Final = {
    MemberState.RECOVERING: codes.MEMBER_RECOVERING,
    MemberState.BEHIND: codes.MEMBER_BEHIND,
    MemberState.SLOW: codes.MEMBER_SLOW,
}


def findings_of(roster: Roster, now: float) -> tuple[Finding, ...]:
    """Return all findings, most severe first. ``now`` is the Unix time in seconds."""
    found = [
        *roster.first_start,
        *too_old_findings(roster),
        *_histories(roster),
        *conflict_findings(roster),
        *_contradictions(roster),
        *disaster_findings(roster),
        *_leadership(roster),
        *_alarms(roster),
        *repair_findings(roster),
        *space_findings(roster),
        *failure_findings(roster),
        *(each for member in roster.members for each in _member_findings(member, roster)),
        *_long_entries(roster),
        *_hidden_keys(roster),
        *_encryption(roster),
        *slow_call_findings(roster),
        *_disks(roster),
        *network_findings(roster),
        *store_findings(roster, SLOW_FSYNC_MS),
        *backup_findings(roster),
        *standby_findings(roster),
        *_restarts(roster),
        *_certificates(roster, now),
        *authority_findings(roster),
        *revocation_findings(roster),
        *setting_findings(roster),
        *version_findings(roster),
    ]
    return tuple(sorted(found, key=lambda each: list(Severity).index(each.severity)))


def _ids(members: Sequence[MemberHealth]) -> tuple[str, ...]:
    return tuple(each.id for each in members)


# --- leader and quorum ----------------------------------------------------------------------------


def _histories(roster: Roster) -> Iterator[Finding]:
    """Report conflicting cluster histories without choosing one, because this member may have the wrong one."""
    names = {each.id: label(each) for each in roster.members}
    by_history: dict[str, list[str]] = {}
    for number, history in sorted(foreign_histories(roster.reports.values()).items()):
        by_history.setdefault(history, []).append(f"{number:x}")
    own = f"{roster.own.history:016x}" if roster.own.history else "a history with no id"
    severity = Severity.WARNING if roster.has_quorum else Severity.CRITICAL
    steps = (
        Step("Decide which history is correct. The logs show how each one began:", _READ_LOG),
        Step("Stop the members that have the wrong history, but keep their data directories."),
        Step('Then see "Two histories" in `zetcd manual troubleshooting`.'),
    )
    for history, ids in by_history.items():
        who = " and ".join(names.get(each, each) for each in ids)
        text = (
            f"{who} {'runs' if len(ids) == 1 else 'run'} on a different cluster history ({printable(history)}) "
            f"than {printable(roster.own.name)} ({own}). Clients may read different data depending on which "
            "member they use."
        )
        yield Finding(codes.FOREIGN_HISTORY, severity, text, steps, tuple(ids))


def _contradictions(roster: Roster) -> Iterator[Finding]:
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is not None and report.contradiction:
            name = label(member)
            text = f"{name} is not serving data: {printable(report.contradiction)}."
            steps = (
                Step(
                    f"Do not delete the data directory on {name}, because it may contain the only copy of some "
                    "writes."
                ),
                PLAN_STEP,
                Step(f"See {_OLD_DISK}."),
            )
            yield Finding(codes.MEMBER_CONTRADICTS, Severity.CRITICAL, text, steps, (member.id,))


def _leadership(roster: Roster) -> Iterator[Finding]:
    lead = roster.leader_report
    if roster.own.contradiction:
        # A member with a conflicting log does not follow a leader, even if the cluster has one.
        return
    if roster.leader is None and (elsewhere := _leader_elsewhere(roster)):
        step = Step(
            "If this persists, check that the two members can reach each other on the peer port."
        )
        text = f"{printable(roster.own.name)} cannot reach the leader {label(elsewhere)}."
        yield Finding(codes.LEADER_UNREACHABLE, Severity.CRITICAL, text, (step,), (elsewhere.id,))
    elif roster.voting_count < roster.quorum:
        yield _no_quorum(roster)
    elif roster.leader is None:
        step = Step(
            "If no leader is elected within a few seconds, check each member's log:", _READ_LOG
        )
        yield Finding(
            codes.NO_LEADER, Severity.CRITICAL, "No leader has been elected yet.", (step,)
        )
    elif lead is not None and lead.stalled_seconds >= STALLED_SECONDS:
        step = Step("Check each member's disk and log:", _READ_LOG)
        text = f"No write has been acknowledged by a quorum for {lead.stalled_seconds} s."
        yield Finding(codes.COMMITS_STALLED, Severity.CRITICAL, text, (step,))


def _leader_elsewhere(roster: Roster) -> MemberHealth | None:
    """Return a leader that this member cannot reach but that a peer follows in this term or a later one."""
    followed = [
        f"{report.leader:x}"
        for report in roster.reports.values()
        if report is not roster.own and report.term >= roster.own.term
    ]
    return next((each for each in roster.voters if each.id in followed and not each.answers), None)


def _no_quorum(roster: Roster) -> Finding:
    if not roster.own.history and any(e.severity is Severity.CRITICAL for e in roster.first_start):
        text = "No member can vote until the first start has succeeded."
        return Finding(codes.NO_QUORUM, Severity.CRITICAL, text, (), _ids(roster.voters))
    if too_old := [each for each in roster.too_old if not each.is_learner]:
        # Those members may well serve clients among themselves, so no recovery is suggested.
        text = f"{printable(roster.own.name)} has no quorum until the upgrade of {join_names(too_old)}."
        return Finding(codes.NO_QUORUM, Severity.CRITICAL, text, (), _ids(too_old))
    foreign = [each for each in roster.voters if each.state is MemberState.FOREIGN]
    absent = [each for each in roster.voters if not each.answers and each not in foreign]
    recovering = [each for each in roster.voters if each.state is MemberState.RECOVERING]
    holders = [each for each in roster.voters if each.votes or is_repairing(each, roster)]
    texts, steps = [], []
    if absent:
        texts.append(f"No response from {format_locations(absent)}.")
        steps.append(Step("Start each stopped member on its own machine:", _START))
        steps.append(
            Step(
                "If the members are already running, check that they can reach each other on the peer port."
            )
        )
        steps.append(address_step())
    if roster.one_way:
        texts.append(
            f"{printable(roster.own.name)} receives messages from {format_locations(roster.one_way)}, but cannot "
            "connect in the other direction."
        )
        steps.append(
            Step(
                f"Check that listen-peer-urls on {join_names(roster.one_way)} matches the advertised peer URL, and "
                "that no firewall blocks it."
            )
        )
    if recovering:
        texts.append(
            f"These members cannot vote yet, because their logs are new or outdated: {join_names(recovering)}."
        )
        steps.append(
            Step("Check the logs of these members to see what they are waiting for:", _READ_LOG)
        )
    if foreign:
        texts.append(f"These members have a different cluster history: {join_names(foreign)}.")
    if holders:
        steps.append(
            Step(
                f"Do not delete the data on {join_names(holders)}, because it may be the only copy."
            )
        )
    if not (foreign or outdated_majority(roster)) and (holders or survivors_of(roster.members)):
        steps.append(survivor_step(roster.members))
    ids = _ids([*absent, *recovering, *foreign])
    return Finding(codes.NO_QUORUM, Severity.CRITICAL, " ".join(texts), tuple(steps), ids)


def _alarms(roster: Roster) -> Iterator[Finding]:
    corrupt = [f"{each.member_id:x}" for each in roster.alarms if each.alarm is AlarmType.CORRUPT]
    if corrupt:
        named = [each for each in roster.members if each.id in corrupt]
        text = f"The CORRUPT alarm is active{f' for {join_names(named)}' if named else ''}."
        step = Step(
            'Follow "Members that differ" in `zetcd manual troubleshooting` before you disarm the alarm.'
        )
        yield Finding(codes.ALARM_CORRUPT, Severity.CRITICAL, text, (step,), _ids(named))


# --- individual members ---------------------------------------------------------------------------


def _member_findings(member: MemberHealth, roster: Roster) -> Iterator[Finding]:
    """Yield findings that explain why a member is unhealthy.

    If there is no quorum, `_no_quorum` has already reported the problems with voters.
    """
    if roster.voting_count < roster.quorum and not (member.is_learner or member.votes):
        return
    if member in roster.too_old:
        return
    if member.state is MemberState.FOREIGN:
        yield from _displaced(member, roster)
        return
    if not member.answers:
        yield _absent(member, roster)
    elif member.is_learner:
        yield _learner(member, roster)
    elif member.state is not MemberState.OK and not is_repairing(member, roster):
        yield _not_counting(member, roster.reports.get(member.id))


def _displaced(member: MemberHealth, roster: Roster) -> Iterator[Finding]:
    """Report a member in whose place another cluster runs, unless a more specific finding names it."""
    histories = {f"{each:x}" for each in foreign_histories(roster.reports.values())}
    named = {each for finding in roster.first_start for each in finding.members}
    if member.id not in {*histories, *named, *roster.reports}:
        text = f"A member of another cluster runs at the peer URL of {label(member)}."
        step = Step('See "Two histories" in `zetcd manual troubleshooting`.')
        yield Finding(codes.MEMBER_MISSING, Severity.WARNING, text, (step,), (member.id,))


def _absent(member: MemberHealth, roster: Roster) -> Finding:
    name, typed = label(member), argument(member, roster.members)
    if member.id in roster.reports and roster.leader_report is not None:
        text = f"The leader is not receiving messages from {name}."
        step = Step(
            f"If {name} is running, check that the leader and that member can reach each other on the peer port."
        )
        return Finding(codes.MEMBER_MISSING, Severity.WARNING, text, (step,), (member.id,))
    is_unstarted = member.state is MemberState.UNSTARTED
    steps = [Step("Start the member on its machine:", _START)]
    if not is_unstarted:
        text = "If it is already running, wait until it has loaded its data. "
        steps.append(Step(f"{text}Its log shows the progress, or why it stopped:", _READ_LOG))
    if roster.has_quorum and (is_unstarted or member.is_learner):
        steps.append(
            Step("If you do not plan to start it, remove it:", f"zetcdctl member remove {typed}")
        )
    elif roster.has_quorum and not refusal_to_replace(member, roster.members):
        text = "Only if its machine is permanently lost, replace it:"
        steps.append(Step(text, f"zetcdctl member replace {typed}"))
    who = f"The learner {name}" if member.is_learner else name
    code, text = codes.MEMBER_MISSING, f"{who} is not responding."
    if is_unstarted:
        who = "learner" if member.is_learner else "member"
        code, text = (
            codes.MEMBER_UNSTARTED,
            f"The {who} {name} has been added but has not started yet.",
        )
    return Finding(code, Severity.WARNING, text, tuple(steps), (member.id,))


def _learner(member: MemberHealth, roster: Roster) -> Finding:
    text = f"{label(member)} is a learner and cannot vote."
    if not roster.has_quorum or not all(each.counts for each in roster.voters):
        return Finding(codes.LEARNER, Severity.NOTE, text, (), (member.id,))
    when = (
        "To make it a voting member"
        if member.state is MemberState.OK
        else "Once it has caught up, promote it"
    )
    step = Step(f"{when}:", f"zetcdctl member promote {argument(member, roster.members)}")
    # With an even number of voters, promoting the learner would let the cluster survive one more failure.
    severity = Severity.NOTE if len(roster.voters) % 2 else Severity.WARNING
    return Finding(codes.LEARNER, severity, text, (step,), (member.id,))


def _not_counting(member: MemberHealth, report: MemberReport | None) -> Finding:
    name = label(member)
    texts = {
        MemberState.RECOVERING: (
            f"{name} has a new or outdated log and cannot vote until a leader admits it "
            "to the quorum."
        ),
        MemberState.BEHIND: f"{name} is {pluralize(member.lag or 0, 'entry', 'entries')} behind.",
        MemberState.SLOW: f"{name} cannot keep up with writing or applying the log.",
    }
    if report is not None and not report.leader:
        texts[MemberState.BEHIND] = (
            f"{name} has no leader, so it takes no writes. The leader may be unable to reach its peer port."
        )
    if obstacle_of(report, Requirement.READING) is not None:
        texts[MemberState.BEHIND] = (
            f"{name} is replaying its log and will not serve data until it has finished."
        )
    steps = (
        Step("Wait for the member to catch up, and do not stop any other member in the meantime."),
        Step(f"If this persists, check the log on {name}:", _READ_LOG),
    )
    code = _STATE_CODES[member.state]
    return Finding(code, Severity.WARNING, texts[member.state], steps, (member.id,))


# --- node conditions reported by the members --------------------------------------------------------


def is_leader_busy(roster: Roster) -> bool:
    """Return whether a single entry has kept the leader busy long enough for writes to time out."""
    lead = roster.leader_report
    return lead is not None and lead.condition.long_entry_seconds >= STALLED_SECONDS


def _long_entries(roster: Roster) -> Iterator[Finding]:
    busy = {
        each: seconds
        for each in roster.members
        if each.id in roster.reports
        and (seconds := roster.reports[each.id].condition.long_entry_seconds) >= STALLED_SECONDS
    }
    if busy:
        times = ", ".join(f"{label(each)} {seconds} s" for each, seconds in busy.items())
        text = f"Writes and linearizable reads are blocked by a single large request. Elapsed time: {times}."
        step = Step(
            "Wait for the request to finish. Do not restart any member, because it would have to execute the "
            "request again from the beginning."
        )
        severity = Severity.CRITICAL if is_leader_busy(roster) else Severity.WARNING
        yield Finding(codes.LONG_ENTRY, severity, text, (step,), _ids(list(busy)))


def _hidden_keys(roster: Roster) -> Iterator[Finding]:
    seconds = roster.own.condition.hidden_seconds
    if seconds and roster.own.condition.standby is None:
        when = f"in about {seconds} s" if roster.leader else f"{seconds} s after an election"
        text = (
            "Keys with a short lease from before the recovery are hidden, because they may name a former holder of "
            f"a lock. Calls that read them wait until they expire {when}."
        )
        step = Step(
            "To end the wait for a holder that has stopped, revoke the lease that a waiting call's error names:",
            "zetcdctl lease revoke ID",
        )
        yield Finding(codes.KEYS_HIDDEN, Severity.NOTE, text, (step,))


def _encryption(roster: Roster) -> Iterator[Finding]:
    count = max(each.condition.members_without_key for each in roster.reports.values())
    if count:
        lacking = pluralize(count, "member is", "members are")
        text = f"The log cannot be encrypted because {lacking} not known to have the key."
        steps = (
            Step(
                "To identify these members, run the following command on a member that has the key. Look for "
                "encryption_waits_for in the output:",
                "zetcd status",
            ),
            Step(
                "Configure encryption-key-file on each of these members, and restart them one at a time."
            ),
        )
        severity = Severity.CRITICAL if roster.waits_for_keys else Severity.NOTE
        yield Finding(codes.ENCRYPTION_WAITS, severity, text, steps)


def _disks(roster: Roster) -> Iterator[Finding]:
    voting = [each for each in roster.voters if each.votes and each.id in roster.reports]
    slow = {
        each: milliseconds
        for each in voting
        if (milliseconds := roster.reports[each.id].condition.fsync_ms) > SLOW_FSYNC_MS
    }
    if not slow or not roster.has_quorum:
        return
    times = ", ".join(f"{label(each)} {milliseconds} ms" for each, milliseconds in slow.items())
    steps = (Step('See "A slow disk" in `zetcd manual troubleshooting`.'),)
    if roster.voting_count - len(slow) < roster.quorum:
        text = f"All writes are being delayed by a slow disk. Time per fdatasync: {times}."
        yield Finding(codes.WRITES_SLOW, Severity.WARNING, text, steps, _ids(list(slow)))
    else:
        text = f"Some disks are slow, but they are not currently delaying writes. Time per fdatasync: {times}."
        yield Finding(codes.DISK_SLOW, Severity.NOTE, text, steps, _ids(list(slow)))


def _restarts(roster: Roster) -> Iterator[Finding]:
    for member in roster.members:
        report = roster.reports.get(member.id)
        for actor, count in report.condition.restarts if report else ():
            if count >= _MANY_RESTARTS:
                who = f"The {printable(actor)} process on {label(member)}"
                text = f"{who} has restarted {count} times in the last 15 minutes."
                step = Step(f"Check the log on {label(member)} for the cause:", _READ_LOG)
                yield Finding(codes.RESTARTS, Severity.WARNING, text, (step,), (member.id,))
    elections = max(each.elections for each in roster.reports.values())
    if elections >= _MANY_ELECTIONS:
        # Frequent elections are reported only as a note. A rolling restart also causes frequent elections, and it must
        # not have to wait for this finding to clear.
        step = Step(
            "If this was not caused by restarts, check the members' CPU load and the network between them."
        )
        text = f"There have been {elections} leader elections in the last 15 minutes."
        yield Finding(codes.ELECTIONS, Severity.NOTE, text, (step,))


def _certificates(roster: Roster, now: float) -> Iterator[Finding]:
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is None or not report.condition.certificates:
            continue
        if (begins := report.condition.certificates_begin) > now:
            text = f"A certificate on {label(member)} is not valid until {timestamp(begins)}, so new connections fail."
            step = Step("Correct the clock of the machine that issued it, and then renew it.")
            if report.condition.service.is_set_up:
                step = Step("Correct that machine's clock, and then run there:", "zetcd renew")
            yield Finding(
                codes.CERTIFICATE_NOT_YET_VALID, Severity.WARNING, text, (step,), (member.id,)
            )
        use, expires = min(report.condition.certificates, key=lambda each: each[1])
        left = expires - now
        if left >= _CERTIFICATE_NOTE_SECONDS:
            continue
        code = codes.CERTIFICATE_EXPIRING if left > 0 else codes.CERTIFICATE_EXPIRED
        verb = "expires" if left > 0 else "expired"
        text = (
            f"A certificate on {label(member)} ({printable(use)}) {verb} at {timestamp(expires)}."
        )
        severity = Severity.WARNING if left < _CERTIFICATE_WARNING_SECONDS else Severity.NOTE
        step = Step("Renew the certificate as described in `zetcd manual own-authority`.")
        if report.condition.service.is_set_up and "trusted" not in use:
            step = Step("Renew the certificates on that machine:", "zetcd renew")
        yield Finding(code, severity, text, (step,), (member.id,))
