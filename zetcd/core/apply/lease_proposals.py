"""Builds the lease revocations and checkpoints that the leader must propose."""

from __future__ import annotations

from dataclasses import dataclass

from zetcd.common.scalars import Term
from zetcd.core.lease import Lessor
from zetcd.messages.lease import LeaseCheckpointRequest, LeaseExpireRequest


@dataclass(frozen=True, slots=True)
class LeaseProposalLimits:
    """Limits that prevent lease revocations and checkpoints from starving other writes."""

    #: Maximum number of leases revoked per call. At two calls per second, this matches etcd's 1000 per second.
    expire_max: int = 500
    #: Maximum number of leases in one proposal. Each revocation gets its own revision.
    expire_batch: int = 100
    #: Maximum number of leases checkpointed per call. All of them are included in a single proposal.
    checkpoint_max: int = 1000


def lease_proposals(
    lessor: Lessor, *, term: Term, now: float, limits: LeaseProposalLimits
) -> tuple[LeaseExpireRequest | LeaseCheckpointRequest, ...]:
    """Return the requests that are due to be proposed. Each must be sent in a separate batch.

    Args:
        lessor: This member's lessor. No requests are returned unless it is the primary.
        term: The term in which this member is the leader.
        now: Monotonic time in seconds.
        limits: The per-call limits.
    """
    if not lessor.is_primary:
        return ()
    proposals: list[LeaseExpireRequest | LeaseCheckpointRequest] = []
    expired = lessor.expired(now, limits.expire_max)
    for low in range(0, len(expired), limits.expire_batch):
        ids = tuple(expired[low : low + limits.expire_batch])
        proposals.append(LeaseExpireRequest(ids, term))
    checkpoints = lessor.checkpoints_due(now, limits.checkpoint_max)
    if checkpoints:
        proposals.append(LeaseCheckpointRequest(checkpoints, term))
    return tuple(proposals)
