"""Restores a cluster and loses all its volumes, with each image whose archive the operator checks differently."""

import json

import pytest

from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored, value
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes


@pytest.mark.usefixtures("operator")
def test_a_restore_to_a_mark_and_two_losses_of_all_volumes(main, namespace, restoring_release):
    version, image = restoring_release
    spec, revisions = {"version": version, "image": image, "backup": BACKUP}, [0]

    def write(text):
        done = main.zetcdctl("put", "greeting", text, "--write-out=json")
        revisions.append(json.loads(done)["header"]["revision"])
        main.mark(text)

    def assert_restored(text):
        assert value(main, "greeting") == text
        found = json.loads(main.zetcdctl("get", "greeting", "--write-out=json"))
        assert found["header"]["revision"] > revisions[-1]

    namespace.apply(archive_claim())
    main.create(**spec)
    main.await_ready()
    write("first")
    write("mistake")
    restored(main, lambda: main.edit(restore={"id": "oops", "at": {"mark": "first"}}))
    assert_restored("first")

    write("second")
    main.delete_volumes(*main.members())
    status = main.await_state("QuorumLost")
    (choice,) = [each for each in status["recoveryChoices"] if each["way"] == "restore prod"]
    restored(main, lambda: main.type(choice["command"]))
    assert_restored("second")

    # This time, the record and the kept volumes are lost too, and the archive has three folders.
    write("third")
    own = "zetcd.dev/cluster=main"
    main.witness.deleted_claims.update(e["metadata"]["name"] for e in namespace.list("pvc", own))
    with main.witness.pods_may_stop():
        main.kubectl("delete", "zetcd", "main")
        until(lambda: not main.pods(), "the pods to end")
        main.kubectl("delete", "pvc", f"--selector={own}")
    main.create(**spec, restore={"id": "disaster"})
    main.await_ready()
    assert_restored("third")
