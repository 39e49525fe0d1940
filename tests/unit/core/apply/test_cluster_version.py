"""Tests for storing the cluster's version, including the schema version and a downgrade in a stored log."""

from __future__ import annotations

import msgspec
import pytest

from tests.unit.core.apply.machine import MEMBERS, Machine
from zetcd.core.apply.tables import IDENTITY_KEY, Identity, reset_for_new_cluster
from zetcd.core.mvcc.backend import Table
from zetcd.messages.auth import UserAddRequest
from zetcd.messages.cluster import ClusterVersion, ClusterVersionRequest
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


def test_a_replay_moves_the_index_of_a_downgrade_as_its_release_did(lowered: Machine) -> None:
    output = lowered.apply(lowered.entry(PUT, needs=Requirement(4, "0.4.0")))
    lowered.restart()
    assert output.has_new_members
    assert lowered.applier.version.current == ClusterVersion(3, True, 4, 1)


def test_a_restored_cluster_has_no_version(lowered: Machine) -> None:
    with lowered.backend.write() as transaction:
        reset_for_new_cluster(transaction, Identity(8, 1), MEMBERS)
    lowered.restart()
    assert (lowered.applier.version.current, schema_of(lowered)) == (ClusterVersion(), 1)
