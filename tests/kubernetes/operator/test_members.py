"""Checks that the operator creates, repairs, updates and scales a cluster while a client is writing."""

from datetime import datetime

import pytest

from tests import crashes
from tests.kubernetes.operator.managed import NEXT_VERSION, install_chart
from tests.kubernetes.operator.steps import started
from tests.kubernetes.operator.witness import is_ending, mark
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes


def seconds_until_served(pod):
    running = pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"]
    ready = next(e for e in pod["status"]["conditions"] if e["type"] == "Ready")[
        "lastTransitionTime"
    ]
    return (datetime.fromisoformat(ready) - datetime.fromisoformat(running)).seconds


@pytest.mark.usefixtures("operator")
def test_a_member_repairs_its_store_in_its_pod_and_on_its_volume(main, writer):
    client = started(main, writer)
    pods, members = main.uids(), main.members()
    crashes.expect(crashes.DAMAGED_STORE)
    zero = 'dd if=/dev/zero of="$(ls /dev/shm/zetcd-store-*/db/data.mdb)" bs=4096 seek=2 count=2000'
    main.kubectl("exec", "main-1", "--", "sh", "-c", f"{zero} conv=notrunc")
    report = ("exec", "main-0", "--", "sh", "-c", "zetcdctl status || true")
    until(lambda: "main-1 has repaired damage" in main.kubectl(*report), "the repair")
    main.await_ready()
    assert main.uids() == pods
    assert main.members()["main-1"]["claim"] == members["main-1"]["claim"]
    client.check(main.endpoints)


@pytest.mark.usefixtures("operator")
def test_a_lost_pod_a_lost_volume_an_upgrade_and_a_new_authority(main, writer):
    client = started(main, writer)
    print(
        "ready after its container ran:",
        {n: seconds_until_served(e) for n, e in main.pods().items()},
    )
    members, old = main.members(), main.uids()

    def delete_leader():
        main.kubectl("delete", "pod", main.status["leader"], "--wait=false")

    main.survive(client, "leader's pod deleted", delete_leader, lambda pods: main.uids(pods) != old)
    print(f"made again {main.witness.seconds_until_made_again():.0f} s after it was gone")
    old = main.uids()
    main.survive(
        client,
        "volume deleted",
        lambda: main.delete_volumes("main-1"),
        lambda p: main.uids(p) != old,
    )
    assert main.members()["main-1"]["id"] == members["main-1"]["id"]

    old = main.uids()
    status = main.survive(client, "upgrade", lambda: main.edit(version=NEXT_VERSION))
    assert status["version"] == NEXT_VERSION
    assert not old & main.uids()

    old, authority = main.uids(), (main.tls() / "ca.crt").read_text()

    def has_only_the_new_one(_):
        # The client reloads its TLS files, as the manual requires.
        trusted = (main.tls() / "ca.crt").read_text()
        return authority not in trusted

    main.survive(
        client, "new authority", lambda: main.edit(tls={"authority": 2}), has_only_the_new_one
    )
    newest = main.namespace.get("secret", "main-ca")["data"]
    for number in (1, 2):
        main.edit(tls={"authority": number})
        main.await_ready()
    assert main.namespace.get("secret", "main-ca")["data"] == newest
    assert main.uids() == old
    assert all(
        e["status"]["containerStatuses"][0]["restartCount"] == 0 for e in main.pods().values()
    )
    client.check(main.endpoints)


@pytest.mark.usefixtures("operator")
def test_one_three_five_and_three_members_then_a_replacement_and_hibernation(main, writer):
    client = started(main, writer, replicas=1, spread={"hosts": "Preferred"})
    for replicas in (3, 5, 3):
        scale = ("scale", "zetcd/main", f"--replicas={replicas}")
        status = main.survive(
            client, f"{replicas} members", lambda scale=scale: main.kubectl(*scale)
        )
        assert status["ready"] == f"{replicas}/{replicas}"
        assert len(main.zetcdctl("member", "list").splitlines()) == replicas
    leader = main.status["leader"]
    annotate = ("annotate", "pod", leader, "zetcd.dev/replace=true")
    main.survive(
        client, "leader replaced", lambda: main.kubectl(*annotate), lambda pods: leader not in pods
    )
    assert "main-5" in main.members()

    with main.witness.pods_may_stop():
        main.edit(hibernated=True)
        main.await_state("Hibernated", "spec.hibernated")
    assert main.pods() == {}
    main.survive(client, "woken", lambda: main.edit(hibernated=False))
    client.check(main.endpoints)


def test_two_operators_from_the_chart_and_one_dies_while_a_member_joins(
    main, namespace, image, writer
):
    repository, _, tag = image.rpartition(":")
    install_chart(namespace, replicas=2, image={"repository": repository, "tag": tag})
    client = started(main, writer, replicas=1)

    def holder():
        return (
            namespace.get("lease", "zetcd-operator")["spec"]
            .get("holderIdentity", "")
            .partition("_")[0]
        )

    first, operators = holder(), namespace.ready_pods("app.kubernetes.io/name=zetcd-operator")
    (second,) = set(operators) - {first}
    assert '"rule"' not in namespace.kubectl("logs", second)
    main.edit(replicas=3)
    until(lambda: "main-1" in main.pods(), "the first learner", interval=0.2)
    namespace.kubectl("delete", "pod", first, "--grace-period=1")
    main.await_ready()
    assert holder() != first
    assert sorted(main.members()) == ["main-0", "main-1", "main-2"]

    # Neither replacing the operator nor removing it restarts any member.
    old = main.uids()
    namespace.helm("uninstall", "operator", "--wait")
    client.await_writes()
    assert main.uids() == old
    client.check(main.endpoints)


@pytest.mark.usefixtures("operator")
def test_a_drain_an_unreachable_node_and_a_deleted_node(main, nodes, rig, writer):
    client = started(main, writer, spread={"hosts": "Preferred"}, replaceAfter="10s")
    placed = {each["node"]: name for name, each in main.members().items()}
    assert sorted(placed) == sorted(nodes)
    drain = ("drain", "--pod-selector=zetcd.dev/cluster=main", "--delete-emptydir-data")
    rig.kubectl(*drain, "node1")
    main.await_state("Stuck", "cannot start")
    refused = rig.run("kubectl", *drain, "node2", "--timeout=3s", check=False)
    assert "disruption budget" in refused.stdout + refused.stderr
    main.survive(client, "uncordoned", lambda: rig.kubectl("uncordon", "node1", "node2"))

    lost = placed["node3"]
    main.survive(client, "node unreachable", nodes["node3"].halt, lambda pods: lost not in pods)
    assert is_ending(main.pods()[lost])
    nodes["node3"].start()
    until(lambda: lost not in main.pods(), "the former pod to end")
    assert mark(main.namespace.get("pvc", f"{lost}-volume-1"), "retired")

    main.edit(replaceAfter="0s")
    hosts = [each["node"] for each in main.members().values()]
    node = min(hosts, key=hosts.count)

    def delete_node():
        nodes[node].halt()
        rig.kubectl("delete", "node", node)

    main.survive(client, "node deleted", delete_node, lambda pods: placed[node] not in pods)
    client.check(main.endpoints)
