"""Checks that the latest data is still served when tools replace, delete, create or copy the resource."""

import json

import pytest

from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored, started, value
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes


def exported(source):
    """Return an object in the form in which tools export it."""
    kept = {k: v for k, v in source["metadata"].items() if k in ("name", "labels", "annotations")}
    return {key: source[key] for key in ("apiVersion", "kind", "spec")} | {"metadata": kept}


def delete(main, cascade):
    with main.witness.pods_may_stop():
        main.kubectl("delete", "zetcd", "main", f"--cascade={cascade}")
        until(lambda: cascade == "orphan" or not main.pods(), "the pods to end")


@pytest.mark.usefixtures("operator")
def test_a_restore_runs_once_whatever_happens_to_the_resource(main, namespace):
    namespace.apply(archive_claim())
    main.create(replicas=1, backup=BACKUP)
    main.await_ready()
    main.zetcdctl("put", "greeting", "marked")
    main.mark("good")
    main.zetcdctl("del", "greeting")
    old = namespace.get("zetcd", "main")
    old["metadata"]["annotations"] = {"zetcd.dev/record": old["status"]["record"]}

    ordered = main.resource(
        replicas=1, backup=BACKUP, restore={"id": "oops", "at": {"mark": "good"}}
    )
    restored(main, lambda: main.kubectl("replace", "--filename=-", stdin=json.dumps(ordered)))
    assert value(main, "greeting") == "marked"
    main.zetcdctl("put", "greeting", "newest")

    volumes = main.await_ready()["volumes"]
    for manifest in (exported(old), ordered):
        namespace.apply(manifest)
        assert main.await_ready()["volumes"] == volumes
    for cascade in ("foreground", "background", "orphan"):
        delete(main, cascade)
        namespace.apply(ordered)
        assert main.await_ready()["volumes"] == volumes
        assert value(main, "greeting") == "newest"

    delete(main, "foreground")
    namespace.apply(ordered | {"spec": ordered["spec"] | {"version": "0.99.0"}})
    main.await_state("Stuck", "one minor version at a time")
    assert not main.pods()
    namespace.apply(ordered)
    assert main.await_ready()["volumes"] == volumes


@pytest.mark.usefixtures("operator")
def test_volumes_stay_if_retain_was_set_during_a_pause(main, namespace):
    def has_owner():
        return "ownerReferences" in namespace.get("pvc", "main-0-volume-1")["metadata"]

    main.create(replicas=1, storage={"size": "4Gi", "whenDeleted": "Delete"})
    main.await_ready()
    main.zetcdctl("put", "greeting", "kept")
    until(has_owner, "the claim to belong to the resource")
    main.edit(paused=True)
    main.await_state("Paused")
    main.edit(storage={"whenDeleted": "Retain"})
    until(lambda: not has_owner(), "the claim to be retained")
    delete(main, "foreground")
    main.create(replicas=1)
    main.await_ready()
    assert value(main, "greeting") == "kept"


@pytest.mark.usefixtures("operator")
def test_after_each_disaster_the_newest_data_of_the_archive_is_offered(main, namespace):
    namespace.apply(archive_claim())
    main.create(replicas=1, backup=BACKUP)
    for disaster in ("first", "second"):
        main.await_ready()
        main.zetcdctl("put", "greeting", disaster)
        main.mark(disaster)
        manifest = exported(namespace.get("zetcd", "main"))
        main.witness.deleted_claims.update(each["claim"] for each in main.members().values())
        delete(main, "foreground")
        main.kubectl("delete", "pvc", "--selector=zetcd.dev/cluster=main")
        namespace.apply(manifest)
        advice = main.await_state("Stuck", "contains data from an earlier cluster")["next"]
        assert not main.pods()
        restored(main, lambda advice=advice: main.type(advice))
        assert value(main, "greeting") == disaster


@pytest.mark.usefixtures("operator")
def test_a_copy_of_the_namespace_starts_no_member(
    main, namespace, writer, new_namespace, new_operator
):
    client, copy = started(main, writer), new_namespace()
    claim, pod = (namespace.get(*each) for each in (("pvc", "main-0-volume-1"), ("pod", "main-0")))
    del claim["spec"]["volumeName"], pod["spec"]["nodeName"]
    marks = claim["metadata"]["annotations"]
    claim["metadata"]["annotations"] = {
        k: v for k, v in marks.items() if k.startswith("zetcd.dev/")
    }
    secret = namespace.get("secret", "main-members")
    copy.apply(
        {k: secret[k] for k in ("apiVersion", "kind", "data")}
        | {"metadata": {"name": "main-members"}}
    )
    for each in (claim, pod, namespace.get("zetcd", "main")):
        copy.apply(exported(each))

    def status(*names):
        return copy.get(*names).get("status", {})

    until(lambda: "this is a copy of a pod" in str(status("pod", "main-0")), "the pod to refuse")
    new_operator(copy).start()
    until(lambda: "cannot be used in this namespace" in str(status("zetcd", "main")), "the refusal")
    until(lambda: not copy.list("pods", "zetcd.dev/cluster=main"), "the copied pod to be stopped")
    client.check(main.endpoints)
