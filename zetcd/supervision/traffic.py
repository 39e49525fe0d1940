"""Collects traffic statistics from the local gateways and the other members, for the ``top`` call.

As with member details in the overview, traffic statistics are attached to health reports on demand. They can be
collected even if the cluster has lost quorum or the store is full.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.health.quota.findings import pressure_of
from zetcd.health.verdict.roster import roster_of
from zetcd.messages.cluster import Member
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.health import ClusterView
from zetcd.messages.top import GatewayTraffic, MemberTraffic, TopResult, TrafficQuery
from zetcd.runtime.mailbox import Address

#: How long to keep collecting traffic statistics after a request. The console polls every 5 s.
_COLLECTION_SECONDS: Final = 12.0
#: How often the gateways are polled.
_ROUND_SECONDS: Final = 2.0
#: How long a gateway's traffic report remains valid.
_FRESH_SECONDS: Final = 6.0
#: How long a request waits for statistics from other members. The first statistics arrive only after four health
#: reports.
_TIMEOUT_SECONDS: Final = 4.0
#: Other members' reports are ignored if the raft actor has not sent a cluster view for this long.
_VIEW_SECONDS: Final = 3.0
#: The maximum number of traffic flows that a member reports. The limit is split among its gateways.
_FLOWS_MAX: Final = 256
#: The lower bound on each gateway's share of the flow limit.
_GATEWAY_FLOWS_MIN: Final = 16
_decode: Final = decoder_of(MemberTraffic).decode


class NodeTraffic:
    """Holds the data that the supervisor needs to respond to ``top`` requests."""

    def __init__(self, name: str, gateways: Sequence[Address]) -> None:
        self._name = name
        self._gateways = gateways
        self._query = TrafficQuery(max(_GATEWAY_FLOWS_MIN, _FLOWS_MAX // max(1, len(gateways))))
        self._reports: dict[Address, tuple[GatewayTraffic, float]] = {}
        self._view: ClusterView | None = None
        self._viewed_at = self._requested_at = self._round_at = float("-inf")
        #: The time at which gateway polling started, or None if the gateways are not being polled.
        self._started_at: float | None = None
        #: Maps each gateway that is waiting for a response to its deadline.
        self._waiting: dict[Address, float] = {}

    def record_request(self, gateway: Address, now: float) -> None:
        """Record a ``top`` request forwarded by a gateway."""
        self._requested_at = now
        self._waiting.setdefault(gateway, now + _TIMEOUT_SECONDS)

    def record_report(self, gateway: Address, traffic: GatewayTraffic, now: float) -> None:
        """Record a gateway's traffic report."""
        self._reports[gateway] = (traffic, now)

    def record_view(self, view: ClusterView, now: float) -> tuple[bool, bytes]:
        """Record the raft actor's view of the cluster.

        Return a pair. The first item is whether this member is requesting traffic statistics from its peers. The second
        contains this member's own statistics, if any peer has requested them.
        """
        self._view = view
        self._viewed_at = now
        own = self._own(now) if self._is_requested_by_peer(now) else None
        return now < self._requested_at + _COLLECTION_SECONDS, b"" if own is None else encode(own)

    def take(self, now: float) -> list[tuple[Address, TrafficQuery | TopResult]]:
        """Return the queries and responses that are due to be sent."""
        if now >= self._requested_at + _COLLECTION_SECONDS and not self._is_requested_by_peer(now):
            self._started_at = None
            self._round_at = float("-inf")
            self._reports = {}
            return []
        due: list[tuple[Address, TrafficQuery | TopResult]] = []
        if self._started_at is None:
            self._started_at = now
        if now >= self._round_at + _ROUND_SECONDS:
            self._round_at = now
            due += [(each, self._query) for each in self._gateways]
        if self._waiting:
            members, is_complete = self._members(now)
            for gateway, until in list(self._waiting.items()):
                if is_complete or now >= until:
                    del self._waiting[gateway]
                    pressure = None if self._view is None else pressure_of(roster_of(self._view))
                    due.append((gateway, TopResult(members, pressure)))
        return due

    def _is_requested_by_peer(self, now: float) -> bool:
        if self._view is None or now >= self._viewed_at + _VIEW_SECONDS:
            return False
        return any(each.condition.wants_traffic for each in self._view.reports)

    def _own(self, now: float) -> MemberTraffic | None:
        """Return this member's traffic statistics, or None while still waiting for its gateways to report."""
        fresh = {
            key: each for key, (each, at) in self._reports.items() if now < at + _FRESH_SECONDS
        }
        silent = tuple(str(each) for each in self._gateways if each not in fresh)
        if silent and (self._started_at is None or now < self._started_at + _ROUND_SECONDS):
            return None
        return MemberTraffic(self._name, tuple(fresh.values()), silent)

    def _members(self, now: float) -> tuple[tuple[MemberTraffic, ...], bool]:
        """Return each member's traffic statistics and a flag that indicates whether they are complete."""
        found = [(self._name, self._own(now))]
        if self._view is not None:
            is_fresh = now < self._viewed_at + _VIEW_SECONDS
            for member in self._view.members:
                if member.id != self._view.own.id:
                    name = member.name or f"{member.id:x}"
                    traffic = _traffic_of(member, self._view) if is_fresh else MemberTraffic(name)
                    found.append((name, traffic))
        members = sorted(
            (each or MemberTraffic(name) for name, each in found), key=lambda each: each.name
        )
        return tuple(members), self._view is not None and all(each for _, each in found)


def _traffic_of(member: Member, view: ClusterView) -> MemberTraffic | None:
    """Return a peer's traffic statistics, or a placeholder that indicates why they are unavailable.

    Return None if the statistics may still arrive.
    """
    name = member.name or f"{member.id:x}"
    report = next((each for each in view.reports if each.id == member.id), None)
    if report is None:
        return MemberTraffic(name)
    try:
        return _decode(report.condition.traffic) if report.condition.traffic else None
    except DECODE_ERRORS:
        return MemberTraffic(name)
