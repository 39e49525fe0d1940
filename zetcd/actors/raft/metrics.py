"""Collects the raft actor's metrics. Updates must be cheap to avoid delaying heartbeats."""

from __future__ import annotations

from collections import deque
from heapq import nlargest
from typing import Final

from zetcd.common.scalars import NodeID, RequestID
from zetcd.core.raft.status import CoreStatus
from zetcd.messages.base import Message
from zetcd.messages.node import LeaderInfo, MetricSample, RaftStatus, Role
from zetcd.messages.raft import Heartbeat
from zetcd.telemetry.metrics import Histogram, histogram_sample, sample

_ROUND_TRIP = "etcd_network_peer_round_trip_time_seconds"
_LATENESS = "zetcd_raft_tick_lateness_seconds"
#: The number of recent ticks (a few minutes' worth) used to compute the heartbeat jitter shown in the status.
_LATENESS_SAMPLES_MAX: Final = 4_096


class _Peer:
    """Traffic counters for a single peer."""

    __slots__ = ("failures", "last_contact", "received", "round_trip", "sent")

    def __init__(self) -> None:
        self.sent = 0
        self.received = 0
        self.failures = 0
        self.last_contact = float("-inf")
        self.round_trip = Histogram.of(_ROUND_TRIP)


class RaftMetrics:
    """The raft actor's counters and histograms."""

    def __init__(self, node_id: NodeID, active_seconds: float) -> None:
        """A peer is considered active for ``active_seconds`` after its most recent message."""
        self._node_id = node_id
        self._active_seconds = active_seconds
        self._peers: dict[NodeID, _Peer] = {}
        self._members: tuple[NodeID, ...] = ()
        self._leader_changes = 0
        self._heartbeat_failures = 0
        self._reads_failed = 0
        self._lateness = Histogram.of(_LATENESS)
        self._lateness_ms: deque[float] = deque(maxlen=_LATENESS_SAMPLES_MAX)
        #: The duration of the most recent fdatasync call on the log.
        self.fsync_us = 0

    def _peer(self, node_id: NodeID) -> _Peer:
        peer = self._peers.get(node_id)
        if peer is None:
            peer = self._peers[node_id] = _Peer()
        return peer

    def sent(self, message: Message, to: NodeID, size: int, *, is_sent: bool) -> None:
        peer = self._peer(to)
        if not is_sent:
            peer.failures += 1
            self._heartbeat_failures += type(message) is Heartbeat
            return
        peer.sent += size

    def received(self, sender: NodeID, size: int, now: float) -> None:
        peer = self._peer(sender)
        peer.received += size
        peer.last_contact = now

    def record_round_trip(self, peer: NodeID, seconds: float) -> None:
        """Record a round trip of health reports. Heartbeats cannot measure one that is longer than their interval."""
        self._peer(peer).round_trip.observe(seconds)

    def record_leader_change(self, before: LeaderInfo, after: LeaderInfo) -> None:
        """Count a leader change. As in etcd, the first leader seen after startup counts as a change."""
        if after.leader and after.leader != before.leader:
            self._leader_changes += 1

    def record_tick(self, late_seconds: float) -> None:
        self._lateness.observe(max(0.0, late_seconds))
        self._lateness_ms.append(late_seconds * 1000)

    def read_failed(self) -> None:
        """Count a failed read index request."""
        self._reads_failed += 1

    def set_members(self, node_ids: tuple[NodeID, ...]) -> None:
        """Set the current members, and drop the metrics for any that have been removed."""
        self._members = node_ids
        self._peers = {each: peer for each, peer in self._peers.items() if each in node_ids}

    def samples(self, status: CoreStatus, now: float) -> tuple[MetricSample, ...]:
        return (
            sample("etcd_server_has_leader", status.leader != 0),
            sample("etcd_server_is_leader", status.role is Role.LEADER),
            sample("etcd_server_is_learner", status.is_learner),
            sample("etcd_server_leader_changes_seen_total", self._leader_changes),
            sample("etcd_server_proposals_committed_total", status.committed),
            sample("etcd_server_heartbeat_send_failures_total", self._heartbeat_failures),
            sample("etcd_server_read_indexes_failed_total", self._reads_failed),
            sample("zetcd_raft_fit_to_lead", status.is_fit),
            histogram_sample(_LATENESS, self._lateness),
            # As in etcd, the known peers include this member.
            *(
                sample("etcd_network_known_peers", 1, f"{self._node_id:x}", f"{member:x}")
                for member in self._members
            ),
            *(
                each
                for member in self._members
                if member != self._node_id
                for each in self._peer_metrics(member, now)
            ),
        )

    def facts(self, status: CoreStatus, tick_seconds: float) -> tuple[tuple[str, str], ...]:
        """Return this member's role, fitness to lead and heartbeat jitter for `zetcd status`."""
        # Select only the slowest 0.1% of ticks, because sorting all of them would delay writes by half a millisecond.
        late = nlargest(-(-len(self._lateness_ms) // 1000), self._lateness_ms) or [0.0]
        return (
            ("applied", str(status.applied)),
            ("fit", "yes" if status.is_fit else "no"),
            ("fsync_us", str(self.fsync_us)),
            ("role", status.role.name.lower()),
            ("tick_late_ms_max", f"{late[0]:.1f}"),
            ("tick_late_ms_p999", f"{late[-1]:.1f}"),
            ("unstable_ms", f"{status.unstable_ticks * tick_seconds * 1000:.0f}"),
        )

    def _peer_metrics(self, node_id: NodeID, now: float) -> tuple[MetricSample, ...]:
        peer = self._peer(node_id)
        own, other = f"{self._node_id:x}", f"{node_id:x}"
        is_active = now - peer.last_contact <= self._active_seconds
        return (
            sample("etcd_network_active_peers", is_active, own, other),
            sample("etcd_network_peer_sent_bytes_total", peer.sent, other),
            sample("etcd_network_peer_received_bytes_total", peer.received, other),
            sample("etcd_network_peer_sent_failures_total", peer.failures, other),
            histogram_sample(_ROUND_TRIP, peer.round_trip, other),
        )


def status_response(
    request_id: RequestID, node_id: NodeID, status: CoreStatus | None
) -> RaftStatus:
    """Build the response to a `RaftStatusRequest`. Works even before the core has been created."""
    if status is None:
        return RaftStatus(
            request_id=request_id,
            node_id=node_id,
            term=0,
            leader=0,
            role=Role.FOLLOWER,
            committed=0,
            applied=0,
            last_index=0,
        )
    return RaftStatus(
        request_id=request_id,
        node_id=node_id,
        term=status.term,
        leader=status.leader,
        role=status.role,
        committed=status.committed,
        applied=status.applied,
        last_index=status.last_index,
        progress=tuple(
            (peer.node_id, peer.match_index, peer.recent_active) for peer in status.progress
        ),
        is_learner=status.is_learner,
    )
