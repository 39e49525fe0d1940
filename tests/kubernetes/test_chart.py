"""Tests the chart without the operator, following docs/kubernetes.md while a client writes continuously.

Timings are printed (use ``PYTEST=-s`` to see them) but not asserted.
"""

import json
import re
import subprocess
import time
from datetime import datetime

import pytest

from tests.kubernetes.release import CHART, LIMITED, Release
from tests.kubernetes.rig.network import address_of
from tests.kubernetes.rig.waiting import until
from tests.kubernetes.steps import shared_claim, survive
from tests.ports import free_port
from tests.wording import mentions

pytestmark = pytest.mark.kubernetes


@pytest.fixture
def main(namespace, image):
    return Release(namespace, image)


def seconds_until_ready(pods):
    """Return the number of seconds from the last container start until all members were ready."""
    started = [
        pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] for pod in pods
    ]
    conditions = [each for pod in pods for each in pod["status"]["conditions"]]
    ready = [each["lastTransitionTime"] for each in conditions if each["type"] == "Ready"]
    return (datetime.fromisoformat(max(ready)) - datetime.fromisoformat(max(started))).seconds


def test_three_members_survive_a_lost_pod_a_lost_volume_and_an_upgrade(main, namespace, writer):
    main.install()
    print(f"ready {seconds_until_ready(namespace.list('pods'))} s after the pods ran")
    assert len({main.node_of(pod) for pod in main.pods}) == 3
    members = main.zetcdctl("member", "list")
    client = writer(main.endpoints, main.tls())
    client.await_writes()

    leader = main.leader()
    survive(
        main, client, "leader's pod deleted", lambda: namespace.kubectl("delete", "pod", leader)
    )
    volume = namespace.get("pvc", "data-main-1")["spec"]["volumeName"]
    survive(main, client, "volume deleted", lambda: main.delete_volumes("main-1"))
    assert namespace.get("pvc", "data-main-1")["spec"]["volumeName"] != volume
    survive(main, client, "and again", lambda: main.delete_volumes("main-1"))

    before, secret = main.uids(), namespace.get("secret", "main-server")["data"]
    survive(main, client, "upgrade", lambda: main.install(config={"snapshot-count": 2_000_000}))
    assert not set(before.values()) & set(main.uids().values())
    assert namespace.get("secret", "main-server")["data"] == secret
    assert main.zetcdctl("member", "list") == members
    client.check()


def served_certificate(release, pod):
    url = f"http://{pod}.{release.name}-members.{release.namespace.name}.svc:2381/metrics"
    metrics = release.namespace.rig.run("curl", "-sf", url).stdout
    return re.findall(r'_info\{file="cert-file",listener="\w+",sha256="(\w+)"', metrics)


def test_changes_that_are_refused_or_wrong_leave_the_cluster_serving(main, namespace, writer):
    main.install()
    client, before = writer(main.endpoints, main.tls()), main.uids()
    assert mentions(main.apply(replicas=5).stderr, "replicas: 3", "with TLS")
    assert mentions(main.apply(tls={"mode": "Disabled"}).stderr, "replicas: 3", "with TLS")
    assert "Grow the volumes" in main.apply(storage={"size": "24Gi"}).stderr

    authority = namespace.get("secret", "main-peer-authority")["data"]
    namespace.kubectl("delete", "secret", "main-peer-authority")
    assert "the Secret main-peer-authority is missing" in main.apply().stderr
    namespace.helm("rollback", "main", "1")
    assert namespace.get("secret", "main-peer-authority")["data"] == authority

    old = {pod: set(served_certificate(main, pod)) for pod in main.pods}
    assert all(len(each) == 2 for each in old.values())
    main.install(tls={"generation": 2})
    for pod in main.pods:
        until(
            lambda pod=pod: old[pod].isdisjoint(served_certificate(main, pod)),
            "new certificates",
            interval=5,
        )
    assert main.uids() == before

    assert main.apply(config={"snapshot-cuont": 1}).returncode == 0
    until(
        lambda: (
            "snapshot-cuont" in json.dumps((namespace.get("pod", "main-2") or {}).get("status"))
        ),
        "the error",
    )
    client.await_writes()
    main.install()
    assert main.uids()["main-0"] == before["main-0"]
    client.check()


def test_a_node_is_drained_and_another_loses_power_and_is_deleted(
    main, namespace, writer, nodes, rig
):
    rig.set_dns_seconds(30)
    main.install(spread={"hosts": "Preferred", "zones": "Preferred"})
    client = writer(main.endpoints, main.tls())
    first, second = main.node_of("main-0"), main.node_of("main-1")
    drain = (
        "kubectl",
        "drain",
        "--pod-selector=app.kubernetes.io/instance=main",
        "--delete-emptydir-data",
    )
    rig.run(*drain, first)
    assert "disruption budget" in rig.run(*drain, second, "--timeout=10s", check=False).stderr
    survive(main, client, "drained node back", lambda: rig.kubectl("uncordon", first, second))

    leader = main.leader()
    survive(
        main, client, "leader's pod deleted", lambda: namespace.kubectl("delete", "pod", leader)
    )

    leader = main.leader()
    node = nodes[main.node_of(leader)]
    began = time.time()
    node.halt()
    client.await_writes(20)
    print(f"leader's node halted: longest pause {client.longest_pause(began):.1f} s")
    node.start()
    until(lambda: main.zetcdctl("endpoint", "health", pod=leader, check=False), "its member")

    node.halt()
    rig.kubectl("delete", "node", node.name)
    survive(main, client, "node deleted", lambda: main.delete_volumes(leader))
    assert main.node_of(leader) != node.name
    client.check()


def lose_two_volumes(namespace):
    # Delete both volumes together, so that neither member can catch up before the other loses its data.
    namespace.kubectl("scale", "statefulset/main", "--replicas=1")
    namespace.kubectl("delete", "pvc", "data-main-1", "data-main-2")
    namespace.kubectl("scale", "statefulset/main", "--replicas=3")
    diagnosis = re.compile("this volume is empty|lost its data|not bootstrapping a cluster")
    log = ("logs", "main-1")
    until(lambda: diagnosis.search(namespace.kubectl(*log, check=False)), "the diagnosis")
    until(lambda: namespace.ready_pods() == [], "no member to be ready")


def restore_the_survivors_snapshot(main, namespace, rig, tmp_path):
    main.zetcdctl("snapshot", "save", "--allow-unconfirmed", "/tmp/snapshot.db")
    namespace.kubectl("cp", "main-0:/tmp/snapshot.db", tmp_path / "snapshot.db")
    namespace.helm("uninstall", "main")
    selector = "app.kubernetes.io/name=zetcd,app.kubernetes.io/instance=main"
    namespace.kubectl("delete", "pvc", f"--selector={selector}")
    notes = main.apply(restore={"snapshot": True}).stdout
    for pod in main.pods:
        until(
            lambda pod=pod: (
                "Waiting" in namespace.kubectl("logs", pod, "-c", "restore", check=False)
            ),
            pod,
        )
    rig.run("bash", "-euc", re.search(r"for pod in .*?done", notes, re.DOTALL)[0], cwd=tmp_path)
    main.await_members()


def test_each_lost_quorum_continues_from_the_survivors_snapshot(
    main, namespace, writer, rig, tmp_path
):
    main.install()
    # The certificate from the first Helm release remains valid.
    tls, clients = main.tls(), []
    for _ in range(2):
        clients.append(writer(main.endpoints, tls))
        clients[-1].await_writes(20)
        clients[-1].check()
        lose_two_volumes(namespace)
        restore_the_survivors_snapshot(main, namespace, rig, tmp_path)
        for each in clients:
            each.check()
        main.install()


def test_without_backups_a_lost_cluster_is_replaced_only_on_request(namespace, image, rig):
    main = Release(namespace, image, replicas=1)

    def await_record():
        until(lambda: namespace.get("configmap", "main-founded").get("data"), "the record")

    main.install()
    main.zetcdctl("put", "key", "value")
    await_record()
    main.install(config={"snapshot-count": 2_000_000})
    assert main.zetcdctl("get", "key", "--print-value-only").strip() == "value"

    main.delete_volumes("main-0")
    advice = until(
        lambda: re.search("kubectl -n .*", namespace.kubectl("logs", "main-0", check=False)),
        "the advice",
    )
    assert not main.is_ready("main-0")
    rig.run("bash", "-euc", advice[0])
    main.await_members()
    assert not main.zetcdctl("get", "key").strip()
    await_record()

    namespace.helm("uninstall", "main", "--wait")
    namespace.kubectl("delete", "pvc", "data-main-0")
    main.install()


def test_a_deleted_namespace_comes_back_twice_from_the_encrypted_archive(
    main, namespace, writer, rig, tmp_path
):
    (tmp_path / "keys").write_text(rig.run("openssl", "rand", "-base64", "32").stdout)
    made = rig.run("zetcd", "backup", "key", tmp_path / "identity").stdout

    rig.run("zetcd", "keys", "members", "shop", cwd=tmp_path)

    def install(volume=None, **more):
        shared_claim(namespace, volume)
        native = ("--from-file=members.key", "--from-file=clients.pub=shop.pub")
        namespace.kubectl("create", "secret", "generic", "native", *native, cwd=tmp_path)
        for name in ("keys", "identity"):
            namespace.kubectl("create", "secret", "generic", name, f"--from-file={tmp_path / name}")
        backup = {"to": "/backup", "claim": "backups", "identity": {"name": "identity"}}
        backup["recipients"] = re.findall(r"age1\w+", made)[:1]
        main.install(
            backup=backup,
            encryption={"keys": {"name": "keys"}},
            native={"keys": {"name": "native"}},
            **more,
        )

    install()
    volume, restore = namespace.get("pvc", "backups")["spec"]["volumeName"], {"archive": "/backup"}
    for _ in range(2):
        client = writer(main.endpoints, main.tls())
        client.await_writes(20)
        client.stop()
        # Remove the label so that the rig does not delete the volume.
        rig.kubectl("label", "pv", volume, "rig-")
        namespace.delete()

        namespace.create()
        rig.kubectl("patch", "pv", volume, "--patch", json.dumps({"spec": {"claimRef": None}}))
        install(volume, restore=restore)
        rig.kubectl("label", "pv", volume, "rig=shared")
        client.tls = main.tls()
        client.check()
        # A cluster id selects the default among that cluster's folders.
        restore["cluster"] = json.loads(main.zetcdctl("status", "--write-out=json"))["cluster_id"]
    native = (f"--endpoints=tcp://main.{namespace.name}.svc:2382", "--command-timeout=60s")
    keys, last = ("--cacert=members.pub", "--key=shop.key"), client.acknowledged[-1].key
    assert last in rig.run("zetcdctl", *native, *keys, "get", last, cwd=tmp_path).stdout

    later = writer(main.endpoints, main.tls())
    later.await_writes()
    survive(main, later, "volume deleted", lambda: main.delete_volumes("main-2"))
    assert "nothing is restored" in namespace.kubectl("logs", "main-2", "-c", "restore")
    later.check()
    prove = ("zetcd", "backup", "prove", "/backup")
    namespace.kubectl("exec", "main-0", "-c", "backup", "--", *prove, "--wait=120s")


def test_one_member_without_tls_archives_its_last_write_and_takes_a_new_size(namespace, image):
    one = Release(namespace, image, replicas=1)
    shared_claim(namespace)
    # There is no LimitRange to supply defaults, so the chart must set limits on every container.
    namespace.kubectl("create", "quota", "limits", "--hard=limits.memory=2Gi")
    values = {
        "resources": LIMITED,
        "tls": {"mode": "Disabled"},
        "backup": {"to": "/backup", "claim": "backups", "every": 3600},
    }
    one.install(**values)
    one.zetcdctl("put", "last", "word")
    namespace.kubectl("scale", "statefulset/main", "--replicas=0")
    namespace.kubectl("delete", "pvc", "data-main-0")
    archive = (
        namespace.rig.directory / "shared" / namespace.get("pvc", "backups")["spec"]["volumeName"]
    )
    assert namespace.rig.run("zetcd", "backup", "get", archive, "last").stdout.split() == [
        "last",
        "word",
    ]

    namespace.kubectl("delete", "statefulset/main", "--cascade=orphan")
    one.install(storage={"size": "24Gi"}, restore={"archive": "/backup"}, **values)
    assert one.zetcdctl("get", "last", "--print-value-only") == "word\n"


def test_an_archiver_that_exits_takes_no_member_out_of_service(namespace, image):
    """The archiver has no credentials. It is added later, because an unreadable archive blocks bootstrap."""
    one = Release(namespace, image, replicas=1).install()
    one.install(backup={"to": "s3://bucket/prod"})
    log = ("logs", "main-0", "--container=backup")
    until(lambda: namespace.kubectl(*log).count("AWS_ACCESS_KEY_ID") >= 2, "a second attempt")
    assert one.is_ready("main-0")
    containers = namespace.get("pod", "main-0")["status"]["initContainerStatuses"]
    assert [each["restartCount"] for each in containers if each["name"] == "backup"] == [0]


def test_no_cluster_is_founded_beside_an_archive_and_one_in_use_is_cloned(
    main, namespace, image, writer, rig, nodes
):
    shared_claim(namespace)
    backup = {"to": "prod", "claim": "backups", "every": 1}
    main.install(backup=backup)
    client = writer(main.endpoints, main.tls())
    client.await_writes(20)
    mark = ("zetcd", "backup", "mark", "/backup/prod", "written", "--wait=120s")
    namespace.kubectl("exec", "main-0", "-c", "backup", "--", *mark)

    def await_log(pod, text):
        until(lambda: text in namespace.kubectl("logs", pod, "-c", "restore", check=False), text)

    assert Release(namespace, image, "empty", 1).apply(backup=backup).returncode == 0
    await_log("empty-0", "has an earlier cluster")
    namespace.helm("uninstall", "empty")

    # Delay one pod, so that the archive has grown by the time that pod starts.
    copy, late = Release(namespace, image, "copy"), max(nodes)
    values = {"backup": {"claim": "backups"}, "restore": {"archive": "prod"}}
    rig.kubectl("cordon", late)
    try:
        assert copy.apply(**values).returncode == 0
        client.await_writes(200)
    finally:
        rig.kubectl("uncordon", late)
    copy.await_members()
    first = client.acknowledged[0].key
    assert first in copy.zetcdctl("get", first)


def test_the_store_for_events_starts_again_after_two_pods_were_lost(namespace, image):
    events = Release(namespace, image, "events").install(storage={"ephemeral": True})
    # Remove both pods together, so that neither member can catch up before the other loses its data.
    namespace.kubectl("scale", "statefulset/events", "--replicas=1")
    until(lambda: list(events.uids()) == ["events-0"], "the end of two pods")
    namespace.kubectl("scale", "statefulset/events", "--replicas=3")
    events.await_members()
    assert events.zetcdctl("put", "key", "value") == "OK\n"


def test_an_apiserver_keeps_its_events_in_the_second_store(namespace, image, rig, tmp_path):
    main = Release(namespace, image, replicas=1).install()
    events = Release(namespace, image, "events")
    events.install(f"--values={CHART}/examples/events.yaml")
    overrides = re.search(r"'(/events#.*)'", namespace.helm("get", "notes", "events"))[1]
    tls, port = main.tls(), free_port()
    (tmp_path / "tokens").write_text("story,story,1,system:masters\n")
    flags = {
        "etcd-servers": ",".join(main.endpoints),
        "etcd-servers-overrides": overrides,
        "etcd-cafile": tls / "ca.crt",
        "etcd-certfile": tls / "tls.crt",
        "etcd-keyfile": tls / "tls.key",
        "advertise-address": address_of("lan"),
        "bind-address": "127.0.0.1",
        "secure-port": port,
        "cert-dir": tmp_path,
        "token-auth-file": tmp_path / "tokens",
        "service-account-issuer": "story",
        "service-account-key-file": tls / "tls.key",
        "service-account-signing-key-file": tls / "tls.key",
    }
    command = ("kube-apiserver", *(f"--{flag}={value}" for flag, value in flags.items()))
    event = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "seen"},
        "involvedObject": {},
    }
    create = (
        *(
            "kubectl",
            "--kubeconfig=/dev/null",
            f"--server=https://127.0.0.1:{port}",
            "--token=story",
        ),
        *(
            "--insecure-skip-tls-verify",
            "create",
            "--raw=/api/v1/namespaces/default/events",
            "-f",
            "-",
        ),
    )
    with rig.popen(*command, stderr=subprocess.DEVNULL) as apiserver:
        try:
            until(
                lambda: rig.run(*create, stdin=json.dumps(event), check=False).stdout,
                "the event",
                interval=3,
            )
        finally:
            apiserver.kill()
    assert "/registry/events/default/seen" in events.zetcdctl(
        "get", "/registry", "--prefix", "--keys-only"
    )
    keys = main.zetcdctl("get", "/registry", "--prefix", "--keys-only")
    assert "/registry/namespaces/default" in keys
    assert "/registry/events" not in keys
