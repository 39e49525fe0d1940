"""Checks that the right survivor is chosen when a cluster requires manual recovery."""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.invariants.durable_member import LOG_DIRECTORY
from tests.simulation.invariants.invariant import require
from tests.simulation.repair.harms import COLD_KEY
from tests.simulation.repair.node import RepairingNode
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.state import load_state
from zetcd.health.survivor import RecoverySource, StateCopy, plan_recovery, rank_survivors
from zetcd.messages.recovery import Recoverable
from zetcd.offline.log_salvage import intact_parts, run_of


def check_survivor(nodes: Sequence[RepairingNode]) -> None:
    """Check that the survivor can recover every write that still exists in any member's intact store."""
    members = {node: _recoverable(node) for node in nodes}
    best = [members[node].index for node in rank_survivors(members)[:1]]
    stored = [copy.index for node in nodes for copy in _store(node)]
    require(
        max(best, default=0) >= max(stored, default=0),
        "survivor",
        f"the chosen member recovers {best}, but the stores are at {stored}",
    )


def _store(node: RepairingNode) -> list[StateCopy]:
    with node.store.read() as transaction:
        if transaction.table(Table.INDEX).get(COLD_KEY) is None:
            return []
        state = load_state(transaction)
    return [StateCopy(state.consistent_index, state.applied_term, RecoverySource.STORE)]


def _recoverable(node: RepairingNode) -> Recoverable:
    is_intact = node.is_up and node.repairs.policy.part is None
    source = RecoverySource.LOG if is_intact else RecoverySource.DAMAGED_LOG
    runs = [run_of(each.index, source) for each in intact_parts(node.disk, LOG_DIRECTORY)]
    return plan_recovery(_store(node), list(filter(None, runs)), log_counts=is_intact).recoverable
