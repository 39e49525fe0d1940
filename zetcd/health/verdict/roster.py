"""Determines each member's state from the leader's report, falling back to the members' own reports."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from zetcd.common.version import LOG_VERSION, first_release_with
from zetcd.health.serving import Obstacle, Requirement, ServingState
from zetcd.health.verdict import Certificate, Finding, MemberHealth, MemberState, quorum_of
from zetcd.health.verdict.first_start import entry_for, first_start_findings
from zetcd.health.words import timestamp
from zetcd.messages.cluster import AlarmMember
from zetcd.messages.health import ClusterView, Follower, MemberReport

#: A leader is considered stalled if it has pending entries but has not committed any for this long.
STALLED_SECONDS: Final = 5


class Roster(NamedTuple):
    """The cluster's members and their health, from one member's point of view."""

    #: The members, sorted by name.
    members: tuple[MemberHealth, ...]
    #: The recent reports, including this member's own, keyed by `MemberHealth.id`.
    reports: dict[str, MemberReport]
    own: MemberReport
    #: The leader; None if the assessing member cannot reach one.
    leader: MemberHealth | None
    #: The leader's report; None if there is no leader, or it has not reported since its election.
    leader_report: MemberReport | None
    #: The ids of the members whose latest report indicated that they will not attempt any further repairs.
    at_damage_limit: tuple[str, ...] = ()
    #: The mistakes that keep members from forming one cluster.
    first_start: tuple[Finding, ...] = ()

    @property
    def voters(self) -> list[MemberHealth]:
        """The members that are not learners."""
        return [each for each in self.members if not each.is_learner]

    @property
    def one_way(self) -> list[MemberHealth]:
        """The voters that the assessing member hears from, but cannot connect to."""
        ids = {f"{each:x}" for each in self.own.one_way}
        return [each for each in self.voters if each.answers and each.id in ids]

    @property
    def too_old(self) -> list[MemberHealth]:
        """The members that run, but are refused because of their release."""
        ids = {f"{each:x}" for report in self.reports.values() for each in report.too_old}
        return [each for each in self.members if each.id in ids]

    @property
    def quorum(self) -> int:
        """The number of voters required to commit a write."""
        return quorum_of(len(self.voters))

    @property
    def voting_count(self) -> int:
        """The number of members that currently count toward the quorum."""
        return sum(each.votes for each in self.members)

    @property
    def has_quorum(self) -> bool:
        """Whether there is a leader and enough members are able to vote."""
        return self.leader is not None and self.voting_count >= self.quorum

    @property
    def serves_clients(self) -> bool:
        """Whether a reachable voter has a usable store. A voter that has not reported is assumed to have one."""
        reports = (self.reports.get(each.id) for each in self.voters if each.answers)
        return any(obstacle_of(each, Requirement.READING) is None for each in reports)

    @property
    def is_stalled(self) -> bool:
        """Whether writes are timing out because the leader has stopped committing or is busy with a single entry."""
        lead = self.leader_report
        waited = max(lead.stalled_seconds, lead.condition.long_entry_seconds) if lead else 0
        return waited >= STALLED_SECONDS

    @property
    def alarms(self) -> tuple[AlarmMember, ...]:
        """The active alarms. The leader's list is used if the leader has applied more entries than this member."""
        report = self.leader_report
        if report is None or report.applied <= self.own.applied:
            report = self.own
        return report.condition.alarms

    @property
    def waits_for_keys(self) -> bool:
        """Whether the assessing member is rejecting writes until the other members have the encryption key."""
        condition = self.own.condition
        return condition.requires_encryption and condition.members_without_key > 0


def roster_of(view: ClusterView) -> Roster:
    """Return the state of every member."""
    own = view.own
    reports = {each.id: each for each in (*view.reports, own)}
    leader = own.leader if own.leader == own.id or own.leader in view.reached else 0
    lead = reports.get(leader)
    if lead is not None and (lead.leader, lead.term) != (leader, own.term):
        lead = None
    # Prefer the leader's report, because a lagging member may not have seen the latest membership change.
    seen = _by_reports(view, reports) if lead is None else _by_leader(lead)
    members = [
        _member(each, view, reports.get(each.id), leader, has_lag=lead is not None) for each in seen
    ]
    members.sort(key=lambda each: (not each.name, each.name, each.id))
    return Roster(
        members=tuple(members),
        reports={f"{number:x}": report for number, report in reports.items()},
        own=own,
        leader=next((each for each in members if each.is_leader), None),
        leader_report=lead,
        at_damage_limit=tuple(f"{number:x}" for number in view.at_damage_limit),
        first_start=tuple(first_start_findings(view)),
    )


def foreign_histories(reports: Iterable[MemberReport]) -> dict[int, str]:
    """Return the cluster history of each member that is reported to have a different one, keyed by member id."""
    return {member: history for report in reports for member, history in report.foreign}


def obstacle_of(report: MemberReport | None, need: Requirement) -> Obstacle | None:
    """Return the obstacle indicated by a member's report, or None if there is no obstacle or no report."""
    return None if report is None else ServingState.from_report(report).obstacle(need)


def _by_leader(lead: MemberReport) -> list[Follower]:
    return [Follower(lead.id, is_fit=lead.is_fit), *lead.followers]


def _by_reports(view: ClusterView, reports: dict[int, MemberReport]) -> list[Follower]:
    return [
        Follower(
            each.id,
            is_learner=each.is_learner,
            is_active=each.id == view.own.id or each.id in view.reached,
            is_fit=each.id not in reports or reports[each.id].is_fit,
        )
        for each in view.members
    ]


def _member(
    seen: Follower, view: ClusterView, report: MemberReport | None, leader: int, *, has_lag: bool
) -> MemberHealth:
    row = next((each for each in view.members if each.id == seen.id), None)
    name = None if row is None else row.name
    version = report.version if report else dict(view.versions).get(seen.id, "")
    condition = None if report is None else report.condition
    state = _state(seen, report, has_started=name != "" or report is not None)
    if not seen.is_active and report is None and _is_foreign(seen.id, view):
        state = MemberState.FOREIGN
    return MemberHealth(
        id=f"{seen.id:x}",
        name=name or (report.name if report else ""),
        state=state,
        is_leader=seen.id == leader,
        is_learner=seen.is_learner,
        version=version,
        is_version_assumed=report is None and version == first_release_with(LOG_VERSION),
        peer_urls=() if row is None else row.peer_urls,
        configured_urls=report.configured_urls if report else (),
        lag=seen.lag if has_lag and seen.is_active else None,
        store_bytes=condition.store_bytes if condition else None,
        quota_bytes=condition.quota_bytes if condition else None,
        recoverable=condition.recoverable if condition else None,
        certificates=tuple(
            Certificate(use, timestamp(expires))
            for use, expires in (condition.certificates if condition else ())
        ),
    )


def _is_foreign(member: int, view: ClusterView) -> bool:
    """Return whether what runs in a member's place has another history, or another cluster id."""
    reports = (*view.reports, view.own)
    entries = (entry_for(e.node(), view.members) for each in reports for e in each.other_clusters)
    return member in foreign_histories(reports) or any(e and e.id == member for e in entries)


def _state(seen: Follower, report: MemberReport | None, *, has_started: bool) -> MemberState:
    if obstacle_of(report, Requirement.READING) is Obstacle.CONTRADICTED:
        return MemberState.FOREIGN
    if not seen.is_active:
        return MemberState.MISSING if has_started else MemberState.UNSTARTED
    if seen.is_recovering or obstacle_of(report, Requirement.VOTE) is not None:
        return MemberState.RECOVERING
    if seen.is_behind or obstacle_of(report, Requirement.READING) is not None:
        return MemberState.BEHIND
    return MemberState.OK if seen.is_fit else MemberState.SLOW
