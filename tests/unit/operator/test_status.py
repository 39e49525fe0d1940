"""Tests that the operator's record and report do not overwrite each other in the resource's status."""

import pytest

from tests.compatibility.operator_record import RECORD
from zetcd.operator.actions import Save, State
from zetcd.operator.effects import facts
from zetcd.operator.effects.act import ActionExecutor, write_status
from zetcd.operator.effects.kube import KubeError
from zetcd.operator.manifests import Owner
from zetcd.operator.names import Names
from zetcd.operator.report import status_without_cluster, with_failure
from zetcd.operator.world import ObservedState

WORLD = ObservedState(now=1, name="main", namespace="prod", uid="uid", spec=RECORD.accepted)
STATUS = status_without_cluster(State.STUCK, "", None)


@pytest.fixture
def kube(apiserver, new_client):
    metadata = {"name": "main", "namespace": "prod", "uid": "uid", "generation": 1}
    apiserver.put({"kind": "EtcdCluster", "metadata": metadata})
    return new_client()


def read(kube):
    return kube.get("EtcdCluster", "prod", "main")


def save(kube, resource):
    owner, version = (
        Owner(Names("main", "prod"), "uid", ""),
        resource["metadata"]["resourceVersion"],
    )
    return ActionExecutor(kube, None, owner, WORLD, version=version, secrets={}).perform(
        Save(RECORD)
    )


def test_a_report_leaves_a_record_that_was_saved_in_the_same_pass(kube, wait):
    wait(write_status(kube, wait(read(kube)), STATUS | {"leader": "main-0"}))
    seen = wait(read(kube))
    wait(save(kube, seen))
    wait(write_status(kube, seen, STATUS))
    resource = wait(read(kube))
    assert (facts.record_of(resource), "leader" in resource["status"]) == (RECORD, False)
    wait(write_status(kube, resource, STATUS))
    assert wait(read(kube)) == resource


def test_neither_a_first_report_nor_a_late_save_overwrites_a_record(kube, wait):
    seen = wait(read(kube))
    wait(save(kube, seen))
    for late in (write_status(kube, seen, STATUS), save(kube, seen)):
        with pytest.raises(KubeError):
            wait(late)
    assert facts.record_of(wait(read(kube))) == RECORD


def test_conditions_that_were_not_checked_again_keep_their_generation(kube, wait):
    wait(write_status(kube, wait(read(kube)), STATUS))
    edited = wait(kube.patch("EtcdCluster", "prod", "main", {"metadata": {"generation": 2}}))
    wait(write_status(kube, edited, with_failure(edited["status"], "it has failed", False)))
    found = {e["type"]: e["observedGeneration"] for e in wait(read(kube))["status"]["conditions"]}
    assert found == {"SpecAccepted": 1, "Available": 1, "Settled": 2}


def test_a_definition_without_the_record_is_named(apiserver, kube, wait):
    apiserver.unknown_status_fields = ("record",)
    with pytest.raises(KubeError, match="zetcd-crds"):
        wait(save(kube, wait(read(kube))))
