"""Exchanges health reports with peers, and collects the data for the health verdict (`zetcd.health`).

Each report is sent in a `PeerIntroduction` with no URLs. Reports have no effect on consensus. A lost or incorrect
report affects only the status shown to users and whether this member sends its clients to other members.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from zetcd import __version__
from zetcd.actors.raft.first_start_log import FirstStartLog
from zetcd.actors.raft.history_log import describe, other_histories
from zetcd.actors.raft.peer_log import PeerLog
from zetcd.actors.raft.peers import Peers
from zetcd.common.scalars import Index, NodeID, Term
from zetcd.config import Config
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.status import CoreStatus
from zetcd.health.aside import can_take_clients
from zetcd.health.distances import PeerTimings
from zetcd.health.recent import WindowedCounter
from zetcd.health.survivor import with_terms
from zetcd.messages.codec import encode
from zetcd.messages.damage import Part
from zetcd.messages.health import (
    ClusterView,
    Follower,
    MemberReport,
    NodeCondition,
)
from zetcd.messages.node import LeaderInfo, PeerIntroduction, Role
from zetcd.runtime.peers.links import KIND_CONTROL, PeerLinks
from zetcd.runtime.peers.times import PeerTimeouts

_INTERVAL_SECONDS: Final = 0.5
#: A health report remains valid for this many seconds or two election timeouts, whichever is longer.
_FRESH_SECONDS: Final = 2.0
#: A follower is considered to be lagging if it is missing entries that were committed this long ago.
_BEHIND_SECONDS: Final = 5.0
_ELECTIONS_SECONDS: Final = 900.0


class HealthExchange:
    """Builds this member's health report, and tracks the reports received from other members."""

    def __init__(
        self,
        config: Config,
        peers: Peers,
        links: PeerLinks,
        wall_seconds: Callable[[], float] | None = None,
        record_round_trip: Callable[[NodeID, float], None] | None = None,
    ) -> None:
        """Clock offsets and round-trip times are measured only if ``wall_seconds`` is given."""
        self._name = config.name
        self._node_id = config.member_id()
        self._cluster_id = config.cluster_id()
        self._fresh_seconds = max(_FRESH_SECONDS, 2 * config.election_timeout / 1000)
        self._election_ms = config.election_timeout
        self._wall_seconds = wall_seconds
        self._record_round_trip = record_round_trip
        self._distances = PeerTimings(self._node_id)
        self._peer_log = PeerLog(self._fresh_seconds, PeerTimeouts.of(config).exchange)
        self._first_start_log = FirstStartLog()
        self._peers = peers
        self._links = links
        self._condition = NodeCondition()
        self._info = LeaderInfo(0, 0, Role.FOLLOWER)
        #: The latest report from each member, and the time at which it was received.
        self._reports: dict[NodeID, tuple[MemberReport, float]] = {}
        #: The voters that are serving clients, according to their latest reports.
        self._serving: set[NodeID] = set()
        self._is_lagging = False
        self._at_damage_limit: set[NodeID] = set()
        self._next_report = 0.0
        self._committed = WindowedCounter(_BEHIND_SECONDS)
        #: The commit index, and the last time at which commits were known not to be stalled.
        self._progress: tuple[Index, float] = (0, 0.0)
        self._elections = WindowedCounter(_ELECTIONS_SECONDS)
        self._election_count = 0
        self._led_term: Term = 0
        #: The time at which the leader of that term became known.
        self._led_since = 0.0

    def set_condition(self, condition: NodeCondition) -> None:
        """Record the node's condition, as reported by the supervisor."""
        self._condition = condition
        self._next_report = 0.0

    def set_lagging(self, *, is_lagging: bool) -> None:
        """Record whether this member is too far behind to serve clients, and notify peers promptly of a change."""
        if is_lagging != self._is_lagging:
            self._is_lagging = is_lagging
            self._next_report = 0.0

    def max_peer_applied(self, core: RawNode, now: float) -> Index | None:
        """Return the highest applied index among the other voters that are serving clients, or None if unknown."""
        since, histories = now - self._fresh_seconds, (0, core.history.history.id)
        applied = [
            report.applied
            for report, at in self._reports.values()
            if at >= since and report.id in self._serving and report.history in histories
        ]
        return max(applied, default=None)

    def commit_wait_seconds(self, status: CoreStatus, now: float) -> float:
        """Return how long the leader has been waiting for a quorum to sync an entry, or 0 if that is unknown."""
        if status.role is Role.LEADER:
            return now - self._progress[1] if status.committed < status.last_index else 0.0
        held = self._reports.get(status.leader)
        return 0.0 if held is None else float(held[0].stalled_seconds)

    def received(self, report: MemberReport, now: float) -> None:
        """Record another member's health report."""
        member = next((each for each in self._peers.table.members() if each.id == report.id), None)
        if member is not None:
            self._serving.discard(report.id)
            if not member.is_learner and can_take_clients(report):
                self._serving.add(report.id)
            self._reports[report.id] = (report, now)
            if report.times is not None and self._wall_seconds is not None:
                trip_ms = self._distances.received(
                    report.id, report.times, now, self._wall_seconds()
                )
                if trip_ms is not None and self._record_round_trip is not None:
                    self._record_round_trip(report.id, trip_ms / 1000)
            self._at_damage_limit.discard(report.id)
            if report.condition.repair.is_at_limit:
                self._at_damage_limit.add(report.id)

    def changed(self, info: LeaderInfo) -> None:
        """Schedule a report for the next tick after a change in leadership, membership or serving state."""
        self._info = info
        self._next_report = 0.0

    def tick(self, core: RawNode, now: float) -> ClusterView | None:
        """Send this member's health report if one is due, and then return the cluster view for the supervisor."""
        if now < self._next_report:
            return None
        self._next_report = now + _INTERVAL_SECONDS
        view = self.view(core, now)
        members = self._peers.table.members()
        self._peer_log.check(members, self._peers.last_contact, now)
        self._peer_log.check_connections(members, self._links.is_connected, now)
        self._peer_log.check_clocks(view.own.distances)
        self._first_start_log.check(view, now)
        self._send(view.own)
        return view

    def _send(self, report: MemberReport) -> None:
        frame = encode(PeerIntroduction(self._node_id, (), report=report))
        for member in self._peers.table.members():
            if member.id != self._node_id:
                self._links.send(member.id, frame, kind=KIND_CONTROL)

    def view_without_log(self, now: float) -> ClusterView | None:
        """Like `tick`, but for a member that cannot open its log.

        A member that cannot open its log may still have the best data from which to recover the cluster.
        """
        if now < self._next_report:
            return None
        self._next_report = now + _INTERVAL_SECONDS
        view = self.view(None, now)
        own = replace(view.own, serves_from=None)
        # Do not send the report if there is a leader, because the leader would count this member as a reachable voter.
        if view.members and not any(each.leader for each in view.reports):
            self._send(own)
        return replace(view, own=own)

    def view(self, core: RawNode | None, now: float) -> ClusterView:
        """Return this member's current view of the cluster's health."""
        if core is None and self._condition.repair.part != Part.LOG:
            own = MemberReport(self._node_id, self._name, __version__, condition=self._condition)
            return ClusterView(self._cluster_id, own)
        since = now - self._fresh_seconds
        self._reports = {each: held for each, held in self._reports.items() if held[1] >= since}
        self._distances.retain(self._reports)
        heard, table = self._peers.connected(now), self._peers.table.table
        # Members that belong to different cluster histories can have the same id.
        foreign = {} if core is None else self._foreign_members(core)
        return ClusterView(
            cluster_id=self._cluster_id,
            own=self._report(core, heard.difference(foreign), foreign, now),
            members=table.members,
            reports=tuple(
                report for report, _ in self._reports.values() if report.id not in foreign
            ),
            reached=tuple(sorted(heard.difference(foreign))),
            versions=tuple((each.id, each.release) for each in table.versions),
            at_damage_limit=tuple(sorted(self._at_damage_limit)),
        )

    def _foreign_members(self, core: RawNode) -> dict[NodeID, str]:
        """Return the members that belong to a different cluster history.

        Health reports are the only way for a follower to detect that another follower has a different history.
        """
        own = core.history.history.id
        reported = {
            report.id: f"{report.history:016x}"
            for report, _ in self._reports.values()
            if own and report.history not in (0, own)
        }
        return reported | {each.sender: describe(each.history) for each in other_histories(core)}

    def _report(
        self, core: RawNode | None, heard: frozenset[NodeID], foreign: dict[NodeID, str], now: float
    ) -> MemberReport:
        if core is None:
            return MemberReport(
                self._node_id,
                self._name,
                __version__,
                is_recovering=True,
                condition=self._condition,
                serves_from=None,
            )
        status = core.status()
        self._record_status(status, now)
        condition = self._condition
        if condition.recoverable is not None:
            condition = replace(
                condition, recoverable=with_terms(condition.recoverable, core.history)
            )
        return MemberReport(
            self._node_id,
            self._name,
            __version__,
            term=status.term,
            leader=status.leader,
            applied=status.applied,
            is_recovering=core.recovery_status() is not None,
            is_fit=status.is_fit,
            condition=condition,
            elections=int(self._elections.growth),
            followers=tuple(
                Follower(
                    each.node_id,
                    is_learner=each.is_learner,
                    is_active=each.node_id in heard,
                    is_recovering=each.is_recovering,
                    is_fit=each.is_fit,
                    lag=max(0, status.committed - each.match_index),
                    is_behind=each.match_index < self._committed.oldest
                    or self._is_leaderless(each.node_id, now),
                )
                for each in status.progress
            ),
            stalled_seconds=int(now - self._progress[1]),
            history=core.history.history.id,
            foreign=tuple(sorted(foreign.items())),
            serves_from=self._info.serves_from,
            contradiction=self._info.contradiction,
            is_lagging=self._is_lagging,
            times=self._distances.times(now, self._wall_seconds()) if self._wall_seconds else None,
            distances=self._distances.measurements(),
            election_ms=self._election_ms,
            is_outdated=core.history.is_outdated,
            moved=tuple(each for each in self._peers.table.moved().items() if each[0] in heard),
            configured_urls=self._peers.moved().get(self._node_id, ()),
            other_clusters=self._peers.other_clusters(now),
            has_empty_log=not status.last_index,
            one_way=self._peer_log.one_way(),
            too_old=self._peers.too_old.current(self._peers.last_contact, now),
        )

    def _is_leaderless(self, follower: NodeID, now: float) -> bool:
        """Return whether a follower does not know this leader, although its report is newer than the election."""
        held = self._reports.get(follower)
        is_settled = now - self._led_since > self._fresh_seconds
        return is_settled and held is not None and held[0].leader != self._node_id

    def _record_status(self, status: CoreStatus, now: float) -> None:
        """Record recent commits and elections."""
        self._committed.record(status.committed, now)
        is_waiting = status.role is Role.LEADER and status.committed < status.last_index
        if not is_waiting or status.committed != self._progress[0] or status.term != self._led_term:
            self._progress = (status.committed, now)
        if status.leader and status.term != self._led_term:
            # Do not count the first leader seen after startup, which may have been elected long ago.
            self._election_count += bool(self._led_term)
            self._led_term, self._led_since = status.term, now
        self._elections.record(self._election_count, now)


# --- Raft state used by `zetcd.health.serving` ----------------------------------------------------


def contradiction_of(core: RawNode) -> str:
    """Return the log conflict that prevents this member from serving, or an empty string if there is none."""
    found = core.history.divergence
    if found is None:
        return ""
    return (
        f"it has committed entries up to index {found.commit}, but leader {found.leader:x} has committed "
        f"different entries starting at or before index {found.index}"
    )


def with_serving_state(info: LeaderInfo, core: RawNode) -> LeaderInfo:
    """Return a copy of ``info`` that includes the state of the core's log.

    A member with an existing log starts serving once it has applied all entries that it knew to be committed at
    startup. A member with a new log must first apply all entries that had been committed by the time the cluster
    accepted that log. A log restored from a backup is exempt, because an administrator chose that data.
    """
    new_log, serves_from = core.recovery_status(), info.serves_from
    if serves_from is None and (new_log is None or new_log.restored_revision):
        # With two voters, a log is admitted before a new leader knows which entries are committed.
        serves_from = max(core.status().committed, core.admitted_index)
    return replace(
        info,
        is_recovering=new_log is not None,
        serves_from=serves_from,
        contradiction=contradiction_of(core),
    )


def after_apply_restart(info: LeaderInfo, core: RawNode) -> LeaderInfo:
    """Adjust ``info`` after the apply actor restarts.

    If the store was rebuilt, the member does not serve clients until the new store has reached the old store's applied
    index.
    """
    if info.serves_from is None:
        return info
    return replace(info, serves_from=max(info.serves_from, core.status().applied))
