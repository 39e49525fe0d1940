"""Detects conflicts between two clusters and decides whether one must step down. Performs no I/O.

A forced promotion does not by itself stop either cluster, since it may only be a drill. If the source has been lost,
the promoted cluster also commits a *claim*: it sets its attempt number equal to its new revision. This value is at
least a billion higher than any number used by a cutover. The claim proves that the promoted cluster has replaced the
source. The source is then paused and demoted, just as in a cutover.

Invariants
    - A promoted cluster can stop only the source identified in its claim, and only if that source does not already have
      the promoted cluster's new history.
    - It is impossible for both clusters to stop each other.

``tests/search/disaster.py`` explores every possible ordering of these steps.
"""

from __future__ import annotations

from typing import NamedTuple

from zetcd.common.scalars import Revision
from zetcd.core.standby import has_claim, raised_revision
from zetcd.messages.standby import Conflict, Phase, StandbyRecord, SwitchAction, SwitchRequest


class ClusterState(NamedTuple):
    """The state of one cluster in a standby pair, obtained with a linearizable read."""

    cluster_id: int
    record: StandbyRecord
    revision: Revision
    #: False if the cluster does not report a role record, as is the case with etcd. Such a cluster is never stopped.
    has_role: bool = True

    @property
    def accepts_writes(self) -> bool:
        """Whether the cluster is a primary and is not paused for a cutover."""
        return not self.record.is_standby and self.record.phase is Phase.OPEN


def claim(record: StandbyRecord, revision: Revision) -> SwitchRequest:
    """Build the request that marks a cluster, which was force-promoted to ``revision``, as replacing its source."""
    return SwitchRequest(SwitchAction.RESUME, revision, record.peer)


def has_replaced(new: ClusterState, old: ClusterState) -> bool:
    """Return whether ``new`` has a valid claim to have replaced ``old``."""
    record = new.record
    if not (has_claim(record) and old.has_role and record.peer == old.cluster_id):
        return False
    # If both clusters were force-promoted and ``new`` does not have the other cluster's latest history, an
    # administrator has to choose between them.
    is_rival = old.record.is_forced and record.revision < raised_revision(old.record)
    return old.revision < raised_revision(record) and not is_rival


def conflict_between(one: ClusterState, other: ClusterState) -> Conflict:
    """Return the type of conflict to report in both clusters' health verdicts."""
    if one.accepts_writes and other.accepts_writes:
        return Conflict.TWO_PRIMARIES
    is_replaced = has_replaced(one, other) or has_replaced(other, one)
    return Conflict.REPLACED if is_replaced else Conflict.NONE


def step_down(old: ClusterState, new: ClusterState) -> SwitchRequest | None:
    """Return the next request needed to demote ``old`` to a standby of ``new``, or None if none is allowed."""
    record = old.record
    if record.is_standby or not has_replaced(new, old):
        return None
    if record.phase is Phase.OPEN:
        return SwitchRequest(SwitchAction.HOLD, record.attempt + 1, new.cluster_id)
    return SwitchRequest(SwitchAction.DEMOTE, record.attempt, new.cluster_id, old.revision)


def own_step_down(
    own: ClusterState, other: ClusterState, *, is_verified: bool, is_protected: bool
) -> SwitchRequest | None:
    """Like `step_down`, but for the replicator's own cluster, whose local socket is unauthenticated.

    A claim from the other cluster is honored only if that cluster's identity was verified with a certificate, or if any
    client could stop this cluster anyway.
    """
    return step_down(own, other) if is_verified or not is_protected else None
