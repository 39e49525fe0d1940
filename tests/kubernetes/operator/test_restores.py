"""Checks that the operator recovers data from the archive, retained volumes, a survivor or a snapshot."""

import json
import re
import time
from datetime import UTC, datetime

import pytest

from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored, started, value
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes


def revision_of(main):
    return json.loads(main.zetcdctl("get", "greeting", "-w", "json"))["header"]["revision"]


@pytest.mark.usefixtures("operator")
def test_two_restores_to_a_second_and_their_undo(main, namespace, writer):
    namespace.apply(archive_claim())
    client = started(main, writer, backup=BACKUP)
    main.await_condition("BackedUp", "BackedUp")
    old, old_endpoints = main.uids(), main.endpoints
    main.edit(restore={"id": "typo", "at": {"mark": "$(HOME); touch /tmp/x"}})
    assert "$(HOME); touch /tmp/x" in main.await_state("Stuck", "restore typo failed")["next"]
    assert main.uids() == old
    client.await_writes()

    main.zetcdctl("put", "greeting", "before")
    client.await_writes(50)
    moment = int(time.time())
    client.await_writes(15)
    main.zetcdctl("put", "greeting", "after")
    client.await_writes(80)
    at = {"mark": None, "time": f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%dT%H:%M:%SZ}"}
    client.stop()
    status = restored(main, lambda: main.edit(restore={"id": "oops", "at": at}))
    assert value(main, "greeting") == "before"
    lost = client.missing(main.endpoints)
    assert {each for each in client.acknowledged if each.time > moment + 1} <= set(lost)
    assert min(each.time for each in lost) > moment - 5
    revision = revision_of(main)
    assert revision > client.acknowledged[-1].revision

    # A client that dials the old members gets its first answer after the recovery.
    direct = writer(old_endpoints, main.tls())
    restored(main, lambda: main.type(status["keptVolumes"][0]["command"]))
    assert value(main, "greeting") == "after"
    assert revision_of(main) > revision
    direct.await_writes()
    direct.check(main.endpoints)
    assert direct.acknowledged[0].revision > revision
    client.check(main.endpoints)

    # The undo has started a new history, which begins after that second.
    main.edit(restore={"id": "too-early", "at": at, "from": None})
    refused = main.await_state("Stuck", "is too early")
    first, _ = re.findall(
        rf"^cluster ({refused['clusterId']}-\w+)", main.type(refused["next"]), re.MULTILINE
    )
    again = {"id": "oops-again", "from": {"cluster": first}}
    status = restored(main, lambda: main.edit(restore=again))
    assert value(main, "greeting") == "before"
    restored(main, lambda: main.type(status["keptVolumes"][0]["command"]))
    assert value(main, "greeting") == "after"
    client.check(main.endpoints)


def test_members_wait_when_a_restored_control_plane_names_outdated_volumes(
    main, namespace, operator
):
    namespace.apply(archive_claim())
    main.create(replicas=1, backup=BACKUP)
    main.await_ready()
    main.mark("early")
    record, claim = main.status["record"], main.members()["main-0"]["claim"]
    marks = namespace.get("pvc", claim)["metadata"]["annotations"]
    restored(main, lambda: main.edit(restore={"id": "oops", "at": {"mark": "early"}}))
    main.zetcdctl("put", "greeting", "later")
    main.mark("late")

    # Revert the objects, as a restore of the control plane would.
    operator.stop()
    main.delete_volumes(*main.members())
    main.edit(restore=None)
    for target, patch in (
        (("pvc", claim), {"metadata": {"annotations": {"zetcd.dev/superseded": None} | marks}}),
        (("zetcd", "main", "--subresource=status"), {"status": {"record": record}}),
    ):
        namespace.kubectl("patch", *target, "--type=merge", "--patch", json.dumps(patch))
    until(lambda: len(namespace.list("pvc", "zetcd.dev/cluster=main")) == 1, "the claims to revert")
    operator.start(settle="2m")
    advice = main.await_state("Stuck", "the archive has a later history")["next"]
    assert not main.pods()
    restored(main, lambda: main.type(advice))
    assert value(main, "greeting") == "later"


def lose_quorum(main):
    """Delete all followers' volumes, and return the two recovery choices: the archive and the survivor."""
    survivor = main.status["leader"]
    main.delete_volumes(*(set(main.members()) - {survivor}))
    status = main.await_status(
        lambda e: "is at revision" in str(e.get("recoveryChoices")), "the choices"
    )
    print(main.kubectl("get", "zetcd"), json.dumps(status["recoveryChoices"], indent=1))
    assert [each["way"] for each in status["recoveryChoices"]] == [
        "restore prod",
        f"recover from {survivor}",
    ]
    return status["recoveryChoices"]


def test_two_lost_quorums_a_deleted_resource_and_a_lost_namespace(
    main, namespace, operator, writer, new_namespace, new_operator, new_main
):
    namespace.apply(archive_claim())
    client = started(main, writer, backup=BACKUP)
    for _ in range(2):
        from_archive, from_survivor = lose_quorum(main)
        assert "revision 1 to " in main.type(from_archive["check"])
        restored(main, lambda choice=from_survivor: main.type(choice["command"]))
        client.await_writes()

    with main.witness.pods_may_stop():
        main.kubectl("delete", "zetcd", "main")
        until(lambda: not main.pods(), "the pods to end")
    main.create(backup=BACKUP)
    main.await_ready()
    client.tls = main.tls()
    client.check(main.endpoints)

    client = writer([main.service], main.tls())
    client.await_writes()
    client.stop()
    volume = namespace.get("pvc", "archive")["spec"]["volumeName"]
    main.witness.deleted_claims.update(each["claim"] for each in main.members().values())
    elsewhere = new_namespace()
    # The archive outlives the namespace, as a bucket would.
    handed_over = {"claimRef": {"namespace": elsewhere.name, "name": "archive", "uid": None}}
    with main.witness.pods_may_stop():
        operator.stop()
        main.kubectl(
            "patch", "pv", volume, "--type=merge", "--patch", json.dumps({"spec": handed_over})
        )
        namespace.delete()
    elsewhere.apply(archive_claim(volumeName=volume))
    new_operator(elsewhere).start()
    again = new_main(elsewhere)
    again.create(backup=BACKUP, restore={"id": "disaster"})
    # Each recovery from quorum loss has added a folder to the archive, and made it the default.
    again.await_ready()
    client.tls = again.tls()
    assert client.missing(again.endpoints) == []


@pytest.mark.usefixtures("operator")
def test_a_cluster_without_tls_from_a_snapshot_whose_volumes_go_with_it(main, namespace, rig):
    namespace.apply(archive_claim())
    main.create(
        replicas=1,
        backup=BACKUP,
        tls={"mode": "Disabled"},
        storage={"size": "4Gi", "whenDeleted": "Delete"},
    )
    endpoint = main.await_ready()["endpoint"]
    inside = (
        "exec",
        "main-0",
        "--container=backup",
        "--",
        "zetcdctl",
        "--command-timeout=60s",
        "--dial-timeout=60s",
    )
    main.kubectl(*inside, "put", "greeting", "hello")
    main.kubectl(*inside, "snapshot", "save", "/backup/etcd.db")
    main.kubectl(*inside, "del", "greeting")
    source = {"claim": "archive", "snapshot": "etcd.db"}
    restored(main, lambda: main.edit(restore={"id": "import", "from": source}))
    found = rig.run(
        ".venv/bin/zetcdctl", f"--endpoints={endpoint}", "--command-timeout=60s", "get", "greeting"
    )
    assert found.stdout.split() == ["greeting", "hello"]
    main.witness.deleted_claims.add("main-1-volume-1")
    main.kubectl("delete", "zetcd", "main")
    until(lambda: not namespace.list("pvc", "zetcd.dev/cluster"), "the volumes to be deleted")
