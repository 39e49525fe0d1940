"""Implements leases. A lease keeps its keys alive for as long as a client renews it.

This package has no side effects. The caller passes in the current time.

How it works
    Grants, revocations and lease checkpoints are replicated through the log, so every member knows each lease's granted
    TTL and its remaining TTL as of the last checkpoint. Only the leader tracks expiry times, and it extends them when
    it receives keep-alives. When a lease expires, the leader *proposes* to revoke it. The proposal includes the
    leader's term, so that a former leader cannot revoke a lease that a new leader has renewed. A new leader restarts
    each lease's timer with the last checkpointed TTL plus a grace period, so a lease may expire late, but never early.

    The following example shows how the leader handles a lease with a TTL of 10, with checkpoints disabled:

        t=0   grant 7           expiry 10
        t=8   keep-alive 7      expiry 18, the response reports a TTL of 10
        t=18  expired() → [7]   no longer renewable; the leader proposes LeaseExpireRequest((7,), term)
        t=18+ applying the entry revokes the lease and deletes its keys in one revision. If the term has
              changed by then, the entry is ignored and the new leader sets its own expiry for lease 7.
"""

from zetcd.core.lease.lessor import Lease, Lessor, LessorOptions

__all__ = ["Lease", "Lessor", "LessorOptions"]
