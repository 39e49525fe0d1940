"""Builds the verdict: whether writes work, how many member failures the cluster tolerates, and a summary."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from zetcd.health.verdict import Finding, Severity, Standby, Status, Step, Verdict, Writes, codes
from zetcd.health.verdict.counterpart import replicators_of
from zetcd.health.verdict.evidence import archive_folder_of, failures_of, reason_of
from zetcd.health.verdict.findings import findings_of, is_leader_busy
from zetcd.health.verdict.first_start import CODES as FIRST_START_CODES
from zetcd.health.verdict.repairs import has_no_store, without_members
from zetcd.health.verdict.roster import Roster, roster_of
from zetcd.health.verdict.service import adapt_to_deployment
from zetcd.health.verdict.standby import standby_of, standby_sentence
from zetcd.health.verdict.versions import with_refusals
from zetcd.health.words import label, pluralize, timestamp
from zetcd.messages.health import ClusterView
from zetcd.messages.request_text import printable


def assess(view: ClusterView, now: float) -> Verdict:
    """Return the verdict for one member's view of the cluster. ``now`` is the Unix time in seconds."""
    roster = roster_of(view)
    if not roster.voters:
        return unknown_verdict(without_members(view.own))
    findings = findings_of(roster, now)
    writes = _writes(roster)
    counting = sum(each.counts for each in roster.members)
    tolerated = max(0, counting - roster.quorum) if writes in (Writes.WORK, Writes.REFUSED) else 0
    if writes is not Writes.WORK:
        status = Status.UNKNOWN if writes is Writes.UNKNOWN else Status.UNAVAILABLE
    elif not tolerated and counting < len(roster.voters):
        status = Status.AT_RISK
    elif any(each.severity is not Severity.NOTE for each in findings):
        status = Status.WARNING
    else:
        status = Status.HEALTHY
    compared = max(each.condition.compared_time for each in (view.own, *roster.reports.values()))
    standby = standby_of(roster)
    if writes is not Writes.WORK:
        summary = _failing_summary(roster, writes)
    elif standby is None:
        summary = _working_summary(roster, status, tolerated)
    else:
        writes, summary = Writes.REFUSED, _standby_summary(roster, status, tolerated, standby)
    return Verdict(
        status=status,
        writes=writes,
        summary=summary,
        failures_tolerated=tolerated,
        voters=len(roster.voters),
        quorum=roster.quorum,
        cluster_id=f"{view.cluster_id:x}",
        history=f"{view.own.history:016x}" if view.own.history else "",
        seen_by=f"{view.own.id:x}",
        leader=roster.leader.id if roster.leader else "",
        term=view.own.term,
        members=roster.members,
        findings=adapt_to_deployment(findings, view),
        compared_at=timestamp(compared) if compared else "",
        standby=standby,
        replicators=replicators_of(roster),
        archive_folder=archive_folder_of(roster),
    )


def unknown_verdict(reason: str, findings: Sequence[Finding] = ()) -> Verdict:
    """Return the verdict to use when no member could assess the cluster. ``reason`` must be a full sentence."""
    return Verdict(
        status=Status.UNKNOWN,
        writes=Writes.UNKNOWN,
        summary=f"Cannot determine whether writes are working. {reason}",
        findings=tuple(findings),
    )


def most_informed(verdicts: Sequence[Verdict]) -> Verdict:
    """Return the best-informed verdict.

    This is the verdict of the most recent leader. However, if one of its followers is rejecting writes, that follower's
    verdict is returned instead.

    If there is no leader, return the verdict of the member that can reach the most peers.
    """
    best = _best(verdicts)
    clusters = sorted({each.cluster_id for each in verdicts if each.cluster_id})
    histories = sorted({each.history for each in verdicts if each.history})
    if len(clusters) > 1:
        sides = {
            f"Cluster {one}": [each for each in verdicts if each.cluster_id == one]
            for one in clusters
        }
        step = Step(
            "Make sure that all --endpoints belong to the same cluster. Do not delete any member's data."
        )
        # Each side describes the same mistake, so one account is enough.
        accounts = (
            [e for e in each.findings if e.code in FIRST_START_CODES] for each in (best, *verdicts)
        )
        causes = next(filter(None, accounts), [])
        if causes:
            step = Step("The next finding gives the cause.")
        return unknown_verdict(
            "The responses came from more than one cluster.",
            (_split_finding("clusters", sides, step), *causes),
        )
    if len(histories) > 1:
        sides = {
            f"History {one}": [each for each in verdicts if each.history == one]
            for one in histories
        }
        step = Step(
            'Do not delete data on any member. See "Two histories" in `zetcd manual troubleshooting`.'
        )
        foreign = [each for each in best.findings if each.code == codes.FOREIGN_HISTORY]
        reason = f"The members that responded have different histories. The table shows history {best.history}."
        both = unknown_verdict(reason, (_split_finding("histories", sides, step), *foreign))
        return replace(both, members=best.members)
    return with_refusals(best, verdicts)


def _best(verdicts: Sequence[Verdict]) -> Verdict:
    return max(
        verdicts,
        key=lambda each: (
            each.writes in (Writes.WORK, Writes.REFUSED),
            each.term if each.leader else 0,
            # A client that uses these endpoints may connect to the member that is rejecting writes.
            each.writes is Writes.REFUSED and each.status is Status.UNAVAILABLE,
            bool(each.leader) and each.leader == each.seen_by,
            sum(member.answers for member in each.members),
        ),
    )


def _split_finding(what: str, sides: Mapping[str, Sequence[Verdict]], last: Step) -> Finding:
    """Return a finding that lists, for each side of a split, the responding members and their verdict."""
    lines = []
    for name, verdicts in sides.items():
        observers = {
            label(member)
            for each in verdicts
            for member in each.members
            if member.id == each.seen_by
        }
        lines.append(Step(f"{name} ({', '.join(sorted(observers))}): {_best(verdicts).summary}"))
    text = f"The queried members belong to different {what}."
    return Finding(codes.DIFFERENT_CLUSTERS, Severity.CRITICAL, text, (*lines, last))


def _writes(roster: Roster) -> Writes:
    lead = roster.leader_report
    if roster.leader is None:
        return Writes.STOPPED
    if not roster.has_quorum:
        # Without the leader's report, the result is unknown. The leader may be able to reach members that this member
        # cannot reach.
        return Writes.UNKNOWN if lead is None else Writes.STOPPED
    if roster.is_stalled or not roster.serves_clients:
        return Writes.STOPPED
    is_refused = roster.alarms or roster.waits_for_keys or failures_of(roster, roster.own)
    return Writes.REFUSED if is_refused else Writes.WORK


def _working_summary(roster: Roster, status: Status, tolerated: int) -> str:
    voters = len(roster.voters)
    counting = sum(each.counts for each in roster.voters)
    if counting < voters:
        state = f"{counting} of {voters} voting members {'is' if counting == 1 else 'are'} ok."
    else:
        state = {1: "", 2: "Both voting members are ok."}.get(
            voters, f"All {voters} voting members are ok."
        )
    if status is Status.AT_RISK:
        return f"One more failure could stop writes. {state} Writes are still working."
    if tolerated:
        more = " more" if counting < voters else ""
        spare = f"{tolerated}{more} can fail without stopping writes."
    elif voters > 1:
        spare = "Writes will stop if one of them fails."
    else:
        spare = "Writes stop if the only voting member fails."
    if status is Status.WARNING:
        head = "Writes are working, but there is a problem."
    else:
        head = "Healthy." if tolerated else "Healthy, without a spare."
    return " ".join(filter(None, (head, state, spare)))


def _standby_summary(roster: Roster, status: Status, tolerated: int, standby: Standby) -> str:
    heads = {Status.HEALTHY: "Healthy standby.", Status.WARNING: "This standby has a problem."}
    counting = sum(each.counts for each in roster.voters)
    return (
        f"{heads.get(status, 'A standby that one more failure can stop.')} {standby_sentence(standby)} Voting "
        f"members: {counting} of {len(roster.voters)} ok. Failures tolerated: {tolerated}."
    )


def _refused_summary(roster: Roster) -> str:
    name = printable(roster.own.name)
    if roster.alarms:
        alarms = " and ".join(sorted({each.alarm.name for each in roster.alarms}))
        return f"Writes are being rejected because of an active alarm: {alarms}."
    if roster.waits_for_keys:
        return f"Writes through {name} are being rejected because they cannot be encrypted."
    return f"Writes through {name} are failing: {reason_of(failures_of(roster, roster.own)[0])}."


def _failing_summary(roster: Roster, writes: Writes) -> str:
    name, voters = printable(roster.own.name), len(roster.voters)
    if writes is Writes.REFUSED:
        return _refused_summary(roster)
    if has_no_store(roster):
        return f"Writes through {name} are stopped. It cannot reach any member that has an intact store."
    answering = sum(each.answers for each in roster.voters) - len(roster.one_way)
    reach = f"can reach {answering} of {pluralize(voters, 'voting member', 'voting members')}"
    if roster.voting_count < answering:
        reach += f", of which {roster.voting_count} can vote"
    needed = f"{pluralize(roster.quorum, 'is', 'are')} needed"
    if roster.leader is None:
        why = needed if roster.voting_count < roster.quorum else "no leader is known"
        return f"Writes through {name} are stopped. It {reach}; {why}."
    leader = label(roster.leader)
    if writes is Writes.UNKNOWN:
        return f"Cannot determine whether writes are working. {name} is following {leader}, but {reach}; {needed}."
    if roster.has_quorum:
        return _stopped_with_quorum(roster, leader)
    # The members that this leader cannot reach may have elected another leader.
    return f"Writes through {name} are stopped. The leader {leader} {reach}; {needed}."


def _stopped_with_quorum(roster: Roster, leader: str) -> str:
    if is_leader_busy(roster):
        return f"Writes are blocked while the leader {leader} executes a large request."
    if roster.is_stalled:
        return f"Writes are stopped. The leader {leader} cannot commit them."
    return "Writes are stopped. No voting member can serve clients until it has caught up or repaired its files."
