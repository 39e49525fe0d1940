"""Tests the operator with invalid specs, manual edits and large numbers of resources."""

import base64
import json
import signal
import time

import psutil
import pytest

from tests.kubernetes.operator.steps import BACKUP, started
from tests.kubernetes.rig.waiting import until
from zetcd import __version__

pytestmark = pytest.mark.kubernetes

S3 = {"to": "s3://bucket/prod"}
#: Invalid changes to a valid spec, each with the error that the apiserver should return.
REFUSED = [
    ({"replicas": 2}, "write 1, 3, 5 or 7"),
    ({"version": "latest"}, "write a version such as 0.15.0"),
    ({"storage": {"size": "3Gi"}}, "volumes cannot shrink"),
    ({"storage": {"size": "1Gi"}}, "write at least 2Gi"),
    ({"storage": {"size": "8GB"}}, "write a size in Mi, Gi or Ti"),
    ({"backup": S3 | {"window": "7d"}}, "such as 168h"),
    ({"quota": "1Gi"}, "at least five times the quota"),
    ({"quota": "0Mi"}, "write at least 1Mi"),
    ({"tls": {"mode": "Disabled"}}, "tls.mode cannot be changed"),
    ({"backup": {"to": "/var/backups"}}, "backup.to to s3://"),
    ({"backup": {"to": "../up", "claim": "archive"}}, "backup.to to a directory"),
    ({"backup": S3 | {"window": "1h"}}, "window must be at least baseEvery"),
    ({"backup": S3 | {"every": "0s"}}, "between 1s and 1h"),
    ({"backup": S3 | {"proveEvery": "1s"}}, "at least 1m"),
    ({"restore": {"id": "b", "from": None}}, "no archive of its own"),
    ({"restore": {"from": {"volumes": "other"}}}, "write a new restore.id"),
    ({"restore": {"id": "b", "at": {"revision": 7}}}, "remove restore.at"),
    ({"restore": {"id": "b", "from": {"survivor": "main-0"}}}, "write only one of archive"),
    ({"restore": {"id": "b", "from": {"volumes": None, "snapshot": "a.db"}}}, "write from.claim"),
    (
        {"restore": {"id": "b", "from": {"volumes": None, "archive": "prod"}}},
        "from.archive to s3://",
    ),
    (
        {"backup": S3, "restore": {"id": "b", "from": None, "at": {"revision": 7, "mark": "m"}}},
        "only one of time",
    ),
]


def test_the_apiserver_refuses_each_wrong_spec_and_says_what_to_write(main, namespace, rig):
    main.create(restore={"id": "a", "from": {"volumes": "some"}})
    for change, advice in REFUSED:
        patch = ("patch", "zetcd", "main", "--type=merge", "--patch", json.dumps({"spec": change}))
        refusal = rig.run("kubectl", "-n", namespace.name, *patch, check=False).stderr
        assert advice in refusal, change
        assert "evaluating rule" not in refusal, change
    for name in ("a" * 41, "with.dot", "1st"):
        created = rig.run(
            "kubectl",
            "-n",
            namespace.name,
            "create",
            "-f-",
            stdin=json.dumps(main.resource(name)),
            check=False,
        )
        assert "at most 40" in created.stderr


@pytest.mark.usefixtures("operator")
def test_refused_specs_a_broken_version_edits_by_hand_and_a_pause(main, namespace, image, writer):
    client = started(main, writer)
    old = main.uids()
    for wrong, undo, advice in [
        ({"config": "snapshot-cuont = 5"}, {"config": None}, "snapshot-count"),
        ({"version": "0.99.0"}, {"version": __version__}, "one minor version at a time"),
        ({"encryption": {"keys": {"name": "none"}}}, {"encryption": None}, "a Secret named none"),
        (
            {"pod": {"labels": {"a b": "c"}}},
            {"pod": {"labels": None}},
            "Kubernetes rejected the pod spec",
        ),
    ]:
        main.edit(**wrong)
        status = main.await_state("Ready", "the new spec was rejected")
        assert advice in status["next"]
        assert ("Settled", "False") in [(e["type"], e["status"]) for e in status["conditions"]]
        main.edit(**undo)
    main.edit(config="not TOML")
    main.survive(
        client, "healed under a refused spec", lambda: main.kubectl("delete", "pod", "main-2")
    )
    assert len(old - main.uids()) == 1

    old = main.uids()
    main.edit(config=None, image="localhost/zetcd:missing")
    main.await_state("Stuck", "the update has stopped")
    print(main.kubectl("get", "zetcd"))
    client.await_writes()
    main.survive(client, "update taken back", lambda: main.edit(image=image))
    assert len(old - main.uids()) == 1

    main.kubectl("delete", "service/main-members", "pdb/main", "secret/main-client")
    main.kubectl("patch", "service", "main", "--patch", '{"spec":{"selector":{"app":"other"}}}')
    forget = ("--subresource=status", "--type=merge", '--patch={"status":{"record":null}}')
    main.kubectl("patch", "zetcd", "main", *forget)
    until(lambda: "app" not in namespace.get("service", "main")["spec"]["selector"], "the selector")
    until(
        lambda: namespace.get("pdb", "main") and namespace.get("secret", "main-client"),
        "the objects",
    )
    main.await_ready()
    main.zetcdctl("member", "add", "other", "--learner", "--peer-urls=https://other.invalid:2380")
    advice = main.await_state("Degraded", "is not managed by the operator")["next"]
    main.zetcdctl(*advice.partition("zetcdctl ")[2].split())
    removed = main.members()["main-1"]["id"]
    main.survive(
        client,
        "member removed by hand",
        lambda: main.zetcdctl("member", "remove", removed),
        lambda pods: "main-3" in pods,
    )

    main.edit(paused=True, replicas=5)
    main.await_state("Paused")
    main.kubectl("delete", "pod", "main-3")
    main.await_status(lambda status: status["ready"] == "2/3", "the report of the missing pod")
    assert sorted(main.pods()) == ["main-0", "main-2"]
    main.edit(paused=False)
    main.await_state("Stuck", "didn't match pod anti-affinity rules")
    print(main.kubectl("get", "zetcd"))
    main.survive(client, "no room, and back to three", lambda: main.edit(replicas=3))
    client.check(main.endpoints)


def test_all_pods_at_once_a_missing_disk_key_an_unreachable_archive_and_a_dead_sidecar(
    main, namespace, operator, writer
):
    def set_key(byte):
        keys = base64.b64encode(bytes([byte]) * 32).decode()
        namespace.apply(
            {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": "disk"},
                "stringData": {"keys": keys},
            }
        )

    set_key(1)
    credentials = {"AWS_ENDPOINT_URL": "http://127.0.0.1:9", "AWS_REGION": "none"}
    credentials |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    namespace.apply(
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "s3"},
            "stringData": credentials,
        }
    )
    backup = {"to": "s3://bucket/prod", "every": BACKUP["every"], "credentials": {"name": "s3"}}
    # Add the backup later, because a cluster is not bootstrapped while its archive is unreadable.
    client = started(main, writer, encryption={"keys": {"name": "disk"}})
    main.survive(client, "backup added", lambda: main.edit(backup=backup))
    (backed_up,) = (each for each in main.status["conditions"] if each["type"] == "BackedUp")
    assert (backed_up["status"], backed_up["reason"]) == ("False", "NotArchived")
    print(main.kubectl("get", "zetcd"))

    def sidecar():
        return main.pods()["main-0"]["status"]["initContainerStatuses"][0]

    main.kubectl("exec", "main-0", "--container=backup", "--", "sh", "-c", "kill 1")
    until(lambda: sidecar()["restartCount"] and sidecar()["ready"], "the sidecar to run again")

    claims = {each["claim"] for each in main.members().values()}
    set_key(2)
    assert "an encryption key is missing" in main.await_state("Stuck", "exited with code 3")["next"]
    print(main.kubectl("get", "zetcd"))
    main.survive(client, "key put back", lambda: set_key(1))

    # Suspend the operator during the deletion, so that it finds no pods at all when it resumes.
    frozen = psutil.Process(operator.pid)
    frozen.send_signal(signal.SIGSTOP)
    try:
        with main.witness.pods_may_stop():
            main.kubectl("delete", "pod", *main.pods())
    finally:
        frozen.send_signal(signal.SIGCONT)
    main.survive(client, "all pods deleted", lambda: None)
    assert {each["claim"] for each in main.members().values()} == claims
    client.check(main.endpoints)


def test_200_resources_fit_into_200_mb_and_an_idle_pass_writes_nothing(
    main, namespace, new_operator
):
    """The clusters are hibernated, because a small machine cannot run 600 members."""
    namespace.apply(*(main.resource(f"many-{number}", hibernated=True) for number in range(200)))
    operator = new_operator(namespace)
    operator.start(resync="30s")

    def are_settled():
        conditions = [e.get("status", {}).get("conditions", ()) for e in namespace.list("zetcd")]
        is_issued = all("CertificatesValid" in [e["reason"] for e in each] for each in conditions)
        return is_issued and len(namespace.list("secrets", "zetcd.dev/cluster")) == 600

    def versions():
        events = [
            e for e in namespace.list("events") if e["source"] == {"component": "zetcd-operator"}
        ]
        assert events
        found = events + namespace.list("zetcd,secrets,services,pdb")
        return {each["metadata"]["uid"]: each["metadata"]["resourceVersion"] for each in found}

    until(are_settled, "all resources", seconds=1800, interval=15)
    process, before = psutil.Process(operator.pid), versions()
    began, used = time.monotonic(), sum(process.cpu_times()[:2])
    until(lambda: time.monotonic() - began > 70, "two passes of each resource")
    cores = (sum(process.cpu_times()[:2]) - used) / (time.monotonic() - began)
    print(f"{process.memory_info().rss / 1e6:.0f} MB, {cores:.2f} cores")
    assert versions() == before
    assert process.memory_info().rss < 200e6
