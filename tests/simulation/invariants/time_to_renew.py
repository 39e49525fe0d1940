"""Checks that a new leader ends no lease before its holder has had the lease's remaining time to renew it.

That time begins when the leader has applied the first entry of its term, because renewals wait until then.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index, LeaseID, NodeID, Term
from zetcd.core.apply import Applier
from zetcd.messages.codec import decoder_of
from zetcd.messages.lease import LeaseExpireRequest
from zetcd.messages.node import LeaderInfo, ProposalBatch, Role
from zetcd.messages.raft import EntryType
from zetcd.messages.storage import StorageApply

_BATCH: Final = decoder_of(ProposalBatch)


class TimeToRenew(Invariant):
    """Checks each committed expiration, unless its leader runs the released version."""

    def __init__(self, now: Callable[[], float], fastest_clock: float) -> None:
        """Set up the check with ``now`` as the source of true time, and with the rate of the fastest node clock."""
        self._now = now
        self._fastest_clock = fastest_clock
        #: The leaders that have not applied an entry of their term yet.
        self._starting: dict[Term, NodeID] = {}
        #: The earliest time at which each term's leader may end the leases that it took over.
        self._ends: dict[Term, dict[LeaseID, float]] = {}
        self._checked: Index = 0

    def leader(self, node: Observed, message: LeaderInfo) -> None:
        if message.role is Role.LEADER and message.term not in self._ends:
            self._starting[message.term] = node.node_id

    def applied(self, node: Observed, applier: Applier) -> None:
        term = applier.state.applied_term
        if self._starting.get(term) == node.node_id:
            del self._starting[term]
            self._ends[term] = {
                each.id: self._now()
                + (each.remaining_ttl or each.granted_ttl) / self._fastest_clock
                for each in applier.lessor.leases.values()
            }

    def commit(self, node: Observed, message: StorageApply) -> None:
        for entry in message.entries:
            if entry.index > self._checked and entry.type is EntryType.NORMAL and entry.data:
                self._checked = entry.index
                for request in _BATCH.decode(entry.data).requests:
                    if type(request) is LeaseExpireRequest and request.term == entry.term:
                        self._check(request)

    def _check(self, request: LeaseExpireRequest) -> None:
        term, now = request.term, self._now()
        for lease in request.ids:
            ended = f"the leader of term {term} ends lease {lease} at {now:.3f}"
            require(term not in self._starting, "time to renew", f"{ended}, before it can renew it")
            end = self._ends.get(term, {}).get(lease, 0.0)
            require(now >= end - 1e-6, "time to renew", f"{ended}, before {end:.3f}")
