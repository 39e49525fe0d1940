"""Tests for how a change to the cluster's role affects snapshots.

See `test_standby` for replay requests and the other role changes.
"""

from __future__ import annotations

from tests.unit.core.apply.standby_machine import cluster, do
from tests.unit.core.etcd_snapshot.stores import exported, imported
from zetcd.core.apply.tables import load_leases
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.standby import ReplayedLease, ReplayRequest, SwitchAction, SwitchRequest


def test_leases_that_a_promotion_has_ended_stay_ended_in_a_cluster_seeded_from_it():
    machine = cluster()
    do(machine, ReplayRequest(7, 1, leases=(ReplayedLease(1, 600),)))
    do(machine, SwitchRequest(SwitchAction.FORCE, 0, 7))
    do(machine, LeaseGrantRequest(600, 2))
    backend, _ = imported(exported(machine))
    with backend.read() as transaction:
        assert {each.id: each.is_inherited for each in load_leases(transaction)} == {
            1: True,
            2: False,
        }
