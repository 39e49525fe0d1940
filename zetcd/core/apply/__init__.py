"""Implements the state machine, which applies the replicated log to keys, leases and members.

This package is pure. It accesses its tables through a `Backend` and takes the current time as an argument.

How it works
    `Applier.apply_entries` executes committed entries in a single write transaction, which also stores the index of the
    last entry. A NORMAL entry contains a `ProposalBatch` of requests collected by one gateway. The requests run in
    order, and each is atomic and has its own revision. A failed request makes no changes and does not affect later
    requests. The output consists of encoded responses for this node's gateways, events for the watch actor, and
    membership changes for the raft actor.

    For example, suppose entry 7 in term 3 contains [put a=1, put a with an unknown lease, compaction at 9].

        before   consistent index 6, revision 4
        put      revision 5, record and index entry written     returns PutResponse(revision 5)
        put      unknown lease, nothing written                 returns LeaseNotFound, errors = (1,)
        compact  9 is a future revision, nothing written        returns FutureRev, errors = (1, 2)
        commit   consistent index 7, applied term 3 and revision 5 are saved in one transaction

All state that must be identical across members is derived solely from the log. Member-specific state is never
replicated. This includes the current leader, lease expiry times and compaction progress.

Users
    When authentication is enabled, each request is authorized just before it runs, using the permissions in effect at
    that point in the log (see `zetcd.core.auth`). `ProposalBatch` identifies the user for each request. The node's own
    requests are marked as internal and skip this check. A rejected request makes no changes, but its entry still counts
    as applied.

Errors
    Only errors marked ``is_deterministic`` are returned to clients. Any other error terminates the process, because
    this member might have produced a different result from the other members.

Limits
    This package does not enforce the quota. The gateways do so by rejecting requests and raising the NOSPACE alarm. As
    in etcd, even a very large delete is applied as a single revision, and it blocks later batches until it finishes.
"""

from zetcd.core.apply.applier import Applier, ApplierOptions
from zetcd.core.apply.lease_proposals import LeaseProposalLimits, lease_proposals
from zetcd.core.apply.lease_queries import LeaseQueries
from zetcd.core.apply.output import ApplyCounts, ApplyOutput, PendingResults
from zetcd.core.apply.tables import Identity, adopt, initialise

__all__ = [
    "Applier",
    "ApplierOptions",
    "ApplyCounts",
    "ApplyOutput",
    "Identity",
    "LeaseProposalLimits",
    "LeaseQueries",
    "PendingResults",
    "adopt",
    "initialise",
    "lease_proposals",
]
