"""Decides which disks can safely be wiped, given that the other members must be able to replace the data."""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.invariants.durable_member import durable_log, newest_checkpoint
from tests.simulation.invariants.reference import Reference
from tests.simulation.node import SimulatedNode
from zetcd.core.raft.quorum import majority


def is_whole(node: SimulatedNode) -> bool:
    """Return whether a member has recovered from a partial disk loss, and record the recovery if it has."""
    if not node.owes:
        return True
    log, newest = durable_log(node), newest_checkpoint(node)
    if log.hard_state.commit < node.owes:
        return False
    if newest is not None and newest.snapshot.index >= log.mark.index:
        node.owes = 0
    return node.owes == 0 or log.first_index == 1


def _may_gain_voter(
    lost: SimulatedNode, nodes: Sequence[SimulatedNode], reference: Reference
) -> bool:
    """Return whether ``lost`` is one of two voters, and a promotion may still be on its way to the other's log."""
    if lost.world.has_fixed_schedule:
        return False
    conf = reference.conf_states[1]
    is_requested = any(
        node.is_promotion_requested for node in nodes if node.node_id in conf.learners
    )
    return is_requested and len(conf.voters) == 2 and lost.node_id in conf.voters


def can_spare(lost: SimulatedNode, nodes: Sequence[SimulatedNode], reference: Reference) -> bool:
    """Return whether the cluster is required to recover if ``lost`` is restarted with an empty disk."""
    if not lost.is_wanted:
        return False
    logs = {
        node.node_id: durable_log(node) for node in nodes if node is not lost and is_whole(node)
    }
    # Check the membership both before and after the latest change.
    for conf in reference.conf_states:
        others = [logs[voter] for voter in conf.voters if voter in logs]
        counting = [log for log in others if not log.is_recovering]
        needed = majority(len(conf.voters))
        if len(conf.voters) > 3 and reference.has_open_change:
            # The pending change may remove one of the voters that count toward the quorum.
            needed = majority(len(conf.voters) - 1) + 1
        elif len(conf.voters) == 2:
            # Each of two voters has every committed entry, except for any that were committed through a third member
            # that has since been removed. The remaining voter can lead alone only if no other member could have joined.
            if reference.has_open_change or _may_gain_voter(lost, nodes, reference):
                return False
            needed = 1
            counting = [
                log
                for log in counting
                if log.hard_state.commit >= reference.conf_index and not log.has_open_change
            ]
        if len(counting) < needed:
            return False
    return True
