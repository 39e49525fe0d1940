"""Tests for storing the cluster's version, including the schema version and rollback detection."""

from __future__ import annotations

import msgspec
import pytest

from tests.unit.core.apply.machine import MEMBERS, Machine
from zetcd.core.apply.tables import IDENTITY_KEY, Identity, reset_for_new_cluster
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.state import save_state
from zetcd.messages.auth import UserAddRequest
from zetcd.messages.cluster import ClusterVersion, ClusterVersionRequest, PublishRequest
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import Requirement

RAISE, LOWER = ClusterVersionRequest(4), ClusterVersionRequest(3, is_downgrade=True)
PUT = PutRequest(b"k", b"v")


def schema_of(machine: Machine) -> int:
    with machine.backend.read() as transaction:
        stored = transaction.table(Table.META).get(IDENTITY_KEY)
    return msgspec.msgpack.decode(stored, type=Identity).schema_version


@pytest.fixture
def lowered() -> Machine:
    machine = Machine()
    machine.apply(machine.entry(RAISE), machine.entry(LOWER), machine.entry(PUT))
    return machine


@pytest.mark.parametrize(("request_", "schema"), [(RAISE, 6), (LOWER, 5)])
def test_the_store_has_the_newest_schema_version_of_the_clusters_release(request_, schema) -> None:
    machine = Machine()
    machine.apply(machine.entry(request_))
    assert schema_of(machine) == schema
    machine.apply(machine.entry(UserAddRequest("al")))
    assert schema_of(machine) == schema


def test_a_restart_is_no_roll_back(lowered: Machine) -> None:
    lowered.apply(lowered.entry(PublishRequest(MEMBERS[0], log_version=4)))
    lowered.restart()
    assert lowered.applier.version.current == ClusterVersion(3, True, 2, 1)
    assert not lowered.applier.version.was_rolled_back


def test_a_member_that_publishes_the_previous_version_was_rolled_back(lowered: Machine) -> None:
    lowered.apply(lowered.entry(PublishRequest(MEMBERS[0], log_version=3)))
    lowered.restart()
    assert lowered.applier.version.was_rolled_back
    lowered.apply(lowered.entry(RAISE), lowered.entry(LOWER))
    assert not lowered.applier.version.was_rolled_back


def test_a_store_that_another_release_has_advanced_was_rolled_back(lowered: Machine) -> None:
    lowered.applier.state.consistent_index += 1
    with lowered.backend.write() as transaction:
        save_state(transaction, lowered.applier.state)
    lowered.restart()
    assert lowered.applier.version.was_rolled_back


def test_a_downgrade_must_also_drop_a_later_entry_of_this_release(lowered: Machine) -> None:
    output = lowered.apply(lowered.entry(PUT, needs=Requirement(4, "0.4.0")))
    lowered.restart()
    assert output.has_new_members
    assert lowered.applier.version.current == ClusterVersion(3, True, 4, 1)


def test_a_restored_cluster_has_no_version(lowered: Machine) -> None:
    with lowered.backend.write() as transaction:
        reset_for_new_cluster(transaction, Identity(8, 1), MEMBERS)
    lowered.restart()
    assert (lowered.applier.version.current, schema_of(lowered)) == (ClusterVersion(), 1)
