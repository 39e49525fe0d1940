"""Implements standby clusters, which replicate every revision of a source cluster and can take over from it.

The source can be either etcd or zetcd.

How it works
    The replicator (``zetcd standby run``) is a stateless process that runs alongside each member. It watches all keys
    in the source cluster and proposes complete revisions through the member's local socket. Normally only the leader's
    replicator makes proposals, and the others step in if it fails to. Leases, users and compactions do not generate
    watch events, so the replicator polls for them.

Structure
    The decision logic is in three side-effect-free modules: `following` decides what a replicator proposes, `cutover`
    chooses the steps of a cutover, and `two_primaries` determines which of two conflicting clusters must stop. Their
    decisions are carried out by `run`, `takeover` and `counterpart`, respectively.
"""
