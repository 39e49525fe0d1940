"""Checks that a lease lasts for its full TTL after the latest grant or renewal request, unless it is revoked.

The leader measures the TTL with its own clock, so the check assumes the fastest clock in the cluster.
"""

from __future__ import annotations

from collections.abc import Callable

from tests.doubles.backend import MemoryBackend
from tests.simulation.history import Call
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import LeaseID, NodeID
from zetcd.core.apply import Applier
from zetcd.messages.lease import (
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseTimeToLiveResponse,
)


class LeaseNeverEarly(Invariant):
    """Detects leases that have disappeared from a store."""

    def __init__(self, now: Callable[[], float], fastest_clock: float) -> None:
        """Set up the check with ``now`` as the source of true time, and with the rate of the fastest node clock."""
        self._now = now
        self._fastest_clock = fastest_clock
        #: The earliest time at which each lease is allowed to expire.
        self._ends: dict[LeaseID, float] = {}
        self._granted_at: dict[LeaseID, float] = {}
        #: The leases that each store contained at the previous check.
        self._seen: dict[NodeID, tuple[MemoryBackend, tuple[LeaseID, ...]]] = {}
        #: The time at which each lease was first observed to be gone.
        self.ended: dict[LeaseID, float] = {}
        #: Leases that their holders have asked to revoke.
        self.given_up: dict[LeaseID, None] = {}

    def called(self, call: Call) -> None:
        if isinstance(call.request, LeaseRevokeRequest):
            self.given_up[call.request.id] = None

    def answered(self, call: Call) -> None:
        answer = call.answer
        if isinstance(answer, LeaseGrantResponse | LeaseKeepAliveResponse) and answer.ttl > 0:
            self.renewed(answer.id, call.began, answer.ttl)
        elif isinstance(answer, LeaseKeepAliveResponse | LeaseTimeToLiveResponse):
            is_gone = answer.ttl < 0 or isinstance(answer, LeaseKeepAliveResponse)
            # A missing lease counts as expired only if it was granted before this request was sent.
            if is_gone and self._granted_at.get(answer.id, call.began) < call.began:
                self.ended.setdefault(answer.id, self._now())
                self._check(answer.id)

    def renewed(self, lease: LeaseID, asked_at: float, ttl: float) -> None:
        """Record that the server confirmed a lease for another ``ttl`` seconds."""
        self._granted_at.setdefault(lease, self._now())
        self._ends[lease] = max(self._ends.get(lease, 0.0), asked_at + ttl / self._fastest_clock)
        self._check(lease)

    def applied(self, node: Observed, applier: Applier) -> None:
        leases = applier.lessor.leases
        known = self._seen.get(node.node_id)
        if known is not None and known[0] is node.store:
            for lease in known[1]:
                if lease not in leases and lease not in self.ended:
                    self.ended[lease] = self._now()
                    self._check(lease)
        self._seen[node.node_id] = (node.store, tuple(leases))

    def _check(self, lease: LeaseID) -> None:
        ended, end = self.ended.get(lease), self._ends.get(lease, 0.0)
        require(
            ended is None or lease in self.given_up or ended >= end - 1e-6,
            "lease never early",
            f"lease {lease} was to live until {end:.3f} and ended at {ended}",
        )
